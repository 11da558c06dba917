/** In a secured cluster, nobody ends or undoes an order with more rights than their own. */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { gate, passUntil } from '../../../system/testing/test-time.ts'
import type { OrderSigner } from '../../security/access/api-access.ts'
import type { DeliveryInfo } from './delivery-info.ts'
import { secured, WEB_AND_DB } from './testing/secured-bed.ts'
import { failsWith } from './testing/test-bed.ts'

const NODES = { ...WEB_AND_DB, seed1: { role: 'seed' }, seed2: { role: 'seed' }, seed3: { role: 'seed' } }
const WIDE = { name: 'ci', role: 'deliver' } as const
const NARROW = { ...WIDE, to: 'role=web' }

/** The wide token's order v1 stands. A newer one is given at `origin`, which dies while web1 fetches it. Returns the state of v1. */
async function replace(
  t: TestContext,
  origin: string,
  token: typeof WIDE | undefined,
  isRestarted: boolean,
): Promise<DeliveryInfo['state']> {
  const { bed, signer, open } = await secured(t, NODES)
  open.add('web1')
  const order = async (node: string, id: string, by: OrderSigner | undefined): Promise<unknown> => {
    const url = `http://files.example/${id}`
    bed.cluster.source(url, Buffer.from(id))
    return bed.of(node).send({ source: url, id, selector: 'name=web1', dest: 'app', standing: true }, false, 0, by)
  }
  await order('seed2', 'v1', signer(WIDE))
  await bed.shown('seed2', 'v1', ({ state }) => state === 'standing')
  const [fetching, letFetch] = gate()
  bed.cluster.pieceGate = (node) => (node === 'web1' ? fetching : Promise.resolve())
  // A plain member learns of the older order only while a seed takes the orders of members.
  if (token === undefined) open.add('seed2')
  await order(origin, 'v2', token && signer(token))
  open.delete('seed2')
  await bed.shown('seed2', 'v2', ({ contentId }) => contentId !== undefined)
  if (isRestarted) bed.crash(origin)
  else bed.kill(origin)
  letFetch()
  if (isRestarted) await bed.start(origin, NODES[origin as keyof typeof NODES])
  const older = (): DeliveryInfo => bed.of('seed2').find('v1')!.info()
  const isRefused = (): boolean =>
    [...bed.services.keys()].some((name) => /could not be ended/.test(bed.of(name).find('v2')?.info().notice ?? ''))
  await passUntil(bed.clock, () => older().state !== 'standing' || isRefused())
  return older().state
}

for (const [event, isRestarted] of [
  ['a restart', true],
  ['a failover', false],
] as const) {
  test(`after ${event} a token replaces only the standing orders of its own holder`, async (t) => {
    assert.equal(await replace(t, 'seed1', NARROW, isRestarted), 'standing')
    assert.equal(await replace(t, 'seed1', WIDE, isRestarted), 'cancelled')
  })
}

test("when a seed takes over a plain member's order, that order still cannot end somebody else's standing order", async (t) => {
  assert.equal(await replace(t, 'db1', undefined, false), 'standing')
})

test('an undo spreads a release to further members only for the holder that has ordered it', async (t) => {
  const { bed, signer } = await secured(t, NODES)
  const release = async (id: string, selector: string, by: OrderSigner): Promise<void> => {
    const order = { source: await bed.file(id, Buffer.from(id)), id, name: 'app', selector, release: true }
    await bed.awaited((await bed.of('seed1').send(order, false, 0, by)).ended)
  }
  await release('secret', 'name=db1,name=web1', signer(WIDE))
  await release('own', 'name=web1', signer(NARROW))
  await release('v1', 'role=web', signer(NARROW))
  const undo = (node: string, toRelease: string): Promise<unknown> =>
    bed.awaited(bed.of(node).orders.undo('app', { selector: 'role=web', toRelease }, signer(NARROW)))
  for (const node of ['seed1', 'web2']) await assert.rejects(undo(node, 'secret'), failsWith('token-limited'), node)
  await undo('web2', 'own')
})

test('an undo at a plain member is refused before it begins, unless the members accept its orders', async (t) => {
  const { bed, open } = await secured(t, NODES)
  for (const id of ['v1', 'v2'])
    await bed.send('seed1', {
      source: await bed.file(id, Buffer.from(id)),
      id,
      name: 'app',
      selector: 'role=web',
      release: true,
      batch: '1',
    })
  const member = bed.of('web1')
  await assert.rejects(bed.awaited(member.orders.undo('v2', {})), { code: 'order-refused', message: /web1 is not a seed/ })
  assert.deepEqual(member.list(), [])
  open.add('web2')
  const undo = await bed.awaited(member.orders.undo('v2', {}))
  await bed.awaited(undo.ended)
  assert.equal(undo.info().state, 'done')
})

test('if a token may not deliver to the ordering node, the refusal tells how to leave that out', async (t) => {
  const { bed, signer } = await secured(t, { seed1: { role: 'seed' }, web1: { role: 'web' } })
  const order = { source: await bed.file('f', Buffer.from('f')), selector: 'all', dest: 'app/f' }
  const send = (more: object, token: typeof WIDE) => bed.of('seed1').orders.send({ ...order, ...more }, false, 0, signer(token))
  await assert.rejects(send({}, NARROW), { code: 'order-refused', advice: /--no-here/ })
  assert.equal((await send({ here: false }, NARROW)).info().leftOut, 'seed1')
  assert.equal((await send({}, WIDE)).info().members.length, 2)
})
