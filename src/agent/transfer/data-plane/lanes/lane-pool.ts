/**
 * The lanes of a node: worker threads that carry the bytes of large contents (`thread/lane.ts`). A lane starts when a content needs it,
 * and ends some time after its last content. So an idle node has none.
 *
 * Lanes call the disk synchronously. One that stays in such a call or in a loop is ended by its watch, and its transfers fail.
 */
import { availableParallelism } from 'node:os'
import { Worker } from 'node:worker_threads'
import { BusyInterval } from '../../../../system/time/busy-interval.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { asPolycastError, fail, type PolycastError } from '../../../../system/errors.ts'
import { WorkerThread } from '../../../../system/threads/worker-thread.ts'
import { threadTimes } from '../meters/cpu-times.ts'
import type { ThreadTimes } from '../meters/transfer-facts.ts'
import type { Lane } from './thread/lane.ts'
import { writeTurnsFor } from './thread/write-turns.ts'
import { mountNote } from '../../../../system/errno.ts'

export type LaneThread = WorkerThread<Lane>

export interface LanePoolOptions {
  /** The most lanes. */
  readonly threads: number
  /** A lane is ended after it has been in one call of the disk for this long. */
  readonly stallTimeoutMs: number
  readonly now: () => number
  /** Ends the lanes that are idle or hang. See `NodeParts`. */
  readonly timeouts: Clock
}

/** Some lanes, for one content. Other contents may use them too. */
export interface LaneLease {
  readonly lanes: readonly LaneThread[]
  release(): void
}

/** A call of the disk that has not returned yet. */
export interface SlowCall {
  readonly path: string
  readonly ms: number
}

interface Entry {
  readonly thread: LaneThread
  /** Undefined until it has started. */
  times: (() => ThreadTimes) | undefined
  users: number
  /** The file system that its users work on, if they have named one. */
  device: string | undefined
  usedAt: number
  /** The call of the disk that it was in at the last look, and since when. */
  call: number
  calledAt: number
}

const ENTRY = new URL('./thread/lane.worker.js', import.meta.url)
const CHECK_MS = 1000
/** A call of the disk is slow after this long. */
const SLOW_CALL_MS = 250
/** A lane without a content ends after this long. */
const IDLE_MS = 10_000
/** Lanes make little garbage, so a larger young generation would only take memory. */
const YOUNG_MB = 2

export class LanePool {
  readonly #options: LanePoolOptions
  readonly #writeTurns: SharedArrayBuffer | undefined = writeTurnsFor(availableParallelism())
  #entries: Entry[] = []
  #threads = 0
  #isClosed = false
  readonly #check: BusyInterval = new BusyInterval(() => this.#retire(), { everyMs: CHECK_MS, isBusy: () => this.#entries.length > 0 })

  constructor(options: LanePoolOptions) {
    this.#options = options
  }

  /** The number of lanes that run. */
  get count(): number {
    return this.#entries.filter(({ thread }) => thread.isRunning).length
  }

  /** Whether a lane has been ended, and has not exited yet. The thread that owns it cannot exit before it. */
  get isBusy(): boolean {
    return this.#threads > this.count
  }

  /** The times of the running lanes since their start. */
  times(): Map<LaneThread, ThreadTimes> {
    return new Map(this.#entries.flatMap(({ thread, times }) => (thread.isRunning && times !== undefined ? [[thread, times()]] : [])))
  }

  /** A slow call that one of these lanes is in. Its time counts from when this thread first saw it. */
  slowCall(lanes: readonly LaneThread[]): SlowCall | undefined {
    const now = this.#options.now()
    const entry = this.#entries.find((one) => lanes.includes(one.thread) && callMs(one, now) >= SLOW_CALL_MS)
    return entry && { path: entry.thread.signs.path, ms: now - entry.calledAt }
  }

  /**
   * Takes up to `wanted` lanes: idle ones first, then new ones, then the least used. A lane that works on another `device` may hang there,
   * and is not shared, even if that takes one lane more than the limit. Throws `lane-failed` or `shutting-down`.
   */
  take(wanted: number, device?: string): LaneLease {
    if (this.#isClosed) throw fail('shutting-down', {})
    this.#entries = this.#entries.filter(({ thread }) => thread.isRunning)
    const missing = wanted - this.#entries.filter(({ users }) => users === 0).length
    for (let more = Math.min(missing, this.#options.threads - this.#entries.length); more > 0; more--) this.#start()
    const isUsable = (entry: Entry): boolean => entry.users === 0 || entry.device === device
    if (this.#options.threads > 0 && !this.#entries.some(isUsable)) this.#start()
    const taken = this.#entries
      .filter(isUsable)
      .toSorted((a, b) => a.users - b.users)
      .slice(0, wanted)
    for (const entry of taken) {
      entry.users++
      entry.device = device
    }
    return {
      lanes: taken.map(({ thread }) => thread),
      release: () => {
        for (const entry of taken) {
          entry.users--
          entry.usedAt = this.#options.timeouts.now()
        }
      },
    }
  }

  /** Resolves once no lane writes any more. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#check.stop()
    await Promise.all(this.#entries.splice(0).map(({ thread }) => thread.terminate()))
  }

  #start(): void {
    let worker: Worker
    try {
      worker = new Worker(ENTRY, {
        name: 'lane',
        resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MB },
      })
    } catch (error) {
      throw laneFailure(error)
    }
    const { stallTimeoutMs, timeouts: clock } = this.#options
    const thread = new WorkerThread<Lane>(worker, { name: 'lane', settings: this.#writeTurns, watch: { stallTimeoutMs, clock } })
    this.#threads++
    void thread.exited.then(() => this.#threads--)
    const entry: Entry = {
      thread,
      times: undefined,
      users: 0,
      device: undefined,
      usedAt: this.#options.timeouts.now(),
      call: 0,
      calledAt: 0,
    }
    thread.ready.then(
      () => (entry.times = () => threadTimes(thread.signs.folder, worker.performance)),
      // The calls that wait for the start are rejected with the same error.
      () => undefined,
    )
    this.#entries.push(entry)
    this.#check.wake()
  }

  #retire(): void {
    const now = this.#options.timeouts.now()
    for (const { thread, users, usedAt } of this.#entries) if (users === 0 && now - usedAt >= IDLE_MS) void thread.terminate()
    this.#entries = this.#entries.filter(({ thread }) => thread.isRunning)
  }
}

/** Looks at a lane, and returns how long it has been seen in its present call of the disk; 0 if it is in none. */
function callMs(entry: Entry, now: number): number {
  const call = entry.thread.signs.running
  if (call === 0 || call !== entry.call) entry.calledAt = now
  entry.call = call
  return now - entry.calledAt
}

export function diskStalled({ path, ms }: SlowCall): PolycastError {
  return fail('disk-stalled', { path, seconds: Math.round(ms / 1000), mount: mountNote(path) })
}

/** The error for a transfer whose call of a lane has failed. An unexpected one means that the lane has crashed or could not start. */
export function laneFailure(raw: unknown): PolycastError {
  const error = asPolycastError(raw)
  return error.code === 'internal' ? fail('lane-failed', { reason: String(error.params['reason']) }, error) : error
}
