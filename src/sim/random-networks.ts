/**
 * Swarms on seeded random networks, and the bound of each.
 *
 * Downlinks differ by up to 1:20, and an uplink has from a tenth to all of its downlink's rate. There are one to five sites without tags,
 * with round trips of up to 80 ms between them. During the transfer, a fifth of the uplinks become quicker or slower.
 *
 * The bound is that of Kumar and Ross, "Peer-Assisted File Distribution: The Minimum Distribution Time" (2006), extended to sites.
 */
import { Random } from '../core/lib/random.ts'
import type { HostOptions, SiteOptions } from './network-host.ts'
import { exceeded, rounded, runnables, type Outcome, type Runnable } from './scenario.ts'
import { simulate } from './simulate.ts'
import { scenario, type Scenario } from './swarm-scenarios.ts'

const MIB = 1024 * 1024
const CONTENT_BYTES = 32 * MIB
/** 10 Mbit/s. */
const LOWEST_RATE = 1_250_000
const SPREAD = 20
const UPLINK_SHARES = [1, 1, 0.5, 0.2, 0.1]
const MIN_NODES = 8
const MAX_SITES = 5
/** A round trip between two sites passes four such links. */
const MAX_SITE_LATENCY_MS = 20
const CHANGE_AT_MS = 6000
/** The limits for the last receiver, as multiples of the bound: in 95 % of the networks, and in all. */
const USUALLY_WITHIN = 1.35
const ALWAYS_WITHIN = 2

const SETS = [
  { name: 'random-small', what: '20 random networks of 8 to 13 nodes', networks: 20, maxNodes: 13 },
  {
    name: 'random',
    what: '60 random networks of 8 to 1,000 nodes',
    networks: 60,
    maxNodes: 1000,
    usuallyWithin: USUALLY_WITHIN,
    isByHand: true,
  },
]

export const RANDOM_RUNNABLES: readonly Runnable[] = runnables(
  'swarm',
  SETS,
  runAll,
  ({ median, usual, worst }) => `the last receiver takes ${median} of the bound in the median, ${usual} in 95 %, and ${worst} at most`,
)

function runAll({ networks, maxNodes, usuallyWithin }: (typeof SETS)[number], seed: string): Outcome {
  const outcomes = Array.from({ length: networks }, (_, at) => simulate(randomNetwork(`${seed} ${at}`, maxNodes), `${seed} ${at}`))
  const times = outcomes.map(({ figures }) => (figures['unfinished'] === 0 ? Number(figures['last']) : Infinity)).sort((a, b) => a - b)
  const at = (share: number): number => rounded(times[Math.ceil(share * networks) - 1]!, 4)
  const figures = { median: at(0.5), usual: at(0.95), worst: at(1) }
  const tooSlow = exceeded([['the time of 95 % of the networks over their bounds', figures.usual, usuallyWithin]])
  return { figures, violations: [...outcomes.flatMap(({ violations }) => violations), ...tooSlow] }
}

/** The same seed gives the same network. The number of nodes is spread evenly over the orders of magnitude. */
export function randomNetwork(seed: string, maxNodes: number): Scenario {
  const random = new Random(seed)
  const rate = (): number => LOWEST_RATE * SPREAD ** random.float()
  const names = Array.from({ length: 1 + random.below(MAX_SITES) }, (_, site) => `s${site}`)
  const sites = Object.fromEntries(names.map((name) => [name, { bytesPerSec: rate(), latencyMs: MAX_SITE_LATENCY_MS * random.float() }]))
  const hosts = Array.from({ length: Math.round(MIN_NODES * (maxNodes / MIN_NODES) ** random.float()) }, (_, index): HostOptions => {
    const downBytesPerSec = rate()
    const upBytesPerSec = downBytesPerSec * (index === 0 ? 1 : random.pick(UPLINK_SHARES))
    return { downBytesPerSec, upBytesPerSec, site: random.pick(names), hasOneQueue: upBytesPerSec < downBytesPerSec }
  })
  const later = hosts.map(({ upBytesPerSec }) => upBytesPerSec * (random.below(5) === 0 ? random.pick([0.25, 0.5, 2]) : 1))
  return scenario(seed, `${hosts.length} nodes at ${names.length} sites`, hosts.slice(1), true, {
    ...{ boundMs: boundMs(hosts, later, sites), within: ALWAYS_WITHIN, originAtMost: hosts.length },
    options: { contentBytes: CONTENT_BYTES, origin: hosts[0]!, sites, windowBytes: 4 * MIB },
    befall: (world) => world.network.at(CHANGE_AT_MS, () => later.forEach((upBytesPerSec, index) => world.setUplink(index, upBytesPerSec))),
  })
}

/** The time that the tightest limit needs for its copies. `later` are the uplinks after their change. */
function boundMs(hosts: readonly HostOptions[], later: readonly number[], sites: Readonly<Record<string, SiteOptions>>): number {
  const timeMs = (copies: number, senders: readonly number[], fixedRate: number): number => {
    const before = senders.reduce((sum, index) => sum + hosts[index]!.upBytesPerSec, fixedRate) / 1000
    const after = senders.reduce((sum, index) => sum + later[index]!, fixedRate) / 1000
    const bytes = copies * CONTENT_BYTES
    return bytes <= before * CHANGE_AT_MS ? bytes / before : CHANGE_AT_MS + (bytes - before * CHANGE_AT_MS) / after
  }
  const all = [...hosts.keys()]
  const times = [timeMs(1, [0], 0), timeMs(hosts.length - 1, all, 0), ...hosts.slice(1).map((host) => timeMs(1, [], host.downBytesPerSec))]
  for (const [name, { bytesPerSec }] of Object.entries(sites)) {
    const members = all.filter((index) => hosts[index]!.site === name)
    if (members.length === 0 || members.length === hosts.length) continue
    // One copy crosses the site's link. Its receivers share that link and their own uplinks.
    times.push(timeMs(1, [], bytesPerSec), timeMs(members.filter((index) => index > 0).length, members, bytesPerSec))
  }
  return Math.max(...times)
}
