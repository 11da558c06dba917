/** One id that is given at several nodes in the same instant. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { isPolycastError } from '../../../../system/errors.ts'
import { pass } from '../../../../system/testing/test-time.ts'
import type { SendOrder } from '../order-requests.ts'
import { Bed, KIB } from '../testing/test-bed.ts'

const SEEDS = ['seed1', 'seed2', 'seed3']

async function open(t: TestContext): Promise<{ bed: Bed; order: SendOrder }> {
  const bed = await Bed.open(t, [...SEEDS, 'n1', 'n2', 'r'])
  return { bed, order: { source: await bed.file('f', randomBytes(KIB)), selector: 'name=r', id: 'job' } }
}

/** Gives the order at all these nodes, and returns the origin that each of them names. */
async function originsOf(bed: Bed, order: SendOrder, names: readonly string[]): Promise<unknown[]> {
  const give = (name: string): Promise<unknown> =>
    bed
      .of(name)
      .send(order)
      .then(
        () => name,
        (error: unknown) => (isPolycastError(error, 'delivery-moved') ? error.params['driver'] : error),
      )
  return bed.awaited(Promise.all(names.map(give)))
}

async function lockAs(bed: Bed, name: string): Promise<void> {
  for (const seed of SEEDS) await bed.node(name).call(bed.node(seed).address, 'delivery.lock', { id: 'job' }, { timeoutMs: 1000 })
}

test('three nodes run it once, and each shows the result', async (t) => {
  const { bed, order } = await open(t)
  const names = ['n1', 'seed2', 'n2']
  const origins = await originsOf(bed, order, names)
  assert.equal(new Set(origins).size, 1, String(origins))
  for (const name of names) await bed.shown(name, 'job', ({ state }) => state === 'done')
  assert.equal(bed.node('r').outputs, 1)
})

test('two nodes run it once if they share a single replica', async (t) => {
  const { bed, order } = await open(t)
  for (const [a, b] of [['n1', 'seed1'] as const, ['n2', 'seed3'] as const])
    bed.cluster.cuts.add(`${bed.node(a).address} ${bed.node(b).address}`)
  assert.equal(new Set(await originsOf(bed, order, ['n1', 'n2'])).size, 1)
})

test('the lock of a node that has died holds nobody back', async (t) => {
  const { bed, order } = await open(t)
  await lockAs(bed, 'n1')
  bed.kill('n1')
  assert.equal((await bed.send('n2', order)).state, 'done')
})

test('the lock of a node that never records its order expires', async (t) => {
  const { bed, order } = await open(t)
  await lockAs(bed, 'n1')
  const given = bed.send('n2', order)
  await pass(bed.clock, 1_000)
  assert.equal(bed.of('n2').find('job'), undefined)
  assert.equal((await bed.awaited(given)).state, 'done')
})

test('in a partition each side runs it, and no member carries it out twice', async (t) => {
  const { bed, order } = await open(t)
  bed.cluster.part('n1', 'seed1')
  assert.deepEqual(await originsOf(bed, { ...order, timeoutMs: 60_000 }, ['n1', 'n2']), ['n1', 'n2'])
  bed.cluster.part()
  await bed.awaited(Promise.all(['n1', 'n2'].flatMap((name) => bed.of(name).find('job')?.ended ?? [])))
  assert.equal(bed.node('r').outputs, 1)
})
