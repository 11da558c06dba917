/** The rate of a link under given queues and losses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DelayControl, READ_EVERY_MS } from './delay-control.ts'

const RATE = 10_000_000

interface Step {
  readonly waitMs: number
  /** If this is left out, the kernel gives no figures. */
  readonly rttMs?: number
  readonly lost?: number
}

/** Runs each phase for ten seconds, and returns the control. */
function after(...phases: ((step: number) => Step)[]): DelayControl {
  const control = new DelayControl()
  let [now, arrivedBytes, lostPackets] = [0, 0, 0]
  for (const phase of phases) {
    for (let step = 0; step < 100; step++) {
      const { waitMs, rttMs, lost = 0 } = phase(step)
      arrivedBytes += (Math.min(RATE, control.bytesPerSec) * READ_EVERY_MS) / 1000
      lostPackets += lost
      const tcp = rttMs === undefined ? undefined : { rttMs, minRttMs: 1, lostPackets }
      control.measured({ arrivedBytes, waitMs, tcp }, RATE, (now += READ_EVERY_MS))
    }
  }
  return control
}

const queued = (): Step => ({ waitMs: 40, rttMs: 41 })

test('under a standing queue the rate falls to its guaranteed share, and it recovers without one', () => {
  const { bytesPerSec, isYielding } = after(queued)
  assert.deepEqual([bytesPerSec, isYielding], [RATE / 32, true])
  assert.equal(after(queued, () => ({ waitMs: 0, rttMs: 1 })).bytesPerSec, Infinity)
})

test('when a buffer overflows below the target, the link yields', () => {
  assert.ok(after(() => ({ waitMs: 8, rttMs: 9, lost: 1 })).isYielding)
})

test("without the kernel's figures, the link yields above 60 ms", () => {
  assert.deepEqual(
    [50, 120].map((waitMs) => after(() => ({ waitMs })).isYielding),
    [false, true],
  )
})

for (const [situation, phase] of Object.entries<(step: number) => Step>({
  'a queue on the way back': () => ({ waitMs: 0, rttMs: 200 }),
  'a receiver that waits for its CPU': () => ({ waitMs: 200, rttMs: 1 }),
  'loss without a queue': () => ({ waitMs: 100, rttMs: 2, lost: 5 }),
  'a queue that empties between bursts': (step) => (step % 5 === 0 ? { waitMs: 0, rttMs: 1 } : queued()),
}))
  test(`${situation} sets no limit`, () => assert.equal(after(phase).bytesPerSec, Infinity))
