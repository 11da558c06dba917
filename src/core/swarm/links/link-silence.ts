/**
 * Detects that the other end of a link is gone. A silent link is pinged, and ended if no answer comes. So a host that lost power is noticed
 * long before TCP would give up. docs/specs/25-links.md §1.
 */
import { SLOW_ANSWER_TRIPS } from '../path-size.ts'

/** How often links are checked, ms. */
export const LOOK_EVERY_MS = 1000
/**
 * Silence after which the other side is pinged, ms. An idle link waits longer. A link is idle if it had carried no chunks or calls for
 * `IDLE_MS` when the other side was last heard.
 */
const PING_AFTER_MS = 2000
const IDLE_MS = 8000
const IDLE_PING_AFTER_MS = 30_000
/** An unanswered ping is not repeated sooner than this, ms. Otherwise pings would be most of the traffic on a full link. */
const PING_AGAIN_MS = 5000
/** The timeout for the hello. It is generous, because on a slow link that has just filled, a hello waits behind other data. */
const HELLO_WITHIN_MS = 15_000
/** The silence that ends a link: `SLOW_ANSWER_TRIPS` times the last round trip of a ping, within these bounds, ms. */
const MIN_SILENCE_MS = 8000
const MAX_SILENCE_MS = 30_000

/** The result of a check: do nothing, ping, or end the link for a reason. */
export type Finding = 'nothing' | 'ask' | { readonly reason: string }

export class LinkSilence {
  /** When something was last received, ms. */
  heardAt: number
  /** When chunks or calls last went over the link, ms. */
  #usedAt: number
  /** When an idle link was last taken into use, ms. The other side owed no sign of life before. */
  #wokenAt = -Infinity
  /** The round trip of the last ping, or at first the time until the hello, ms. */
  #tripMs = 0
  /** When the unanswered ping was sent, or at first when the connection was made, ms. */
  #askedAt: number | undefined
  #pingedAt = -Infinity

  readonly #idlePingAfterMs: number

  constructor(now: number, idlePingAfterMs: number = IDLE_PING_AFTER_MS) {
    this.#idlePingAfterMs = idlePingAfterMs
    this.heardAt = now
    this.#usedAt = now
    this.#askedAt = now
  }

  /** Chunks or a call go over the link, in either direction. */
  used(now: number): void {
    if (this.heardAt - this.#usedAt > IDLE_MS) this.#wokenAt = now
    this.#usedAt = now
  }

  /** A ping is being sent. */
  asked(now: number): void {
    this.#pingedAt = now
    this.#askedAt ??= now
  }

  /** The other side has answered a ping, or sent its hello. */
  answered(now: number): void {
    if (this.#askedAt !== undefined) this.#tripMs = now - this.#askedAt
    this.#askedAt = undefined
    this.#pingedAt = -Infinity
  }

  /** The check for a link that has had no hello yet. */
  lookForHello(now: number): Finding {
    return now - this.#askedAt! > HELLO_WITHIN_MS ? { reason: 'no hello came' } : 'nothing'
  }

  /** The check for a link that has had its hello. `isEmpty` means that no data waits for an acknowledgement. */
  look(isEmpty: boolean, now: number): Finding {
    const silentMs = now - Math.max(this.heardAt, this.#wokenAt)
    // A peer that falls silent in the middle of a transfer is not idle.
    const isIdle = this.heardAt - this.#usedAt > IDLE_MS && isEmpty
    const moreMs = isIdle ? this.#idlePingAfterMs - PING_AFTER_MS : 0
    const patienceMs = Math.min(MAX_SILENCE_MS, Math.max(MIN_SILENCE_MS, SLOW_ANSWER_TRIPS * this.#tripMs)) + moreMs
    if (silentMs > patienceMs) return { reason: `nothing was heard for ${Math.round(silentMs / 1000)} s` }
    return silentMs > PING_AFTER_MS + moreMs && now - this.#pingedAt > PING_AGAIN_MS ? 'ask' : 'nothing'
  }
}
