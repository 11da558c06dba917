import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fail, serialiseError } from '../../../system/errors.ts'
import type { DeliveryInfo, Receipt } from '../../../agent/deliveries/orders/delivery-info.ts'
import { unconfirmedReceipt } from '../../../core/delivery/coordinator/written-receipts.ts'
import { LateReceipts } from './late-receipts.ts'

const error = serialiseError(fail('delivery-timeout', { timeoutMs: 1000, have: 2, total: 2 }))
const UNCONFIRMED = unconfirmedReceipt({ member: 'web1', status: 'failed', error } as Receipt) as Receipt

function endedWith(receipt: Receipt): DeliveryInfo {
  const members = [{ name: 'web1', receipt }]
  return { id: 'send-1', state: receipt.status, hook: 'then', endedAt: 1, members, error: receipt.error } as unknown as DeliveryInfo
}

async function shownAfterTimeout(isLost: boolean): Promise<string[]> {
  const shown: string[] = []
  let receipt = UNCONFIRMED
  const settle = async (): Promise<void> => {
    receipt = { member: 'web1', status: 'done' } as Receipt
  }
  const receipts = new LateReceipts(
    { info: async () => endedWith(receipt), cancel: () => assert.fail(), hasEarlyHooks: false, settle, isLost: () => isLost },
    (event) => shown.push(event.event === 'receipt' ? `receipt ${event.receipt.status}` : event.event),
  )
  receipts.hear({ event: 'receipt', id: 'send-1', receipt })
  receipts.hear({ event: 'error', error, delivery: endedWith(receipt) })
  await receipts.end()
  return shown
}

test('when the timeout comes during a hook that then succeeds, the host is done', async () => {
  assert.deepEqual(await shownAfterTimeout(false), ['receipt done', 'done'])
})

test('when the timeout comes during a hook and the host is lost, it stays failed', async () => {
  assert.deepEqual(await shownAfterTimeout(true), ['receipt failed', 'error'])
})
