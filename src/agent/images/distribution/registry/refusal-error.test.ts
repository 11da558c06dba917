import assert from 'node:assert/strict'
import test from 'node:test'
import { deserialiseError, fail, serialiseError } from '../../../../system/errors.ts'
import { refusalError } from './refusal-error.ts'

const APP = { host: 'images.example', name: 'team/app' }

test('the failure of an upstream is told once, with its own host', () => {
  const failure = fail('registry-failed', { host: 'cache.example:5000', reason: 'the connection was reset' })
  const { message, advice } = refusalError(APP, { status: 0, reason: failure.message })
  assert.equal(message, failure.message)
  assert.match(advice, /reachable/)
  assert.match(refusalError(APP, { status: 503, reason: 'Try later.' }).message, /asked: Try later\.$/)
})

test('a rate limit is named, with the advice to wait or log in, also at another node', () => {
  const reason = fail('registry-failed', { host: APP.host, reason: 'it gives no token (HTTP 429)' }).message
  for (const response of [{ status: 429 }, { status: 0, reason }]) {
    const { code, message, advice } = deserialiseError(serialiseError(refusalError(APP, response)))
    assert.equal(code, 'registry-failed')
    assert.match(message, /^The registry images\.example could not be asked: its rate limit is reached: [^:]*HTTP 429\)?\.$/)
    assert.match(advice, /^Wait .* log in/)
  }
  assert.match(refusalError(APP, { status: 429, retryAfter: '60' }).message, /wait 60 s/)
})
