import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { isWireError } from '../../../../../core/wire/wire-error.ts'
import { randomBytes } from '../../../store/testing/store-fixture.ts'
import { Payload } from '../../buffers/slabs.ts'
import { canEncryptRecords, KEY_BYTES, RecordCipher } from '../../../../../system/native/record-cipher.ts'
import { RunBuffers } from './run-buffers.ts'
import { encodeRun, RunDecoder, type Run } from './run-records.ts'

const CHUNK_BYTES = 100
const ENTRIES = { count: 50, offset: (chunk: number) => chunk * CHUNK_BYTES }
const CONTENT = Buffer.from(randomBytes('content', ENTRIES.count * CHUNK_BYTES))
const KEY = randomBytes('key', KEY_BYTES)
const buffers = new RunBuffers()

interface Sent {
  readonly run: Run
  readonly bytes: Buffer | undefined
  readonly hasMore: boolean
}

const sent = fc.record({ firstChunk: fc.nat(39), count: fc.integer({ min: 1, max: 10 }), isRead: fc.boolean(), hasMore: fc.boolean() })
const streams = fc.array(
  sent.map(({ firstChunk, count, isRead, hasMore }): Sent => {
    const bytes = CONTENT.subarray(ENTRIES.offset(firstChunk), ENTRIES.offset(firstChunk + count))
    return { run: { firstChunk, count, bytes: bytes.length }, bytes: isRead ? bytes : undefined, hasMore }
  }),
  { minLength: 1, maxLength: 6 },
)
const sealings = canEncryptRecords() ? fc.boolean() : fc.constant(false)

function encode(records: readonly Sent[], isSealed: boolean): Buffer {
  const cipher = isSealed ? new RecordCipher(KEY, 'sender') : undefined
  const parts = records.flatMap(({ run, bytes, hasMore }) =>
    encodeRun({ run, chunks: bytes && new Payload(bytes), hasMore }, cipher, buffers),
  )
  const stream = Buffer.concat(parts.map(({ bytes }) => bytes))
  for (const part of parts) part.release()
  cipher?.free()
  return stream
}

function decode(stream: Uint8Array, isSealed: boolean, readBytes: number = Infinity): { records: Sent[]; error?: string } {
  const cipher = isSealed ? new RecordCipher(KEY, 'receiver') : undefined
  const decoder = new RunDecoder(ENTRIES, cipher, buffers)
  const records: Sent[] = []
  try {
    for (let at = 0; at < stream.length;) {
      const space = decoder.space()
      const piece = stream.subarray(at, (at += Math.min(space.length, readBytes)))
      space.set(piece)
      const record = decoder.commit(piece.length)
      if (isWireError(record)) return { records, error: record.message }
      if (record === undefined) continue
      records.push({ run: record.run, bytes: record.chunks && Buffer.from(record.chunks.bytes), hasMore: record.hasMore })
      record.chunks?.release()
    }
    return { records }
  } finally {
    decoder.free()
    cipher?.free()
  }
}

test('runs come out as they went in, however the reads cut them', async () => {
  const property = fc.property(streams, sealings, fc.integer({ min: 1, max: 1500 }), (records, isSealed, readBytes) => {
    assert.deepEqual(decode(encode(records, isSealed), isSealed, readBytes), { records })
  })
  await fc.assert(property, { seed: 1, numRuns: 100 })
})

test('a damaged stream never gives a run outside the manifest, and an encrypted one gives no damaged run', async () => {
  const property = fc.property(streams, sealings, fc.nat(), fc.nat(7), (records, isSealed, position, bit) => {
    const stream = encode(records, isSealed)
    stream[position % (position % 2 === 0 ? 16 : stream.length)]! ^= 1 << bit
    const decoded = decode(stream, isSealed)
    for (const { run } of decoded.records) assert.ok(run.firstChunk + run.count <= ENTRIES.count && run.bytes === run.count * CHUNK_BYTES)
    if (isSealed)
      assert.deepEqual(decoded, { records: records.slice(0, decoded.records.length), error: 'a record that was changed on its way' })
  })
  await fc.assert(property, { seed: 2, numRuns: 300 })
})

test('a head with unknown chunks, no chunks or a wrong length is refused', () => {
  const errorOf = (run: Run): string | undefined => decode(encode([{ run, bytes: undefined, hasMore: false }], false), false).error
  assert.equal(errorOf({ firstChunk: 49, count: 2, bytes: 200 }), 'a chunk that it was not told to send')
  assert.equal(errorOf({ firstChunk: 0, count: 0, bytes: 0 }), 'a chunk that it was not told to send')
  assert.equal(errorOf({ firstChunk: 0, count: 1, bytes: 2 ** 32 - 1 }), 'a run of a wrong length')
})
