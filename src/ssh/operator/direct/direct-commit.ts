/**
 * Carries out a plan on its host, once the new entries are staged: it renames them into place, removes old ones, and looks at the result.
 * That is one script, which goes on if the connection is lost. As in outputs/phases/commit.ts, the record first names both versions.
 *
 * Other programs than Polycast heed no lock. If one has replaced an entry meanwhile, the last look shows that, and the caller plans again.
 */
import { defined } from '../../../core/lib/json/optional-fields.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { formatLine, formatRecord, lingeringPaths } from '../../../outputs/delivered.ts'
import { isReliable, isSame, type Look } from '../../../system/files/look.ts'
import { NOT_TO_THEM, notWritable, OutputFailure, overtaken } from '../../../system/failures.ts'
import { isListInDoubt } from '../../../outputs/hazards/plan-facts.ts'
import { hasNewIds, idsAfter } from '../../../outputs/hazards/source-lineage.ts'
import { pathIn, splitPath, type Step } from '../../../outputs/job.ts'
import { closedMode, isGiven, isTime, needsChange } from '../../../outputs/phases/adjusting.ts'
import { countSteps } from '../../../outputs/phases/step-counts.ts'
import type { PlacedFiles } from '../../../outputs/placing.ts'
import { recordedOf, type DirectPlan } from './direct-plan.ts'
import type { Removal } from './direct-removals.ts'
import type { FileDigest, SourceIds } from './direct-source.ts'
import type { DirectStage } from './direct-stage.ts'
import type { HostLock } from './host-lock.ts'
import { looksOf } from './host-looks.ts'
import { announcingRecord, editingRecord, writingRecord, type SavedRecord } from './host-record.ts'
import { msOf, onAll, type HostShell } from './host-shell.ts'
import { givingModes, givingOwners, givingTimes } from './rights-scripts.ts'
import { failureIn } from './shell-errors.ts'

type Looks = ReadonlyMap<string, Look>

export interface Staged {
  readonly ids: SourceIds
  /** Those of the staged files. */
  readonly digests: ReadonlyMap<number, FileDigest>
  /** The result of `DirectStage.finish`. */
  readonly staged: Looks
}

export interface Committed {
  readonly files: PlacedFiles
  /** The script that writes the final record; empty if the old one still holds. */
  readonly recording: string
  /** A shorter script for that, which is tried first. */
  readonly editing: string | undefined
  /** The script that gives the destination its time again, once the lock in it is gone. */
  readonly retiming: string
  /** The first entry that another program has replaced or removed meanwhile. */
  readonly disturbed: string | undefined
  /** The first old file that could not be removed. The delivery fails once the record is written. */
  readonly stuck: string | undefined
}

/** A rename fails with these words if another program was quicker. */
const NAME_IS_TAKEN = /not empty|File exists|No such file/i
const MAX_SYNCED_DIRECTORIES = 32

export function hasChanges({ terms, steps, removals }: DirectPlan): boolean {
  return removals.length > 0 || steps.some((step) => step.action !== 'keep' || needsChange(terms, step))
}

export class DirectCommit {
  readonly #plan: DirectPlan
  readonly #stage: DirectStage
  readonly #ids: SourceIds
  readonly #digests: Staged['digests']
  readonly #staged: Looks
  readonly #removals: readonly Removal[]
  /** The entries that stay, and get other rights or another time. */
  readonly #adjusted: readonly Step[]
  /** The record that the host has at the moment, if it can edit that. */
  #saved: SavedRecord | undefined

  constructor(plan: DirectPlan, stage: DirectStage, { ids, digests, staged }: Staged) {
    this.#ids = ids
    this.#plan = plan
    this.#stage = stage
    this.#digests = digests
    this.#staged = staged
    this.#saved = plan.destination.savedRecord
    this.#adjusted = plan.steps.filter((step) => needsChange(plan.terms, step))
    // The transfer may have taken minutes. An old file that was touched meanwhile stays, unless the order removes the host's own files.
    this.#removals = plan.removals.filter(({ path, found, isDisplaced }) => {
      const now = staged.get(plan.files.wordOf(path))
      if (now === undefined) return false
      return isDisplaced || plan.terms.placing.delete === true || found.kind === 'directory' || isSame(now, found, Infinity)
    })
  }

  /** The result for a plan without changes. */
  unchanged(): Committed {
    return this.#result(new Map(), [])
  }

  /** Rejects with an `OutputFailure`. Errors: ssh-lost. */
  async run(shell: HostShell, lock: HostLock): Promise<Committed> {
    const step = 'the renaming of the files'
    const { steps, files, destination } = this.#plan
    const isOneStep = this.#stage.made.length + this.#removals.length + this.#adjusted.length === 1
    const begun = isOneStep ? '' : this.#beginning()
    const homes = this.#homes()
    // A rename changes the time of its directory, as the lock does. The files of other directories need a look only if theirs has changed.
    const isWatched = (one: Step): boolean =>
      one.entry.kind === 'directory' ||
      one.action !== 'keep' ||
      homes.has(one.home) ||
      one.home === files.name ||
      needsChange(this.#plan.terms, one) ||
      !isReliable(one.found!, 0)
    const watched = steps.filter(isWatched)
    const looking = onAll('look', [...watched.map(this.#wordOf), ...this.#removals.map(({ path }) => files.wordOf(path))])
    const work = { paths: watched.length + this.#removals.length }
    const script = `trap '' HUP PIPE\n${lock.confirming(msOf(work))}${begun}${this.#placing()}${this.#settling(homes)}${looking}`
    const answer = await shell.ask(step, script, work)
    if (answer.one('overtaken') === 'yes') throw overtaken(destination.path)
    const looks = looksOf(shell, step, answer)
    if (answer.code === 0) {
      const hasChanged = (home: string): boolean => looks.get(`./${home}`)?.mtimeNs !== files.at(home.slice(files.name.length + 1))!.mtimeNs
      const further = steps.filter((one) => !isWatched(one) && one.home !== '' && hasChanged(one.home))
      const more =
        further.length === 0
          ? []
          : looksOf(shell, step, await shell.ask(step, onAll('look', further.map(this.#wordOf)), { paths: further.length }))
      return this.#result(new Map([...looks, ...more]), [...watched, ...further])
    }
    if (NAME_IS_TAKEN.test(answer.words)) return { ...this.#result(looks, watched), disturbed: destination.path }
    const failure = failureIn(answer, destination.path)
    throw isOneStep ? failure : OutputFailure.refused({ code: 'dest-unfinished', params: { path: destination.path } }, failure)
  }

  readonly #wordOf = ({ entry }: Step): string => this.#plan.files.wordOf(entry.path)

  /** Shell code that writes the record with both versions. */
  #beginning(): string {
    const { record } = this.#plan.destination
    const [older, text] = [this.#saved, this.#record(this.#staged, undefined)]
    this.#saved = older && { ...older, text }
    return (older && editingRecord(record, older, text, true)) ?? writingRecord(record, text, true)
  }

  /** The directories whose entries change. */
  #homes(): Set<string> {
    return new Set([...this.#stage.tops.keys(), ...this.#removals.map(({ path }) => splitPath(pathIn(this.#plan.files, path))[0])])
  }

  /** `mv` is always given the directory. So it cannot take an entry that has appeared meanwhile for the place to move into. */
  #placing(): string {
    const { made, tops, wordOf, words } = this.#stage
    const untimed = made.filter((step) => step.entry.kind !== 'directory' && this.#lacksTime(step, this.#staged.get(wordOf(step))))
    const moving = (isNew: boolean): string[] =>
      [...tops].map(([home, steps]) => {
        const moved = steps.filter(({ found }) => (found === undefined) === isNew)
        return onAll('mv -f', moved.map(wordOf), `${shellWord(`./${home}/`)} || exit`)
      })
    // `mv` notices a missing entry, but not one that is missing from a new directory.
    const inner = made.filter(({ below }) => below.includes('/'))
    const closing = this.#plan.steps.flatMap((step) => {
      const mode = closedMode(step)
      return mode === undefined ? [] : { ...step, rights: { ...step.rights, mode } }
    })
    return [
      givingModes(closing, this.#wordOf, this.#plan.destination.user),
      onAll('ls -ldn', inner.map(wordOf), '>/dev/null || exit'),
      givingTimes(untimed, wordOf),
      ...moving(true),
      this.#removing(true, '|| exit'),
      ...moving(false),
      onAll('rmdir', words),
    ].join('')
  }

  /** Removes the old entries, gives the others their rights and times, and syncs the directories that have changed. */
  #settling(homes: ReadonlySet<string>): string {
    const { steps, files, destination, terms } = this.#plan
    const { user, mounts, path } = destination
    const directories = steps.filter(({ entry }) => entry.kind === 'directory')
    const closed = directories.filter(
      ({ action, rights, below }) => action === 'make' && !below.includes('/') && (rights.mode & 0o200) === 0,
    )
    const isUntimed = (step: Step): boolean =>
      this.#lacksTime(step, step.action === 'make' || homes.has(pathIn(files, step.entry.path)) ? undefined : step.found)
    const unfinished = this.#adjusted.filter((step) => !isGiven(step.rights, step.found!))
    const synced = ['', ...directories.map(({ entry }) => pathIn(terms, entry.path))].filter((home) => homes.has(home))
    const isFew = synced.length <= MAX_SYNCED_DIRECTORIES || mounts.within(path) !== undefined
    const flushed =
      this.#adjusted.length > 0 || !isFew
        ? (['flush -f', [files.wordOf('')]] as const)
        : (['flush', synced.map((home) => `./${home}`)] as const)
    return [
      this.#removing(false, '2>/dev/null'),
      givingOwners(unfinished, this.#wordOf, user),
      givingModes([...unfinished, ...closed], this.#wordOf, user),
      givingTimes([...this.#adjusted.filter(({ entry }) => entry.kind !== 'directory'), ...directories].filter(isUntimed), this.#wordOf),
      // A directory that may be written but not read cannot be synced by its name.
      onAll(flushed[0], flushed[1], '2>/dev/null || sync'),
    ].join('')
  }

  #removing(isDisplaced: boolean, end: string): string {
    const words = (isDirectory: boolean): string[] =>
      this.#removals.flatMap((one) =>
        one.isDisplaced === isDisplaced && (one.found.kind === 'directory') === isDirectory ? this.#plan.files.wordOf(one.path) : [],
      )
    return onAll('rm -f', words(false), end) + onAll('rmdir', words(true), end)
  }

  #lacksTime({ entry: { modifiedAtUs } }: Step, look: Look | undefined): boolean {
    return this.#plan.terms.placing.times === true && modifiedAtUs !== undefined && (look === undefined || !isTime(look, modifiedAtUs))
  }

  /** `looks` has those of the `watched` steps that exist. */
  #result(looks: Looks, watched: readonly Step[]): Committed {
    const { terms, steps, files, dropped, destination } = this.#plan
    const { before } = terms
    const disturbed = watched.find((step) => {
      const [now, expected] = [
        looks.get(this.#wordOf(step)),
        step.action === 'make' ? this.#staged.get(this.#stage.wordOf(step)) : step.found,
      ]
      // A program may take a new file out of a spool directory at once, and must not get it twice.
      if (step.action === 'make' && now === undefined) return false
      return now?.kind !== step.entry.kind || (now.kind === 'file' && now.inode !== expected?.inode)
    })
    for (const step of disturbed === undefined ? this.#adjusted : []) {
      const { rights, entry } = step
      const now = looks.get(this.#wordOf(step))!
      const mode = rights.isModeOrdered && entry.kind !== 'symlink' ? rights.mode : now.mode
      if (!isGiven({ ...rights, ...defined(terms.rights), mode }, now)) throw notWritable(files.shown(entry.path), NOT_TO_THEM)
    }
    const gone = this.#removals.filter(({ found }) => found.kind !== 'directory')
    const stuck = gone.flatMap(({ path, isDisplaced }) => (!isDisplaced && looks.has(files.wordOf(path)) ? path : []))
    const counts = countSteps(terms, steps)
    const written = steps.filter(({ entry }) => entry.kind !== 'directory').length - counts.unchanged
    const isAsRecorded = before?.isBegun === false && dropped.size === 0 && !hasNewIds(terms) && destination.record.otherUsers.length === 0
    const isSettled = isAsRecorded && !hasChanges(this.#plan) && steps.every(({ isKnown }) => isKnown)
    const isTree = steps[0]!.entry.kind === 'directory'
    const announcing = announcingRecord(destination.record, destination.user.uid)
    const [text, isDurable] = [isSettled ? undefined : this.#record(looks, stuck), steps.length > 1]
    const editing = text === undefined ? undefined : this.#saved && editingRecord(destination.record, this.#saved, text, isDurable)
    return {
      files: { ...counts, written, removed: gone.length - stuck.length },
      stuck: stuck[0],
      recording: text === undefined ? '' : writingRecord(destination.record, text, isDurable) + announcing,
      editing: editing && editing + announcing,
      retiming: givingTimes(isTree && this.#lacksTime(steps[0]!, undefined) ? [steps[0]!] : [], this.#wordOf),
      disturbed: disturbed && files.shown(disturbed.entry.path),
    }
  }

  /** The final record, in which the `stuck` entries stay. Without them it is the record before the first rename, with both versions. */
  #record(looks: Looks, stuck: readonly string[] | undefined): string {
    const { terms, steps, dropped, excluded, destination } = this.#plan
    const isBegun = stuck === undefined
    // A file that only gets other rights or another time has the same line in both versions.
    const lines = new Set<string>()
    // The host's clock is known only by the times of its files. An earlier time than the true one has a few files read once more.
    let at = terms.before?.at ?? 0
    for (const step of steps) {
      const { entry, record, rights, action } = step
      const isChanging = action !== 'keep' || needsChange(terms, step)
      if (isBegun && isChanging) for (const known of terms.before?.entries.get(entry.path) ?? []) lines.add(formatLine(entry.path, known))
      if (record === undefined) continue
      const stamp =
        entry.kind === 'file' ? this.#stampOf(step, isChanging && !isBegun ? looks.get(this.#wordOf(step)) : undefined) : undefined
      const { hash, checksum } = stamp !== undefined && action === 'make' ? recordedOf(this.#digests.get(step.index)!) : record
      const rangeId = stamp && this.#ids.rangeId(step.offset, entry.bytes)
      const { kind, mode, target } = record
      at = Math.max(at, Math.floor(Number(stamp?.ctimeNs ?? 0) / 1e6))
      lines.add(
        formatLine(entry.path, { kind, mode, target, stamp, rangeId, checksum, hash, givenMode: rights.mode, ownMode: rights.ownMode }),
      )
    }
    for (const [path, known] of excluded) for (const entry of known) lines.add(formatLine(path, entry))
    for (const path of isBegun ? dropped.keys() : lingeringPaths([...stuck, ...excluded.keys()]))
      for (const entry of dropped.get(path) ?? []) lines.add(formatLine(path, { ...entry, mark: undefined }))
    const head = {
      content: this.#ids.contentId,
      isBegun,
      isPartial: (isBegun && isListInDoubt({ ...destination, otherUsers: destination.record.otherUsers })) || undefined,
      at,
      hasSeveralSources: terms.attributes?.hasSeveralSources,
      sourceIds: idsAfter(terms),
    }
    return formatRecord(destination.path, head, [...lines])
  }

  /** A file that was written to just after its rename keeps the stamp that it had before, so it counts as changed. */
  #stampOf(step: Step, now: Look | undefined): Look | undefined {
    const before = step.action === 'make' ? this.#staged.get(this.#stage.wordOf(step)) : step.found
    const hasOrderedTime = this.#plan.terms.placing.times === true && !this.#lacksTime(step, now)
    const isIntact = now?.bytes === step.entry.bytes && (now.mtimeNs === before?.mtimeNs || hasOrderedTime)
    return isIntact ? now : before
  }
}
