/**
 * Carries out a plan: moves the staged files into place, one rename at a time and new names first, and then removes old ones. The intended
 * changes are recorded on disk first, so after a crash the next output of the same content continues and counts them all.
 */
import * as fs from 'node:fs'
import { join, relative } from 'node:path'
import { MIN_BATCH_ENTRIES } from '../disk/file-batches.ts'
import { Looks } from '../disk/looks.ts'
import type { OutputLock } from '../locks/output-lock.ts'
import { closedMode, isTime, needsChange } from './adjusting.ts'
import { checksumOf, writeInto, writeSynced } from '../file-bytes.ts'
import { formatLine, lingeringPaths, type DeliveredEntry } from '../delivered.ts'
import type { Directory, Base } from '../../system/files/directory.ts'
import { exchange } from '../../system/files/name-exchange.ts'
import {
  about,
  cannotRemove,
  disturbed,
  errnoName,
  isDisturbed,
  isGone,
  NOT_TO_THEM,
  notWritable,
  OutputFailure,
} from '../../system/failures.ts'
import { batchesOf, shownPath, splitPath, type Job, type Step } from '../job.ts'
import { lookAt, lookOf, type Look, type Stamp } from '../../system/files/look.ts'
import { readChecksum } from '../local-changes.ts'
import type { NativePath } from '../../system/files/native-path.ts'
import { MAX_LEFT_BYTES, PathTally } from '../path-tally.ts'
import { isOwn } from '../disk/permissions.ts'
import type { PlacedFiles, Rescued } from '../placing.ts'
import { rescue } from '../rescue/rescue.ts'
import { mayGoWith } from './entry-steps.ts'
import { sizeOf, withInner } from './inner-steps.ts'
import type { Plan } from './plan.ts'
import { remove } from '../removal.ts'
import type { Removals } from './removals.ts'
import { setOwnerOfLink, setRights, setTime, setTimeAt } from '../disk/rights.ts'
import { isInStage } from '../stage-name.ts'
import { finishFile, type Staging } from './staging.ts'
import { inBatchesOr, listFiles, type StepPlace } from './step-batches.ts'
import { countSteps } from './step-counts.ts'
import { Sweep } from './sweep.ts'
import { isListInDoubt } from '../hazards/plan-facts.ts'
import { hasNewIds, idsAfter } from '../hazards/source-lineage.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'
import { runInPool } from '../../system/mounts/call-series.ts'

const { O_RDONLY, O_WRONLY, O_RDWR, O_NOFOLLOW, O_NONBLOCK } = fs.constants
/** Errors of a rename onto a name that another process has taken in the meantime. */
const TAKEN: readonly (string | undefined)[] = ['EEXIST', 'ENOTEMPTY', 'ENOTDIR', 'EISDIR']
const LINES_AT_A_TIME = 512
/** Reading a longer file again would slow its delivery down. */
const MAX_SUMMED_BYTES = 16 * 1024 * 1024

/** One plan being carried out. */
export class Commit {
  readonly #job: Job
  readonly #steps: readonly Step[]
  readonly #removals: Removals
  readonly #staging: Staging
  readonly #sweep: Sweep
  readonly #lock: OutputLock
  readonly #homes: Set<string> = new Set()
  /** 1 for each file that a batch has renamed, by its index. Its new stamp has then replaced the staged one. */
  readonly #isRenamed: Uint8Array
  /** The entries that were moved out of the way and could not be removed. */
  #stranded: string[] = []
  /** The entries of other users that could not get their rights or times, with the bits that they still have. */
  readonly #unadjusted = new Map<Step, number>()
  #hasChanged = false
  /** The directory that is replaced whole now lies in the stage. */
  #isExchanged = false
  #isBegunRecorded = false
  #rescued: Rescued | undefined

  constructor(job: Job, { steps, removals }: Plan, staging: Staging, lock: OutputLock, rescued?: Rescued) {
    this.#rescued = rescued
    this.#lock = lock
    this.#job = job
    this.#steps = steps
    this.#removals = removals
    this.#staging = staging
    this.#sweep = new Sweep(job, removals)
    this.#isRenamed = new Uint8Array(job.entries.count)
  }

  /** Carries out the plan. If the destination fails after it has already been changed, the error is `dest-unfinished`. */
  async run(): Promise<PlacedFiles> {
    try {
      await this.#run()
      return this.#count()
    } catch (error) {
      if (!this.#hasChanged || !(error instanceof OutputFailure || errnoName(error) !== undefined)) throw error
      throw OutputFailure.refused({ code: 'dest-unfinished', params: { path: shownPath(this.#job, '') } }, error)
    }
  }

  async #run(): Promise<void> {
    const { source, old, warnings } = this.#job
    const { stages } = this.#staging
    const isTree = source.treeBytes > 0
    const isGiven = this.#steps[0]?.action === 'given'
    if (!isGiven) await this.#staging.complete()
    // A single file needs no record in advance. It changes in one step, and its stamp shows whether that happened.
    if (isTree && this.#hasNews()) await this.#note(true)
    if (!isGiven) this.#rescued = await rescue(this.#job, { steps: this.#steps, removals: this.#removals })
    await this.#lock.confirm()
    if (!isGiven) await this.#staging.check((warning) => warnings.push(warning))
    for (const step of this.#steps) if (closedMode(step) !== undefined) await this.#in(step, (directory) => this.#close(directory, step))
    const places = this.#steps.filter(({ action, below }) => action === 'make' && !below.includes('/'))
    for (const { home } of places) this.#homes.add(home)
    await this.#placeAll([...places.filter(({ found }) => found === undefined), ...places.filter(({ found }) => found !== undefined)])
    await this.#staging.checkPlaced().catch(async (error: unknown) => {
      if (this.#isExchanged && isDisturbed(error)) await this.#exchangeBack(places[0]!)
      throw error
    })
    for (const step of this.#steps) {
      if (step.action === 'fill') await this.#in(step, (directory) => this.#fill(directory, step))
      if (step.entry.kind !== 'directory' && needsChange(this.#job, step))
        await this.#in(step, (directory) => this.#adjust(directory, step))
    }
    // When the directory was replaced whole, the lock inside it has moved away with the old directory.
    if (old !== undefined) await this.#lock.release()
    await source.liesIn?.(await listFiles(this.#job, this.#steps, (step) => this.#placeOf(step), this.#staging.stamps), 0)
    this.#stranded = (await stages.clear()).map((path) => relative(shownPath(this.#job, ''), path))
    await (isTree ? this.#settle() : this.#lock.release(this.#homes.size > 0 || isGiven))
    await stages.syncHomes(this.#homes)
    if (!isTree) await this.#sumUp(this.#steps[0]!)
    if (this.#hasNews()) await this.#note(false)
    // The stage of another user's killed delivery is no part of the destination.
    const stuck = this.#sweep.left.find((path) => !isInStage(path))
    this.#hasChanged ||= stuck !== undefined
    if (stuck !== undefined) throw cannotRemove(shownPath(this.#job, ''), stuck)
  }

  /** Reads a single file that was moved or cloned into place, so that its record can tell a later edit from a `touch`. */
  async #sumUp({ home, below, entry, action }: Step): Promise<void> {
    const { checksums } = this.#staging
    if (action === 'keep' || checksums[0]! >= 0 || entry.bytes > MAX_SUMMED_BYTES || this.#job.host.records === undefined) return
    checksums[0] = (await this.#job.directories.in(home, (directory) => readChecksum(directory.at(below), entry.bytes))) ?? -1
  }

  async #placeOf(step: Step): Promise<StepPlace> {
    const stamp = step.entry.kind === 'file' ? (this.#knownStamp(step, false) ?? (await this.#look(step))) : undefined
    return { path: step.below, stamp }
  }

  /** Removes stale files, then gives directories their rights, innermost first. Nothing changes in them after that. */
  async #settle(): Promise<void> {
    await this.#sweep.run()
    for (const home of this.#sweep.homes) this.#homes.add(home)
    this.#hasChanged ||= this.#sweep.removed > 0
    // The lock is released before the times are set. It is inside the destination, so removing it changes that directory's mtime.
    await this.#lock.release(this.#homes.size > 0)
    await this.#job.readOnly.close(this.#job.directories)
    const hasTimes = this.#job.placing.times === true
    const isUnfinished = (step: Step): boolean => step.record?.kind !== 'entered' && (hasTimes || needsChange(this.#job, step))
    for (const step of withInner(this.#job, this.#steps.filter(isUnfinished), 'directory', true))
      await this.#in(step, (at) => this.#finish(at, step))
  }

  /** Gives a directory its rights and, now that its entries are final, its time. */
  async #finish(parent: Directory, step: Step): Promise<void> {
    if (step.action === 'keep') await this.#adjust(parent, step)
    const { modifiedAtUs } = step.entry
    if (this.#job.placing.times !== true || modifiedAtUs === undefined) return
    const path = parent.at(step.below)
    const now = await lookAt(path)
    if (now !== undefined && !isTime(now, modifiedAtUs)) await runInPool(path, setTimeAt(path, modifiedAtUs))
  }

  /** Counts the files by outcome, including those that an interrupted output had written. */
  #count(): PlacedFiles {
    const job = this.#job
    const counts = countSteps(job, job.old === undefined ? this.#steps : withInner(job, this.#steps))
    const { count, directories } = sizeOf(job, this.#steps)
    const left = new PathTally(MAX_LEFT_BYTES)
    for (const path of [...this.#sweep.left, ...this.#stranded]) left.add(path)
    return {
      ...counts,
      written: count - directories - counts.unchanged,
      unchanged: counts.unchanged + job.unchanged.files,
      removed: this.#removals.displacedCount + this.#removals.resumedCount + this.#sweep.removed,
      rescued: this.#rescued,
      left: left.count > 0 ? left.list() : undefined,
      warnings: job.warnings.length > 0 ? job.warnings : undefined,
    }
  }

  #hasNews(): boolean {
    const { before, otherUsers } = this.#job
    const isLatest = otherUsers.length === 0 && !hasNewIds(this.#job)
    const isSettled = before !== undefined && !before.isBegun && this.#removals.dropped.size === 0 && isLatest
    return !isSettled || this.#steps.some((step) => !step.isKnown || needsChange(this.#job, step))
  }

  #in<T>(step: Step, work: (directory: Directory) => Promise<T>): Promise<T> {
    return this.#job.directories.in(step.home, (directory) => about(shownPath(this.#job, step.entry.path), () => work(directory)))
  }

  /** Renames the staged entries into place, in their order. A batch ends before an entry that takes more than a rename. */
  async #placeAll(steps: readonly Step[]): Promise<void> {
    const one = (step: Step): Promise<void> => this.#in(step, (directory) => this.#place(directory, step))
    const batch = async (base: Base, some: readonly Step[], homeOf: (item: Pick<Step, 'home'>) => string): Promise<number> => {
      const end = some.findIndex(
        ({ isInTheWay, entry, rights }) => isInTheWay || (entry.kind === 'directory' && (rights.mode & 0o200) === 0),
      )
      const renames = some.slice(0, end < 0 ? undefined : end).map((step) => ({
        home: homeOf(this.#staging.homeOf(step)),
        path: this.#staging.pathOf(step),
        to: { home: homeOf(step), path: step.below },
      }))
      const { count, rows } = await batchesOf(this.#job, steps.length)('rename', base, renames)
      const looks = new Looks(rows)
      this.#hasChanged ||= count > 0
      for (const [row, { index }] of some.slice(0, count).entries()) {
        if (!looks.isFile(row)) continue
        this.#staging.stamps.copy(index, looks, row)
        this.#isRenamed[index] = 1
      }
      return count
    }
    if (steps.length >= MIN_BATCH_ENTRIES) return inBatchesOr(this.#job, steps, batch, one)
    for (const step of steps) await one(step)
  }

  async #place(directory: Directory, step: Step): Promise<void> {
    const { entry, below: name, rights } = step
    const old = step.isInTheWay ? await lookAt(directory.at(name)) : undefined
    await (old === undefined ? this.#rename(directory, step) : this.#displace(directory, step, old))
    this.#hasChanged = true
    if (entry.kind === 'directory' && (rights.mode & 0o200) === 0) await setMode(directory, name, rights.mode)
  }

  async #rename(directory: Directory, step: Step): Promise<void> {
    const { entry, below: name } = step
    try {
      const move = entry.path === '' && !this.#job.mayReplace && entry.kind !== 'directory' ? moveToFree : pooled.rename
      await this.#job.directories.in(this.#staging.homeOf(step).home, (home) =>
        this.#withStaged(home, step, (staged) => move(staged, directory.at(name))),
      )
    } catch (error) {
      if (errnoName(error) === 'ENOENT') throw disturbed(shownPath(this.#job, entry.path), error)
      if (entry.path === '' && !this.#job.mayReplace && TAKEN.includes(errnoName(error)))
        throw OutputFailure.refused({ code: 'dest-exists', params: { path: shownPath(this.#job, '') } }, error)
      // The file can only be written in place: it is a mount that the mount table did not list, or another user's file in a sticky
      // directory that the plan has accepted.
      if (!['EBUSY', 'EPERM', 'EACCES'].includes(errnoName(error) ?? '') || entry.kind !== 'file' || step.found?.kind !== 'file')
        throw error
      // A file that was rescued by a hard link would lose its bytes there too.
      if (this.#rescued !== undefined && (await lookAt(directory.at(name)))?.links !== 1) throw error
      await this.#fill(directory, step)
    }
  }

  /** Puts a staged entry in the place of one that a rename cannot replace. The old one ends in a temporary directory. */
  async #displace(directory: Directory, step: Step, old: Look): Promise<void> {
    const path = directory.at(step.below)
    // A user other than root can only move a directory that is writable.
    const isReadOnly = old.kind === 'directory' && (old.mode & 0o200) === 0 && isOwn(old)
    if (isReadOnly) await setMode(directory, step.below, old.mode | 0o200)
    try {
      await this.#withStaged(directory, step, async (staged) => {
        if (await exchange(staged, path)) this.#isExchanged = this.#job.old !== undefined
        else await this.#renameTwice(directory, step, staged, old)
      })
    } catch (error) {
      if (isReadOnly) await setMode(directory, step.below, old.mode).catch(() => undefined) // the original error is more useful
      throw error
    }
  }

  /** Brings back the directory that was replaced whole, because the new one has lost an entry just before it took its place. */
  async #exchangeBack(step: Step): Promise<void> {
    await this.#in(step, (directory) =>
      this.#withStaged(directory, step, async (staged) => {
        this.#hasChanged = !(await exchange(staged, directory.at(step.below)))
      }),
    )
  }

  /** Runs `work` with the path of a staged entry. Another user may have put a link in the place of its stage. */
  async #withStaged(home: Directory, step: Step, work: (staged: NativePath) => Promise<void>): Promise<void> {
    const [stage, name] = splitPath(this.#staging.pathOf(step))
    await using directory = await home.child(stage).catch((error: unknown) => {
      throw isGone(error) ? disturbed(shownPath(this.#job, step.entry.path), error) : error
    })
    await work(directory.at(name))
  }

  /** Replaces an entry by two renames, on a file system that cannot exchange two names atomically. The name is missing for a moment. */
  async #renameTwice(directory: Directory, step: Step, staged: NativePath, old: Look): Promise<void> {
    const { entry, home, below: name } = step
    const path = directory.at(name)
    await using aside = await directory.child(await this.#staging.stages.openOld(home, directory))
    try {
      await pooled.rename(path, aside.at(name))
    } catch (error) {
      if (errnoName(error) !== 'EXDEV' || entry.path === '') throw error
      // A directory of a lower layer of an overlay file system cannot be renamed.
      this.#hasChanged = true
      await remove(directory, name, old, mayGoWith(this.#job, entry.path, join(directory.real, name), true))
      return await pooled.rename(staged, path)
    }
    try {
      await pooled.rename(staged, path)
    } catch (error) {
      await pooled.rename(aside.at(name), path)
      throw errnoName(error) === 'ENOENT' ? disturbed(shownPath(this.#job, entry.path), error) : error
    }
  }

  /** Overwrites a file in place, because it cannot be replaced. */
  async #fill(directory: Directory, step: Step): Promise<void> {
    const { entry, offset } = step
    await using handle = await this.#openFound(directory, step, O_RDWR)
    await writeSynced(handle, this.#job, async (copy) => {
      await writeInto(handle, this.#job.source, { offset, bytes: entry.bytes }, copy)
      this.#hasChanged = true
      this.#staging.checksums[step.index] = await checksumOf(handle, entry.bytes)
      await finishFile(this.#job, step, handle.fd, directory)
    })
  }

  /** Closes a directory before private files come into it, or a file before it is overwritten in place. */
  async #close(directory: Directory, step: Step): Promise<void> {
    try {
      await using handle = await this.#openFound(directory, step, step.action === 'fill' ? O_WRONLY : O_RDONLY)
      // A read-only directory may have been made writable since the plan, and has to stay so.
      const opened = (await handle.stat()).mode & 0o200
      await handle.chmod(closedMode(step)! | opened)
    } catch (error) {
      // The plan has refused the entries of other users, unless the order allows that hazard. Some file systems have no modes.
      if (!['EPERM', 'ENOSYS', 'ENOTSUP'].includes(errnoName(error) ?? '')) throw error
    }
  }

  /** Gives a kept entry its intended rights and time. */
  async #adjust(directory: Directory, step: Step): Promise<void> {
    if (!needsChange(this.#job, step)) return
    const path = directory.at(step.below)
    const { kind, modifiedAtUs } = step.entry
    const wantedUs = this.#job.placing.times === true ? modifiedAtUs : undefined
    if (kind === 'symlink') {
      await runInPool(path, setOwnerOfLink(path, step.rights))
      if (wantedUs !== undefined) await runInPool(path, setTimeAt(path, wantedUs))
    } else {
      await using handle = await this.#openFound(directory, step, O_RDONLY)
      await this.#give(handle.fd, step)
      if (kind === 'file' && wantedUs !== undefined) await runInPool(path, setTime(handle.fd, wantedUs))
      await handle.sync()
      const now = lookOf(await handle.stat({ bigint: true }))
      if (!isOwn(now) && needsChange(this.#job, { ...step, found: now })) this.#unadjusted.set(step, now.mode)
    }
    this.#hasChanged = true
  }

  /** Opens an entry that is changed in place. A hard link to another user's file may have taken its name since the plan. */
  async #openFound(directory: Directory, { entry, below, found }: Step, flags: number): Promise<fs.promises.FileHandle> {
    const handle = await pooled.open(directory.at(below), flags | O_NOFOLLOW | O_NONBLOCK)
    const now = lookOf(await handle.stat({ bigint: true }))
    // Some file systems renumber their inodes. There the owner, the number of names and the mtime tell the file.
    const isAlike = now.inode === found?.inode || (now.uid === found?.uid && now.links === found.links && now.mtimeNs === found.mtimeNs)
    if (now.kind === entry.kind && (now.kind === 'directory' || isAlike)) return handle
    await handle.close()
    throw disturbed(shownPath(this.#job, entry.path))
  }

  async #give(fd: number, { entry, rights }: Step): Promise<void> {
    try {
      await runInPool(fd, setRights(fd, rights))
    } catch (error) {
      if (errnoName(error) !== 'EPERM') throw error
      throw notWritable(shownPath(this.#job, entry.path), NOT_TO_THEM, error)
    }
  }

  /** Records the delivered state. With `isBegun`, before the first rename, it records both the old and the new state. */
  async #note(isBegun: boolean): Promise<void> {
    const { host, source } = this.#job
    if (host.records === undefined) return
    const looked = new Map<Step, Stamp | undefined>()
    for (const step of isBegun ? [] : this.#steps)
      if (step.entry.kind === 'file' && this.#knownStamp(step, false) === undefined) looked.set(step, await this.#look(step))
    const path = shownPath(this.#job, '')
    const point = this.#job.mounts.above(path)
    const mount = point !== '/' && this.#job.mounts.has(point) ? point : undefined
    const origin = { hasSeveralSources: this.#job.attributes?.hasSeveralSources, sourceIds: idsAfter(this.#job) }
    const isPartial = (isBegun && isListInDoubt(this.#job)) || undefined
    const head = { content: source.id, isBegun, isPartial, at: Date.now(), ...origin, mount }
    // The lines of a new directory are final before it is renamed, so they are made only once.
    const isNew = this.#job.before === undefined && this.#steps.length === 1 && this.#steps[0]!.inner > 0
    const begun = isNew && this.#isBegunRecorded ? await host.records.open(path) : undefined
    const lines = (): AsyncIterable<Uint8Array> => begun?.without([]) ?? this.#lines(isBegun && !isNew, looked)
    try {
      await host.records.write(path, isNew && isBegun ? { ...head, mark: 'written' } : head, lines, source.treeBytes > 0)
      this.#isBegunRecorded = isBegun
    } catch (error) {
      // Not fatal: the files matter more than the record, and the old record stays true for unchanged files.
      host.tell({ what: 'unrecorded', path, reason: error instanceof Error ? error.message : String(error) })
    } finally {
      await begun?.close()
    }
  }

  /** Yields the lines of the record. `looked` has the stamps that had to be read from the disk. */
  async *#lines(isBegun: boolean, looked: ReadonlyMap<Step, Stamp | undefined>): AsyncGenerator<Uint8Array, void> {
    const { before, unchanged } = this.#job
    yield* unchanged.lines()
    if (isBegun) yield* this.#job.old?.record?.without([]) ?? []
    const lines: string[] = []
    const take = (): Uint8Array => Buffer.from([...lines.splice(0), ''].join('\n'))
    for (const step of withInner(this.#job, this.#steps)) {
      const { kind, path } = step.entry
      const record = this.#recordOf(step, kind === 'file' ? (this.#knownStamp(step, isBegun) ?? looked.get(step)) : undefined, isBegun)
      const isChanging = step.action !== 'keep' || needsChange(this.#job, step)
      if (isBegun && isChanging) for (const known of before?.entries.get(path) ?? []) lines.push(formatLine(path, known))
      if (record !== undefined) lines.push(formatLine(path, record))
      if (lines.length >= LINES_AT_A_TIME) yield take()
    }
    const { excluded, dropped } = this.#removals
    for (const [path, known] of excluded) for (const entry of known) lines.push(formatLine(path, entry))
    for (const path of isBegun ? dropped.keys() : lingeringPaths([...this.#sweep.left, ...excluded.keys()])) {
      for (const entry of dropped.get(path) ?? []) lines.push(formatLine(path, { ...entry, mark: isBegun ? 'removed' : undefined }))
      if (lines.length >= LINES_AT_A_TIME) yield take()
    }
    yield take()
  }

  #recordOf(step: Step, stamp: Stamp | undefined, isBegun: boolean): DeliveredEntry | undefined {
    const { entry, offset, record, action, isChangedHere, rights } = step
    if (record === undefined) return undefined
    const mark = !isBegun ? undefined : action === 'keep' ? step.mark : isChangedHere ? 'changed' : 'written'
    const rangeId = entry.kind === 'file' ? (record.rangeId ?? this.#job.source.rangeId(offset, entry.bytes)) : undefined
    const staged = this.#staging.checksums[step.index]!
    const checksum = record.checksum ?? (staged < 0 ? undefined : staged)
    const { kind, hash, target } = record
    const givenMode = this.#unadjusted.get(step) ?? rights.mode
    // Bits that could not be changed are recorded as if the source had not changed them yet, so the next output tries again.
    const pending = (givenMode ^ rights.mode) & 0o1777
    const mode = (record.mode & ~pending) | (givenMode & pending)
    return { kind, mode, stamp, rangeId, checksum, hash, target, mark, givenMode, ownMode: rights.ownMode }
  }

  /** The stamp to record for a file, if it is known without a look at the disk. */
  #knownStamp(step: Step, isBegun: boolean): Stamp | undefined {
    if (step.action === 'keep' && !needsChange(this.#job, step)) return step.found
    return isBegun ? this.#staging.stamps.recordedAt(step.index) : this.#finalStamp(step)
  }

  /**
   * The stamp of a written file at its final path, if it is known. Renaming a file changes its ctime, but renaming its directory does not.
   */
  #finalStamp(step: Step): Stamp | undefined {
    return step.below.includes('/') || this.#isRenamed[step.index] === 1 ? this.#staging.stamps.recordedAt(step.index) : undefined
  }

  #look({ home, below }: Step): Promise<Stamp | undefined> {
    return this.#job.directories.in(home, (directory) => lookAt(directory.at(below)))
  }
}

async function setMode(parent: Directory, name: string, mode: number): Promise<void> {
  await using directory = await parent.child(name)
  await pooled.chmod(directory.at(''), mode)
}

/** Moves a file to a name that must be free. Unlike rename(2), link(2) fails if the name was taken in the meantime. */
async function moveToFree(from: fs.PathLike, to: fs.PathLike): Promise<void> {
  try {
    await pooled.link(from, to)
  } catch (error) {
    if (errnoName(error) === 'EEXIST') throw error
    await pooled.rename(from, to) // a file system without hard links
  }
}
