/** A checksum in the field `sum` of a small object that is stored as JSON. */
import { hashText } from '../lib/text-hash.ts'

/** Adds a 32-bit hash of the other fields. `further` is the checksum of other bytes that it is to cover. */
export function withChecksum(fields: object, further: number = 0): object {
  return { ...fields, sum: sumOf(fields, further) }
}

/** True also for an object without a checksum. */
export function matchesChecksum({ sum, ...fields }: { readonly sum?: unknown }, further: number = 0): boolean {
  return sum === undefined || sum === sumOf(fields, further)
}

function sumOf(fields: object, further: number): number {
  return hashText(JSON.stringify(fields) + further)
}
