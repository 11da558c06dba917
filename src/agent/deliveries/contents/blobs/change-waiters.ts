/** Lets code in this process wait for a change of something that has a key. Thousands may wait at a time. */
import { onAbort } from '../../../../system/waiting.ts'
import type { Clock } from '../../../../system/time/clock.ts'

/** One wait for a change. */
export interface Wait {
  /** Resolves when the key changes, when the delay has passed, or when `end` is called. */
  readonly changed: Promise<void>
  readonly end: () => void
}

/** Wakes those that wait for a key. */
export class ChangeWaiters {
  readonly #clock: Clock
  readonly #waiting = new Map<string, Set<() => void>>()

  /** All waits end when `closing` aborts. */
  constructor(clock: Clock, closing: AbortSignal) {
    this.#clock = clock
    const notifyAll = (): void => {
      for (const key of [...this.#waiting.keys()]) this.notify(key)
    }
    onAbort(closing, notifyAll)
  }

  /** Signals a change to those that wait for a key. */
  notify(key: string): void {
    for (const wake of [...(this.#waiting.get(key) ?? [])]) wake()
  }

  /** Begins a wait. Call this first, then check the state, then wait: a change during the check is not missed. */
  listen(key: string, delayMs: number): Wait {
    const waiting = this.#waiting.get(key) ?? new Set()
    let end = (): void => undefined
    const changed = new Promise<void>((resolve) => {
      end = () => {
        cancel()
        waiting.delete(end)
        if (waiting.size === 0 && this.#waiting.get(key) === waiting) this.#waiting.delete(key)
        resolve()
      }
    })
    const cancel = this.#clock.schedule(Math.max(0, delayMs), end)
    this.#waiting.set(key, waiting.add(end))
    return { changed, end }
  }
}
