/** Orders in a cluster with older agents, which would ignore some of their flags. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { valueOf } from '../../cluster/records/record.ts'
import { PROTOCOL, type Feature } from '../../cluster/membership/protocol.ts'
import { checked } from '../../cluster/calls/call-fields.ts'
import { DELIVERY_OFFER, NO_TICKET } from './delivery-messages.ts'
import { headOf, ORDER_KEY, subjectOf } from './failover/order-records.ts'
import { Bed, receiptOf } from './testing/test-bed.ts'

test('an older agent neither receives nor inherits an order with a limit', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  bed.node('n2').handlers.delete('delivery.guard')
  const source = await bed.file('f', Buffer.from('x'))
  const info = await bed.awaited(bed.send('n1', { source, selector: 'all', placing: { maxDelete: '1' } }))
  assert.equal(receiptOf(info, 'n2').error?.code, 'member-outdated')
  const copy = bed.of('n1').records.held(subjectOf(info.id))
  assert.deepEqual(Object.keys(valueOf(copy?.get(ORDER_KEY)) as object), ['guarded'])
  assert.equal(headOf(copy)?.placing?.maxDelete, '1')
})

test('an order with a numbered flag goes only to members of that number, and its offer and its copy name the number', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  bed.cluster.protocols.set('n3', 0)
  await bed.start('n3')
  const { handlers } = bed.node('n2')
  const [handler, offers] = [handlers.get('delivery.offer')!, [] as unknown[]]
  handlers.set('delivery.offer', (params, from) => {
    offers.push(params)
    return handler(params, from)
  })
  // No flag has a number yet, so another ability stands in for one.
  const placing: object = { ['delivery-waits' satisfies Feature]: true }
  const info = await bed.awaited(bed.send('n1', { source: await bed.file('f', Buffer.from('x')), selector: 'all', placing }))
  assert.deepEqual([receiptOf(info, 'n2').status, receiptOf(info, 'n3').error?.code], ['done', 'member-outdated'])
  assert.ok(!bed.cluster.calls.includes('n1>n3 delivery.offer'))
  const copy = bed.of('n1').records.held(subjectOf(info.id))
  // Agents without a number refuse a message that has no id.
  for (const { id, needs } of [offers[0], valueOf(copy?.get(ORDER_KEY))] as { id?: string; needs?: object }[])
    assert.deepEqual({ id, needs }, { id: undefined, needs: { protocol: 1, id: info.id } })
  assert.equal(headOf(copy)?.id, info.id)
})

test('a member that would take several sources for their directory gets no offer', async (t) => {
  const bed = await Bed.open(t, ['n1'])
  bed.cluster.protocols.set('n2', 7)
  await bed.start('n2')
  const { contentId } = await bed.awaited(bed.send('n1', { source: await bed.file('f', Buffer.from('x')), selector: 'all' }))
  const order = { source: contentId!, selector: 'all', sources: ['f'], uploaded: { mode: 0o777, modifiedAtMs: 0 } }
  assert.equal(receiptOf(await bed.awaited(bed.send('n1', order)), 'n2').error?.code, 'member-outdated')
})

test('an agent refuses an offer that needs a higher number than it has', () => {
  const offer = { ticket: NO_TICKET, attempt: 0, name: 'f', dest: '', createDirectories: false, progressMs: 0 }
  const read = (needs: unknown): unknown => checked(DELIVERY_OFFER.params, { ...offer, needs })
  assert.deepEqual(read({ protocol: PROTOCOL, id: 'a' }), { ...offer, id: 'a' })
  for (const needs of [{ protocol: PROTOCOL + 1, id: 'a' }, { id: 'a' }, null]) assert.throws(() => read(needs), /too old for a flag/)
})
