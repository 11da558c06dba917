/**
 * A link's own frames: hello, pings, acknowledgements and bye (docs/specs/02-swarm.md §2).
 *
 * Frames about contents are in `frames.ts`. The agent handles calls between nodes.
 */
import { copyBytes } from '../../lib/bytes.ts'
import { Reader } from '../../wire/reader.ts'
import { wireError, type WireError } from '../../wire/wire-error.ts'
import { Writer } from '../../wire/writer.ts'
import { FRAME_HEADER_BYTES, FRAME_TYPES, MAX_ID_BYTES, writeFrameHeader } from '../frames.ts'

/** A hello begins with the first number, and names the second as the highest version that its sender speaks. */
export const PROTOCOL_VERSION = 1
export const HIGHEST_VERSION = 4
/** The highest version of 0.6.0, which knows no strides. */
export const OLDEST_VERSION = 3
const INSTANCE_BYTES = 16
/** The length of a ping's token. */
export const TOKEN_BYTES = 8
const MAX_REASON_BYTES = 1024

/** The identity that one end claims. */
export interface Hello {
  readonly name: string
  /** `host:port` of its swarm port. */
  readonly address: string
  /** Random for each start of the node. */
  readonly instance: Uint8Array
}

export type LinkMessage =
  /**
   * `meant` names the member expected at the other end; empty accepts any. With `lane` the connection is for the lanes' bundle of that
   * token (docs/specs/25-links.md §2).
   */
  | {
      readonly type: 'hello'
      readonly version: number
      readonly highest: number
      readonly self: Hello
      readonly meant: string
      readonly lane?: string
    }
  /** Answers a hello with `lane`. No frame follows it: from here on the connection carries runs. */
  | { readonly type: 'lane' }
  | { readonly type: 'bye'; readonly reason: string }
  /** The other side sends the token back. */
  | { readonly type: 'ping' | 'pong'; readonly token: Uint8Array }
  /** Acknowledges the bytes of chunks that have come over the connection, the last of them `at` that time in ms. Both are modulo 2³². */
  | { readonly type: 'ack'; readonly bytes: number; readonly at: number }

/** Whether frames of this type are a link's own. */
export function isLinkFrame(frameType: number): boolean {
  return (
    (frameType >= FRAME_TYPES.hello && frameType <= FRAME_TYPES.pong) || frameType === FRAME_TYPES.ack || frameType === FRAME_TYPES.lane
  )
}

/** Encodes one of a link's own messages as a whole frame. */
export function encodeLinkFrame(message: LinkMessage): Uint8Array {
  switch (message.type) {
    case 'hello': {
      const out = new Writer(128)
      out.varint(message.version)
      out.text(message.self.name)
      out.text(message.self.address)
      out.bytes(message.self.instance)
      out.text(message.meant)
      out.varint(message.highest)
      if (message.lane !== undefined) out.text(message.lane)
      return frameOf(FRAME_TYPES.hello, out.finish())
    }
    case 'bye': {
      const out = new Writer(64)
      out.text(message.reason.slice(0, 1000))
      return frameOf(FRAME_TYPES.bye, out.finish())
    }
    case 'lane':
      return frameOf(FRAME_TYPES.lane, new Uint8Array(0))
    case 'ping':
    case 'pong':
      return frameOf(FRAME_TYPES[message.type], message.token)
    case 'ack': {
      const length = 8
      const frame = new Uint8Array(FRAME_HEADER_BYTES + length)
      writeFrameHeader(frame, 0, length, FRAME_TYPES.ack, 0)
      for (let i = 0; i < length; i++) frame[FRAME_HEADER_BYTES + i] = (i < 4 ? message.bytes : message.at) >>> (24 - 8 * (i % 4))
      return frame
    }
  }
}

/** Decodes the body of one of a link's own frames. The result holds no views into `body`. */
export function decodeLinkBody(frameType: number, body: Uint8Array): LinkMessage | WireError {
  const input = new Reader(body)
  switch (frameType) {
    case FRAME_TYPES.hello:
      return readHello(input)
    case FRAME_TYPES.lane:
      return { type: 'lane' }
    case FRAME_TYPES.bye:
      return { type: 'bye', reason: input.text(MAX_REASON_BYTES) }
    case FRAME_TYPES.ping:
    case FRAME_TYPES.pong:
      return { type: frameType === FRAME_TYPES.ping ? 'ping' : 'pong', token: copyBytes(body.subarray(0, TOKEN_BYTES)) }
    default: {
      const [bytes, at] = [input.u32(), input.u32()]
      return !input.failed && input.done()
        ? { type: 'ack', bytes, at }
        : wireError('disconnect', 'an acknowledgement that is not understood')
    }
  }
}

/** Wraps an opaque body in a frame. */
export function frameOf(frameType: number, body: Uint8Array): Uint8Array {
  const frame = new Uint8Array(FRAME_HEADER_BYTES + body.length)
  writeFrameHeader(frame, 0, body.length, frameType, 0)
  frame.set(body, FRAME_HEADER_BYTES)
  return frame
}

/** Later versions may append more fields. */
function readHello(input: Reader): LinkMessage | WireError {
  const version = input.varint()
  const name = input.text(MAX_ID_BYTES)
  const address = input.text(MAX_ID_BYTES)
  const instance = copyBytes(input.bytes(INSTANCE_BYTES))
  const meant = input.text(MAX_ID_BYTES)
  const highest = input.varint()
  if (input.failed) return wireError('disconnect', 'a hello that is not understood')
  const lane = input.done() ? '' : input.text(MAX_ID_BYTES)
  return { type: 'hello', version, highest, self: { name, address, instance }, meant, ...(lane === '' ? {} : { lane }) }
}
