/**
 * A notice brings one batch of a quiet topic to many listeners, over the broadcast trees (docs/specs/16-chains.md §5).
 *
 *     notice = epoch 10 bytes, [u8 255, u8 proofBytes, proof], batch
 *
 * No batch begins with 255, so an agent of 0.6.0 ignores a notice with a proof.
 */
import { concatBytes, fromHex, toHex } from '../../../core/lib/bytes.ts'
import { encodeBatch, type Batch } from '../../../core/live/batch.ts'

export interface Notice {
  readonly epoch: string
  /** Empty for none. */
  readonly proof: string
  /** Still encoded. */
  readonly batch: Uint8Array
}

const EPOCH_BYTES = 10
const HAS_PROOF = 255

export function encodeNotice(epoch: string, batch: Batch, proof?: string): Uint8Array {
  const between = proof === undefined ? [] : [Uint8Array.of(HAS_PROOF, proof.length), Buffer.from(proof, 'latin1')]
  return concatBytes([fromHex(epoch)!, ...between, encodeBatch(batch)])
}

/** Never throws. A notice that is cut off has an empty batch. */
export function decodeNotice(bytes: Uint8Array): Notice {
  const batchAt = bytes[EPOCH_BYTES] === HAS_PROOF ? EPOCH_BYTES + 2 + (bytes[EPOCH_BYTES + 1] ?? 0) : EPOCH_BYTES
  const proof = String.fromCharCode(...bytes.subarray(EPOCH_BYTES + 2, batchAt))
  return { epoch: toHex(bytes.subarray(0, EPOCH_BYTES)), proof, batch: bytes.subarray(batchAt) }
}
