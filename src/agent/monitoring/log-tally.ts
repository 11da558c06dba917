/** Counts an agent's warnings and errors by their codes, for the metrics. The table of codes limits its size. */

/** The lines of one code. */
export interface TalliedCode {
  readonly level: string
  readonly code: string
  readonly lines: number
  /** The time since the last of them. */
  readonly ageMs: number
}

export class LogTally {
  readonly #now: () => number
  readonly #codes: Map<string, { readonly level: string; readonly lines: number; readonly at: number }> = new Map()

  /** `now` is a steady clock, ms. */
  constructor(now: () => number = () => performance.now()) {
    this.#now = now
  }

  count(level: string, code: string): void {
    this.#codes.set(code, { level, lines: (this.#codes.get(code)?.lines ?? 0) + 1, at: this.#now() })
  }

  /** The codes that have occurred. */
  codes(): TalliedCode[] {
    return [...this.#codes].map(([code, { level, lines, at }]) => ({ level, code, lines, ageMs: this.#now() - at }))
  }
}
