/**
 * Whether the other end of a link is still there: it is asked after some silence, and the link is over where that is in vain, so that a host
 * that lost power is noticed without TCP's patience. docs/specs/02-swarm.md §3.
 */

/** How often links are looked after, ms. */
export const LOOK_EVERY_MS = 1000
/** Silence after which the other side is asked whether it is there, ms; and where neither chunks nor calls had gone for `IDLE_MS` when it was last heard. */
const PING_AFTER_MS = 2000
const IDLE_MS = 8000
const IDLE_PING_AFTER_MS = 30_000
/** A ping without an answer is not repeated sooner, ms: over a full link pings would be most of what fills it. */
const PING_AGAIN_MS = 5000
/** Over a slow link that has just filled, a hello waits for what is before it. */
const HELLO_WITHIN_MS = 15_000
/** Silence that ends a link: this long, ms, or so many times as long as the last answer to a ping took, but no longer than the most. */
const LEAST_SILENCE_MS = 8000
const SILENT_TRIPS = 4
const MOST_SILENCE_MS = 30_000

/** What is to be done about a link. */
export type Finding = 'nothing' | 'ask' | { readonly reason: string }

export class LinkSilence {
  /** When something was last received, ms. */
  heardAt: number
  /** When chunks or calls last went over the link, ms. */
  #usedAt: number
  /** When an idle link was last taken into use, ms. The other side owed no sign of life before. */
  #wokenAt = -Infinity
  /** How long an answer took: to a ping, or at first the hello, ms. */
  #tripMs = 0
  /** When the ping that waits for its answer was sent; at first, when there was a connection, ms. */
  #askedAt: number | undefined
  #pingedAt = -Infinity

  constructor(now: number) {
    this.heardAt = now
    this.#usedAt = now
    this.#askedAt = now
  }

  /** Chunks or a call go over the link, in either direction. */
  used(now: number): void {
    if (this.heardAt - this.#usedAt > IDLE_MS) this.#wokenAt = now
    this.#usedAt = now
  }

  /** The other side is asked now. */
  asked(now: number): void {
    this.#pingedAt = now
    this.#askedAt ??= now
  }

  /** It has answered a ping, or said hello. */
  answered(now: number): void {
    if (this.#askedAt !== undefined) this.#tripMs = now - this.#askedAt
    this.#askedAt = undefined
    this.#pingedAt = -Infinity
  }

  /** Of a link on which there was no hello yet. */
  lookForHello(now: number): Finding {
    return now - this.#askedAt! > HELLO_WITHIN_MS ? { reason: 'no hello came' } : 'nothing'
  }

  /** `isEmpty`: no data waits for its acknowledgement. */
  look(isEmpty: boolean, now: number): Finding {
    const silentMs = now - Math.max(this.heardAt, this.#wokenAt)
    // Who falls silent in the middle of things is not idle.
    const isIdle = this.heardAt - this.#usedAt > IDLE_MS && isEmpty
    const moreMs = isIdle ? IDLE_PING_AFTER_MS - PING_AFTER_MS : 0
    const patienceMs = Math.min(MOST_SILENCE_MS, Math.max(LEAST_SILENCE_MS, SILENT_TRIPS * this.#tripMs)) + moreMs
    if (silentMs > patienceMs) return { reason: `nothing was heard for ${Math.round(silentMs / 1000)} s` }
    return silentMs > PING_AFTER_MS + moreMs && now - this.#pingedAt > PING_AGAIN_MS ? 'ask' : 'nothing'
  }
}
