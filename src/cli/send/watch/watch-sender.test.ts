import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Context } from '../../client/context.ts'
import { failure, INTERRUPTED } from '../../client/failure.ts'
import type { Failure } from '../../client/failure.ts'
import { Sender } from './watch-sender.ts'
import type { SourceWatch } from './watch-source.ts'

/** Runs a watch whose first order ends with this refusal after Ctrl-C, before the delivery has begun. */
function interruptedWith(refusal: Failure): Promise<number> {
  const interrupt = new AbortController()
  const api = { json: () => Promise.resolve({ name: 's', tags: {} }) }
  const context = { api, interrupted: interrupt.signal } as unknown as Context
  const source = { take: () => [], wasRead: () => undefined, next: () => Promise.reject(new Error('aborted')) } as unknown as SourceWatch
  const deliver = (): Promise<number> => {
    interrupt.abort()
    return Promise.reject(refusal)
  }
  return new Sender(context, { source: '/site', selector: 'all' }, source, deliver).run('1')
}

test('Ctrl-C while the agent opens the source is no error, unless the order could not be cancelled', async () => {
  assert.equal(await interruptedWith(await failure('cancelled', { reason: 'it was asked for' })), INTERRUPTED)
  const lost = await failure('api-unreachable', { url: 'http://agent', reason: 'it has stopped' })
  await assert.rejects(interruptedWith(lost), lost)
})

test('an order says when its source was checked', async () => {
  const given: (number | undefined)[] = []
  const interrupt = new AbortController()
  const api = { json: () => Promise.resolve({ name: 's', tags: {} }) }
  const context = { api, interrupted: interrupt.signal } as unknown as Context
  const source = { checkedAt: 7, take: () => [], wasRead: () => undefined, next: () => Promise.reject(new Error('aborted')) }
  await new Sender(context, { source: '/site', selector: 'all' }, source as unknown as SourceWatch, async (_context, _id, order) => {
    given.push(order.checkedAt)
    interrupt.abort()
    return 0
  }).run('1')
  assert.deepEqual(given, [7])
})
