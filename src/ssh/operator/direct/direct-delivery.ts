/** The direct way for one host, from its open login to its receipt (docs/specs/23-ssh.md §8). */
import { posix } from 'node:path'
import { sourceNamesOf } from '../../../core/delivery/source-names.ts'
import { isPolycastError, serialiseError } from '../../../system/errors.ts'
import { wordedFailure } from '../../../system/output-failure.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { onAbort } from '../../../system/waiting.ts'
import type { Receipt } from '../../../agent/deliveries/orders/delivery-info.ts'
import { closedParentText, wantedPath } from '../../../agent/deliveries/orders/receiving/wanted-path.ts'
import { failureOfCheck, failureOfPlain } from '../../../agent/deliveries/releases/hooks.ts'
import type { DifferenceMode, NoDifference } from '../../../core/lib/difference-terms.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { allows } from '../../../core/lib/hazards/hazard-table.ts'
import { parentMode } from '../../../outputs/disk/rights.ts'
import { cannotRemove, disturbed, isDisturbed, OutputFailure } from '../../../system/failures.ts'
import { checkHazards } from '../../../outputs/hazards/plan-hazards.ts'
import type { LockTimes } from '../../../outputs/locks/lock-holders.ts'
import { PathTally } from '../../../outputs/path-tally.ts'
import { isGiven } from '../../../outputs/phases/adjusting.ts'
import { checkRemovedShare, PreviewLists, removedShare } from '../../../outputs/phases/step-counts.ts'
import type { LockOwner, PlacedFiles, Rescued } from '../../../outputs/placing.ts'
import type { RemoteShell } from '../../shared/remote-shell.ts'
import type { SendingPace } from '../../shared/sending-pace.ts'
import { DirectCommit, hasChanges, type Committed } from './direct-commit.ts'
import { directFacts } from './direct-facts.ts'
import { HOOK_TOOLS, runHook, type DirectHook } from './direct-hook.ts'
import { isLocked, planDirectly, type DirectPlan } from './direct-plan.ts'
import { DirectRescue } from './direct-rescue.ts'
import type { DirectSource } from './direct-source.ts'
import { DirectStage } from './direct-stage.ts'
import { comparableBytesOf, sendFiles, type SentBatch } from './direct-transfer.ts'
import { surveyDestination, type DestinationWish, type HostDestination } from './host-destination.ts'
import { HostLock } from './host-lock.ts'
import { removingRecords, savingLessons, type Lessons } from './host-record.ts'
import { HostShell, type Answer } from './host-shell.ts'
import { NeedsAgent } from './needs-agent.ts'
import { denied, failureIn } from './shell-errors.ts'

export interface DirectOrder extends Omit<DestinationWish, 'placing' | 'directories'> {
  readonly id: string
  readonly source: DirectSource
  readonly isDryRun: boolean
  readonly hook: DirectHook | undefined
  /** Tests a single file before it is put into place. */
  readonly check?: DirectHook
  readonly isCleaning: boolean
  /** The record is read again after the delivery (sending/overlap.ts). With `isCleaning` it then goes only when the login ends. */
  readonly needsRecord?: boolean
  /** `auto` by default. */
  readonly differences?: DifferenceMode
  /** A time limit may be too short for even a small delivery, so its bytes stay on the host after a break. */
  readonly hasTimeLimit: boolean
  readonly writer: LockOwner
  readonly pace: SendingPace
  /** Ends the delivery with its reason, unless the host has begun to rename its files. */
  readonly signal: AbortSignal
  readonly clock?: Pick<Clock, 'schedule'>
  readonly lockTimes?: LockTimes
}

export interface HostNeed {
  /** The bytes of the files that the host lacks. */
  readonly bytes: number
  /** Those of them that replace an older file of about the same size. */
  readonly similarBytes: number
  /** Those of them that have not arrived in an earlier try. */
  readonly leftBytes: number
  /** Those of `leftBytes` that may travel as changed blocks. */
  readonly comparableBytes: number
  /** The time that the program would have saved in earlier deliveries to the host. */
  readonly forgoneMs: number
}

/** Follows one host. The methods that return a promise reject with `NeedsAgent` if the host is to change its way. */
export interface DirectWatch {
  /** An agent would do better for this reason, but a shell will do. */
  prefersAgent(reason: string): Promise<void>
  /** Only an agent is safe from other users, for this reason. Resolves with false if the host cannot run one. A dry run may get true. */
  avoidsRace(reason: string): Promise<boolean>
  /** Another writer has the destination's lock. Undefined when the wait is over. */
  waitsFor(holder: string | undefined): void
  /** `olderId` is the content that was last delivered there. */
  planned(need: HostNeed, olderId: string | undefined): Promise<void>
  sent(batch: SentBatch): Promise<void>
  gzipLevel(): number
  /** Undefined if the host need not remember anything. */
  lessons(): Lessons | undefined
  /** The delivery has broken off, and its bytes stay on the host. */
  onKept(): void
  /** The files are in place, and only the hook is left. */
  onPlaced(): void
  /** Gets the lines of the hooks while they run. */
  readonly onOutput?: (lines: string[]) => void
}

/** The fields of a receipt that only the delivery can tell. */
export type DirectOutcome = Omit<Receipt, 'member' | 'totalBytes' | 'durationMs' | 'at'>

const UNRECORDED =
  'The list of delivered files could not be saved, so the next delivery removes old files only with --delete. Name a folder with room in --ssh-cache.'
const MAX_TRIES = 3
/** From this size on, the bytes that have arrived stay on the host after a break, for the next try. */
const MIN_RESUMED_BYTES = 4 * 1024 * 1024
/** An agent knows the unchanged files of a source by their stamps. The direct way has to read them all. */
const MAX_COMPARED_BYTES = 512 * 1024 * 1024

export class DirectDelivery {
  readonly #shell: HostShell
  readonly #order: DirectOrder
  readonly #watch: DirectWatch
  readonly #lock: HostLock
  readonly #warnings = new Set<string>()
  #path: string
  #checked: Pick<Receipt, 'beforeHook'> = {}
  readonly #sent = { bytes: 0, wireBytes: 0, isCompressed: false }
  /** The batches of changed blocks: the bytes of files that they gave, and those among them that were on the host. */
  readonly #blocks = { rebuiltBytes: 0, reusedBytes: 0 }
  #noDifference: NoDifference | undefined
  #rescued: Rescued | undefined
  #stopListening: () => void = () => undefined

  constructor(remote: RemoteShell, order: DirectOrder, watch: DirectWatch) {
    this.#shell = new HostShell(remote, order.clock)
    this.#lock = new HostLock(this.#shell, { writer: order.writer, times: order.lockTimes, onWait: (holder) => watch.waitsFor(holder) })
    this.#order = order
    this.#watch = watch
    this.#path = wantedPath(order)
  }

  /** After `NeedsAgent`, the destination is unchanged and the shell is usable. Errors: those of a receipt, ssh-lost. */
  async run(): Promise<DirectOutcome> {
    const { signal, isDryRun } = this.#order
    this.#stopListening = onAbort(signal, () => this.#shell.remote.abort(signal.reason))
    try {
      return isDryRun ? await this.#preview(await this.#plan(await this.#survey())) : { ...(await this.#deliver()), ...this.#checked }
    } catch (error) {
      if (isPolycastError(error, 'hook-failed'))
        return { status: 'failed', error: serialiseError(error), receivedBytes: this.#sent.bytes, reusedBytes: 0, ...this.#checked }
      throw error instanceof OutputFailure ? wordedFailure(error, this.#path, true) : error
    } finally {
      // If the connection has ended, the host's shell releases the lock itself.
      await this.#lock.release().catch(() => undefined)
      this.#stopListening()
    }
  }

  async #survey(): Promise<HostDestination> {
    const { source, hook, check, isCleaning, isDryRun } = this.#order
    const sourceNames = sourceNamesOf(source)
    const isDirectory = (name: string): boolean => source.entries.kindAt(source.indexes.get(name) ?? 0) === 'directory'
    const destination = await surveyDestination(this.#shell, {
      ...this.#order,
      placing: source.placing,
      sourceNames,
      directories: source.isTree ? sourceNames?.filter(isDirectory) : [],
    })
    this.#path = destination.path
    const lacking = (hook ?? check) && HOOK_TOOLS.find((tool) => !this.#shell.tools.has(tool))
    if (lacking !== undefined) throw new NeedsAgent(`it has no ${lacking}`)
    if (isCleaning && destination.wasRelayed) await this.#watch.prefersAgent('only the program can clean up after itself')
    if (source.totalBytes > MAX_COMPARED_BYTES && destination.way.has(destination.path))
      await this.#watch.prefersAgent('it may have most of a large source')
    if (!isDryRun && (await source.isSparse())) await this.#watch.prefersAgent('the source has a sparse file')
    return destination
  }

  #plan(destination: HostDestination): Promise<DirectPlan> {
    return planDirectly(this.#shell, destination, this.#order.source)
  }

  /** Refuses a plan that removes more than its order allows, or that meets a hazard. */
  async #judge(plan: DirectPlan): Promise<void> {
    const { terms, steps, race } = plan
    const facts = directFacts(this.#shell, plan, this.#order.isCleaning)
    checkRemovedShare(terms.placing, facts.path, () => removedShare(steps, facts.removed.count))
    await checkHazards(facts)
    if (race === undefined || (await this.#watch.avoidsRace(race)) || allows(terms.placing, 'dest-open-to-others')) return
    throw OutputFailure.refused({ code: 'dest-open-to-others', params: { path: facts.path, reason: race } })
  }

  async #preview(plan: DirectPlan): Promise<DirectOutcome> {
    const { terms, steps, removals, files } = plan
    const [sorted, removed, stage] = [new PreviewLists(terms), new PathTally(), new DirectStage(this.#shell, plan)]
    for (const step of steps) sorted.add(step, step.entry.path || files.name)
    for (const { path, found } of removals) if (found.kind !== 'directory') removed.add(path || files.name)
    const preview = { ...sorted.lists, removed: removed.list(), lackingBytes: stage.bytes }
    const outcome = { path: this.#path, preview, receivedBytes: 0, reusedBytes: 0 }
    try {
      await this.#judge(plan)
      const closed = stage.tops.keys().find((home) => isLocked(plan, home))
      if (closed !== undefined) throw denied(stage.shownIn(closed))
      await stage.checkRoom(false)
      const rescued = await new DirectRescue(this.#shell, plan).foresee()
      return { ...outcome, preview: { ...preview, rescued }, status: 'done' }
    } catch (error) {
      if (this.#shell.remote.ended.aborted || error instanceof NeedsAgent) throw error
      return { ...outcome, status: 'failed', error: serialiseError(wordedFailure(error, this.#path, true)) }
    }
  }

  async #deliver(): Promise<DirectOutcome> {
    let first: PlacedFiles | undefined
    for (let tries = 1; ; tries++) {
      const plan = await this.#planInTurn()
      const stage = new DirectStage(this.#shell, plan)
      try {
        const committed = await this.#carryOut(plan, stage)
        first ??= committed.files
        if (committed.disturbed !== undefined) throw disturbed(committed.disturbed)
        return await this.#conclude(plan, stage, { ...committed, files: first })
      } catch (error) {
        const isCut = this.#shell.remote.ended.aborted && !(error instanceof OutputFailure)
        if (isCut && stage.outlastsLogin && this.#sent.bytes > 0) this.#watch.onKept()
        // If the connection has ended, the host's shell removes the stages itself, or keeps them.
        if (stage.isOpen) await stage.remove().catch(() => undefined)
        if (!isDisturbed(error) || tries === MAX_TRIES) throw error
      }
    }
  }

  /** Returns a plan that no other writer can outdate any more. One without changes takes no lock, so it touches nothing. */
  async #planInTurn(): Promise<DirectPlan> {
    for (;;) {
      const surveyedAt = Date.now()
      const destination = await this.#survey()
      let plan: DirectPlan
      try {
        plan = await this.#plan(destination)
        await this.#judge(plan)
      } catch (error) {
        // The plan was made without the lock, so a refusal may come from the files of another writer that the surveyed list lacks.
        const isDoubted = error instanceof OutputFailure && destination.missingParent === undefined
        if (isDoubted && !(await this.#lock.covers(destination, false, surveyedAt))) continue
        throw error
      }
      await this.#makeParent(destination)
      if (await this.#lock.covers(destination, hasChanges(plan) || destination.record.kept !== undefined, surveyedAt)) return plan
    }
  }

  async #carryOut(plan: DirectPlan, stage: DirectStage): Promise<Committed> {
    const { source, pace, isCleaning, hasTimeLimit, differences = 'auto' } = this.#order
    const similar = stage.files.filter(({ entry, found }) => found?.kind === 'file' && 2 * found.bytes >= entry.bytes)
    const similarBytes = similar.reduce((sum, { entry }) => sum + entry.bytes, 0)
    await stage.resume(source)
    const { forgoneMs } = plan.destination.record
    const need = { bytes: stage.bytes, similarBytes, leftBytes: stage.lackingBytes, forgoneMs }
    await this.#watch.planned({ ...need, comparableBytes: comparableBytesOf(this.#shell, stage, differences) }, plan.terms.before?.content)
    if (stage.files.length === 0) await this.#checkKept(plan, stage)
    if (!hasChanges(plan)) {
      await source.requireUnchanged()
      return new DirectCommit(plan, stage, { ids: await source.ids, digests: new Map(), staged: new Map() }).unchanged()
    }
    await stage.checkRoom(true)
    await stage.open(isCleaning ? 'only-now' : hasTimeLimit || stage.bytes >= MIN_RESUMED_BYTES ? 'keep' : 'also-later')
    // The files are hashed here while they travel. A failure is reported when the hashes are needed.
    const digests = source.digestsOf(stage.files, plan.destination.algorithm)
    digests.catch(() => undefined)
    const { algorithm } = plan.destination
    // A file is often replaced by an unrelated one, which needs no explanation.
    const onWhole = (reason: NoDifference): void =>
      void (this.#noDifference ??= reason === 'unlike' && differences === 'auto' ? undefined : reason)
    const settings = { source, pace, algorithm, differences, onWhole, gzipLevel: () => this.#watch.gzipLevel() }
    for await (const batch of sendFiles(this.#shell, stage, settings)) {
      this.#count(batch)
      await this.#watch.sent(batch)
    }
    const staged = await stage.finish(source, digests)
    if (stage.files.length > 0) await this.#check(stage)
    this.#rescued = (await new DirectRescue(this.#shell, plan).run(staged)) ?? this.#rescued
    // A host that has begun to change its files also records them and runs its hook, whatever happens here.
    this.#stopListening()
    return new DirectCommit(plan, stage, { ids: await source.ids, digests: await digests, staged }).run(this.#shell, this.#lock)
  }

  #count({ bytes, wireBytes, isCompressed, reusedBytes }: SentBatch): void {
    this.#sent.bytes += Math.max(0, bytes - (reusedBytes ?? 0))
    this.#sent.wireBytes += wireBytes
    this.#sent.isCompressed ||= isCompressed
    if (reusedBytes === undefined) return
    this.#blocks.rebuiltBytes += bytes
    this.#blocks.reusedBytes += reusedBytes
  }

  /**
   * Tests a file that has the right bytes already. If it is to get another owner or mode, the test gets a copy that has them.
   * Such a change needs neither room nor a writable directory. So if the copy lacks one of them, the file is tested in place.
   */
  async #checkKept(plan: DirectPlan, stage: DirectStage): Promise<void> {
    if (this.#order.check === undefined) return
    const kept = plan.steps[0]!
    if (isGiven(kept.rights, kept.found!)) return this.#check(stage)
    const copy = new DirectStage(this.#shell, { ...plan, steps: [{ ...kept, action: 'make' }] })
    try {
      if (!isLocked(plan, kept.home) && (await this.#copyInto(copy, plan))) return await this.#check(copy)
    } finally {
      // If the connection has ended, the host's shell removes the copy itself.
      if (copy.isOpen) await copy.remove().catch(() => undefined)
    }
    this.#warnings.add(`${stage.shownPath} was checked with its old owner and mode, because no copy could be written beside it.`)
    await this.#check(stage)
  }

  /** Stages a copy of the destination's file. Returns false if the disk has no room for it. */
  async #copyInto(copy: DirectStage, { destination }: DirectPlan): Promise<boolean> {
    const { source } = this.#order
    const file = copy.files[0]!
    try {
      await copy.checkRoom(false)
      await copy.open('only-now')
      const copying = `cat <${shellWord(copy.olderOf(file)!.word)} >${shellWord(copy.wordOf(file))}`
      const answer = await this.#shell.ask('the copy for the check', copying, { bytes: copy.bytes })
      if (answer.code !== 0) throw failureIn(answer, copy.shownPath)
      await copy.finish(source, source.digestsOf(copy.files, destination.algorithm))
      return true
    } catch (error) {
      if (wordedFailure(error, copy.shownPath).code === 'no-space') return false
      throw error
    }
  }

  /** Tests the staged file, or the one in place if none is staged. Errors: hook-failed. */
  async #check({ files: [file], wordOf, shownPath: dest }: DirectStage): Promise<void> {
    const { check, id, source } = this.#order
    if (check === undefined) return
    const path = file === undefined ? dest : posix.join(posix.dirname(dest), wordOf(file))
    const call = { deliveryId: id, action: 'check', path, dest, contentId: (await source.ids).contentId } as const
    const beforeHook = await runHook(this.#shell, check, call, this.#watch.onOutput)
    this.#checked = { beforeHook }
    const error = failureOfCheck(beforeHook, dest)
    if (error !== undefined) throw error
  }

  /** The directories of `--mkdir` follow the login's umask. With an owner or a group they are open to all, as an agent makes them. */
  async #makeParent({ missingParent, path, user }: HostDestination): Promise<void> {
    if (missingParent === undefined) return
    const mode = parentMode(this.#order.source.placing, user.umask)
    const answer = await this.#shell.ask(
      'the making of directories',
      `umask 0${(0o777 & ~mode).toString(8)}; mkdir -p ${shellWord(missingParent)}`,
    )
    if (answer.code !== 0) throw failureIn(answer, missingParent)
    this.#shell.prelude += `cd ${shellWord(posix.dirname(path))} || exit`
    this.#warnIfClosed(posix.dirname(path), mode)
  }

  #warnIfClosed(directory: string, mode: number): void {
    if ((mode & 0o001) === 0) this.#warnings.add(closedParentText(directory, mode))
  }

  /** Writes the record, releases the lock, and runs the hook. */
  async #conclude(
    { destination, steps, terms }: DirectPlan,
    stage: DirectStage,
    { files, recording, editing, retiming, stuck }: Committed,
  ): Promise<DirectOutcome> {
    const { source, hook, id, isCleaning, needsRecord = false } = this.#order
    const { record, path, user } = destination
    const { contentId } = await source.ids
    if (source.attributes.hasSeveralSources === true && steps[0]!.action === 'make') this.#warnIfClosed(path, steps[0]!.rights.mode)
    const lessons = isCleaning ? undefined : this.#watch.lessons()
    const ending = stage.forgetting() + (lessons === undefined ? '' : savingLessons(record, lessons))
    const ask = (script: string): Promise<Answer> => this.#shell.ask('the writing of the record', script, { paths: steps.length })
    const isRecording = !isCleaning || needsRecord
    if (isCleaning && needsRecord) this.#shell.atExit('records', removingRecords(record, user.uid))
    const edited = !isRecording || editing === undefined ? undefined : await ask(ending + editing)
    const rest = !isRecording ? removingRecords(record, user.uid) : edited?.one('unrecorded') === '' ? '' : recording
    const script = (edited === undefined ? ending : '') + rest + this.#lock.releasing(retiming)
    const answer = script === '' ? undefined : await ask(script)
    if (source.isTree && !isCleaning && answer?.one('unrecorded') === 'yes') this.#warnings.add(UNRECORDED)
    if (stuck !== undefined) throw OutputFailure.refused({ code: 'dest-unfinished', params: { path } }, cannotRemove(path, stuck))
    const { bytes, wireBytes, isCompressed } = this.#sent
    // The list of a directory is part of its content. It counts as received if the host had none of the files.
    const listBytes = source.isTree && files.unchanged === 0 && bytes > 0 ? source.entries.offsetAt(1) : 0
    const receivedBytes = Math.min(source.totalBytes, bytes + listBytes)
    const { rebuiltBytes, reusedBytes } = this.#blocks
    const outcome = {
      difference: reusedBytes > 0 ? { from: terms.before?.content ?? '', bytes: rebuiltBytes - reusedBytes, rebuiltBytes } : undefined,
      noDifference: this.#noDifference,
      ...{ contentId, path, receivedBytes, reusedBytes: source.totalBytes - receivedBytes },
      wireBytes: isCompressed && wireBytes < bytes ? wireBytes + listBytes : undefined,
      files: {
        ...files,
        ...(this.#rescued && { rescued: this.#rescued }),
        ...(this.#warnings.size > 0 && { warnings: [...this.#warnings] }),
      },
    }
    if (hook === undefined) return { ...outcome, status: 'done' }
    this.#stopListening()
    this.#watch.onPlaced()
    const call = { deliveryId: id, action: 'deliver', path, dest: path, contentId } as const
    const result = await runHook(this.#shell, hook, call, this.#watch.onOutput)
    const error = failureOfPlain(result, path)
    return { ...outcome, hook: result, ...(error === undefined ? { status: 'done' } : { status: 'failed', error: serialiseError(error) }) }
  }
}
