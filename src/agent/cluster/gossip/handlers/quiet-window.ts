/** Decides when a burst is over: after a quiet period, or once its first item has waited long enough. */
import type { Clock } from '../../../../system/time/clock.ts'

/** The quiet period that ends a burst, as in Serf. */
export const QUIET_MS = 1000
/** The longest wait of a burst's first item, as in Serf. */
export const MAX_GATHER_MS = 3000

/** Calls back once for each burst. */
export class QuietWindow {
  readonly #clock: Clock
  readonly #onQuiet: () => void
  #endQuiet: (() => void) | undefined
  #endMost: (() => void) | undefined

  constructor(clock: Clock, onQuiet: () => void) {
    this.#clock = clock
    this.#onQuiet = onQuiet
  }

  /** Notes a new item. */
  touch(): void {
    this.#endQuiet?.()
    this.#endQuiet = this.#clock.schedule(QUIET_MS, () => this.#flush())
    this.#endMost ??= this.#clock.schedule(MAX_GATHER_MS, () => this.#flush())
  }

  /** Forgets the burst. */
  close(): void {
    this.#endQuiet?.()
    this.#endMost?.()
    this.#endQuiet = undefined
    this.#endMost = undefined
  }

  #flush(): void {
    this.close()
    this.#onQuiet()
  }
}
