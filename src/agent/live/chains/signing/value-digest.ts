/** The digest of a table of retained values, which its publisher signs (docs/specs/16-chains.md §12). */
import { hash } from 'node:crypto'
import type { LastValues, Value } from '../../../../core/live/last-values.ts'

/** The fields before a record: `seq`, `time`, `at` and `ttlMs`, each as a big-endian double. */
const HEAD_BYTES = 32
/** A value up to this length is hashed without an allocation. */
const scratch = Buffer.allocUnsafeSlow(4096)
/** Two holders ask for the same seal, and many readers check the same copy. */
const lastDigests: WeakMap<LastValues, { readonly version: string; readonly digest: string }> = new WeakMap()

/** The SHA-256 of the hashes of the values from a sequence number on, in base64. Each value is hashed once in its life. */
export function digestOf(table: LastValues, fromSeq: number): string {
  // A new value raises `upTo`, and a removal lowers `size`.
  const version = `${table.upTo} ${table.size} ${fromSeq}`
  const last = lastDigests.get(table)
  if (last?.version === version) return last.digest
  const hashes = table.all().map((value) => (value.seq < fromSeq ? '' : (value.hash ??= hashOf(value))))
  const digest = hash('sha256', Buffer.from(hashes.join(''), 'latin1'), 'base64')
  lastDigests.set(table, { version, digest })
  return digest
}

function hashOf({ seq, time, at, ttlMs, record }: Value): string {
  const length = HEAD_BYTES + record.length
  const bytes = length <= scratch.length ? scratch.subarray(0, length) : Buffer.allocUnsafe(length)
  bytes.writeDoubleBE(seq, 0)
  bytes.writeDoubleBE(time, 8)
  bytes.writeDoubleBE(at, 16)
  bytes.writeDoubleBE(ttlMs, 24)
  bytes.set(record, HEAD_BYTES)
  return hash('sha256', bytes, 'binary')
}
