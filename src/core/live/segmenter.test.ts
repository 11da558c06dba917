import assert from 'node:assert/strict'
import test from 'node:test'
import { latestOf, numberingAfter, type Predecessor } from './segmenter.ts'

const stopped: Predecessor = { isLive: false, tip: { number: 90 }, segments: { number: 9, breaks: 2, targetSeconds: 4, batch: 90 } }
const lost: Predecessor = { ...stopped, isLive: true }
const at = (number: number, breaks = 2) => ({ number, breaks, targetSeconds: 4 })

test('the next source goes on after the last segment that any node holds, and leaves room only if no node can tell', () => {
  assert.deepEqual(numberingAfter(stopped), at(9, 3))
  assert.deepEqual(numberingAfter(lost, [at(11), at(12, 3), at(8)]), at(12, 4))
  assert.deepEqual(numberingAfter(lost, [at(8)]), at(9, 3))
  assert.deepEqual(numberingAfter(lost), at(109, 103))
  assert.equal(numberingAfter({ isLive: false, tip: { number: 90 } }).number, 190, "above an older agent's batches")
})

test('a lost chain does not count any more once a source has followed it, even before its first segment', () => {
  const next = { ...stopped, tip: { number: 0 }, segments: { ...numberingAfter(lost, [at(9)]), batch: 0 } }
  for (const heads of [
    [lost, next],
    [next, lost],
  ])
    assert.equal(latestOf(heads.map((head) => ({ head })))?.head, next)
})
