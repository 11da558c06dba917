/**
 * The messages of gossip on a standing link (docs/specs/22-outbound.md §4). Each is one frame, and begins with its type as one byte.
 *
 *   from the member
 *    1 hello    = lengthBytes listing, text lan, varint missedMs, 128 × u32 hash, varint count, count × entry
 *    2 update   = lengthBytes listing
 *    3 put      = entry
 *    4 more
 *    5 is unused, and ignored.
 *   from the seed
 *    6 welcome  = text seed, text site, text seenAddress, varint eventTime, varint queryTime
 *    7 refusal  = u8 cause, text detail
 *    8 rows     = varint (bucket + 1), varint count, count × (text node, text key, value, varint generation, varint version)
 *    9 page-end = u8 isLast
 *   from both
 *   10 spread   = lengthBytes payload
 *   11 response = text asker, lengthBytes response
 *
 *   entry = text key, value, varint ttlMs (0 for none)
 *   value = u8 0 | u8 1, lengthBytes bytes
 *
 * Later versions may append fields and add types. An unknown type is ignored.
 */
import { copyBytes } from '../../lib/bytes.ts'
import { Reader } from '../../wire/reader.ts'
import { wireError, type WireError } from '../../wire/wire-error.ts'
import { Writer } from '../../wire/writer.ts'
import { MAX_NAME_BYTES } from '../codec/memberlist-codec.ts'
import { MAX_KEY_BYTES, MAX_TTL_MS, MAX_VALUE_BYTES } from '../state/state-codec.ts'
import type { ForeignEntry } from '../state/state-types.ts'
import { BUCKETS, type Row } from './cluster-view.ts'
import { MAX_LISTING_BYTES } from './listing.ts'

/**
 * Why a seed refuses a link. `full`: the seed is at its limit. `gossiping`: a member that gossips has the same name. `name-conflict`:
 * another outbound member has the same name. `tags`: a limited member announces other tags than it was given.
 */
export const REFUSALS = ['other', 'full', 'gossiping', 'name-conflict', 'tags'] as const
export type RefusalCause = (typeof REFUSALS)[number]

export type OutboundMessage =
  /** `lan` marks the member's network. `missedMs` is how long it may have missed events; 0 at its first link. */
  | {
      readonly type: 'hello'
      readonly listing: Uint8Array
      readonly lan: string
      readonly missedMs: number
      readonly hashes: readonly number[]
      readonly entries: readonly ForeignEntry[]
    }
  /** The member's tags have changed, or it is leaving. */
  | { readonly type: 'update'; readonly listing: Uint8Array }
  | { readonly type: 'put'; readonly entry: ForeignEntry }
  /** Asks for the next page of rows. */
  | { readonly type: 'more' }
  | {
      readonly type: 'welcome'
      readonly seed: string
      readonly site: string
      readonly seenAddress: string
      readonly eventTime: number
      readonly queryTime: number
    }
  | { readonly type: 'refusal'; readonly cause: RefusalCause; readonly detail: string }
  /**
   * If `bucket` is set, the whole bucket is sent from here on. Any of its old rows that is not sent before the page ends has been removed.
   */
  | { readonly type: 'rows'; readonly bucket: number | undefined; readonly rows: readonly Row[] }
  | { readonly type: 'page-end'; readonly isLast: boolean }
  /** An event, a query or a notice, as the trees carry it. */
  | { readonly type: 'spread'; readonly bytes: Uint8Array }
  /** A reply to a query, in Serf's encoding. */
  | { readonly type: 'response'; readonly asker: string; readonly bytes: Uint8Array }

const TYPES = ['hello', 'update', 'put', 'more', undefined, 'welcome', 'refusal', 'rows', 'page-end', 'spread', 'response'] as const
const MAX_PAYLOAD_BYTES = 128 * 1024
const MAX_DETAIL_BYTES = 1024
/**
 * Caches encoded rows. Each join changes some buckets, which the next member then needs in full. Without the cache, encoding their rows is
 * a third of a seed's work.
 */
const ENCODED_ROWS: WeakMap<Row, Uint8Array> = new WeakMap()
const MAX_CACHED_ROW_BYTES = 1024

export function encodeOutboundMessage(message: OutboundMessage): Uint8Array {
  const out = new Writer()
  out.u8(TYPES.indexOf(message.type) + 1)
  switch (message.type) {
    case 'hello':
      out.lengthBytes(message.listing)
      out.text(message.lan)
      out.varint(message.missedMs)
      for (const hash of message.hashes) out.u32(hash)
      out.varint(message.entries.length)
      for (const entry of message.entries) writeEntry(out, entry)
      break
    case 'update':
      out.lengthBytes(message.listing)
      break
    case 'put':
      writeEntry(out, message.entry)
      break
    case 'more':
      break
    case 'welcome':
      for (const text of [message.seed, message.site, message.seenAddress]) out.text(text)
      for (const time of [message.eventTime, message.queryTime]) out.varint(time)
      break
    case 'refusal':
      out.u8(REFUSALS.indexOf(message.cause))
      out.text(message.detail)
      break
    case 'rows':
      out.varint((message.bucket ?? -1) + 1)
      out.varint(message.rows.length)
      for (const row of message.rows) out.bytes(encodeRow(row))
      break
    case 'page-end':
      out.u8(Number(message.isLast))
      break
    case 'spread':
      out.lengthBytes(message.bytes)
      break
    case 'response':
      out.text(message.asker)
      out.lengthBytes(message.bytes)
  }
  return copyBytes(out.finish())
}

/** Decodes a message. Returns undefined for a type from a later version. The result holds no views into `bytes`. */
export function decodeOutboundMessage(bytes: Uint8Array): OutboundMessage | WireError | undefined {
  const input = new Reader(bytes)
  const type = TYPES[input.u8() - 1]
  const message = type && read(type, input)
  return input.failed ? wireError('disconnect', `a message of gossip that is not understood (${type ?? 'empty'})`) : message
}

function read(type: OutboundMessage['type'], input: Reader): OutboundMessage {
  const name = (): string => input.text(MAX_NAME_BYTES)
  const copy = (maxBytes: number): Uint8Array => copyBytes(input.lengthBytes(maxBytes))
  switch (type) {
    case 'hello': {
      const head = { listing: copy(MAX_LISTING_BYTES), lan: name(), missedMs: input.varint() }
      return { type, ...head, hashes: Array.from({ length: BUCKETS }, () => input.u32()), entries: readList(input, readEntry) }
    }
    case 'update':
      return { type, listing: copy(MAX_LISTING_BYTES) }
    case 'put':
      return { type, entry: readEntry(input) }
    case 'more':
      return { type }
    case 'welcome':
      return { type, seed: name(), site: name(), seenAddress: name(), eventTime: input.varint(), queryTime: input.varint() }
    case 'refusal':
      return { type, cause: REFUSALS[input.u8()] ?? 'other', detail: input.text(MAX_DETAIL_BYTES) }
    case 'rows': {
      const bucket = input.varint() - 1
      if (bucket >= BUCKETS) input.fail()
      return { type, bucket: bucket < 0 ? undefined : bucket, rows: readList(input, readRow) }
    }
    case 'page-end':
      return { type, isLast: input.u8() === 1 }
    case 'spread':
      return { type, bytes: copy(MAX_PAYLOAD_BYTES) }
    case 'response':
      return { type, asker: name(), bytes: copy(MAX_PAYLOAD_BYTES) }
  }
}

function readList<T>(input: Reader, readItem: (input: Reader) => T): T[] {
  const items: T[] = []
  for (let left = input.varint(); left > 0 && !input.failed; left--) items.push(readItem(input))
  return items
}

function writeEntry(out: Writer, { key, value, ttlMs }: ForeignEntry): void {
  out.text(key)
  writeValue(out, value)
  out.varint(ttlMs ?? 0)
}

function readEntry(input: Reader): ForeignEntry {
  const [key, value, ttlMs] = [input.text(MAX_KEY_BYTES), readValue(input), input.varint()]
  if (key === '' || ttlMs > MAX_TTL_MS) input.fail()
  return { key, value, ttlMs: ttlMs === 0 || value === undefined ? undefined : ttlMs }
}

function encodeRow(row: Row): Uint8Array {
  const known = ENCODED_ROWS.get(row)
  if (known !== undefined) return known
  const { node, key, value, generation, version } = row
  const out = new Writer()
  out.text(node)
  out.text(key)
  writeValue(out, value)
  out.varint(generation)
  out.varint(version)
  const bytes = copyBytes(out.finish())
  if (bytes.length <= MAX_CACHED_ROW_BYTES) ENCODED_ROWS.set(row, bytes)
  return bytes
}

function readRow(input: Reader): Row {
  const [node, key] = [input.text(4 * MAX_NAME_BYTES), input.text(1 + MAX_KEY_BYTES)]
  return { node, key, value: readValue(input), generation: input.varint(), version: input.varint() }
}

function writeValue(out: Writer, value: Uint8Array | undefined): void {
  out.u8(Number(value !== undefined))
  if (value !== undefined) out.lengthBytes(value)
}

function readValue(input: Reader): Uint8Array | undefined {
  return input.u8() === 0 ? undefined : copyBytes(input.lengthBytes(MAX_VALUE_BYTES))
}
