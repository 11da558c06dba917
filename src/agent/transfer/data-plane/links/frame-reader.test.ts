import assert from 'node:assert/strict'
import { createCipheriv } from 'node:crypto'
import test from 'node:test'
import * as fc from 'fast-check'
import { FRAME_TYPES, maxBodyBytes, writeFrameHeader } from '../../../../core/swarm/frames.ts'
import { canEncryptRecords } from '../../../../system/native/record-cipher.ts'
import { FrameCipher } from './frame-cipher.ts'
import { FrameReader } from './frame-reader.ts'
import { SLAB_BYTES } from '../buffers/slabs.ts'

const skip = canEncryptRecords() ? false : 'NOT RUN: koffi cannot call the OpenSSL of this Node'
const KEY = Buffer.alloc(16, 7)

interface Frame {
  readonly frameType: number
  readonly channel: number
  readonly body: Buffer
}

function encoded({ frameType, channel, body }: Frame): Buffer {
  const frame = Buffer.alloc(8 + body.length)
  writeFrameHeader(frame, 0, body.length, frameType, channel)
  frame.set(body, 8)
  return frame
}

/** Feeds the bytes to a reader, cycling through the lengths in `pieces`. Returns the frames, and the error that stopped the reader. */
function feed(
  bytes: Buffer,
  pieces: readonly number[],
  isFrugal = false,
  cipher?: FrameCipher,
): { frames: Frame[]; error: string | undefined } {
  const frames: Frame[] = []
  const reader = new FrameReader(
    (frameType, channel, body) => frames.push({ frameType, channel, body: Buffer.from(body) }),
    isFrugal,
    cipher,
  )
  for (let at = 0, piece = 0; at < bytes.length; piece++) {
    const space = reader.space()
    const count = Math.min(space.length, pieces[piece % pieces.length]!, bytes.length - at)
    assert.ok(count > 0, 'there is always space')
    bytes.copy(space, 0, at, at + count)
    at += count
    const error = reader.commit(count)
    if (error !== undefined) return { frames, error: error.message }
  }
  reader.free()
  return { frames, error: undefined }
}

const someFrames = fc.array(
  fc.record({
    frameType: fc.constantFrom(FRAME_TYPES.data, FRAME_TYPES.have, FRAME_TYPES.ping, FRAME_TYPES.manifest),
    channel: fc.integer({ min: 0, max: 65_535 }),
    length: fc.oneof(fc.integer({ min: 0, max: 300 }), fc.integer({ min: 0, max: 70_000 }), fc.constant(SLAB_BYTES * 2)),
  }),
  { maxLength: 12 },
)

test('frames come out unchanged, however the connection splits their bytes', async () => {
  await fc.assert(
    fc.property(someFrames, fc.array(fc.integer({ min: 1, max: 100_000 }), { minLength: 1, maxLength: 8 }), (wanted, pieces) => {
      const frames = wanted.map(({ frameType, channel, length }, i) => {
        const most = Math.min(length, maxBodyBytes(frameType))
        return { frameType, channel, body: Buffer.alloc(most, i + 1) }
      })
      for (const isFrugal of [false, true]) {
        const { frames: got, error } = feed(Buffer.concat(frames.map(encoded)), pieces, isFrugal)
        assert.equal(error, undefined)
        assert.deepEqual(got, frames)
      }
    }),
    { numRuns: 100 },
  )
})

test('a frugal reader holds 2 KiB between frames, also after a long one', () => {
  let frames = 0
  const reader = new FrameReader(() => frames++, true)
  for (const length of [8, 2040, 300_000, 0]) {
    const frame = encoded({ frameType: FRAME_TYPES.gossip, channel: 0, body: Buffer.alloc(length) })
    for (let at = 0; at < frame.length;) {
      const count = frame.copy(reader.space(), 0, at)
      at += count
      reader.commit(count)
    }
    assert.equal(reader.spaceBytes, 2048)
  }
  assert.equal(frames, 4)
})

test('when a frame has a length that its type does not allow, the reader fails before it allocates anything', () => {
  for (const frameType of [0, FRAME_TYPES.ping, FRAME_TYPES.have, FRAME_TYPES.data, 99, 255]) {
    const head = Buffer.alloc(8)
    writeFrameHeader(head, 0, maxBodyBytes(frameType) + 1, frameType, 1)
    const before = process.memoryUsage().arrayBuffers
    const { frames, error } = feed(head, [8])
    assert.deepEqual(frames, [])
    assert.match(error ?? '', new RegExp(`a frame of type ${frameType} `))
    assert.ok(process.memoryUsage().arrayBuffers - before < 1024 * 1024)
  }
})

test('a body that is retained stays as it is while more frames come', () => {
  const kept: { body: Buffer; release: () => void }[] = []
  const reader = new FrameReader((_type, _channel, body, slab) => {
    slab.retain()
    kept.push({ body, release: () => slab.release() })
  })
  for (let round = 0; round < 40; round++) {
    const frame = encoded({ frameType: FRAME_TYPES.data, channel: 1, body: Buffer.alloc(30_000, round) })
    for (let at = 0; at < frame.length;) {
      const space = reader.space()
      const count = frame.copy(space, 0, at)
      at += count
      assert.equal(reader.commit(count), undefined)
    }
  }
  for (const [round, { body, release }] of kept.entries()) {
    assert.ok(
      body.every((byte) => byte === round),
      `the body of round ${round}`,
    )
    release()
  }
})

test('after a long frame, little of the next one is read before its slab is chosen', () => {
  const frame = encoded({ frameType: FRAME_TYPES.data, channel: 1, body: Buffer.alloc(SLAB_BYTES + 1) })
  const reader = new FrameReader(() => undefined)
  const reads: number[] = []
  for (let at = 0, bytes = Buffer.concat([frame, frame, frame]); at < bytes.length; at += reads.at(-1)!) {
    reads.push(bytes.copy(reader.space(), 0, at))
    reader.commit(reads.at(-1)!)
  }
  assert.deepEqual(reads, [SLAB_BYTES, frame.length - SLAB_BYTES + 4096, frame.length, frame.length - 4096])
})

/** Encrypts the frame with this number as docs/specs/02-swarm.md §2 says, with Node's own cipher. */
function sealed(frame: Frame, number: number): Buffer {
  const plain = encoded(frame)
  const cipher = createCipheriv('aes-128-gcm', KEY, Buffer.from([...Array<number>(11).fill(0), number]))
  return Buffer.concat([plain.subarray(0, 4), cipher.update(plain.subarray(4)), cipher.final(), cipher.getAuthTag()])
}

function feedSealed(bytes: Buffer, pieces: readonly number[]): ReturnType<typeof feed> {
  const cipher = new FrameCipher(KEY, KEY)
  const result = feed(bytes, pieces, false, cipher)
  cipher.free()
  return result
}

test('encrypted frames come out unchanged, and after a changed byte only those before it do', { skip }, async () => {
  const somePieces = fc.array(fc.integer({ min: 1, max: 100_000 }), { minLength: 1, maxLength: 8 })
  await fc.assert(
    fc.property(someFrames, somePieces, fc.nat(), fc.oneof(fc.nat(8), fc.nat()), (wanted, pieces, which, at) => {
      const frames = wanted.map(({ frameType, channel, length }, i) => ({
        ...{ frameType, channel },
        body: Buffer.alloc(Math.min(length, maxBodyBytes(frameType)), i + 1),
      }))
      const records = frames.map(sealed)
      assert.deepEqual(feedSealed(Buffer.concat(records), pieces), { frames, error: undefined })
      const changed = records[which % records.length]
      if (changed === undefined) return
      changed[at % changed.length]! ^= 1
      assert.deepEqual(feedSealed(Buffer.concat(records), pieces).frames, frames.slice(0, which % records.length))
    }),
    { numRuns: 60, seed: 1 },
  )
})

test('an encrypted frame that is repeated, or too long for its type, is refused', { skip }, () => {
  const ping = { frameType: FRAME_TYPES.ping, channel: 0, body: Buffer.alloc(8) }
  assert.equal(feedSealed(Buffer.concat([sealed(ping, 0), sealed(ping, 0)]), [100]).error, 'a frame that fails authentication')
  assert.match(feedSealed(sealed({ ...ping, body: Buffer.alloc(9) }, 0), [100]).error!, /with 9 bytes, at most 8/)
  assert.match(feedSealed(Buffer.alloc(8, 0x17), [100]).error!, /at most 16777224/)
})
