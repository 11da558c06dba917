import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../lib/random.ts'
import type { AnnounceMessage, PlanMessage } from '../frames.ts'
import type { OriginLoad, TrackerLimits, TrackerOptions } from './tracker-types.ts'
import { SwarmTracker } from './tracker.ts'

const RUN_BYTES = 64 * 1024
/** The bytes that a peer of the usual rate gets in one period. */
const STEP_BYTES = 50 * RUN_BYTES
const STEP_MS = 200
const LIVE = { isLive: true }

function trackerWith(limits: Partial<TrackerLimits> = {}, options: Partial<TrackerOptions> = {}): SwarmTracker {
  return new SwarmTracker({
    originId: 'origin',
    originAddress: 'origin:1',
    originZone: '',
    runChunks: 4,
    runBytes: RUN_BYTES,
    random: new Random('tracker'),
    canMesh: true,
    limits,
    ...options,
  })
}

function announce(tracker: SwarmTracker, id: string, now: number, what: Partial<AnnounceMessage> = {}, load?: Partial<OriginLoad>): void {
  const message: AnnounceMessage = {
    type: 'announce',
    address: `${id}:1`,
    zone: '',
    haveBytes: 0,
    isComplete: false,
    lateStripes: [],
    slowPeers: [],
    lostPeers: [],
    ...what,
  }
  const origin = { cpuWaitMs: 0, haveBytes: 0, isHeldUp: false, sentBytes: Infinity, uplinkBytes: 0, ...load }
  tracker.handle({ type: 'announce', from: id, message, ...(load && { origin }) }, now)
}

function join(tracker: SwarmTracker, count: number): string[] {
  const ids = Array.from({ length: count }, (_, peer) => `p${peer}`)
  for (const id of ids) announce(tracker, id, 0)
  return ids
}

function rootsOf(tracker: SwarmTracker): string[] {
  return tracker.forest().origin.children.flatMap((children) => [...children].map(({ id }) => id))
}

/** All peers announce their progress `steps` times, at a relative rate of 1 unless another is given. */
function progress(
  tracker: SwarmTracker,
  ids: readonly string[],
  from: number,
  steps: number,
  rateOf: (id: string) => number = () => 1,
): number {
  const have = new Map(tracker.peers().map((peer) => [peer.id, peer.haveBytes]))
  let now = from
  for (let step = 0; step < steps; step++) {
    now += STEP_MS
    for (const id of ids) {
      have.set(id, (have.get(id) ?? 0) + STEP_BYTES * rateOf(id))
      announce(tracker, id, now, { haveBytes: have.get(id)! })
    }
  }
  return now
}

/** The last plan of each peer since the last call. */
function plansOf(tracker: SwarmTracker): Map<string, PlanMessage> {
  return new Map(tracker.drain().map(({ to, message }) => [to, message]))
}

function parentsIn(plan: PlanMessage): (string | undefined)[] {
  return plan.parents.map((index) => (index < 0 ? undefined : plan.peers[index]!.id))
}

function childrenOf(tracker: SwarmTracker, id: string): string[] {
  const nodes = [...tracker.forest().nodes.values()]
  return nodes.filter((node) => node.parents.some((parent) => parent?.id === id)).map((node) => node.id)
}

/** A peer that gets a stripe from the origin, one that gets it from that one, and the stripe. */
function innerEdge(tracker: SwarmTracker): { parent: string; child: string; stripe: number } {
  for (const node of tracker.forest().nodes.values()) {
    const stripe = node.parents.findIndex((parent, index) => parent?.parents[index]?.isOrigin)
    if (stripe >= 0) return { parent: node.parents[stripe]!.id, child: node.id, stripe }
  }
  return assert.fail('nobody has a peer as parent')
}

test('the first peer gets all stripes from the origin, by an address that it can dial', () => {
  const tracker = trackerWith()
  join(tracker, 1)
  const plan = plansOf(tracker).get('p0')!
  assert.deepEqual(parentsIn(plan), new Array(tracker.forest().stripes).fill('origin'))
  assert.deepEqual(plan.peers, [{ id: 'origin', address: 'origin:1', isOrigin: true }])
  assert.equal(plan.runChunks, 4)
})

test('everybody is told a parent for each stripe, with its address', () => {
  const tracker = trackerWith()
  const ids = join(tracker, 30)
  const plans = plansOf(tracker)
  for (const id of ids) {
    const plan = plans.get(id)!
    for (const index of plan.parents) assert.ok(index >= 0 && plan.peers[index]!.address === `${plan.peers[index]!.id}:1`)
    assert.ok(!plan.peers.some((peer) => peer.id === id), 'nobody is its own neighbour')
  }
})

test('a new child of the origin is told of the earlier ones, also of those in other zones', () => {
  const tracker = trackerWith({ extraNeighbours: 0 })
  announce(tracker, 'far', 0, { zone: 'other' })
  assert.deepEqual(parentsIn(plansOf(tracker).get('far')!), ['origin', 'origin'])
  announce(tracker, 'near', 10)
  const plan = plansOf(tracker).get('near')!
  assert.deepEqual(
    plan.peers.map(({ id }) => id),
    ['origin', 'far'],
  )
})

test('the tracker reports its peers as they announced themselves', () => {
  const tracker = trackerWith()
  announce(tracker, 'p0', 0, { zone: 'rack', haveBytes: 7 })
  announce(tracker, 'p0', 200, { zone: 'rack', haveBytes: 9, isComplete: true })
  assert.deepEqual(tracker.peers(), [{ id: 'p0', address: 'p0:1', zone: 'rack', haveBytes: 9, isComplete: true }])
})

test('a plan is sent only when the parents of a peer change', () => {
  const tracker = trackerWith()
  const ids = join(tracker, 10)
  plansOf(tracker)
  progress(tracker, ids, 0, 5)
  assert.equal(plansOf(tracker).size, 0)
})

test('when a peer is gone, its children get other parents at once, and nobody is told of it any more', () => {
  const tracker = trackerWith()
  join(tracker, 30)
  plansOf(tracker)
  const children = childrenOf(tracker, 'p0')
  tracker.handle({ type: 'gone', id: 'p0' }, 100)
  const plans = plansOf(tracker)
  assert.ok(children.length > 0)
  for (const id of children) assert.ok(!plans.get(id)!.peers.some((peer) => peer.id === 'p0'))
  assert.equal(tracker.peers().length, 29)
})

test('a peer that is accused of wrong bytes keeps its parents, and is named to nobody for good', () => {
  const tracker = trackerWith()
  const ids = join(tracker, 30)
  const { parent, child } = innerEdge(tracker)
  plansOf(tracker)
  tracker.handle({ type: 'accused', from: child, id: parent }, 100)
  assert.deepEqual(childrenOf(tracker, parent), [])
  const later = progress(tracker, ids, 100, 400)
  assert.deepEqual(childrenOf(tracker, parent), [], 'it is not tried again')
  tracker.handle({ type: 'gone', id: parent }, later)
  for (const id of [parent, ...Array.from({ length: 30 }, (_, index) => `late${index}`)]) announce(tracker, id, later)
  const plans = plansOf(tracker)
  assert.ok(parentsIn(plans.get(parent)!).every((id) => id !== undefined))
  for (const [to, { peers }] of plans) assert.ok(!peers.some(({ id }) => id === parent), to)
})

test('a stranger can accuse nobody, and a peer only a few', () => {
  const tracker = trackerWith()
  const ids = join(tracker, 30)
  const accuseAll = (from: string): string[] => {
    for (const id of ids.slice(1)) tracker.handle({ type: 'accused', from, id }, 100)
    return ids.filter((id) => tracker.isDistrusted(id))
  }
  assert.deepEqual(accuseAll('stranger'), [])
  assert.equal(accuseAll('p0').length, 4)
  tracker.handle({ type: 'gone', id: 'p0' }, 100)
  announce(tracker, 'p0', 100)
  assert.equal(accuseAll('p0').length, 4)
})

test('a banned peer is out for good', () => {
  const tracker = trackerWith()
  join(tracker, 5)
  tracker.handle({ type: 'banned', id: 'p1' }, 100)
  announce(tracker, 'p1', 200)
  assert.ok(!tracker.peers().some((peer) => peer.id === 'p1'))
})

test('no more peers are taken than the limit says', () => {
  const tracker = trackerWith({ maxPeers: 3 })
  join(tracker, 5)
  assert.equal(tracker.peers().length, 3)
})

test('a peer that can not reach its parent gets another one', () => {
  const tracker = trackerWith()
  join(tracker, 30)
  plansOf(tracker)
  const { parent, child } = innerEdge(tracker)
  announce(tracker, child, 100, { lostPeers: [parent] })
  assert.ok(!parentsIn(plansOf(tracker).get(child)!).includes(parent))
})

test('a peer to which a stripe comes late is moved, but not again within the pause, and not when its parent is late itself', () => {
  const tracker = trackerWith()
  join(tracker, 30)
  const { parent, child, stripe } = innerEdge(tracker)
  plansOf(tracker)
  announce(tracker, parent, 100, { lateStripes: [stripe] })
  announce(tracker, child, 110, { lateStripes: [stripe] })
  assert.equal(plansOf(tracker).size, 0, 'its parent is late')
  announce(tracker, parent, 200)
  announce(tracker, child, 210, { lateStripes: [stripe] })
  const moved = parentsIn(plansOf(tracker).get(child)!)[stripe]
  assert.notEqual(moved, parent)
  announce(tracker, child, 300, { lateStripes: [stripe] })
  assert.equal(plansOf(tracker).size, 0, 'it was moved just now')
})

test('the trees stay while all keep the pace, also if a peer began late or is held up for a moment', () => {
  const tracker = trackerWith()
  const ids = join(tracker, 40)
  let now = progress(tracker, ids, 0, 5, (id) => (id === 'p7' ? 0 : 1))
  for (let round = 0; round < 5; round++) {
    now = progress(tracker, ids, now, 3)
    now = progress(tracker, ids, now, 1, (id) => (id === 'p3' ? 0.1 : 1))
  }
  assert.ok(!tracker.isMesh)
})

test('the trees become a mesh for all when a peer keeps falling behind, however many are slow', () => {
  for (const slow of [1, 39]) {
    const tracker = trackerWith()
    const ids = join(tracker, 40)
    progress(tracker, ids, 0, 6, (id) => (ids.indexOf(id) >= ids.length - slow ? 0.7 : 1))
    assert.equal([...plansOf(tracker).values()].filter(({ mesh }) => mesh !== undefined).length, 40)
  }
})

test('one slow period is enough if a parent reports a backlog, but not if a stranger does or the peer keeps the pace', () => {
  const isMeshAfter = (isParent: boolean, rate: number): boolean => {
    const tracker = trackerWith()
    const ids = join(tracker, 40)
    const now = progress(tracker, ids, 0, 3)
    const reporter = ids.find((id) => id !== 'p39' && childrenOf(tracker, id).includes('p39') === isParent)!
    announce(tracker, reporter, now, { haveBytes: 3 * STEP_BYTES, slowPeers: ['p39'] })
    progress(tracker, ids, now, 1, (id) => (id === 'p39' ? rate : 1))
    return tracker.isMesh
  }
  assert.deepEqual([isMeshAfter(true, 0.1), isMeshAfter(false, 0.1), isMeshAfter(true, 1)], [true, false, false])
})

test('a peer that reports overload ends the trees, unless that may be a burst of the origin; in a live content it becomes a leaf', () => {
  const overload = (tracker: SwarmTracker, isRoot: boolean, haveBytes = 0): string => {
    const id = join(tracker, 40).find((one) => childrenOf(tracker, one).length > 0 && rootsOf(tracker).includes(one) === isRoot)!
    announce(tracker, id, 1000, { slowPeers: [id], haveBytes })
    return id
  }
  const [inner, root, ahead, live] = [trackerWith(), trackerWith(), trackerWith(), trackerWith({}, LIVE)]
  overload(inner, false)
  overload(root, true)
  overload(ahead, true, STEP_BYTES)
  const leaf = overload(live, true)
  assert.deepEqual([inner.isMesh, root.isMesh, ahead.isMesh, live.isMesh, childrenOf(live, leaf)], [true, false, true, false, []])
})

test('the trees end for a peer that gets only a run or two in each period', () => {
  const tracker = trackerWith()
  const ids = join(tracker, 8)
  for (let step = 1; step <= 6; step++)
    for (const id of ids)
      announce(tracker, id, step * STEP_MS, { haveBytes: id === 'p7' ? Math.ceil(1.5 * step) * RUN_BYTES : step * STEP_BYTES })
  assert.ok(tracker.isMesh)
})

test('the trees end for a slow peer after the first one has finished, but not for one that keeps the pace', () => {
  const isMeshAfter = (rate: number): boolean => {
    const tracker = trackerWith()
    join(tracker, 2)
    for (let step = 1; step <= 9; step++) {
      if (step <= 2) announce(tracker, 'p0', step * STEP_MS, { haveBytes: step * STEP_BYTES, isComplete: step === 2 })
      announce(tracker, 'p1', step * STEP_MS, { haveBytes: 2 * step * STEP_BYTES * rate })
    }
    return tracker.isMesh
  }
  assert.deepEqual([isMeshAfter(0.1), isMeshAfter(1)], [true, false])
})

test('the trees end for a peer far behind while the leader waits, unless the leader waits for the source', () => {
  const isMeshAfter = (originSteps: number): boolean => {
    const tracker = trackerWith()
    join(tracker, 2)
    const origin = { haveBytes: originSteps * STEP_BYTES }
    for (let step = 1; step <= 20; step++) {
      announce(tracker, 'p0', step * STEP_MS, { haveBytes: Math.min(4, step) * STEP_BYTES }, origin)
      if (step % 5 === 0) announce(tracker, 'p1', step * STEP_MS, { haveBytes: step * RUN_BYTES }, origin)
    }
    return tracker.isMesh
  }
  assert.deepEqual([isMeshAfter(8), isMeshAfter(4)], [true, false])
})

test('a peer that has found some of the content on its disk neither hides a slow one nor ends the trees', () => {
  const isMeshAfter = (rate: number): boolean => {
    const tracker = trackerWith()
    const ids = join(tracker, 8)
    for (let step = 1; step <= 12; step++) {
      const steps = (id: string): number => (id === 'p0' ? 2 * step : id === 'p7' ? rate * step : step)
      for (const id of ids) announce(tracker, id, step * STEP_MS, { haveBytes: steps(id) * STEP_BYTES }, { sentBytes: step * STEP_BYTES })
    }
    return tracker.isMesh
  }
  assert.deepEqual([isMeshAfter(0.2), isMeshAfter(1)], [true, false])
})

test('the trees end when a burst reaches a peer faster than the content, and bursts keep to their budget', () => {
  const contentBytes = 100 * STEP_BYTES
  /** Every probe takes 1 ms, and its bytes pass at `rate` times the content's. */
  const run = (
    rate: number,
    { canTakeMore = true, isHeldUp = true, contents = 1, options = {} } = {},
  ): { isMesh: boolean; share: number } => {
    const tracker = trackerWith({}, options)
    const ids = join(tracker, 8)
    let sentBytes = 0
    for (let step = 1; step <= 100 && !tracker.isMesh; step++) {
      let now = step * STEP_MS
      const haveBytes = step * STEP_BYTES
      const load = { haveBytes: contentBytes, isHeldUp, sentBytes: haveBytes, uplinkBytes: contents * haveBytes }
      for (const id of ids) announce(tracker, id, now, { haveBytes }, load)
      for (let probe; (probe = tracker.nextProbe(now)) !== undefined; sentBytes += probe.bytes) {
        assert.ok(!rootsOf(tracker).includes(probe.to))
        now += 1 + probe.bytes / ((rate * STEP_BYTES) / STEP_MS)
        tracker.handle({ type: 'probed', from: probe.to, canTakeMore }, now)
      }
    }
    return { isMesh: tracker.isMesh, share: sentBytes / contentBytes }
  }
  const equal = run(1)
  assert.ok(!equal.isMesh && equal.share > 0.004 && equal.share < 0.0075, `bursts of ${equal.share} of the content`)
  assert.ok(run(3).isMesh)
  assert.ok(!run(3, { contents: 3 }).isMesh, 'other contents fill the link')
  assert.deepEqual(run(3, { isHeldUp: false }), { isMesh: false, share: 0 }, 'the source is the limit')
  assert.deepEqual(run(3, { canTakeMore: false }), { isMesh: false, share: 0 }, 'a peer with a limit on its rate')
  assert.deepEqual(run(3, { options: LIVE }), { isMesh: false, share: 0 }, 'a live content')
})

test('while the origin is short of CPU, a fast transfer keeps its trees until a peer has fallen behind for long', () => {
  /** The step in which the trees end. One peer has 0.7 of the others' rate. */
  const lastStep = (cpuWaitMs: number, rate: number): number => {
    const tracker = trackerWith()
    const ids = join(tracker, 8)
    let step = 0
    while (!tracker.isMesh && ++step < 100) {
      for (const id of ids)
        announce(tracker, id, step * STEP_MS, { haveBytes: step * STEP_BYTES * rate * (id === 'p7' ? 0.7 : 1) }, { cpuWaitMs })
    }
    return step
  }
  assert.equal(lastStep(15, 1), lastStep(1, 1) + 9)
  assert.equal(lastStep(15, 0.1), lastStep(1, 0.1), 'a slow transfer is not the cause of the shortage')
  assert.equal(lastStep(200, 0.1), 100, 'on an overloaded machine the trees stay')
})

test('in a live content, a peer that keeps starving its children becomes a leaf', () => {
  const tracker = trackerWith({ reparentPauseMs: 1000 }, LIVE)
  join(tracker, 40)
  const { nodes } = tracker.forest()
  for (let count = 0; count < 30 && nodes.get('p0')!.canPassOn; count++) {
    const [child] = childrenOf(tracker, 'p0')
    const stripe = nodes.get(child ?? '')?.parents.findIndex((parent) => parent?.id === 'p0') ?? -1
    if (stripe >= 0) announce(tracker, child!, count, { lateStripes: [stripe] })
    // The next peer to join gets the slot.
    announce(tracker, `q${count}`, count)
  }
  assert.deepEqual(
    [...nodes.values()].filter(({ canPassOn }) => !canPassOn).map(({ id }) => id),
    ['p0'],
  )
})

test('when half of all are leaves, no more are made', () => {
  const tracker = trackerWith({}, LIVE)
  for (const id of join(tracker, 20)) announce(tracker, id, 1000, { slowPeers: [id] })
  const leaves = [...tracker.forest().nodes.values()].filter((node) => !node.canPassOn)
  assert.equal(leaves.length, 10)
})

test('the trees enter each subnet once for each stripe, although no zone is set', () => {
  const tracker = trackerWith()
  for (let peer = 0; peer < 60; peer++) announce(tracker, `p${peer}`, 0, { address: `10.0.${peer % 3}.${peer}:1` })
  const subnetOf = (id: string): number => (id === 'origin' ? -1 : Number(id.slice(1)) % 3)
  const crossing = [...tracker.forest().nodes.values()].flatMap((node) =>
    node.parents.filter((one) => subnetOf(one!.id) !== subnetOf(node.id)),
  )
  assert.equal(crossing.length, 3 * 2)
})

test('the trees end if the links hold up the origin and three subnets are far from it', () => {
  const isMeshWith = (subnets: number, tripMs: number, isHeldUp: boolean): boolean => {
    const tracker = trackerWith({}, { pathMs: () => tripMs })
    for (let step = 0; step < 8; step++) {
      const load = { isHeldUp, uplinkBytes: step * STEP_BYTES }
      for (let peer = 0; peer < 6; peer++) announce(tracker, `p${peer}`, step * STEP_MS, { address: `10.0.${peer % subnets}.9:1` }, load)
    }
    return tracker.isMesh
  }
  const outcomes = [isMeshWith(3, 20, true), isMeshWith(2, 20, true), isMeshWith(3, 1, true), isMeshWith(3, 20, false)]
  assert.deepEqual(outcomes, [true, false, false, false])
})

test('the trees end when a peer stays far behind one that is complete, or has found most on its own disk', () => {
  const isMeshWith = (source: Partial<AnnounceMessage>, haveBytes: number, steps: number, sentBytes = 0, gain = 0): boolean => {
    const tracker = trackerWith()
    announce(tracker, 'source', 0, { haveBytes: 10 * STEP_BYTES, ...source }, { sentBytes })
    for (let step = 0; step < steps; step++)
      announce(tracker, 'other', step * STEP_MS, { haveBytes: haveBytes + step * gain }, { sentBytes })
    return tracker.isMesh
  }
  const complete = { isComplete: true }
  assert.deepEqual([isMeshWith(complete, 8 * STEP_BYTES, 4), isMeshWith({}, 0, 4)], [true, true])
  assert.ok(!isMeshWith(complete, 0, 2), 'a short transfer')
  assert.ok(!isMeshWith(complete, 0, 8, 0, STEP_BYTES), 'it catches up')
  assert.ok(!isMeshWith(complete, 9.5 * STEP_BYTES, 4), 'the usual lag')
  assert.ok(!isMeshWith({}, 8 * STEP_BYTES, 4), 'both have found most of it')
  assert.ok(!isMeshWith({}, 0, 4, 10 * STEP_BYTES), 'it has joined late')
})

test('a peer that has everything needs no parent', () => {
  const tracker = trackerWith()
  join(tracker, 10)
  plansOf(tracker)
  announce(tracker, 'p9', 100, { haveBytes: 1e9, isComplete: true })
  assert.deepEqual(parentsIn(plansOf(tracker).get('p9')!), new Array(tracker.forest().stripes).fill(undefined))
})

test('a restarted tracker plans from incoming announcements, even after its origin has failed over', () => {
  const first = trackerWith()
  const ids = join(first, 20)
  progress(first, ids, 0, 3)
  const heir = new SwarmTracker({
    originId: 'p0',
    originAddress: 'p0:1',
    originZone: '',
    runChunks: 4,
    runBytes: RUN_BYTES,
    random: new Random('heir'),
  })
  for (const { id, haveBytes, isComplete } of first.peers()) announce(heir, id, 1000, { haveBytes, isComplete })
  const plans = plansOf(heir)
  assert.deepEqual([...plans.keys()].sort(), ids.slice(1).sort(), 'all but itself')
  assert.ok(parentsIn(plans.get('p1')!).every((parent) => parent !== undefined && parent !== 'origin'))
})

void test('a peer that multicast does not reach is placed below one that it does, while the session lasts', () => {
  const tracker = trackerWith()
  const ids = join(tracker, 6)
  const topOf = (): string[] => childrenOf(tracker, 'origin')
  const outside = topOf()
  const covered = ids.filter((id) => !outside.includes(id))
  tracker.handle({ type: 'covered', ids: covered }, 100)
  assert.ok(topOf().length > 0)
  assert.deepEqual(
    topOf().filter((id) => !covered.includes(id)),
    [],
  )
  for (const id of outside) for (const parent of tracker.forest().nodes.get(id)!.parents) assert.notEqual(parent, undefined)
  // One that joins later does not take their place, however quick it is.
  announce(tracker, 'late', 200)
  const now = progress(tracker, [...ids, 'late'], 200, 20)
  assert.ok(topOf().every((id) => covered.includes(id)))
  tracker.handle({ type: 'covered', ids: [] }, now)
  assert.ok([...tracker.forest().nodes.values()].every((node) => node.canPassOn))
})

void test('no peer is made a leaf if multicast reaches none of the tracked peers', () => {
  const tracker = trackerWith()
  join(tracker, 3)
  tracker.handle({ type: 'covered', ids: ['somebody else'] }, 100)
  assert.ok([...tracker.forest().nodes.values()].every((node) => node.canPassOn))
})

/** A tracker whose trees have ended, because a peer has reported overload. */
function meshOf(count: number, limits: Partial<TrackerLimits> = {}): { tracker: SwarmTracker; ids: string[] } {
  const tracker = trackerWith(limits)
  const ids = join(tracker, count)
  announce(tracker, ids.at(-1)!, 0, { slowPeers: [ids.at(-1)!] })
  assert.ok(tracker.isMesh)
  return { tracker, ids }
}

test('in a small mesh all know each other, and the origin is their only parent', () => {
  const { tracker, ids } = meshOf(12)
  const plans = plansOf(tracker)
  for (const id of ids) {
    const plan = plans.get(id)!
    assert.deepEqual(parentsIn(plan), ['origin'])
    assert.deepEqual(plan.peers.map((peer) => peer.id).sort(), ['origin', ...ids.filter((other) => other !== id)].sort())
    assert.deepEqual(plan.mesh, { remote: [], gateways: [...plan.peers.keys()].slice(1), isGateway: true, isSparing: false })
  }
})

test('the origin of a mesh feeds no more peers than its limit', () => {
  const { tracker } = meshOf(12, { maxFed: 3 })
  assert.equal([...plansOf(tracker).values()].filter((plan) => parentsIn(plan).includes('origin')).length, 3)
})

test('in a mesh, an accused peer is named to nobody and is not fed, but keeps its neighbours', () => {
  const { tracker } = meshOf(5)
  plansOf(tracker)
  tracker.handle({ type: 'accused', from: 'p1', id: 'p0' }, 100)
  const plans = plansOf(tracker)
  assert.deepEqual([parentsIn(plans.get('p0')!), plans.get('p0')!.peers.length], [[undefined], 5])
  for (const id of ['p1', 'p2', 'p3', 'p4']) assert.ok(plans.get(id)!.peers.every((peer) => peer.id !== 'p0'))
})

test('in a mesh, the origin feeds no peer that multicast does not reach, while the session lasts', () => {
  const { tracker, ids } = meshOf(6)
  const outside = ids.slice(0, 2)
  const covered = ids.filter((id) => !outside.includes(id))
  const fed = (): string[] => [...plansOf(tracker)].filter(([, plan]) => parentsIn(plan).includes('origin')).map(([id]) => id)
  plansOf(tracker)
  tracker.handle({ type: 'covered', ids: covered }, 100)
  assert.deepEqual(
    [...plansOf(tracker)].map(([id, plan]) => [id, ...parentsIn(plan)]),
    outside.map((id) => [id, undefined]),
  )
  announce(tracker, 'late', 200)
  assert.ok(!fed().includes('late'))
  tracker.handle({ type: 'covered', ids: [] }, 300)
  assert.deepEqual(fed().sort(), ['late', ...outside].sort())
})
