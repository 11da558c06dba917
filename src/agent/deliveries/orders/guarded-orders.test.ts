/** Orders in a cluster with older agents, which would ignore some of their flags. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { valueOf } from '../../cluster/records/record.ts'
import { PROTOCOL, type Feature } from '../../cluster/membership/protocol.ts'
import { checked } from '../../cluster/calls/call-fields.ts'
import { DELIVERY_OFFER, NO_TICKET } from './delivery-messages.ts'
import { headOf, ORDER_KEY, subjectOf } from './failover/order-records.ts'
import { Bed, receiptOf } from './testing/test-bed.ts'

test('an agent before 0.6.0 is refused with advice, as a receiver and as a sender', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  bed.cluster.protocols.set('old', 7)
  await bed.start('old')
  const source = await bed.file('f', Buffer.from('x'))
  const info = await bed.awaited(bed.send('n1', { source, selector: 'all' }))
  assert.deepEqual([receiptOf(info, 'n2').status, receiptOf(info, 'old').error?.code], ['done', 'member-outdated'])
  assert.match(receiptOf(info, 'old').error!.advice, /Install 0\.6\.0 or later on old/)
  assert.ok(!bed.cluster.calls.some((call) => call.includes('>old ')))
  await assert.rejects(bed.node('old').call(bed.node('n1').address, 'orders.time', {}, { timeoutMs: 1000 }), { code: 'member-outdated' })
})

test('an order with a numbered flag goes only to members of that number, and its offer and its copy name the number', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  bed.cluster.protocols.set('n3', 8)
  await bed.start('n3')
  const { handlers } = bed.node('n2')
  const [handler, offers] = [handlers.get('delivery.offer')!, [] as unknown[]]
  handlers.set('delivery.offer', (params, from) => {
    offers.push(params)
    return handler(params, from)
  })
  const placing: object = { ['isPrivate' satisfies Feature]: true }
  const info = await bed.awaited(bed.send('n1', { source: await bed.file('f', Buffer.from('x')), selector: 'all', placing }))
  assert.deepEqual([receiptOf(info, 'n2').status, receiptOf(info, 'n3').error?.code], ['done', 'member-outdated'])
  assert.ok(!bed.cluster.calls.includes('n1>n3 delivery.offer'))
  const copy = bed.of('n1').records.held(subjectOf(info.id))
  for (const { id, needs } of [offers[0], valueOf(copy?.get(ORDER_KEY))] as { id?: string; needs?: object }[])
    assert.deepEqual({ id, needs }, { id: undefined, needs: { protocol: 9, id: info.id } })
  assert.equal(headOf(copy)?.id, info.id)
})

test('an agent refuses an offer that needs a higher number than it has', () => {
  const offer = { ticket: NO_TICKET, attempt: 0, name: 'f', dest: '', createDirectories: false, progressMs: 0 }
  const read = (needs: unknown): unknown => checked(DELIVERY_OFFER.params, { ...offer, needs })
  assert.deepEqual(read({ protocol: PROTOCOL, id: 'a' }), { ...offer, id: 'a' })
  for (const needs of [{ protocol: PROTOCOL + 1, id: 'a' }, { id: 'a' }, null]) assert.throws(() => read(needs), /too old for a flag/)
})
