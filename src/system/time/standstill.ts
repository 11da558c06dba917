/** Finds out what some work waits for, once it has made no progress for a few seconds. Work that moves costs only a timer. */
import type { Clock } from './clock.ts'

export interface StandstillOptions {
  /** A sentence for a person; undefined if there is nothing to say. It is asked again and again, and must not reject. */
  readonly explain: () => Promise<string | undefined>
  /** Called when `notice` has changed. `isNew` is false for an end of the wait, and for the same sentence as the last time. */
  readonly onChange: (isNew: boolean) => void
  readonly clock: Pick<Clock, 'schedule'>
}

/** Work stands still after this long without progress. */
export const STANDSTILL_MS = 5000

export class Standstill {
  /** The sentence, while the work stands still. */
  notice: string | undefined
  readonly #options: StandstillOptions
  #lastNotice: string | undefined
  /** Also identifies the present wait, so that a late explanation is dropped. */
  #cancel: (() => void) | undefined

  constructor(options: StandstillOptions) {
    this.#options = options
  }

  /** The work has begun or has made progress. The caller reports that itself, so `onChange` is not called. */
  moved(): void {
    this.stop()
    this.#wait()
  }

  /** Nothing is awaited until `moved` is called again. */
  stop(): void {
    this.#cancel?.()
    this.#cancel = this.notice = undefined
  }

  #wait(): void {
    const { clock, explain, onChange } = this.#options
    const look = async (): Promise<void> => {
      const notice = await explain()
      if (this.#cancel !== cancel) return
      this.#wait()
      if (notice === this.notice) return
      const isNew = notice !== undefined && notice !== this.#lastNotice
      this.notice = notice
      this.#lastNotice = notice ?? this.#lastNotice
      onChange(isNew)
    }
    const cancel = (this.#cancel = clock.schedule(STANDSTILL_MS, () => void look()))
  }
}
