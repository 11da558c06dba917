/**
 * The frames of the swarm protocol: the messages between two nodes about the contents that they exchange.
 *
 * A connection carries frames of `u32 body length | u8 type | u8 zero | u16 channel | body` (docs/specs/02-swarm.md §2). A channel stands
 * for one content on one connection, and each side names its own channels with `open`. This file converts between bodies and messages. The
 * link cuts the byte stream into frames.
 *
 * `data` is the only frame whose body is not copied. Its 8-byte preamble is encoded here, and the payload follows it on the wire.
 */
import { copyBytes } from '../lib/bytes.ts'
import { Reader } from '../wire/reader.ts'
import { Writer } from '../wire/writer.ts'
import { isWireError, wireError, type WireError } from '../wire/wire-error.ts'
import { readRanges, writeRanges, type Ranges } from './ranges.ts'

export const FRAME_HEADER_BYTES = 8
/** Bytes of a `data` body before its payload: u32 first chunk, u32 chunk count. */
export const DATA_PREAMBLE_BYTES = 8
/** The longest body of a `data` frame: one chunk of the greatest size there is, or a run of smaller ones. */
export const MAX_DATA_BODY_BYTES: number = 16 * 1024 * 1024 + DATA_PREAMBLE_BYTES
/** The longest body of any other frame about a content. */
export const MAX_CONTROL_BODY_BYTES: number = 128 * 1024
/** The longest body of a node-to-node call or its reply. */
export const MAX_CALL_BODY_BYTES: number = 1024 * 1024
/** The longest body of a `gossip` frame. It is large because the hello of an outbound member carries all of that member's state. */
export const MAX_GOSSIP_BODY_BYTES: number = 2 * 1024 * 1024
export const MAX_STRIPES = 32
export const MAX_ID_BYTES = 255
/** In a secured cluster `open` proves that its sender has a ticket. These are the limit for its proofs, and the length of one. */
export const MAX_PROOFS = 8
export const PROOF_BYTES = 16
const MAX_PEERS = 256
/** Limit for the peers in one `peers` message. */
export const MAX_NAMED_PEERS = 64
/** The longest invitation to a multicast session. */
export const MAX_INVITATION_BYTES = 512
/** The longest reason of a `close`: room for an error as JSON. */
export const MAX_REASON_BYTES = 4096

export const FRAME_TYPES = {
  hello: 1,
  bye: 2,
  ping: 3,
  pong: 4,
  call: 5,
  reply: 6,
  ack: 7,
  lane: 8,
  gossip: 9,
  open: 16,
  close: 17,
  have: 18,
  lost: 19,
  request: 20,
  cancel: 21,
  subscribe: 22,
  withheld: 23,
  clear: 24,
  manifest: 25,
  announce: 26,
  plan: 27,
  peers: 28,
  invite: 29,
  compression: 30,
  data: 32,
} as const

/** A peer as the tracker names it to others. */
export interface PeerAddress {
  readonly id: string
  /** `host:port` of its swarm port. */
  readonly address: string
  /** The peer had the content first and should send each chunk only about once, so it is asked last. */
  readonly isOrigin: boolean
}

/** A peer that a neighbour names while there is no tracker. */
export interface NamedPeer {
  readonly id: string
  /** `host:port` of its swarm port. */
  readonly address: string
}

export type ManifestPartKind = 'header' | 'segment' | 'seal' | 'root' | 'page'
export interface ManifestPart {
  readonly kind: ManifestPartKind
  /** The page's index; 0 for other kinds. */
  readonly index: number
  readonly bytes: Uint8Array
}

export interface PlanMessage {
  readonly type: 'plan'
  /** The chunks of a run, and the runs of a stride, which are 1 if not given. Stride u travels in stripe u mod `stripes`. */
  readonly runChunks: number
  readonly strideRuns?: number
  readonly stripes: number
  /** Per stripe, the index into `peers` of the parent, or -1 for none. */
  readonly parents: readonly number[]
  /** All peers that this peer should be connected to. */
  readonly peers: readonly PeerAddress[]
  /** Set if the peers exchange runs by request, and the only parent is the origin. */
  readonly mesh?: MeshTerms
}

export interface MeshTerms {
  /** The indices into `peers` of those at other sites. */
  readonly remote: readonly number[]
  /** The indices of the gateways of the peer's own site. */
  readonly gateways: readonly number[]
  /** The peer fetches runs from other sites, and shares that work with those gateways. */
  readonly isGateway: boolean
  /** The peer spares the links between sites: they are full, or lead to tagged zones, where traffic costs money. */
  readonly isSparing: boolean
}

export interface AnnounceMessage {
  readonly type: 'announce'
  readonly address: string
  readonly zone: string
  readonly haveBytes: number
  readonly isComplete: boolean
  /** Stripes whose parent fails to deliver runs that other peers already have. */
  readonly lateStripes: readonly number[]
  /** Peers that receive far more slowly than the others. */
  readonly slowPeers: readonly string[]
  /** Peers that can't be reached or were dropped. */
  readonly lostPeers: readonly string[]
  /** The bytes that the peer has sent in a mesh. */
  readonly sentBytes?: number
  /** A neighbour that the plan places at another site, but that is as near as one at this site. It needs `sentBytes`. */
  readonly nearPeer?: string
}

/** Whether a peer wants compressed runs: `never`, `auto` where the sender finds that compression pays, or `always`, even on a fast link. */
export type CompressionWish = 'never' | 'auto' | 'always'

/** A message about one content. */
export type SwarmMessage =
  /** Names the channel: all further frames on it are about this content. */
  | { readonly type: 'open'; readonly swarmId: Uint8Array; readonly proofs?: Uint8Array }
  /** The sender leaves this content's swarm. `reason` is a sentence, or the JSON of an error if the origin gives up. */
  | { readonly type: 'close'; readonly reason: string }
  /** Chunks that the sender has. It does not send them because of this message. */
  | { readonly type: 'have'; readonly ranges: Ranges }
  /** Chunks that the sender announced and no longer has. */
  | { readonly type: 'lost'; readonly ranges: Ranges }
  | { readonly type: 'request'; readonly ranges: Ranges }
  | { readonly type: 'cancel'; readonly ranges: Ranges }
  /** Asks the receiver to push every chunk of these stripes that the sender lacks, as soon as it can. Replaces the last subscription. */
  | {
      readonly type: 'subscribe'
      readonly runChunks: number
      readonly stripes: number
      /** Bit s is set: stripe s is wanted. */
      readonly mask: number
      /** Send the manifest's entries from this chunk on and keep sending; -1: don't. */
      readonly manifestFrom: number
    }
  /** Chunks below `to` may be pushed: the sender knows their manifest entries and has searched its own disk for them. */
  | { readonly type: 'clear'; readonly to: number }
  /** Chunks of a subscription that the sender will not push, because it has already handed them to another peer. */
  | { readonly type: 'withheld'; readonly ranges: Ranges }
  | { readonly type: 'manifest'; readonly part: ManifestPart }
  | AnnounceMessage
  | PlanMessage
  /** The live neighbours of a sender that has no tracker. */
  | { readonly type: 'peers'; readonly peers: readonly NamedPeer[] }
  /**
   * The origin will send the missing chunks by multicast. core/multicast defines the invitation's bytes. A receiver sends back an empty
   * invitation if it does not follow the session, or no longer hears it. An invitation of a single byte says whether the receiver should be
   * invited at all.
   */
  | { readonly type: 'invite'; readonly invitation: Uint8Array }
  /** Says whether the sender wants compressed runs. It is sent only on links of version 3, and until it arrives the wish is `never`. */
  | { readonly type: 'compression'; readonly wish: CompressionWish }
  /** A payload that is shorter than its chunks is compressed. The driver decompresses it for the peer machine. */
  | { readonly type: 'data'; readonly firstChunk: number; readonly count: number; readonly payload: Uint8Array }

const PART_KINDS: readonly ManifestPartKind[] = ['header', 'segment', 'seal', 'root', 'page']
const WISHES: readonly CompressionWish[] = ['never', 'auto', 'always']

/** The type byte of a message's frame. */
export function frameTypeOf(message: SwarmMessage): number {
  return FRAME_TYPES[message.type]
}

/** How long a frame's body may be, by its type byte; 0 for a type that does not exist. */
export function maxBodyBytes(frameType: number): number {
  switch (frameType) {
    case FRAME_TYPES.data:
      return MAX_DATA_BODY_BYTES
    case FRAME_TYPES.call:
    case FRAME_TYPES.reply:
      return MAX_CALL_BODY_BYTES
    case FRAME_TYPES.gossip:
      return MAX_GOSSIP_BODY_BYTES
    case FRAME_TYPES.hello:
    case FRAME_TYPES.bye:
      return 4096
    case FRAME_TYPES.ping:
    case FRAME_TYPES.pong:
    case FRAME_TYPES.ack:
    case FRAME_TYPES.lane:
      return 8
    default:
      return frameType >= FRAME_TYPES.open && frameType <= FRAME_TYPES.compression ? MAX_CONTROL_BODY_BYTES : 0
  }
}

/** Writes a frame's 8-byte header into `target` at `offset`. */
export function writeFrameHeader(target: Uint8Array, offset: number, bodyBytes: number, frameType: number, channel: number): void {
  target[offset] = bodyBytes >>> 24
  target[offset + 1] = bodyBytes >>> 16
  target[offset + 2] = bodyBytes >>> 8
  target[offset + 3] = bodyBytes
  target[offset + 4] = frameType
  target[offset + 5] = 0
  target[offset + 6] = channel >>> 8
  target[offset + 7] = channel
}

/** Header and preamble of a `data` frame: 16 bytes, to be followed by `payloadBytes` of payload. */
export function dataFrameHead(channel: number, firstChunk: number, count: number, payloadBytes: number): Uint8Array {
  const head = new Uint8Array(FRAME_HEADER_BYTES + DATA_PREAMBLE_BYTES)
  writeFrameHeader(head, 0, DATA_PREAMBLE_BYTES + payloadBytes, FRAME_TYPES.data, channel)
  const view = new DataView(head.buffer)
  view.setUint32(8, firstChunk)
  view.setUint32(12, count)
  return head
}

/** Encodes a whole frame for any message but `data`. */
export function encodeFrame(channel: number, message: Exclude<SwarmMessage, { type: 'data' }>): Uint8Array {
  const body = encodeBody(message)
  const frame = new Uint8Array(FRAME_HEADER_BYTES + body.length)
  writeFrameHeader(frame, 0, body.length, frameTypeOf(message), channel)
  frame.set(body, FRAME_HEADER_BYTES)
  return frame
}

function encodeBody(message: Exclude<SwarmMessage, { type: 'data' }>): Uint8Array {
  const out = new Writer(64)
  switch (message.type) {
    case 'open':
      out.bytes(message.swarmId)
      if (message.proofs !== undefined) out.bytes(message.proofs)
      break
    case 'close':
      out.text(message.reason)
      break
    case 'have':
    case 'lost':
    case 'request':
    case 'cancel':
    case 'withheld':
      writeRanges(out, message.ranges)
      break
    case 'subscribe':
      out.varint(message.runChunks)
      out.u8(message.stripes)
      out.u32(message.mask >>> 0)
      out.varint(message.manifestFrom + 1)
      break
    case 'clear':
      out.varint(message.to)
      break
    case 'manifest':
      out.u8(PART_KINDS.indexOf(message.part.kind))
      out.varint(message.part.index)
      out.bytes(message.part.bytes)
      break
    case 'announce':
      out.text(message.address)
      out.text(message.zone)
      out.varint(message.haveBytes)
      out.u8(message.isComplete ? 1 : 0)
      writeList(out, message.lateStripes, (stripe) => out.u8(stripe))
      writeList(out, message.slowPeers, (id) => out.text(id))
      writeList(out, message.lostPeers, (id) => out.text(id))
      if (message.sentBytes === undefined) break
      out.varint(message.sentBytes)
      if (message.nearPeer !== undefined) out.text(message.nearPeer)
      break
    case 'plan':
      out.varint(message.runChunks)
      out.u8(message.stripes)
      for (const parent of message.parents) out.varint(parent + 1)
      writeList(out, message.peers, (peer) => {
        out.text(peer.id)
        out.text(peer.address)
        out.u8(peer.isOrigin ? 1 : 0)
      })
      if (message.strideRuns !== undefined) out.u8(message.strideRuns)
      if (message.mesh === undefined) break
      writeList(out, message.mesh.remote, (index) => out.u8(index))
      writeList(out, message.mesh.gateways, (index) => out.u8(index))
      out.u8(message.mesh.isGateway ? 1 : 0)
      out.u8(message.mesh.isSparing ? 1 : 0)
      break
    case 'peers':
      writeList(out, message.peers, (peer) => {
        out.text(peer.id)
        out.text(peer.address)
      })
      break
    case 'invite':
      out.bytes(message.invitation)
      break
    case 'compression':
      out.u8(WISHES.indexOf(message.wish))
      break
  }
  return out.finish()
}

/**
 * Decodes a frame's body.
 *
 * The payload of `data` and the bytes of `manifest` are views into `body`. Never throws: a body that breaks the grammar or a limit gives a
 * WireError with disposition `disconnect`.
 */
export function decodeBody(frameType: number, body: Uint8Array): SwarmMessage | WireError {
  const input = new Reader(body)
  const message = readBody(frameType, input)
  if (isWireError(message)) return message
  if (input.failed) return wireError('disconnect', 'a frame that ends before its fields do, or has one that is longer than it may be')
  if (!input.done()) return wireError('disconnect', 'a frame with bytes left over')
  return message
}

function readOpen(input: Reader): SwarmMessage {
  const swarmId = copyBytes(input.bytes(32))
  const proofs = Math.min(MAX_PROOFS, Math.floor(input.remaining / PROOF_BYTES))
  return { type: 'open', swarmId, ...(proofs === 0 ? {} : { proofs: copyBytes(input.bytes(proofs * PROOF_BYTES)) }) }
}

function readBody(frameType: number, input: Reader): SwarmMessage | WireError {
  switch (frameType) {
    case FRAME_TYPES.open:
      return readOpen(input)
    case FRAME_TYPES.close:
      return { type: 'close', reason: input.text(MAX_REASON_BYTES) }
    case FRAME_TYPES.have:
      return withRanges('have', input)
    case FRAME_TYPES.lost:
      return withRanges('lost', input)
    case FRAME_TYPES.request:
      return withRanges('request', input)
    case FRAME_TYPES.cancel:
      return withRanges('cancel', input)
    case FRAME_TYPES.withheld:
      return withRanges('withheld', input)
    case FRAME_TYPES.subscribe: {
      const runChunks = input.varint()
      const stripes = input.u8()
      const mask = input.u32()
      const manifestFrom = input.varint() - 1
      if (!isGeometry(runChunks, stripes)) return wireError('disconnect', 'a subscription with an impossible geometry')
      return { type: 'subscribe', runChunks, stripes, mask, manifestFrom }
    }
    case FRAME_TYPES.clear:
      return { type: 'clear', to: input.varint() }
    case FRAME_TYPES.manifest: {
      const kind = PART_KINDS[input.u8()]
      const index = input.varint()
      if (kind === undefined) return wireError('disconnect', 'a manifest part of an unknown kind')
      return { type: 'manifest', part: { kind, index, bytes: input.bytes(input.remaining) } }
    }
    case FRAME_TYPES.announce: {
      const address = input.text(MAX_ID_BYTES)
      const zone = input.text(MAX_ID_BYTES)
      const haveBytes = input.varint()
      const isComplete = readFlag(input)
      const lateStripes = readList(input, MAX_STRIPES, () => input.u8())
      const slowPeers = readList(input, MAX_PEERS, () => input.text(MAX_ID_BYTES))
      const lostPeers = readList(input, MAX_PEERS, () => input.text(MAX_ID_BYTES))
      const sent = input.remaining === 0 ? {} : { sentBytes: input.varint() }
      const near = input.remaining === 0 ? {} : { nearPeer: input.text(MAX_ID_BYTES) }
      return { type: 'announce', address, zone, haveBytes, isComplete, lateStripes, slowPeers, lostPeers, ...sent, ...near }
    }
    case FRAME_TYPES.plan:
      return readPlan(input)
    case FRAME_TYPES.peers:
      return {
        type: 'peers',
        peers: readList(input, MAX_NAMED_PEERS, () => ({ id: input.text(MAX_ID_BYTES), address: input.text(MAX_ID_BYTES) })),
      }
    case FRAME_TYPES.invite: {
      if (input.remaining > MAX_INVITATION_BYTES) return wireError('disconnect', 'an invitation that is longer than it may be')
      return { type: 'invite', invitation: copyBytes(input.bytes(input.remaining)) }
    }
    case FRAME_TYPES.compression: {
      const wish = WISHES[input.u8()]
      return wish === undefined ? wireError('disconnect', 'an unknown wish for compression') : { type: 'compression', wish }
    }
    case FRAME_TYPES.data: {
      const firstChunk = input.u32()
      const count = input.u32()
      const payload = input.bytes(input.remaining)
      if (count === 0) return wireError('disconnect', 'a data frame of no chunk')
      return { type: 'data', firstChunk, count, payload }
    }
    default:
      return wireError('disconnect', `a frame of unknown type ${frameType}`)
  }
}

function readPlan(input: Reader): PlanMessage | WireError {
  const runChunks = input.varint()
  const stripes = input.u8()
  if (!isGeometry(runChunks, stripes)) return wireError('disconnect', 'a plan with an impossible geometry')
  const parents: number[] = []
  for (let stripe = 0; stripe < stripes; stripe++) parents.push(input.varint() - 1)
  const peers = readList(input, MAX_PEERS, () => ({
    id: input.text(MAX_ID_BYTES),
    address: input.text(MAX_ID_BYTES),
    isOrigin: readFlag(input),
  }))
  if (parents.some((parent) => parent >= peers.length)) return wireError('disconnect', 'a plan that names a parent it does not list')
  const plan = { type: 'plan', runChunks, stripes, parents, peers } as const
  if (input.remaining === 0) return plan
  if (input.remaining === 1) {
    const strideRuns = input.u8()
    return isGeometry(strideRuns * runChunks, stripes)
      ? { ...plan, strideRuns }
      : wireError('disconnect', 'a plan with an impossible stride')
  }
  const indices = (): number[] => readList(input, MAX_PEERS, () => input.u8())
  return { ...plan, mesh: { remote: indices(), gateways: indices(), isGateway: readFlag(input), isSparing: readFlag(input) } }
}

function isGeometry(runChunks: number, stripes: number): boolean {
  return runChunks >= 1 && runChunks <= 65536 && stripes >= 1 && stripes <= MAX_STRIPES
}

type RangesType = 'have' | 'lost' | 'request' | 'cancel' | 'withheld'

function withRanges(type: RangesType, input: Reader): SwarmMessage | WireError {
  const ranges = readRanges(input)
  return isWireError(ranges) ? ranges : { type, ranges }
}

function writeList<T>(out: Writer, list: readonly T[], write: (item: T) => void): void {
  out.varint(list.length)
  for (const item of list) write(item)
}

/** Reads a boolean. Only 0 and 1 are accepted, so that each value has one encoding. */
function readFlag(input: Reader): boolean {
  const value = input.u8()
  if (value > 1) input.fail()
  return value === 1
}

function readList<T>(input: Reader, most: number, read: () => T): T[] {
  const count = input.varint()
  const list: T[] = []
  if (count > most) {
    input.fail()
    return list
  }
  for (let i = 0; i < count && !input.failed; i++) list.push(read())
  return list
}
