import assert from 'node:assert/strict'
import test from 'node:test'
import { ConnectionBacklog } from './connection-backlog.ts'

test('a frame that has waited while the reader was busy or paused keeps its time, whatever the two clocks show', () => {
  const backlog = new ConnectionBacklog()
  assert.equal(backlog.localTimeOf(900_000, { now: 100, idleMs: 50 }), 100)
  assert.equal(backlog.localTimeOf(900_010, { now: 5000, idleMs: 50 }), 110)
  backlog.paused(4000)
  assert.equal(backlog.localTimeOf(900_020, { now: 9000, idleMs: 4050 }), 120)
})

test('a frame that the reader has waited for is new, also after either clock has stood still', () => {
  const backlog = new ConnectionBacklog()
  backlog.localTimeOf(0, { now: 0, idleMs: 0 })
  assert.equal(backlog.localTimeOf(1000, { now: 31_000, idleMs: 31_000 }), 31_000)
  assert.equal(backlog.localTimeOf(90_000, { now: 32_000, idleMs: 32_000 }), 32_000)
})
