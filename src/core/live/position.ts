/**
 * A position says how far a subscriber has read, in all the chains that it follows (docs/specs/16-chains.md §7). It is plain text, so a
 * client can build it from the fields of its messages.
 *
 *     position = entry ("," entry)*            of two entries for one chain the later one counts
 *     entry    = epoch ":" seq                 the last message that was read; 0 for none
 *              | "t" ms since 1970             chains without an entry are read from this time on
 */

/** The first digits of an epoch identify publisher and topic. The other 8 are random. */
export const CHAIN_DIGITS = 12
/** This many entries fit in the headers of a request. */
export const MAX_SENT_ENTRIES = 256

const ENTRY = /^(?:([0-9a-f]{20}):(\d{1,15})|t(\d{1,15}))$/

export interface Mark {
  readonly epoch: string
  readonly seq: number
}

export class Position {
  since: number | undefined
  /** One mark per chain. The most recently advanced chain comes last. */
  readonly #marks: Map<string, Mark> = new Map()
  #last: { readonly epoch: string; seq: number } | undefined

  /** Adds the entries of a text. Returns false if the text is not a position. */
  add(text: string): boolean {
    for (const entry of text === '' ? [] : text.split(',')) {
      const [found, epoch, seq, since] = ENTRY.exec(entry.trim()) ?? []
      if (found === undefined) return false
      if (epoch === undefined) this.since = Number(since)
      else this.set(epoch, Number(seq))
    }
    return true
  }

  get size(): number {
    return this.#marks.size
  }

  set(epoch: string, seq: number): void {
    if (this.#last?.epoch === epoch) return void (this.#last.seq = seq)
    const chain = epoch.slice(0, CHAIN_DIGITS)
    this.#marks.delete(chain)
    this.#marks.set(chain, (this.#last = { epoch, seq }))
  }

  /** The entry for the same publisher and topic, which may be of another epoch. */
  of(epoch: string): Mark | undefined {
    return this.#marks.get(epoch.slice(0, CHAIN_DIGITS))
  }

  /**
   * The position as text. Beyond `maxEntries`, the chains that have been idle longest are left out. They would be read again from `since`
   * on.
   */
  text(maxEntries: number = Infinity): string {
    const entries = [...this.#marks.values()].slice(-maxEntries).map(({ epoch, seq }) => `${epoch}:${seq}`)
    return [...(this.since === undefined ? [] : [`t${this.since}`]), ...entries].join(',')
  }
}
