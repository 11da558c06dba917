/**
 * The threads that work on many small files. They run the code of lanes, but have a pool of their own, and each job gets an idle or a new
 * thread. So a disk that hangs stops only the delivery that uses it.
 */
import type { RunBatch } from '../../../../outputs/disk/file-batches.ts'
import { laneFailure, LanePool, type LanePoolOptions, type LaneThread } from './lane-pool.ts'

/** Further jobs share these threads. */
const MAX_THREADS = 16

export class FileThreads {
  readonly pool: LanePool

  constructor(options: Omit<LanePoolOptions, 'threads'>) {
    this.pool = new LanePool({ ...options, threads: MAX_THREADS })
  }

  /** Errors: disk-stalled, thread-stuck, lane-failed, shutting-down. */
  readonly runBatch: RunBatch = (name, ...args) => this.with((thread) => thread.part('batches').call(name, ...(args as never)) as never)

  /** Holds a thread while `work` runs. */
  async with<T>(work: (thread: LaneThread) => Promise<T>): Promise<T> {
    const lease = this.pool.take(1)
    try {
      return await work(lease.lanes[0]!)
    } catch (error) {
      throw laneFailure(error)
    } finally {
      lease.release()
    }
  }
}
