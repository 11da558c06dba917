import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GuessQueue } from './guess-queue.ts'

function queueOf(...spans: [position: number, end: number][]): GuessQueue {
  const queue = new GuessQueue()
  for (const [position, end] of spans) queue.add({ position, end, lengths: [end - position], hashes: new Uint8Array(32) })
  return queue
}

test('guesses that come in any order are given to the block that they lie in or lead to', () => {
  const queue = queueOf([200, 300], [0, 90], [300, 400], [100, 200], [90, 95])
  const positions = (...block: [number, number, number]): unknown => queue.forBlock(...block)?.map(({ position }) => position)
  assert.deepEqual(positions(0, 0, 150), [0, 90, 100])
  assert.deepEqual(positions(92, 150, 300), [90, 100, 200])
  assert.deepEqual(positions(200, 300, 400), [200, 300])
})

test('a block with few guesses gets none, so that it is scanned outside of its turn', () => {
  assert.equal(queueOf([0, 150]).forBlock(0, 100, 200), undefined)
})
