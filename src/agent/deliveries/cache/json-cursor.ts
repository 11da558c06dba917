/**
 * Walks through JSON (RFC 8259) in its bytes. A parsed index takes several times the memory of its text, and few of its values matter.
 *
 * It follows strings and brackets, and checks no other syntax. On a text that is not JSON it ends without an error.
 */
import { parseJson } from '../../../core/lib/unknown-values.ts'

const [QUOTE, BACKSLASH, COMMA, COLON, SPACE] = [0x22, 0x5c, 0x2c, 0x3a, 0x20]
const [OPEN_OBJECT, CLOSE_OBJECT, OPEN_ARRAY, CLOSE_ARRAY] = [0x7b, 0x7d, 0x5b, 0x5d]
/** Longer keys and strings are passed over. */
const MAX_TEXT_BYTES = 65_536

export class JsonCursor {
  /** The offset of the next value, or of the space before it. */
  at: number
  readonly #bytes: Buffer

  constructor(bytes: Buffer) {
    this.#bytes = bytes
    this.at = bytes.toString('utf8', 0, 3) === '\uFEFF' ? 3 : 0
  }

  /** Whether only space is left. It is false after a text that was cut off. */
  get isAtEnd(): boolean {
    return this.#peek() === undefined && this.at === this.#bytes.length
  }

  /** Yields the keys of the next value, if that is an object. The caller may read the key's value, and must not leave the loop early. */
  *keys(): Generator<string | undefined, void> {
    for (const _ of this.#within(OPEN_OBJECT)) {
      const key = this.text()?.text
      if (this.#peek() === COLON) this.at++
      const valueAt = this.at
      yield key
      if (this.at === valueAt) this.#skip()
    }
  }

  /** Yields before each item of the next value, if that is an array. The caller must read the item. */
  items(): Generator<void, void> {
    return this.#within(OPEN_ARRAY)
  }

  /** Reads the next value. If it is a string, it returns that with the offset of its first quote. */
  text(): { readonly text: string; readonly start: number } | undefined {
    const isString = this.#peek() === QUOTE
    const start = this.at
    this.#skip()
    if (!isString || this.at - start > MAX_TEXT_BYTES) return undefined
    const text = parseJson(this.#bytes.toString('utf8', start, this.at))
    return typeof text === 'string' ? { text, start } : undefined
  }

  *#within(opening: number): Generator<void, void> {
    if (this.#peek() !== opening) return this.#skip()
    this.at++
    for (let next; (next = this.#peek()) !== undefined && next !== CLOSE_OBJECT && next !== CLOSE_ARRAY;) {
      if (next === COMMA) this.at++
      else yield
    }
    this.at++
  }

  /** Moves to the next byte that is not whitespace, and returns it. */
  #peek(): number | undefined {
    while (this.#bytes[this.at]! <= SPACE) this.at++
    return this.#bytes[this.at]
  }

  /** Moves past the next value. If the value is unterminated, the cursor ends up beyond the last byte. */
  #skip(): void {
    const bytes = this.#bytes
    const first = this.#peek()
    let { at } = this
    if (first !== QUOTE && first !== OPEN_OBJECT && first !== OPEN_ARRAY) {
      do at++
      while (at < bytes.length && bytes[at] !== COMMA && bytes[at] !== CLOSE_OBJECT && bytes[at] !== CLOSE_ARRAY)
      return void (this.at = at)
    }
    let depth = 0
    do {
      const byte = bytes[at++]
      if (byte === QUOTE) {
        while (at < bytes.length && bytes[at] !== QUOTE) at += bytes[at] === BACKSLASH ? 2 : 1
        at++
      } else if (byte === OPEN_OBJECT || byte === OPEN_ARRAY) depth++
      else if (byte === CLOSE_OBJECT || byte === CLOSE_ARRAY) depth--
    } while (depth > 0 && at <= bytes.length)
    this.at = at
  }
}
