/**
 * Encodes and decodes Serf's messages (docs/specs/04-gossip.md §7). A message is a type byte and a map of its fields, keyed by their names
 * in Go. A relay has another message after its map. They travel in memberlist's user messages and push/pull, and some as payloads of
 * others.
 *
 * This file also encodes the tags in a member's meta, and the coordinate in the payload of an ack.
 *
 * Decoding returns a value or a `WireError`, and never throws. Payloads are views into the bytes. Empty payloads are written as nil.
 */
import { concatBytes, utf8Decode } from '../../lib/bytes.ts'
import { wireError, type WireError } from '../../wire/wire-error.ts'
import { MAX_META_BYTES, MAX_NAME_BYTES } from './memberlist-codec.ts'
import {
  ADDRESS,
  BOOLEAN,
  bytes,
  dictionary,
  encode,
  FLOAT,
  I64,
  list,
  listOrNil,
  named,
  nullable,
  optional,
  struct,
  text,
  U16,
  U32,
  U64,
  U8,
  view,
  type Kind,
} from './msgpack-kinds.ts'
import { MsgpackReader } from './msgpack.ts'
import type { ConflictResponse, Coordinate, LeaveIntent, Query, QueryFilter, SerfMessage, SerfState, UserEvent } from './serf-messages.ts'

/** The first byte of a Serf message. */
export const SERF_TYPES = {
  leave: 0,
  join: 1,
  pushPull: 2,
  userEvent: 3,
  query: 4,
  queryResponse: 5,
  conflictResponse: 6,
  keyRequest: 7,
  keyResponse: 8,
  relay: 9,
} as const

/** The most slots in a push/pull's ring of events. Serf has 512. */
export const MAX_EVENT_SLOTS = 8192
/** The most filters in one query, and the most names in one filter. */
export const MAX_FILTERS = 256
const MAX_FILTER_NODES = 8192
const MAX_STATUS_TIMES = 131_072
const MAX_EVENTS_AT_ONCE = 1024
const MAX_PAYLOAD_BYTES = 65_535
const MAX_TEXT_BYTES = 4096
const MAX_PROOF_BYTES = 32_768
const MAX_TAGS = 256
const MAX_KEYS = 256
const MAX_DIMENSIONS = 32

/** The byte before the tags in a meta. A meta without it is a role. */
const TAGS_MAGIC = 0xff
/** The byte before the coordinate in the payload of an ack. */
const COORDINATE_VERSION = 1
const FILTER_NODES = 0
const FILTER_TAG = 1

const NAME = text(MAX_NAME_BYTES)
const TEXT = text(MAX_TEXT_BYTES)
const PAYLOAD = view(MAX_PAYLOAD_BYTES)
const TAGS = dictionary(TEXT, MAX_TAGS, MAX_META_BYTES)

const TIME = named('LTime', U64)
const INTENT = { time: TIME, node: named('Node', NAME) }
const EVENT = { name: named('Name', TEXT), payload: named('Payload', PAYLOAD), proof: named('Proof', optional(bytes(MAX_PROOF_BYTES))) }
const FILTER: Kind<QueryFilter> = {
  zero: { type: 'unknown', bytes: PAYLOAD.zero },
  read: (reader) => decodeFilter(PAYLOAD.read(reader)),
  write: (writer, filter) => PAYLOAD.write(writer, encodeFilter(filter)),
}

const LEAVE = struct<Omit<LeaveIntent, 'type'>>({ ...INTENT, isPrune: named('Prune', BOOLEAN), isStop: named('Stop', optional(BOOLEAN)) })
const JOIN = struct(INTENT)
const EVENTS_AT = struct({
  time: TIME,
  events: named('Events', list(signed<Pick<UserEvent, keyof typeof EVENT>>(EVENT), MAX_EVENTS_AT_ONCE)),
})
const FAILED_MEMBER = struct({
  name: named('Name', NAME),
  address: named('Addr', ADDRESS),
  port: named('Port', U16),
  tags: named('Tags', TAGS),
  downMs: named('DownMs', U64),
})
const STATE = struct<Omit<SerfState, 'type'>>({
  time: TIME,
  statusTimes: named('StatusLTimes', dictionary(U64, MAX_STATUS_TIMES, MAX_NAME_BYTES)),
  leftMembers: named('LeftMembers', list(NAME, MAX_STATUS_TIMES)),
  eventTime: named('EventLTime', U64),
  events: named('Events', list(nullable(EVENTS_AT), MAX_EVENT_SLOTS)),
  queryTime: named('QueryLTime', U64),
  failedMembers: named('FailedMembers', optional(list(FAILED_MEMBER, MAX_STATUS_TIMES))),
  stoppedMembers: named('StoppedMembers', optional(list(FAILED_MEMBER, MAX_STATUS_TIMES))),
  retiredMembers: named('RetiredMembers', optional(list(NAME, MAX_STATUS_TIMES))),
})
const USER_EVENT = signed<Omit<UserEvent, 'type'>>({
  time: TIME,
  ...EVENT,
  canCoalesce: named('CC', BOOLEAN),
  sender: named('Sender', optional(NAME)),
})
const OF_QUERY = { time: TIME, id: named('ID', U32), flags: named('Flags', U32), payload: EVENT.payload }
const QUERY = signed<Omit<Query, 'type'>>({
  ...OF_QUERY,
  ...EVENT,
  address: named('Addr', ADDRESS),
  port: named('Port', U16),
  sourceNode: named('SourceNode', NAME),
  filters: named('Filters', listOrNil(FILTER, MAX_FILTERS)),
  relayFactor: named('RelayFactor', U8),
  timeoutNs: named('Timeout', I64),
})
const NODES_FILTER = list(NAME, MAX_FILTER_NODES)
const TAG_FILTER = struct({ tag: named('Tag', TEXT), expression: named('Expr', TEXT) })
const RESPONSE = struct({ ...OF_QUERY, from: named('From', NAME) })
const MEMBER = nullable(
  struct({
    Name: NAME,
    Addr: ADDRESS,
    Port: U16,
    Tags: TAGS,
    Status: U8,
    ProtocolMin: U8,
    ProtocolMax: U8,
    ProtocolCur: U8,
    DelegateMin: U8,
    DelegateMax: U8,
    DelegateCur: U8,
  }),
)
const KEY_REQUEST = struct({ key: named('Key', bytes(64)) })
const KEY_RESPONSE = struct({
  isOk: named('Result', BOOLEAN),
  message: named('Message', TEXT),
  keys: named('Keys', listOrNil(text(128), MAX_KEYS)),
  primaryKey: named('PrimaryKey', text(128)),
})
const DESTINATION = struct({ address: named('IP', ADDRESS), port: named('Port', U16), zone: named('Zone', text(64)) })
const RELAY = struct({ DestAddr: DESTINATION, DestName: NAME })
const COORDINATE = struct({ Vec: list(FLOAT, MAX_DIMENSIONS), Height: FLOAT, Error: FLOAT, Adjustment: FLOAT })

export function encodeSerfMessage(message: SerfMessage): Uint8Array {
  switch (message.type) {
    case 'leave':
      return encode(SERF_TYPES.leave, LEAVE, message)
    case 'join':
      return encode(SERF_TYPES.join, JOIN, message)
    case 'push-pull':
      return encode(SERF_TYPES.pushPull, STATE, message)
    case 'user-event':
      return encode(SERF_TYPES.userEvent, USER_EVENT, message)
    case 'query':
      return encode(SERF_TYPES.query, QUERY, message)
    case 'query-response':
      return encode(SERF_TYPES.queryResponse, RESPONSE, message)
    case 'conflict-response':
      return encodeConflict(message)
    case 'key-request':
      return encode(SERF_TYPES.keyRequest, KEY_REQUEST, message)
    case 'key-response':
      return encode(SERF_TYPES.keyResponse, KEY_RESPONSE, message)
    case 'relay':
      return concatBytes([encode(SERF_TYPES.relay, RELAY, { DestAddr: message, DestName: message.node }), message.message])
  }
}

/**
 * Decodes a Serf message. That is the bytes of a user message, the user state of a push/pull, or the payload of a key or conflict query or
 * response.
 */
export function decodeSerfMessage(bytes: Uint8Array): SerfMessage | WireError {
  const type = bytes[0]
  if (type === undefined) return wireError('ignore', 'an empty message of Serf')
  const reader = new MsgpackReader(bytes, 1)
  const message = read(type, reader, bytes)
  if (message === undefined) return wireError('ignore', `a message of Serf of the unknown type ${type}`)
  return reader.failed ? wireError('ignore', `a message of Serf (${message.type}) whose fields are wrong or cut off`) : message
}

function read(type: number, reader: MsgpackReader, bytes: Uint8Array): SerfMessage | undefined {
  switch (type) {
    case SERF_TYPES.leave:
      return { type: 'leave', ...LEAVE.read(reader) }
    case SERF_TYPES.join:
      return { type: 'join', ...JOIN.read(reader) }
    case SERF_TYPES.pushPull:
      return { type: 'push-pull', ...STATE.read(reader) }
    case SERF_TYPES.userEvent: {
      const { sender, ...event } = USER_EVENT.read(reader)
      return sender === undefined ? { type: 'user-event', ...event } : { type: 'user-event', ...event, sender }
    }
    case SERF_TYPES.query:
      return { type: 'query', ...QUERY.read(reader) }
    case SERF_TYPES.queryResponse:
      return { type: 'query-response', ...RESPONSE.read(reader) }
    case SERF_TYPES.conflictResponse:
      return readConflict(reader)
    case SERF_TYPES.keyRequest:
      return { type: 'key-request', ...KEY_REQUEST.read(reader) }
    case SERF_TYPES.keyResponse:
      return { type: 'key-response', ...KEY_RESPONSE.read(reader) }
    case SERF_TYPES.relay: {
      const { DestAddr, DestName } = RELAY.read(reader)
      return { type: 'relay', ...DestAddr, node: DestName, message: bytes.subarray(reader.at) }
    }
    default:
      return undefined
  }
}

/** A struct that may have a proof. If it has none, the value lacks that field. */
function signed<T extends Pick<UserEvent, 'proof'>>(fields: Parameters<typeof struct<T>>[0]): Kind<T> {
  const kind = struct<T>(fields)
  return {
    ...kind,
    read(reader) {
      const { proof, ...rest } = kind.read(reader)
      return (proof === undefined ? rest : { ...rest, proof }) as T
    },
  }
}

// ---- queries ----

function encodeFilter(filter: QueryFilter): Uint8Array {
  switch (filter.type) {
    case 'nodes':
      return encode(FILTER_NODES, NODES_FILTER, filter.nodes)
    case 'tag':
      return encode(FILTER_TAG, TAG_FILTER, filter)
    case 'unknown':
      return filter.bytes
  }
}

/** An unreadable filter is kept as `unknown`, so that the query can still be passed on to members that understand it. */
function decodeFilter(bytes: Uint8Array): QueryFilter {
  const reader = new MsgpackReader(bytes, 1)
  let filter: QueryFilter | undefined
  if (bytes[0] === FILTER_NODES) filter = { type: 'nodes', nodes: NODES_FILTER.read(reader) }
  else if (bytes[0] === FILTER_TAG) filter = { type: 'tag', ...TAG_FILTER.read(reader) }
  return filter === undefined || reader.failed ? { type: 'unknown', bytes } : filter
}

function encodeConflict({ member }: ConflictResponse): Uint8Array {
  if (member === undefined) return encode(SERF_TYPES.conflictResponse, MEMBER, undefined)
  const [ProtocolMin, ProtocolMax, ProtocolCur, DelegateMin, DelegateMax, DelegateCur] = member.versions
  return encode(SERF_TYPES.conflictResponse, MEMBER, {
    Name: member.name,
    Addr: member.address,
    Port: member.port,
    Tags: member.tags,
    Status: member.status,
    ProtocolMin,
    ProtocolMax,
    ProtocolCur,
    DelegateMin,
    DelegateMax,
    DelegateCur,
  })
}

function readConflict(reader: MsgpackReader): ConflictResponse {
  const fields = MEMBER.read(reader)
  if (fields === undefined) return { type: 'conflict-response', member: undefined }
  const { Name, Addr, Port, Tags, Status, ProtocolMin, ProtocolMax, ProtocolCur, DelegateMin, DelegateMax, DelegateCur } = fields
  const versions = [ProtocolMin, ProtocolMax, ProtocolCur, DelegateMin, DelegateMax, DelegateCur] as const
  return { type: 'conflict-response', member: { name: Name, address: Addr, port: Port, tags: Tags, status: Status, versions } }
}

// ---- in the fields of memberlist ----

/** Encodes tags as a member's meta. The caller must check that the result is at most `MAX_META_BYTES`. */
export function encodeTags(tags: ReadonlyMap<string, string>): Uint8Array {
  return encode(TAGS_MAGIC, TAGS, tags)
}

/** Decodes the tags in a meta. A meta without tags is a role, as old versions of Serf sent it. */
export function decodeTags(meta: Uint8Array): ReadonlyMap<string, string> | WireError {
  if (meta[0] !== TAGS_MAGIC) {
    const role = utf8Decode(meta)
    return role === undefined ? wireError('ignore', 'a role that is not valid UTF-8') : new Map([['role', role]])
  }
  const reader = new MsgpackReader(meta, 1)
  const tags = TAGS.read(reader)
  return reader.failed ? wireError('ignore', 'tags that are wrong or cut off') : tags
}

/** Encodes a coordinate as the payload of an ack. */
export function encodeCoordinate({ vector, height, error, adjustment }: Coordinate): Uint8Array {
  return encode(COORDINATE_VERSION, COORDINATE, { Vec: vector, Height: height, Error: error, Adjustment: adjustment })
}

/** Decodes the coordinate in the payload of an ack. All numbers of the result are finite. */
export function decodeCoordinate(payload: Uint8Array): Coordinate | WireError {
  if (payload[0] !== COORDINATE_VERSION) return wireError('ignore', 'an ack whose payload is not a coordinate')
  const reader = new MsgpackReader(payload, 1)
  const { Vec, Height, Error, Adjustment } = COORDINATE.read(reader)
  if (reader.failed) return wireError('ignore', 'a coordinate that is wrong or cut off')
  if (![...Vec, Height, Error, Adjustment].every(Number.isFinite)) return wireError('ignore', 'a coordinate that is not finite')
  return { vector: Vec, height: Height, error: Error, adjustment: Adjustment }
}
