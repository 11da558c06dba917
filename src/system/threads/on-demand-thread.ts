/**
 * A worker thread for rare work. The first call starts it, and it ends when no call has run for a while, which frees its memory.
 * A crash or a hang rejects the running calls, and the next call starts a new thread.
 */
import type { Worker } from 'node:worker_threads'
import { systemClock, type Clock } from '../time/clock.ts'
import { fail } from '../errors.ts'
import type { ArgumentsOf, MethodName, Remote, ResultOf } from './thread-port.ts'
import { WorkerThread, type WorkerThreadOptions } from './worker-thread.ts'

export interface OnDemandThreadOptions extends Pick<WorkerThreadOptions, 'name' | 'settings'> {
  readonly spawn: () => Worker
  /** The thread ends after this long without a running call. */
  readonly idleMs: number
  readonly clock?: Clock
}

export class OnDemandThread<Served> implements Remote<Served> {
  readonly #options: OnDemandThreadOptions
  #thread: WorkerThread<Served> | undefined
  #runningCalls = 0
  #cancelIdle: (() => void) | undefined
  #isClosed = false

  constructor(options: OnDemandThreadOptions) {
    this.#options = options
  }

  /** Starts the thread, so that a call soon afterwards does not wait for it. */
  prepare(): void {
    if (this.#isClosed) return
    try {
      this.#started()
    } catch {
      // The system has no thread to give now. The next call tries again, and reports the error.
    }
    this.#restartIdleTimer()
  }

  async call<Name extends MethodName<Served>>(method: Name, ...args: ArgumentsOf<Served[Name]>): Promise<ResultOf<Served[Name]>> {
    if (this.#isClosed) throw fail('shutting-down', {})
    this.#runningCalls++
    this.#restartIdleTimer()
    try {
      return await this.#started().remote.call(method, ...args)
    } finally {
      this.#runningCalls--
      this.#restartIdleTimer()
    }
  }

  /** For messages about a running call. It starts no thread: without one, the call is over and the message is dropped. */
  tell<Name extends MethodName<Served>>(method: Name, ...args: ArgumentsOf<Served[Name]>): void {
    this.#thread?.remote.tell(method, ...args)
  }

  /** Ends the thread for good. Running and later calls reject with `shutting-down`. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#cancelIdle?.()
    await this.#thread?.terminate()
  }

  #started(): WorkerThread<Served> {
    if (this.#thread?.isRunning === true) return this.#thread
    this.#thread = new WorkerThread(this.#options.spawn(), { ...this.#options, watch: this.#options })
    // The calls that wait for the start are rejected with the same error.
    this.#thread.ready.catch(() => undefined)
    return this.#thread
  }

  #restartIdleTimer(): void {
    this.#cancelIdle?.()
    if (this.#runningCalls > 0 || this.#isClosed) return
    const { clock = systemClock, idleMs } = this.#options
    this.#cancelIdle = clock.schedule(idleMs, () => void this.#thread?.terminate())
  }
}
