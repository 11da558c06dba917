/** Tests that a transfer which foreign traffic has displaced is distinguished from one that is slow by itself. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Displacement } from './displacement.ts'

/** Feeds in the node's own and the foreign MB/s for each second, and returns the rate of the displacing traffic, if any. */
function after(own: readonly number[], foreign: readonly number[]): number | undefined {
  const displacement = new Displacement()
  for (const [second, rate] of own.entries()) displacement.measured({ own: rate * 1e6, foreign: foreign[second]! * 1e6 }, second * 1000)
  return displacement.bytesPerSec
}

test('when a foreign download takes over the bandwidth of a transfer, its rate is reported until it ends', () => {
  assert.equal(after([10, 2, 0, 2], [0, 8, 10, 8]), 8e6)
  assert.equal(after([10, 2, 2], [0, 8, 0]), undefined)
})

test('when a transfer keeps its rate, slows down by itself or follows a quicker one, foreign traffic is not blamed', () => {
  assert.equal(after([2, 2], [0, 8]), undefined)
  assert.equal(after([10, 2], [8, 8]), undefined)
  assert.equal(after([10, 0, 0, 0, 2, 2], [0, 0, 0, 0, 8, 8]), undefined)
})
