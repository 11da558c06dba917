import assert from 'node:assert/strict'
import { test } from 'node:test'
import { shownOrder } from '../ledger/order-fields.ts'
import { memberChange, missingMembersOf, orderChanges, type LedOrder } from './order-records.ts'

test('the copy of an order for S3 cannot be read again by a standby, whose store and keys may be others', () => {
  const lead = { origin: 'a', series: 's', number: 1, driver: 'a', term: 1, voters: ['a'] }
  const sourceOf = (url: string): unknown => {
    const source = { kind: 'url', url, hasHeaders: false, s3: { region: 'r' } }
    const terms = { id: 'x', name: 'x', selector: 'all', dest: '', createDirectories: false, timeoutMs: 0 }
    return shownOrder.parse({ ...terms, source, createdAt: 0, lead }).source
  }
  assert.deepEqual(sourceOf('s3://b/k'), { kind: 'url', url: 's3://b/k', hasHeaders: true })
  assert.deepEqual(sourceOf('https://h/k'), { kind: 'url', url: 'https://h/k', hasHeaders: false })
})

test('a replica that has the order and only the later receipts knows how many members it lacks', () => {
  const order = {
    ...{ id: 'x', source: { kind: 'path', path: '/x' }, name: 'x', selector: 'all', dest: '', timeoutMs: 0, createdAt: 0, givenAt: 0 },
    ...{ ticket: { swarmId: 'ab'.repeat(32), trackers: ['127.0.0.1:1'], name: 'x' }, isTracker: true, attempt: 0 },
    createDirectories: false,
    lead: { origin: 'a', series: 's', number: 1, driver: 'a', term: 1, voters: ['a'] },
    members: { b: null, c: null, d: null },
  } as unknown as LedOrder
  const missingWith = (names: string[], more = {}): number => {
    const changes = [...orderChanges({ ...order, ...more }, 0), ...names.map((name) => memberChange(order, name))]
    return missingMembersOf(new Map(changes.map(({ key, value }) => [key, { value: JSON.stringify(value) ?? '' }])) as never)
  }
  assert.deepEqual([missingWith(['b', 'c', 'd']), missingWith(['c']), missingWith(['b', 'c', 'gone'])], [0, 2, 1])
  assert.equal(missingWith(['c'], { standing: 'through' }), 0)
})
