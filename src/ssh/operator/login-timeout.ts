/** The time limit of one step of a login. The wait for a person or for another host does not count. */
import { awakeClock } from '../../system/time/clock.ts'

export class LoginTimeout {
  readonly #limitMs: number
  #expire: (() => void) | undefined
  #cancel: () => void = () => undefined

  constructor(limitMs: number) {
    this.#limitMs = limitMs
  }

  /** Calls `expire` if the step takes too long. */
  limit<T>(step: Promise<T>, expire: () => void): Promise<T> {
    this.#restart(expire)
    return step.finally(() => this.#restart(undefined))
  }

  /** The step has its whole time again after the wait. */
  readonly untimed = <T>(waiting: Promise<T>): Promise<T> => {
    this.#cancel()
    return waiting.finally(() => this.#restart(this.#expire))
  }

  #restart(expire: (() => void) | undefined): void {
    this.#cancel()
    this.#expire = expire
    if (expire !== undefined) this.#cancel = awakeClock.schedule(this.#limitMs, expire)
  }
}
