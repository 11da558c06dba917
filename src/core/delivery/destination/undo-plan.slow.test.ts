import assert from 'node:assert/strict'
import test from 'node:test'
import { Random } from '../../lib/random.ts'
import { stepsOf } from './release-history.ts'
import { writtenHistory } from './testing/written-history.ts'
import { planUndo } from './undo-plan.ts'
import type { UndoWish } from './undo-plan.ts'

const GROUPS: Record<string, string[]> = { all: ['a', 'b', 'c'], canary: ['a'], other: ['b'], staging: ['s'], gone: [] }

function membersOf(selector: string): Set<string> {
  return new Set(GROUPS[selector])
}

/** The plan in a few words: `UNDONE to CONTENT on SELECTOR [skipping IDS]`, or the reason why there is none. */
function plan(lines: string[], wish: UndoWish = {}): string {
  const made = planUndo(writtenHistory(...lines), wish, membersOf)
  if (made.is === 'several-groups') return `${made.is} ${made.selectors.join()}`
  if (made.is === 'not-the-latest') return `${made.is} ${made.newer.id}`
  if (made.is !== 'planned') return made.is
  const skipped = made.skipped.length > 0 ? ` skipping ${made.skipped.map(({ id }) => id).join()}` : ''
  return `${made.undone.id} to ${made.target?.contentId} on ${made.selector}${skipped}`
}

test('an undo returns to the last good release, and skips those that have failed or were halted', () => {
  assert.equal(plan(['A', 'B', 'C failed', 'D halted', 'E']), 'e5 to B on all skipping e3,e4')
  assert.equal(plan(['A', 'B', 'C failed']), 'e3 to B on all')
  assert.equal(plan(['A', 'B', 'B']), 'e3 to A on all')
})

test('without an earlier good release an undo has no target, and without a release there is no undo', () => {
  assert.equal(plan(['A failed', 'B']), 'e2 to undefined on all')
  assert.equal(plan([]), 'no-release')
  assert.equal(plan(['A'], { selector: 'staging' }), 'no-release')
})

test('each complete undo goes back one step further', () => {
  assert.equal(plan(['A', 'B', 'C', 'B undoes=e3']), 'e2 to A on all')
})

test('an unfinished undo is repeated with its target, also if that was chosen', () => {
  for (const state of ['incomplete', 'running', 'failed', 'halted']) {
    assert.equal(plan(['A', 'B', 'C', `B undoes=e3 ${state}`]), 'e3 to B on all')
    assert.equal(plan(['A', 'B', 'C', `A undoes=e3 ${state}`]), 'e3 to A on all')
  }
})

test('an undo by id that is repeated stays at the same release', () => {
  assert.equal(plan(['A', 'B', 'C', 'B undoes=e3'], { undoes: 'e3' }), 'e3 to B on all')
})

test('an undo by id is refused after a newer release, unless that has failed', () => {
  assert.equal(plan(['A', 'B', 'C'], { undoes: 'e2' }), 'not-the-latest e3')
  assert.equal(plan(['A', 'B', 'C running'], { undoes: 'e2' }), 'not-the-latest e3')
  assert.equal(plan(['A', 'B', 'C failed'], { undoes: 'e2' }), 'e2 to A on all')
})

test('a failed repeat that is undone by its id keeps the release that it has repeated', () => {
  assert.equal(plan(['A', 'B', 'B failed'], { undoes: 'e3' }), 'e3 to B on all')
  assert.equal(plan(['A', 'B', 'B failed'], { undoes: 'e2' }), 'e2 to A on all')
})

test('a target is chosen by its id or by eight digits of its content, even if it has failed or was taken back', () => {
  const lines = ['0123456789abcdef failed', 'B', 'C', 'B undoes=e3']
  for (const toRelease of ['e1', '01234567', '0123456789AB']) assert.equal(plan(lines, { toRelease }), 'e2 to 0123456789abcdef on all')
  assert.equal(plan(lines, { toRelease: 'e3' }), 'e2 to C on all')
  for (const toRelease of ['0123456', 'e9']) assert.equal(plan(lines, { toRelease }), 'no-such-target')
})

test('after a canary and a release to all, the undo is for all', () => {
  assert.equal(plan(['A', 'B to=canary', 'B']), 'e3 to A on all')
  assert.equal(plan(['A', 'B', 'B to=canary']), 'e3 to A on all')
  assert.equal(plan(['A', 'B to=canary']), 'e2 to A on canary')
})

test('all members do not return to a release that only a canary has run', () => {
  assert.equal(plan(['A', 'B to=canary', 'C']), 'e3 to A on all')
})

test('an old canary on other members is no group of its own', () => {
  assert.equal(plan(['A to=other', 'A', 'B to=canary']), 'e3 to A on canary')
})

test('staging and production at one destination have their own histories, and an undo has to name one', () => {
  const lines = ['A to=staging', 'A', 'B to=staging', 'B', 'C to=staging']
  assert.equal(plan(lines), 'several-groups staging,all')
  assert.equal(plan(lines, { selector: 'all' }), 'e4 to A on all')
  assert.equal(plan(lines, { selector: 'staging' }), 'e5 to B on staging')
  assert.equal(plan(lines, { undoes: 'e4' }), 'e4 to A on all')
  assert.equal(plan(['A to=gone', 'B', 'C']), 'e3 to B on all')
})

test('an undo overrules all entries of its group, except the releases of its target', () => {
  const made = planUndo(
    writtenHistory('A standing', 'S to=staging running', 'B running', 'A undoes=e3 running'),
    { selector: 'all' },
    membersOf,
  )
  assert.deepEqual(made.is === 'planned' && made.overruled.map(({ id }) => id), ['e3', 'e4'])
})

test('over random releases, repeats and undos, the target is always that of a plain stack', () => {
  const random = new Random('undo')
  for (let round = 0; round < 200; round++) {
    const lines: string[] = []
    const stack: { readonly contentId: string; isGood: boolean }[] = []
    for (let count = 0; count < 20; count++) {
      const top = stack.at(-1)
      const index = stack.findLastIndex((step) => step !== top && step.isGood)
      const made = planUndo(writtenHistory(...lines), {}, membersOf)
      assert.equal(made.is === 'planned' ? made.target?.contentId : undefined, stack[index]?.contentId, lines.join('; '))
      assert.equal(stepsOf(writtenHistory(...lines)).length, stack.length, lines.join('; '))
      const action = random.pick(['release', 'release', 'repeat', 'undo'])
      const verdict = random.pick(['good', 'good', 'failed', 'halted'])
      if (action === 'undo' && made.is === 'planned' && index >= 0) {
        lines.push(`${stack[index]!.contentId} undoes=${made.undone.id} ${verdict}`)
        if (verdict === 'good') stack.length = index + 1
      } else if (action === 'repeat' && top !== undefined) {
        lines.push(`${top.contentId} ${verdict}`)
        top.isGood ||= verdict === 'good'
      } else {
        lines.push(`c${count} ${verdict}`)
        stack.push({ contentId: `c${count}`, isGood: verdict === 'good' })
      }
    }
  }
})
