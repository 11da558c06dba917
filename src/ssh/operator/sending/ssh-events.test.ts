import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fail, serialiseError } from '../../../system/errors.ts'
import type { DeliveryInfo } from '../../../agent/deliveries/orders/delivery-info.ts'
import { placedFiles, preview, receipt, type Receipt } from '../../../agent/deliveries/orders/receipt-fields.ts'
import { overSsh } from './ssh-events.ts'

test("a receipt over ssh has multicastBytes, and its fields in the order of an agent's", () => {
  const fields = [receipt, placedFiles, preview].map(({ shape }) => Object.keys(shape))
  const [whole, files, previewed] = fields.map((names) => Object.fromEntries(names.toReversed().map((name) => [name, 1])))
  const { multicastBytes: _multicastBytes, ...given } = { ...whole, files, preview: previewed } as unknown as Receipt
  const { receipt: shown } = overSsh({ event: 'receipt', id: 'send-1', receipt: given }, { origin: 'operator', wayOf: () => 'direct' })
  assert.deepEqual([shown, shown.files!, shown.preview!].map(Object.keys), fields.with(0, ['sshWay', ...fields[0]!]))
})

test("a relayed host that times out names the command's timeout, although its cluster had only the rest of that time", () => {
  const [rest, whole] = [882, 2000].map((timeoutMs) => serialiseError(fail('delivery-timeout', { timeoutMs, have: 1, total: 2 })))
  const event = { event: 'receipt', id: 'send-1', receipt: { member: 'web1', error: rest } as Receipt } as const
  assert.deepEqual(overSsh(event, { origin: 'operator', timeoutMs: 2000, wayOf: () => 'relay' }).receipt.error, whole)
})

test('a delivery of the direct way has no coordinator, and names this machine as its origin', () => {
  const target = { source: '/app', name: 'app', selector: 'all', dest: 'app' }
  const delivery = { id: 'send-1', state: 'running', origin: undefined, ...target, createdAt: 0, timeoutMs: 0, sentBytes: 0, members: [] }
  const event = { event: 'started', delivery: delivery as DeliveryInfo } as const
  assert.equal(overSsh(event, { origin: 'operator', wayOf: () => 'direct' }).delivery.origin, 'operator')
})
