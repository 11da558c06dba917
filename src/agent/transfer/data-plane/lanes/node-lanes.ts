/** The lanes of this node, and the calls and connections by which other nodes open and end bundles. */
import type { LinkCalls } from '../links/link-calls.ts'
import type { DetachedConnection, Link } from '../links/link.ts'
import type { Unchecked } from '../links/swarm-calls.ts'
import { IncomingBundle } from './incoming-bundle.ts'
import { FAILED_MS, isToken, QUICK_BYTES_PER_SEC, type BundleHost, type LaneBundle } from './lane-bundle.ts'
import { LanePool } from './lane-pool.ts'
import type { SessionLanes } from './session-lanes.ts'
import type { NodeParts } from '../node-parts.ts'
import { isOutboundAddress } from '../../../../core/lib/outbound-address.ts'

export interface NodeLanesHost extends Omit<NodeParts, 'dial'> {
  readonly dial: (link: Link, token: string) => Promise<DetachedConnection>
  /** The lanes of a content's session, if this peer is its neighbour. */
  readonly lanesFor: (swarmId: string, peer: string) => SessionLanes | undefined
}

export class NodeLanes implements BundleHost {
  readonly pool: LanePool
  readonly bundles: Map<string, LaneBundle> = new Map()
  readonly calls: LinkCalls
  readonly dial: NodeLanesHost['dial']
  readonly now: () => number
  readonly timeouts: NodeParts['timeouts']
  readonly #host: NodeLanesHost
  readonly #failedPeers: Set<string> = new Set()

  constructor(host: NodeLanesHost) {
    this.#host = host
    this.pool = new LanePool({ ...host.options, now: host.now, timeouts: host.timeouts })
    this.calls = host.calls
    this.dial = host.dial
    this.now = host.now
    this.timeouts = host.timeouts
  }

  failed({ name: peer }: Link, reason: string): void {
    if (this.#failedPeers.has(peer)) return
    this.#failedPeers.add(peer)
    this.timeouts.schedule(FAILED_MS, () => this.#failedPeers.delete(peer))
    this.#host.log('warn', `the lanes with ${peer} do not work, so one connection is used: ${reason}`, {
      logCode: 'lanes-failed',
      peer,
      reason,
    })
  }

  /** An outbound member has no lanes, because a lane needs a connection that its sender dials. */
  hasFailed(link: Link): boolean {
    return this.#failedPeers.has(link.name) || [link.remote!.address, this.#host.address()].some(isOutboundAddress)
  }

  /** Answers a request to open a bundle. A node that is not a neighbour gets the same answer as if the content were not here. */
  async serveOpen({ swarmId, token }: Unchecked<'swarm.lanes'>, link: Link): Promise<boolean> {
    if (typeof swarmId !== 'string' || !isToken(token)) return false
    if (this.#host.downloadLimit.bytesPerSec < QUICK_BYTES_PER_SEC || isOutboundAddress(this.#host.address())) return false
    return (await this.#host.lanesFor(swarmId, link.name)?.accept(link, token)) ?? false
  }

  serveEnd({ token, bytes }: Unchecked<'swarm.lanes-end'>, link: Link): number {
    const bundle = this.bundles.get(String(token))
    return bundle?.link === link ? bundle.endedThere(bytes) : 0
  }

  /** Takes a connection whose hello has named a bundle. Only the member that has opened the bundle may add to it. */
  adopt(connection: Link, token: string): void {
    const bundle = this.bundles.get(token)
    if (!(bundle instanceof IncomingBundle) || !bundle.takesMore || bundle.link.name !== connection.name)
      return connection.close('it named lanes that are not open')
    connection.detach((detached) => bundle.adopt(detached))
  }
}
