import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Payload, Slab } from '../buffers/slabs.ts'
import { ReadAhead } from './read-ahead.ts'

const BLOCK_BYTES = 4_000_000

function setUp(t: TestContext) {
  const state = { mayBeQuick: true, tripMs: 0 as number | undefined, unsentBytes: 0, isRead: false, now: 0, turns: 0, freed: 0 }
  t.mock.timers.enable({ apis: ['setTimeout'] })
  t.mock.method(performance, 'now', () => state.now)
  const readAhead = new ReadAhead({
    mayBeQuick: () => state.mayBeQuick,
    tripMs: () => state.tripMs,
    unsentBytes: () => state.unsentBytes,
    isRead: () => state.isRead,
    offsetOf: (chunk) => 2 * chunk,
  })
  /** Asks for a turn with two blocks unsent, and has the peers take them after so long. Returns whether the reading waited until then. */
  const waitsFor = async (ms: number): Promise<boolean> => {
    const before = state.turns
    state.unsentBytes = 2 * BLOCK_BYTES
    void readAhead.turn(BLOCK_BYTES).then(() => state.turns++)
    state.now += ms
    t.mock.timers.tick(ms)
    await nextTurn()
    const hasWaited = state.turns === before
    state.unsentBytes = BLOCK_BYTES
    readAhead.look()
    await nextTurn()
    assert.equal(state.turns, before + 1)
    return hasWaited
  }
  const run = (): Payload => new Payload(new Uint8Array(8), new Slab(Buffer.alloc(8), () => state.freed++))
  return { state, readAhead, waitsFor, run }
}

test('the reading waits for quick peers however long the content is, and not for one that stops', async (t) => {
  const { waitsFor } = setUp(t)
  for (let block = 0; block < 100; block++) assert.equal(await waitsFor(100), true)
  assert.equal(await waitsFor(1100), false)
})

test('the reading leaves slow peers behind after a few blocks, and frees the kept runs', async (t) => {
  const { state, readAhead, waitsFor, run } = setUp(t)
  await readAhead.turn(BLOCK_BYTES)
  readAhead.keep(0, 4, run())
  const waits: boolean[] = []
  for (let block = 0; block < 8; block++) waits.push(await waitsFor(400))
  assert.deepEqual(waits, [true, true, true, true, true, true, false, false])
  assert.deepEqual([state.freed, readAhead.isOn], [1, false])
})

test('without peers nothing waits and nothing is kept', async (t) => {
  const { state, readAhead, waitsFor, run } = setUp(t)
  state.mayBeQuick = false
  readAhead.keep(0, 4, run())
  assert.deepEqual([await waitsFor(1), state.freed], [false, 1])
})

test('the first peer has half a second to come', async (t) => {
  const { state, waitsFor } = setUp(t)
  state.tripMs = undefined
  assert.equal(await waitsFor(600), false)
})

test('on a long path the reading stays further ahead', async (t) => {
  const { state, waitsFor } = setUp(t)
  for (let block = 0; block < 20; block++) await waitsFor(100)
  state.tripMs = 150
  assert.equal(await waitsFor(100), false)
})

test('a run that no peer takes is freed some blocks later', async (t) => {
  const { state, readAhead, run } = setUp(t)
  for (let block = 0; block < 10; block++) {
    await readAhead.turn(BLOCK_BYTES)
    readAhead.keep(100 * block, 4, run())
  }
  assert.equal(state.freed, 6)
})

test('a run is handed out once, and those that no peer needs are freed at the end', async (t) => {
  const { state, readAhead, run } = setUp(t)
  await readAhead.turn(BLOCK_BYTES)
  for (const firstChunk of [0, 4]) readAhead.keep(firstChunk, 4, run())
  const parts = [readAhead.take(0, 1), readAhead.take(1, 3)]
  assert.deepEqual(
    parts.map((part) => part?.bytes.length),
    [2, 6],
  )
  assert.equal(readAhead.take(0, 4), undefined)
  readAhead.look()
  assert.equal(state.freed, 0)
  state.isRead = true
  readAhead.look()
  assert.equal(state.freed, 1)
})
