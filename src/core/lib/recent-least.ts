/**
 * The least of the recent delays on all of a node's links. A queue that every link shares delays all of them, so this is its length.
 * LEDBAT filters delays in the same way (RFC 6817 §2.4.2).
 */
export class RecentLeast {
  readonly #samples: { readonly ms: number; readonly at: number }[] = []
  readonly #count: number
  readonly #spanMs: number

  /** It keeps at most `count` samples, each for `spanMs`. */
  constructor(count: number, spanMs: number) {
    this.#count = count
    this.#spanMs = spanMs
  }

  /** Adds a sample, and returns the least of the recent ones. */
  add(ms: number, now: number): number {
    const samples = this.#samples
    samples.push({ ms, at: now })
    while (samples.length > this.#count || now - samples[0]!.at > this.#spanMs) samples.shift()
    return samples.reduce((least, sample) => Math.min(least, sample.ms), ms)
  }
}
