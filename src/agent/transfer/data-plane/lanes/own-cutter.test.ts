import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { closeSync, openSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { chunksOf, fastDirectory, randomBytes } from '../../store/testing/store-fixture.ts'
import { CutOrder } from './cut-order.ts'
import type { CutBlock } from './cut-plan.ts'
import { ownCutter } from './own-cutter.ts'

const BYTES = randomBytes('source', 20_000)

function cut(range: { path: string; fd?: number; position: number }, stallTimeoutMs = 60_000): Promise<CutBlock> {
  const plan = { order: new CutOrder().memory, averageBytes: 256, strideChunks: 4, blockBytes: BYTES.length, copy: undefined }
  const cutter = ownCutter(plan, { keep: (_first, _count, run) => run.release(), stallTimeoutMs, signal: new AbortController().signal })
  const ranges = [{ ...range, bytes: BYTES.length }]
  return cutter.cut({ number: 0, offset: 0, bytes: BYTES.length, ranges, rangesFrom: 0, endsWith: 'byte' })
}

test('a file is cut as by the reference, and one that has become shorter or is gone says so', async (t) => {
  const path = join(fastDirectory(t), 'source')
  writeFileSync(path, BYTES)
  assert.deepEqual((await cut({ path, position: 0 })).lengths, chunksOf(BYTES, 256).lengths)
  await assert.rejects(cut({ path, position: 1 }), { code: 'path-changed' })
  await assert.rejects(cut({ path: `${path}-gone`, position: 0 }), { code: 'path-not-found' })
})

test('a read that does not return fails with disk-stalled, and the thread goes on', async (t) => {
  const path = join(fastDirectory(t), 'pipe')
  execFileSync('mkfifo', [path])
  const fd = openSync(path, 'r+')
  const alive = setInterval(() => undefined, 1000)
  t.after(() => {
    clearInterval(alive)
    closeSync(fd)
  })
  // The position -1 reads from a pipe, which waits for its first byte.
  await assert.rejects(cut({ path, fd, position: -1 }, 50), { code: 'disk-stalled' })
  writeSync(fd, BYTES)
})
