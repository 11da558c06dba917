import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BusyCores } from '../busy-cores.ts'
import type { PeerState } from '../peer-state.ts'
import { QuietMode } from './quiet-mode.ts'

const stateOf = (strideRuns = 4): PeerState =>
  ({ stripes: 2, strideRuns, isDone: false, heldFrom: Infinity, cores: new BusyCores() }) as PeerState

/** A peer that has got long frames in both stripes until the time 5000. */
function flowing(strideRuns = 4, state = stateOf(strideRuns)): QuietMode {
  const quiet = new QuietMode(state)
  quiet.planned(0)
  for (let now = 100; now <= 5000; now += 100) quiet.arrived((now / 100) % 2, strideRuns, now)
  return quiet
}

const modeAt = (quiet: QuietMode, now: number): string => (quiet.isOn(now) ? 'quiet' : quiet.defersDials(now) ? 'announces' : 'dials')

test('a new peer announces as usual, and dials further neighbours if no long frames come', () => {
  const state = stateOf()
  const quiet = new QuietMode(state)
  quiet.planned(0)
  assert.deepEqual([modeAt(quiet, 200), modeAt(quiet, 300)], ['announces', 'dials'])
  const modes = [1000, 3000].map((now) => {
    state.cores.waited(40, now)
    return modeAt(quiet, now)
  })
  assert.deepEqual(modes, ['announces', 'dials'], 'busy cores give the frames more time')
  assert.equal(modeAt(flowing(1), 5000), 'dials')
})

test('the mode ends when one stripe pauses, when the frames become short, and for a while after a trouble', () => {
  const [paused, shortened, troubled] = [flowing(), flowing(), flowing()]
  assert.equal(modeAt(paused, 5000), 'quiet')
  paused.arrived(0, 4, 6000)
  assert.equal(modeAt(paused, 6000), 'dials')
  for (let frame = 0; frame < 8; frame++) shortened.arrived(frame % 2, 1, 5010)
  assert.equal(modeAt(shortened, 5010), 'dials')
  troubled.troubled(5000)
  assert.equal(modeAt(troubled, 5000), 'dials')
  for (const stripe of [0, 1]) troubled.arrived(stripe, 4, 6000)
  assert.equal(modeAt(troubled, 6000), 'quiet')
})

test('a peer that another one needs announces as usual, but dials nobody', () => {
  const quiet = flowing()
  quiet.needed(5000)
  assert.equal(modeAt(quiet, 5000), 'announces')
})

test('on busy cores a peer stays quiet through short frames and a pause of seconds, and dials nobody when it has finished', () => {
  const state = stateOf()
  const quiet = flowing(4, state)
  const busyModeAt = (now: number): string => {
    state.cores.waited(40, now)
    return modeAt(quiet, now)
  }
  quiet.needed(5000)
  for (let frame = 0; frame < 8; frame++) quiet.arrived(0, 1, 5010)
  assert.equal(busyModeAt(7000), 'quiet')
  state.isDone = true
  assert.equal(quiet.defersDials(7000), true)
  state.isDone = false
  quiet.arrived(0, 4, 8000)
  assert.equal(busyModeAt(8100), 'dials', 'the other stripe has stopped')
})
