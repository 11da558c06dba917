/** The limits of the option `offsite-rate`, and the peers and sources that they cover: those outside this node's site. */
import { lookup } from 'node:dns/promises'
import { siteOf, zoneOf } from '../../../../core/lib/site.ts'
import { formatAddress, isLoopback } from '../../../../system/network/addresses.ts'
import type { MemberPlace } from '../links/member-places.ts'
import { RateLimit } from './rate-limit.ts'

/** The other end of a link. */
interface Peer {
  readonly name: string
  readonly address: string
}

export interface OffsiteHost {
  /** `zone` is the one that this node announces to trackers. */
  readonly self: () => Peer & { readonly zone: string }
  readonly placeOf: (name: string) => MemberPlace | undefined
  readonly now: () => number
}

export class OffsiteLimits {
  readonly upload: RateLimit
  readonly download: RateLimit
  readonly #host: OffsiteHost

  constructor(host: OffsiteHost) {
    this.#host = host
    this.upload = new RateLimit(0, host.now)
    this.download = new RateLimit(0, host.now)
  }

  set({ upload, download }: { readonly upload: number; readonly download: number }): void {
    this.upload.set(upload)
    this.download.set(download)
  }

  /** The limit for the traffic with a peer; undefined if none is set, or the peer is at this site. */
  of(direction: 'upload' | 'download', peer: Peer | undefined): RateLimit | undefined {
    const limit = this[direction]
    return limit.bytesPerSec < Infinity && peer !== undefined && this.isOffsite(peer) ? limit : undefined
  }

  isOffsite(peer: Peer): boolean {
    const { address, zone } = this.#host.self()
    const place = this.#host.placeOf(peer.name)
    const peerZone = zoneOf(peer.name, place?.zone ?? '', place?.outbound)
    return siteOf(peer.address, peerZone) !== siteOf(address, zone)
  }

  /** A source has no zone. So it is at this site only if it is on this machine or in its subnet. */
  async isSourceHere(url: string): Promise<boolean> {
    if (!URL.canParse(url)) return false
    const { name, address } = this.#host.self()
    const subnet = siteOf(this.#host.placeOf(name)?.outbound?.lanAddress ?? address, '')
    // If the lookup fails, as for a name that only a proxy can resolve, the source counts as off-site.
    const found = await lookup(new URL(url).hostname.replace(/^\[|\]$/g, ''), { all: true }).catch(() => [])
    return found.some((one) => isLoopback(one.address) || siteOf(formatAddress(one.address, 0), '') === subnet)
  }
}
