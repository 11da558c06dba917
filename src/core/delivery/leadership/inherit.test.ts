import assert from 'node:assert/strict'
import test from 'node:test'
import { inherit, isWorthTakingBack } from './inherit.ts'

test('a cancel that is taken back gives a receipt to a member that joined under the other coordinator, and tells that member', () => {
  const lead = { origin: 'ci', series: 's', number: 1, driver: 'ci', term: 3, voters: [] }
  const order = { id: 'd', timeoutMs: 0, createdAt: 0, givenAt: 0, attempt: 0, lead }
  const error = { code: 'cancelled', params: {}, message: 'cancelled', advice: '', isRetryable: false }
  const own = { ...order, members: {}, ended: { at: 5, isCancelled: true, sentBytes: 0, error } }
  const { members, ended, untold } = inherit({ ...order, members: { late: null } }, own, 9)
  assert.deepEqual([members['late']?.status, members['late']?.error, ended, untold], ['failed', error, own.ended, ['late']])
})

test('an origin that was cut off serves a member that joined under it, although a standby has ended the order meanwhile', () => {
  const lead = { origin: 'ci', series: 's', number: 1, driver: 'ci', term: 1, voters: [] }
  const done = { member: 'w1', status: 'done' as const, totalBytes: 1, receivedBytes: 1, reusedBytes: 0, durationMs: 1, at: 1 }
  const own = { id: 'd', timeoutMs: 0, createdAt: 0, givenAt: 0, attempt: 0, lead, members: { w1: null, late: null } }
  const ended = { at: 5, isCancelled: false, sentBytes: 0 }
  const replica = { ...own, lead: { ...lead, driver: 'seed', term: 2 }, members: { w1: done, late: null }, ended }
  assert.equal(isWorthTakingBack(own, replica, 9), true)
  const order = inherit({ ...replica, lead: { ...lead, term: 3 } }, own, 9)
  assert.deepEqual([order.ended, { ...order.members }], [undefined, { w1: done, late: null }])
  assert.equal(isWorthTakingBack(own, { ...replica, members: { w1: done } }, 9), false)
  assert.equal(isWorthTakingBack(own, { ...replica, ended: { ...ended, isCancelled: true } }, 9), false)
})
