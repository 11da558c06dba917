/**
 * Sends a file's bytes to the disk while more are written, so that the last sync is short. Left alone, Linux begins only when a tenth of
 * the memory is dirty. For a content that is large against the memory, it also drops the pages that were used longest ago. So the content
 * does not push the pages of other programs out of the page cache.
 *
 * The file is divided into windows, and writes may come in any order. A window is written back once it is full. No method blocks: the work
 * is done in steps in the thread pool, one step at a time for each file.
 *
 * Linux reports a failed write to the disk only once. So the error of an early sync is kept, and `sync` rejects with it.
 */
import * as fs from 'node:fs'
import { promisify } from 'node:util'
import { errorCode } from '../../core/lib/unknown-values.ts'
import { fileCalls, fileSystemOf, type FileCalls, type FileSystem } from './file-calls.ts'
import { memoryBytes } from '../memory/process-limits.ts'

/** The file that a `WriteBack` looks after. */
export interface CachedFile {
  /** Runs `work` while the file is open. */
  use(work: (fd: number) => Promise<void>): Promise<void>
  /** How many of the recently used bytes stay in the page cache. Infinity if nothing is to be dropped. */
  keptBytes(): number
  /** Drops a range from the page cache. */
  drop(calls: FileCalls, position: number, bytes: number): Promise<void>
  /** Called once if a sync fails. Any of the bytes that were written since the last `sync` may be lost. */
  failed?(error: unknown): void
}

/** The system calls of a `WriteBack`, for tests to replace. */
export interface SystemCalls {
  readonly fileCalls: () => FileCalls | undefined
  readonly fileSystemOf: (fd: number) => Promise<FileSystem>
  readonly syncData: (fd: number) => Promise<void>
}

/** The unit of writing back and of dropping. Smaller files need no `WriteBack`. */
export const WINDOW_BYTES: number = 8 * 1024 * 1024
/** With more partly written windows than this, the oldest is written back as it is. */
const MAX_PARTIAL_WINDOWS = 16
/** Bounds a step, because a sync or a removal of the file waits for it. */
const MAX_STEP_WINDOWS = 32
/** The file is synced after this many windows. A virtual disk may cache gigabytes, which the last sync would have to flush. */
const SYNC_EVERY_WINDOWS = 16
/** Steps wait for the disk, and must leave some of the pool's four threads to others. Further files wait for their turn. */
const MAX_RUNNING_STEPS = 2
/** A content is large if it exceeds this share of the memory. */
const LARGE_SHARE = 1 / 2
/** On other file systems sync_file_range may do nothing, as on overlayfs and ZFS. */
const WRITES_RANGES: ReadonlySet<FileSystem> = new Set(['ext4', 'xfs', 'btrfs'])
const WRITE_ERRORS: ReadonlySet<string | undefined> = new Set(['EIO', 'ENOSPC', 'EDQUOT'])

const SYSTEM: SystemCalls = { fileCalls, fileSystemOf, syncData: promisify(fs.fdatasync) }

/** Whether a content of that size would push much of the page cache out. */
export function isLargeForMemory(bytes: number): boolean {
  return bytes > LARGE_SHARE * memoryBytes()
}

/** Writes one file back early, and limits its part of the page cache. */
export class WriteBack {
  static readonly #waiting: Set<WriteBack> = new Set()
  static #runningSteps = 0

  readonly #file: CachedFile
  readonly #calls: SystemCalls
  /** The bytes written to each window that is not full yet, the least recently written first. */
  readonly #partial: Map<number, number> = new Map()
  /** The windows that are to be written back. */
  readonly #due: Set<number> = new Set()
  /** The windows in the page cache, the least recently used first. Empty if nothing is to be dropped. */
  readonly #cached: Set<number> = new Set()
  #fileSystem: FileSystem | undefined
  #isDirty = false
  #unsyncedWindows = 0
  #step: Promise<void> | undefined
  /** While somebody waits for a sync, no step begins. */
  #pauses = 0
  #failure: { readonly error: unknown } | undefined

  constructor(file: CachedFile, calls: SystemCalls = SYSTEM) {
    this.#file = file
    this.#calls = calls
  }

  /** Notes that a range was written. */
  wrote(position: number, bytes: number): void {
    this.#isDirty = true
    for (let at = position; at < position + bytes;) {
      const window = Math.floor(at / WINDOW_BYTES)
      const end = Math.min(position + bytes, (window + 1) * WINDOW_BYTES)
      const filledBytes = (this.#partial.get(window) ?? 0) + end - at
      this.#partial.delete(window)
      if (filledBytes < WINDOW_BYTES) this.#partial.set(window, filledBytes)
      else this.#due.add(window)
      at = end
    }
    for (const window of takeFirst(this.#partial, this.#partial.size - MAX_PARTIAL_WINDOWS)) this.#due.add(window)
    this.used(position, bytes)
  }

  /** Notes that a range was read. */
  used(position: number, bytes: number): void {
    if (this.#file.keptBytes() < Infinity) {
      for (let window = Math.floor(position / WINDOW_BYTES); window * WINDOW_BYTES < position + bytes; window++) {
        this.#cached.delete(window)
        this.#cached.add(window)
      }
    }
    this.#askForTurn()
  }

  /** Resolves once the running step has ended, if the disk is more than `bytes` behind. A writer that awaits this keeps the disk's pace. */
  async catchUp(bytes: number): Promise<void> {
    while (this.#step !== undefined && this.#due.size * WINDOW_BYTES > bytes) await this.#step
  }

  /** Runs `sync`, the file's real sync, between two steps. Rejects with its error, or with that of an early sync. */
  async sync(sync: () => Promise<void>): Promise<void> {
    this.#pauses++
    try {
      await this.#rest()
      if (this.#failure !== undefined) throw this.#failure.error
      this.#partial.clear()
      this.#due.clear()
      const wasDirty = this.#isDirty
      this.#isDirty = false
      await sync().catch((error: unknown) => {
        // A second sync would succeed, although the bytes are lost.
        if (wasDirty && WRITE_ERRORS.has(errorCode(error))) this.#fail(error)
        throw error
      })
    } finally {
      this.#pauses--
      this.#askForTurn()
    }
  }

  /** Ends the work for good. Resolves once the file is not used any more. */
  async stop(): Promise<void> {
    this.#pauses = Infinity
    await this.#rest()
  }

  async #rest(): Promise<void> {
    WriteBack.#waiting.delete(this)
    await this.#step
  }

  get #surplusWindows(): number {
    return this.#cached.size - Math.ceil(this.#file.keptBytes() / WINDOW_BYTES)
  }

  #askForTurn(): void {
    if (this.#step !== undefined || this.#pauses > 0 || this.#failure !== undefined) return
    if (this.#due.size > 0 || this.#surplusWindows > 0) WriteBack.#waiting.add(this)
    WriteBack.#giveTurns()
  }

  static #giveTurns(): void {
    for (const next of takeFirst(WriteBack.#waiting, MAX_RUNNING_STEPS - WriteBack.#runningSteps)) {
      WriteBack.#runningSteps++
      next.#step = next.#takeStep().finally(() => {
        WriteBack.#runningSteps--
        next.#step = undefined
        next.#askForTurn()
        WriteBack.#giveTurns()
      })
    }
  }

  async #takeStep(): Promise<void> {
    const calls = this.#calls.fileCalls()
    const surplus = takeFirst(this.#cached, calls === undefined ? this.#surplusWindows : Math.min(this.#surplusWindows, MAX_STEP_WINDOWS))
    const due = takeFirst(this.#due, MAX_STEP_WINDOWS)
    try {
      if (this.#isDirty) await this.#file.use((fd) => this.#write(fd, calls, due, surplus))
      if (calls !== undefined) for (const range of rangesOf(surplus)) await this.#file.drop(calls, ...range)
    } catch {
      // The file was removed or cannot be opened. No sync has seen an error then, so the last one reports any that there is.
    }
  }

  /** Starts writing the `due` windows, and waits for the `surplus` ones, because only clean pages can be dropped. Never rejects. */
  async #write(fd: number, calls: FileCalls | undefined, due: readonly number[], surplus: readonly number[]): Promise<void> {
    this.#fileSystem ??= await this.#calls.fileSystemOf(fd)
    if (this.#fileSystem === 'memory') return
    try {
      this.#unsyncedWindows += due.length
      if (calls === undefined || !WRITES_RANGES.has(this.#fileSystem) || this.#unsyncedWindows >= SYNC_EVERY_WINDOWS) {
        this.#unsyncedWindows = 0
        this.#due.clear()
        return await this.#calls.syncData(fd)
      }
      for (const range of rangesOf(due)) await calls.startWriting(fd, ...range)
      for (const range of rangesOf(surplus)) await calls.writeAndWait(fd, ...range)
    } catch (error) {
      // A sandbox may forbid the call. Nothing was lost then, and fdatasync serves.
      if (this.#fileSystem !== 'other' && ['ENOSYS', 'EPERM'].includes(errorCode(error) ?? '')) {
        this.#fileSystem = 'other'
        return
      }
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    this.#failure = { error }
    this.#file.failed?.(error)
  }
}

/** Joins adjacent windows. Each call waits for a turn of the event loop, so a call for each window would fall behind a busy writer. */
function rangesOf(windows: readonly number[]): [position: number, bytes: number][] {
  const ranges: [number, number][] = []
  for (const window of windows.toSorted((a, b) => a - b)) {
    const last = ranges.at(-1)
    if (last !== undefined && last[0] + last[1] === window * WINDOW_BYTES) last[1] += WINDOW_BYTES
    else ranges.push([window * WINDOW_BYTES, WINDOW_BYTES])
  }
  return ranges
}

/** Removes the first `count` keys of a set or a map, and returns them. */
function takeFirst<Key>(keys: Set<Key> | Map<Key, unknown>, count: number): Key[] {
  const taken: Key[] = []
  if (count <= 0) return taken
  for (const key of keys.keys()) {
    keys.delete(key)
    if (taken.push(key) >= count) break
  }
  return taken
}
