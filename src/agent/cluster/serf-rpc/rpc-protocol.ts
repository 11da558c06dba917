/**
 * The framing of Serf's RPC (docs/specs/04-gossip.md §7.11). A connection carries msgpack values back to back:
 *
 *   request  = header {Command, Seq}  [body]     `rpc-commands.ts` says which commands have a body
 *   response = header {Seq, Error}    [body]     Seq is the request's; a stream sends further such pairs with the same Seq
 */
import type { Kind } from '../../../core/gossip/codec/msgpack-kinds.ts'
import { MsgpackReader, MsgpackWriter } from '../../../core/gossip/codec/msgpack.ts'
import { wireError, type WireError } from '../../../core/wire/wire-error.ts'
import type { PolycastError } from '../../../system/errors.ts'
import { RESPONSE_HEADER } from './rpc-messages.ts'

/** Error texts, worded exactly as Serf's clients expect them. */
export const ERROR_TEXTS = {
  unsupportedCommand: 'Unsupported command',
  unsupportedVersion: 'Unsupported IPC version',
  duplicateHandshake: 'Handshake already performed',
  handshakeRequired: 'Handshake required',
  monitorExists: 'Monitor already exists',
  invalidFilter: 'Invalid event filter',
  streamExists: 'Stream with given sequence exists',
  invalidQueryId: 'No pending queries matching ID',
  authRequired: 'Authentication required',
  invalidAuthToken: 'Invalid authentication token',
  internalQuery: "Queries cannot contain the '_serf_' prefix",
  /** Polycast's own limit; Serf has no such error. */
  tooManyStreams: 'Too many streams, monitors and queries on this connection',
} as const

/** Error texts are truncated to this length, since errors from other sources can be of any length. */
const MAX_ERROR_LENGTH = 4096

/** The text that a client gets for a failed operation. */
export function errorText({ code, message, params }: PolycastError): string {
  // The full message of bad-request refers to the HTTP API, so only its reason is sent.
  return code === 'bad-request' ? String(params['reason']) : message
}

/** Decodes one value, which must use up all the bytes. */
export function decodeValue<T>(kind: Kind<T>, value: Uint8Array): T | WireError {
  const reader = new MsgpackReader(value)
  const decoded = kind.read(reader)
  return reader.failed || reader.at !== value.length ? wireError('disconnect', 'a value that is not what belongs there') : decoded
}

/** A value bound to its encoder. */
export interface Body {
  write(writer: MsgpackWriter): void
}

export function bodyOf<T>(kind: Kind<T>, value: T): Body {
  return { write: (writer) => kind.write(writer, value) }
}

/** A response, or a record of a stream. */
export function encodeResponse(seq: number, error: string, body: Body | undefined): Uint8Array {
  const writer = new MsgpackWriter()
  RESPONSE_HEADER.write(writer, { Seq: seq, Error: error.slice(0, MAX_ERROR_LENGTH) })
  body?.write(writer)
  return writer.finish()
}
