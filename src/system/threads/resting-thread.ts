/**
 * A worker thread that keeps state, and still runs only while it is needed. Its first use starts it. After a time without use it is asked
 * to wind down, and is retired if it agrees.
 *
 *     resting → starting → awake → retiring → resting
 *
 * Only the owner's thread changes the state, and work is sent only to a thread that is awake. Work that comes during a start or a
 * retirement waits, in its order. So no work can reach a thread that is about to end, and two threads never run at once.
 */
import { asPolycastError, fail, type PolycastError } from '../errors.ts'
import type { Clock } from '../time/clock.ts'

export interface RestingThreadOptions<Thread> {
  /** Resolves when a new thread takes work. If it rejects, no thread may be left. */
  readonly start: () => Promise<Thread>
  /** Resolves with true once the thread has no work, and can get none except from its owner. It must stay usable either way. */
  readonly windDown: (thread: Thread) => Promise<boolean>
  /** Saves the thread's state and ends it, for a rest. Must not reject. */
  readonly retire: (thread: Thread) => Promise<void>
  /** Ends the thread for good. */
  readonly close: (thread: Thread) => Promise<void>
  /** The time without use before a retirement; Infinity for never. */
  readonly restMs: number
  readonly clock: Pick<Clock, 'schedule'>
}

/** A thread that has not agreed is asked again after about this share of `restMs`. */
const RETRY_SHARE = 0.25

interface Job<Thread> {
  readonly run: (thread: Thread) => void
  /** Set for work that needs no thread. */
  readonly runAtRest?: () => void
  readonly reject: (error: PolycastError) => void
}

type State<Thread> =
  | { readonly type: 'resting' | 'closed' }
  | { readonly type: 'awake'; readonly thread: Thread }
  /** `done` resolves when the next state has begun. */
  | { readonly type: 'starting' | 'retiring'; readonly done: Promise<void> }

export class RestingThread<Thread> {
  readonly #options: RestingThreadOptions<Thread>
  #state: State<Thread> = { type: 'resting' }
  #waiting: Job<Thread>[] = []
  #runningUses = 0
  /** Counts all work that may have made the thread busy. An agreement to end holds only while the count stays the same. */
  #jobCount = 0
  #cancelTimer: (() => void) | undefined
  #closing: Promise<void> | undefined
  /** The error of all work after `close`. */
  #refusal: PolycastError | undefined

  constructor(options: RestingThreadOptions<Thread>) {
    this.#options = options
  }

  get state(): State<Thread>['type'] {
    return this.#state.type
  }

  /**
   * Runs work in the thread, which starts if it rests. The time until its rest begins anew when the work has ended.
   * Rejects with the work's error, with the error of the start, or with that of `close`.
   */
  async use<T>(work: (thread: Thread) => Promise<T>): Promise<T> {
    this.#runningUses++
    this.#cancelTimer?.()
    try {
      return await this.pass(work)
    } finally {
      if (--this.#runningUses === 0) this.#arm(this.#options.restMs)
    }
  }

  /** As `use`, but it does not put off the rest. The thread itself must refuse to wind down while the work lasts. */
  pass<T>(work: (thread: Thread) => Promise<T>): Promise<T> {
    this.#jobCount++
    return new Promise((resolve, reject) => this.#dispatch({ run: (thread) => resolve(work(thread)), reject }))
  }

  /** Runs work that neither starts the thread nor puts off its rest. While the thread rests, `atRest` gives the result. */
  peek<T>(work: (thread: Thread) => T | Promise<T>, atRest: () => T | Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#dispatch({ run: (thread) => resolve(work(thread)), runAtRest: () => resolve(atRest()), reject })
    })
  }

  /** Asks the thread to wind down after this time, unless it is used before. */
  restIn(delayMs: number): void {
    this.#arm(Math.min(delayMs, this.#options.restMs))
  }

  /** Forgets a thread that was ended while it was awake. The next work starts another. */
  lose(): void {
    if (this.#state.type === 'awake') this.#enter({ type: 'resting' })
  }

  /** Ends the thread for good, after a running start or retirement. Waiting and later work rejects with `refusal`. */
  close(refusal: PolycastError = fail('shutting-down', {})): Promise<void> {
    this.#closing ??= this.#close(refusal)
    return this.#closing
  }

  async #close(refusal: PolycastError): Promise<void> {
    this.#refusal = refusal
    this.#cancelTimer?.()
    const waiting = this.#waiting.splice(0)
    for (const job of waiting) job.reject(refusal)
    if ('done' in this.#state) await this.#state.done
    const last = this.#state
    this.#enter({ type: 'closed' })
    if (last.type === 'awake') await this.#options.close(last.thread)
  }

  #dispatch(job: Job<Thread>): void {
    const state = this.#state
    if (this.#refusal !== undefined) return job.reject(this.#refusal)
    try {
      if (state.type === 'awake') return job.run(state.thread)
      if (state.type === 'resting' && job.runAtRest !== undefined) return job.runAtRest()
    } catch (error) {
      return job.reject(asPolycastError(error))
    }
    this.#waiting.push(job)
    if (state.type === 'resting') this.#start()
  }

  #enter(state: State<Thread>): void {
    this.#state = state
    for (const job of this.#waiting.splice(0)) this.#dispatch(job)
  }

  #start(): void {
    const started = (thread: Thread): void => {
      this.#enter({ type: 'awake', thread })
      this.#arm(this.#options.restMs)
    }
    const failed = (error: unknown): void => {
      for (const job of this.#waiting) if (job.runAtRest === undefined) job.reject(asPolycastError(error))
      this.#waiting = this.#waiting.filter((job) => job.runAtRest !== undefined)
      this.#enter({ type: 'resting' })
    }
    this.#state = { type: 'starting', done: this.#options.start().then(started, failed) }
  }

  #arm(delayMs: number): void {
    this.#cancelTimer?.()
    const state = this.#state
    if (state.type !== 'awake' || this.#runningUses > 0 || this.#closing !== undefined || this.#options.restMs === Infinity) return
    this.#cancelTimer = this.#options.clock.schedule(delayMs, () => void this.#tryToRest(state))
  }

  async #tryToRest(state: State<Thread> & { type: 'awake' }): Promise<void> {
    const { windDown, retire, restMs } = this.#options
    const [jobCount, timer] = [this.#jobCount, this.#cancelTimer]
    // A thread that fails here has crashed, which its owner is told.
    const isAgreed = await windDown(state.thread).catch(() => false)
    const wasUsed = this.#runningUses > 0 || this.#cancelTimer !== timer
    if (wasUsed || this.#state !== state || this.#closing !== undefined) return
    // The pause is random, because threads of two nodes that wind down at the same moment can block each other.
    if (!isAgreed || this.#jobCount !== jobCount) return this.#arm(restMs * RETRY_SHARE * (0.5 + Math.random()))
    this.#state = { type: 'retiring', done: retire(state.thread).then(() => this.#enter({ type: 'resting' })) }
  }
}
