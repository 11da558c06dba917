/** The subject that a name means, the members that are asked, and the transfers that count. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { DeliveryInfo } from '../../deliveries/orders/delivery-info.ts'
import type { Member } from '../../cluster/membership/member.ts'
import { gather, type WhySources } from './gathering.ts'
import { MS, sampleDelivery, sampleLink, sampleMember, sampleWitness, SWARM } from './testing/sample-evidence.ts'
import { factsAnswer } from './why-calls.ts'

const measured: WhySources['ask'] = (name) => Promise.resolve(factsAnswer.parse({ transfers: [sampleWitness(name)] }))

function sourcesOf(deliveries: readonly DeliveryInfo[], ask: WhySources['ask'] = measured): WhySources {
  const names = new Set(['s', 'idle', ...deliveries.flatMap(({ members }) => members.map(({ name }) => name))])
  return {
    agent: { name: 'a', version: '0' },
    clock: new ManualClock(),
    members: () => [...names].map((name) => ({ name, address: '10.0.0.1', swarmPort: 1, status: 'alive', tags: {} }) as Member),
    index: () => Promise.resolve(deliveries.map(({ id }, orderStamp) => ({ id, orderStamp, stamp: 0, isRunning: false }))),
    delivery: (id) => Promise.resolve(deliveries.find((delivery) => delivery.id === id)),
    ask,
  }
}

test('a subject is an id, a member, a name or an image, and by default the last delivery', async () => {
  const pull = { id: 'pull-1', name: 'docker.io/library/nginx:1', source: `docker.io/library/nginx@sha256:${SWARM}`, dest: '' }
  const last = { id: 'd-2', name: 'b', members: [sampleMember('c')] }
  const sources = sourcesOf([sampleDelivery(pull), sampleDelivery(), sampleDelivery(last)])
  const found = async (subject?: string, kind?: 'delivery'): Promise<string> =>
    Object.values((await gather(sources, { subject, kind })).subject).join(' ')
  assert.equal(await found(), 'delivery b d-2')
  assert.equal(await found('d-1'), 'delivery big.iso d-1')
  assert.equal(await found('big.iso'), 'delivery big.iso d-1')
  assert.equal(await found('b'), 'member b d-1')
  assert.equal(await found('b', 'delivery'), 'delivery b d-2')
  assert.equal(await found('s'), 'member s d-2')
  assert.equal(await found('nginx:1'), 'image nginx:1 pull-1')
  assert.equal(await found('redis'), 'image redis')
})

test('a subject that nobody knows is an error that says so', async () => {
  const sources = sourcesOf([sampleDelivery()], () => Promise.resolve({ transfers: [] }))
  for (const subject of ['redis', 'No Name!'])
    await assert.rejects(gather(sources, { subject }), { message: `There is no delivery, member or image called ${subject}.` })
  await assert.rejects(gather(sources, { subject: 'idle' }), /no delivery to or from idle/)
  await assert.rejects(gather(sourcesOf([]), {}), /no delivery yet/)
})

test('of 5,000 members fewer than 100 are asked: the slowest, its suppliers and the origin among them', async () => {
  const members = Array.from({ length: 5000 }, (_, at) => sampleMember(`n${at}`, { durationMs: at === 777 ? 9 * MS : MS }))
  const asked: string[] = []
  const sources = sourcesOf([sampleDelivery({ members })], (name, { swarms }) => {
    asked.push(name)
    // The origin is a seed that has read the source, and knows only the swarm.
    if (name === 's' && swarms === undefined) return Promise.resolve({ transfers: [] })
    const links = Array.from({ length: 32 }, (_, at) =>
      sampleLink(name === 'n777' ? `n${4000 + at}` : `n${(asked.length * 32 + at) % 4000}`),
    )
    return Promise.resolve({ transfers: [sampleWitness(name, { links, receivingMs: name === 'n777' ? 9 * MS : MS })] })
  })
  const { witnesses, unasked, gaps } = await gather(sources, {})
  assert.ok(asked.length < 100 && unasked > 4900, `${asked.length} asked`)
  for (const name of ['n777', 'n4031', 's'])
    assert.ok(
      witnesses.some((witness) => witness.name === name),
      name,
    )
  assert.deepEqual(gaps, [])
})

test('members without measurements are gaps, each with its reason', async () => {
  const answers = { a: 'silent', b: 'silent', c: { transfers: [] } } as const
  const { gaps } = await gather(
    sourcesOf([sampleDelivery()], (name) => Promise.resolve(answers[name as 'a'])),
    {},
  )
  assert.deepEqual(
    gaps.map(({ member, reason }) => `${member} ${reason}`),
    ['a silent', 'b silent', 'c no-record'],
  )
})

test('of several transfers of one content, the one at the time of the delivery counts, also by a clock that is off', async () => {
  for (const skewMs of [0, 60_000]) {
    const begins = [0, 1e6, 2e6].map((at) => at + skewMs)
    const sources = sourcesOf([sampleDelivery({ createdAt: 1e6, endedAt: 1e6 + MS })], (name) =>
      Promise.resolve({ transfers: begins.map((begunAt) => sampleWitness(name, { begunAt })) }),
    )
    assert.deepEqual(
      (await gather(sources, {})).witnesses.map(({ begunAt }) => begunAt - skewMs),
      [1e6, 1e6, 1e6, 1e6],
    )
  }
})

test('a member that had the content already is not judged by its earlier transfer', async () => {
  const members = [sampleMember('c', { receivedBytes: 0, durationMs: 20 })]
  const { witnesses } = await gather(sourcesOf([sampleDelivery({ members, createdAt: 1e6, endedAt: 1e6 + 30 })]), {})
  assert.ok(witnesses.every(({ name }) => name !== 'c'))
})

test('an image is judged by its slowest blob', async () => {
  const other = { swarmId: 'cd'.repeat(32), contentId: 'cd'.repeat(32), receivingMs: 5 }
  const sources = sourcesOf([sampleDelivery()], (name) => Promise.resolve({ transfers: [sampleWitness(name, other), sampleWitness(name)] }))
  const { witnesses, blobs } = await gather(sources, { subject: 'redis' })
  assert.deepEqual([blobs, [...new Set(witnesses.map(({ swarmId }) => swarmId))]], [2, [SWARM]])
})
