/**
 * The events and queries of the last minute. A standing link that breaks loses what was on its way, so both ends repeat these on the next
 * one. Serf's rules drop those that had arrived.
 */

const KEPT_MS = 60_000
/** When the payloads exceed this size, the oldest are dropped. */
const MAX_BYTES = 1024 * 1024

export class RecentPayloads {
  readonly #payloads: { readonly bytes: Uint8Array; readonly at: number; readonly until: number }[] = []
  #bytes = 0

  /** Remembers a payload. For a query, `lastsMs` is its timeout, after which it is no longer repeated. */
  add(bytes: Uint8Array, now: number, lastsMs: number = KEPT_MS): void {
    this.#payloads.push({ bytes, at: now, until: now + Math.min(lastsMs, KEPT_MS) })
    this.#bytes += bytes.length
    while (this.#bytes > MAX_BYTES || this.#payloads[0]!.at < now - KEPT_MS) this.#bytes -= this.#payloads.shift()!.bytes.length
  }

  since(time: number, now: number): Uint8Array[] {
    return this.#payloads.flatMap(({ bytes, at, until }) => (at > time && until > now ? [bytes] : []))
  }
}
