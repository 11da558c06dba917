import assert from 'node:assert/strict'
import test from 'node:test'
import { desiredOf, historyOf, nextRank, stepsOf } from './release-history.ts'
import { writtenHistory } from './testing/written-history.ts'

/** The steps, with the ids of each joined by a plus. */
function stepsAfter(...lines: string[]): string {
  return stepsOf(writtenHistory(...lines))
    .map((step) => step.map(({ id }) => id).join('+'))
    .join(' ')
}

test('a repeat of the top step adds no step, and a return to an earlier content does', () => {
  assert.equal(stepsAfter('A', 'B', 'B', 'B failed', 'A'), 'e1 e2+e3+e4 e5')
})

test('releases whose content is not known are no repeats of each other', () => {
  assert.equal(stepsAfter('? failed', '? running'), 'e1 e2')
})

test('a complete undo removes the steps above its target, and an unfinished one stays on top', () => {
  assert.equal(stepsAfter('A', 'B failed', 'C', 'A undoes=e3'), 'e1+e4')
  for (const state of ['incomplete', 'running', 'failed', 'halted']) assert.equal(stepsAfter('A', 'B', `A undoes=e2 ${state}`), 'e1 e2+e3')
})

test('an undo to a content that has no step makes one', () => {
  assert.equal(stepsAfter('A', 'old undoes=e1'), 'e2')
  assert.equal(stepsAfter('A', '? undoes=e1'), '')
})

test('the desired release is the last one that runs, stands, has worked, or is an undo that was not halted', () => {
  const desired = (...lines: string[]): string | undefined => desiredOf(writtenHistory(...lines))?.contentId
  assert.deepEqual([desired('A', 'B failed', 'C halted'), desired('A', 'B running'), desired('A', 'B failed standing')], ['A', 'B', 'B'])
  assert.deepEqual([desired('A', 'B', 'A undoes=e2 failed'), desired('A', 'B', 'A undoes=e2 halted')], ['A', 'B'])
  assert.equal(desired('A failed'), undefined)
})

test('a history keeps its last 100 entries in order, and its last ten good releases beyond them', () => {
  const entries = writtenHistory(...Array.from({ length: 150 }, (_, index) => (index < 20 ? `c${index}` : `c${index} failed`)))
  assert.deepEqual(historyOf(entries.toReversed()), [...entries.slice(10, 20), ...entries.slice(50)])
})

test('a new entry ranks above all others', () => {
  assert.deepEqual([nextRank([]), nextRank([{ rank: 90 }, { rank: 3 }])], [0, 91])
})
