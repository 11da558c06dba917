import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fail } from '../../../system/errors.ts'
import { Silence } from './silence.ts'

const REFUSED = fail('member-unreachable', { address: '10.0.0.1:7947', reason: 'connection refused' })

test('a publisher whose calls fail is named after some seconds, asked again now and then, and cleared by one answer', async () => {
  let now = 0
  const silence = new Silence('a', { now: () => now })
  const at = (ms: number): unknown[] => {
    now = ms
    return [silence.cause, silence.needsQuestion]
  }
  assert.deepEqual(at(60_000), [undefined, false])
  await assert.rejects(silence.watch(Promise.reject(REFUSED)), REFUSED)
  assert.deepEqual(at(62_000), [undefined, true])
  await assert.rejects(silence.watch(Promise.reject(REFUSED)))
  assert.deepEqual(at(64_000), [REFUSED, false])
  assert.deepEqual(at(72_000), [REFUSED, true])
  assert.equal(await silence.watch(Promise.resolve(7)), 7)
  assert.deepEqual(at(99_000), [undefined, false])
})

test('a call that hangs is named before it fails, and gets no second one beside it', () => {
  let now = 0
  const silence = new Silence('a', { now: () => now })
  void silence.watch(new Promise(() => undefined))
  now = 20_000
  assert.equal(silence.cause?.message, 'a cannot be reached: it has not answered for 4 s.')
  assert.equal(silence.needsQuestion, false)
})
