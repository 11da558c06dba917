import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { zstdCompressSync } from 'node:zlib'
import * as fc from 'fast-check'
import { compress, decompress, MAX_RATIO } from './compressed-bytes.ts'
import { sampleRows } from './testing/sample-rows.ts'

const RUNS = { seed: 1, numRuns: 300 }
const ROWS = sampleRows(1, 300_000)

function plainOf(compressed: Uint8Array, bytes: number): Buffer | undefined {
  const target = Buffer.alloc(bytes)
  return decompress(compressed, target) ? target : undefined
}

test('bytes of any length come back as they were, and only at that length', async () => {
  await fc.assert(
    fc.property(
      fc.oneof(fc.integer({ min: 200, max: 400 }), fc.integer({ min: 200, max: ROWS.length })),
      fc.constantFrom(1, 3),
      (bytes, level) => {
        const compressed = compress(ROWS.subarray(0, bytes), level)!
        assert.deepEqual(plainOf(compressed, bytes), ROWS.subarray(0, bytes))
        for (const other of [bytes - 1, bytes + 1]) assert.equal(plainOf(compressed, other), undefined)
      },
    ),
    { ...RUNS, numRuns: 60 },
  )
})

test('the longest run comes back, although it is longer than the window of its frame', () => {
  const run = Buffer.alloc(16 * 2 ** 20, ROWS)
  assert.ok(plainOf(compress(run, 3)!, run.length)?.equals(run))
})

test('random bytes have no compressed form', () => {
  assert.equal(compress(randomBytes(50_000), 3), undefined)
})

test('zeros are padded to the greatest ratio, and are refused without that padding or with any other', () => {
  const zeros = Buffer.alloc(2 ** 20)
  const padded = compress(zeros, 3)!
  assert.equal(padded.length, zeros.length / MAX_RATIO)
  assert.deepEqual(plainOf(padded, zeros.length), zeros)
  for (const other of [
    zstdCompressSync(zeros, { pledgedSrcSize: zeros.length }),
    padded.with(padded.length - 1, 1),
    Buffer.concat([padded, Buffer.alloc(1)]),
  ])
    assert.equal(plainOf(other, zeros.length), undefined)
})

test('a second frame is refused, also an empty one that a codec would skip', () => {
  const half = compress(ROWS.subarray(0, 10_000), 3)!
  const skippable = Buffer.from('502a4d1800000000', 'hex')
  assert.equal(plainOf(Buffer.concat([half, half]), 20_000), undefined)
  for (const parts of [
    [half, skippable],
    [skippable, half],
  ])
    assert.equal(plainOf(Buffer.concat(parts), 10_000), undefined)
})

test('a frame that holds more than it states is refused, and nothing is written behind the target', () => {
  const bytes = 100_000
  // 2,000 blocks that each repeat one byte 100,000 times.
  const block = (isLast: boolean): Buffer => Buffer.from(Uint32Array.of((bytes << 3) | 2 | Number(isLast) | (7 << 24)).buffer)
  const blocks = Array.from({ length: 2000 }, (_, index) => block(index === 1999))
  const bomb = Buffer.concat([Buffer.from('28b52ffda0', 'hex'), Buffer.from(Uint32Array.of(bytes).buffer), ...blocks])
  const memory = Buffer.alloc(bytes + 1)
  assert.equal(decompress(bomb, memory.subarray(0, bytes)), false)
  assert.equal(memory[bytes], 0)
})

test('a changed or shortened frame never throws, and leaves the codec working', async () => {
  const plain = ROWS.subarray(0, 20_000)
  const good = compress(plain, 3)!
  const place = fc.oneof(fc.nat(15), fc.nat(good.length - 1))
  await fc.assert(
    fc.property(fc.array(fc.tuple(place, fc.nat(255)), { maxLength: 4 }), fc.option(place), (changes, end) => {
      const bad = good.slice()
      for (const [at, byte] of changes) bad[at] = byte
      const result = plainOf(bad.subarray(0, end ?? undefined), plain.length)
      if (end !== null) assert.equal(result, undefined)
      assert.deepEqual(plainOf(good, plain.length), plain)
    }),
    RUNS,
  )
})

test('arbitrary bytes behind a valid beginning are refused', async () => {
  const good = compress(ROWS.subarray(0, 1000), 3)!
  await fc.assert(
    fc.property(fc.nat(10), fc.uint8Array({ maxLength: 200, size: 'max' }), (kept, rest) => {
      assert.equal(plainOf(Buffer.concat([good.subarray(0, kept), rest]), 1000), undefined)
    }),
    RUNS,
  )
})
