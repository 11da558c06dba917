/**
 * Decides whether a read or a write is made synchronously or handed to the thread pool.
 *
 * A call that the page cache serves costs one copy, which is less than the two thread switches of an asynchronous call (measured with 4
 * receivers on 2 cores: 2.9 against 3.7 CPU seconds per GB). But a slow disk would stop every transfer of the thread. So calls are
 * synchronous until one takes long, and then asynchronous for a while, which doubles with each slow call that follows soon. A call's wait
 * for a processor does not count, because the pool would only add to the load of a busy machine.
 *
 * The promise of a synchronous call resolves before the event loop turns. A loop that awaits nothing else (publishing or verifying a file)
 * would starve all sockets and timers. So each turn has a time budget for synchronous calls. A call beyond the budget is asynchronous, and
 * lets the loop turn.
 */
import { cpuWaitMs } from '../../../../system/threads/cpu-wait.ts'

const SLOW_CALL_MS = 8
const MIN_CAUTION_MS = 50
const MAX_CAUTION_MS = 6400
const TURN_BUDGET_MS = 5
/** No more than this of a call's time is put down to a busy processor. */
const MAX_CPU_WAIT_MS = 100

/** Decides for all calls of one thread. */
export class Pace {
  readonly #now: () => number
  readonly #atNextTurn: (work: () => void) => void
  readonly #cpuWaitMs: () => number
  /** The thread's total wait for a processor when that was last read. */
  #waitedMs = 0
  #asyncUntil = -Infinity
  #cautionMs = 0
  #spentMs = 0
  #isTurnKnown = false

  /** `now`: milliseconds; `atNextTurn` calls back once the event loop has turned. */
  constructor(
    now: () => number = () => performance.now(),
    atNextTurn: (work: () => void) => void = (work) => {
      setImmediate(work)
    },
    waitMs: () => number = cpuWaitMs,
  ) {
    this.#cpuWaitMs = waitMs
    this.#now = now
    this.#atNextTurn = atNextTurn
  }

  /** Whether the next call may block. */
  isQuick(): boolean {
    return this.#spentMs < TURN_BUDGET_MS && this.#now() >= this.#asyncUntil
  }

  /** Makes a call that blocks, and remembers how long it took. */
  call<T>(work: () => T): T {
    if (!this.#isTurnKnown) {
      this.#isTurnKnown = true
      this.#atNextTurn(() => {
        this.#isTurnKnown = false
        this.#spentMs = 0
      })
    }
    const begun = this.#now()
    try {
      return work()
    } finally {
      const ended = this.#now()
      const tookMs = ended - begun > TURN_BUDGET_MS ? Math.max(0, ended - begun - this.#newWaitMs()) : ended - begun
      this.#spentMs += tookMs
      if (tookMs > SLOW_CALL_MS) this.#wasSlow(begun, ended)
    }
  }

  /** The wait for a processor since the last long call. It may include earlier waits, so a slow disk can take one more call to show. */
  #newWaitMs(): number {
    const before = this.#waitedMs
    this.#waitedMs = this.#cpuWaitMs()
    return Math.min(MAX_CPU_WAIT_MS, this.#waitedMs - before)
  }

  #wasSlow(begun: number, ended: number): void {
    const isAgain = begun - this.#asyncUntil <= this.#cautionMs
    this.#cautionMs = isAgain ? Math.min(2 * this.#cautionMs, MAX_CAUTION_MS) : MIN_CAUTION_MS
    this.#asyncUntil = ended + this.#cautionMs
  }
}
