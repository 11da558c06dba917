/**
 * Writes the new entries of a plan out of sight, in their stages (stages.ts). It has three steps:
 *
 *   make      creates the entries. Files have temporary names, so a job that searches the disk for `*.csv` finds no half-written one.
 *   complete  gives the whole and synced files their names. A name that the file system refuses, or treats as another one, shows up here,
 *             before the destination has changed. A file that replaces another gets its name only at the destination.
 *   check     looks at all entries just before they are renamed into place, because a cleaner may have removed some.
 *
 * On a tight disk, files are written from the content's last to its first. The source is told of them, so it can truncate its own copy from
 * the end.
 */
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import type { TreeEntry } from '../../core/content/tree.ts'
import type { Directory } from '../../system/files/directory.ts'
import { syncDirectory } from '../../system/files/directory.ts'
import { MIN_BATCH_ENTRIES, type AtHome, type Done, type EntryToCreate, type RunBatch, type Siblings } from '../disk/file-batches.ts'
import { lookAt, type Look } from '../../system/files/look.ts'
import { Looks } from '../disk/looks.ts'
import { createEntryInPool, finishEntry } from '../disk/new-entry.ts'
import type { Rights } from '../disk/rights.ts'
import { canShareBlocks } from '../../system/files/shared-blocks.ts'
import { disturbed, errnoName, goneOrThrow, isGone, notWritable, OutputFailure, whyNot } from '../../system/failures.ts'
import { checksumOf, cloneIfEqual, writeNew, writeSynced } from '../file-bytes.ts'
import { batchesOf, shownPath, splitPath, type Job, type Step } from '../job.ts'
import type { NativePath } from '../../system/files/native-path.ts'
import { forEachOf } from '../parallel.ts'
import { partPath } from '../stage-name.ts'
import { isGiven } from './adjusting.ts'
import { innerSiblings, innerStep, sizeOf, withInner } from './inner-steps.ts'
import { Stages } from './stages.ts'
import { gather, GROUP_BYTES, groupsOf, inBatches, listFiles, MAX_BATCHED_FILE_BYTES, type StepPlace } from './step-batches.ts'
import { pooled } from '../../system/mounts/pool-calls.ts'
import { runInPool } from '../../system/mounts/call-series.ts'

const { O_RDONLY, O_RDWR, O_NOFOLLOW, O_NONBLOCK } = fs.constants
const FILES_AT_A_TIME = 16
const GROUPS_AT_A_TIME = 2
/** Fewer files are written by one thread, because starting a second one costs about as much CPU as writing a thousand. */
const MIN_SHARED_FILES = 8192
const MIN_SHARED_BYTES = 8 * GROUP_BYTES
/** A shorter file has at most one block, which is not worth sharing. */
const MIN_CLONED_BYTES = 4096
const NO_BYTES = new Uint8Array(0)

/** Staged entries under their own names. They are either the entry of `step` itself, or some of its inner ones. */
interface StagedSiblings extends Siblings {
  readonly step: Step
  /** The index of the first. The others follow it. */
  readonly first: number
  readonly count: number
}

/** The staged entries of one output. */
export class Staging {
  readonly stages: Stages
  /** The looks of the entries that were made, by their indexes. */
  readonly stamps: Looks
  /** The checksums of the files; -1 for the other entries. */
  readonly checksums: Float64Array
  readonly #job: Job
  /** Idle buffers for batches. They are shared memory, so another thread gets the bytes without a copy. */
  readonly #buffers: Uint8Array[] = []
  /** The steps with the action `make`, and their size with the inner ones. */
  #made: readonly Step[] = []
  #size: ReturnType<typeof sizeOf> = { count: 0, directories: 0, bytes: 0 }
  /** The paths with files that may be cloned. Empty if the file system cannot share blocks. */
  #similar: readonly string[] = []
  #isTight = false
  #areFilesNamed = false

  constructor(job: Job) {
    this.#job = job
    this.stages = new Stages(job)
    this.stamps = new Looks(job.entries.count)
    this.checksums = new Float64Array(job.entries.count).fill(-1)
  }

  /** The path of a step's staged entry after `complete`, below the directory `homeOf` that step. */
  pathOf(step: Step): string {
    return this.#isNamedInStage(step) ? `${this.stages.nameIn(step.home)}/${step.below}` : this.#firstPathOf(step)
  }

  /** The directory that holds a step's stage. */
  homeOf({ home }: Step): Pick<Step, 'home'> {
    return { home: this.stages.homeOf(home) }
  }

  /**
   * The path of the staged destination, relative to a home. All steps must have this home, and must create everything below the
   * destination.
   */
  prefixIn(home: string): string {
    return `${this.stages.nameIn(home)}/${home === '' ? `${this.#job.name}/` : ''}`
  }

  /** Creates the stages. */
  async prepare(steps: readonly Step[]): Promise<void> {
    this.#made = steps.filter(({ action }) => action === 'make')
    this.#size = sizeOf(this.#job, this.#made)
    this.#isTight = this.#made.length > 0 && (await this.#isDiskTight())
    await this.stages.open(steps, { isMany: this.#isBatched, mayShare: !this.#isTight })
  }

  /** Creates all entries with the action `make`. With `isArriving` the source gets its bytes from the first to the last. */
  async make(steps: readonly Step[], isArriving: boolean = false): Promise<void> {
    const job = this.#job
    if (this.#made.length === 0) return
    const similar = job.old === undefined ? job.similar : [shownPath(job, ''), ...job.similar]
    if (similar.length > 0 && (await this.#atFirstHome(canShareBlocks))) this.#similar = similar
    await this.#create(this.#all('directory'))
    const isShared = this.#size.count >= MIN_SHARED_FILES || this.#size.bytes >= MIN_SHARED_BYTES
    if (isArriving || !this.#isTight)
      await forEachOf(groupsOf(this.#all('file')), isShared ? GROUPS_AT_A_TIME : 1, (group) => this.#makeGroup(group))
    else await this.#makeBackwards(steps)
    await this.#create(this.#all('symlink'))
    await this.stages.syncDisks()
  }

  /** Gives the files their names and the directories their rights, and makes that durable. */
  async complete(): Promise<void> {
    const job = this.#job
    if (!this.#areFilesNamed) await this.#name(this.#made)
    if (this.#size.directories === 0) return
    await forEachOf(this.#all('directory'), FILES_AT_A_TIME, async (step) => {
      if (!this.stages.isSyncedWhole(step.home)) await this.#in(step, this.pathOf(step), syncDirectory)
    })
    const isUnfinished = (step: Step): boolean => !isGiven(stagedRights(step), this.stamps.at(step.index) as Look)
    await inBatches(job, filtered(withInner(job, this.#made, 'directory', true), isUnfinished), async (base, some, homeOf) => {
      const directories = some.map((step) => ({ home: homeOf(step), path: this.pathOf(step), rights: stagedRights(step) }))
      await this.#checkDone(some, await this.#batches('finishDirectories', base, directories))
    })
    await this.stages.syncDisks()
  }

  /** Rejects with `disturbed` unless every staged entry is still as it was made. `warn` is told of the first directory without its bits. */
  async check(warn: (warning: string) => void): Promise<void> {
    const job = this.#job
    let hasWarned = false
    await inBatches(job, this.#siblings(this.#made), async (base, some, homeOf) => {
      const places = some.map(({ step, directory, names }) => ({ home: homeOf(this.homeOf(step)), directory, names }))
      const looks = new Looks(await this.#batches('lookAlong', base, places))
      for (const [row, step] of this.#touched(some, looks)) {
        const [found, path] = [looks.at(row), shownPath(job, step.entry.path)]
        // If the source's mode closes a directory to its owner, its entries cannot be checked. But a cleaner cannot reach them either.
        if (found === false && (await this.#isClosedOff(step))) continue
        if (!found || found.kind !== step.entry.kind || (found.kind === 'file' && !(await this.#hasBytes(step, found))))
          throw disturbed(path)
        if (found.kind === 'directory') this.stamps.copy(step.index, looks, row)
        if (hasWarned || found.kind !== 'directory' || (step.rights.mode & 0o055 & ~found.mode) === 0) continue
        hasWarned = true
        warn(`${path} has the mode ${octal(found.mode)}, because the agent could not give it ${octal(step.rights.mode)}`)
      }
    })
  }

  /**
   * Rejects with `disturbed` if a new directory has lost an entry between `check` and its rename. That rename is the last change of its
   * stage. Later changes are the machine's own, such as those of a job that takes delivered files.
   */
  async checkPlaced(): Promise<void> {
    const job = this.#job
    const lookAtPlaced = (
      steps: Iterable<Step>,
      each: (step: Step, found: Look | undefined | false) => Promise<void> | void,
    ): Promise<void> =>
      inBatches(job, steps, async (base, some, homeOf) => {
        const places = some.map((step) => ({ home: homeOf(step), path: step.below }))
        const looks = new Looks(await this.#batches('lookIn', base, places))
        for (const [row, step] of some.entries()) await each(step, looks.at(row))
      })
    let hasChanged = false
    await lookAtPlaced(this.#all('directory'), async (step, found) => {
      if (hasChanged || !found || BigInt(found.mtimeNs) === this.stamps.stampAt(step.index).mtimeNs) return
      const stage = await this.#in(step, this.stages.nameIn(step.home), lookAt)
      hasChanged = stage === undefined || BigInt(found.mtimeNs) <= BigInt(stage.mtimeNs)
    })
    // A changed mtime proves nothing, because on some file systems the rename itself changes it. So each entry is looked for.
    await lookAtPlaced(hasChanged ? withInner(job, this.#made) : [], (step, found) => {
      if (found === undefined) throw disturbed(shownPath(job, step.entry.path))
    })
  }

  /** Calls `work` with an empty file that has inherited the attributes of the step's directory. Returns false if none can be made. */
  async withModel(step: Step, work: (model: NativePath) => Promise<boolean>): Promise<boolean> {
    return this.#within(step, this.#firstPathOf(step), async (directory, name) => {
      const path = directory.at(name)
      const handle = await pooled.open(path, 'wx', 0o600).catch(() => undefined) // writing the real file will report the error
      if (handle === undefined) return false
      await handle.close()
      try {
        return await work(path)
      } finally {
        await pooled.rm(path, { force: true })
      }
    }).catch(falseIfGone)
  }

  /** Asks the source to create the file as a reflink of its own copy. Returns false, and leaves no file, if that is not possible. */
  async cloneFile(step: Step): Promise<boolean> {
    const path = this.#firstPathOf(step)
    const isCloned = await this.#within(step, path, (directory, name) => this.#job.source.cloneTo(directory.textAt(name))).catch(
      falseIfGone,
    )
    if (!isCloned) return false
    await this.#in(step, path, async (at) => {
      await using handle = await pooled.open(at, O_RDWR | O_NOFOLLOW | O_NONBLOCK)
      await this.#job.directories.in(step.home, (home) => finishFile(this.#job, step, handle.fd, home))
      await handle.sync()
      this.stamps.set(step.index, await handle.stat({ bigint: true }))
    })
    return true
  }

  /** Ends the staging, after a failure too. */
  async close(): Promise<void> {
    try {
      if (!this.stages.isOpen || (await this.#job.source.mayUnstage?.()) === false) return
      await this.stages.clear()
      // An error here is ignored, because the output has already failed with a more useful one. The host looks for the stages again later.
      await this.stages.syncHomes().catch(() => undefined)
    } finally {
      await this.stages.close()
      this.stamps.free()
    }
  }

  get #isBatched(): boolean {
    return this.#size.count >= MIN_BATCH_ENTRIES
  }

  get #batches(): RunBatch {
    return batchesOf(this.#job, this.#size.count)
  }

  #all(kind: TreeEntry['kind']): Iterable<Step> {
    return withInner(this.#job, this.#made, kind)
  }

  /**
   * Whether an entry gets its final name inside the stage, which tests that the file system accepts the name. A file that replaces another
   * needs no such test. Neither does a file in a shared stage, whose file system accepts every name.
   */
  #isNamedInStage({ entry, home, below, found }: Step): boolean {
    return entry.kind !== 'file' || below.includes('/') || (found === undefined && !this.stages.isShared(home))
  }

  /** The path under which a step's entry is created. */
  #firstPathOf({ home, below, entry, index }: Step): string {
    const path = `${this.stages.nameIn(home)}/${below}`
    return entry.kind === 'file' ? partPath(path, index) : path
  }

  /** Writes the files from the last to the first, and tells the source after each group. */
  async #makeBackwards(steps: readonly Step[]): Promise<void> {
    const { source } = this.#job
    const placeOf = (step: Step): StepPlace | undefined =>
      step.action === 'fill' ? undefined : { path: step.action === 'make' ? this.pathOf(step) : step.below }
    const files = source.liesIn && (await listFiles(this.#job, steps, placeOf, this.stamps))
    this.#areFilesNamed = true
    for (const group of groupsOf(withInner(this.#job, this.#made, 'file', true))) {
      await this.#makeGroup(group)
      await this.stages.syncDisks()
      await this.#name(group)
      if (files !== undefined) await source.liesIn?.(files, group[0]!.offset)
    }
  }

  async #makeGroup(steps: readonly Step[]): Promise<void> {
    const isSmall = ({ entry }: Step): boolean => this.#isBatched && entry.bytes <= MAX_BATCHED_FILE_BYTES
    await this.#create(steps.filter(isSmall))
    const large = steps.filter((step) => !isSmall(step))
    await forEachOf(large, FILES_AT_A_TIME, (step) => this.#makeLargeFile(step))
  }

  /** Creates entries of one kind in batches. Files must be those of one group. */
  #create(steps: Iterable<Step>): Promise<void> {
    const { source, placing } = this.#job
    return inBatches(this.#job, steps, async (base, some, homeOf) => {
      const { kind } = some[0]!.entry
      const buffer = kind === 'file' ? (this.#buffers.pop() ?? new Uint8Array(new SharedArrayBuffer(GROUP_BYTES))) : NO_BYTES
      const places = kind === 'file' ? await gather(source, some, buffer) : []
      const entries = some.map((step, row): EntryToCreate => {
        const { entry, rights } = step
        return {
          kind,
          home: homeOf(this.homeOf(step)),
          path: this.#firstPathOf(step),
          at: places[row] ?? 0,
          bytes: kind === 'file' ? entry.bytes : 0,
          rights,
          target: entry.target,
          modifiedAtUs: placing.times === true && kind !== 'directory' ? entry.modifiedAtUs : undefined,
          isFilledLater: kind === 'directory',
          replaces: isReplacing(step) ? oldPlaceOf(homeOf(step), step) : undefined,
          similar: this.#similarTo(entry),
          isSynced: kind === 'file' && !this.stages.isSyncedWhole(step.home),
        }
      })
      const done = await this.#batches('create', base, entries, buffer)
      if (kind === 'file') this.#buffers.push(buffer)
      const looks = new Looks(done.rows)
      for (const [row, checksum] of done.checksums.entries()) {
        const { index, offset, entry } = some[row]!
        this.stamps.copy(index, looks, row)
        this.checksums[index] = checksum
        if (kind === 'file') source.wrote?.(offset, entry.bytes)
      }
      await this.#checkDone(some, done)
    })
  }

  async #makeLargeFile(step: Step): Promise<void> {
    const job = this.#job
    const { entry, offset, index, rights } = step
    const range = { offset, bytes: entry.bytes }
    const fill = (handle: fs.promises.FileHandle, finish: () => Promise<void>): Promise<void> =>
      writeSynced(handle, job, async (copy) => {
        const cloned = await cloneIfEqual(handle, job.source, range, this.#similarTo(entry))
        this.checksums[index] = cloned ?? (await writeNew(handle, job.source, range, copy))
        await finish()
      })
    const modifiedAtUs = job.placing.times === true ? entry.modifiedAtUs : undefined
    const create = (replaces?: NativePath): Promise<void> =>
      this.#in(step, this.#firstPathOf(step), async (path) => {
        this.stamps.set(index, await createEntryInPool(path, { kind: 'file', rights, replaces, modifiedAtUs }, fill))
      })
    const old = oldPlaceOf(step.home, step)
    await (isReplacing(step) ? job.directories.in(old.home, (directory) => create(directory.at(old.path))) : create())
  }

  #similarTo({ path, bytes }: TreeEntry): readonly string[] {
    return this.#similar.length === 0 || bytes < MIN_CLONED_BYTES ? NO_PATHS : this.#similar.map((similar) => join(similar, path))
  }

  /** Gives the files of these steps, and of their inner ones, their names. */
  #name(steps: readonly Step[]): Promise<void> {
    const wanted = steps.filter((step) => this.#isNamedInStage(step))
    return inBatches(this.#job, this.#siblings(wanted, 'file'), async (base, some, homeOf) => {
      const files = some.map(({ step, directory, names, first }) => ({ home: homeOf(step), directory, names, first }))
      const { count: named, error, rows } = await this.#batches('name', base, files)
      const looks = new Looks(rows)
      let row = 0
      for (const { step, first, count } of some) {
        for (let index = first; index < first + count; index++, row++) {
          if (row === named) return this.#checkDone([this.#stepAt(step, index)], { count: 0, error })
          // A rename changes the ctime, so the stamps are updated. A file that has changed in any other way keeps its old stamp, so that
          // `check` notices it.
          if (looks.isUntouched(row, this.stamps, index)) this.stamps.copy(index, looks, row)
        }
      }
    })
  }

  /** The entries of the steps with their inner ones, at their `pathOf`. With `kind`, only those of that kind. */
  *#siblings(steps: readonly Step[], kind?: TreeEntry['kind']): Generator<StagedSiblings, void> {
    for (const step of steps) {
      const { home, index, entry } = step
      const [directory, name] = splitPath(this.pathOf(step))
      if (kind === undefined || entry.kind === kind) yield { step, home, directory, names: name, first: index, count: 1 }
      if (step.inner === 0) continue
      const stage = this.stages.nameIn(home)
      for (const { below, names, first, count } of innerSiblings(this.#job, step, kind))
        yield { step, home, directory: `${stage}/${below}`, names, first, count }
    }
  }

  /** The rows that are not of files as they were made, with their steps. */
  *#touched(all: readonly StagedSiblings[], looks: Looks): Generator<[row: number, step: Step], void> {
    let row = 0
    for (const { step, first, count } of all)
      for (let index = first; index < first + count; index++, row++)
        if (!looks.isUntouched(row, this.stamps, index)) yield [row, this.#stepAt(step, index)]
  }

  /** A step itself, or its inner one of this index. */
  #stepAt(step: Step, index: number): Step {
    return index === step.index ? step : innerStep(this.#job, step, this.#job.entries.at(index))
  }

  /**
   * Whether a staged file still has the bytes that were written. Some file systems change a file's inode number or mtime when it is closed
   * or renamed, so a changed stamp alone proves nothing.
   */
  async #hasBytes(step: Step, found: Look): Promise<boolean> {
    const checksum = this.checksums[step.index]!
    if (found.bytes !== step.entry.bytes) return false
    if (checksum < 0 || (found.mode & 0o400) === 0) return true
    return this.#in(step, this.pathOf(step), async (path) => {
      await using handle = await pooled.open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
      this.stamps.set(step.index, await handle.stat({ bigint: true }))
      return (await checksumOf(handle, found.bytes)) === checksum
    })
  }

  #isClosedOff(step: Step): Promise<boolean> {
    const looking = this.#job.directories.in(this.homeOf(step).home, (directory) => lookAt(directory.at(this.pathOf(step))))
    return looking.then(
      () => false,
      (error: unknown) => errnoName(error) === 'EACCES',
    )
  }

  /** Whether the destination's disk is so full that the source may have to truncate its own copy to make room. */
  async #isDiskTight(): Promise<boolean> {
    const disk = await this.#atFirstHome((path) => pooled.statfs(path)).catch(() => undefined)
    return disk === undefined || disk.bavail * disk.bsize < 2 * this.#job.source.totalBytes
  }

  #atFirstHome<T>(work: (path: NativePath) => Promise<T>): Promise<T> {
    return this.#job.directories.in(this.#made[0]!.home, (directory) => work(directory.at('.')))
  }

  async #checkDone(steps: readonly Step[], { count, error }: Done): Promise<void> {
    if (error !== undefined) throw await this.#explained(steps[count]!, Object.assign(new Error(error.message), error))
  }

  /** Runs `work` with a path below the directory that holds the step's stage. */
  #in<T>(step: Step, path: string, work: (path: NativePath) => Promise<T>): Promise<T> {
    return this.#within(step, path, (directory, name) => work(directory.at(name))).catch(async (error: unknown) => {
      throw await this.#explained(step, error)
    })
  }

  /** Another user may put a link in the place of a stage, so no link is followed on the way to a staged entry. */
  #within<T>(step: Step, path: string, work: (directory: Directory, name: string) => Promise<T>): Promise<T> {
    return this.#job.directories.in(this.homeOf(step).home, (home) => home.within(path, work))
  }

  /**
   * Turns an error in a stage into a failure with a reason. A stage is private and begins empty, so an error in it comes from the file
   * system or from a cleaner.
   */
  async #explained(step: Step, error: unknown): Promise<unknown> {
    const [errno, shown] = [errnoName(error), shownPath(this.#job, step.entry.path)]
    if (errno === undefined || error instanceof OutputFailure) return error
    // Some file systems answer ENOENT to a name that they do not allow. The file or directory that the call needed is then still there.
    const needed = step.entry.kind === 'file' ? this.#firstPathOf(step) : dirname(this.#firstPathOf(step))
    const isThere = (): Promise<boolean> =>
      this.#within(step, needed, async (directory, name) => ((await lookAt(directory.at(name)))?.kind ?? 'symlink') !== 'symlink').catch(
        () => false,
      )
    if (isGone(error) && !(await isThere())) return disturbed(shown, error)
    const reason = whyNot(errno, step.entry.kind)
    return reason === undefined ? OutputFailure.at(shown, error) : notWritable(shown, reason, error)
  }
}

const NO_PATHS: readonly string[] = []

/**
 * Gives a file that was written by other means its rights and mtime. With `times` it gets the source's mtime, otherwise the current time.
 */
export function finishFile({ placing }: Job, step: Step, fd: number, home: Directory): Promise<void> {
  const ordered = placing.times === true ? step.entry.modifiedAtUs : undefined
  const modifiedAtUs = ordered ?? (step.action === 'make' ? Date.now() * 1000 : undefined)
  return runInPool(
    fd,
    finishEntry(fd, { rights: step.rights, replaces: isReplacing(step) ? home.at(step.below) : undefined, modifiedAtUs }),
  )
}

/** For the short cuts of a single file. If its stage is gone, writing the file reports that. */
function falseIfGone(error: unknown): false {
  goneOrThrow(error)
  return false
}

function isReplacing({ action, found, entry }: Step): boolean {
  return action === 'make' && found?.kind === entry.kind && entry.kind !== 'symlink'
}

/** The place of the old entry that a step replaces, given the step's home. */
function oldPlaceOf(home: string, { below }: Step): AtHome {
  const [directory, path] = splitPath(below)
  return { home: directory === '' ? home : join(home, directory), path }
}

/** A new directory stays writable until it is renamed, because users other than root cannot move a read-only directory. */
function stagedRights({ below, rights }: Step): Rights {
  return below.includes('/') ? rights : { ...rights, mode: rights.mode | 0o200 }
}

function* filtered(steps: Iterable<Step>, isWanted: (step: Step) => boolean): Generator<Step, void> {
  for (const step of steps) if (isWanted(step)) yield step
}

function octal(mode: number): string {
  return (mode & 0o777).toString(8).padStart(4, '0')
}
