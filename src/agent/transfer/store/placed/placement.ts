/**
 * A placement says where a content's bytes lie outside of the store: in files that a delivery wrote here, or that were sent from here.
 * These files belong to the machine. The store reads them but never writes to them, and every reader verifies each chunk. If a file was
 * changed or removed, its chunks count as missing, which is no error.
 *
 * Files are opened for each read and closed again. An open file would keep its disk from being unmounted, and its space from being freed
 * after a deletion. Only the sender of a running delivery holds its files open, so that they may be replaced meanwhile.
 *
 * Files on a file server that hangs count as removed, so that their chunks are fetched from other members. Only a sender waits for them.
 */
import * as fs from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { errorCode } from '../../../../core/lib/unknown-values.ts'
import { lookAtAll, MIN_BATCH_ENTRIES, type RunBatch } from '../../../../outputs/disk/file-batches.ts'
import type { FileList } from '../../../../outputs/disk/file-list.ts'
import { Looks } from '../../../../outputs/disk/looks.ts'
import { nativePath, realPath } from '../../../../system/files/native-path.ts'
import { isTurnDue } from '../../../../outputs/parallel.ts'
import { closeFile, openFile, readFully } from '../disk/files.ts'
import { READ_FLAGS, type FileRange } from '../disk/file-ranges.ts'
import { heldFiles } from './held-files.ts'
import type { ByteSource } from '../verification.ts'
import { inPool, pooled } from '../../../../system/mounts/pool-calls.ts'
import { unlessHung } from '../../../../system/mounts/hung-disks.ts'
import { isRemote, mountOf } from '../../../../system/mounts/mount-table.ts'

/** A read that spans fewer files than this costs less in the thread pool than as a batch. */
const MIN_BATCHED_READS = 4
/** Each batch that runs takes a thread, and so about 12 MB. */
const MAX_RUNNING_BATCHES = 2
const MIN_UNLOADED_FILES = 1024
const MAX_SMALL_FILE_BYTES = 64 * 1024
/** A file server is given up after this long without an answer. That outlasts a short outage, which is not worth a new fetch. */
const PATIENCE_MS = 8000

/** The files that together hold a content from `start` to its end. */
export class Placement {
  /** The offset of a file's first byte. Earlier bytes are in the store. */
  readonly start: number
  /** Set by each use of the list. */
  isUsed = true
  /** Set while its files are the source of a running delivery. No other member may have their bytes yet. */
  isSource = false
  /** The chunks that were reported as damaged here (placed-damage.ts). */
  readonly damagedChunks: Set<number> = new Set()
  /** The list, or a way to read it again. */
  #files: FileList | (() => FileList)
  readonly #fds: Map<number, number>
  /** Promises that settle when the latest batches of reads have ended. */
  readonly #batches: Promise<unknown>[] = []

  /**
   * `files` has at least one file and no empty ones. They are in the content's order, and cover it from `start` on without a gap.
   * `fds` has the descriptors that a sender holds open, by the files' indexes.
   */
  constructor(files: FileList, fds: Map<number, number> = new Map(), start: number = files.offsetAt(0)) {
    this.#files = files
    this.start = start
    this.#fds = fds
  }

  /** The files, with their looks from when they last had the right bytes. */
  get files(): FileList {
    this.isUsed = true
    return typeof this.#files === 'function' ? (this.#files = this.#files()) : this.#files
  }

  /** The number of files that `unload` would free. */
  get loadedFiles(): number {
    return typeof this.#files === 'function' || this.#files.count < MIN_UNLOADED_FILES ? 0 : this.#files.count
  }

  /** Frees a long list until it is needed again. */
  unload(read: () => FileList): void {
    if (this.loadedFiles > 0) this.#files = read
  }

  /** Whether its files are so many and so small on average that opening them costs more than their bytes. */
  get hasSmallFiles(): boolean {
    const { files, start } = this
    return files.count >= MIN_BATCH_ENTRIES && files.endOf(files.count - 1) - start < files.count * MAX_SMALL_FILE_BYTES
  }

  /** Whether a lane may read its files. A lane serves other contents too, and cannot give up a file server that hangs. */
  get isForLanes(): boolean {
    return this.isSource || this.files.count === 0 || !isRemote(mountOf(this.files.pathAt(0)))
  }

  fdOf(index: number): number | undefined {
    return this.#fds.get(index)
  }

  /** Closes the files that were held open. */
  letGo(): void {
    for (const fd of this.#fds.values()) heldFiles.close(fd)
    this.#fds.clear()
    this.isSource = false
  }

  /** Fills `buffer` from a position of the content on; resolves with the bytes read, fewer where a file is shorter or gone. */
  async read(buffer: Uint8Array, position: number, runBatch?: RunBatch): Promise<number> {
    const ranges = this.rangesOf(position, buffer.length)
    const path = ranges[0]?.path ?? '/'
    if (this.isSource || !isRemote(mountOf(path))) return this.#read(ranges, buffer, runBatch)
    // A read that is given up may still fill its buffer later.
    const own = Buffer.allocUnsafe(buffer.length)
    return own.copy(buffer, 0, 0, await unlessServerHangs(path, () => this.#read(ranges, own, runBatch), 0))
  }

  async #read(ranges: readonly FileRange[], buffer: Uint8Array, runBatch: RunBatch | undefined): Promise<number> {
    const isMany = this.files.count >= MIN_BATCH_ENTRIES && ranges.length >= MIN_BATCHED_READS
    if (runBatch !== undefined && isMany && ranges.every(({ fd }) => fd === undefined)) {
      const turn = Promise.resolve(this.#batches.length < MAX_RUNNING_BATCHES ? undefined : this.#batches.shift())
      const reading = turn.then(() => runBatch('read', { prefix: '', shown: ranges[0]!.path }, ranges))
      this.#batches.push(
        reading.then(
          () => undefined,
          () => undefined,
        ),
      )
      const bytes = await reading
      buffer.set(bytes)
      return bytes.length
    }
    let done = 0
    for (const range of ranges) {
      const read = await readRange(range, buffer.subarray(done, done + range.bytes))
      done += read
      if (read < range.bytes) break
    }
    return done
  }

  /** Calls `work` for each file that holds a part of a range, with that part's position in the file. Files that are gone are left out. */
  async forFilesOf(position: number, bytes: number, work: (fd: number, position: number, bytes: number) => Promise<void>): Promise<void> {
    for (const range of this.rangesOf(position, bytes)) {
      // The file is opened anew, because a descriptor that a sender holds may be closed at any moment.
      const fd = await openPlaced(range.path)
      if (fd !== undefined) await work(fd, range.position, range.bytes).finally(() => inPool(fd, () => closeFile(fd)))
    }
  }

  /** The parts of the files that hold a range of the content. Bytes before `start` are left out. */
  rangesOf(offset: number, length: number): FileRange[] {
    const { files } = this
    const ranges: FileRange[] = []
    let at = Math.max(offset, this.start)
    for (let index = files.indexAt(at); at < offset + length && index < files.count; index++) {
      const bytes = Math.min(offset + length, files.endOf(index)) - at
      ranges.push({ path: files.pathAt(index), fd: this.#fds.get(index), position: at - files.offsetAt(index), bytes })
      at += bytes
    }
    return ranges
  }
}

/** Reads a content whose first bytes are in the store and the rest at a placement. */
export function placedBytes(own: ByteSource, placement: Placement, runBatch?: RunBatch): ByteSource {
  return {
    async read(buffer, position) {
      const ownBytes = Math.min(buffer.length, Math.max(0, placement.start - position))
      const read = ownBytes === 0 ? 0 : await own.read(buffer.subarray(0, ownBytes), position)
      if (read < ownBytes || ownBytes === buffer.length) return read
      return ownBytes + (await placement.read(buffer.subarray(ownBytes), position + ownBytes, runBatch))
    },
  }
}

/** Locates a range of a content. The content's first bytes are in the file `own`, and the rest are at its placement, if it has one. */
export function placedRanges(own: string, placement: Placement | undefined, offset: number, bytes: number): FileRange[] {
  const ownBytes = Math.min(bytes, Math.max(0, (placement?.start ?? Infinity) - offset))
  const placed = placement?.rangesOf(offset, bytes) ?? []
  return ownBytes > 0 ? [{ path: own, position: offset, bytes: ownBytes }, ...placed] : placed
}

/** A descriptor of the regular file at a path; undefined when it is gone, replaced by a link, or not ours to read any more. */
export function openPlaced(path: string): Promise<number | undefined> {
  return inPool(path, () => openRegular(path), 'look')
}

/** Runs `read`, which only reads files at `path`. Resolves with `otherwise` if they lie on a file server that hangs. */
export async function unlessServerHangs<T>(path: string, read: () => Promise<T>, otherwise: T): Promise<T> {
  const found = await unlessHung(path, async () => ({ value: await read() }), PATIENCE_MS)
  return 'value' in found ? found.value : otherwise
}

/** The real path of an entry that is not a link itself. `directories` caches the real paths of directories. */
export async function realPathIn(directories: Map<string, Promise<string>>, path: string): Promise<string> {
  const directory = dirname(path)
  let real = directories.get(directory)
  if (real === undefined) directories.set(directory, (real = realPath(directory)))
  return join(await real, basename(path))
}

/** Replaces the paths of files by their real paths. The files themselves must not be links. */
export async function makePathsReal(files: FileList): Promise<void> {
  const real = new Map<string, string>()
  for (let index = 0; index < files.count; index++) {
    if (isTurnDue(index)) await new Promise(setImmediate)
    const directory = dirname(files.pathAt(index))
    if (!real.has(directory)) real.set(directory, await realPath(directory))
  }
  if ([...real].some(([given, found]) => given !== found)) files.renameAll((path) => join(real.get(dirname(path))!, basename(path)))
}

/**
 * Looks at files. `changed` has the indexes of those that were written to, replaced or removed since their own looks were taken, and of
 * those on a file server that hangs.
 */
export async function findChanged(files: FileList, runBatch: RunBatch): Promise<{ looks: Looks; changed: number[]; tookMs: number }> {
  const begunAt = performance.now()
  const first = files.count === 0 ? '/' : files.pathAt(0)
  const looks = (await unlessServerHangs(first, () => lookAtFiles(files, runBatch), undefined)) ?? new Looks(files.count)
  return { looks, changed: files.where((index) => !looks.isUntouched(index, files.looks, index)), tookMs: performance.now() - begunAt }
}

/** The status of a regular file. Undefined for any other entry, and when stat fails. */
export async function lookAtFile(path: string): Promise<fs.BigIntStats | undefined> {
  const found = await pooled.lstat(nativePath(path), { bigint: true }).catch(() => undefined)
  return found?.isFile() === true ? found : undefined
}

/** Whether the files follow each other to the end of the content. */
export function isWhole(files: FileList, totalBytes: number): boolean {
  for (let index = 1; index < files.count; index++) if (files.offsetAt(index) !== files.endOf(index - 1)) return false
  return files.count > 0 && files.endOf(files.count - 1) === totalBytes
}

async function lookAtFiles(files: FileList, runBatch: RunBatch): Promise<Looks> {
  if (files.count >= MIN_BATCH_ENTRIES) return lookAtAll(runBatch, { prefix: '', shown: dirname(files.pathAt(0)) }, files)
  const looks = new Looks(files.count)
  await Promise.all(files.where(() => true).map(async (index) => looks.set(index, await lookAtFile(files.pathAt(index)))))
  return looks
}

async function openRegular(path: string): Promise<number | undefined> {
  const fd = await openFile(path, READ_FLAGS).catch(() => undefined)
  if (fd === undefined || (isRemote(mountOf(path)) ? await promisify(fs.fstat)(fd) : fs.fstatSync(fd)).isFile()) return fd
  await closeFile(fd)
  return undefined
}

async function readRange(range: FileRange, buffer: Uint8Array): Promise<number> {
  const fd = range.fd ?? (await openPlaced(range.path))
  if (fd === undefined) return 0
  try {
    return await inPool(range.path, () => readFully(fd, buffer, range.position, !isRemote(mountOf(range.path))), 'look')
  } catch (error) {
    if (errorCode(error) === undefined) throw error
    return 0 // a bad sector, or a network disk that went away
  } finally {
    if (fd !== range.fd) await inPool(range.path, () => closeFile(fd), 'look')
  }
}
