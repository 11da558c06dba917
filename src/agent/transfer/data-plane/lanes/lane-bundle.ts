/**
 * A bundle is the connections that carry one content from the lanes of one node to those of another, beside their link
 * (docs/specs/25-links.md §2). This file has the part that both ends share: their connections, and how the bundle ends.
 *
 * Its bytes count against the link's window and are acknowledged on the link. When a bundle ends, some are still under way. So the ends
 * tell each other their totals, and the receiver acknowledges the difference. A connection that breaks ends the link, as a break of the
 * link's own connection would. The peer machines then repair the loss.
 */
import type { PolycastError } from '../../../../system/errors.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import type { DetachedConnection, Link } from '../links/link.ts'
import type { LinkCalls } from '../links/link-calls.ts'
import type { HeldLanes } from './content-lanes.ts'
import { descriptors } from '../../../../system/sockets/descriptors.ts'
import { laneFailure, type LanePool } from './lane-pool.ts'

export const TOKEN_BYTES = 16
const TOKEN = new RegExp(`^[0-9a-f]{${2 * TOKEN_BYTES}}$`)
/** When the lane connections to a peer have failed, no new ones are opened for this long. */
export const FAILED_MS = 60_000
/** A link is quick from this rate on. Below it the data plane's thread has time to spare. */
export const QUICK_BYTES_PER_SEC = 25_000_000

/** When a connection ends, the other node may have closed it on purpose. If so, its call to end the bundle arrives within this time. */
export const BROKEN_MS = 2000

export function isToken(value: unknown): value is string {
  return typeof value === 'string' && TOKEN.test(value)
}

/** The node, as a bundle sees it. */
export interface BundleHost {
  /** The bundles that have not settled their totals yet, by token. */
  readonly bundles: Map<string, LaneBundle>
  readonly calls: LinkCalls
  readonly pool: LanePool
  /** See `NodeParts`. */
  readonly timeouts: Clock
  /** Makes a connection for a bundle to the other end of a link. */
  dial(link: Link, token: string): Promise<DetachedConnection>
  /** Records that the lanes to a peer do not work, so that the peer gets none for a while. */
  failed(link: Link, reason: string): void
  hasFailed(link: Link): boolean
  now(): number
}

export abstract class LaneBundle {
  readonly link: Link
  /** Names the bundle to the other end, in hex. Only that end hears of it, over the link. */
  readonly token: string
  protected readonly host: BundleHost
  protected readonly held: HeldLanes
  /** The bytes that were sent or received. */
  protected bytes = 0
  readonly #abort: AbortController = new AbortController()
  /** The connections, and the calls of the lanes that use them. */
  readonly #connections: Map<DetachedConnection, Promise<void>> = new Map()
  #isSettled = false

  constructor(host: BundleHost, link: Link, token: string, held: HeldLanes) {
    this.host = host
    this.link = link
    this.token = token
    this.held = held
    host.bundles.set(token, this)
  }

  get isEnded(): boolean {
    return this.#abort.signal.aborted
  }

  /** The bundle's open connections. */
  get connections(): DetachedConnection[] {
    return [...this.#connections.keys()]
  }

  /** Ends the bundle, and tells the other end. */
  end(): void {
    if (this.isEnded) return
    this.#stop()
    this.host.calls.ask(this.link, 'swarm.lanes-end', { token: this.token, bytes: this.bytes }).then(
      (bytes) => this.#settle(bytes),
      // The call fails if the link has ended, and then its window is gone too.
      // It also fails if the other end runs a version that never opened the bundle.
      () => this.#settle(0),
    )
  }

  /** Call when the other end has ended the bundle with a total of `bytes`. Returns the total of this end. */
  endedThere(bytes: unknown): number {
    this.#stop()
    this.#settle(bytes)
    return this.bytes
  }

  /** Gives a connection to a lane. `run` resolves with the reason for its end, and rejects with a fault of this node. */
  protected carry(connection: DetachedConnection, run: (signal: AbortSignal) => Promise<string>): void {
    const { fd } = connection
    if (this.isEnded) return descriptors()!.end(fd)
    const carried = run(this.#abort.signal).then(
      (reason) => this.broken(reason),
      (raw: unknown) => {
        const error = laneFailure(raw)
        if (!this.isEnded) this.onFault?.(error)
        this.broken(error.message)
      },
    )
    const closed = carried.then(() => {
      this.#connections.delete(connection)
      descriptors()!.end(fd)
    })
    this.#connections.set(connection, closed)
  }

  /** Handles a connection that has broken. Runs may have been lost, unless the other end closed it in order to end the bundle. */
  protected broken(reason: string): void {
    if (this.isEnded) return
    this.#stop()
    this.host.timeouts.schedule(BROKEN_MS, () => {
      if (!this.#isSettled && !this.link.isClosed) {
        this.host.failed(this.link, reason)
        this.link.close(`a connection of its lanes broke: ${reason}`)
      }
      this.#settle(0)
    })
  }

  /** Called when a lane or its disk has failed. A sending bundle fails only if its lane does, and `ContentLanes` reports that. */
  protected onFault?(error: PolycastError): void
  /** Called when the bundle has stopped sending and counting runs. `closed` resolves once the lanes have left the connections. */
  protected abstract onStopped(closed: Promise<unknown>): void
  /** Called when the totals are settled, with the bytes that the other end has counted. */
  protected onSettled?(theirBytes: number): void

  #stop(): void {
    if (this.isEnded) return
    this.#abort.abort()
    this.held.release()
    this.onStopped(Promise.all(this.#connections.values()))
  }

  #settle(theirBytes: unknown): void {
    if (this.#isSettled) return
    this.#isSettled = true
    this.host.bundles.delete(this.token)
    this.onSettled?.(Number.isSafeInteger(theirBytes) ? (theirBytes as number) : 0)
  }
}
