/**
 * Fills links with the sessions' data. Each link is filled as far as it has room, and its contents take turns. The node's upload rate
 * limits all contents together. A content also waits for the rate of its deliveries, for the room that higher priorities leave, and on a
 * link to another site for the rate between sites.
 */
import type { Priority } from '../../../../core/lib/priority.ts'
import { addTo } from '../../../../core/lib/multimaps.ts'
import type { Link } from '../links/link.ts'
import type { NodeParts } from '../node-parts.ts'
import type { RateLimit } from './rate-limit.ts'
import { RateTurns } from './rate-turns.ts'

/** The parts of a session that the pump uses. `Session` documents them. */
export interface PumpedSession {
  readonly uploadLimit: RateLimit
  readonly priority: Priority | undefined
  sendNext(link: Link, now: number): number
  flush(): void
}

type PumpHost = Pick<NodeParts, 'uploadLimit' | 'offsite' | 'precedence' | 'now'>

/** The offers that wait for one limit. */
interface Waiting {
  readonly turns: RateTurns<Link>
  readonly offers: Map<Link, Set<PumpedSession>>
}

const SOON = Promise.resolve()

export class Pump {
  sentBytes = 0
  readonly #host: PumpHost
  readonly #offers: Map<Link, Set<PumpedSession>> = new Map()
  readonly #due: Set<Link> = new Set()
  #isDue = false
  /** Links that wait for the upload rate. */
  readonly #turns: RateTurns<Link>
  readonly #waiting: Map<RateLimit, Waiting> = new Map()

  constructor(host: PumpHost) {
    this.#host = host
    this.#turns = new RateTurns(host.uploadLimit, (link) => this.fill(link))
  }

  /** Notes that a session has data for a link. The pump asks the session for it in a microtask. */
  offer(link: Link, session: PumpedSession): void {
    addTo(this.#offers, link, session)
    this.#due.add(link)
    if (this.#isDue) return
    this.#isDue = true
    // This is cheaper than `queueMicrotask`, which creates an async resource and runs its hooks.
    void SOON.then(() => this.fillAll())
  }

  /** Fills all links that something was offered for. */
  fillAll(): void {
    this.#isDue = false
    for (const link of this.#due) this.fill(link)
  }

  fill(link: Link): void {
    this.#due.delete(link)
    const offered = this.#offers.get(link)
    if (offered === undefined) return
    while (offered.size > 0 && link.hasRoom()) {
      if (!this.#turns.admits(link)) return
      const [session] = offered
      if (session === undefined) return
      // The offer is taken before the session is asked, because a session that finds nothing may offer again during that call.
      offered.delete(session)
      // If a limit holds the session back, its offer is renewed when this link's turn comes.
      if (!this.#limitsOf(link, session).every((limit) => this.#admits(limit, link, session))) continue
      const bytes = session.sendNext(link, this.#host.now())
      if (bytes > 0) {
        offered.add(session)
        this.count(link, session, bytes)
      }
      session.flush()
    }
  }

  /** Counts bytes on the wire against the rates. A negative number corrects an estimate. */
  count(link: Link, session: PumpedSession, bytes: number): void {
    this.sentBytes += bytes
    this.#host.uploadLimit.take(bytes)
    for (const limit of this.#limitsOf(link, session)) limit?.take(bytes)
  }

  /** Called when a rate has changed. */
  ratesChanged(): void {
    this.#turns.release()
    for (const { turns } of this.#waiting.values()) turns.release()
  }

  linkClosed(link: Link): void {
    this.#offers.delete(link)
    this.#due.delete(link)
    this.#turns.forget(link)
    for (const { turns, offers } of this.#waiting.values()) {
      turns.forget(link)
      offers.delete(link)
    }
  }

  sessionEnded(session: PumpedSession): void {
    this.#waiting.get(session.uploadLimit)?.turns.stop()
    this.#waiting.delete(session.uploadLimit)
    for (const offered of this.#offers.values()) offered.delete(session)
    for (const { offers } of this.#waiting.values()) for (const offered of offers.values()) offered.delete(session)
  }

  stop(): void {
    this.#turns.stop()
    for (const { turns } of this.#waiting.values()) turns.stop()
  }

  #limitsOf(link: Link, { uploadLimit, priority }: PumpedSession): (RateLimit | undefined)[] {
    const { precedence, offsite } = this.#host
    return [uploadLimit, priority && precedence.limit('up', priority), offsite.of('upload', link.remote)]
  }

  #admits(limit: RateLimit | undefined, link: Link, session: PumpedSession): boolean {
    if (limit === undefined || limit.bytesPerSec === Infinity) return true
    const { turns, offers } = this.#waitingFor(limit)
    if (turns.admits(link)) return true
    addTo(offers, link, session)
    return false
  }

  #waitingFor(limit: RateLimit): Waiting {
    const known = this.#waiting.get(limit)
    if (known !== undefined) return known
    const offers: Waiting['offers'] = new Map()
    const turns = new RateTurns<Link>(limit, (link) => {
      for (const session of offers.get(link) ?? []) addTo(this.#offers, link, session)
      offers.delete(link)
      this.fill(link)
    })
    this.#waiting.set(limit, { turns, offers })
    return { turns, offers }
  }
}
