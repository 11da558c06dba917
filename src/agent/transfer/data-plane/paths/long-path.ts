/**
 * The sending end of a link over a long path. It measures the path, keeps as many parallel connections as `ConnectionCount` wants, and
 * spreads the runs over them (docs/specs/25-links.md §3).
 */
import { ConnectionCount } from '../../../../core/paths/connection-count.ts'
import type { Link } from '../links/link.ts'
import { PathMeter, type ReadState } from './path-meter.ts'

export interface PathHost {
  readonly read: ReadState
  readonly now: () => number
  /** Makes up to `count` more connections for the path, and gives each to `add`. Never rejects. */
  open(path: LongPath, count: number): Promise<void>
  /** A connection has ended with runs under way. */
  broken(link: Link, reason: string): Promise<void>
}

/** A connection that has carried nothing for this long is closed. Until then it can be used again without a handshake. */
const IDLE_MS = 5000
/**
 * While TCP's window grows, frames wait for it up to this many round trips. On a single connection a longer wait counts as a queue, even
 * if the kernel reports none: a connection that was opened behind a full uplink takes that queue for the delay of its path.
 */
const MAX_TCP_WAIT_TRIPS = 3

export class LongPath {
  readonly link: Link
  readonly #host: PathHost
  readonly #meter: PathMeter
  #count: ConnectionCount = new ConnectionCount()
  /** The parallel connections, oldest first, with the time at which each was last needed. */
  readonly #connections: Map<Link, number> = new Map()
  /** When the link last had a run to send that may travel on parallel connections. */
  #usedAt = -Infinity
  #movedAt: number
  #isOpening = false

  constructor(host: PathHost, link: Link) {
    this.link = link
    this.#host = host
    this.#meter = new PathMeter(host.read)
    this.#movedAt = host.now()
    link.window.networkWaitMs = 0
  }

  /** Whether the link has sent nothing for a while, and all parallel connections are closed. */
  get isIdle(): boolean {
    return this.#connections.size === 0 && !this.#isOpening && this.#host.now() - this.#movedAt > IDLE_MS
  }

  get isLossy(): boolean {
    return this.#count.wanted > 1
  }

  /** The connection for the next run: the one with the fewest bytes under way. */
  next(): Link {
    this.#usedAt = this.#host.now()
    return this.#carriers.reduce((best, one) => (one.window.underWayBytes < best.window.underWayBytes ? one : best))
  }

  add(connection: Link): void {
    this.#connections.set(connection, this.#host.now())
  }

  closed(connection: Link, hasLostRuns: boolean, reason: string): void {
    this.#connections.delete(connection)
    if (hasLostRuns && !this.link.isClosed) void this.#host.broken(this.link, reason)
    else this.#settle()
  }

  /** Samples the path, and opens or closes connections. It may use `allowed` of them. */
  tick(allowed: number): void {
    const { link } = this
    const now = this.#host.now()
    if (link.isSending) this.#movedAt = now
    const isUsed = now - this.#usedAt <= IDLE_MS
    if (!isUsed && this.isLossy) this.#count = new ConnectionCount()
    const carriers = this.#carriers
    for (const [connection, neededAt] of this.#connections) {
      if (connection.isSending || carriers.includes(connection)) this.#connections.set(connection, now)
      else if (!isUsed || now - neededAt > IDLE_MS) connection.close('it is not needed any more')
    }
    const hasGrown = carriers.length > link.window.connections
    link.window.connections = carriers.length
    if (hasGrown) link.onRoom()
    const sample = link.isSending ? this.#meter.sample(carriers) : undefined
    if (sample === undefined) return
    const hiddenQueueMs = carriers.length > 1 ? 0 : link.window.waitMs - MAX_TCP_WAIT_TRIPS * sample.delayMs
    link.window.networkWaitMs = Math.max(sample.queueMs, hiddenQueueMs)
    if (this.#isOpening || !isUsed) return
    this.#count.sampled(sample, now, allowed)
    if (this.#isShort) void this.#open()
  }

  /** Whether more connections are wanted than there are. */
  get #isShort(): boolean {
    return this.#count.wanted > Math.max(1, this.#connections.size)
  }

  /**
   * The connections that carry runs.
   * While there are parallel connections, the link's own connection carries none, so that its messages do not wait behind lost packets.
   */
  get #carriers(): Link[] {
    const { wanted } = this.#count
    return wanted === 1 || this.#connections.size === 0 ? [this.link] : [...this.#connections.keys()].slice(0, wanted)
  }

  async #open(): Promise<void> {
    this.#isOpening = true
    await this.#host.open(this, this.#count.wanted - this.#connections.size)
    this.#isOpening = false
    this.#settle()
  }

  /** If fewer connections could be opened than were wanted, settles for that number. */
  #settle(): void {
    if (this.#isShort) this.#count.refused(this.#connections.size, this.#host.now())
  }
}
