import assert from 'node:assert/strict'
import { test } from 'node:test'
import { shownOrder } from '../ledger/order-fields.ts'

test('the copy of an order for S3 cannot be read again by a standby, whose store and keys may be others', () => {
  const lead = { origin: 'a', series: 's', number: 1, driver: 'a', term: 1, voters: ['a'] }
  const sourceOf = (url: string): unknown => {
    const source = { kind: 'url', url, hasHeaders: false, s3: { region: 'r' } }
    return shownOrder.parse({ id: 'x', source, name: 'x', selector: 'all', dest: '', timeoutMs: 0, createdAt: 0, lead }).source
  }
  assert.deepEqual(sourceOf('s3://b/k'), { kind: 'url', url: 's3://b/k', hasHeaders: true })
  assert.deepEqual(sourceOf('https://h/k'), { kind: 'url', url: 'https://h/k', hasHeaders: false })
})
