import assert from 'node:assert/strict'
import test from 'node:test'
import { toHex } from '../../lib/bytes.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { decodeLinkBody, encodeLinkFrame, isLinkFrame, type LinkMessage } from './link-frames.ts'

const SELF = { name: 'a', address: 'b:1', instance: new Uint8Array(16).fill(7) }

test('each message has its bytes, and comes back from them', () => {
  const vectors: [LinkMessage, string][] = [
    [{ type: 'bye', reason: 'x' }, '00000002020000000178'],
    [{ type: 'ping', token: new Uint8Array(8) }, '00000008030000000000000000000000'],
    [{ type: 'hello', version: 1, highest: 2, self: SELF, meant: 'c' }, `0000001a0100000001016103623a31${'07'.repeat(16)}016302`],
    [{ type: 'ack', bytes: 1, at: 0xfffefdfc }, '000000080700000000000001fffefdfc'],
  ]
  for (const [message, hex] of vectors) {
    const frame = encodeLinkFrame(message)
    assert.equal(toHex(frame), hex)
    assert.ok(isLinkFrame(frame[4]!))
    assert.deepEqual(decodeLinkBody(frame[4]!, frame.subarray(8)), message)
  }
})

test('a truncated frame is an error, but fields that later versions append to a hello are not', () => {
  const hello = encodeLinkFrame({ type: 'hello', version: 1, highest: 2, self: SELF, meant: '' })
  assert.ok(isWireError(decodeLinkBody(1, hello.subarray(8, 20))))
  assert.ok(isWireError(decodeLinkBody(7, new Uint8Array(4))))
  assert.ok(isWireError(decodeLinkBody(7, new Uint8Array(5))))
  const later = new Uint8Array([...hello.subarray(8), 0, 0xff])
  assert.deepEqual(decodeLinkBody(1, later), { type: 'hello', version: 1, highest: 2, self: SELF, meant: '' })
})
