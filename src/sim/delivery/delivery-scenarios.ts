/** The scenarios of deliveries. Each draws its orders, its faults and their times from the seed, so each seed is another interleaving. */
import { hashUnits } from '../../core/lib/text-hash.ts'
import type { Outcome, Runnable } from '../scenario.ts'
import { SETTLE_MS } from './delivery-checks.ts'
import { isSelected } from './delivery-model.ts'
import { ORIGIN, releaseWorld, SEEDS } from './delivery-world.ts'
import type { DeliveryWorld, OrderKind } from './delivery-world.ts'
import { ReleaseOperator } from './release-operator.ts'
import { ReleaseWork } from './release-work.ts'

export interface DeliveryScenario {
  readonly name: string
  readonly what: string
  /** Founds the cluster, and schedules the orders and the faults. */
  readonly stage: (world: DeliveryWorld) => void
}

/** The runs that one seed of the simulator's command stands for. */
const RUNS = 200
const MEMBER_COUNT = 5
/** Faults strike for this long. */
const STORM_MS = 60_000
/** A slow fetch outlasts the faults and the time to settle, so a lost cancel shows as a late write. */
const SLOW_FETCH_MS = 2 * (STORM_MS + SETTLE_MS)
const RUN_MS = 6 * SLOW_FETCH_MS
const HOUR_MS = 3_600_000

const PLAIN: OrderKind = { steps: { hook: 'restart' } }
const STANDING: OrderKind = { steps: { isRelease: true, hook: 'restart' }, standing: 'beginning' }
const ROLLING: OrderKind = {
  steps: { isRelease: true, isBatched: true, hook: 'restart' },
  rollout: { batches: ['1', '40%'], maxFailed: '100%', begun: 0, turn: [], accepted: 0 },
}

export const DELIVERY_SCENARIOS: readonly DeliveryScenario[] = [
  {
    name: 'plain',
    what: 'three orders of two senders for one destination, in a storm',
    stage(world) {
      const { cluster } = world
      found(world)
      for (const [index, id] of ['d1', 'd2', 'd3'].entries()) {
        const [at, timeoutMs] = [cluster.random.pick([ORIGIN, 'seed1']), cluster.random.pick([0, 0, 20_000])]
        // Orders without ranks are compared by their ages, which are only as exact as a call is fast.
        cluster.after(index * 3_000 + cluster.between(0, 1_000), () => world.give(at, id, { ...PLAIN, timeoutMs }))
      }
      if (cluster.happens(0.5)) commandAnywhere(world, cluster.between(0, 20_000), 'cancel')
      storm(world)
    },
  },
  {
    name: 'clocks',
    what: 'orders of four nodes with wrong clocks, some in the same instant, with or without a storm',
    stage(world) {
      const { cluster, checks } = world
      const senders = [ORIGIN, ...SEEDS]
      for (const name of senders) world.wallErrorsMs.set(name, cluster.random.pick([0, 50, HOUR_MS, 365 * 24 * HOUR_MS]))
      found(world)
      for (let count = 1, atMs = 0; count <= 6; count++, atMs += cluster.random.pick([0, 0, 3, 100, 3_000, 10_000]))
        cluster.after(atMs, () => world.give(cluster.random.pick(senders), `d${count}`, PLAIN))
      checks.mayLoseLateReceipts = true
      if (cluster.happens(0.5)) commandAnywhere(world, cluster.between(0, 20_000), 'cancel')
      // A node that is cut off before it has been told a time goes by its wall clock, so in a storm members only have to agree.
      checks.closeMs = cluster.happens(0.5) ? Infinity : 1_000
      if (checks.closeMs === Infinity) storm(world)
      else cluster.after(STORM_MS, () => world.calm())
    },
  },
  {
    name: 'rolling',
    what: 'a release in batches that may be paused or cancelled, in a storm',
    stage(world) {
      const { cluster } = world
      found(world)
      world.give(cluster.random.pick([ORIGIN, 'seed1']), 'd1', ROLLING)
      if (cluster.happens(0.3)) commandAnywhere(world, cluster.between(0, 10_000), 'pause')
      if (cluster.happens(0.5)) commandAnywhere(world, cluster.between(0, 20_000), 'cancel')
      commandAnywhere(world, STORM_MS + SETTLE_MS, 'resume')
      storm(world)
    },
  },
  {
    name: 'standing',
    what: 'a standing release with a member that joins later, in a storm',
    stage(world) {
      const { cluster } = world
      found(world)
      world.give(ORIGIN, 'd1', STANDING)
      cluster.after(cluster.between(0, 2 * SLOW_FETCH_MS), () => join(world, 'web-late'))
      if (cluster.happens(0.5)) commandAnywhere(world, cluster.between(0, STORM_MS), 'cancel')
      storm(world)
    },
  },
  {
    name: 'seeds-replaced',
    what: 'a standing release outlives its origin and all seeds of its time, which are replaced one by one; then a member joins',
    stage(world) {
      const { cluster } = world
      found(world, 0)
      world.give(cluster.random.pick([ORIGIN, 'seed1']), 'd1', { ...cluster.random.pick([STANDING, ROLLING]), standing: 'beginning' })
      cluster.hazards = { lossShare: cluster.random.pick([0, 0.02]), crashShare: 0 }
      let atMs = STORM_MS
      for (const [index, old] of cluster.random.shuffle([ORIGIN, ...SEEDS]).entries()) {
        cluster.after((atMs += cluster.between(0, 10_000)), () => join(world, `seed${SEEDS.length + index + 1}`))
        cluster.after((atMs += cluster.between(20_000, 30_000)), () => world.retire(old))
      }
      cluster.after(atMs + cluster.between(0, 20_000), () => join(world, 'web-late'))
      cluster.after(atMs + STORM_MS, () => world.calm())
      if (cluster.happens(0.3)) cluster.after(atMs + STORM_MS, () => world.command('web1', 'd1', 'cancel'))
    },
  },
  {
    name: 'paused',
    what: 'a member joins while a broken release is paused, and gets the one that stands',
    stage(world) {
      const { cluster, checks } = world
      const rollout = { ...ROLLING.rollout!, maxFailed: '0' }
      found(world, 0)
      checks.releases.broken.add('d2')
      world.give(ORIGIN, 'd1', { ...cluster.random.pick([STANDING, ROLLING]), standing: 'beginning' })
      cluster.after(SLOW_FETCH_MS, () =>
        world.give('seed1', 'd2', { ...ROLLING, rollout, ...(cluster.happens(0.5) && { standing: 'beginning' }) }),
      )
      if (cluster.happens(0.5)) cluster.after(SLOW_FETCH_MS + cluster.between(0, STORM_MS), () => cluster.crash(ORIGIN))
      cluster.after(SLOW_FETCH_MS + cluster.between(0, STORM_MS), () => join(world, 'web-late'))
      cluster.after(SLOW_FETCH_MS + 2 * STORM_MS, () => {
        const { id = 'nothing' } = checks.releases.destinationOf('web-late').inUse ?? {}
        if (id !== 'd1') checks.fail(`web-late runs ${id} while d2 is paused`)
        world.command('seed1', 'd2', 'cancel')
        world.calm()
      })
    },
  },
  {
    name: 'undo',
    what: 'a release that is cancelled and taken back, in a storm',
    stage(world) {
      const { cluster } = world
      found(world)
      world.give(ORIGIN, 'd1', cluster.random.pick([ROLLING, STANDING]))
      const at = cluster.random.pick([ORIGIN, ...SEEDS])
      const kind = cluster.happens(0.5) ? ROLLING : { steps: STANDING.steps! }
      const undo = (): void => world.give(at, 'u1', { ...kind, steps: { ...kind.steps, undoes: 'd1' } })
      cluster.after(cluster.between(1_000, 30_000), () => world.command(at, 'd1', 'cancel', undo))
      storm(world)
    },
  },
  {
    name: 'releases',
    what: 'a random sequence of releases, repeats, undos, cancels, joins and lost files, with or without a storm',
    stage(world) {
      const { cluster } = world
      const { random } = cluster
      const operator = new ReleaseOperator(world)
      found(world, 0)
      world.checks.mayLoseLateReceipts = true
      const loseFiles = (): void => restartWithoutFiles(world, random.pick(world.names.filter(isSelected)))
      const actions: ((at: string) => void)[] = [
        ...[false, false, false, true].map((isBroken) => (at: string) => operator.release(at, isBroken)),
        ...[1, 2, 3].map(() => (at: string) => operator.undo(at)),
        (at) => operator.repeat(at),
        (at) => operator.cancel(at),
        () => join(world, `web${world.names.filter(isSelected).length + 1}`),
        loseFiles,
      ]
      operator.release(ORIGIN, false)
      // Short pauses make orders overlap, and long ones let them end.
      for (let count = cluster.between(4, 10), atMs = 0; count > 0; count--) {
        atMs += cluster.between(0, random.pick([2_000, 10_000, 30_000]))
        cluster.after(atMs, () => random.pick(actions)(random.pick([ORIGIN, ...SEEDS])))
      }
      if (cluster.happens(0.7)) cluster.after(RUN_MS / 3, loseFiles)
      for (let atMs = STORM_MS; atMs < RUN_MS / 2; atMs += STORM_MS) cluster.after(atMs + 1, () => operator.resume(ORIGIN))
      // A partition has most members declared dead, and those do not count for the batches. So half of the runs have no storm.
      if (cluster.happens(0.5)) storm(world)
      else cluster.after(STORM_MS, () => world.calm())
    },
  },
  {
    name: 'cancel-in-failover',
    what: 'the origin dies, a cancel races with the claims of the standbys, and the origin and a member come back',
    stage(world) {
      const { cluster } = world
      found(world, 1)
      world.checks.isNetworkSound = true
      world.give(ORIGIN, 'd1', cluster.random.pick([PLAIN, ROLLING, STANDING]))
      cluster.after(2_000, () => ['web1', ORIGIN].forEach((name) => cluster.crash(name)))
      // The first standby claims the order at the moment of its verdict, and another one when an operator resumes it.
      const at = cluster.random.pick(world.names.filter((name) => name !== ORIGIN && name !== 'web1'))
      const cancel = (): void => cluster.after(cluster.between(0, 20), () => world.command(at, 'd1', 'cancel'))
      if (cluster.happens(0.5)) whenDeclaredDead(world, 'seed1', ORIGIN, cancel)
      else {
        cluster.after(2_100, cancel)
        cluster.after(2_110, () => world.command('seed3', 'd1', 'resume'))
      }
      cluster.after(STORM_MS, () => world.calm())
    },
  },
  {
    name: 'cancel-in-partition',
    what: 'a cancel at a coordinator that is cut off, while another one takes over',
    stage(world) {
      const { cluster } = world
      found(world, 0.3)
      world.give(ORIGIN, 'd1', cluster.random.pick([PLAIN, ROLLING, STANDING]))
      const at = cluster.random.pick([ORIGIN, 'seed1', 'seed1', 'seed2'])
      const partitionAt = cluster.between(1_000, 8_000)
      // A standby leads while the origin is down. The origin comes back at the other side, and takes its order back there.
      if (at !== ORIGIN) cluster.after(1_000, () => cluster.crash(ORIGIN))
      cluster.after(partitionAt + 1_000, () => cluster.start(ORIGIN))
      cluster.after(partitionAt, () =>
        cluster.partition([at, ...world.names.filter((name) => name.startsWith('web') && cluster.happens(0.2))]),
      )
      cluster.after(partitionAt + cluster.between(0, 5_000), () => world.command(at, 'd1', 'cancel'))
      cluster.after(cluster.between(20_000, STORM_MS), () => world.calm())
    },
  },
]

/** The scenarios as `main.ts` runs them. They have no committed figures: every change to a machine draws other interleavings. */
export const DELIVERY_RUNNABLES: readonly Runnable[] = DELIVERY_SCENARIOS.map((scenario) => ({
  name: `delivery/${scenario.name}`,
  what: scenario.what,
  isByHand: true,
  run: (seed = scenario.name): Outcome => runMany(scenario, seed),
  describe: ({ runs, crashes, failovers, cancels, placings, trace }): string =>
    `${runs} runs: ${crashes} crashes, ${failovers} orders with a failover, ${cancels} acknowledged cancels, ${placings} writes, trace ${trace}`,
}))

/** Runs a scenario once. `log` gets each step. If the seed ends in `/old`, the orders have no ranks. */
export function runDelivery({ stage }: DeliveryScenario, seed: string, log?: (line: string) => void): DeliveryWorld {
  const world = releaseWorld(seed.replace(/\/old$/, ''))
  world.hasOldOrigins = seed.endsWith('/old')
  world.cluster.log = log
  stage(world)
  world.finish(RUN_MS)
  return world
}

function runMany(scenario: DeliveryScenario, seed: string): Outcome {
  const sums = { runs: RUNS, crashes: 0, failovers: 0, cancels: 0, placings: 0 }
  const violations: string[] = []
  let trace = 0
  for (let run = 0; run < RUNS; run++) {
    const { cluster, checks } = runDelivery(scenario, `${seed}/${run}`)
    sums.crashes += cluster.crashes
    sums.failovers += checks.failovers
    sums.cancels += checks.acknowledgedCancels
    sums.placings += checks.placings
    trace = hashUnits(String(cluster.traceHash), trace)
    if (checks.violations.length > 0) violations.push(`seed ${seed}/${run}: ${checks.violations[0]}`)
  }
  return { figures: { ...sums, trace: trace.toString(16) }, violations }
}

function found(world: DeliveryWorld, slowShare: number = 0.1): void {
  const { cluster } = world
  const fetchMs = (): number => (cluster.happens(slowShare) ? SLOW_FETCH_MS : cluster.between(10, cluster.random.pick([500, 10_000])))
  const hookFailureShare = (): number => (cluster.now < SLOW_FETCH_MS ? 0.1 : 0)
  const workload = { fetchMs, stallShare: slowShare < 1 ? 0.03 : 0, hookFailureShare }
  world.found({
    memberCount: MEMBER_COUNT,
    hasStandIns: cluster.happens(0.5),
    workOf: (life, ledger) => new ReleaseWork(life, ledger, world.checks, workload),
  })
}

/** The member's ledger stays. */
function restartWithoutFiles({ cluster, checks }: DeliveryWorld, name: string): void {
  cluster.crash(name)
  cluster.note(name, 'loses its files')
  checks.releases.destinationOf(name).lose()
  cluster.after(cluster.between(10, 5_000), () => cluster.start(name))
}

function join({ cluster }: DeliveryWorld, name: string): void {
  cluster.add(name, false)
  cluster.start(name)
}

/** Lost messages, crashes between outputs, hosts that are down for long, and partitions. All of it ends after `STORM_MS`. */
function storm(world: DeliveryWorld): void {
  const { cluster } = world
  const { random } = cluster
  cluster.hazards = { lossShare: random.pick([0, 0.02, 0.15]), crashShare: random.pick([0, 0.003, 0.02]) }
  const during = (begin: () => void, end: () => void): void => {
    const beginMs = cluster.between(0, random.pick([3_000, STORM_MS / 2]))
    cluster.after(beginMs, begin)
    cluster.after(cluster.between(beginMs, STORM_MS - 1), end)
  }
  for (let count = random.below(4); count > 0; count--) {
    const name = random.pick([ORIGIN, ORIGIN, 'seed1', ...world.names])
    during(
      () => cluster.crash(name),
      () => cluster.start(name),
    )
  }
  for (let count = random.below(3); count > 0; count--) {
    during(
      () => cluster.partition(world.names.filter(() => cluster.happens(0.35))),
      () => cluster.partition([]),
    )
  }
  cluster.after(STORM_MS, () => world.calm())
}

function commandAnywhere(world: DeliveryWorld, delayMs: number, command: 'cancel' | 'pause' | 'resume'): void {
  world.cluster.after(delayMs, () => world.command(world.cluster.random.pick(world.names), 'd1', command))
}

function whenDeclaredDead(world: DeliveryWorld, observer: string, name: string, then: () => void): void {
  const life = world.cluster.hosts.get(observer)!.life!
  const { onMemberChange } = life
  life.onMemberChange = (changed) => {
    onMemberChange(changed)
    if (changed === name && life.status(name) === 'dead') then()
  }
}
