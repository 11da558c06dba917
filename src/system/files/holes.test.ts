import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { withoutZeros } from './holes.ts'

test('the ranges written over zeros reproduce the bytes, and hold no long run of zeros', async () => {
  const part = fc.tuple(fc.integer({ min: 0, max: 255 }), fc.integer({ min: 0, max: 100_000 }))
  await fc.assert(
    fc.property(fc.array(fc.array(part, { maxLength: 4 }), { maxLength: 4 }), fc.integer({ min: 0, max: 1000 }), (runs, position) => {
      const parts = runs.map((run) => Buffer.concat(run.map(([byte, length]) => Buffer.alloc(length, byte % 3))))
      const whole = Buffer.concat(parts)
      const written = Buffer.alloc(whole.length)
      for (const { position: at, bytes, parts: kept } of withoutZeros(parts, position)) {
        assert.equal(Buffer.concat(kept).copy(written, at - position), bytes)
        assert.ok(bytes > 0)
      }
      assert.ok(written.equals(whole))
    }),
    { numRuns: 200 },
  )
  assert.deepEqual(withoutZeros([new Uint8Array(1_000_000)], 7), [])
  const bytes = Buffer.alloc(100_000, 1)
  assert.deepEqual(withoutZeros([bytes], 7), [{ position: 7, bytes: 100_000, parts: [bytes] }])
})
