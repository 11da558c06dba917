import assert from 'node:assert/strict'
import test from 'node:test'
import { ReceiverLedger, type Inbound } from './receiver-ledger.ts'

test('an acknowledged delivery is forgotten if the entry with its receipt was lost', () => {
  const ledger = new ReceiverLedger<object, string>()
  for (const id of ['whole', 'lost']) ledger.apply({ t: 'inbound', inbound: { id, isAcknowledged: false } as Inbound<object, string> })
  ledger.apply({ t: 'inbound-receipt', endedAt: 0, id: 'whole', receipt: 'failed' })
  for (const id of ['whole', 'lost']) ledger.apply({ t: 'inbound-acknowledged', id })
  assert.deepEqual([...ledger.inbounds.keys()], ['whole'])
})
