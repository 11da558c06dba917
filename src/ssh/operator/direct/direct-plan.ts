/**
 * Plans a delivery for one host from the looks that its shell has printed, by the rules of every output (outputs/phases/step-rules.ts).
 * A situation that an agent handles with more than a rename ends the plan with `NeedsAgent`, before anything has changed.
 */
import { posix } from 'node:path'
import { findDelivered, type DeliveredEntry } from '../../../outputs/delivered.ts'
import type { Look } from '../../../system/files/look.ts'
import { STICKY } from '../../../outputs/disk/permissions.ts'
import { checkKind } from '../../../outputs/early-checks.ts'
import { NOT_TO_THEM, notWritable } from '../../../system/failures.ts'
import { pathIn, splitPath, type Step } from '../../../outputs/job.ts'
import { needsChange } from '../../../outputs/phases/adjusting.ts'
import type { PlannedEntry } from '../../../outputs/phases/planned-entries.ts'
import * as rules from '../../../outputs/phases/step-rules.ts'
import { isRescuing } from '../../../outputs/rescue/rescue-terms.ts'
import { markForeign } from '../../../outputs/hazards/source-lineage.ts'
import { findUnnamed, type Unnamed } from '../../../outputs/spared.ts'
import { findRace } from './direct-races.ts'
import { DirectRemovals, type Removal } from './direct-removals.ts'
import type { DirectSource, FileDigest } from './direct-source.ts'
import type { HostDestination } from './host-destination.ts'
import { HostFiles } from './host-files.ts'
import { shortHash } from './host-looks.ts'
import type { HostShell } from './host-shell.ts'
import { NeedsAgent } from './needs-agent.ts'

export interface DirectPlan extends Unnamed {
  readonly terms: rules.Terms & Pick<DirectSource, 'entries'>
  readonly destination: HostDestination
  readonly files: HostFiles
  /** One for each entry of the content, in its order. None has inner ones. */
  readonly steps: readonly Step[]
  /** The entries that go, the innermost first. */
  readonly removals: readonly Removal[]
  /** Why another user could redirect the shell, if that runs as root and the plan changes something. It is worded to follow "because". */
  readonly race: string | undefined
}

/** From `minFileBytes` on, hashing a file takes longer than the round trip in which its first `bytes` are compared. */
const SAMPLE = { minFileBytes: 16 * 1024 * 1024, bytes: 64 * 1024 }

/** Rejects with an `OutputFailure` as an output would, or with `NeedsAgent`. Errors: ssh-lost, those of the source. */
export async function planDirectly(shell: HostShell, destination: HostDestination, source: DirectSource): Promise<DirectPlan> {
  const { before, rights, stat } = destination
  const { placing, attributes } = source
  if ([...(before?.entries.values() ?? [])].some((known) => known.some(({ kind }) => kind === 'entered')))
    throw new NeedsAgent('an earlier delivery has followed a link there')
  const files = new HostFiles(shell, destination)
  const unnamed = findUnnamed({ before, entries: { find: (path) => source.indexes.get(path) }, placing })
  const removals = new DirectRemovals(files, source, before, source.isTree ? unnamed.dropped : new Map())
  await removals.lookAround()
  const alike = await findAlike(files, source, destination.algorithm)
  // A source is read while the first hosts get it, so a host waits for the ids only if it may have some of the files.
  const rangeId = alike.size > 0 ? (await source.ids).rangeId : () => undefined
  const terms = {
    name: files.name,
    rights,
    before,
    attributes,
    placing,
    entries: source.entries,
    umask: destination.user.umask,
    mayReplace: true,
    isRelease: false,
    rescueRoots: isRescuing(placing) ? destination.rescueRoots : undefined,
    source: { id: '', rangeId },
  }
  // Other tools than GNU's and BSD's set no fraction of a second.
  const planned = stat === 'gnu' || stat === 'bsd' ? source.planned : source.planned.map(inWholeSeconds)
  const planner = new Planner(terms, files, destination, removals)
  await planner.inspect(planned, source, alike)
  const plan = {
    terms,
    destination,
    files,
    steps: await planner.steps(planned),
    removals: removals.all(),
    ...markForeign(terms, unnamed),
  }
  checkFeasible(plan)
  const isIdle = plan.removals.length === 0 && plan.steps.every((step) => step.action === 'keep' && !needsChange(terms, step))
  return { ...plan, race: isIdle ? undefined : await findRace(plan) }
}

/** The fields of a record that come from a file's digest. */
export function recordedOf({ hash, checksum }: FileDigest): Pick<DeliveredEntry, 'hash' | 'checksum'> {
  return { hash: shortHash(hash), checksum }
}

/** Whether the login may not change the names in a directory, which is given as a step's home. */
export function isLocked({ files, destination }: Pick<DirectPlan, 'files' | 'destination'>, home: string): boolean {
  if (home === '') return destination.isParentLocked && destination.missingParent === undefined
  return files.locked.has(home.slice(files.name.length + 1))
}

/** The indexes of the files that may be right on the host: they have the right size, and large ones begin with the right bytes. */
async function findAlike(files: HostFiles, source: DirectSource, algorithm: string): Promise<Set<number>> {
  const sized = source.planned.filter(({ entry }) => entry.kind === 'file' && files.at(entry.path)?.bytes === entry.bytes)
  const alike = new Set(sized.map(({ index }) => index))
  const large = sized.filter(({ entry }) => entry.bytes >= SAMPLE.minFileBytes && files.at(entry.path)!.kind === 'file')
  const paths = large.map(({ entry }) => entry.path)
  const hashes = large.length === 0 ? [] : await files.hashStarts(paths, SAMPLE.bytes)
  for (const [at, file] of large.entries())
    if (hashes[at] !== undefined && hashes[at] !== (await source.digestOf(file, algorithm, SAMPLE.bytes)).hash) alike.delete(file.index)
  return alike
}

class Planner {
  readonly #terms: rules.Terms
  readonly #files: HostFiles
  readonly #destination: HostDestination
  readonly #removals: DirectRemovals
  /** The steps for the files that are there, as the record alone would have them. */
  readonly #byRecord = new Map<number, Step>()
  #digests: ReadonlyMap<number, FileDigest> = new Map()

  constructor(terms: rules.Terms, files: HostFiles, destination: HostDestination, removals: DirectRemovals) {
    this.#terms = terms
    this.#files = files
    this.#destination = destination
    this.#removals = removals
  }

  /** Has the host read the files about which the record alone does not decide. */
  async inspect(planned: readonly PlannedEntry[], source: DirectSource, alike: ReadonlySet<number>): Promise<void> {
    const [doubted, replaced, compared] = [this.#removals.inDoubt(), [] as string[], [] as PlannedEntry[]]
    for (const one of planned) {
      const { path, kind } = one.entry
      const found = this.#files.at(path)
      if (kind !== 'file' || found?.kind !== 'file') continue
      const step = rules.planByRecord(this.#terms, one, this.#placeOf(path), found, this.#terms.before?.entries.get(path) ?? [])
      this.#byRecord.set(one.index, step)
      if (step.action === 'keep' && rules.mayStay(this.#terms, step)) continue
      replaced.push(path)
      if (alike.has(one.index)) compared.push(one)
      else if (this.#removals.likenessOf(path) === 'unsure') doubted.push(path)
    }
    const hashing = source.digestsOf(compared, this.#destination.algorithm)
    // A failure of the source is passed on only once the shell is free again.
    hashing.catch(() => undefined)
    await this.#files.inspect([...doubted, ...compared.map(({ entry }) => entry.path)], replaced)
    this.#digests = await hashing
  }

  async steps(planned: readonly PlannedEntry[]): Promise<Step[]> {
    const directories = new Map<string, Step>()
    const steps: Step[] = []
    for (const one of planned) {
      const { path, kind } = one.entry
      const byRecord = this.#byRecord.get(one.index)
      if (byRecord?.action === 'keep' && rules.mayStay(this.#terms, byRecord)) {
        steps.push(byRecord)
        continue
      }
      const [directory, name] = splitPath(path)
      const above = one.index === 0 ? undefined : directories.get(directory)!
      const place = above?.action === 'make' ? { home: above.home, below: `${above.below}/${name}` } : this.#placeOf(path)
      const found = this.#files.at(path)
      const step = found === undefined ? rules.makeNew(this.#terms, one, place, undefined) : await this.#over(one, place, found)
      if (kind === 'directory') directories.set(path, step)
      steps.push(step)
    }
    return steps
  }

  /** The place of an entry whose directory exists. */
  #placeOf(path: string): rules.Place {
    const [home, below] = splitPath(pathIn(this.#files, path))
    return { home, below }
  }

  /** The step for an entry whose name is taken. */
  async #over(planned: PlannedEntry, place: rules.Place, found: Look): Promise<Step> {
    const [terms, files, { entry }] = [this.#terms, this.#files, planned]
    const path = files.shown(entry.path)
    const known = terms.before?.entries.get(entry.path) ?? []
    checkKind(path, found, entry.path === '' ? entry.kind === 'directory' : undefined)
    rules.checkMayReplace(terms, planned, path, found, known.length > 0)
    const target = files.targetOf(entry.path)
    const ours = findDelivered(known, found, target)
    const isOthers = found.uid !== this.#destination.user.uid && found.uid !== terms.rights.uid
    if (isOthers && (ours === undefined || found.kind === 'directory')) await files.checkOwner(entry.path, found)
    const isOfHost = found.kind === 'symlink' && entry.kind !== 'symlink' && ours === undefined
    if (isOfHost && (rules.isWholeSource(terms, entry.path) || !(await files.isToBeReplaced(entry.path))))
      throw new NeedsAgent(`${path} is a link of the host`)
    if (found.kind === entry.kind) {
      if (found.kind === 'directory') return rules.keepDirectory(terms, planned, place, found, known)
      if (found.kind === 'file') return this.#overFile(this.#byRecord.get(planned.index)!, known.length > 0)
      if (target === entry.target) return rules.keepLink(terms, planned, place, found, ours)
    }
    const step = rules.makeInstead(terms, planned, place, found, known.length > 0 && ours === undefined)
    // BusyBox's mv follows the link that it is to replace, and fails at one that loops.
    const isRemovedFirst = step.isInTheWay || (isOfHost && this.#destination.stat !== 'gnu')
    const staying = isRemovedFirst ? this.#removals.displace(entry.path, rules.givesWayWhole(terms, entry.path)) : undefined
    if (staying !== undefined) throw rules.holdsOwnFiles(path, entry, files.shown(staying))
    return step
  }

  #overFile(byRecord: Step, isRecorded: boolean): Step {
    const { path } = byRecord.entry
    const digest = this.#digests.get(byRecord.index)
    const isRight = digest !== undefined && digest.hash === this.#files.hashes.get(path)
    const kept: Step = { ...byRecord, action: 'keep', record: { ...byRecord.record!, ...(digest && recordedOf(digest)) } }
    if (isRight && rules.mayStay(this.#terms, kept)) return kept
    const isChangedHere = byRecord.isChangedHere || (isRecorded && this.#removals.likenessOf(path) === 'other')
    return { ...kept, action: 'make', isKnown: false, isChangedHere }
  }
}

/** Refuses an owner that the login may not give files to, and finds the steps that only an agent can take. */
function checkFeasible(plan: Omit<DirectPlan, 'race'>): void {
  const { terms, destination, files, steps, removals } = plan
  const { user, mounts } = destination
  const isRoot = user.uid === 0
  const needsAgent = (path: string, fact: string): Error => new NeedsAgent(`${files.shown(path)} ${fact}`)
  const lookAbove = (path: string): Look | undefined =>
    path === '' ? destination.way.get(posix.dirname(destination.path)) : files.at(splitPath(path)[0])
  const checkUnlinking = (path: string, found: Look): void => {
    const isSticky = !isRoot && (lookAbove(path)!.mode & STICKY) !== 0 && found.uid !== user.uid && lookAbove(path)!.uid !== user.uid
    if (mounts.has(files.shown(path))) throw needsAgent(path, 'is a mount point')
    if (isSticky || isLocked(plan, splitPath(pathIn(files, path))[0])) throw needsAgent(path, 'cannot be removed or replaced by a rename')
  }
  for (const step of steps) {
    const { entry, found, action, home, rights } = step
    const { path, kind } = entry
    if (found?.kind === 'directory' && files.closed.has(path)) throw needsAgent(path, 'may not be read')
    if (action === 'keep' && !needsChange(terms, step)) continue
    const { uid = user.uid, gid = user.groups[0]! } = terms.rights
    if (!isRoot && (uid !== user.uid || !user.groups.includes(gid))) throw notWritable(files.shown(path), NOT_TO_THEM)
    if (kind === 'directory' && ((rights.mode & 0o500) !== 0o500 || (rights.isModeOrdered && rights.mode > 0o1777)))
      throw needsAgent(path, 'is to get unusual permissions')
    if (action === 'keep') {
      if (!isRoot && found!.uid !== user.uid) throw needsAgent(path, 'belongs to another user')
    } else if (found !== undefined) {
      // If neither the file nor its directory may be written, an agent fails too. The stage will name the cause.
      if (!(isLocked(plan, home) && files.locked.has(path) && lookAbove(path)!.uid !== user.uid)) checkUnlinking(path, found)
      if (found.kind !== 'file' || kind !== 'file') continue
      if (files.attributed === 'all' || files.attributed.has(found.inode))
        throw needsAgent(path, 'has an access control list or capabilities')
      if (isRoot && files.locked.has(path) && !isLocked(plan, home)) throw needsAgent(path, 'is protected from changes')
    } else if (!isRoot && isLocked(plan, home) && lookAbove(path)?.uid === user.uid) throw needsAgent(path, 'lies in a read-only directory')
  }
  for (const { path, found } of removals) checkUnlinking(path, found)
}

function inWholeSeconds(planned: PlannedEntry): PlannedEntry {
  const { modifiedAtUs } = planned.entry
  return modifiedAtUs === undefined
    ? planned
    : { ...planned, entry: { ...planned.entry, modifiedAtUs: modifiedAtUs - (modifiedAtUs % 1e6) } }
}
