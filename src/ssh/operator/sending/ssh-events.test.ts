import assert from 'node:assert/strict'
import { test } from 'node:test'
import { placedFiles, preview, receipt, type Receipt } from '../../../agent/deliveries/orders/receipt-fields.ts'
import { overSsh } from './ssh-events.ts'

test("a receipt over ssh has multicastBytes, and its fields in the order of an agent's", () => {
  const fields = [receipt, placedFiles, preview].map(({ shape }) => Object.keys(shape))
  const [whole, files, previewed] = fields.map((names) => Object.fromEntries(names.toReversed().map((name) => [name, 1])))
  const { multicastBytes: _multicastBytes, ...given } = { ...whole, files, preview: previewed } as unknown as Receipt
  const { receipt: shown } = overSsh({ event: 'receipt', id: 'send-1', receipt: given }, { origin: 'operator', wayOf: () => 'direct' })
  assert.deepEqual([shown, shown.files!, shown.preview!].map(Object.keys), fields.with(0, ['sshWay', ...fields[0]!]))
})
