import assert from 'node:assert/strict'
import test from 'node:test'
import { MemberPace } from './member-pace.ts'

/** The text at a second, for a content of 1,000 bytes, after reports of the member's bytes by second. */
function textAt(second: number, reports: Record<number, number>): string {
  const pace = new MemberPace()
  for (const [at, bytes] of Object.entries(reports)) pace.note(bytes, 1000 * Number(at))
  return pace.text(1000, 1000 * second)
}

test('when a transfer resumes, the bytes that the member had already do not count as speed', () => {
  assert.equal(textAt(3, { 0: 0, 1: 780, 3: 800 }), ', 10 B/s, 20.0 s left')
})

test('while a member is frozen, no time is promised, and afterwards the pause does not count', () => {
  assert.equal(textAt(8, { 1: 100, 2: 200, 7: 200 }), '')
  assert.equal(textAt(31, { 1: 100, 2: 200, 30: 300, 31: 400 }), ', 100 B/s, 6.0 s left')
})

test('when a member has all bytes but no receipt, it is shown as finishing', () => {
  assert.equal(textAt(3, { 1: 500, 2: 1000 }), ', finishing')
})
