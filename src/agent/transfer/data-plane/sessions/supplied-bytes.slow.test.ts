/** Which chunks are taken from bytes that are made here, and which are left to other nodes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../../../core/lib/random.ts'
import { SuppliedBytes } from './supplied-bytes.ts'

interface Bed {
  readonly supplied: SuppliedBytes
  /** The number of known entries, the chunks that are here, and the calls that the host got. */
  readonly state: { known: number; readonly have: Set<number>; readonly holds: number[]; brought: number }
  readonly content: Uint8Array
}

/** A content of chunks with the given lengths; each byte says where it belongs. */
function bed(lengths: readonly number[], known: number = lengths.length): Bed {
  const offsets = [0]
  for (const length of lengths) offsets.push(offsets.at(-1)! + length)
  const content = Uint8Array.from({ length: offsets.at(-1)! }, (_, at) => (at * 7 + (at >>> 8)) & 0xff)
  const state: Bed['state'] = { known, have: new Set(), holds: [], brought: 0 }
  const supplied = new SuppliedBytes({
    manifest: {
      get knownBytes() {
        return offsets[state.known]!
      },
      chunkAt: (offset) => offsets.findLastIndex((start) => start <= offset),
      chunkOffset: (chunk) => offsets[chunk]!,
      chunkBytes: (chunk) => lengths[chunk]!,
    },
    isMissing: (chunk) => !state.have.has(chunk),
    hold: (fromChunk) => state.holds.push(fromChunk),
    caughtUp: () => Promise.resolve(),
    // Overwrites the bytes, so that a later read fails as it would with freed memory.
    spent: (bytes) => void bytes.fill(0xee),
    bring: (first, count, parts) => {
      state.brought++
      if (!Buffer.concat(parts).equals(content.subarray(offsets[first], offsets[first + count]))) return
      for (let chunk = first; chunk < first + count; chunk++) state.have.add(chunk)
    },
  })
  return { state, supplied, content }
}

test('pieces of any length make whole chunks, and nothing is asked of others until the end', async () => {
  const random = new Random('supplied')
  for (let round = 0; round < 30; round++) {
    const lengths = Array.from({ length: 1 + random.below(40) }, () => 1 + random.below(5000))
    const { state, supplied, content } = bed(lengths)
    const total = content.length
    for (let at = 0; at < total;) {
      const length = Math.min(total - at, 1 + random.below(9000))
      await supplied.add(at, content.slice(at, at + length))
      at += length
    }
    assert.equal(state.have.size, lengths.length)
    assert.deepEqual(state.holds, [0])
    supplied.end()
    assert.deepEqual(state.holds, [0, Infinity])
  }
})

test('a wrong byte costs its chunk, which others are asked for at once', async () => {
  const { state, supplied, content } = bed([100, 100, 100, 100])
  const bytes = content.slice()
  bytes[150]! ^= 1
  await supplied.add(0, bytes)
  assert.deepEqual([...state.have], [0, 2, 3])
  assert.deepEqual(state.holds, [0, 2])
})

test('a gap loses only the chunks that it touches', async () => {
  const { state, supplied, content } = bed([100, 100, 100, 100, 100])
  await supplied.add(0, content.slice(0, 150))
  await supplied.add(250, content.slice(250))
  assert.deepEqual([...state.have], [0, 3, 4])
  assert.deepEqual(state.holds, [0, 2])
})

test('bytes wait for the manifest, a bounded number of them', async () => {
  const MB = 1024 * 1024
  const { state, supplied, content } = bed([5 * MB, 5 * MB, 5 * MB], 0)
  await supplied.add(0, content.slice(0, 5 * MB))
  let isTaken = false
  const second = supplied.add(5 * MB, content.slice(5 * MB, 10 * MB)).then(() => (isTaken = true))
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(isTaken, false)
  state.known = 3
  supplied.grew()
  await second
  assert.deepEqual([...state.have], [0, 1])
})

test('waiters continue when the supply ends', async () => {
  const MB = 1024 * 1024
  const { state, supplied, content } = bed([5 * MB, 5 * MB], 0)
  const adding = supplied.add(0, content.slice())
  supplied.end()
  await adding
  await supplied.add(10 * MB, new Uint8Array(10))
  assert.equal(state.brought, 0)
})

test('bytes that arrived before their entries are kept when the supply ends', async () => {
  const { state, supplied, content } = bed([100, 100, 100], 1)
  await supplied.add(0, content.slice())
  supplied.finish()
  assert.deepEqual([...state.have], [0])
  assert.deepEqual(state.holds, [0])
  state.known = 2
  supplied.grew()
  assert.deepEqual(state.holds, [0])
  state.known = 3
  supplied.grew()
  assert.deepEqual([...state.have], [0, 1, 2])
  assert.deepEqual(state.holds, [0, Infinity])
})

test('a part of a chunk is not waited for when no more comes', async () => {
  const { state, supplied, content } = bed([100, 100, 100])
  await supplied.add(0, content.slice(0, 150))
  supplied.finish()
  assert.deepEqual([...state.have], [0])
  assert.deepEqual(state.holds, [0, Infinity])
})
