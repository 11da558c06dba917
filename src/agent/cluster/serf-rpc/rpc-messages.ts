/**
 * The parts that the messages of Serf's RPC share, as msgpack codecs (docs/specs/04-gossip.md §7.11).
 * A message is a map whose keys are the field names in Go. A missing field reads as zero, and an unknown field is skipped.
 * The table in `rpc-commands.ts` has the requests and responses.
 */
import { bytes, dictionary, list, struct, text, U16, U64, U8, type Kind } from '../../../core/gossip/codec/msgpack-kinds.ts'

/** The size limit for a header, and for a body. */
export const MAX_REQUEST_BYTES: number = 1024 * 1024

export const MAX_NAME_BYTES = 4096
export const MAX_MEMBERS = 1_000_000

export type Texts = ReadonlyMap<string, string>

/** Only this side sends such texts, and it truncates those that may be long. */
export const TEXT: Kind<string> = text(256 * 1024)
export const LONG_TEXT: Kind<string> = text(MAX_REQUEST_BYTES)
export const PAYLOAD: Kind<Uint8Array> = bytes(MAX_REQUEST_BYTES)
export const TEXTS: Kind<Texts> = dictionary(TEXT, MAX_MEMBERS, MAX_NAME_BYTES)

// Headers, which precede every request and response.
export const REQUEST_HEADER: Kind<{ Command: string; Seq: number }> = struct({ Command: text(64), Seq: U64 })
export const RESPONSE_HEADER: Kind<{ Seq: number; Error: string }> = struct({ Seq: U64, Error: TEXT })

/** A member, in answers and in records. */
export interface MemberRecord {
  readonly Name: string
  /** 4 or 16 bytes. */
  readonly Addr: Uint8Array
  readonly Port: number
  readonly Tags: Texts
  readonly Status: string
  readonly ProtocolMin: number
  readonly ProtocolMax: number
  readonly ProtocolCur: number
  readonly DelegateMin: number
  readonly DelegateMax: number
  readonly DelegateCur: number
}
const MEMBER: Kind<MemberRecord> = struct({
  Name: TEXT,
  Addr: bytes(16),
  Port: U16,
  Tags: TEXTS,
  Status: TEXT,
  ProtocolMin: U8,
  ProtocolMax: U8,
  ProtocolCur: U8,
  DelegateMin: U8,
  DelegateMax: U8,
  DelegateCur: U8,
})
export const MEMBER_LIST: Kind<readonly MemberRecord[]> = list(MEMBER, MAX_MEMBERS)
