/** Swarm scenarios on uneven networks, with eight receivers unless their names give another number. Rates are in Mbit/s. */
import type { HostOptions } from './network-host.ts'
import { PAYLOAD, scenario, sitesOf, type Scenario, type Variation } from './swarm-scenarios.ts'

const RECEIVERS = 8

export function bytesPerSec(mbits: number): number {
  return (mbits * 1e6 * PAYLOAD) / 8
}

/** A host's link. An asymmetric line is taken to have a modem, with one queue for all connections. */
export function link(down: number, up: number = down): HostOptions {
  return { downBytesPerSec: bytesPerSec(down), upBytesPerSec: bytesPerSec(up), hasOneQueue: up < down }
}

interface Shape extends Variation {
  readonly megabytes: number
  readonly receivers?: number
  /** The best rate at which the counted peers can get the content. */
  readonly bound: number
  readonly origin: HostOptions
  readonly peer: (peer: number) => HostOptions
}

export function uneven(
  name: string,
  what: string,
  { megabytes, receivers = RECEIVERS, bound, origin, peer, ...variation }: Shape,
): Scenario {
  const peers = Array.from({ length: receivers }, (_, index) => peer(index))
  const contentBytes = megabytes * 1e6
  const { counted = () => true } = variation
  return scenario(name, what, peers, true, {
    boundMs: (contentBytes / bytesPerSec(bound)) * 1000,
    within: 1.3,
    originAtMost: receivers,
    ...variation,
    options: { contentBytes, origin: { ...origin, site: 'origin' }, isAwaited: counted, ...variation.options },
  })
}

/** A mesh in which every fourth peer sends with a tenth of the rate, so that all uplinks together are the limit. */
function meshOf(receivers: number, megabytes: number, mbits: number, within: number = 1.4): Scenario {
  return uneven(`mesh-${receivers}-at-${mbits}`, `${megabytes} MB at ${mbits} Mbit/s; a quarter of ${receivers} peers send with a tenth`, {
    ...{ megabytes, receivers, bound: mbits * (0.775 + 1 / receivers), origin: link(mbits), within, isMesh: true },
    peer: (peer) => link(mbits, peer % 4 === 1 ? mbits / 10 : mbits),
  })
}

const isOdd = (peer: number): boolean => peer % 2 === 1
const twoGenerations = { megabytes: 48, origin: link(40), peer: (peer: number) => link(isOdd(peer) ? 10 : 40) }
const FAR_SITE = { bytesPerSec: bytesPerSec(10), latencyMs: 10 }
const twoSites = { megabytes: 16, bound: 10, origin: link(40), peer: (peer: number) => ({ ...link(40), site: `s${peer % 2}` }) }

export const UNEVEN_SCENARIOS: readonly Scenario[] = [
  uneven('even', 'eight peers with equal links', {
    ...{ megabytes: 32, bound: 20, origin: link(20), peer: () => link(20) },
    ...{ within: 1.15, originAtMost: 1.05 },
  }),
  uneven('even-strong-origin', 'the same peers; the origin has ten times their rate, and gains nothing by repeating', {
    ...{ megabytes: 32, bound: 20, origin: link(200), peer: () => link(20) },
    ...{ within: 1.15, originAtMost: 1.05 },
  }),
  uneven('one-straggler', 'one of eight has a tenth of the rate; the others count', {
    ...{ megabytes: 16, bound: 20, origin: link(20), peer: (peer) => link(peer === 2 ? 2 : 20) },
    counted: (peer) => peer !== 2,
  }),
  uneven('some-thin-uplinks', 'three of eight send with a tenth of the rate', {
    ...{ megabytes: 32, bound: 15.75, origin: link(20), peer: (peer) => link(20, peer % 3 === 1 ? 2 : 20) },
  }),
  uneven('thin-uplinks', 'all eight send with a tenth of the rate', {
    megabytes: 8,
    bound: 4.5,
    origin: link(20),
    peer: () => link(20, 2),
  }),
  uneven('strong-origin', 'the origin alone can fill the downlinks of eight peers with thin uplinks', {
    ...{ megabytes: 24, bound: 20, origin: link(200), peer: () => link(20, 2) },
    originAtMost: RECEIVERS + 0.1,
  }),
  uneven('two-generations', 'four of eight have a quarter of the rate; the others count', {
    ...{ ...twoGenerations, bound: 40 },
    counted: (peer) => !isOdd(peer),
  }),
  uneven('two-generations-slow', 'the same network; all peers count', { ...twoGenerations, bound: 10, within: 1.1 }),
  uneven('slow-roots', 'the same rates; two slow peers join first, and get the places next to the origin', {
    ...{ ...twoGenerations, bound: 40, within: 1.9 },
    counted: (peer) => !isOdd(peer),
    options: { joinAt: (peer) => (peer === 1 || peer === 3 ? 0 : 20) },
  }),
  uneven('short-straggler', 'one of eight has a tenth of the rate, and a copy takes less than two seconds; the others count', {
    ...{ megabytes: 4, bound: 20, origin: link(20), peer: (peer) => link(peer === 2 ? 2 : 20), within: 1.8 },
    counted: (peer) => peer !== 2,
  }),
  uneven('sites-without-tags', 'two sites of four, each behind a quarter of the rate', {
    ...twoSites,
    options: { sites: sitesOf(2, bytesPerSec(10)) },
  }),
  uneven('busy-uplinks', 'three of eight uplinks fall to a tenth after 4 s', {
    // The peers get 20 Mbit/s until the uplinks fall, and 15.75 from then on.
    ...{ megabytes: 32, bound: 16.8, origin: link(20), peer: () => link(20) },
    within: 1.35,
    befall: (world) => world.network.at(4000, () => [2, 5, 7].forEach((host) => world.setUplink(host, bytesPerSec(2)))),
  }),
  uneven('busy-root', 'the uplink of a child of the origin falls to a tenth after 4 s, so that all peers slow down alike', {
    ...{ megabytes: 32, bound: 20, origin: link(20), peer: () => link(20), within: 1.35 },
    befall: (world) =>
      world.network.at(4000, () => {
        const root = world.hosts.findIndex(({ peer }) => peer.parents[0] === world.hosts[0]!.id)
        world.setUplink(root, bytesPerSec(2))
      }),
  }),
  uneven('slow-site-40', 'a site of 40 behind half of the rate, with thin uplinks at every second peer', {
    ...{ megabytes: 16, receivers: 48, bound: 10, origin: link(40), within: 1.5 },
    peer: (peer) => ({ ...link(20, isOdd(peer) ? 4 : 20), site: peer < 8 ? 'origin' : 's0' }),
    options: { sites: sitesOf(1, bytesPerSec(10)) },
  }),
  uneven('two-generations-24', 'half of 24 peers have a quarter of the rate; the others count', {
    ...{ ...twoGenerations, receivers: 24, bound: 40, within: 1.35 },
    counted: (peer) => !isOdd(peer),
  }),
  uneven('three-speeds-12', 'twelve peers have the full rate, a half and a fifth in turn; the quickest count', {
    ...{ megabytes: 64, receivers: 12, bound: 50, origin: link(50), peer: (peer) => link([50, 25, 10][peer % 3]!), within: 1.7 },
    counted: (peer) => peer % 3 === 0,
  }),
  uneven('hubs-16', 'two of 16 peers have nine tenths of all uplinks', {
    ...{ megabytes: 32, receivers: 16, bound: 20, origin: link(40), peer: (peer) => (peer % 8 === 0 ? link(160) : link(20, 2)) },
    within: 1.35,
  }),
  uneven('strong-origin-16', 'the origin alone can fill the downlinks of 16 peers with thin uplinks', {
    ...{ megabytes: 24, receivers: 16, bound: 20, origin: link(400), peer: () => link(20, 2) },
    ...{ within: 1.45, originAtMost: 16.1 },
  }),
  uneven('strong-origin-40', 'the same for 40 peers, of which most are no gateways', {
    ...{ megabytes: 24, receivers: 40, bound: 20, origin: link(1000), peer: () => link(20, 2) },
    // The last peer takes from 1.35 to 1.66 times the bound, depending on the seed.
    ...{ within: 1.7, originAtMost: 40.1 },
  }),
  uneven('sites-without-tags-24', 'two sites of twelve, each behind a quarter of the rate', {
    ...{ ...twoSites, receivers: 24, within: 1.1 },
    options: { sites: sitesOf(2, bytesPerSec(10)) },
  }),
  uneven('subnets-24', 'the same sites are 20 ms away, and each has three subnets', {
    ...{ ...twoSites, receivers: 24, within: 1.3 },
    options: { sites: { s0: FAR_SITE, s1: FAR_SITE }, subnetHosts: 4 },
  }),
  ...[8, 24, 200].map((receivers) => meshOf(receivers, 16, 20)),
  meshOf(8, 5, 1, 1.65),
  meshOf(24, 5, 1, 1.75),
  uneven('busy-origin-24', "the origin's uplink is the limit in a mesh of 24, and falls to half after 4 s", {
    // The origin sends 8 of the 24 MB before its rate falls.
    ...{ megabytes: 24, receivers: 24, bound: 9.56, origin: link(16), peer: (peer) => (isOdd(peer) ? link(20, 2) : link(80)) },
    ...{ within: 1.15, befall: (world) => world.network.at(4000, () => world.setUplink(0, bytesPerSec(8))) },
  }),
]
