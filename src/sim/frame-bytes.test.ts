import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeFrame } from '../core/swarm/frames.ts'
import { encodeLinkFrame, type LinkMessage } from '../core/swarm/links/link-frames.ts'
import { frameBytes, linkFrameBytes } from './frame-bytes.ts'

test('a frame of ranges has the size that the encoder gives it', () => {
  const many = Array.from({ length: 200 }, (_, at) => [at * 300, 1 + at]).flat()
  for (const ranges of [[], [0, 1], [127, 127], [128, 128], [100, 100, 327, 16_384], [2 ** 31, 2 ** 21], many]) {
    for (const type of ['have', 'lost', 'request', 'cancel', 'withheld'] as const) {
      assert.equal(frameBytes({ type, ranges }), encodeFrame(0, { type, ranges }).length, `${type} ${ranges.join()}`)
    }
  }
})

test('an acknowledgement has the size that the encoder gives it', () => {
  const acks: LinkMessage[] = [
    { type: 'ack', bytes: 1, at: 1 },
    { type: 'ack', bytes: 2 ** 32 - 1, at: 2 ** 32 - 1 },
  ]
  for (const ack of acks) assert.equal(linkFrameBytes(ack), encodeLinkFrame(ack).length)
})
