import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { CodecTime, Compressor } from './compressor.ts'
import { sampleRows } from './testing/sample-rows.ts'

const ROWS = sampleRows(1, 100_000)

/** Each reading of the clock takes `stepMs`. */
function bed(stepMs = 0): { compressor: Compressor; clock: { nowMs: number; idleMs: number } } {
  const clock = { nowMs: 0, idleMs: 0 }
  return {
    compressor: new Compressor(new CodecTime(() => ({ ...clock, nowMs: (clock.nowMs += stepMs) }))),
    clock,
  }
}

/** Offers the run `count` times, and returns for each time whether the compressor tried it. */
function offer(compressor: Compressor, run: Uint8Array, count: number): boolean[] {
  return Array.from({ length: count }, () => compressor.wantsNext() && (compressor.compress(run), true))
}

test('random bytes and very short runs never reach the codec', () => {
  const { compressor } = bed()
  for (let i = 0; i < 200; i++) assert.equal(compressor.compress(randomBytes(5000)), undefined)
  assert.equal(compressor.compress(ROWS.subarray(0, 1000)), undefined)
  assert.equal(compressor.inputBytes, 0)
})

test('text and base64 are compressed', () => {
  const { compressor } = bed()
  assert.ok(compressor.compress(ROWS)!.length < ROWS.length / 3)
  assert.ok(compressor.compress(Buffer.from(randomBytes(30_000).toString('base64')))!.length < 32_000)
})

test('while runs do not shrink, fewer and fewer are tried, until a run shrinks again', () => {
  const { compressor } = bed()
  const tried = offer(compressor, randomBytes(5000), 53).flatMap((isTried, index) => (isTried ? [index] : []))
  assert.deepEqual(tried, [0, 2, 5, 10, 19, 36])
  assert.deepEqual(offer(compressor, ROWS, 3), [true, true, true])
})

test('a busy thread compresses only some of the runs, and an idle thread compresses all of them', () => {
  const { compressor, clock } = bed(10)
  const busy = offer(compressor, ROWS, 200).filter(Boolean).length
  assert.ok(busy > 20 && busy < 150, `${busy} runs`)
  for (let i = 0; i < 50; i++) {
    clock.idleMs += 30
    assert.deepEqual(offer(compressor, ROWS, 1), [true])
  }
})
