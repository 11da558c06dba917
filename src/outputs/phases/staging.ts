/**
 * Writes the new entries of a plan out of sight: whole, synced and with their rights. Each directory that gets new entries has a temporary
 * private subdirectory, `.polycast-XXXXXXXX`, in which they already have their final names.
 *
 * So the entries are on the right disk, and inherit the directory's group, default access control list and labels. A name that the file
 * system refuses, or treats as another one, shows up before anything has changed.
 *
 * On a tight disk, files are written from the content's last to its first. The source is told of them, so it can truncate its own copy from
 * the end.
 */
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import type { TreeEntry } from '../../core/content/tree.ts'
import { lookAtAll, MIN_BATCH_ENTRIES } from '../disk/file-batches.ts'
import { writeNew, writeSynced } from '../file-bytes.ts'
import { syncDirectory, type Base, type Directory } from '../disk/directory.ts'
import { DiskSyncs } from '../disk/disk-sync.ts'
import { about, errnoName, NOT_TO_THEM, notWritable, TAKEN_FOR_ANOTHER } from '../failures.ts'
import { batchesOf, shownPath, type Job, type Step } from '../job.ts'
import { lookAt } from '../disk/look.ts'
import { Looks } from '../disk/looks.ts'
import { Mounts } from '../disk/mounts.ts'
import { isText, nativePath, type NativePath } from '../native-path.ts'
import { forEachOf } from '../parallel.ts'
import { remove } from '../removal.ts'
import { setOwnerOfLink, setRights, setTime, setTimeAt, type Rights } from '../disk/rights.ts'
import { closing } from '../disk/closing.ts'
import { sizeOf, withInner } from './inner-steps.ts'
import { gather, GROUP_BYTES, groupsOf, inBatches, listFiles, type StepPlace } from './step-batches.ts'

const FILES_AT_A_TIME = 16
const GROUPS_AT_A_TIME = 2
/** Fewer files are written by one thread, because starting a second one costs about as much CPU as writing a thousand. */
const MIN_SHARED_FILES = 8192
const MIN_SHARED_BYTES = 8 * GROUP_BYTES
/** A longer file is written by itself, with the care for the page cache that large contents get. */
const MAX_BATCHED_FILE_BYTES = 1024 * 1024

/** The staged entries of one output. */
export class Staging {
  readonly #job: Job
  /** The name of the staging directory in each home. */
  readonly #asides: Map<string, string> = new Map()
  /** All temporary directories, by the path that the host remembers. */
  readonly #opened: Map<string, { home: string; name: string }> = new Map()
  /** The stamps of the files that were made, by their indexes. */
  readonly stamps: Looks
  /** Their checksums; -1 for the other entries. */
  readonly checksums: Float64Array
  /** Idle buffers for batches. They are shared memory, so another thread gets the bytes without a copy. */
  readonly #buffers: Uint8Array[] = []
  /** It has disks only if the entries are made in batches. */
  readonly syncs: DiskSyncs
  #isBatched = false

  constructor(job: Job) {
    this.#job = job
    this.stamps = new Looks(job.entries.count)
    this.checksums = new Float64Array(job.entries.count).fill(-1)
    this.syncs = new DiskSyncs((fd) => batchesOf(job)('sync', fd))
  }

  /** The path of a step's staged entry, relative to its home. */
  pathOf({ home, below }: Pick<Step, 'home' | 'below'>): string {
    return `${this.#asides.get(home) ?? '.'}/${below}`
  }

  /** Where the destination is staged, relative to a home. The steps must have this one home, and make all below the destination. */
  prefixIn(home: string): string {
    return this.pathOf({ home, below: home === '' ? `${this.#job.name}/` : '' })
  }

  /** Creates all staging directories, so that an unwritable place is found before the first byte is written. */
  async prepare(steps: readonly Step[]): Promise<void> {
    for (const { home, action, entry } of steps) {
      if (action !== 'make' || this.#asides.has(home)) continue
      await this.#job.directories.in(home, (directory) =>
        about(shownPath(this.#job, entry.path), async () => {
          const name = await this.#open(home, directory, '')
          this.#asides.set(home, name)
          await this.#tryOwner(directory, name)
        }),
      )
    }
  }

  /** Stages all entries with the action `make`. With `isArriving` the source gets its bytes from the first to the last. */
  async make(steps: readonly Step[], isArriving: boolean = false): Promise<void> {
    const made = steps.filter(({ action }) => action === 'make')
    const size = sizeOf(this.#job, made)
    const runBatch = batchesOf(this.#job)
    this.#isBatched = size.count >= MIN_BATCH_ENTRIES
    for (const home of this.#isBatched ? this.#asides.keys() : [])
      await this.#job.directories.in(home, (directory) => this.syncs.add(home, directory))
    await this.#each(
      withInner(this.#job, made, 'directory'),
      (base, some) =>
        runBatch(
          'makeDirectories',
          base,
          some.map((step) => this.pathOf(step)),
        ),
      (path) => fs.promises.mkdir(path, 0o700),
    )
    const isShared = size.count >= MIN_SHARED_FILES || size.bytes >= MIN_SHARED_BYTES
    if (isArriving || (this.#isBatched && !(await this.#isTight())))
      await forEachOf(groupsOf(withInner(this.#job, made, 'file')), isShared ? GROUPS_AT_A_TIME : 1, (group) => this.#makeGroup(group))
    else await this.#makeBackwards(steps, made)
    for (const step of withInner(this.#job, made, 'symlink')) await this.#in(step, (path) => this.#makeLink(path, step))
    await this.#each(
      withInner(this.#job, made, 'directory', true),
      (base, some) =>
        runBatch(
          'finishDirectories',
          base,
          some.map((step) => ({ path: this.pathOf(step), rights: stagedRights(step) })),
          this.syncs.covers(some[0]!.home),
        ),
      finishDirectory,
    )
    await this.syncs.sync()
  }

  /** Whether all entries are still there, and nobody has touched the files. The steps are as for `prefixIn`. */
  async isIntact([first]: readonly Step[]): Promise<boolean> {
    const { entries, directories } = this.#job
    const { home } = first!
    const prefix = this.prefixIn(home)
    const isStaged = (index: number): boolean => index > 0 && entries.isPlanned(index)
    const paths = { count: entries.count, pathAt: (index: number) => prefix + entries.pathAt(index) }
    const looks = await directories.in(home, ({ base }) => lookAtAll(batchesOf(this.#job), base, paths, isStaged))
    for (let index = 0; index < entries.count; index++) {
      if (!isStaged(index) || looks.isSame(index, this.stamps, index)) continue
      if (entries.kindAt(index) === 'file' || (looks.at(index) || undefined)?.kind !== entries.kindAt(index)) return false
    }
    return true
  }

  /** Carries out steps in their order: in batches if there are many, and else one by one. */
  #each(
    steps: Iterable<Step>,
    batch: (base: Base, steps: readonly Step[]) => Promise<number>,
    one: (path: NativePath, step: Step) => Promise<void>,
  ): Promise<void> {
    const rest = async (some: Iterable<Step>): Promise<void> => {
      for (const step of some) await this.#in(step, (path) => one(path, step))
    }
    return this.#isBatched ? inBatches(this.#job, steps, batch, rest) : rest(steps)
  }

  async #makeFile(step: Step): Promise<void> {
    const { entry, offset } = step
    await this.#in(step, (path, home) =>
      closing(fs.promises.open(path, 'wx', 0o600), async (handle) => {
        await writeSynced(handle, this.#job, async (copy) => {
          this.checksums[step.index] = await writeNew(handle, this.#job.source, { offset, bytes: entry.bytes }, copy)
          setAttributes(this.#job, step, handle.fd, home)
        })
        this.stamps.set(step.index, await handle.stat({ bigint: true }))
      }),
    )
  }

  /** Calls `work` with an empty file that has inherited the attributes of the step's directory. Returns false if none can be made. */
  async withModel(step: Step, work: (model: NativePath) => Promise<boolean>): Promise<boolean> {
    return this.#job.directories.in(step.home, async (directory) => {
      const path = directory.at(this.pathOf(step))
      const handle = await fs.promises.open(path, 'wx', 0o600).catch(() => undefined) // writing the real file will report the error
      if (handle === undefined) return false
      await handle.close()
      try {
        return await work(path)
      } finally {
        await fs.promises.unlink(path)
      }
    })
  }

  /** Has the source make a file by sharing its blocks; false, and no file, where that is not possible. */
  async cloneFile(step: Step): Promise<boolean> {
    const path = this.pathOf(step)
    return this.#job.directories.in(step.home, async (directory) => {
      if (!isText(path) || !(await this.#job.source.cloneTo(directory.textAt(path)))) return false
      await closing(fs.promises.open(directory.at(path), 'r+'), async (handle) => {
        setAttributes(this.#job, step, handle.fd, directory)
        await handle.sync()
      })
      return true
    })
  }

  /** Creates a temporary directory for an old entry that is in the way, and returns its name. */
  openOld(home: string, directory: Directory): Promise<string> {
    return this.#open(home, directory, 'old-')
  }

  /** Removes the temporary directories with everything in them. Returns the real paths of the entries that could not be removed. */
  async clear(): Promise<string[]> {
    if (this.#opened.size === 0) return []
    // Read the mounts again: one may have appeared in an old directory since, and it must not be emptied.
    const mounts = await Mounts.read()
    const left: string[] = []
    for (const [path, { home, name }] of this.#opened) {
      const stuck = await this.#job.directories.in(home, (directory) => removeAside(directory, name, mounts)).catch(() => [path])
      if (stuck.length === 0) await this.#job.host.end(path)
      for (const one of stuck) left.push(one)
    }
    this.#opened.clear()
    this.#asides.clear()
    return left
  }

  /** Ends the staging, after a failure too. */
  async close(): Promise<void> {
    await this.syncs.close()
    if (this.#opened.size > 0 && (await this.#job.source.mayUnstage?.()) !== false) await this.clear()
    this.stamps.free()
  }

  async #open(home: string, directory: Directory, kind: '' | 'old-'): Promise<string> {
    const name = `.polycast-${kind}${randomBytes(4).toString('hex')}`
    const path = join(directory.real, name)
    await this.#job.readOnly.open(home, directory)
    await this.#job.host.begin(path)
    this.#opened.set(path, { home, name })
    await fs.promises.mkdir(directory.at(name), { mode: 0o700 })
    return name
  }

  /** Fails before anything is written if this user cannot set the ordered owner. */
  async #tryOwner(directory: Directory, name: string): Promise<void> {
    const { uid, gid } = this.#job.rights
    if (uid === undefined && gid === undefined) return
    const path = directory.at(name)
    const before = await fs.promises.lstat(path)
    try {
      await fs.promises.lchown(path, uid ?? before.uid, gid ?? before.gid)
      await fs.promises.lchown(path, before.uid, before.gid)
    } catch (error) {
      if (errnoName(error) !== 'EPERM') throw error
      throw notWritable(shownPath(this.#job, ''), NOT_TO_THEM, error)
    }
  }

  async #makeLink(path: NativePath, { entry, rights }: Step): Promise<void> {
    await fs.promises.symlink(nativePath(entry.target ?? ''), path)
    setOwnerOfLink(path, rights)
    if (this.#job.placing.times === true && entry.modifiedAtUs !== undefined) setTimeAt(path, entry.modifiedAtUs)
  }

  /** Writes the files from the last to the first, and tells the source after each group. */
  async #makeBackwards(steps: readonly Step[], made: readonly Step[]): Promise<void> {
    const { source } = this.#job
    const placeOf = (step: Step): StepPlace | undefined =>
      step.action === 'fill' ? undefined : { path: step.action === 'make' ? this.pathOf(step) : step.below }
    const files = source.liesIn && (await listFiles(this.#job, steps, placeOf, this.stamps))
    for (const group of groupsOf(withInner(this.#job, made, 'file', true))) {
      await this.#makeGroup(group)
      await this.syncs.sync()
      if (files !== undefined) await source.liesIn?.(files, group[0]!.offset)
    }
  }

  async #makeGroup(steps: readonly Step[]): Promise<void> {
    const isSmall = ({ entry }: Step): boolean => this.#isBatched && entry.bytes <= MAX_BATCHED_FILE_BYTES
    const rest = (some: readonly Step[]): Promise<void> => forEachOf(some, FILES_AT_A_TIME, (step) => this.#makeFile(step))
    await inBatches(this.#job, steps.filter(isSmall), (base, some) => this.#writeBatch(base, some), rest)
    await rest(steps.filter((step) => !isSmall(step)))
  }

  async #writeBatch(base: Base, steps: readonly Step[]): Promise<number> {
    const { source, placing } = this.#job
    const buffer = this.#buffers.pop() ?? new Uint8Array(new SharedArrayBuffer(GROUP_BYTES))
    const places = await gather(source, steps, buffer)
    const files = steps.map((step, index) => ({
      path: this.pathOf(step),
      at: places[index]!,
      bytes: step.entry.bytes,
      rights: step.rights,
      replaces: isReplacing(step) ? step.below : undefined,
      modifiedAtUs: placing.times === true ? step.entry.modifiedAtUs : undefined,
    }))
    const { checksums, rows } = await batchesOf(this.#job)('write', base, files, buffer, this.syncs.covers(steps[0]!.home))
    this.#buffers.push(buffer)
    const stamps = new Looks(rows)
    for (const [row, checksum] of checksums.entries()) {
      const { index, offset, entry } = steps[row]!
      this.stamps.copy(index, stamps, row)
      this.checksums[index] = checksum
      source.wrote?.(offset, entry.bytes)
    }
    return checksums.length
  }

  /** Whether the destination's disk is so full that the source may have to truncate its own copy to make room. */
  async #isTight(): Promise<boolean> {
    const { directories, source } = this.#job
    const [home = ''] = this.#asides.keys()
    const disk = await directories.in(home, (directory) => fs.promises.statfs(directory.at('.'))).catch(() => undefined)
    return disk === undefined || disk.bavail * disk.bsize < 2 * source.totalBytes
  }

  #in(step: Step, work: (path: NativePath, home: Directory) => Promise<void>): Promise<void> {
    const path = this.pathOf(step)
    const shown = shownPath(this.#job, step.entry.path)
    return this.#job.directories.in(step.home, async (directory) => {
      try {
        await about(shown, () => work(directory.at(path), directory))
      } catch (error) {
        const reason = whyNot(errnoName(error) ?? '', step.entry.kind)
        throw reason === undefined ? error : notWritable(shown, reason, error)
      }
    })
  }
}

/** Explains an error that occurred in an empty private directory, where only the file system can be the cause. */
function whyNot(errno: string, kind: TreeEntry['kind']): string | undefined {
  if (errno === 'EEXIST') return TAKEN_FOR_ANOTHER
  if (['ENOENT', 'EINVAL', 'EILSEQ', 'ENAMETOOLONG'].includes(errno)) return 'its file system allows no such name'
  if (kind === 'symlink' && ['EPERM', 'ENOSYS', 'ENOTSUP', 'EOPNOTSUPP'].includes(errno)) return 'its file system has no symbolic links'
  return undefined
}

/** Returns the real paths of the entries that stay. */
async function removeAside(directory: Directory, name: string, mounts: Mounts): Promise<string[]> {
  const stuck: string[] = []
  const found = await lookAt(directory.at(name))
  const mayGo = (path: string): Promise<boolean> => Promise.resolve(!mounts.has(path))
  if (found !== undefined) await remove(directory, name, found, mayGo, (path) => stuck.push(path))
  return stuck.length > 0 || (await lookAt(directory.at(name))) === undefined ? stuck : [join(directory.real, name)]
}

function isReplacing({ action, found, below }: Step): boolean {
  return action === 'make' && found?.kind === 'file' && !below.includes('/')
}

/** Sets a written file's rights and mtime. With `times` it gets the source's mtime, otherwise the current time. */
export function setAttributes({ placing }: Job, step: Step, fd: number, home: Directory): void {
  setRights(fd, step.rights, isReplacing(step) ? home.at(step.below) : undefined)
  const wantedUs = placing.times === true ? step.entry.modifiedAtUs : undefined
  if (wantedUs !== undefined || step.action === 'make') setTime(fd, wantedUs)
}

/** A new directory stays writable until it is renamed, because users other than root need that. */
function stagedRights({ below, rights }: Step): Rights {
  return below.includes('/') ? rights : { ...rights, mode: rights.mode | 0o200 }
}

/** Syncs a new directory and sets its rights. */
async function finishDirectory(path: NativePath, step: Step): Promise<void> {
  await syncDirectory(path)
  const opening = fs.promises.open(path, fs.constants.O_RDONLY | fs.constants.O_DIRECTORY)
  await closing(opening, async ({ fd }) => setRights(fd, stagedRights(step)))
}
