/**
 * The threads that work on many small files. They run the code of lanes, but have a pool of their own, and each job gets an idle or a new
 * thread. So a disk that hangs stops only the delivery that uses it.
 *
 * Starting a thread and warming up its code costs more than a few thousand small files do. So the first batches run in the data plane's own
 * thread, if they work on the store's disk. That thread calls this disk synchronously anyway (store/disk/disk-pace.ts).
 */
import { realpathSync } from 'node:fs'
import type { Base } from '../../../../system/files/directory.ts'
import { runBatchHere, type EntryToCreate, type RunBatch } from '../../../../outputs/disk/file-batches.ts'
import { mountOf } from '../../../../system/mounts/mount-table.ts'
import { spareMemoryBytes } from '../../../../system/memory/process-limits.ts'
import { threadTimes } from '../meters/cpu-times.ts'
import { laneFailure, LanePool, type LanePoolOptions, type LaneThread } from './lane-pool.ts'

/** When there are more jobs than this, those of one file system share threads. */
const MAX_THREADS = 16
/** Under a memory limit, each thread requires this many spare bytes. A thread uses a third of that. */
const BYTES_PER_THREAD = 48 * 1024 * 1024
/** Batches of one kind run without a thread until they have taken this long together. So a short last phase starts no thread. */
const OWN_BUDGET_MS = 1500
/** The time budget is reset after this long without a batch. */
const IDLE_MS = 2000

export class FileThreads {
  readonly pool: LanePool
  readonly #dataDirectory: string
  readonly #now: () => number
  #realDirectory: string | undefined
  /** By the name of the batch. */
  readonly #spentMs: Map<string, number> = new Map()
  #lastBatchAt = -Infinity

  constructor(options: Omit<LanePoolOptions, 'threads'>, dataDirectory: string, spareBytes: number = spareMemoryBytes()) {
    const threads = Math.min(MAX_THREADS, Math.max(1, Math.floor(spareBytes / BYTES_PER_THREAD)))
    this.pool = new LanePool({ ...options, threads })
    this.#dataDirectory = dataDirectory
    this.#now = options.now
  }

  /** Errors: disk-stalled, thread-stuck, lane-failed, shutting-down. */
  readonly runBatch: RunBatch = async (name, ...args): Promise<never> => {
    if (name === 'sync') return runBatchHere(name, ...args) as Promise<never>
    if (this.#now() - this.#lastBatchAt > IDLE_MS) this.#spentMs.clear()
    try {
      const syncsEach = name === 'create' && (args[1] as readonly EntryToCreate[]).some(({ isSynced }) => isSynced)
      const device = mountOf((args[0] as Base).shown)?.device
      if (
        (this.#spentMs.get(name) ?? 0) >= OWN_BUDGET_MS ||
        syncsEach ||
        device !== mountOf((this.#realDirectory ??= realpathSync(this.#dataDirectory)))?.device
      )
        return await this.with((thread) => thread.part('batches').call(name, ...(args as never)) as never, device)
      // The event loop turns between batches.
      await new Promise(setImmediate)
      const begunAt = this.#ownMs()
      const result = runBatchHere(name, ...args) as Promise<never>
      this.#spentMs.set(name, (this.#spentMs.get(name) ?? 0) + this.#ownMs() - begunAt)
      return await result
    } finally {
      this.#lastBatchAt = this.#now()
    }
  }

  /** Holds a thread while `work` runs. Only work on the same `device` shares that thread. */
  async with<T>(work: (thread: LaneThread) => Promise<T>, device?: string): Promise<T> {
    const lease = this.pool.take(1, device)
    try {
      return await work(lease.lanes[0]!)
    } catch (error) {
      throw laneFailure(error)
    } finally {
      lease.release()
    }
  }

  /** A clock that stands still while this thread waits for a core, because another thread would have to wait too. */
  #ownMs(): number {
    return this.#now() - threadTimes('/proc/thread-self', performance).queuedMs
  }
}
