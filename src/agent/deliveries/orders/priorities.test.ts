/** The nodes that an order's priority reaches, and how the members that yield are found. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test, { type TestContext } from 'node:test'
import { passUntil } from '../../../system/testing/test-time.ts'
import { Bed, KIB, URL_A } from './testing/test-bed.ts'

/** No transfer of this cluster ever ends. */
async function heldBed(t: TestContext, names: string[]): Promise<Bed> {
  const bed = await Bed.open(t, names)
  bed.cluster.source(URL_A, randomBytes(8 * KIB))
  bed.cluster.pieceGate = (_node, piece) => (piece === 0 ? Promise.resolve() : new Promise(() => undefined))
  return bed
}

async function assertPriorities(bed: Bed, expected: Record<string, string>): Promise<void> {
  const names = Object.keys(expected)
  await passUntil(bed.clock, () => names.every((name) => bed.node(name).priorities.size > 0))
  assert.deepEqual(Object.fromEntries(names.map((name) => [name, bed.node(name).namedPriorities])), expected)
}

function startYielding(bed: Bed, name: string, swarmId: string, bytesPerSec: number): void {
  const idle = { name: 'a', haveBytes: 0, sentBytesPerSec: 0, receivedBytesPerSec: 0 }
  bed.node(name).swarms = [{ swarmId, ...idle, yielding: { to: 'traffic', bytesPerSec } }]
}

test("a standing order's priority reaches its reader, a receiver that restarts, and a latecomer after a failover", async (t) => {
  const bed = await heldBed(t, ['seed1', 'web1', 'web2'])
  await bed.start('ci')
  await bed.of('ci').send({ source: URL_A, selector: 'role=web', standing: true, priority: 'low', id: 'd1' })
  await assertPriorities(bed, { seed1: 'low', web1: 'low' })
  bed.kill('ci')
  assert.equal((await bed.shown('web2', 'd1', ({ driver }) => driver !== undefined)).priority, 'low')
  bed.crash('web1')
  for (const name of ['web1', 'web3']) await bed.start(name, { role: 'web' })
  await assertPriorities(bed, { web1: 'low', web3: 'low' })
})

for (const [title, option, order, expected] of [
  ["without a priority, a receiver's option applies there", 'normal', {}, { n1: 'normal', n2: 'low', n3: 'normal' }],
  ["without a priority, the sender's option travels with the order", 'high', {}, { n1: 'high', n2: 'high', n3: 'high' }],
  ['a given priority overrides all options', 'low', { priority: 'normal' }, { n1: 'normal', n2: 'normal', n3: 'normal' }],
] as const) {
  test(title, async (t) => {
    const bed = await heldBed(t, ['n1', 'n2', 'n3'])
    bed.node('n1').defaultPriority = option
    bed.node('n2').defaultPriority = 'low'
    await bed.of('n1').send({ source: await bed.file('a', randomBytes(8 * KIB)), selector: 'all', ...order })
    await assertPriorities(bed, expected)
  })
}

test('when one of many receivers yields, it is found, and every node shows it until it stops yielding', async (t) => {
  const bed = await heldBed(t, ['s', ...Array.from({ length: 9 }, (_, at) => `n${at}`)])
  const { id } = await bed.of('s').send({ source: await bed.file('a', randomBytes(8 * KIB)), selector: 'all' })
  startYielding(bed, 'n8', bed.of('s').swarmOf(id)!, 5000)
  startYielding(bed, 'n0', 'another swarm', 9000)
  const { yielding } = await bed.shown('n1', id, (info) => info.yielding !== undefined)
  assert.deepEqual(yielding, [{ member: 'n8', to: 'traffic', bytesPerSec: 5000 }])
  bed.node('n8').swarms = []
  await bed.shown('n1', id, (info) => info.yielding === undefined)
})

test('a get has its priority until it ends, and tells when its provider yields', async (t) => {
  const bed = await heldBed(t, ['seed1', 'n1'])
  const get = bed.of('n1').get({ source: URL_A, priority: 'low' })
  await assertPriorities(bed, { n1: 'low' })
  startYielding(bed, 'seed1', [...bed.node('n1').priorities][0]!.swarmId, 5000)
  await passUntil(bed.clock, () => get.info().yielding?.[0]?.member === 'seed1')
  get.cancel('it is not wanted')
  await assert.rejects(get.done)
  assert.deepEqual([get.info().priority, get.info().yielding, bed.node('n1').namedPriorities], ['low', undefined, ''])
})
