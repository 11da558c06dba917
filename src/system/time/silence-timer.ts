/** The timeout of an exchange with several steps. It counts only the time since the last step, so a long line does not use it up. */
import { awakeClock, type Clock } from './clock.ts'

/** Its creator must stop it. */
export class SilenceTimer {
  readonly #silent = new AbortController()
  readonly #arm: () => () => void
  #cancel: (() => void) | undefined

  constructor(limitMs: number, clock: Pick<Clock, 'schedule'> = awakeClock) {
    this.#arm = () => clock.schedule(limitMs, () => this.#silent.abort())
    this.#cancel = this.#arm()
  }

  /** Aborts when nothing has been heard for the whole limit. */
  get signal(): AbortSignal {
    return this.#silent.signal
  }

  /** Notes a sign of life from the other end. */
  hear(): void {
    if (this.#cancel === undefined) return
    this.#cancel()
    this.#cancel = this.#arm()
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = undefined
  }
}
