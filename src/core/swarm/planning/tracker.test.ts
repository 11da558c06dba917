import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../lib/random.ts'
import { announce, childrenOf, innerEdge, join, parentsIn, plansOf, progress, RUN_BYTES, trackerWith } from './testing/tracked-swarm.ts'
import type { TrackerLimits } from './tracker-types.ts'
import { SwarmTracker } from './tracker.ts'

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

test('a peer that is accused of sending wrong bytes keeps its parents, but never appears in the plan of another peer again', () => {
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

test('accusations from outside the swarm are ignored, and each peer can accuse only a few others', () => {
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

test('a peer whose stripe is late gets a new parent, unless it was just moved or its parent is late too', () => {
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

test('the trees enter each subnet once for each stripe, although no zone is set', () => {
  const tracker = trackerWith()
  for (let peer = 0; peer < 60; peer++) announce(tracker, `p${peer}`, 0, { address: `10.0.${peer % 3}.${peer}:1` })
  const subnetOf = (id: string): number => (id === 'origin' ? -1 : Number(id.slice(1)) % 3)
  const crossing = [...tracker.forest().nodes.values()].flatMap((node) =>
    node.parents.filter((one) => subnetOf(one!.id) !== subnetOf(node.id)),
  )
  assert.equal(crossing.length, 3 * 2)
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

void test('during a multicast session, the peers that it does not reach are placed below those that it reaches', () => {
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
  // A peer that joins later does not replace the peers that multicast reaches, however quick it is.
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

/** A tracker whose trees have ended, because half of its peers are slow. */
function meshOf(count: number, limits: Partial<TrackerLimits> = {}): { tracker: SwarmTracker; ids: string[] } {
  const tracker = trackerWith(limits)
  const ids = join(tracker, count)
  progress(tracker, ids, -2000, 8, (id) => (ids.indexOf(id) % 2 === 0 ? 1 : 0.1))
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

test('in a mesh, an accused peer is in no other plan and is not fed by the origin, but keeps its neighbours', () => {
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
