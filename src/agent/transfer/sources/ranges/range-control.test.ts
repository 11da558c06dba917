import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RangeControl } from './range-control.ts'

const MIB = 1024 * 1024
const STEP_MS = 50

/** The number of connections at each step, at a source whose total rate in bytes per ms follows from that number. */
function run(control: RangeControl, from: number, to: number, rateOf: (connections: number) => number): number[] {
  const seen: number[] = []
  for (let now = from + STEP_MS; now <= to; now += STEP_MS) {
    control.received(STEP_MS * rateOf(control.connections), now)
    seen.push(control.connections)
  }
  return seen
}

test('the number of connections doubles up to the limit, as long as each new one adds its full rate', () => {
  assert.deepEqual([...new Set(run(new RangeControl(24, 0), 0, 2000, (count) => 10_000 * count))], [4, 8, 16, 24])
  assert.equal(new RangeControl(2, 0).connections, 2)
  assert.equal(new RangeControl(16, 0, 8).connections, 8)
})

test('when more connections do not raise the rate, they are dropped again, and tried less and less often', () => {
  const seen = run(new RangeControl(64, 0), 0, 120_000, (count) => 10_000 * Math.min(count, 8))
  assert.equal(Math.max(...seen), 16)
  assert.ok(seen.filter((count) => count === 8).length > 0.95 * seen.length)
})

test('the limit of connections counts as reached only if the step to it raised the rate', () => {
  const [growing, level] = [new RangeControl(16, 0), new RangeControl(16, 0)]
  run(growing, 0, 5000, (count) => 10_000 * count)
  assert.equal(growing.isAtLimit, true)
  for (let at = 0; at < 5000; at += 100) {
    run(level, at, at + 100, (count) => 10_000 * Math.min(count, 8))
    assert.equal(level.isAtLimit, false)
  }
})

test('on a thin link only the first range runs, even if the link becomes thin later', () => {
  for (const fastMs of [0, 10_000]) {
    const control = new RangeControl(16, 0)
    run(control, 0, fastMs, (count) => 10_000 * count)
    const seen = run(control, fastMs, fastMs + 300_000, () => 250).slice(6000 / STEP_MS)
    assert.equal(Math.max(...seen), 2)
    assert.ok(seen.filter((count) => count === 1).length > 0.85 * seen.length)
  }
})

test('a server that gives each connection a low rate gets all connections, after one try of the first range alone', () => {
  const seen = run(new RangeControl(16, 0), 0, 60_000, (count) => 100 * count)
  assert.deepEqual(
    seen.filter((count, at) => count !== seen[at - 1]),
    [4, 1, 16],
  )
})

test('when slow connections deliver in bursts, the first range is not tried alone again', () => {
  const control = new RangeControl(16, 0)
  run(control, 0, 10_000, (count) => 200 * count)
  for (let at = 10_000; at < 60_000; at += 5000) {
    const seen = [...run(control, at, at + 1000, (count) => 600 * count), ...run(control, at + 1000, at + 5000, (count) => 100 * count)]
    assert.deepEqual([...new Set(seen)], [16])
  }
})

test('a pause of the source is not taken for a thin link', () => {
  const control = new RangeControl(16, 0)
  run(control, 0, 2000, (count) => 1000 * count)
  assert.deepEqual([...new Set(run(control, 60_000, 70_000, (count) => 1000 * count))], [16])
})

test('after refusals only the working connections stay, and none is added before Retry-After', () => {
  const control = new RangeControl(16, 0)
  const rateOf = (count: number): number => 10_000 * count
  run(control, 0, 2000, rateOf)
  for (let others = 15; others >= 3; others--) control.refused(others, 2000, 10_000)
  assert.deepEqual([...new Set(run(control, 2000, 11_900, rateOf))], [3])
  assert.equal(run(control, 11_900, 14_000, rateOf).at(-1), 16)
  control.refused(0, 14_000)
  assert.equal(control.connections, 1)
})

test('a range lasts half a second, longer where answers are late, and is shorter at the end and under a limit', () => {
  const settled = (bytesPerMs: number, answerMs: number): RangeControl => {
    const control = new RangeControl(16, 0)
    for (let count = 0; count < 8; count++) {
      const bytes = control.rangeBytes(Infinity, Infinity)
      control.rangeRead(bytes, answerMs + bytes / bytesPerMs, answerMs)
    }
    return control
  }
  const near = (actual: number, expected: number): void => assert.ok(Math.abs(actual - expected) <= 1, `${actual} is not ${expected}`)
  near(settled(10_000, 5).rangeBytes(Infinity, Infinity), 5_000_000)
  near(settled(10_000, 200).rangeBytes(Infinity, Infinity), 16_000_000)
  near(settled(100, 5).rangeBytes(Infinity, Infinity), MIB)
  near(settled(1_000_000, 1).rangeBytes(Infinity, Infinity), 64 * MIB)
  near(settled(1_000_000, 1).rangeBytes(8 * MIB, Infinity), 2 * MIB)
  near(settled(1_000_000, 1).rangeBytes(Infinity, 4_000_000), 500_000)
})

test('a slow first range is cut off, the next only after twice the time, and never when it is nearly done', () => {
  const control = new RangeControl(16, 0)
  const slow = { begunAt: 0, bytes: 1000, leftBytes: MIB }
  assert.equal(control.cutsHead(slow, 5000), false, 'nothing is known of other connections')
  control.rangeRead(MIB, 100, 1)
  assert.equal(control.cutsHead(slow, 1900), false)
  assert.equal(control.cutsHead({ ...slow, bytes: 10 * MIB }, 2000), false)
  assert.equal(control.cutsHead({ ...slow, leftBytes: 10 }, 2000), false)
  assert.deepEqual(
    [2000, 3900, 4000].map((now) => control.cutsHead(slow, now)),
    [true, false, true],
  )
})
