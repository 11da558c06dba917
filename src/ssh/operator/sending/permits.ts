/** A counting semaphore. Permits are given in the order of the requests. */
export class Permits {
  #free: number
  readonly #waiting: (() => void)[] = []

  constructor(count: number) {
    this.#free = count
  }

  /** Resolves with the function that gives the permit back. Only its first call counts. */
  async take(): Promise<() => void> {
    if (this.#free > 0) this.#free--
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    let isHeld = true
    return () => {
      if (isHeld) (this.#waiting.shift() ?? (() => this.#free++))()
      isHeld = false
    }
  }
}
