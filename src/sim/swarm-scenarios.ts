/** The swarm scenarios with their bounds. `main.ts` runs them, and figures.json holds their figures. F is the size of the content. */
import type { HostOptions, SiteOptions } from './network-host.ts'
import type { SwarmWorldOptions } from './swarm-host.ts'
import type { SwarmWorld } from './swarm-world.ts'

export interface Scenario {
  readonly name: string
  readonly what: string
  readonly options: SwarmWorldOptions
  /** The shortest possible time of the transfer. The figures give times as multiples of it. */
  readonly boundMs: number
  /** The time within which every peer must have all that it can get, as a multiple of `boundMs`. */
  readonly within: number
  /** The limit for the origin's bytes, as a multiple of F. */
  readonly originAtMost: number
  /** The limit for the bytes on a site's link in one direction, as a multiple of F. */
  readonly siteLinkAtMost?: number
  /** Whether the trees must have become a mesh in the end, or must not. */
  readonly isMesh?: boolean
  /** A time at which nine in ten peers must be in quiet mode, ms. */
  readonly quietAt?: number
  /** Peers whose times count. */
  readonly counted: (peer: number) => boolean
  /** Schedules the faults. */
  readonly befall: (world: SwarmWorld, boundMs: number) => void
}

export type Variation = Partial<Omit<Scenario, 'options'>> & { readonly options?: Partial<SwarmWorldOptions> }

const KIB = 1024
const MIB = 1024 * KIB
/** 100 Mbit/s. */
const RATE = 12_500_000
/** Shares of `RATE`: 1 Mbit/s and 200 kbit/s. */
const LOW_SHARE = 0.01
const LOWEST_SHARE = 0.002
const LAN_MS = 0.2
/** The share of a link's bytes that is not headers. */
export const PAYLOAD = 0.956

/** 10 Gbit/s, and a content that takes 14 s at that rate. */
const LONG_RATE = 100 * RATE
const LONG_BYTES = 16 * 1024 * MIB
const LONG_MS = (LONG_BYTES / LONG_RATE) * 1000

const MANY = 1000
const SOME = 100
const ZONES = 4
/** The number of peers in the scenarios about failures, and the sizes of their contents. */
const FEW = 60
const SMALL_BYTES = 64 * MIB
const FAST_BYTES = 256 * MIB
const SMALL_MS = (SMALL_BYTES / RATE) * 1000

function even(share = 1): HostOptions {
  return { upBytesPerSec: RATE * share, downBytesPerSec: RATE * share }
}

/** Sites named s0, s1 and so on, with equal links to the core. */
export function sitesOf(count: number, bytesPerSec: number): Record<string, SiteOptions> {
  return Object.fromEntries(Array.from({ length: count }, (_, site) => [`s${site}`, { bytesPerSec }]))
}

export function scenario(name: string, what: string, peers: readonly HostOptions[], small: boolean, variation: Variation): Scenario {
  const options: SwarmWorldOptions = {
    seed: name,
    latencyMs: LAN_MS,
    contentBytes: small ? SMALL_BYTES : 256 * MIB,
    chunkBytes: (small ? 16 : 128) * KIB,
    origin: even(),
    peers,
    ...variation.options,
  }
  return {
    boundMs: (options.contentBytes / (options.sourceBytesPerSec ?? RATE)) * 1000,
    within: 1.5,
    originAtMost: 1.25,
    counted: () => true,
    befall: () => undefined,
    ...variation,
    name,
    what,
    options,
  }
}

function large(name: string, what: string, count: number, host: (peer: number) => HostOptions, variation: Variation = {}): Scenario {
  const peers = Array.from({ length: count }, (_, peer) => host(peer))
  return scenario(name, what, peers, false, variation)
}

/** A scenario of `count` peers with the given link rate and content size. If `cores` is set, all peers and the origin share those cores. */
function crowded(name: string, what: string, count: number, rateMbits: number, contentMb: number, variation: Variation): Scenario {
  const rate = (rateMbits * 1e6 * PAYLOAD) / 8
  const machine = variation.options?.cores === undefined ? {} : { machine: 'shared' }
  const host = { upBytesPerSec: rate, downBytesPerSec: rate, ...machine }
  const peers = Array.from({ length: count }, () => host)
  return scenario(name, what, peers, true, {
    boundMs: ((contentMb * 1e6) / rate) * 1000,
    ...variation,
    options: { contentBytes: contentMb * 1e6, chunkBytes: 16 * KIB, origin: host, ...variation.options },
  })
}

/** A scenario of 60 peers with equal links and a content of 64 MiB, in which something goes wrong. */
function failing(name: string, what: string, variation: Variation, host: (peer: number) => HostOptions = () => even()): Scenario {
  const peers = Array.from({ length: FEW }, (_, peer) => host(peer))
  return scenario(name, what, peers, true, variation)
}

/** A scenario of peers on links of 10 Gbit/s with round trips of 80 ms, whose kernels have buffers for that. */
function longPath(name: string, what: string, count: number, variation: Variation): Scenario {
  const host = even(LONG_RATE / RATE)
  const peers = Array.from({ length: count }, () => host)
  return scenario(name, what, peers, false, {
    boundMs: LONG_MS,
    within: 1.1,
    originAtMost: 1.02,
    ...variation,
    options: { latencyMs: 40, windowBytes: 128 * MIB, contentBytes: LONG_BYTES, chunkBytes: 2 * MIB, origin: host, ...variation.options },
  })
}

const every =
  (nth: number, from = 0) =>
  (peer: number): boolean =>
    peer % nth === from

const isSlow = every(5, 2)
const hasSlowDisk = every(5, 3)
const isBad = every(10, 4)
const JOIN_AT = [0, 0, 0.3, 0.6, 1, 1.5]

/** Every sixth peer crashes, half of them silently, and restarts. */
function crashAndRestart(world: SwarmWorld, boundMs: number): void {
  for (let peer = 1; peer < FEW; peer += 6) {
    const at = boundMs * (0.1 + (0.7 * peer) / FEW)
    world.network.at(at, () => world.outage(peer + 1, peer % 12 === 1, 0.4 * boundMs))
  }
}

function originDies(share: number): Scenario['befall'] {
  return (world, boundMs) => world.network.at(share * boundMs, () => world.crash(0))
}

function originDiesLast(world: SwarmWorld): void {
  const [origin, ...peers] = world.hosts
  const isSpread = (chunk: number): boolean => peers.some(({ disk }) => disk.has(chunk))
  if (Array.from({ length: origin!.disk.length }, (_, chunk) => chunk).every(isSpread)) world.crash(0)
  else world.network.at(world.network.now + 100, () => originDiesLast(world))
}

export const SCENARIOS: readonly Scenario[] = [
  large('equal-1000', '1,000 peers with equal links', MANY, () => even()),
  large(
    'zones-4',
    '1,000 peers in 4 zones, 32 MiB; a zone has a tenth of its sum to the core',
    MANY,
    (peer) => ({ ...even(), site: `s${peer % ZONES}` }),
    {
      options: { contentBytes: SMALL_BYTES / 2, hasZones: true, sites: sitesOf(ZONES, (RATE * MANY) / ZONES / 10) },
    },
  ),
  large(
    'slow-20-percent',
    'of 100 peers every fifth has a tenth of the rate; the others count',
    SOME,
    (peer) => even(isSlow(peer) ? 0.1 : 1),
    { counted: (peer) => !isSlow(peer), options: { contentBytes: 128 * MIB, isAwaited: (peer) => !isSlow(peer) } },
  ),
  large('low-rate', '100 peers on links of 1 Mbit/s, 12 MiB', SOME, () => even(LOW_SHARE), {
    boundMs: ((12 * MIB) / (RATE * LOW_SHARE)) * 1000,
    originAtMost: 1.05,
    options: { contentBytes: 12 * MIB, chunkBytes: 16 * KIB, origin: even(LOW_SHARE) },
  }),
  large('lowest-rate', '300 peers on links of 200 kbit/s, 8 MiB', 300, () => even(LOWEST_SHARE), {
    boundMs: ((8 * MIB) / (RATE * LOWEST_SHARE)) * 1000,
    originAtMost: 1.1,
    options: { contentBytes: 8 * MIB, chunkBytes: 16 * KIB, origin: even(LOWEST_SHARE) },
  }),
  crowded('slow-60', '60 peers on links of 150 kbit/s, 2 MB', 60, 0.15, 2, { originAtMost: 1.05 }),
  crowded('busy-16', '16 peers on two cores, links of 50 Mbit/s, 64 MB', 16, 50, 64, { options: { cores: 2 } }),
  crowded('busy-100', '100 peers on two cores, links of 12 Mbit/s, 16 MB', 100, 12, 16, { options: { cores: 2 }, within: 2 }),
  crowded('overload-300', '300 peers on two cores, links of 5 Mbit/s, 8 MB: they have a seventh of the CPU that it takes', 300, 5, 8, {
    options: { cores: 2 },
    within: 30,
    originAtMost: 4,
  }),
  failing('loss', 'round trips of 10 ms and a packet in 1,000 lost', { options: { latencyMs: 5, loss: 0.001 } }),
  failing('far', 'round trips of 600 ms', {
    options: { latencyMs: 300, windowBytes: FAST_BYTES },
    within: 6,
  }),
  longPath('long-path', 'one receiver of 16 GiB at 10 Gbit/s with round trips of 80 ms', 1, {}),
  longPath('long-path-3', 'three receivers on such paths, two of which relay to each other', 3, {}),
  longPath('long-path-growing', 'four receivers on such paths follow a source of 10 Gbit/s, and search their disks first', 4, {
    options: { sourceBytesPerSec: LONG_RATE, segmentChunks: 4, searchMs: () => 1 },
  }),
  longPath('long-path-2-gib', 'four receivers on such paths get 2 GiB in chunks of 256 KiB', 4, {
    boundMs: LONG_MS / 8,
    within: 1.6,
    options: { contentBytes: LONG_BYTES / 8, chunkBytes: 256 * KIB },
  }),
  longPath('long-path-pulled', 'a receiver on such a path gets no parent, and requests everything from one that came before it', 2, {
    within: 2.3,
    counted: (peer) => peer === 1,
    options: { joinAt: (peer) => peer * 1.1 * LONG_MS, isPulling: (peer) => peer === 1 },
  }),
  failing('partition', 'half of the peers are cut off for 10 s', {
    within: 5,
    originAtMost: 2,
    befall: (world) => {
      const cutOff = world.hosts.map(({ index }) => index).filter((index) => index > FEW / 2)
      world.network.at(2000, () => world.partition(cutOff, 10_000))
    },
  }),
  failing('crashes', 'every sixth peer crashes and starts again with what it had', {
    within: 2,
    originAtMost: 1.6,
    befall: crashAndRestart,
  }),
  failing('origin-dies-30', 'the origin dies at 30 % of the time, and some chunks with it', { within: 5, befall: originDies(0.3) }),
  failing('origin-dies-60', 'the origin dies at 60 % of the time, and some chunks with it', { within: 5, befall: originDies(0.6) }),
  failing(
    'origin-dies-last',
    'the origin dies as soon as the peers have all chunks together: they send half as fast as it does',
    { boundMs: 2 * SMALL_MS, within: 4, befall: originDiesLast },
    () => ({ upBytesPerSec: RATE / 2, downBytesPerSec: RATE }),
  ),
  failing('late-joiners', 'peers join until one and a half times the bound after the first', {
    options: { joinAt: (peer) => JOIN_AT[peer % JOIN_AT.length]! * SMALL_MS },
    within: 4,
    // The origin may send extra copies, because its link would otherwise be idle for longer than one copy takes.
    originAtMost: 2.6,
  }),
  failing(
    'slow-disks',
    'every fifth disk writes a fifth of the rate; the others count',
    { within: 8, originAtMost: 2, counted: (peer) => !hasSlowDisk(peer) },
    (peer) => ({ ...even(), ...(hasSlowDisk(peer) ? { diskBytesPerSec: RATE / 5 } : {}) }),
  ),
  failing(
    'slow-links',
    'every fifth peer has a tenth of the rate, and all of them finish',
    { boundMs: 10 * SMALL_MS, within: 1.2, originAtMost: 1.5 },
    (peer) => even(isSlow(peer) ? 0.1 : 1),
  ),
  failing(
    'weak-uplinks',
    'every fifth peer sends with a tenth of the rate and takes with all of it',
    { within: 1.7, originAtMost: 1.5 },
    (peer) => ({
      upBytesPerSec: isSlow(peer) ? RATE / 10 : RATE,
      downBytesPerSec: RATE,
    }),
  ),
  failing('growing', 'the source brings half of the rate, and receivers follow it', { options: { sourceBytesPerSec: RATE / 2 } }),
  failing('fast-source', 'the source brings four times the rate, and half of the peers are cut off for a moment', {
    boundMs: (FAST_BYTES / RATE) * 1000,
    originAtMost: 1.05,
    options: { contentBytes: FAST_BYTES, chunkBytes: 64 * KIB, sourceBytesPerSec: 4 * RATE },
    befall: (world) => {
      const cutOff = world.hosts.map(({ index }) => index).filter((index) => index % 2 === 1)
      world.network.at(1000, () => world.partition(cutOff, 400))
    },
  }),
  failing('liars', 'every tenth peer announces everything and sends nothing', {
    options: { behaviour: (peer) => (isBad(peer) ? 'liar' : 'honest') },
    within: 4,
    originAtMost: 3,
    counted: (peer) => !isBad(peer),
  }),
  failing('silent', 'every tenth peer takes and never sends', {
    options: { behaviour: (peer) => (isBad(peer) ? 'silent' : 'honest') },
    within: 4,
    originAtMost: 1.35,
    counted: (peer) => !isBad(peer),
  }),
  failing('wrong-bytes', 'every tenth peer sends one wrong run in eight', {
    options: { behaviour: (peer) => (isBad(peer) ? 'wrong-bytes' : 'honest') },
    within: 4,
    originAtMost: 2.5,
    counted: (peer) => !isBad(peer),
  }),
]
