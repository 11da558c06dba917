import assert from 'node:assert/strict'
import { test } from 'node:test'
import { retryAfter } from './retry-pause.ts'

test('Retry-After is in seconds, or until a time of the server, whose clock may be another', () => {
  assert.equal(retryAfter({ 'retry-after': '120' }), 120_000)
  const date = 'Mon, 01 Jan 2001 00:00:00 GMT'
  assert.equal(retryAfter({ 'retry-after': 'Mon, 01 Jan 2001 00:01:00 GMT', date }), 60_000)
  assert.equal(retryAfter({ 'retry-after': 'Sun, 31 Dec 2000 23:59:00 GMT', date }), 0)
  assert.equal(retryAfter({ 'retry-after': 'Mon, 01 Jan 2001 00:01:00 GMT' }), 0, 'long past by our own clock')
  assert.equal(retryAfter({ 'retry-after': 'soon' }), undefined)
  assert.equal(retryAfter({}), undefined)
})

test('RateLimit counts in its place, once the quota is used up', () => {
  assert.equal(retryAfter({ ratelimit: '"api";r=0;t=55' }), 55_000)
  assert.equal(retryAfter({ ratelimit: '"api";r=10;t=55' }), undefined)
  assert.equal(retryAfter({ ratelimit: '"api";r=0;t=55', 'retry-after': '1' }), 1000)
})
