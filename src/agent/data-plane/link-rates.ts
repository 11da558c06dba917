/**
 * How fast the links of this node carried what it sent last, by member. Nothing is sent to find that out: acknowledgements tell it, and only
 * the time counts in which something was under way. So a link that had little to carry is not taken for a slow one.
 */

/** After so long without an acknowledgement another transfer begins, ms. */
const PAUSE_MS = 10_000
/** Less than this is carried too soon to tell a rate, bytes. */
const MIN_BYTES = 256 * 1024
/** Of more members, those that were sent something last. */
const MAX_MEMBERS = 1024

/** One transfer over a link. */
export interface Carried {
  readonly bytes: number
  /** For how long some of them were under way, ms. */
  readonly busyMs: number
  /** When the last of them was acknowledged, ms. */
  readonly at: number
}

interface Entry {
  current: { bytes: number; busyMs: number; at: number }
  /** The last transfer that was long enough; the current one, once it is. */
  last: Carried | undefined
}

export class LinkRates {
  /** By the member's name; who was sent something last comes last. */
  readonly #entries: Map<string, Entry> = new Map()

  /** A member has acknowledged data that was under way for so long since the last acknowledgement, or since it was sent. */
  acknowledged(member: string, bytes: number, busyMs: number, now: number): void {
    const entry = this.#entries.get(member) ?? { current: { bytes: 0, busyMs: 0, at: now }, last: undefined }
    if (now - entry.current.at > PAUSE_MS + busyMs) entry.current = { bytes: 0, busyMs: 0, at: now }
    const { current } = entry
    current.bytes += bytes
    current.busyMs += busyMs
    current.at = now
    if (current.bytes >= MIN_BYTES) entry.last = current
    this.#entries.delete(member)
    this.#entries.set(member, entry)
    if (this.#entries.size > MAX_MEMBERS) this.#entries.delete(this.#entries.keys().next().value!)
  }

  /** The last transfer to each member. */
  list(): { readonly member: string; readonly carried: Carried }[] {
    return [...this.#entries].flatMap(([member, { last }]) => (last === undefined ? [] : [{ member, carried: { ...last } }]))
  }
}
