import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { fastDirectory, makeEvenSample, openSample, put, randomBytes } from '../store/testing/store-fixture.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { MIN_LANE_CONTENT_BYTES } from './lanes/content-lanes.ts'
import { LanePool } from './lanes/lane-pool.ts'
import { pieceEnds, readPiece } from './piece-reading.ts'

const MIB = 1024 * 1024
const CHUNK_BYTES = 600_000

test('the pieces of a large content', async (t) => {
  const directory = fastDirectory(t)
  const { store } = await openSample(t, join(directory, 'data'))
  const sample = makeEvenSample(randomBytes('large', MIN_LANE_CONTENT_BYTES), CHUNK_BYTES, MIB)
  const stored = await put(store, sample)
  const lanes = new LanePool({ threads: 1, stallTimeoutMs: 60_000, now: () => performance.now(), timeouts: new ManualClock() })
  t.after(() => lanes.close())
  const readsHere = t.mock.method(stored, 'readBytes').mock
  const check = async (offset: number, length: number, isChecked = false): Promise<void> => {
    const bytes = await readPiece(lanes, stored, { offset, length, isChecked, spare: new Uint8Array(2 * MIB) })
    assert.ok(Buffer.from(bytes).equals(sample.bytes.subarray(offset, offset + length)))
  }
  const isIncomplete = (error: unknown): boolean => isPolycastError(error, 'content-incomplete')
  const output = join(directory, 'output')

  await t.test('end where chunks do', () => {
    assert.deepEqual(pieceEnds(stored, 5).slice(0, 2), [6 * CHUNK_BYTES, 12 * CHUNK_BYTES])
    assert.deepEqual(pieceEnds(stored, sample.bytes.length - 1), [sample.bytes.length])
  })

  await t.test('are read by a lane, from the store and from a delivered file', async () => {
    await check(7, MIB)
    await check(7, 2 * MIB, true)
    await stored.output(output)
    await check(3 * CHUNK_BYTES, 3 * CHUNK_BYTES)
    await check(sample.bytes.length - MIB, MIB)
    assert.equal(readsHere.callCount(), 0)
  })

  await t.test('are read here if a lane fails, but not if its disk hangs', async (context) => {
    const take = context.mock.method(lanes, 'take', () => assert.fail(fail('lane-failed', { reason: 'no more threads' })))
    await check(0, MIB)
    take.mock.mockImplementation(() => assert.fail(fail('disk-stalled', { path: output, seconds: 60 })))
    await assert.rejects(check(0, MIB), (error) => isPolycastError(error, 'disk-stalled'))
  })

  await t.test('are refused where the delivered file was changed or cut', async () => {
    const fd = fs.openSync(output, 'r+')
    fs.writeSync(fd, 'changed', 4 * CHUNK_BYTES + 9)
    fs.ftruncateSync(fd, 20 * CHUNK_BYTES)
    fs.closeSync(fd)
    await assert.rejects(check(3 * CHUNK_BYTES, 3 * CHUNK_BYTES), isIncomplete)
    await assert.rejects(check(19 * CHUNK_BYTES, MIB), isIncomplete)
    assert.deepEqual(pieceEnds(stored, 0), [4 * CHUNK_BYTES])
  })
})
