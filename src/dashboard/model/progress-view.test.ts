import assert from 'node:assert/strict'
import test from 'node:test'
import type { Board, ShownDelivery } from '../../agent/operations/board/board-data.ts'
import { viewOf } from './board-view.ts'
import { boardWith } from './testing/sample-board.ts'

const batches = { sizes: [1, 1], failedCounts: [0, 0], begun: 1, maxFailed: '0' }
const [leftMs, endedAt] = [4000, 95_000]

function leadOf(board: Board): string {
  const { figure, caption, outlook } = viewOf(board).delivery!.progress
  return `${figure}${caption && ` ${caption}`}, ${outlook}`
}

const CASES: [situation: string, states: string, percents: number[], more: Partial<ShownDelivery>, lead: string][] = [
  ['all receivers get bytes', '-rr', [0, 40, 60], { leftMs }, '50 % of the bytes, 4 s left'],
  ['no rate is measured yet', 'rr', [0, 0], {}, '0 % of the bytes, time left unknown'],
  ['one of 5,000 receivers lacks a byte', `r${'d'.repeat(4999)}`, [99], { leftMs }, '99 % of the bytes, 4 s left'],
  ['a receiver has all bytes and no receipt', 'dr', [100, 100], {}, '100 % of the bytes, finishing'],
  ['one receiver has stalled and one goes on', 'hr', [10, 50], { leftMs }, '30 % of the bytes, at least 4 s left'],
  ['the last receiver has stalled', 'dh', [100, 50], {}, '75 % of the bytes, stalled'],
  ['the last receivers are down or not reached', 'dsw', [100, 50, 0], {}, '50 % of the bytes, waiting for 2 nodes'],
  ['batches follow the bytes', 'yr', [100, 50], { batches, leftMs }, '75 % of the bytes, at least 4 s left'],
  ['a batch switches', 'ty', [100, 100], { batches }, '100 % of the bytes, switching in batches'],
  ['the next batch has not begun', 'dy', [100, 100], { batches }, '100 % of the bytes, waiting to switch'],
  ['a rollout is paused', 'dr', [100, 50], { state: 'paused', batches, leftMs }, '75 % of the bytes, paused'],
  ['all hooks have failed', 'ff', [100, 100], { state: 'failed', endedAt }, 'Failed with 100 % of the bytes, after 5.0 s'],
  ['a delivery was cancelled', 'ff', [20, 40], { state: 'cancelled', endedAt }, 'Cancelled with 30 % of the bytes, after 5.0 s'],
  ['an image is smaller on one platform', 'dd', [100, 80], { state: 'done', endedAt }, '100 % of the bytes, done in 5.0 s'],
  ['an empty file has reached one of two', 'dw', [0, 0], { totalBytes: 0 }, '50 % of the bytes, waiting for 1 node'],
  ['a standing order matches nobody', '-', [0], { state: 'standing' }, 'No receivers, open for new members'],
  ['a standing order has lapsed', 'd', [100], { state: 'standing', lapse: 'expired' }, '100 % of the bytes, lapsed'],
  ['a dry run has ended', 'd', [100], { state: 'done', endedAt, isDryRun: true }, 'Dry run, done in 5.0 s'],
]

for (const [situation, states, percents, more, lead] of CASES)
  test(`when ${situation}, the lead is "${lead}"`, () => assert.equal(leadOf(boardWith({ states, percents, ...more })), lead))

test('while the size is unknown, the lead has the bytes so far, and there is no bar', () => {
  const board = boardWith({ states: 'rr', percents: [0, 0] })
  Object.assign(board.shown!, { totalBytes: undefined })
  assert.equal(leadOf(board), '4.0 KiB so far, size unknown, time left unknown')
  assert.equal(viewOf(board).delivery!.progress.bar, undefined)
})

test('when receivers are in different states, each state fills the bar by its bytes and not by its number of nodes', () => {
  const { bar } = viewOf(boardWith({ states: 'frrdw', percents: [10, 20, 30, 100, 0] })).delivery!.progress
  assert.deepEqual(
    [bar?.percent, bar?.parts.map(({ state, percent }) => `${state} ${percent}`)],
    [32, ['done 20', 'receiving 10', 'failed 2']],
  )
})
