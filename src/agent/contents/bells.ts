/** Waiting for a change of something that has a key, within this process. Thousands may wait at a time. */
import type { Clock } from '../clock.ts'

/** One who waits. */
export interface Listening {
  /** Resolves when it rings, after the time that was given, or at the end. */
  readonly heard: Promise<void>
  readonly end: () => void
}

/** Wakes those who wait for a change. */
export class Bells {
  readonly #clock: Clock
  readonly #waiting = new Map<string, Set<() => void>>()

  /** When `closing` aborts, all of them ring. */
  constructor(clock: Clock, closing: AbortSignal) {
    this.#clock = clock
    const ringAll = (): void => {
      for (const key of [...this.#waiting.keys()]) this.ring(key)
    }
    closing.addEventListener('abort', ringAll, { once: true })
  }

  /** Something has changed. */
  ring(key: string): void {
    for (const wake of [...(this.#waiting.get(key) ?? [])]) wake()
  }

  /** Listens from now on: who looks after this, and waits then, misses no change that comes while it looks. */
  listen(key: string, delayMs: number): Listening {
    const waiting = this.#waiting.get(key) ?? new Set()
    let end = (): void => undefined
    const heard = new Promise<void>((resolve) => {
      end = () => {
        cancel()
        waiting.delete(end)
        if (waiting.size === 0 && this.#waiting.get(key) === waiting) this.#waiting.delete(key)
        resolve()
      }
    })
    const cancel = this.#clock.schedule(Math.max(0, delayMs), end)
    this.#waiting.set(key, waiting.add(end))
    return { heard, end }
  }
}
