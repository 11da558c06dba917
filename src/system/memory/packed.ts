/**
 * Keeps a large, rarely used value as compressed JSON. The receipts of one delivery differ in little more than a name, so they shrink to
 * some bytes each. A value that is in use stays unpacked, so a loop over it decompresses once.
 */
import { constants, deflateRawSync, inflateRawSync } from 'node:zlib'

/** A value is packed when it has not been used for this long, or at most twice as long. */
export const PACK_AFTER_MS = 1_000

/** Converts a value to plain JSON data, and back. */
export interface Packing<T, Json> {
  toJson(value: T): Json
  fromJson(json: Json): T
}

/** Callers must not keep the value across an `await`: after packing, another copy takes the changes. */
export class Packed<T extends object, Json = unknown> {
  readonly #packing: Packing<T, Json>
  #value: T | undefined
  /** Latin-1, because a small buffer would keep zlib's whole slab alive. Undefined after a change. */
  #compressed: string | undefined
  #timer: NodeJS.Timeout | undefined
  #wasUsed = false

  constructor(value: T, packing: Packing<T, Json>) {
    this.#packing = packing
    this.#value = value
    this.#packLater()
  }

  get isPacked(): boolean {
    return this.#value === undefined
  }

  /** The value, for reading. */
  read(): T {
    this.#wasUsed = true
    if (this.#value === undefined) this.#packLater()
    return (this.#value ??= this.peek())
  }

  /** The value, for a single pass. It does not stay unpacked. */
  peek(): T {
    return this.#value ?? this.#packing.fromJson(JSON.parse(inflateRawSync(Buffer.from(this.#compressed!, 'latin1')).toString()) as Json)
  }

  /** The value, for changing it in place. */
  edit(): T {
    const value = this.read()
    this.#compressed = undefined
    return value
  }

  /** Saves the work of packing a value that its owner has dropped. */
  discard(): void {
    clearTimeout(this.#timer)
  }

  #packLater(): void {
    this.#timer = setTimeout(() => this.#packIfIdle(), PACK_AFTER_MS).unref()
  }

  #packIfIdle(): void {
    if (this.#wasUsed) {
      this.#wasUsed = false
      return this.#packLater()
    }
    const compress = (json: Json): string => deflateRawSync(JSON.stringify(json), { level: constants.Z_BEST_SPEED }).toString('latin1')
    this.#compressed ??= compress(this.#packing.toJson(this.#value!))
    this.#value = this.#timer = undefined
  }
}
