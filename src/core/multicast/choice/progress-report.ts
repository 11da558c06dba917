/**
 * An origin's question about a receiver's progress, and the answer. Both travel as the body of an `invite`.
 *
 *   question = u8 2
 *   report   = u8 3, u8 isBusy, u48 haveBytes
 *
 * Bytes after these are ignored, so that a later version can add fields.
 */
import { Reader } from '../../wire/reader.ts'
import { wireError, type WireError } from '../../wire/wire-error.ts'
import { Writer } from '../../wire/writer.ts'

export const PROGRESS_QUESTION = 2
const REPORT = 3

export interface ProgressReport {
  readonly haveBytes: number
  /** The thread that moves the receiver's bytes had little time to spare lately. */
  readonly isBusy: boolean
}

export function encodeProgressReport({ haveBytes, isBusy }: ProgressReport): Uint8Array {
  const out = new Writer(8)
  out.u8(REPORT)
  out.u8(Number(isBusy))
  out.u48(haveBytes)
  return out.finish()
}

/** Never throws. */
export function decodeProgressReport(bytes: Uint8Array): ProgressReport | WireError {
  const input = new Reader(bytes)
  const [type, busy, haveBytes] = [input.u8(), input.u8(), input.u48()]
  if (input.failed || type !== REPORT || busy > 1) return wireError('ignore', 'a malformed report of progress')
  return { haveBytes, isBusy: busy === 1 }
}
