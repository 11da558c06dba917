/** The limit that bound a mesh of eight receivers. Rates are in Mbit/s, down/up, and the content has 128 Mbit. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sampleMesh, type MeshShape } from '../testing/sample-mesh.ts'
import type { Evidence, Witness } from './evidence.ts'
import { judge } from './judge.ts'

const isThin = (host: number): boolean => [2, 5, 7].includes(host)
const isOld = (host: number): boolean => host % 2 === 1
const rackOf = (host: number): number => Math.ceil(host / 4)

const EVEN: MeshShape = { ms: () => 7000, weight: () => 1, busyMs: () => 6400, queueMs: () => 18 }
const STRAGGLER: MeshShape = {
  ms: (host) => (host === 3 ? 66_000 : 7500),
  weight: (from) => (from === 3 ? 0.05 : 1),
  busyMs: (_, to) => (to === 3 ? 64_000 : 6400),
  queueMs: (host) => (host === 3 ? 380 : 10),
}
const SOME_THIN: MeshShape = {
  ms: () => 9000,
  weight: (from) => (isThin(from) ? 2 : 20),
  busyMs: () => 8125,
  queueMs: (host) => (isThin(host) ? 50 : 15),
}
/** The origin's queue is in its modem. */
const THIN: MeshShape = {
  ms: () => 30_000,
  weight: (from) => (from === 0 ? 20 / 8 : 2 / 7),
  busyMs: () => 28_444,
  queueMs: (host) => (host === 0 ? 150 : 60),
}
const STRONG_ORIGIN: MeshShape = {
  ms: () => 7000,
  weight: (from) => (from === 0 ? 18 : 2 / 7),
  busyMs: () => 6400,
  queueMs: (host) => (host === 0 ? 0 : 110),
}
const GENERATIONS: MeshShape = {
  ms: (host) => (isOld(host) ? 13_500 : 4500),
  weight: (from) => (isOld(from) ? 1 : 4),
  busyMs: (_, to) => (isOld(to) ? 12_800 : 3200),
  queueMs: (host) => (isOld(host) ? 50 : 7),
}
const RACKS: MeshShape = {
  ms: () => 16_000,
  weight: (from, to) => (from === 0 ? 0.2 : rackOf(from) === rackOf(to) ? 0.7 / 3 : 0.1 / 4),
  busyMs: (from, to) => (rackOf(from) === rackOf(to) ? 5600 : 15_360),
  queueMs: (host) => (host === 0 ? 0 : 6),
  betweenMs: (from, to) => (from === 0 ? 65 : rackOf(from) === rackOf(to) ? 0 : 135),
}

function changed(evidence: Evidence, change: (one: Witness) => Partial<Witness> | false): Evidence {
  return { ...evidence, witnesses: evidence.witnesses.map((one) => ({ ...one, ...change(one) })) }
}

/** The shape, the cause with its member, and the sentence of the bound. */
const SHAPES: Record<string, [MeshShape, string, string]> = {
  'all 20/20': [EVEN, 'nothing', "It took 1.13 times the least that the origin's uplink of 20.0 Mbit/s allows."],
  'one member 2/2': [STRAGGLER, 'link h3', 'It took 1.03 times the least that the downlink of h3 (2.0 Mbit/s) allows.'],
  'three members 20/2': [SOME_THIN, 'nothing', 'It took 1.13 times the least that the sum of all uplinks (126 Mbit/s) allows.'],
  'all 20/2, and an origin of 20': [THIN, 'nothing', 'It took 1.06 times the least that the sum of all uplinks (36.0 Mbit/s) allows.'],
  'the same, with no queue at the origin': [
    { ...THIN, queueMs: (host) => (host === 0 ? 5 : 60) },
    'nothing',
    "It took 1.06 times the least that the links allow. The limit is the sum of all uplinks (36.0 Mbit/s) or the members' downlinks (4.5 Mbit/s each): the evidence cannot tell.",
  ],
  'all 20/2, and an origin of 200': [
    STRONG_ORIGIN,
    'nothing',
    "It took 1.13 times the least that the links allow. The limit is the sum of all uplinks (160 Mbit/s) or the members' downlinks (20.0 Mbit/s each): the evidence cannot tell.",
  ],
  'half 40/40, and half 10/10': [GENERATIONS, 'link h1', 'It took 1.07 times the least that the downlink of h1 (10.0 Mbit/s) allows.'],
  'two racks behind 10 each': [
    RACKS,
    'shared-link',
    'It took 1.22 times the least that the shared link to h5, h6, h7 and 1 more (9.6 Mbit/s) allows.',
  ],
  'an origin of 2': [
    { ms: () => 66_000, weight: () => 1, busyMs: (from) => (from === 0 ? 64_000 : 3000), queueMs: (host) => (host === 0 ? 80 : 1) },
    'uplink h0',
    "It took 1.03 times the least that the origin's uplink of 2.0 Mbit/s allows.",
  ],
}

for (const [name, [shape, expected, sentence]] of Object.entries(SHAPES)) {
  test(`with ${name}, the report has the expected cause and bound`, () => {
    const report = judge(sampleMesh(shape))
    assert.deepEqual([[report.cause, report.member].join(' ').trim(), report.bound?.sentence], [expected, sentence])
  })
}

const SEEMING_SITES: Record<string, MeshShape> = {
  'the queues within the groups are long too': {
    ...RACKS,
    queueMs: () => 30,
    betweenMs: (from, to) => (rackOf(from) === rackOf(to) ? 0 : 600),
  },
  "the members at the origin's site are just as slow": {
    ms: () => 16_000,
    weight: (from, to) => (from <= 4 === to <= 4 ? 1 : to <= 4 ? 0 : 1),
    busyMs: (from, to) => (from <= 4 === to <= 4 ? 5600 : 15_360),
    queueMs: () => 6,
    betweenMs: (from, to) => (from <= 4 === to <= 4 ? 0 : 135),
  },
}

for (const [name, shape] of Object.entries(SEEMING_SITES)) {
  test(`no shared link is blamed if ${name}`, () => assert.notEqual(judge(sampleMesh(shape)).cause, 'shared-link'))
}

test("a shared link is blamed if the members at the origin's site are done sooner", () => {
  const shape = SEEMING_SITES["the members at the origin's site are just as slow"]!
  assert.equal(judge(sampleMesh({ ...shape, ms: (host) => (host <= 4 ? 13_000 : 16_000) })).cause, 'shared-link')
})

test('a bound has its numbers as fields', () => {
  const { sentence: _, ...figures } = judge(sampleMesh(STRAGGLER)).bound!
  const limits = [{ kind: 'downlink', member: 'h3', bytesPerSec: 250_000 }]
  assert.deepEqual(figures, { limits, leastMs: 64_000, tookMs: 66_200, ratio: 1.03 })
})

test('when the uplinks are full, the verdict says so instead of giving the speed of one link', () => {
  const { sentence, advice } = judge(sampleMesh(THIN))
  assert.equal(sentence, 'Nothing held it back but the links: they were full.')
  assert.match(advice, /faster uplink than h0, or let multicast/)
})

const even = sampleMesh(EVEN)
const { endedAt: _, ...running } = even.delivery!

const UNBOUND: Record<string, Evidence> = {
  'links that were mostly idle': sampleMesh({ ...EVEN, busyMs: () => 2000 }),
  'links that were busy without a queue': sampleMesh({ ...EVEN, queueMs: () => 0.1 }),
  'long paths that were busy with a short queue': changed(even, ({ links }) => ({
    links: links.map((link) => ({ ...link, tcp: { ...link.tcp!, minRttMs: 200, rttMs: 210 } })),
  })),
  'an origin that repeated much while the uplinks of the members had room': sampleMesh({
    ...THIN,
    weight: (from) => (from === 0 ? 2 : 1),
    busyMs: (from) => (from === 0 ? 28_444 : 12_000),
  }),
  'a queue between the machines that fits no two sites': sampleMesh({ ...EVEN, betweenMs: (from, to) => (from + to === 9 ? 300 : 0) }),
  "no figures of the kernel's": changed(even, ({ links }) => ({ links: links.map(({ tcp: _tcp, ...link }) => link) })),
  'a busy core': changed(even, () => ({ cpu: { runMs: 6500, queuedMs: 0, throttledMs: 0 } })),
  'a slow disk': changed(even, () => ({ diskMs: 6500 })),
  'a slow source': changed(even, ({ name }) => name === 'h0' && { source: { bytes: 16e6, readMs: 6900, openMs: 10, waitMs: 6800 } }),
  'a rate limit': changed(even, () => ({ limits: [{ kind: 'delivery', bytesPerSec: 2.5e6, ms: 6400 }] })),
  'bytes that came by multicast': changed(even, ({ name }) => name === 'h2' && { multicastBytes: 4e6 }),
  'a delivery that still runs': { ...even, delivery: running },
  'a transfer of less than a second': sampleMesh({ ...EVEN, ms: () => 700, busyMs: () => 640 }),
}

for (const [name, evidence] of Object.entries(UNBOUND)) {
  test(`with ${name}, the report has no bound`, () => assert.equal(judge(evidence).bound, undefined))
}
