/** Reads the fields of MPEG transport stream packets that cutting needs (ISO/IEC 13818-1 §2.4.3). Nothing is decoded. */
import { copyBytes } from '../lib/bytes.ts'

export const PACKET_BYTES = 188
export const SYNC_BYTE = 0x47

/** Packet ids below this belong to tables. */
export const FIRST_TRACK_PID = 32

/** A player asks for `END_PACKET` with this header, and the agent promises it with the same one (docs/specs/16-chains.md §8). */
export const END_PACKET_HEADER = 'polycast-end-packet'
/** A null packet which says that the stream has ended. Behind a proxy, an answer that was cut off may end like a whole one. */
export const END_PACKET: Uint8Array = nullPacket(0x45, 0x4e, 0x44)
/** A null packet which says that the player has missed a part of the stream. A player that asks for `END_PACKET` gets these too. */
export const GAP_PACKET: Uint8Array = nullPacket(0x47, 0x41, 0x50)

const STUFFING_PID = 0x1fff
const PROGRAM_MAP = 2
const DISCONTINUITY = 0x80
const RANDOM_ACCESS = 0x40
const STAMPS_PER_MS = 90
const STAMP_RANGE = 2 ** 33
/** Stand-ins for the stream type of a track that no table names. */
const [UNLISTED_VIDEO, UNLISTED_OTHER] = [-1, -2]

/** For each video stream type, a test of the byte after a start code: can a decoder start here? */
const VIDEO_STARTS: ReadonlyMap<number, (code: number) => boolean> = new Map<number, (code: number) => boolean>([
  // MPEG-1 and MPEG-2: a sequence header. MPEG-4: a visual object sequence.
  [0x01, (code) => code === 0xb3],
  [0x02, (code) => code === 0xb3],
  [0x10, (code) => code === 0xb0],
  // H.264: an IDR picture or a sequence parameter set. H.265: a random access picture or a video parameter set.
  [0x1b, (code) => (code & 31) === 5 || (code & 31) === 7],
  [0x24, (code) => (code >> 1 >= 16 && code >> 1 <= 21) || code >> 1 === 32],
  // VC-1: a sequence header. H.266, AVS and Dirac: the flag for random access alone.
  [0xea, (code) => code === 0x0f],
  ...[0x33, 0x42, 0xd1].map((streamType) => [streamType, () => false] as const),
  // The sequence header of MPEG-2, or the first parameter set of H.264 or H.265.
  [UNLISTED_VIDEO, (code) => code === 0xb3 || code === 0x67 || code === 0x40],
])

export function isVideo(streamType: number): boolean {
  return VIDEO_STARTS.has(streamType)
}

/** The stream type of a track that no table names, from the stream id of a frame that begins in this packet. */
export function unlistedTypeOf(packet: Uint8Array): number {
  return (payloadOf(packet)[3] ?? 0) >> 4 === 0xe ? UNLISTED_VIDEO : UNLISTED_OTHER
}

export function isScrambled(packet: Uint8Array): boolean {
  return (packet[3]! & 0xc0) !== 0
}

/** The 13-bit packet id at offset `at`. */
export function pidAt(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! & 31) << 8) | bytes[at + 1]!
}

/** Whether a frame or a table begins in the packet at this offset. */
export function isUnitStart(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + 1]! & 0x40) !== 0
}

export function payloadOf(packet: Uint8Array): Uint8Array {
  return packet.subarray((packet[3]! & 0x20) === 0 ? 4 : 5 + packet[4]!)
}

/** Whether the frame that begins in a packet is a key frame. Some encoders don't set the flag, so the frame's first bytes count, too. */
export function isKeyFrame(packet: Uint8Array, streamType: number): boolean {
  if (hasFlags(packet, 0) && (packet[5]! & RANDOM_ACCESS) !== 0) return true
  const isStart = VIDEO_STARTS.get(streamType)
  const pes = payloadOf(packet)
  for (let at = 9 + (pes[8] ?? 0); at + 3 < pes.length; at++)
    if (pes[at] === 0 && pes[at + 1] === 0 && pes[at + 2] === 1 && isStart?.(pes[at + 3]!) === true) return true
  return false
}

/** Decoding time of the frame that begins in a packet, in 90,000ths of a second modulo 2^33; undefined if it has no time stamp. */
export function timeStampOf(packet: Uint8Array): number | undefined {
  const pes = payloadOf(packet)
  const stamps = (pes[7] ?? 0) >> 6
  const at = stamps === 3 ? 14 : 9
  if (pes[0] !== 0 || pes[1] !== 0 || pes[2] !== 1 || stamps < 2 || pes.length < at + 5) return undefined
  return ((pes[at]! >> 1) & 7) * 2 ** 30 + ((pes[at + 1]! << 22) | ((pes[at + 2]! >> 1) << 15) | (pes[at + 3]! << 7) | (pes[at + 4]! >> 1))
}

/** The time from one time stamp to another, by the shorter way around their range. */
export function msBetween(from: number, to: number): number {
  return (((to - from + 1.5 * STAMP_RANGE) % STAMP_RANGE) - STAMP_RANGE / 2) / STAMPS_PER_MS
}

/** Copies packets and tells players of a gap before them. The flag is set in the first packet of each id that has room for it. */
export function afterGap(packets: Uint8Array): Uint8Array {
  const copy = copyBytes(packets)
  const marked = new Set<number>()
  for (let at = 0; at + PACKET_BYTES <= copy.length; at += PACKET_BYTES) {
    if (!hasFlags(copy, at) || marked.has(pidAt(copy, at + 1))) continue
    marked.add(pidAt(copy, at + 1))
    copy[at + 5]! |= DISCONTINUITY
  }
  return copy
}

function nullPacket(...word: number[]): Uint8Array {
  const packet = new Uint8Array(PACKET_BYTES).fill(0xff)
  packet.set([SYNC_BYTE, 0x1f, 0xff, 0x10, ...word])
  return packet
}

function hasFlags(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + 3]! & 0x20) !== 0 && bytes[at + 4]! > 0
}

/** Whether any of the packets carries pictures, sound or other data of a track, and not only tables, stuffing or a clock. */
export function hasTracks(packets: Uint8Array): boolean {
  for (let at = 0; at < packets.length; at += PACKET_BYTES) {
    const pid = pidAt(packets, at + 1)
    if (pid < FIRST_TRACK_PID || pid === STUFFING_PID) continue
    const payload = payloadOf(packets.subarray(at, at + PACKET_BYTES))
    const isProgramMap = isUnitStart(packets, at) && payload[0] === 0 && payload[1] === PROGRAM_MAP
    if (payload.length > 0 && !isProgramMap) return true
  }
  return false
}
