/**
 * Divides the node's upload limit between its multicast sessions and its other traffic. docs/specs/11-multicast-transfer.md §4.
 *
 * Links wait for the limit before each run, but a session paces itself in another thread, and is only counted afterwards. So each session
 * is given a rate. All users get equal parts, and those that need less leave the rest to the others. The links together are one user.
 */
import type { RateLimit } from '../rates/rate-limit.ts'

/** A session that sends. */
export interface Uploader {
  shareChanged(): void
}

/** The time over which each user's bytes are counted, ms. */
const PERIOD_MS = 250
/** A user is taken to need this many times what it has sent, so that one that is held back can grow. */
const HEADROOM = 2
/** A need falls to no less than this share in one period, because a long run is counted at once and paid for over several. */
const DECAY = 0.5

/** A user's time at the limit's rate in this period, ms, and its need as a share of the limit. */
interface Use {
  spentMs: number
  need: number
}

export class LimitShares {
  readonly #limit: RateLimit
  readonly #sessions: Map<Uploader, Use> = new Map()
  readonly #links: Use = { spentMs: 0, need: 0 }
  #period = { from: 0, spentMs: 0 }
  #share = 1

  constructor(limit: RateLimit) {
    this.#limit = limit
  }

  /** The most that one session may send; Infinity without a limit. */
  get bytesPerSec(): number {
    return this.#share * this.#limit.bytesPerSec
  }

  /** A new session is taken to need all that it can get. */
  add(session: Uploader, now: number): void {
    if (this.#sessions.size === 0) {
      this.#period = { from: now, spentMs: this.#limit.spentMs }
      this.#links.need = 0
    }
    this.#sessions.set(session, { spentMs: 0, need: 1 })
    this.#divide()
  }

  remove(session: Uploader): void {
    const use = this.#sessions.get(session)
    if (use === undefined) return
    // Its bytes of this period must not count as those of the links.
    this.#period.spentMs += use.spentMs
    this.#sessions.delete(session)
    this.#divide()
  }

  /** A session has sent bytes, which the limit has counted already. Sessions report several times a second, also when idle. */
  sent(session: Uploader, bytes: number, now: number): void {
    const use = this.#sessions.get(session)
    if (use === undefined) return
    use.spentMs += (1000 * bytes) / this.#limit.bytesPerSec
    const elapsedMs = now - this.#period.from
    if (elapsedMs < PERIOD_MS) return
    const sessions = [...this.#sessions.values()]
    this.#links.spentMs = sessions.reduce((rest, { spentMs }) => rest - spentMs, this.#limit.spentMs - this.#period.spentMs)
    for (const each of [...sessions, this.#links]) {
      each.need = Math.max(DECAY * each.need, (HEADROOM * each.spentMs) / elapsedMs)
      each.spentMs = 0
    }
    this.#period = { from: now, spentMs: this.#limit.spentMs }
    this.#divide()
  }

  /** Serves the smallest needs first. The share is that of the user with the largest need. */
  #divide(): void {
    const needs = [...this.#sessions.values(), this.#links].map(({ need }) => need).sort((a, b) => a - b)
    const before = this.bytesPerSec
    let rest = 1
    for (const [served, need] of needs.slice(0, -1).entries()) rest -= Math.min(need, rest / (needs.length - served))
    this.#share = rest
    if (this.bytesPerSec !== before) for (const session of this.#sessions.keys()) session.shareChanged()
  }
}
