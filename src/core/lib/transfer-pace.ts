/**
 * Estimates a transfer's rate and remaining time from occasional progress reports.
 *
 * On slow links the reports come many seconds apart. So the rate is measured from one change to another, and a silence counts against it
 * only once it is longer than the recent gaps between changes.
 */

/** A transfer has stalled when its bytes have not changed for this long, ms. Peers on the slowest links report every 15 s. */
export const STALLED_MS = 20_000
/** The window over which the rate is averaged, ms. It is long enough to give a steady figure and short enough to follow a change. */
const WINDOW_MS = 10_000
/** The window is widened until it holds this many gaps between changes. */
const MIN_GAPS = 2
/** There is no rate after a silence of this many of the recent gaps, unless the silence is shorter than `ms`. */
const SILENCE = { gaps: 2, ms: 4000 } as const

export class TransferPace {
  /** The first report, and each one that had more bytes than the one before. */
  readonly #points: { readonly at: number; readonly bytes: number }[] = []

  /** Records that `bytes` had arrived in total by the time `at`, ms. */
  note(bytes: number, at: number): void {
    const last = this.#points.at(-1)
    if (bytes === last?.bytes) return
    // After a restart or a stall, the earlier reports say nothing about the rest.
    if (last !== undefined && (bytes < last.bytes || at - last.at >= STALLED_MS)) this.#points.length = 0
    this.#points.push({ at, bytes })
    // Keep one point from before the window, so that the points always span all of it.
    while (this.#points.length > MIN_GAPS + 1 && this.#points[1]!.at <= at - WINDOW_MS) this.#points.shift()
  }

  /** Bytes per second; undefined while there is too little data, and while the transfer stands still. */
  rate(now: number): number | undefined {
    const [first] = this.#points
    const last = this.#points.at(-1)
    if (first === undefined || last === undefined || first === last || now - first.at < 1000) return undefined
    const [silentMs, gapMs] = [now - last.at, this.#longestGapMs]
    if (silentMs >= Math.max(SILENCE.ms, SILENCE.gaps * gapMs)) return undefined
    return ((last.bytes - first.bytes) * 1000) / (last.at - first.at + Math.max(0, silentMs - gapMs))
  }

  /** How long the rest of a total will take, ms. The transfer is taken to have gone on since the last report, until the next one is due. */
  leftMs(totalBytes: number | undefined, now: number): number | undefined {
    const rate = this.rate(now)
    const last = this.#points.at(-1)
    if (rate === undefined || last === undefined || totalBytes === undefined) return undefined
    return Math.max(0, ((totalBytes - last.bytes) * 1000) / rate - Math.min(now - last.at, this.#longestGapMs))
  }

  get #longestGapMs(): number {
    return this.#points.reduce((longest, { at }, index) => Math.max(longest, at - (this.#points[index - 1]?.at ?? at)), 0)
  }
}
