import assert from 'node:assert/strict'
import { hash, randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { ContentInfo } from '../../transfer/store/content-info.ts'
import { keyOfBytes } from '../contents/blobs/blob-key.ts'
import { DeliveredFiles } from './delivered-files.ts'

const BYTES = randomBytes(300_000)
const FILE = { digest: `sha256:${hash('sha256', BYTES)}`, totalBytes: BYTES.length }
const INFO = { id: 'c', state: 'complete', mediaType: '', haveBytes: BYTES.length, usedAt: 0 } as ContentInfo
const partOf = async (offset: number, length: number): Promise<Uint8Array> => BYTES.subarray(offset, offset + length)
const direct = {
  from: 'registry' as const,
  totalBytes: BYTES.length,
  release: () => undefined,
  async *read(from: number, to: number) {
    for (let at = from; at < to; at += 1000) yield await partOf(at, 1000)
  },
}

test('the upstream gives the first bytes of a file that takes long to hash, and the disk the rest', async () => {
  const clock = new ManualClock()
  let endHashing!: () => void
  const hashed = new Promise<void>((resolve) => (endHashing = resolve))
  const read = (_id: string, offset: number, length: number) =>
    (length === BYTES.length ? hashed : Promise.resolve()).then(() => partOf(offset, length))
  const files = new DeliveredFiles({ contents: async () => [INFO], read }, clock)
  const opening = files.open(FILE, () => keyOfBytes(partOf, FILE.digest, BYTES.length), direct)
  await nextTurn()
  clock.advance(3000)
  const blob = (await opening)!
  const pieces: [string, Uint8Array][] = []
  for await (const piece of blob.read(0, BYTES.length, new AbortController().signal)) {
    if (pieces.push([blob.from, piece]) === 2) endHashing()
    await nextTurn()
  }
  assert.deepEqual(
    pieces.map(([from]) => from),
    ['registry', 'registry', 'disk'],
  )
  assert.ok(Buffer.concat(pieces.map(([, piece]) => piece)).equals(BYTES))
})

test('a file is not found for an upstream that names its digest and does not have its bytes', async () => {
  const files = new DeliveredFiles(
    { contents: async () => [INFO], read: (_id, offset, length) => partOf(offset, length) },
    new ManualClock(),
  )
  assert.equal(await files.open(FILE, async () => 'another key', direct), undefined)
})
