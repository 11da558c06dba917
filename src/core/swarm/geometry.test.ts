/** How many chunks are relayed at once (§4). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { averageChunkBytes, MAX_CHUNK_FACTOR } from '../content/chunk-size.ts'
import { DATA_PREAMBLE_BYTES, MAX_DATA_BODY_BYTES } from './frames.ts'
import { runChunksFor, strideRunsFor } from './geometry.ts'

const KIB = 1024
const MIB = 1024 * KIB
const GIB = 1024 * MIB

test('a run is F/1024 bytes up to 64 KiB, F/2048 beyond up to 1 MiB, twice that for few peers, and one chunk at the least', () => {
  const cases: [total: number | undefined, chunk: number, run: number, forFew: number][] = [
    [100 * KIB, 16 * KIB, 16 * KIB, 32 * KIB],
    [MIB, 16 * KIB, 16 * KIB, 32 * KIB],
    [32 * MIB, 16 * KIB, 32 * KIB, 64 * KIB],
    [64 * MIB, 16 * KIB, 64 * KIB, 128 * KIB],
    [128 * MIB, 16 * KIB, 64 * KIB, 128 * KIB],
    [256 * MIB, 32 * KIB, 128 * KIB, 256 * KIB],
    [GIB, 128 * KIB, 512 * KIB, 1024 * KIB],
    [4 * GIB, 512 * KIB, 1024 * KIB, 2048 * KIB],
    [40 * GIB, 512 * KIB, 1024 * KIB, 2048 * KIB],
    [undefined, 64 * KIB, 64 * KIB, 128 * KIB],
    [MIB, 256 * KIB, 256 * KIB, 256 * KIB],
  ]
  for (const [total, chunk, run, forFew] of cases) {
    for (const [peers, wanted] of [
      [undefined, run],
      [17, run],
      [16, forFew],
      [0, forFew],
    ] as const)
      assert.equal(runChunksFor(total, chunk, peers) * chunk, wanted, `${total} in chunks of ${chunk} to ${peers}`)
  }
})

test('a run lasts 20 ms on a quick link, as far as that delays the end by little', () => {
  const cases: [total: number, peers: number, bytesPerSec: number, run: number][] = [
    [128 * MIB, 3, 1_000_000, 128 * KIB],
    [128 * MIB, 3, 50 * 512 * KIB, 512 * KIB],
    [128 * MIB, 3, Infinity, MIB],
    [128 * MIB, 15, Infinity, 512 * KIB],
    [128 * MIB, 255, Infinity, 256 * KIB],
    [MIB, 1, Infinity, 32 * KIB],
    [GIB, 1, Infinity, MIB],
  ]
  for (const [total, peers, bytesPerSec, run] of cases) assert.equal(runChunksFor(total, 16 * KIB, peers, bytesPerSec) * 16 * KIB, run)
})

test('a run of the longest chunks fits a frame, however long the content is', () => {
  for (let total = 1; total <= 2 ** 48; total *= 2) {
    const chunk = averageChunkBytes(total)
    assert.ok(
      runChunksFor(total, chunk, 1, Infinity) * chunk * MAX_CHUNK_FACTOR + DATA_PREAMBLE_BYTES <= MAX_DATA_BODY_BYTES,
      `${total} bytes`,
    )
  }
})

test('a stride has up to 8 runs and 2 MiB, and a single run in a small content or among many peers', () => {
  assert.equal(strideRunsFor(256e6, 256 * KIB, 8), 8)
  assert.equal(strideRunsFor(64e6, 128 * KIB, 16), 4)
  assert.equal(strideRunsFor(4e9, 1024 * KIB, 1000), 2)
  assert.equal(strideRunsFor(400e9, 4096 * KIB, 4), 1)
  assert.equal(strideRunsFor(4e6, 32 * KIB, 8), 1)
  assert.equal(strideRunsFor(32e6, 32 * KIB, 10_000), 1)
})
