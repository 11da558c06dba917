import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import { fail, serialiseError } from '../../../system/errors.ts'
import type { DeliveryEvent } from '../../../agent/deliveries/orders/delivery-info.ts'
import { SendReport } from './send-report.ts'

const ORDER = { id: 'send-1', source: '/src/app', selector: 'all', dest: '/srv/app' }
const FAILED = {
  status: 'failed',
  error: serialiseError(fail('path-not-found', { path: '/srv' })),
  receivedBytes: 0,
  reusedBytes: 0,
} as const

function begin(isHeld: boolean): { report: SendReport; events: DeliveryEvent[]; hash: () => Promise<void> } {
  const events: DeliveryEvent[] = []
  const report = new SendReport(ORDER, 'operator', ['web2', 'web1'], (event) => events.push(event))
  let resolve = (_ids: { contentId: string }): void => undefined
  report.begin({ ids: new Promise((given) => (resolve = given)), isHeld })
  const hash = (): Promise<void> => {
    resolve({ contentId: 'abc' })
    return report.begun(new AbortController().signal)
  }
  return { report, events, hash }
}

test('hosts may end while a small source is hashed, and their events still follow a start with the content id', async () => {
  const { report, events, hash } = begin(true)
  report.endHost('web2', FAILED, 'direct', 0)
  report.endHost('web1', FAILED, undefined, 0)
  await hash()
  const { delivery } = report.end(undefined)
  assert.deepEqual(
    events.map(({ event }) => event),
    ['started', 'receipt', 'receipt', 'error'],
  )
  const started = events[0]!.event === 'started' ? events[0]!.delivery : assert.fail()
  assert.deepEqual([started.contentId, delivery.contentId, delivery.state], ['abc', 'abc', 'failed'])
  assert.deepEqual(
    [...started.members, ...delivery.members].map(({ name, state }) => `${name} ${state}`),
    ['web1 waiting', 'web2 waiting', 'web1 ended', 'web2 ended'],
  )
})

test('the start and a notice do not wait for the id of a large source', () => {
  const { report, events } = begin(false)
  report.notice('web1 waits for ann@laptop')
  assert.deepEqual(withoutUndefined(events.slice(1)), [
    { event: 'progress', id: 'send-1', sentBytes: 0, notice: 'web1 waits for ann@laptop', members: [] },
  ])
})

test('a delivery fails if its hosts have got different versions of the source', () => {
  const { report } = begin(false)
  for (const host of ['web1', 'web2'])
    report.endHost(host, { status: 'done', contentId: host, receivedBytes: 0, reusedBytes: 0 }, 'direct', 0)
  const { event, delivery } = report.end(undefined)
  assert.equal(event, 'error')
  assert.match(delivery.members[0]!.receipt!.error!.message, /hosts have different versions/)
})
