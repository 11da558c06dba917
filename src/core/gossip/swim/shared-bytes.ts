/**
 * Interns byte arrays that many members have in common. Most nodes of a cluster have the same meta, and a separate array would cost each of
 * ten thousand members a quarter of a kilobyte.
 *
 * The table holds the values seen, by hash. It need not be complete: when it is full it starts empty, and arrays in use stay valid.
 */
import { copyBytes, equalBytes } from '../../lib/bytes.ts'

/** The most values in the table. */
const MAX_VALUES = 512

export class SharedBytes {
  readonly #byHash: Map<number, Uint8Array> = new Map()

  /** Returns a shared array with these bytes. It must never be changed. */
  share(bytes: Uint8Array): Uint8Array {
    const hash = hashBytes(bytes)
    const known = this.#byHash.get(hash)
    if (known !== undefined && equalBytes(known, bytes)) return known
    if (this.#byHash.size >= MAX_VALUES) this.#byHash.clear()
    const own = copyBytes(bytes)
    this.#byHash.set(hash, own)
    return own
  }
}

/** FNV-1a. */
function hashBytes(bytes: Uint8Array): number {
  let hash = 0x811c9dc5
  for (const byte of bytes) hash = Math.imul(hash ^ byte, 0x01000193)
  return hash
}
