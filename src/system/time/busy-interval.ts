/** An interval timer that runs only while there is work, so that it does not wake an idle process. */

export interface BusyIntervalOptions {
  readonly everyMs: number
  /** Asked after each callback. The timer stops when it returns false. */
  readonly isBusy: () => boolean
}

/** Never keeps the process alive. */
export class BusyInterval {
  readonly #callback: () => void
  readonly #options: BusyIntervalOptions
  #timer: NodeJS.Timeout | undefined

  constructor(callback: () => void, options: BusyIntervalOptions) {
    this.#callback = callback
    this.#options = options
  }

  /** Starts the timer unless it runs already. The first callback comes one interval later. */
  wake(): void {
    if (this.#timer !== undefined) return
    this.#timer = setTimeout(() => {
      this.#timer = undefined
      this.#callback()
      if (this.#options.isBusy()) this.wake()
    }, this.#options.everyMs)
    this.#timer.unref()
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }
}
