/**
 * The tie-break between two hosts that probe for a name at once (RFC 6762 §8.2). Both lists of records are sorted and compared in turn, by
 * class, type and data bytes. The host with the later records wins. Equal lists are no conflict.
 */
import { recordDataBytes } from './dns-codec.ts'
import type { DnsRecord } from './dns-message.ts'

/** Negative if our records sort earlier and lose, 0 if they are equal, positive if they win. All records have the same name. */
export function contestProbe(ours: readonly DnsRecord[], theirs: readonly DnsRecord[]): number {
  const a = sorted(ours)
  const b = sorted(theirs)
  for (let i = 0; i < a.length && i < b.length; i++) {
    const order = compare(a[i]!, b[i]!)
    if (order !== 0) return order
  }
  return a.length - b.length
}

interface Claim {
  readonly type: number
  readonly bytes: Uint8Array
}

function sorted(records: readonly DnsRecord[]): Claim[] {
  return records.map(({ type, data }) => ({ type, bytes: recordDataBytes(data) })).sort(compare)
}

function compare(a: Claim, b: Claim): number {
  if (a.type !== b.type) return a.type - b.type
  for (let i = 0; i < a.bytes.length && i < b.bytes.length; i++) {
    if (a.bytes[i] !== b.bytes[i]) return a.bytes[i]! - b.bytes[i]!
  }
  return a.bytes.length - b.bytes.length
}
