/**
 * The file that lists the chunks of a kept version. Its reader trusts nothing: each chunk is verified when it is read from its pack.
 *
 *   list = f64 treeBytes, f64 bytesPerSec, f64 offset × (chunks + 1), f64 position in the pack × chunks, hash × chunks
 *
 * The numbers have this machine's byte order, since the file never leaves it.
 */
import { HASH_BYTES } from '../../../../core/content/primitives.ts'
import type { Version } from './version.ts'

export interface VersionList extends Pick<Version, 'treeBytes' | 'offsets' | 'hashes'> {
  /** The rate of the slow link for which the version was kept; 0 if it is unknown. */
  readonly bytesPerSec: number
  readonly positions: Float64Array
}

const NUMBER_BYTES = 8
const FIXED_NUMBERS = 3

export function listBytes(chunks: number): number {
  return NUMBER_BYTES * (FIXED_NUMBERS + 2 * chunks) + HASH_BYTES * chunks
}

export function encodeList({ treeBytes, bytesPerSec, offsets, positions, hashes }: VersionList): Uint8Array {
  const bytes = new Uint8Array(listBytes(positions.length))
  const numbers = new Float64Array(bytes.buffer, 0, FIXED_NUMBERS + 2 * positions.length)
  numbers.set([treeBytes, bytesPerSec])
  numbers.set(offsets, 2)
  numbers.set(positions, 2 + offsets.length)
  bytes.set(hashes, numbers.byteLength)
  return bytes
}

/** Undefined if the file is cut off or damaged. */
export function decodeList(file: Uint8Array): VersionList | undefined {
  const chunks = (file.length - listBytes(0)) / (listBytes(1) - listBytes(0))
  if (!Number.isInteger(chunks) || chunks < 1) return undefined
  const bytes = new Uint8Array(file)
  const numbers = new Float64Array(bytes.buffer, 0, FIXED_NUMBERS + 2 * chunks)
  const [offsets, positions] = [numbers.subarray(2, FIXED_NUMBERS + chunks), numbers.subarray(FIXED_NUMBERS + chunks)]
  const isSound =
    numbers.every((number) => Number.isSafeInteger(number) && number >= 0) &&
    offsets.every((offset, chunk) => (chunk === 0 ? offset === 0 : offset > offsets[chunk - 1]!))
  return isSound
    ? { treeBytes: numbers[0]!, bytesPerSec: numbers[1]!, offsets, positions, hashes: bytes.subarray(numbers.byteLength) }
    : undefined
}
