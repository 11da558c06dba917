/**
 * Puts a reply and its proof into responses, and takes them out again (docs/specs/14-access.md §7).
 *
 *     with the flag proof           lengthBytes proof, the reply's payload
 *     with the flags proof, apart   lengthBytes proof, u32 CRC-32 of the reply's payload
 *     with the flag apart           the reply's payload
 *
 * The proof is in the payload, because an older seed drops unknown fields when it passes on the reply of an outbound member. A long reply
 * travels apart from its proof. Together they would need a stream, and an asker cannot take thousands of streams at once.
 */
import { crc32 } from '@exodus/bytes/crc.js'
import { copyBytes } from '../../lib/bytes.ts'
import { remember } from '../../lib/remember.ts'
import { Reader } from '../../wire/reader.ts'
import { Writer } from '../../wire/writer.ts'
import { QUERY_FLAGS, type QueryResponse } from '../codec/serf-messages.ts'

/** A reply's payload, and its unchecked proof if it has one. */
export interface WholeReply {
  readonly payload: Uint8Array
  readonly proof: Uint8Array | undefined
}

/** The responses that carry a reply and its proof: one if that `fits`, and otherwise two. */
export function withProof(bare: QueryResponse, proof: Uint8Array, fits: (response: QueryResponse) => boolean): QueryResponse[] {
  const proved = (flags: number, writeRest: (out: Writer) => void): QueryResponse => {
    const out = new Writer()
    out.lengthBytes(proof)
    writeRest(out)
    return { ...bare, flags: flags | QUERY_FLAGS.proof, payload: copyBytes(out.finish()) }
  }
  const whole = proved(bare.flags, (out) => out.bytes(bare.payload))
  if (bare.payload.length === 0 || fits(whole)) return [whole]
  const flags = bare.flags | QUERY_FLAGS.apart
  return [proved(flags, (out) => out.u32(crc32(bare.payload))), { ...bare, flags }]
}

/** Joins the parts of the replies to one query. */
export class ReplyParts {
  /** The parts whose other part has not come yet. */
  readonly #proofs: Map<string, Uint8Array> = new Map()
  readonly #payloads: Map<string, Uint8Array> = new Map()

  /** Returns the reply once it is whole; it may be a view of the response. Beyond `maxWaiting` parts of a kind, the oldest is dropped. */
  take({ from, flags, payload: bytes }: QueryResponse, maxWaiting: number): WholeReply | undefined {
    const input = new Reader(bytes)
    const proof = (flags & QUERY_FLAGS.proof) === 0 ? undefined : input.lengthBytes(input.remaining)
    if ((flags & QUERY_FLAGS.apart) === 0) return input.failed ? undefined : { proof, payload: input.bytes(input.remaining) }
    // The checksum only keeps a forged part from being joined with a true one by chance. The proof covers the payload.
    const key = `${proof === undefined ? crc32(bytes) : input.u32()} ${flags & QUERY_FLAGS.outcome} ${from}`
    if (input.failed) return undefined
    const [same, others] = proof === undefined ? [this.#payloads, this.#proofs] : [this.#proofs, this.#payloads]
    const other = others.get(key)
    if (other !== undefined) {
      others.delete(key)
      return proof === undefined ? { proof: other, payload: bytes } : { proof, payload: other }
    }
    remember(same, key, copyBytes(proof ?? bytes), maxWaiting)
    return undefined
  }
}
