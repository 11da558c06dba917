import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../lib/random.ts'
import type { AnnounceMessage, PlanMessage } from '../frames.ts'
import { outboundAddress } from '../../lib/outbound-address.ts'
import type { TrackerInput, TrackerOptions } from './tracker-types.ts'
import { SwarmTracker } from './tracker.ts'

const RUN_BYTES = 1000
const COMPLETE = { haveBytes: 1e9, isComplete: true }

/** A tracker and its last plans. An id such as `a.0` is a machine of the outbound site `a`. */
class Swarm {
  readonly tracker: SwarmTracker
  readonly plans: Map<string, PlanMessage> = new Map()
  now = 0

  constructor(ids: string, options: Partial<TrackerOptions> = {}) {
    const origin = { originId: 'origin', originAddress: 'origin:1', originZone: '' }
    this.tracker = new SwarmTracker({ ...origin, runChunks: 1, runBytes: RUN_BYTES, random: new Random(1), canMesh: true, ...options })
    for (const id of ids.split(' ')) this.announce(id)
  }

  announce(id: string, what: Partial<AnnounceMessage> = {}): void {
    const place = id.includes('.') ? { address: outboundAddress(id), zone: id.split('.')[0]! } : { address: `${id}:1`, zone: '' }
    const progress = { haveBytes: 0, isComplete: false, lateStripes: [], slowPeers: [], lostPeers: [] }
    this.handle({ type: 'announce', from: id, message: { type: 'announce', ...place, ...progress, ...what } })
  }

  handle(input: TrackerInput): void {
    this.tracker.handle(input, this.now)
    for (const { to, message } of this.tracker.drain()) this.plans.set(to, message)
  }

  /** The parents of each of these peers, as `stripe 0,stripe 1`. */
  parents(...ids: string[]): string[] {
    return ids.map((id) => this.plans.get(id)!).map(({ parents, peers }) => parents.map((index) => peers[index]?.id).join())
  }
}

test('a site gets each stripe once from outside, and no machine sends more than one copy', () => {
  const ids = Array.from({ length: 60 }, (_, machine) => `a.${machine}`)
  const swarm = new Swarm(ids.join(' '))
  const parents = swarm.parents(...ids).flatMap((text) => text.split(','))
  assert.equal(parents.filter((id) => id === 'origin').length, 2)
  for (const id of ids) assert.ok(parents.filter((parent) => parent === id).length <= 2)
})

test('under random events no plan names an outbound peer of another site, and every stripe reaches every machine', () => {
  const random = new Random('events')
  const ids = ['p', 'q', 'r', ...['a', 'b'].flatMap((site) => Array.from({ length: 12 }, (_, machine) => `${site}.${machine}`))]
  for (let round = 0; round < 12; round++) {
    const swarm = new Swarm(ids.join(' '))
    for (let step = 0; step < 200; step++) {
      swarm.now += 100
      const [id, other] = [random.pick(ids), random.pick(ids)]
      const what = random.pick([{}, {}, { lostPeers: [other] }, { slowPeers: [id] }, { slowPeers: ids }, { lateStripes: [0, 7] }, COMPLETE])
      if (random.below(6) === 0) swarm.handle({ type: 'gone', id })
      else swarm.announce(id, { haveBytes: random.below(100 * RUN_BYTES), ...what })
      const lacking = new Set(swarm.tracker.peers().flatMap((peer) => (peer.zone === '' || peer.isComplete ? [] : peer.id)))
      const present = new Set(['origin', ...swarm.tracker.peers().map((peer) => peer.id)])
      for (const [to, { peers }] of swarm.plans)
        for (const peer of peers) assert.ok(!peer.id.includes('.') || peer.id[0] === to[0], `${to} was told of ${peer.id}`)
      for (const stripe of [0, 1]) {
        for (let at of lacking) {
          if (swarm.plans.get(at)!.mesh !== undefined) {
            assert.ok(present.has(swarm.plans.get(at)!.peers[0]!.id), `the supplier of ${at} is gone`)
            continue
          }
          for (let hops = 0; lacking.has(at); hops++) {
            assert.ok(hops < ids.length, `a circle at ${at}`)
            at = swarm.parents(at)[0]!.split(',')[stripe]!
          }
          assert.ok(present.has(at), `a stripe begins at '${at}'`)
        }
      }
    }
  }
})

test('suppliers that join after the sites take over their share, and the sites of a lost one go to the others', () => {
  const sites = Array.from({ length: 31 }, (_, site) => `s${site}.0`)
  const swarm = new Swarm(`${sites.join(' ')} p q`)
  const sitesOf = (id: string): number => swarm.parents(...sites).filter((text) => text === `${id},${id}`).length
  for (const id of ['origin', 'p', 'q']) assert.ok(sitesOf(id) >= 7, `${id} has ${sitesOf(id)}`)
  swarm.handle({ type: 'gone', id: 'p' })
  assert.deepEqual([sitesOf('origin'), sitesOf('q')], [15, 16])
})

test('a site never gets a supplier again that it has lost, or that has been accused', () => {
  const swarm = new Swarm('p q a.0')
  swarm.announce('a.0', { lostPeers: ['p'] })
  assert.deepEqual(swarm.parents('a.0'), ['q,q'])
  swarm.handle({ type: 'accused', from: 'a.0', id: 'q' })
  swarm.announce('q')
  assert.deepEqual(swarm.parents('a.0'), ['origin,origin'])
})

test('a site with a slow supplier moves to another, while a site with a fast supplier stays', () => {
  const swarm = new Swarm('p q a.0 b.0 c.0')
  assert.deepEqual(swarm.parents('a.0', 'b.0', 'c.0'), ['p,p', 'q,q', 'origin,origin'])
  for (const id of ['p', 'q']) swarm.announce(id, COMPLETE)
  swarm.now = 2000
  swarm.announce('b.0', { haveBytes: 200 * RUN_BYTES })
  swarm.announce('a.0', { haveBytes: 10 * RUN_BYTES })
  assert.deepEqual(swarm.parents('a.0', 'b.0'), ['q,q', 'q,q'])
})

test('an outbound origin supplies its own site, and others only until an ordinary peer is there', () => {
  const swarm = new Swarm('a.0 b.0 c.0', { originAddress: outboundAddress('origin'), originZone: 'a' })
  assert.deepEqual(swarm.parents('b.0'), ['origin,origin'])
  for (const id of ['p', 'd.0']) swarm.announce(id)
  assert.deepEqual(swarm.parents('a.0', 'b.0', 'c.0', 'd.0'), ['origin,origin', 'p,p', 'p,p', 'p,p'])
})

test('a machine that finds the whole content on its disk replaces the supplier', () => {
  const swarm = new Swarm('a.0 a.1 a.2')
  swarm.announce('a.2', COMPLETE)
  assert.doesNotMatch(swarm.parents('a.0', 'a.1').join(), /origin/)
})

test('each site is judged by itself: one slow machine becomes a leaf, and several make a mesh around the supplier', () => {
  const [a, b] = ['a', 'b'].map((site) => Array.from({ length: 8 }, (_, machine) => `${site}.${machine}`)) as [string[], string[]]
  const swarm = new Swarm(['p', 'q', ...a, ...b].join(' '))
  for (let step = 1; step <= 7; step++, swarm.now += 200)
    for (const id of [...a, ...b]) swarm.announce(id, { haveBytes: step * (/a.2|b.[246]/.test(id) ? 5 : 50) * RUN_BYTES })
  assert.doesNotMatch(swarm.parents(...a).join(), /a\.2/)
  assert.deepEqual([swarm.tracker.isMesh, swarm.plans.get('a.0')!.mesh], [false, undefined])
  const outside = (): string[] =>
    b.map((id) => swarm.plans.get(id)!).map(({ mesh, peers }) => mesh!.remote.map((at) => peers[at]!.id).join())
  assert.deepEqual(new Set(outside()), new Set(['q,origin']))
  assert.deepEqual(new Set(swarm.parents(...b)), new Set(['']))
  swarm.handle({ type: 'gone', id: 'q' })
  assert.deepEqual(new Set(outside()), new Set(['origin,p']))
})

test('in a site of 1,000 a machine that comes or goes changes few plans, and progress changes none', () => {
  const swarm = new Swarm('a.0')
  const plansAfter = (event: () => void): number => {
    swarm.plans.clear()
    event()
    return swarm.plans.size
  }
  for (let at = 1; at < 1000; at++) assert.ok(plansAfter(() => swarm.announce(`a.${at}`)) <= 4)
  for (let at = 0; at < 1000; at++) assert.ok(plansAfter(() => swarm.announce(`a.${at}`, { haveBytes: RUN_BYTES })) === 0)
  for (let at = 0; at < 100; at++) assert.ok(plansAfter(() => swarm.handle({ type: 'gone', id: `a.${at}` })) <= 6)
})

test('a machine that joins with the whole content replaces the supplier, unless it sends too little', () => {
  const swarm = new Swarm('a.0')
  swarm.announce('a.1', COMPLETE)
  swarm.announce('a.0')
  assert.deepEqual(swarm.parents('a.0'), ['a.1,a.1'])
  for (swarm.now of [200, 3000]) swarm.announce('a.0', { haveBytes: RUN_BYTES })
  const { mesh, peers } = swarm.plans.get('a.0')!
  assert.deepEqual([mesh?.remote, peers[0]!.id], [[0], 'origin'])
})

test('machines that cannot reach each other are each supplied from outside', () => {
  const ids = ['a.0', 'a.1', 'a.2', 'a.3', 'a.4']
  const swarm = new Swarm(ids.join(' '))
  for (const id of ids) swarm.announce(id, { lostPeers: ['a.0', 'a.1'].filter((root) => root !== id) })
  assert.deepEqual(new Set(swarm.parents(...ids)), new Set(['origin,origin']))
})

test('machines that have lost both roots share the line again once the roots are gone', () => {
  const swarm = new Swarm('a.0 a.1 a.2 a.3')
  for (const id of ['a.2', 'a.3']) swarm.announce(id, { lostPeers: ['a.0', 'a.1'] })
  for (const id of ['a.0', 'a.1']) swarm.handle({ type: 'gone', id })
  assert.deepEqual(swarm.parents('a.2', 'a.3'), ['origin,a.3', 'a.2,origin'])
})

test('the trees stay while the bytes given to sites explain a lag, and become a mesh beyond that', () => {
  for (const [siteRuns, isMesh] of [[1000, false] as const, [10, true] as const]) {
    const swarm = new Swarm('p q r s t u a.0')
    swarm.announce('a.0', { haveBytes: siteRuns * RUN_BYTES })
    for (let step = 1; step <= 8; step++, swarm.now += 200)
      for (const id of 'pqrstu') swarm.announce(id, { haveBytes: step * (id < 's' ? 100 : 10) * RUN_BYTES })
    assert.equal(swarm.tracker.isMesh, isMesh)
    assert.equal(swarm.plans.get('a.0')!.mesh, undefined)
  }
})
