/**
 * The rate of this node's last transfer to each member. It is measured from acknowledgements, without extra traffic. Only the time with
 * unacknowledged data counts, so a link that had little to carry does not look slow.
 */
import { remember } from '../../../../core/lib/remember.ts'
import type { LinkRate } from '../plane-types.ts'

/** After this long without an acknowledgement, the next one begins a new transfer. */
const PAUSE_MS = 10_000
/** A smaller transfer is over too soon to show a rate. */
const MIN_BYTES = 256 * 1024
/** Beyond this number, only the members with the most recent transfers are kept. */
const MAX_RATED_MEMBERS = 1024

interface Entry {
  /** `busyMs` is the time during which some of the bytes were unacknowledged, and `at` that of the last acknowledgement. */
  current: { bytes: number; busyMs: number; at: number }
  /** The last transfer that was long enough; the current one, once it is. */
  last: Entry['current'] | undefined
}

export class LinkRates {
  /** By the member's name, with the most recent one last. */
  readonly #entries: Map<string, Entry> = new Map()

  /** Counts an acknowledgement. `busyMs` is the time since the last acknowledgement, or since the data was sent. */
  acknowledged(member: string, bytes: number, busyMs: number, now: number): void {
    const entry = this.#entries.get(member) ?? { current: { bytes: 0, busyMs: 0, at: now }, last: undefined }
    if (now - entry.current.at > PAUSE_MS + busyMs) entry.current = { bytes: 0, busyMs: 0, at: now }
    const { current } = entry
    current.bytes += bytes
    current.busyMs += busyMs
    current.at = now
    if (current.bytes >= MIN_BYTES) entry.last = current
    remember(this.#entries, member, entry, MAX_RATED_MEMBERS)
  }

  /** The last transfer to each member, or else its `earlier` rate. `wallMs` turns this thread's times into ms since 1970. */
  list(wallMs = 0, earlier: readonly LinkRate[] = []): LinkRate[] {
    const rates = [...this.#entries].flatMap(([member, { last }]) => {
      if (last === undefined) return []
      const { bytes, busyMs, at } = last
      return { member, bytesPerSec: Math.round((1000 * bytes) / Math.max(1, busyMs)), bytes, at: Math.round(wallMs + at) }
    })
    return [...earlier.filter(({ member }) => this.#entries.get(member)?.last === undefined), ...rates].slice(-MAX_RATED_MEMBERS)
  }
}
