/**
 * Swarm scenarios with outbound sites. A shop has a line of 20 Mbit/s down and 2 up with a delay of 10 ms, and three machines on a LAN of
 * 1 Gbit/s. There are three shops, and the origin has 100 Mbit/s, unless a scenario says otherwise. Rates are in Mbit/s.
 */
import type { HostOptions, SiteOptions } from './network-host.ts'
import { indexOf, type SwarmHost } from './swarm-host.ts'
import { scenario, type Scenario, type Variation } from './swarm-scenarios.ts'
import type { SwarmWorld } from './swarm-world.ts'
import { bytesPerSec, link, UNEVEN_SCENARIOS } from './uneven-scenarios.ts'

const LINE_MBITS = 20
const LINE: SiteOptions = { bytesPerSec: bytesPerSec(LINE_MBITS), upBytesPerSec: bytesPerSec(2), latencyMs: 10, outbound: 'open' }
const LAN = link(1000)
const SEEDS = [link(100), link(100)]
const HOST_MBITS = 50
const FAULT_MS = 4000

interface Shape extends Variation {
  readonly megabytes?: number
  /** The best rate at which the counted peers can get the content. */
  readonly bound?: number
  readonly origin?: HostOptions
  /** These peers come after the shops' machines. */
  readonly ordinary?: readonly HostOptions[]
  readonly shops?: number
  readonly machines?: number
  readonly machine?: (peer: number) => HostOptions
  readonly firstLine?: Partial<SiteOptions>
}

function shops(name: string, what: string, shape: Shape): Scenario {
  const { megabytes = 32, bound = LINE_MBITS, origin = link(100), ordinary = [], shops = 3, machines = 3, ...rest } = shape
  const { machine = () => LAN, firstLine, ...variation } = rest
  const peers = Array.from({ length: shops * machines }, (_, peer) => ({ ...machine(peer), site: `s${Math.floor(peer / machines)}` }))
  const sites = Object.fromEntries(Array.from({ length: shops }, (_, shop) => [`s${shop}`, shop === 0 ? { ...LINE, ...firstLine } : LINE]))
  const contentBytes = megabytes * 1e6
  const { counted = () => true } = variation
  return scenario(`outbound-${name}`, what, [...peers, ...ordinary], true, {
    boundMs: (contentBytes / bytesPerSec(bound)) * 1000,
    within: 1.2,
    originAtMost: shops + 1.2,
    siteLinkAtMost: 1.2,
    ...variation,
    options: { contentBytes, origin, sites, isAwaited: counted, ...variation.options },
  })
}

/** One site without a line of its own, whose machines have `HOST_MBITS` like the origin. They join in the order of their numbers. */
function hosts(name: string, what: string, machines: number, shape: Shape = {}): Scenario {
  return shops(`hosts-${name}`, what, {
    ...{ shops: 1, machines, megabytes: 100, bound: HOST_MBITS, origin: link(HOST_MBITS), machine: () => link(HOST_MBITS) },
    firstLine: { bytesPerSec: LAN.downBytesPerSec, upBytesPerSec: LAN.upBytesPerSec, latencyMs: 1 },
    ...{ within: 1.1, originAtMost: 1.1, ...shape },
    options: { chunkBytes: 64 * 1024, joinAt: (peer) => peer, ...shape.options },
  })
}

/** An uneven scenario whose peers are one outbound site, with a line that is no limit. The hosts of `--ssh` are such a site. */
function asSite(name: string, within: number = 1.3): Scenario {
  const given = UNEVEN_SCENARIOS.find((one) => one.name === name)!
  const peers = given.options.peers.map((peer) => ({ ...peer, site: 's0' }))
  const options = { ...given.options, peers, sites: { s0: { bytesPerSec: bytesPerSec(10_000), outbound: 'open' as const } } }
  return { ...given, name: `site-${name}`, what: `the peers of ${name} as one outbound site`, within, options }
}

/** Schedules a fault for the first ordinary peer that supplies a shop. */
function toSupplier(befall: (world: SwarmWorld, supplier: number) => void): Pick<Scenario, 'befall'> {
  const parentsOf = ({ isOutbound, peer }: SwarmHost): number[] => (isOutbound ? peer.parents.map((id) => indexOf(id!)) : [])
  const supplierIn = ({ hosts }: SwarmWorld): number => hosts.flatMap(parentsOf).find((index) => index > 0 && !hosts[index]!.isOutbound)!
  return { befall: (world) => world.network.at(FAULT_MS, () => befall(world, supplierIn(world))) }
}

const isInShop = (peer: number): boolean => peer < 9
const isNotFirst = (peer: number): boolean => peer > 0
const afterFirst = (peer: number): number => (peer === 0 ? 0 : 20)
const SLOW_ROOT: Shape = { machine: (peer) => (peer === 0 ? link(4) : LAN), counted: isNotFirst, options: { joinAt: afterFirst } }

export const OUTBOUND_SCENARIOS: readonly Scenario[] = [
  shops('shops', 'three shops of three machines get 32 MB from the origin alone', { within: 1.1, originAtMost: 3.05 }),
  shops('large-site', 'one site of 40 machines', { shops: 1, machines: 40, megabytes: 16, originAtMost: 1.05 }),
  shops('isolating', 'the machines of one shop cannot reach each other, so its line carries three copies', {
    ...{ firstLine: { outbound: 'isolating' }, megabytes: 16, bound: LINE_MBITS / 3 },
    ...{ siteLinkAtMost: 3.1, originAtMost: 5.1 },
  }),
  shops('lost-root', 'a root of one shop crashes, and a root of another loses its power', {
    counted: (peer) => peer !== 0 && peer !== 4,
    befall: (world) => world.network.at(FAULT_MS, () => [1, 5].forEach((host) => world.crash(host, host === 5))),
    within: 1.5,
  }),
  shops('slow-root', 'a root has 4 Mbit/s; the others count', SLOW_ROOT),
  shops('slow-pair', 'the same in shops of two machines', { ...SLOW_ROOT, machines: 2 }),
  shops('silent-root', 'a root takes and never sends', {
    counted: isNotFirst,
    options: { joinAt: afterFirst, behaviour: (peer) => (peer === 0 ? 'silent' : 'honest') },
  }),
  shops('complete', 'the last machine of each shop has the content already', {
    ...{ within: 0.1, siteLinkAtMost: 0.05, counted: (peer) => peer % 3 !== 2 },
    options: { hasContent: (peer) => peer % 3 === 2 },
  }),
  shops('slow-complete', 'a machine that has the content already has 4 Mbit/s', {
    ...{ ...SLOW_ROOT, within: 1.35 },
    options: { hasContent: (peer) => peer === 0 },
  }),
  shops('resumed', 'the last machine of each shop has the first half already', {
    ...{ within: 0.65, siteLinkAtMost: 0.6 },
    options: { hasChunk: (peer, chunk, chunks) => peer % 3 === 2 && chunk < chunks / 2 },
  }),
  shops('large-mesh', 'every second of the 40 machines of one site sends with 4 Mbit/s, so they form a mesh', {
    ...{ shops: 1, machines: 40, machine: (peer) => (peer % 2 === 0 ? LAN : link(100, 4)), within: 1.3 },
  }),
  shops('late', 'in each shop one machine joins at half of the time, and one when the first is complete', {
    within: 1.3,
    options: { joinAt: (peer) => [0, 7000, 15_000][peer % 3]! },
  }),
  shops('lost-supplier', 'one of two seeds crashes', {
    ...{ ordinary: SEEDS, counted: isInShop },
    ...toSupplier((world, supplier) => world.crash(supplier)),
  }),
  shops('frozen-supplier', 'one of two seeds loses its power', {
    ...{ ordinary: SEEDS, counted: isInShop, within: 1.5 },
    ...toSupplier((world, supplier) => world.crash(supplier, true)),
  }),
  shops('slow-supplier', 'one of two seeds sends with 2 Mbit/s', { ordinary: [link(100, 2), link(100)], counted: isInShop, within: 1.35 }),
  shops('lost-origin', 'the origin crashes when the two seeds have everything', {
    ...{ ordinary: SEEDS, within: 1.7 },
    befall: (world) => world.network.at(5000, () => world.crash(0)),
  }),
  shops('origin', 'the origin is in a shop, and there are two seeds', {
    ...{ origin: { ...LAN, site: 's0' }, ordinary: SEEDS, megabytes: 4, bound: 2 },
    originAtMost: 2.1,
  }),
  shops('trees', 'eight ordinary peers have 40 Mbit/s like the origin, and keep their trees', {
    ...{ origin: link(40), ordinary: Array.from({ length: 8 }, () => link(40)), isMesh: false },
  }),
  shops('mesh', 'three of eight ordinary peers have thin uplinks, and so they form a mesh', {
    ...{ ordinary: Array.from({ length: 8 }, (_, peer) => link(100, peer % 3 === 1 ? 4 : 100)), isMesh: true, within: 1.35 },
  }),
  shops('thin-mesh', 'eight ordinary peers have lines like the shops, and so the origin of their mesh must supply the shops', {
    ...{ origin: link(400), ordinary: Array.from({ length: 8 }, () => link(20, 2)), counted: isInShop },
    ...{ isMesh: true, within: 1.7, originAtMost: 11.2 },
  }),
  shops('live', 'a live content of 8 Mbit/s, and two seeds', {
    ...{ ordinary: SEEDS, megabytes: 16, bound: 8, within: 1.05 },
    options: { isLive: true, sourceBytesPerSec: bytesPerSec(8), segmentChunks: 2 },
  }),
  shops('uneven-seeds', '60 shops of two machines; the origin has 50 Mbit/s, and two seeds have 100 and 300', {
    ...{ shops: 60, machines: 2, origin: link(50), ordinary: [link(100), link(300)], megabytes: 24, bound: 450 / 62, within: 1.35 },
  }),
  hosts('9', 'nine machines of one site get 100 MB, and all links have 50 Mbit/s', 9),
  hosts('64', 'the same with 64 machines and 32 MB', 64, { megabytes: 32 }),
  hosts('slow', 'one of eight machines has a tenth of the rate; the others count', 8, {
    ...{ machine: (peer) => link(peer === 0 ? HOST_MBITS / 10 : HOST_MBITS), counted: isNotFirst, within: 1.25 },
  }),
  hosts('frozen', 'one of eight machines loses its power', 8, {
    ...{ counted: (peer) => peer !== 2, within: 1.25 },
    befall: (world) => world.network.at(FAULT_MS, () => world.crash(3, true)),
  }),
  hosts('undialable', 'one of eight machines cannot be dialled', 8, { within: 1.25, options: { isUndialable: (peer) => peer === 3 } }),
  hosts('resumed', 'one of eight machines has the first half already', 8, {
    // The origin's link is as quick as the others, so the mesh uses it too.
    within: 1.15,
    options: { hasChunk: (peer, chunk, chunks) => peer === 5 && chunk < chunks / 2 },
  }),
  ...['even', 'one-straggler', 'busy-uplinks', 'some-thin-uplinks', 'thin-uplinks', 'two-generations'].map((name) => asSite(name)),
  ...['hubs-16', 'strong-origin', 'slow-roots'].map((name) => asSite(name)),
  asSite('strong-origin-40', 1.8),
  shops('5000', '5,000 machines in 1,000 shops get 4 MB from the origin and two seeds that join last, with 1 Gbit/s each', {
    ...{ shops: 1000, machines: 5, origin: LAN, ordinary: [LAN, LAN], megabytes: 4, bound: 3000 / 1002 },
    ...{ within: 1.35, originAtMost: 400, isMesh: false },
    options: { chunkBytes: 64 * 1024, joinAt: (peer) => (peer < 5000 ? 0 : 50) },
  }),
]
