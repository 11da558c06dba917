import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { CodecTime, Compressor } from '../compression/compressor.ts'
import { sampleRows } from '../compression/testing/sample-rows.ts'
import { blocksIn, CompressedBlocks, isCompressedBlock } from './compressed-blocks.ts'

const BLOCK_BYTES = 20_000

/** A block begins with the type of its first segment. */
const blockOf = (bytes: Uint8Array): Buffer => Buffer.from(bytes).fill(2, 0, 1)

async function sent(blocks: readonly Uint8Array[]): Promise<{ payloads: Uint8Array[]; savedBytes: number }> {
  const rest = [...blocks]
  const source = { next: () => Promise.resolve({ isEnd: rest.length === 0, payload: rest.shift() }) }
  const compressed = new CompressedBlocks(source, new Compressor(new CodecTime(() => ({ nowMs: 0, idleMs: 0 }))), BLOCK_BYTES)
  const result = { payloads: [] as Uint8Array[], savedBytes: 0 }
  for (let next = await compressed.next(); next.payload !== undefined; next = await compressed.next()) {
    result.payloads.push(next.payload)
    result.savedBytes += next.savedBytes ?? 0
  }
  return result
}

const lengthOf = (blocks: readonly Uint8Array[]): number => blocks.reduce((sum, { length }) => sum + length, 0)

test('any mix of blocks arrives whole and in order, in blocks that fit', async () => {
  const kinds = [sampleRows(1, BLOCK_BYTES), sampleRows(2, 100), randomBytes(BLOCK_BYTES), Buffer.alloc(BLOCK_BYTES)].map(blockOf)
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...kinds), { maxLength: 40, size: 'max' }), async (blocks) => {
      const { payloads, savedBytes } = await sent(blocks)
      const arrived = payloads.flatMap((one) => (isCompressedBlock(one) ? [...blocksIn(one)].map(({ block }) => block) : [one]))
      assert.deepEqual(arrived, blocks)
      assert.ok(payloads.every(({ length }) => length <= BLOCK_BYTES))
      assert.equal(savedBytes, lengthOf(blocks) - lengthOf(payloads))
    }),
    { seed: 1, numRuns: 40 },
  )
})

test('several blocks of text are compressed into a single block', async () => {
  const { payloads } = await sent([1, 2, 3].map((seed) => blockOf(sampleRows(seed, BLOCK_BYTES))))
  assert.equal(payloads.length, 1)
})

test('a corrupted block never causes an exception, and never expands to more than 32 times its length', async () => {
  const [good] = (await sent([1, 2].map((seed) => blockOf(sampleRows(seed, BLOCK_BYTES))))).payloads
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.oneof(fc.nat(20), fc.nat(good!.length - 1)), fc.nat(255)), { minLength: 1 }), (changes) => {
      const bad = good!.slice()
      for (const [at, byte] of changes) bad[at] = byte
      assert.ok(lengthOf([...blocksIn(bad)].map(({ block }) => block)) <= 32 * bad.length)
    }),
    { seed: 1, numRuns: 300 },
  )
})
