/**
 * Signs an outbound member's open queries again when they leave through another seed (docs/specs/14-access.md §7).
 * A proof covers the address for answers, which is that of the seed, so receivers would refuse the first proof.
 */
import { decodeSerfMessage, encodeSerfMessage } from '../../../../core/gossip/codec/serf-codec.ts'
import { decodeOutboundMessage, encodeOutboundMessage } from '../../../../core/gossip/outbound/outbound-messages.ts'
import { equalBytes } from '../../../../core/lib/bytes.ts'
import { isWireError } from '../../../../core/wire/wire-error.ts'

export interface OpenQuery {
  /** The proof that gossip was given. */
  readonly proof: Uint8Array
  /** Makes a proof for the present seed. */
  readonly signAgain: () => Uint8Array
}

/** Returns a message for the seed. If it carries one of the open queries, it has a new proof. */
export function signedAgain(bytes: Uint8Array, open: ReadonlySet<OpenQuery>): Uint8Array {
  const message = open.size === 0 ? undefined : decodeOutboundMessage(bytes)
  if (message === undefined || isWireError(message) || message.type !== 'spread') return bytes
  const query = decodeSerfMessage(message.bytes)
  if (isWireError(query) || query.type !== 'query') return bytes
  const found = [...open].find(({ proof }) => query.proof !== undefined && equalBytes(proof, query.proof))
  if (found === undefined) return bytes
  return encodeOutboundMessage({ type: 'spread', bytes: encodeSerfMessage({ ...query, proof: found.signAgain() }) })
}
