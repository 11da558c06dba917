import assert from 'node:assert/strict'
import test from 'node:test'
import { deliveryBeside, findNode, nextInTrouble, viewOf } from './board-view.ts'
import { sampleBoard } from './testing/sample-board.ts'

test('when nodes have zones, their squares are grouped by zone, with web2 before web10', () => {
  const { zones, silent, census } = viewOf(sampleBoard())
  assert.deepEqual(
    zones.map(({ name, summary, squares }) => [name, summary, squares.map((one) => `${one.name} ${one.state} ${one.percent}`)]),
    [
      ['eu', '0 of 3 done, 1 failed, 1 silent', ['gone silent 0', 'web2 receiving 63', 'web10 failed 50']],
      ['no zone', '1 node', ['db alive 0']],
    ],
  )
  assert.deepEqual(silent, { count: 1, nodes: [{ name: 'gone', why: 'down for 1 min 0 s' }] })
  assert.equal(census, '3 of 4 nodes alive')
})

test('the delivery, its batches, the savings and the node are put into words', () => {
  const { delivery, savings, node } = viewOf(sampleBoard())
  assert.equal(delivery?.progress.outlook, 'paused by failures')
  assert.equal(delivery.batches?.summary, 'Batch 1 of 2, 1 failed (limit 0), paused by its failures')
  assert.deepEqual(
    delivery.batches.steps.map(({ state }) => state),
    ['stopped', 'paused'],
  )
  assert.deepEqual(
    savings.map(({ figure }) => figure),
    ['3.0 KiB (75 %)', '2.9 KiB (75 %)'],
  )
  assert.match(savings[1]!.detail, /Counted so far: 2 of 3 nodes/)
  assert.deepEqual(
    node?.swarm?.getsFrom.map(({ name, share }) => [name, share]),
    [
      ['multicast', 1],
      ['web2', 0.5],
    ],
  )
})

test('when a delivery is an undo, its title and its line in the list say so, and it counts the members that have rolled back', () => {
  const board = sampleBoard()
  assert.equal(viewOf(board).delivery?.route, '/srv/app to all, at app')
  for (const row of [board.shown!, board.deliveries['d1']!]) Object.assign(row, { undoes: 'old', doneCount: 2 })
  const { delivery, deliveries } = viewOf(board)
  assert.deepEqual(
    [delivery?.name, delivery?.route, delivery?.done],
    ['undo of app', 'rolls back old on all, at app', '2 of 3 rolled back'],
  )
  assert.deepEqual(
    deliveries.map(({ name }) => name),
    ['undo of app', 'app'],
  )
})

test('when members of a batch have failed, the batch shows their number, and ends as failed', () => {
  const board = sampleBoard()
  const stepsAt = (begun: number, states: string): string[] | undefined => {
    Object.assign(board.shown!, { states, batches: { sizes: [1, 2, 2, 2], failedCounts: [0, 2, 1, 1], begun, maxFailed: '5' } })
    return viewOf(board).delivery?.batches?.steps.map(({ state, words }) => `${state}: ${words}`)
  }
  assert.deepEqual(stepsAt(3, '-dft'), ['over: over', 'failed: over, 2 failed', 'now: switching, 1 failed', 'later: later'])
  assert.deepEqual(stepsAt(4, '-dfd'), ['over: over', 'failed: over, 2 failed', 'failed: over, 1 failed', 'failed: over, 1 failed'])
})

test('keys lead round the nodes in trouble, along the deliveries, and to a node by a part of its name', () => {
  const view = viewOf(sampleBoard())
  assert.deepEqual(
    [undefined, 'gone', 'web10'].map((name) => nextInTrouble(view, name)),
    ['gone', 'web10', 'gone'],
  )
  assert.deepEqual([deliveryBeside(view, 1), deliveryBeside(view, -1)], ['old', undefined])
  assert.deepEqual([findNode(view, ' B1'), findNode(view, 'x'), findNode(view, '')], ['web10', undefined, undefined])
})

test('the saving of the cache is shown once a client has used it', () => {
  const board = sampleBoard()
  const savingAt = (cacheBytes: number, cacheSavedBytes: number): unknown =>
    viewOf({ ...board, registry: { ...board.registry, cacheBytes, cacheSavedBytes } }).savings[2]
  assert.equal(savingAt(0, 0), undefined)
  assert.deepEqual(savingAt(4096, 1024), {
    title: 'Saved by the cache',
    figure: '1.0 KiB (25 %)',
    detail: 'Clients got 4.0 KiB of models and packages since the agents started. Counted so far: 2 of 3 nodes.',
  })
})

test('without streams, topics, pulled images and outbound members, the view has no parts for them', () => {
  const board = sampleBoard()
  delete board.shown!.sourceBytes
  const { savings, chains, sites } = viewOf({ ...board, streams: board.topics, registry: { ...board.registry, engineBytes: 0 } })
  assert.deepEqual([savings, chains, sites], [[], [], ''])
})
