/**
 * Fills links with the sessions' data. Each link is filled as far as it has room, and its contents take turns. The node's upload rate
 * limits all contents together, and each content is also limited by the rate of its deliveries.
 */
import { PRIORITIES, type Priority } from '../../../../core/lib/priority.ts'
import { addTo } from '../../../../core/lib/multimaps.ts'
import type { Link } from '../links/link.ts'
import type { NodeParts } from '../node-parts.ts'
import type { RateLimit } from './rate-limit.ts'
import { RateTurns } from './rate-turns.ts'

/** `Session` documents these. */
export interface PumpedSession {
  readonly uploadLimit: RateLimit
  readonly priority: Priority | undefined
  sendNext(link: Link, now: number): number
  flush(): void
}

const SOON = Promise.resolve()

export class Pump {
  sentBytes = 0
  /** The part of `sentBytes` that each priority has sent. */
  readonly sentBytesOf: Record<Priority, number> = { low: 0, normal: 0, high: 0 }
  readonly #priorityLimits: NodeParts['priorityLimits']
  readonly #priorityTurns: Map<Priority, RateTurns<Link>> = new Map()
  /** The offers that wait for the limit of their priority. */
  readonly #parked: Map<Link, Set<PumpedSession>> = new Map()
  readonly #uploadLimit: RateLimit
  readonly #now: () => number
  readonly #offers: Map<Link, Set<PumpedSession>> = new Map()
  readonly #due: Set<Link> = new Set()
  #isDue = false
  /** Links that wait for the upload rate. */
  readonly #turns: RateTurns<Link>
  /** Links that wait for the rate of a session. */
  readonly #sessionTurns: Map<PumpedSession, RateTurns<Link>> = new Map()

  constructor({ uploadLimit, priorityLimits, now }: Pick<NodeParts, 'uploadLimit' | 'priorityLimits' | 'now'>) {
    this.#priorityLimits = priorityLimits
    for (const priority of PRIORITIES)
      this.#priorityTurns.set(priority, new RateTurns(priorityLimits[priority], (link) => this.#unpark(link)))
    this.#uploadLimit = uploadLimit
    this.#now = now
    this.#turns = new RateTurns(uploadLimit, (link) => this.fill(link))
  }

  /** A session has something for a link: it is asked for it soon. */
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
      if (session.priority !== undefined && !this.#priorityTurns.get(session.priority)!.admits(link)) {
        addTo(this.#parked, link, session)
        continue
      }
      // It is offered again when it is this link's turn.
      if (!this.#turnsOf(session).admits(link)) continue
      const bytes = session.sendNext(link, this.#now())
      if (bytes > 0) {
        offered.add(session)
        this.count(session, bytes)
      }
      session.flush()
    }
  }

  /** Counts bytes on the wire against the rates. A negative number corrects an estimate. */
  count(session: PumpedSession, bytes: number): void {
    this.sentBytes += bytes
    this.#uploadLimit.take(bytes)
    session.uploadLimit.take(bytes)
    if (session.priority === undefined) return
    this.sentBytesOf[session.priority] += bytes
    this.#priorityLimits[session.priority].take(bytes)
  }

  /** Called when a rate has changed. */
  ratesChanged(): void {
    this.#turns.release()
    for (const turns of [...this.#priorityTurns.values(), ...this.#sessionTurns.values()]) turns.release()
  }

  linkClosed(link: Link): void {
    this.#offers.delete(link)
    this.#parked.delete(link)
    this.#due.delete(link)
    this.#turns.forget(link)
    for (const turns of [...this.#priorityTurns.values(), ...this.#sessionTurns.values()]) turns.forget(link)
  }

  sessionEnded(session: PumpedSession): void {
    for (const offered of [...this.#offers.values(), ...this.#parked.values()]) offered.delete(session)
    this.#sessionTurns.get(session)?.stop()
    this.#sessionTurns.delete(session)
  }

  stop(): void {
    this.#turns.stop()
    for (const turns of [...this.#priorityTurns.values(), ...this.#sessionTurns.values()]) turns.stop()
  }

  #unpark(link: Link): void {
    for (const session of this.#parked.get(link) ?? []) addTo(this.#offers, link, session)
    this.#parked.delete(link)
    this.fill(link)
  }

  #turnsOf(session: PumpedSession): RateTurns<Link> {
    const known = this.#sessionTurns.get(session)
    if (known !== undefined) return known
    const turns = new RateTurns<Link>(session.uploadLimit, (link) => {
      addTo(this.#offers, link, session)
      this.fill(link)
    })
    this.#sessionTurns.set(session, turns)
    return turns
  }
}
