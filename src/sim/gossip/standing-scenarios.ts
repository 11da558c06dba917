/** Scenarios of outbound members: they join three seeds, idle, and lose one of the seeds. `outbound-world.ts` has the model. */
import type { SerfMember } from '../../core/gossip/serf/serf-types.ts'
import { exceeded, rounded, runnables, type Figures, type Outcome, type Runnable } from '../scenario.ts'
import { OutboundWorld, SEEDS, type Member } from './outbound-world.ts'

interface StandingScenario {
  readonly name: string
  readonly what: string
  readonly members: number
  readonly sites: number
  /** The seed loses its power, so its members have to notice by its silence. */
  readonly isSilent: boolean
  /** The time within which all nodes that gossip must list each member at its new seed. */
  readonly withinMs: number
  /** The limit for the bytes that a seed sends in any second of the recovery. */
  readonly mostPeakBytes: number
}

const SECOND = 1000
const JOINS_PER_SECOND = 100
/** The time after the last join until the links are idle. */
const SETTLE_MS = 20 * SECOND
const IDLE_MS = 30 * SECOND
/** The run goes on for this long after the loss, which is well beyond the grace. */
const RECOVERY_MS = 120 * SECOND
const LOOK_MS = 100
const MOST_IDLE_BYTES_PER_SEC = 50

const LIGHT = 'three members are whole, and the others have the real logic without a view of their own'
const STANDING_SCENARIOS: readonly StandingScenario[] = [
  {
    name: 'outbound-100',
    what: `100 outbound members in 20 sites on three seeds, of which one is killed; ${LIGHT}`,
    ...{ members: 100, sites: 20, isSilent: false, withinMs: 3 * SECOND, mostPeakBytes: 300_000 },
  },
  {
    name: 'outbound-5000',
    what: `5,000 outbound members in 1,000 sites on three seeds, of which one loses its power; ${LIGHT}`,
    ...{ members: 5000, sites: 1000, isSilent: true, withinMs: 27 * SECOND, mostPeakBytes: 5_000_000 },
  },
]

/** The scenarios as `main.ts` runs them. */
export const STANDING_RUNNABLES: readonly Runnable[] = runnables('gossip', STANDING_SCENARIOS, runOutbound, describe)

function describe(figures: Figures): string {
  const { joinKbytes, joinSeedMbytes, idleBytesPerSec, idleSeedBytesPerSec, moved, backMs, listedMs, shownMs, trace } = figures
  const { movedKbytes, stayedKbytes, seedMbytes, peakSeedBytesPerSec, peakDialsPerSec } = figures
  return [
    `joining costs a member ${joinKbytes} kB and a seed ${joinSeedMbytes} MB`,
    `idle: a member has ${idleBytesPerSec} B/s both ways, a seed sends ${idleSeedBytesPerSec} B/s`,
    `${moved} are back after ${backMs} ms, listed so after ${listedMs} ms, at outbound members after ${shownMs} ms`,
    `that costs each of them ${movedKbytes} kB, each other member ${stayedKbytes} kB, a seed ${seedMbytes} MB`,
    `a seed's busiest second has ${peakSeedBytesPerSec} B and ${peakDialsPerSec} dials, trace ${trace}`,
  ].join('; ')
}

function runOutbound(scenario: StandingScenario, seed: string): Outcome {
  const world = new OutboundWorld(seed, scenario.sites)
  const { gossip, members } = world
  for (let index = 0; index < scenario.members; index++) gossip.later((index * SECOND) / JOINS_PER_SECOND, () => world.add())
  gossip.run((scenario.members * SECOND) / JOINS_PER_SECOND + SETTLE_MS)
  const joining = { joinKbytes: rounded(meanBytes(members) / 1000, 0), joinSeedMbytes: rounded(mostSeedBytes(world) / 1e6, 1) }
  resetBytes(world)
  gossip.run(gossip.now + IDLE_MS)
  const idleBytesPerSec = rounded(meanBytes(members) / (IDLE_MS / SECOND), 1)
  const idleSeedBytesPerSec = rounded(mostSeedBytes(world) / (IDLE_MS / SECOND), 0)
  resetBytes(world)
  const recovery = recover(world, scenario.isSilent)
  const figures = { ...joining, idleBytesPerSec, idleSeedBytesPerSec, ...recovery, trace: gossip.traceHash.toString(16) }
  const wrong = [...rostersOf(world), ...mirrorsOf(world)].map((listed) => members.filter((one) => !isListed(one, listed)).length)
  const limits = exceeded([
    ['members that a node does not list at their seed', Math.max(...wrong), 0],
    ['bytes per second of an idle member', idleBytesPerSec, MOST_IDLE_BYTES_PER_SEC],
    ['ms until all were listed at their new seed', recovery.listedMs, scenario.withinMs],
    ["bytes in a seed's busiest second", recovery.peakSeedBytesPerSec, scenario.mostPeakBytes],
  ])
  return { figures, violations: [...gossip.checks.violations, ...limits] }
}

/** Ends the first seed, and follows its members. The bytes include the heartbeats of that time. */
function recover(world: OutboundWorld, isSilent: boolean): Record<string, number> {
  const { gossip, members, seeds } = world
  const [moved, stayed] = [members.filter(({ link }) => link!.seed === 0), members.filter(({ link }) => link!.seed !== 0)]
  const lostAt = gossip.now
  world.lose(0, isSilent)
  const isBack = ({ link, machine }: Member): boolean => link!.seed !== 0 && machine.own.problem === undefined
  const areListed = (lists: readonly Lookup[]): boolean => lists.every((listed) => moved.every((one) => isListed(one, listed)))
  const found = { backMs: RECOVERY_MS, listedMs: RECOVERY_MS, shownMs: RECOVERY_MS, peakSeedBytesPerSec: 0, peakDialsPerSec: 0 }
  let before = seeds.map((seed) => ({ ...seed }))
  for (let ms = LOOK_MS; ms <= RECOVERY_MS; ms += LOOK_MS) {
    gossip.run(lostAt + ms)
    if (found.backMs > ms && moved.every(isBack)) found.backMs = ms
    if (found.backMs <= ms && found.listedMs > ms && areListed(rostersOf(world))) found.listedMs = ms
    if (found.backMs <= ms && found.shownMs > ms && areListed(mirrorsOf(world))) found.shownMs = ms
    if (ms % SECOND !== 0) continue
    found.peakSeedBytesPerSec = Math.max(found.peakSeedBytesPerSec, ...seeds.map(({ bytes }, at) => bytes - before[at]!.bytes))
    found.peakDialsPerSec = Math.max(found.peakDialsPerSec, ...seeds.map(({ dials }, at) => dials - before[at]!.dials))
    before = seeds.map((seed) => ({ ...seed }))
  }
  const [movedKbytes, stayedKbytes] = [rounded(meanBytes(moved) / 1000, 1), rounded(meanBytes(stayed) / 1000, 1)]
  return { moved: moved.length, ...found, movedKbytes, stayedKbytes, seedMbytes: rounded(mostSeedBytes(world) / 1e6, 1) }
}

type Lookup = (name: string) => SerfMember | undefined

function rostersOf(world: OutboundWorld): Lookup[] {
  return world.nodes().map(({ machine }) => machine.outbound.roster.member.bind(machine.outbound.roster))
}

function mirrorsOf({ members }: OutboundWorld): Lookup[] {
  return members.slice(0, SEEDS).map(
    ({ name: self, machine: { own } }) =>
      (name) =>
        name === self ? own.self() : own.mirror.members.get(name),
  )
}

function isListed({ name, link }: Member, listed: Lookup): boolean {
  const member = listed(name)
  return member?.status === 'alive' && member.outbound?.seed === `n${link!.seed}`
}

function meanBytes(members: readonly Member[]): number {
  return members.reduce((sum, { bytes }) => sum + bytes, 0) / members.length
}

function mostSeedBytes({ seeds }: OutboundWorld): number {
  return Math.max(...seeds.map(({ bytes }) => bytes))
}

function resetBytes({ members, seeds }: OutboundWorld): void {
  for (const counted of [...members, ...seeds]) counted.bytes = 0
}
