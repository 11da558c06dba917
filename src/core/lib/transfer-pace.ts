/** Estimates a transfer's rate and remaining time from occasional progress reports. */

/** The window over which the rate is averaged, ms. It is long enough to give a steady figure and short enough to follow a change. */
const WINDOW_MS = 10_000

export class TransferPace {
  readonly #points: { readonly at: number; readonly bytes: number }[] = []

  /** Records that `bytes` had arrived in total by the time `at`, ms. */
  note(bytes: number, at: number): void {
    const last = this.#points.at(-1)
    if (last !== undefined && bytes < last.bytes) this.#points.length = 0 // the transfer restarted
    this.#points.push({ at, bytes })
    // Keep one point from before the window, so that the points always span all of it.
    while ((this.#points[1]?.at ?? Infinity) <= at - WINDOW_MS) this.#points.shift()
  }

  /** Bytes per second; undefined while there is too little data. */
  rate(now: number): number | undefined {
    const [first] = this.#points
    const last = this.#points.at(-1)
    if (first === undefined || last === undefined || last.bytes === first.bytes || now - first.at < 1000) return undefined
    return ((last.bytes - first.bytes) * 1000) / (now - first.at)
  }

  /** How long the rest of a total will take, ms. */
  leftMs(totalBytes: number | undefined, now: number): number | undefined {
    const rate = this.rate(now)
    const last = this.#points.at(-1)
    return rate === undefined || last === undefined || totalBytes === undefined ? undefined : ((totalBytes - last.bytes) * 1000) / rate
  }
}
