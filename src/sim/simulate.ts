/** Runs one swarm scenario. The result has its figures, which are exact for its seed, and its violations. F is the size of the content. */
import { OUTBOUND_SCENARIOS } from './outbound-scenarios.ts'
import { QUIET_SCENARIOS } from './quiet-scenarios.ts'
import { rounded, type Figures, type Outcome, type Runnable, exceeded, runnables } from './scenario.ts'
import { STRAGGLER_SCENARIOS } from './straggler-scenarios.ts'
import { SCENARIOS, type Scenario } from './swarm-scenarios.ts'
import { UNEVEN_SCENARIOS } from './uneven-scenarios.ts'
import { SwarmWorld } from './swarm-world.ts'

/** The scenarios as `main.ts` runs them. */
export const SWARM_RUNNABLES: readonly Runnable[] = runnables(
  'swarm',
  [...SCENARIOS, ...UNEVEN_SCENARIOS, ...STRAGGLER_SCENARIOS, ...QUIET_SCENARIOS, ...OUTBOUND_SCENARIOS],
  simulate,
  describe,
)

export function simulate(scenario: Scenario, seed: string): Outcome {
  const { options, boundMs, within, originAtMost, siteLinkAtMost, isMesh, quietAt, counted, befall } = scenario
  const world = new SwarmWorld({ ...options, seed })
  let loudShare = quietAt === undefined ? 0 : 1
  if (quietAt !== undefined)
    world.network.at(quietAt, () => (loudShare = world.hosts.filter(({ peer }) => !peer.isQuiet).length / world.hosts.length))
  befall(world, boundMs)
  world.run(within * boundMs)
  const hosts = world.hosts.slice(1).filter((_, peer) => counted(peer))
  const times = hosts.map((host) => (host.doneAt - host.joinedAt) / boundMs).sort((a, b) => a - b)
  const names = [...new Set(options.peers.map((peer) => peer.site ?? ''))]
  // Where there are outbound sites, only their lines count.
  const lines = names.filter((site) => options.sites?.[site]?.outbound !== undefined)
  const sites = (lines.length > 0 ? lines : names).map((site) => world.network.siteBytes(site))
  const duplicates = world.hosts.reduce((sum, { peer }) => sum + peer.status().duplicateBytes, 0)
  const figures: Figures = {
    /** Times from joining to the last chunk, as multiples of the bound. */
    median: rounded4(times[Math.floor(times.length / 2)] ?? Infinity),
    last: rounded4(times.at(-1) ?? Infinity),
    /** The origin's sent bytes, as a multiple of F. */
    originSent: rounded4((world.network.hosts[0]?.sentBytes ?? 0) / options.contentBytes),
    /** The traffic of the busiest site link in one direction, as a multiple of F. */
    siteLink: rounded4(Math.max(...sites.map(({ up, down }) => Math.max(up, down))) / options.contentBytes),
    /** The bytes that reached peers that already had them, as a share of the bytes that all peers need. */
    duplicates: rounded4(duplicates / options.contentBytes / options.peers.length),
    /** The number of counted peers that lack chunks at the end. */
    unfinished: times.filter((time) => !Number.isFinite(time)).length,
    /** The smallest share of the content that a counted peer holds. */
    leastHeld: rounded4(Math.min(...hosts.map(({ disk }) => disk.count / disk.length))),
    /** How often a node dropped another. */
    dropped: world.misbehaviours.length,
    trace: world.network.traceHash.toString(16),
  }
  const violations = [
    ...world.checks.violations,
    ...exceeded([
      ['F that the origin sent', figures['originSent'], originAtMost],
      ['F on the busiest site link', figures['siteLink'], siteLinkAtMost],
      ['of the peers that are not quiet', loudShare, 0.1],
    ]),
  ]
  if (isMesh === !world.hosts[0]!.tracker!.isMesh) violations.push(isMesh ? 'the trees did not become a mesh' : 'the trees became a mesh')
  return { figures, violations }
}

function describe({ median, last, originSent, siteLink, duplicates, unfinished, leastHeld, dropped, trace }: Figures): string {
  return `median ${median} of the bound, last ${last}, origin ${originSent} F, busiest site link ${siteLink} F, duplicates ${duplicates}, unfinished ${unfinished} (least held ${leastHeld} F), dropped ${dropped}, trace ${trace}`
}

function rounded4(value: number): number {
  return rounded(value, 4)
}
