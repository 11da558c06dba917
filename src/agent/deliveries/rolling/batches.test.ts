import assert from 'node:assert/strict'
import test from 'node:test'
import { failsWith } from '../testing/test-bed.ts'
import { newRollout, nextStep, resumed } from './batches.ts'
import type { Rollout, Standing } from './batches.ts'

/** Rolls until it stops; gives the sizes of the batches. */
function roll(begun: Rollout, members: Map<string, Standing>, fails: (index: number) => boolean): { sizes: number[]; rollout: Rollout } {
  const sizes: number[] = []
  let rollout = begun
  for (let next = nextStep(rollout, members); next !== undefined; next = nextStep(rollout, members)) {
    rollout = next
    if (rollout.pausedBy !== undefined) break
    sizes.push(rollout.turn.length)
    for (const name of rollout.turn) members.set(name, fails(Number(name)) ? 'failed' : 'done')
  }
  return { sizes, rollout }
}

const ready = (count: number): Map<string, Standing> => new Map(Array.from({ length: count }, (_, index) => [String(index), 'ready']))

test('shares are of all members and rounded down, a batch has one member at least, and the last size repeats', () => {
  const sizes = (batch: string, count: number): number[] => roll(newRollout(batch), ready(count), () => false).sizes
  assert.deepEqual(sizes('1,10%,100%', 200), [1, 20, 179])
  assert.deepEqual(sizes('1,10%,100%', 5), [1, 1, 3])
  assert.deepEqual(sizes(' 1, 3 ', 9), [1, 3, 3, 2])
  assert.deepEqual(sizes('29%', 100), [29, 29, 29, 13])
  assert.deepEqual(sizes('0.5%,100%', 1000), [5, 995])
})

test('limits of 1, 2 and 5 % count over the whole delivery', () => {
  for (const [limit, allowed] of [
    ['1%', 2],
    ['2%', 4],
    ['5%', 10],
    ['1', 1],
    ['2', 2],
  ] as const) {
    for (const failures of [allowed, allowed + 1]) {
      // One fails in the first batch, the others in the second.
      const { sizes, rollout } = roll(newRollout('1,10%,100%', limit), ready(200), (index) => index < failures)
      assert.deepEqual(
        [sizes, rollout.pausedBy],
        failures > allowed ? [[1, 20], 'failures'] : [[1, 20, 179], undefined],
        `${failures} of ${limit}`,
      )
    }
  }
})

test('after a resume the next failure pauses again', () => {
  const members = ready(6)
  const fails = (index: number): boolean => index === 0 || index === 3
  const first = roll(newRollout('1'), members, fails)
  const second = roll(resumed(first.rollout, members), members, fails)
  const third = roll(resumed(second.rollout, members), members, fails)
  assert.deepEqual([first.sizes, second.sizes, third.sizes], [[1], [1, 1, 1], [1, 1]])
})

test('a batch waits for its members, and a silent member holds everything up unless the limit has room for it', () => {
  const members = ready(4).set('0', 'fetching')
  assert.equal(nextStep(newRollout('2'), members), undefined)
  members.set('0', 'silent')
  assert.equal(nextStep(newRollout('2'), members), undefined)
  assert.deepEqual(nextStep(newRollout('2', '1'), members)?.turn, ['1', '2'])
})

test('sizes and limits that mean nothing are refused', () => {
  for (const batch of ['', '0', '1,,2', '-1', '101%', '1.5', 'all', '1e3', '0%', '1,'.repeat(200) + '1'])
    assert.throws(() => newRollout(batch), failsWith('usage'), batch)
  for (const limit of ['', 'many', '1,2', '200%']) assert.throws(() => newRollout('1', limit), failsWith('usage'), limit)
})
