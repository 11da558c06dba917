import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AnnounceMessage } from '../frames.ts'
import {
  announce,
  childrenOf,
  innerEdge,
  join,
  LIVE,
  plansOf,
  progress,
  rootsOf,
  RUN_BYTES,
  STEP_BYTES,
  STEP_MS,
  trackerWith,
} from '../planning/testing/tracked-swarm.ts'
import type { SwarmTracker } from '../planning/tracker.ts'

/** Returns 'mesh' if the swarm has become a mesh, and otherwise the peers that were made leaves. */
function outcomeOf(tracker: SwarmTracker): string {
  return tracker.isMesh ? 'mesh' : [...tracker.forest().nodes.values()].flatMap(({ id, canPassOn }) => (canPassOn ? [] : id)).join()
}

/** Makes a peer announce problems without any progress. */
function report(tracker: SwarmTracker, id: string, now: number, troubles: Partial<AnnounceMessage>): void {
  announce(tracker, id, now, { haveBytes: tracker.forest().nodes.get(id)!.haveBytes, ...troubles })
}

/** Forty peers that have kept the pace for a while, and a relay among them. */
function underWay() {
  const tracker = trackerWith()
  const ids = join(tracker, 40)
  const now = progress(tracker, ids, 0, 3)
  const { parent: relay, stripe } = innerEdge(tracker)
  const complaint = { slowPeers: [relay], lateStripes: [stripe] }
  return { tracker, ids, now, relay, children: childrenOf(tracker, relay), complaint, silence: { ...complaint, lostPeers: [relay] } }
}

test('the trees stay while all keep the pace, also if a peer began late or is held up for a moment', () => {
  const tracker = trackerWith()
  const ids = join(tracker, 40)
  let now = progress(tracker, ids, 0, 5, (id) => (id === 'p7' ? 0 : 1))
  for (let round = 0; round < 5; round++) {
    now = progress(tracker, ids, now, 3)
    now = progress(tracker, ids, now, 1, (id) => (id === 'p3' ? 0.1 : 1))
  }
  assert.equal(outcomeOf(tracker), '')
})

test('a few slow peers become leaves, and many turn the trees into a mesh', () => {
  const outcomeWith = (slow: number, rate: number): string => {
    const tracker = trackerWith()
    const ids = join(tracker, 40)
    progress(tracker, ids, 0, 30, (id) => (ids.indexOf(id) >= ids.length - slow ? rate : 1))
    return outcomeOf(tracker)
  }
  assert.deepEqual([outcomeWith(1, 0.5), outcomeWith(5, 0.1)], ['p39', 'p35,p36,p37,p38,p39'])
  assert.deepEqual([outcomeWith(10, 0.1), outcomeWith(5, 0.5), outcomeWith(39, 0.7)], ['mesh', 'mesh', 'mesh'])
})

test('leaves that were slow only for a moment do not make the next slow peer end the trees', () => {
  const { tracker, ids, now } = underWay()
  const brief = ids.slice(-3)
  let later = now
  while (outcomeOf(tracker).split(',').length < brief.length)
    later = progress(tracker, ids, later, 1, (id) => (brief.includes(id) ? 0.1 : 1))
  const { parent: relay, stripe } = innerEdge(tracker)
  later = progress(tracker, ids, later, 1, (id) => (id === relay ? 0.1 : 1))
  for (const child of childrenOf(tracker, relay)) report(tracker, child, later, { slowPeers: [relay], lateStripes: [stripe] })
  assert.deepEqual(outcomeOf(tracker).split(',').sort(), [relay, ...brief].sort())
})

test('when a subtree lags, the slow relay at its top becomes the leaf', () => {
  const { tracker, ids, now, relay, children } = underWay()
  const rateOf = (id: string): number => (id === relay ? 0.1 : children.includes(id) && outcomeOf(tracker) === '' ? 0.45 : 1)
  progress(tracker, [...children, ...ids.filter((id) => !children.includes(id))], now, 10, rateOf)
  assert.equal(outcomeOf(tracker), relay)
})

test('a slow leaf is still a leaf after it rejoins, and becomes a relay again once it has kept the pace for long', () => {
  const { tracker, ids, now, relay } = underWay()
  const later = progress(tracker, ids, now, 4, (id) => (id === relay ? 0.1 : 1))
  tracker.handle({ type: 'gone', id: relay }, later)
  announce(tracker, relay, later)
  assert.equal(outcomeOf(tracker), relay)
  const soon = progress(tracker, ids, later, 4)
  assert.equal(outcomeOf(tracker), relay)
  progress(tracker, ids, soon, 64)
  assert.equal(outcomeOf(tracker), '')
})

test('a slow leaf that keeps the pace and reports overload gets slots, so that it overloads no parent', () => {
  const { tracker, ids, now, relay } = underWay()
  const slowed = progress(tracker, ids, now, 4, (id) => (id === relay ? 0.1 : 1))
  const leaf = tracker.forest().nodes.get(relay)!
  report(tracker, relay, slowed, { slowPeers: [relay] })
  assert.ok(leaf.isSlow)
  report(tracker, relay, progress(tracker, ids, slowed, 2), { slowPeers: [relay] })
  assert.deepEqual([leaf.isSlow, leaf.canPassOn], [false, false])
})

test('of two slow leaves that keep the pace, one relays again at once', () => {
  const tracker = trackerWith()
  const ids = join(tracker, 24)
  const now = progress(tracker, ids, 0, 6, (id) => (id === 'p20' || id === 'p21' ? 0.1 : 1))
  assert.match(outcomeOf(tracker), /^p20\Wp21$/)
  progress(tracker, ids, now, 4)
  assert.match(outcomeOf(tracker), /^p2[01]$/)
})

test('a root that gets nothing becomes a leaf although nobody reports it, and its successor is not blamed for the lag', () => {
  const tracker = trackerWith()
  join(tracker, 24)
  const [slow, quick] = rootsOf(tracker)
  for (let step = 1; step <= 12; step++) announce(tracker, quick!, step * STEP_MS, { haveBytes: step * STEP_BYTES }, { haveBytes: 1e12 })
  assert.equal(outcomeOf(tracker), slow)
})

test('a relay that both children find silent loses them at once, and the origin is told that it is a leaf', () => {
  const { tracker, now, relay, children, silence } = underWay()
  plansOf(tracker)
  for (const child of children) report(tracker, child, now, silence)
  assert.deepEqual([outcomeOf(tracker), childrenOf(tracker, relay)], [relay, []])
  assert.equal(tracker.drain().find(({ to }) => to === relay)?.rank, 1)
})

test('a relay that one child finds silent stays as long as it answers the origin', () => {
  const outcomeIf = (answers: boolean): string => {
    const { tracker, now, relay, children, silence } = underWay()
    for (let at = now; at < now + 1000; at += 100) {
      report(tracker, children[0]!, at, silence)
      if (tracker.nextProbe(at)?.to === relay && answers) tracker.handle({ type: 'probed', from: relay, canTakeMore: true }, at)
    }
    return outcomeOf(tracker).replace(relay, 'leaf')
  }
  assert.deepEqual([outcomeIf(true), outcomeIf(false)], ['', 'leaf'])
})

test('a relay becomes a weak leaf only if both children complain within a while, and much later it gets another try', () => {
  const { tracker, ids, now, relay, children, complaint } = underWay()
  const later = now + 3_600_000
  report(tracker, children[1]!, now, complaint)
  for (let count = 0; count < 5; count++) report(tracker, children[0]!, later, complaint)
  assert.equal(outcomeOf(tracker), '')
  report(tracker, children[1]!, later, complaint)
  const soon = progress(tracker, ids, later, 20)
  assert.equal(outcomeOf(tracker), relay)
  progress(tracker, ids, soon, 50)
  assert.equal(outcomeOf(tracker), '')
})

test('a child of the origin that keeps complaining about the origin loses its place and becomes a leaf', () => {
  const { tracker, now, relay, complaint } = underWay()
  for (const at of [now, now + 700]) report(tracker, relay, at, { ...complaint, slowPeers: ['origin'] })
  assert.deepEqual([outcomeOf(tracker), rootsOf(tracker).includes(relay)], [relay, false])
})

test('reports about a relay count only from its own children', () => {
  const { tracker, ids, now, relay, children, silence } = underWay()
  for (const id of ids) if (id !== relay && !children.includes(id)) report(tracker, id, now, { ...silence, lateStripes: [] })
  assert.equal(outcomeOf(tracker), '')
})

test('when a whole site is slow, or a gateway on a long path is, the trees become a mesh and no peer is made a leaf', () => {
  for (const [sites, tripMs] of [
    [2, 1],
    [20, 80],
  ] as const) {
    const tracker = trackerWith({}, { pathMs: () => tripMs })
    const ids = Array.from({ length: 20 }, (_, peer) => `p${peer}`)
    for (const [peer, id] of ids.entries()) announce(tracker, id, 0, { zone: `z${peer % sites}` })
    progress(tracker, ids, 0, 6, (id) => (ids.indexOf(id) % sites === 1 ? 0.1 : 1))
    assert.ok(tracker.isMesh && [...tracker.forest().nodes.values()].every(({ canPassOn }) => canPassOn), `${sites} sites`)
  }
})

test('a backlog report makes a peer a leaf after one slow period, unless it is not from a parent or the peer keeps the pace', () => {
  const outcomeAfter = (isParent: boolean, rate: number): string => {
    const tracker = trackerWith()
    const ids = join(tracker, 40)
    const now = progress(tracker, ids, 0, 3)
    const reporter = ids.find((id) => id !== 'p39' && childrenOf(tracker, id).includes('p39') === isParent)!
    announce(tracker, reporter, now, { haveBytes: 3 * STEP_BYTES, slowPeers: ['p39'] })
    progress(tracker, ids, now, 1, (id) => (id === 'p39' ? rate : 1))
    return outcomeOf(tracker)
  }
  assert.deepEqual([outcomeAfter(true, 0.1), outcomeAfter(false, 0.1), outcomeAfter(true, 1)], ['p39', '', ''])
})

test('a relay that reports overload becomes a leaf when a child confirms it, and at once in a live content', () => {
  const { tracker, now, relay, children, complaint } = underWay()
  report(tracker, relay, now, { slowPeers: [relay] })
  assert.equal(outcomeOf(tracker), '', 'it may be a burst')
  report(tracker, children[0]!, now, complaint)
  assert.equal(outcomeOf(tracker), relay)
  const live = trackerWith({}, LIVE)
  join(live, 40)
  report(live, relay, now, { slowPeers: [relay] })
  assert.equal(outcomeOf(live), relay)
})

test('when both children of the origin starve their own children, the trees become a mesh before a leaf is tried', () => {
  const outcomeWith = (shareBelowOther: number): string => {
    const tracker = trackerWith()
    join(tracker, 8)
    const [weak, other] = rootsOf(tracker) as [string, string]
    // The trees have only just begun, so no child is more than a few runs behind.
    const haveBytes = STEP_BYTES / 4
    for (const root of [weak, other]) announce(tracker, root, STEP_MS, { haveBytes })
    for (const child of childrenOf(tracker, other)) announce(tracker, child, STEP_MS, { haveBytes: shareBelowOther * haveBytes })
    report(tracker, weak, STEP_MS, { slowPeers: [weak] })
    return outcomeOf(tracker).replace(weak, 'the weak one')
  }
  assert.deepEqual([outcomeWith(0.1), outcomeWith(0.5)], ['mesh', 'the weak one'])
})

test('a peer that gets only a run or two in each period becomes a leaf', () => {
  const tracker = trackerWith()
  const ids = join(tracker, 8)
  for (let step = 1; step <= 6; step++)
    for (const id of ids)
      announce(tracker, id, step * STEP_MS, { haveBytes: id === 'p7' ? Math.ceil(1.5 * step) * RUN_BYTES : step * STEP_BYTES })
  assert.equal(outcomeOf(tracker), 'p7')
})

test('after the first peer has finished, a slow peer still becomes a leaf, and a peer that keeps the pace does not', () => {
  const outcomeAfter = (rate: number): string => {
    const tracker = trackerWith()
    join(tracker, 2)
    for (let step = 1; step <= 9; step++) {
      if (step <= 2) announce(tracker, 'p0', step * STEP_MS, { haveBytes: step * STEP_BYTES, isComplete: step === 2 })
      announce(tracker, 'p1', step * STEP_MS, { haveBytes: 2 * step * STEP_BYTES * rate })
    }
    return outcomeOf(tracker)
  }
  assert.deepEqual([outcomeAfter(0.1), outcomeAfter(1)], ['p1', ''])
})

test('while the leader waits, a peer far behind is blamed, unless the source is the limit', () => {
  const outcomeAfter = (originSteps: number): string => {
    const tracker = trackerWith()
    join(tracker, 2)
    const origin = { haveBytes: originSteps * STEP_BYTES }
    for (let step = 1; step <= 20; step++) {
      announce(tracker, 'p0', step * STEP_MS, { haveBytes: Math.min(4, step) * STEP_BYTES }, origin)
      if (step % 5 === 0) announce(tracker, 'p1', step * STEP_MS, { haveBytes: step * RUN_BYTES }, origin)
    }
    return outcomeOf(tracker)
  }
  assert.deepEqual([outcomeAfter(8), outcomeAfter(4)], ['p1', ''])
})

test('a peer that has found some of the content on its disk neither hides a slow one nor ends the trees', () => {
  const outcomeAfter = (rate: number): string => {
    const tracker = trackerWith()
    const ids = join(tracker, 8)
    for (let step = 1; step <= 12; step++) {
      const steps = (id: string): number => (id === 'p0' ? 2 * step : id === 'p7' ? rate * step : step)
      for (const id of ids) announce(tracker, id, step * STEP_MS, { haveBytes: steps(id) * STEP_BYTES }, { sentBytes: step * STEP_BYTES })
    }
    return outcomeOf(tracker)
  }
  assert.deepEqual([outcomeAfter(0.2), outcomeAfter(1)], ['p7', ''])
})

test('the trees end when a burst reaches a peer faster than the content, and bursts keep to their budget', () => {
  const contentBytes = 100 * STEP_BYTES
  /** Every probe takes 1 ms, and its bytes pass at `rate` times the content's. A repeated burst passes at `repeatRate`. */
  const run = (
    rate: number,
    { canTakeMore = true, isHeldUp = true, contents = 1, options = {}, origin = {}, repeatRate = rate } = {},
  ): { isMesh: boolean; share: number } => {
    const tracker = trackerWith({}, options)
    const ids = join(tracker, 8)
    let sentBytes = 0
    for (let step = 1; step <= 100 && !tracker.isMesh; step++) {
      let now = step * STEP_MS
      const haveBytes = step * STEP_BYTES
      const load = { haveBytes: contentBytes, isHeldUp, sentBytes: haveBytes, uplinkBytes: contents * haveBytes, ...origin }
      for (const id of ids) announce(tracker, id, now, { haveBytes }, load)
      const sentBefore = sentBytes
      for (let probe; (probe = tracker.nextProbe(now)) !== undefined; sentBytes += probe.bytes) {
        assert.ok(!rootsOf(tracker).includes(probe.to))
        now += 1 + probe.bytes / (((sentBytes > sentBefore ? repeatRate : rate) * STEP_BYTES) / STEP_MS)
        tracker.handle({ type: 'probed', from: probe.to, canTakeMore }, now)
      }
    }
    return { isMesh: tracker.isMesh, share: sentBytes / contentBytes }
  }
  // On equal links a burst shares the origin's full link with the content.
  const equal = run(0.5)
  assert.ok(!equal.isMesh && equal.share > 0.004 && equal.share < 0.0075, `bursts of ${equal.share} of the content`)
  const roomy = run(1)
  assert.ok(!roomy.isMesh && roomy.share < 0.03, `repeated bursts of ${roomy.share} of the content`)
  assert.ok(run(1, { repeatRate: 3 }).isMesh, 'the first burst to each peer is delayed')
  assert.ok(run(3).isMesh)
  assert.deepEqual(run(3, { origin: { isYielding: true } }), { isMesh: false, share: 0 }, 'the origin leaves its link to other traffic')
  assert.ok(run(3, { origin: { isYielding: true, isYieldingOnlyToQueues: true } }).isMesh, 'the origin yields to queues at slow children')
  const limitedTo = (times: number) => ({ origin: { limitBytesPerSec: (times * 1000 * STEP_BYTES) / STEP_MS } })
  assert.ok(run(3, limitedTo(2)).isMesh, 'slow children keep the origin far below its configured limit')
  assert.deepEqual(run(3, limitedTo(1.1)), { isMesh: false, share: 0 }, 'the origin sends at about its configured limit')
  assert.ok(!run(3, { contents: 3 }).isMesh, 'other contents fill the link')
  assert.deepEqual(run(3, { isHeldUp: false }), { isMesh: false, share: 0 }, 'the source is the limit')
  assert.deepEqual(run(3, { canTakeMore: false }), { isMesh: false, share: 0 }, 'a peer with a limit on its rate')
  assert.deepEqual(run(3, { options: LIVE }), { isMesh: false, share: 0 }, 'a live content')
})

test('while the origin is short of CPU, a fast transfer keeps its trees until a peer has fallen behind for long', () => {
  /** The step in which the trees change. One peer has 0.7 of the others' rate. */
  const lastStep = (cpuWaitMs: number, rate: number): number => {
    const tracker = trackerWith()
    const ids = join(tracker, 8)
    let step = 0
    while (outcomeOf(tracker) === '' && ++step < 100) {
      for (const id of ids)
        announce(tracker, id, step * STEP_MS, { haveBytes: step * STEP_BYTES * rate * (id === 'p7' ? 0.7 : 1) }, { cpuWaitMs })
    }
    return step
  }
  assert.equal(lastStep(15, 0.5), lastStep(1, 0.5) + 9)
  const behindBytes = 0.3 * lastStep(15, 1) * STEP_BYTES
  assert.ok(
    behindBytes > 32 * 2 ** 20 && behindBytes < 36 * 2 ** 20,
    'on quick links the peer must be further behind than its windows hold',
  )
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

test('once half of the peers are leaves, no further peer is made one', () => {
  const tracker = trackerWith({}, LIVE)
  for (const id of join(tracker, 20)) announce(tracker, id, 1000, { slowPeers: [id] })
  const leaves = [...tracker.forest().nodes.values()].filter((node) => !node.canPassOn)
  assert.equal(leaves.length, 10)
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

test('after a start on overloaded cores, slow peers are judged soon if the origin is still sending', () => {
  const stepsUntilMesh = (sentBytes: number): number => {
    const tracker = trackerWith()
    const ids = join(tracker, 12)
    announce(tracker, ids[0]!, 0, {}, { cpuWaitMs: 60, haveBytes: 2e12, sentBytes })
    let steps = 0
    for (let now = 0; !tracker.isMesh; steps++) now = progress(tracker, ids, now, 1, (id) => [1, 0.5, 0.2][ids.indexOf(id) % 3]!)
    return steps
  }
  assert.ok(stepsUntilMesh(1e12) * STEP_MS <= 3000)
  assert.ok(stepsUntilMesh(2e12) * STEP_MS >= 5000)
})
