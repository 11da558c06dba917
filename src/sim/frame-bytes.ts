/**
 * The encoded sizes of a swarm's frames. Nearly all frames are lists of ranges or acknowledgements, and a run sends millions of them. So
 * their sizes are computed without encoding them. A test compares the results with the encoder.
 */
import { encodeFrame, FRAME_HEADER_BYTES, type SwarmMessage } from '../core/swarm/frames.ts'
import { encodeLinkFrame, type LinkMessage } from '../core/swarm/links/link-frames.ts'
import type { Ranges } from '../core/swarm/ranges.ts'
import { varintBytes } from '../core/wire/writer.ts'

const ACK_BYTES = encodeLinkFrame({ type: 'ack', bytes: 0, at: 0 }).length

/** The size of a frame about the content, with its header. */
export function frameBytes(message: Exclude<SwarmMessage, { type: 'data' }>): number {
  return 'ranges' in message ? FRAME_HEADER_BYTES + rangesBytes(message.ranges) : encodeFrame(0, message).length
}

/** The size of one of a link's own frames, with its header. */
export function linkFrameBytes(message: LinkMessage): number {
  return message.type === 'ack' ? ACK_BYTES : encodeLinkFrame(message).length
}

function rangesBytes(ranges: Ranges): number {
  let bytes = varintBytes(ranges.length / 2)
  let end = 0
  for (let at = 0; at < ranges.length; at += 2) {
    bytes += varintBytes(ranges[at]! - end) + varintBytes(ranges[at + 1]!)
    end = ranges[at]! + ranges[at + 1]!
  }
  return bytes
}
