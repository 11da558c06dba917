import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Bitfield } from '../../lib/bitfield.ts'
import { Random } from '../../lib/random.ts'
import type { ContentView } from '../content-view.ts'
import { FailingParents } from './failing-parents.ts'
import { Neighbour } from '../neighbour.ts'
import { PeerState } from '../peer-state.ts'

const CHUNKS = 400
const STEP_MS = 20

/** The parent of stripe 1. In each step it gains `gains` runs of the two stripes, and sends `sends` runs. */
interface Parent {
  readonly gains: readonly [number, number]
  readonly sends: number
}

/** The parents that are named after `fromMs`. The parent of stripe 0 sends a run in each step, and is finished after 4 s. */
function named(parent: Parent, fromMs = 0): string[] {
  const content = { knownChunks: CHUNKS, runChunks: 1, strideRuns: 1, isComplete: true } as ContentView
  const options = { id: 'me', address: '', zone: '', content, isOrigin: false, canReuse: false, random: new Random(1) }
  const state = Object.assign(new PeerState(options, new Bitfield(CHUNKS)), { stripes: 2, parents: ['good', 'other'], clearedTo: CHUNKS })
  for (const id of state.parents) state.neighbours.set(id, new Neighbour(id, undefined, CHUNKS))
  const failing = new FailingParents(state)
  const found: Set<string> = new Set()
  for (let now = 0; now < 8000; now += STEP_MS) {
    const runAt = (rate: number, stripe: number): number => Math.min(CHUNKS - 2, 2 * Math.floor((rate * now) / STEP_MS)) + stripe
    parent.gains.forEach((rate, stripe) => state.parentOf(1)!.announced.set(runAt(rate, stripe)))
    for (const run of [runAt(1, 0), runAt(parent.sends, 1)]) {
      if (state.have.has(run)) continue
      state.have.set(run)
      failing.arrived(state.parentOf(run % 2)!, run, 1, now)
    }
    for (const id of failing.take()) if (now >= fromMs) found.add(id)
  }
  return [...found]
}

test('a parent is named if it is frozen, or slow in either direction', () => {
  assert.deepEqual(named({ gains: [0, 0], sends: 0 }), ['other'])
  assert.deepEqual(named({ gains: [0.1, 0.1], sends: 0.1 }), ['other'])
  assert.deepEqual(named({ gains: [1, 1], sends: 0.1 }), ['other'])
  assert.deepEqual(named({ gains: [1, 1], sends: 0.5 }), ['other'])
})

test('a parent that keeps runs back is still named when the other stripe is finished', () => {
  assert.deepEqual(named({ gains: [1, 1], sends: 0.1 }, 5000), ['other'])
})

test('a parent is not named if it is only somewhat slower, or is starved itself', () => {
  assert.deepEqual(named({ gains: [1, 1], sends: 0.7 }), [])
  assert.deepEqual(named({ gains: [1, 0.1], sends: 0.1 }), [])
})
