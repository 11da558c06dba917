/**
 * A position says how far a subscriber has read, in all the chains that it follows (docs/specs/16-chains.md §7). It is plain text, so a
 * client can build it from the fields of its messages.
 *
 *     position = entry ("," entry)*            of two entries for one chain the later one counts
 *     entry    = epoch ":" seq                 the last message that was read; 0 for none
 *              | "t" ms since 1970             chains without an entry are read from this time on
 *              | "x" epoch                     the epoch is over, and the subscriber knows it
 *              | "b" trail "." step            a bookmark: it stands for entries that a node keeps (trails.ts)
 *              | "h" ms since 1970             the subscriber has heard of all endings that its node had noted before this time
 *              | "w" worker                    the holder of a name
 */

/** The first digits of an epoch identify publisher and topic. The other 8 are random. */
export const CHAIN_DIGITS = 12
/** A client sends at most this many entries. A position with more has a bookmark. */
export const MAX_SENT_ENTRIES = 256
/** Stands in for the epoch of a loss where nobody can name the epoch. */
export const UNKNOWN_EPOCH: string = '0'.repeat(20)

const ENTRY = /^(?:([0-9a-f]{20}):(\d{1,15})|t(\d{1,15})|x([0-9a-f]{20})|b([0-9a-f]{24}\.\d{1,6})|w([0-9a-f]{16})|h(\d{1,15}))$/

export interface Mark {
  readonly epoch: string
  readonly seq: number
  /** The subscriber needs no further word about the end of this epoch. */
  readonly isClosed?: true
}

/** The part that all epochs of one publisher's topic share. */
export function chainOf(epoch: string): string {
  return epoch.slice(0, CHAIN_DIGITS)
}

export class Position {
  since: number | undefined
  heardAt: number | undefined
  bookmark: string | undefined
  worker: string | undefined
  /** One mark per chain. The most recently advanced chain comes last. */
  readonly #marks: Map<string, Mark> = new Map()
  #last: { readonly epoch: string; seq: number } | undefined

  /** Adds the entries of a text. Returns false if the text is not a position. */
  add(text: string): boolean {
    for (const entry of text === '' ? [] : text.split(',')) {
      const [found, epoch, seq, since, closed, bookmark, worker, heardAt] = ENTRY.exec(entry.trim()) ?? []
      if (found === undefined) return false
      if (epoch !== undefined) this.set(epoch, Number(seq))
      else if (closed !== undefined) this.close(closed)
      else if (since !== undefined) this.since = Number(since)
      else if (bookmark !== undefined) this.bookmark = bookmark
      else if (heardAt !== undefined) this.heardAt = Number(heardAt)
      else this.worker = worker
    }
    return true
  }

  get size(): number {
    return this.#marks.size
  }

  marks(): Mark[] {
    return [...this.#marks.values()]
  }

  set(epoch: string, seq: number): void {
    if (this.#last?.epoch === epoch) return void (this.#last.seq = seq)
    this.put((this.#last = { epoch, seq }))
  }

  /** Notes that an epoch is over. Its sequence number stays, because a publisher that was given up may come back. */
  close(epoch: string): void {
    const mark = this.of(epoch)
    this.put({ epoch, seq: mark?.epoch === epoch ? mark.seq : 0, isClosed: true })
  }

  /** Replaces the mark of a chain. */
  put(mark: Mark): void {
    const chain = chainOf(mark.epoch)
    if (mark !== this.#last) this.#last = undefined
    this.#marks.delete(chain)
    this.#marks.set(chain, mark)
  }

  delete(epoch: string): void {
    this.#last = undefined
    this.#marks.delete(chainOf(epoch))
  }

  /** The entry for the same publisher and topic, which may be of another epoch. */
  of(epoch: string): Mark | undefined {
    return this.#marks.get(chainOf(epoch))
  }

  /**
   * The position as text. Beyond `maxEntries`, the chains that have been idle longest are left out. They would be read again from `since`
   * on.
   */
  text(maxEntries: number = Infinity): string {
    return positionText(this, this.marks().slice(-maxEntries))
  }
}

/** Writes a position. A client may stop reading at the first entry that it does not know, so new kinds come last. */
export function positionText(
  { since, heardAt, bookmark, worker }: Partial<Pick<Position, 'since' | 'heardAt' | 'bookmark' | 'worker'>>,
  marks: readonly Mark[],
): string {
  const entries = since === undefined ? [] : [`t${since}`]
  // A closed mark at 0 has no number, which would replace that of a bookmark.
  for (const { epoch, seq, isClosed } of marks) if (seq > 0 || !isClosed) entries.push(`${epoch}:${seq}`)
  for (const { epoch, isClosed } of marks) if (isClosed) entries.push(`x${epoch}`)
  if (heardAt !== undefined) entries.push(`h${heardAt}`)
  if (bookmark !== undefined) entries.push(`b${bookmark}`)
  if (worker !== undefined) entries.push(`w${worker}`)
  return entries.join(',')
}
