/**
 * Groups peers into sites: the peers that share a link to all others.
 *
 * A zone is a site. Without one a subnet is, but a site may have several subnets. So two of them count as one site if they are near each
 * other and far from the origin, because they then share the long path. Subnets near the origin may be racks with thin links of their own.
 * They are merged only if they have few peers and another site is far. docs/specs/02-swarm.md §6.
 */
import { siteOf } from '../../lib/site.ts'

/** The longest round trip within a site, and the shortest from the origin to a site that is far, ms. */
export const NEAR_MS = 1
export const FAR_MS = 4
/** A subnet with this many peers may be a rack. */
export const RACK_PEERS = 4
/** The most gateways of a site. */
export const GATEWAYS = 12

interface Site {
  /** The shortest round trip from the origin, ms. */
  pathMs: number | undefined
  /** The peers that have joined its largest subnet. */
  subnetPeers: number
  mergedInto?: string
}

export class Sites {
  readonly #sites: Map<string, Site> = new Map()

  /** Counts a peer, and returns its site. */
  add(address: string, zone: string): string {
    let name = siteOf(address, zone)
    this.#site(name).subnetPeers++
    for (let next: string | undefined = name; next !== undefined; next = this.#site(next).mergedInto) name = next
    return name
  }

  /** Notes the round trip from the origin to a peer of the site. */
  measured(name: string, pathMs: number | undefined): void {
    const site = this.#site(name)
    if (pathMs !== undefined) site.pathMs = Math.min(pathMs, site.pathMs ?? Infinity)
  }

  /** Takes two sites that are near each other, and returns whether they are one from now on. */
  merge(name: string, into: string): boolean {
    const [site, other] = [this.#site(name), this.#site(into)]
    const isSmall = Math.min(site.subnetPeers, other.subnetPeers) < RACK_PEERS
    if (site === other || !((isFar(site) && isFar(other)) || (isSmall && [...this.#sites.values()].some(isFar)))) return false
    site.mergedInto = into
    other.subnetPeers = Math.max(site.subnetPeers, other.subnetPeers)
    return true
  }

  #site(name: string): Site {
    return this.#sites.get(name) ?? this.#sites.set(name, { pathMs: undefined, subnetPeers: 0 }).get(name)!
  }
}

function isFar({ pathMs = 0 }: Site): boolean {
  return pathMs >= FAR_MS
}
