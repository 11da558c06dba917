/**
 * Decides how many parity symbols a large group gets with each block, ahead of any request. docs/specs/07-multicast.md §6.
 *
 * In a group of hundreds, some receiver loses more than the mean in every block, and the worst loss is much the same from block to block.
 * Parity for it costs the same whether it is sent ahead or on request, and sending it ahead saves a round of requests.
 *
 * The estimate tracks a quantile of the total need. It steps up when a block was requested and down when it was not. The ratio of the two
 * steps sets the quantile.
 */

/** The sum of the upward and the downward step, in symbols. */
const STEP = 0.5
/** An estimate that is short by more than `FAR` symbols rises by a share of the shortfall. */
const FAR = 4
const RISE_SHARE = 0.25

export class ParityAhead {
  #symbols = 0

  /** Symbols to send ahead. */
  get symbols(): number {
    return Math.round(this.#symbols)
  }

  /** A block was requested. `needed` parity symbols in total would have been enough. */
  asked(needed: number, quantile: number): void {
    const short = needed - this.#symbols
    if (short > FAR) this.#symbols += RISE_SHARE * short
    else if (short > 0) this.#symbols += STEP * quantile
    else this.unasked(quantile)
  }

  /** A block got no request in time. */
  unasked(quantile: number): void {
    this.#symbols = Math.max(0, this.#symbols - STEP * (1 - quantile))
  }
}
