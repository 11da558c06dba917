/**
 * Reads the primitive fields of `Writer` from untrusted bytes. The decoder that uses it checks their meaning.
 *
 * Nothing throws. The first field that is cut off, too long or not canonical sets `failed`. From then on every field reads as 0 or empty,
 * and `remaining` is 0. So a decoder reads straight through, its loops end, and it checks for failure once. No field allocates before its
 * length was checked against the remaining bytes.
 */
import { utf8Decode } from '../lib/bytes.ts'

const EMPTY: Uint8Array = new Uint8Array(0)

/**
 * A position in bytes that advances as fields are read. A failure moves the position to the end, so a fixed-length field only has to check
 * the position.
 */
export class Reader {
  readonly #bytes: Uint8Array
  #at = 0
  #failed = false

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  /** Whether any field so far was missing or invalid. */
  get failed(): boolean {
    return this.#failed
  }

  /** How many bytes are left; 0 after a failure. */
  get remaining(): number {
    return this.#bytes.length - this.#at
  }

  /** Whether every field was good and nothing is left over. */
  done(): boolean {
    return !this.#failed && this.remaining === 0
  }

  /** Marks the reader as failed. A decoder calls this when one of its own rules is broken. */
  fail(): void {
    this.#failed = true
    this.#at = this.#bytes.length
  }

  u8(): number {
    if (this.#at < this.#bytes.length) return this.#bytes[this.#at++] as number
    this.fail()
    return 0
  }

  u16(): number {
    const at = this.#at
    if (at + 2 > this.#bytes.length) {
      this.fail()
      return 0
    }
    this.#at = at + 2
    return ((this.#bytes[at] as number) << 8) | (this.#bytes[at + 1] as number)
  }

  u32(): number {
    const high = this.u16()
    const low = this.u16()
    return this.#failed ? 0 : high * 0x10000 + low
  }

  u48(): number {
    const high = this.u16()
    const low = this.u32()
    return this.#failed ? 0 : high * 2 ** 32 + low
  }

  /** An integer from 0 to 2^53 − 1; a needless last byte of 0 fails, so that each value has one encoding. */
  varint(): number {
    let value = 0
    let scale = 1
    for (let i = 0; i < 8 && this.#at < this.#bytes.length; i++) {
      const byte = this.#bytes[this.#at++] as number
      value += (byte & 0x7f) * scale
      if (byte < 0x80) {
        if ((byte === 0 && i > 0) || value > Number.MAX_SAFE_INTEGER) break
        return value
      }
      scale *= 128
    }
    this.fail()
    return 0
  }

  /** The next `count` bytes as a view. */
  bytes(count: number): Uint8Array {
    if (!this.#has(count)) return EMPTY
    const view = this.#bytes.subarray(this.#at, this.#at + count)
    this.#at += count
    return view
  }

  /** A varint length of at most `maxBytes`, then that many bytes as a view. */
  lengthBytes(maxBytes: number): Uint8Array {
    const count = this.varint()
    if (count > maxBytes) {
      this.fail()
      return EMPTY
    }
    return this.bytes(count)
  }

  /** A varint length of at most `maxBytes`, then that many bytes of strict UTF-8. */
  text(maxBytes: number): string {
    const text = utf8Decode(this.lengthBytes(maxBytes))
    if (text === undefined) this.fail()
    return text ?? ''
  }

  #has(count: number): boolean {
    if (count >= 0 && count <= this.#bytes.length - this.#at && !this.#failed) return true
    this.fail()
    return false
  }
}
