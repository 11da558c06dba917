import assert from 'node:assert/strict'
import test from 'node:test'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { passUntil } from '../../../../system/testing/test-time.ts'
import type { DeliveryInfo, Receipt } from '../delivery-info.ts'
import { WatchedDelivery } from './watched-delivery.ts'

test('a receipt is told once, although a new coordinator lacks it for a moment', async () => {
  const shown = (state: string, receipt?: Partial<Receipt>): DeliveryInfo =>
    ({ id: 'd', state, members: [{ name: 'a', state: 'receiving', haveBytes: 0, receipt }] }) as unknown as DeliveryInfo
  const polls = [shown('running', { status: 'done', at: 1 }), shown('running'), shown('done', { status: 'done', at: 2 })]
  const clock = new ManualClock()
  const parts = { clock, closing: new AbortController().signal, here: () => undefined, show: () => Promise.resolve(polls.shift()) }
  const events: string[] = []
  new WatchedDelivery(parts, shown('running')).followOn(({ event }) => events.push(event))
  await passUntil(clock, () => events.includes('done'))
  assert.deepEqual(events, ['receipt', 'done'])
})
