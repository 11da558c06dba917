import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Leftover } from './leftover.ts'

const LINK = 10_000_000
const PERIOD_MS = 400

/** Two transfers on a link that gives each half if both want more. Demands and the returned averages are shares of the link. */
function run(leftover: Leftover, seconds: number, higherDemand: number, lowerDemand = 1): { higher: number; lower: number } {
  const periods = (1000 * seconds) / PERIOD_MS
  const mean = { higher: 0, lower: 0 }
  for (let i = 0; i < periods; i++) {
    const lower = Math.min(lowerDemand, leftover.bytesPerSec / LINK, Math.max(0.5, 1 - higherDemand))
    const higher = Math.min(higherDemand, 1 - lower)
    leftover.measured({ higher: higher * LINK, lower: lower * LINK }, PERIOD_MS, i * PERIOD_MS)
    mean.higher += higher / periods
    mean.lower += lower / periods
  }
  return mean
}

function overtaken(): Leftover {
  const leftover = new Leftover()
  run(leftover, 10, 0)
  leftover.expect(Infinity)
  return leftover
}

test('a higher-priority transfer that can fill the link gets most of it, and the lower one keeps a trickle', () => {
  for (const seconds of [2, 120]) {
    const { higher, lower } = run(overtaken(), seconds, 1)
    assert.ok(higher > 0.9 && lower > 0.049, `${higher} and ${lower} in ${seconds} s`)
  }
})

test('beside a slow or stalled higher transfer, most of the link stays in use', () => {
  for (const demand of [0, 0.01, 0.2, 0.5, 0.7]) {
    const leftover = overtaken()
    run(leftover, 4, demand)
    const { higher, lower } = run(leftover, 60, demand)
    assert.ok(higher >= 0.95 * demand && higher + lower > 0.7, `${higher} and ${lower} at a demand of ${demand}`)
  }
})

test('a lower transfer that begins later finds the capacity that the higher one never used', () => {
  const leftover = new Leftover()
  run(leftover, 10, 0.1, 0)
  run(leftover, 6, 0.1)
  assert.ok(run(leftover, 2, 0.1).lower > 0.6)
})

test('a higher transfer that resumes after a stall takes the link back', () => {
  const leftover = overtaken()
  run(leftover, 20, 0)
  assert.equal(leftover.bytesPerSec, Infinity)
  assert.ok(run(leftover, 10, 1).higher > 0.8)
})

test('a small higher transfer leaves most of the link to the lower one', () => {
  const leftover = new Leftover()
  run(leftover, 10, 0)
  leftover.expect(50_000)
  assert.ok(leftover.bytesPerSec > 0.95 * LINK)
  assert.ok(run(leftover, 60, 0.01).lower > 0.85)
})

test('while earlier data of the lower transfer still fills the link, the higher one keeps its room', () => {
  const leftover = overtaken()
  for (let i = 0; i < 10; i++) leftover.measured({ higher: 0.05 * LINK, lower: 0.95 * LINK }, PERIOD_MS, i * PERIOD_MS)
  assert.ok(leftover.bytesPerSec < 0.06 * LINK)
})

test('when a rate limit is set after a fast transfer, the lower priority gets its share of the limit, not of the old capacity', () => {
  const leftover = new Leftover()
  leftover.measured({ higher: 0, lower: 1e8 }, 10_000, 1000)
  leftover.measured({ higher: 5e5, lower: 5e5 }, 400, 1400)
  leftover.capAt(1e6)
  assert.ok(leftover.bytesPerSec < 5e5, String(leftover.bytesPerSec))
})
