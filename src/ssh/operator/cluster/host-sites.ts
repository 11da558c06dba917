/**
 * Finds the hosts that reach each other, and gives them one name to claim as their site (docs/specs/23-ssh.md §4).
 *
 * Each host probes a few others: its neighbours in the list, and in the order of addresses. Hosts that reach each other both ways are
 * joined. If two hosts of a site turn out not to reach each other, the swarm's plan separates them later.
 */
import { isLoopback } from '../../../system/network/addresses.ts'
import type { PortPlace, SitePlace } from '../../host/peer-port.ts'

/** A host probes its neighbours at these distances, in both orders. The longer distances skip over hosts with closed ports. */
const STEPS = [1, 2, 5]

export interface ProbedHost {
  readonly name: string
  readonly place: PortPlace
  /** Returns the address at which each place answers, or null. It must not reject. */
  readonly probe: (places: PortPlace[]) => Promise<readonly (string | null)[]>
}

export async function findSites(hosts: readonly ProbedHost[]): Promise<Map<string, SitePlace>> {
  const collator = new Intl.Collator('en', { numeric: true })
  const byAddress = hosts.toSorted((a, b) => collator.compare(outerAddress(a), outerAddress(b)))
  const probeFrom = async (host: ProbedHost): Promise<[ProbedHost, Map<ProbedHost, string | null | undefined>]> => {
    const others = [...new Set([hosts, byAddress].flatMap((row) => neighboursIn(row, row.indexOf(host))))]
    const answers = await host.probe(others.map(({ place }) => place))
    return [host, new Map(others.map((other, index) => [other, answers[index]]))]
  }
  const reached = new Map(await Promise.all(hosts.map(probeFrom)))
  const addressOf = (host: ProbedHost, from: ProbedHost): string | undefined =>
    host.place.addresses.find((address) => address === reached.get(from)!.get(host))
  const places = new Map<string, SitePlace>()
  for (const [index, first] of hosts.entries()) {
    const site = new Set(places.has(first.name) ? [] : [first])
    for (const host of site) {
      const peers = [...reached.get(host)!.keys()].filter((other) => addressOf(host, other) && addressOf(other, host))
      const votesFor = (address: string): number => peers.filter((peer) => addressOf(host, peer) === address).length
      const [address] = host.place.addresses.filter(votesFor).toSorted((a, b) => votesFor(b) - votesFor(a))
      places.set(host.name, { site: `site-${index}`, address })
      for (const peer of peers) site.add(peer)
    }
  }
  return places
}

function neighboursIn(row: readonly ProbedHost[], at: number): ProbedHost[] {
  return STEPS.flatMap((step) => (step < row.length ? [row.at(at - step)!, row[(at + step) % row.length]!] : []))
}

function outerAddress({ place }: ProbedHost): string {
  return place.addresses.find((address) => !isLoopback(address)) ?? ''
}
