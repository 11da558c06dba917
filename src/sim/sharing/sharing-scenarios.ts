/** Swarms beside a competing flow. The origin is host 0, and two hosts that take no part follow the peers. */
import type { Priority } from '../../core/lib/priority.ts'
import type { HostOptions } from '../network-host.ts'
import { exceeded, rounded, runnables, type Figures, type Outcome, type Runnable } from '../scenario.ts'
import { SwarmWorld } from '../swarm-world.ts'

/** The rate of the bottleneck, and the time of one copy at that rate. */
const RATE = 5_000_000
const BOUND_MS = 16_000
const PEERS = 8
const [OUTSIDER, FAR_OUTSIDER] = [PEERS + 1, PEERS + 2]
/** The flow keeps a queue of 50 ms by itself. Its share is measured once it has settled. */
const FLOW = { beginAt: 3000, settledAt: 7000, endAt: 13_000, windowBytes: RATE / 20 } as const

interface SharingScenario {
  readonly name: string
  readonly what: string
  readonly priority: Priority
  /** The flow's hosts, the share of the rate that it wants, and the least that it must get. */
  readonly flow?: { readonly from: number; readonly to: number; readonly wants?: number; readonly gets: number }
  /** The peers and the last host are behind one line, and all other links are quicker. */
  readonly hasLine?: boolean
  /** The time by which the last peer must finish, as a multiple of the bound. */
  readonly within: number
}

const SCENARIOS: readonly SharingScenario[] = [
  { name: 'low-alone', what: 'low priority on idle links', priority: 'low', within: 1.35 },
  {
    name: 'low-relays',
    what: 'low priority; one peer downloads from another',
    priority: 'low',
    flow: { from: 3, to: 4, gets: 0.75 },
    within: 2,
  },
  {
    name: 'low-origin',
    what: 'low priority; the origin serves a download',
    priority: 'low',
    flow: { from: 0, to: OUTSIDER, gets: 0.75 },
    within: 2,
  },
  {
    name: 'low-line',
    what: 'low priority; a download between two other hosts shares the line of the peers',
    priority: 'low',
    flow: { from: OUTSIDER, to: FAR_OUTSIDER, gets: 0.75 },
    hasLine: true,
    within: 2.5,
  },
  { name: 'normal-relays', what: 'one peer downloads from another', priority: 'normal', flow: { from: 3, to: 4, gets: 0.4 }, within: 1.7 },
  {
    name: 'normal-light',
    what: 'the origin serves a stream of a twentieth of its rate',
    priority: 'normal',
    flow: { from: 0, to: OUTSIDER, wants: 0.05, gets: 0.049 },
    within: 1.15,
  },
]

export const SHARING_RUNNABLES: readonly Runnable[] = runnables('sharing', SCENARIOS, run, describe)

function run({ priority, flow, hasLine = false, within }: SharingScenario, seed: string): Outcome {
  const rate = hasLine ? 5 * RATE : RATE
  const near: HostOptions = { upBytesPerSec: rate, downBytesPerSec: rate }
  const far = hasLine ? { ...near, site: 'far' } : near
  const world = new SwarmWorld({
    ...{ seed, priority, latencyMs: 0.1, contentBytes: (RATE * BOUND_MS) / 1000, chunkBytes: 16 * 1024 },
    ...{ origin: near, peers: Array.from({ length: PEERS }, () => far), sites: { far: { bytesPerSec: RATE } }, hasZones: true },
  })
  const { network } = world
  for (const options of [near, far]) network.addHost(options, { receive: () => undefined, timeout: () => undefined, down: () => undefined })
  let bytes = 0
  if (flow !== undefined) {
    const receiver = network.hosts[flow.to]!
    network.at(FLOW.beginAt, () => network.compete(flow.from, flow.to, { ...FLOW, bytesPerSec: RATE * (flow.wants ?? Infinity) }))
    network.at(FLOW.settledAt, () => (bytes -= receiver.foreignReceivedBytes))
    network.at(FLOW.endAt, () => (bytes += receiver.foreignReceivedBytes))
  }
  world.run(within * BOUND_MS)
  const share = rounded((1000 * bytes) / (FLOW.endAt - FLOW.settledAt) / RATE, 3)
  const last = rounded(Math.max(...world.hosts.slice(1).map(({ doneAt }) => doneAt)) / BOUND_MS, 3)
  const violations = [...world.checks.violations, ...exceeded([['the share that the flow did not get', 1 - share, 1 - (flow?.gets ?? 0)]])]
  return { figures: { share, last, trace: network.traceHash.toString(16) }, violations }
}

function describe({ share, last, trace }: Figures): string {
  return `the flow got ${share} of the rate, last ${last} of the bound, trace ${trace}`
}
