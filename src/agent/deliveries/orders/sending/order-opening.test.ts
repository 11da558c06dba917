/** An order whose source is slow to answer is a delivery like any other, on the fake cluster. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { TestApi } from '../../../api/http/testing/test-api.ts'
import { fail } from '../../../../system/errors.ts'
import { gate, pass, until } from '../../../../system/testing/test-time.ts'
import type { DeliveryInfo } from '../delivery-info.ts'
import { Bed, failsWith, KIB, receiptOf, URL_A } from '../testing/test-bed.ts'
import type { SendOrder } from '../order-requests.ts'

const ORDER = { source: URL_A, selector: 'role=web', id: 'd1' }
const BYTES = randomBytes(4 * KIB)
const hasEnded = ({ endedAt }: DeliveryInfo): boolean => endedAt !== undefined

/** `ci` has recorded an order whose source waits for `answer`. */
async function recorded(t: TestContext, order: Partial<SendOrder> = {}) {
  const bed = await Bed.open(t, ['seed1', 'seed2', 'web1'])
  await bed.start('ci')
  const [answers, answer] = gate()
  const source = Object.assign(bed.cluster.source(URL_A, BYTES), { answers })
  const delivery = await bed.awaited(bed.of('ci').send({ ...ORDER, ...order }))
  return { bed, source, answer, delivery }
}

test('it is listed at every node, is joined by its id, and is delivered when the source answers', async (t) => {
  const { bed, source, answer, delivery } = await recorded(t)
  const [listed] = await bed.of('web1').cluster.list()
  assert.deepEqual(
    [listed?.id, listed?.state, listed?.name, listed?.notice],
    ['d1', 'running', 'a.bin', 'Waiting for the source to answer.'],
  )
  assert.equal(await bed.of('ci').send(ORDER), delivery)
  assert.equal((await bed.of('seed2').orders.findSame(ORDER))?.origin, 'ci')
  answer()
  await delivery.ended
  assert.deepEqual([delivery.info().state, delivery.info().notice, source.fetches], ['done', undefined, 1])
  assert.deepEqual(await bed.delivered('web1', 'a.bin'), BYTES)
})

test('its timeout fires, also that of a dry run and a very short one', async (t) => {
  for (const order of [{ timeoutMs: 60_000 }, { timeoutMs: 200 }, { timeoutMs: 60_000, dryRun: true }]) {
    const { bed, delivery } = await recorded(t, order)
    await bed.awaited(delivery.ended)
    assert.equal(receiptOf(delivery.info(), 'web1').error?.code, 'delivery-timeout')
  }
})

test('it is cancelled at any node, and a late answer delivers nothing', async (t) => {
  const { bed, answer } = await recorded(t)
  assert.equal((await bed.awaited(bed.of('web1').cluster.command('d1', 'cancel'))).state, 'cancelled')
  answer()
  await pass(bed.clock, 60_000)
  assert.deepEqual(
    bed.cluster.calls.filter((call) => call.endsWith('delivery.offer')),
    [],
  )
})

test('a late failure of the source fails the delivery, and a quick one leaves none behind', async (t) => {
  const { bed, source, answer, delivery } = await recorded(t)
  source.failure = fail('source-not-found', { url: URL_A, status: 404 })
  answer()
  await bed.awaited(delivery.ended)
  assert.deepEqual([delivery.info().state, delivery.info().error?.code], ['failed', 'source-not-found'])
  await assert.rejects(bed.of('ci').send({ ...ORDER, id: 'd2' }), failsWith('source-not-found'))
  assert.equal(bed.of('ci').find('d2'), undefined)
})

for (const loss of ['restart', 'failover']) {
  test(`it survives a ${loss}`, async (t) => {
    const { bed, answer } = await recorded(t)
    if (loss === 'failover') bed.kill('ci')
    else {
      bed.crash('ci')
      await bed.start('ci')
    }
    await pass(bed.clock, 5_000)
    answer()
    assert.equal((await bed.shown('web1', 'd1', hasEnded)).state, 'done')
    assert.deepEqual(await bed.delivered('web1', 'a.bin'), BYTES)
  })
}

test('a standby does not read a source without the headers of its order', async (t) => {
  const { bed, answer } = await recorded(t, { headers: { authorization: 'secret' } })
  bed.kill('ci')
  answer()
  assert.match(receiptOf(await bed.shown('web1', 'd1', hasEnded), 'web1').error?.message ?? '', /headers/)
})

test('a standing order for an empty group replaces the older one only once its source has answered', async (t) => {
  const standing = { selector: 'role=none', dest: 'f', standing: true }
  const { bed, answer } = await recorded(t, standing)
  assert.equal((await bed.of('ci').cluster.show('d1')).state, 'running')
  const [answers, answerNewer] = gate()
  bed.cluster.source(`${URL_A}2`, BYTES).answers = answers
  answer()
  await bed.awaited(bed.of('ci').send({ source: `${URL_A}2`, id: 'd2', ...standing }))
  await pass(bed.clock, 60_000)
  await bed.shown('ci', 'd1', ({ state }) => state === 'standing')
  answerNewer()
  await bed.shown('ci', 'd1', ({ state }) => state === 'cancelled')
  assert.equal((await bed.of('ci').cluster.show('d2')).state, 'standing')
})

test('the same order at a second node, given before the first has recorded it, joins the first', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2', 'n3'])
  const { bed } = api
  const [answers, answer] = gate()
  bed.cluster.source(URL_A, BYTES).answers = answers
  const order = { ...ORDER, selector: 'name=n3' }
  const first = bed.of('n2').send(order)
  await until(() => bed.node('n2').publishes === 1)
  await pass(bed.clock, 1_000)
  const second = api.ask('POST', '/v1/deliveries?reply=end', { body: order })
  await until(() => bed.node('n1').publishes === 1)
  await pass(bed.clock, 500)
  await first
  answer()
  const { origin, state } = (await bed.awaited(second)).json() as DeliveryInfo
  assert.deepEqual([origin, state, bed.of('n1').list(), bed.node('n3').outputs], ['n2', 'done', [], 1])
})

test('the reading of a source is wanted while its order waits for the replicas, and not after its end', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'web1'])
  const { leadership } = bed.of('seed1').cluster
  const [replicasAnswer, answer] = gate()
  const lead = leadership.lead.bind(leadership)
  const leading = t.mock.method(leadership, 'lead', (order: Parameters<typeof lead>[0]) => replicasAnswer.then(() => lead(order)))
  const wants = (): number => [...bed.node('seed1').watchers.values()].reduce((sum, { size }) => sum + size, 0)
  const sending = bed.of('seed1').send({ ...ORDER, source: await bed.file('f', BYTES) })
  await until(() => leading.mock.callCount() === 1)
  assert.equal(wants(), 1)
  answer()
  await bed.awaited(sending)
  await bed.shown('seed1', 'd1', ({ state }) => state === 'done' && wants() === 0)
})
