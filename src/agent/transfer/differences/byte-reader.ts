import { concatBytes, copyBytes } from '../../../core/lib/bytes.ts'

/** Reads exact numbers of bytes from an input that comes in pieces of any length. */
export class ByteReader {
  readonly #pieces: AsyncIterator<Uint8Array>
  #rest: Uint8Array = new Uint8Array(0)

  constructor(pieces: AsyncIterable<Uint8Array>) {
    this.#pieces = pieces[Symbol.asyncIterator]()
  }

  /** The next `count` bytes; undefined if the input ends before. */
  async take(count: number): Promise<Uint8Array | undefined> {
    const taken = new Uint8Array(count)
    for (let at = 0; at < count;) {
      if (this.#rest.length === 0 && !(await this.hasMore())) return undefined
      const part = this.#rest.subarray(0, count - at)
      taken.set(part, at)
      at += part.length
      this.#rest = this.#rest.subarray(part.length)
    }
    return taken
  }

  /** The next `count` bytes, or fewer at the input's end. They are not consumed. */
  async peek(count: number): Promise<Uint8Array> {
    while (this.#rest.length < count) {
      // The input may reuse a piece's memory for the next one.
      const kept = (this.#rest = copyBytes(this.#rest))
      const { value, done } = await this.#pieces.next()
      if (done === true) break
      this.#rest = concatBytes([kept, value])
    }
    return this.#rest.subarray(0, count)
  }

  /** Yields all further bytes, in the input's own pieces. */
  async *rest(): AsyncGenerator<Uint8Array, void, undefined> {
    while (await this.hasMore()) {
      const piece = this.#rest
      this.#rest = piece.subarray(piece.length)
      yield piece
    }
  }

  /** Waits for the next byte. False if the input ends first. */
  async hasMore(): Promise<boolean> {
    while (this.#rest.length === 0) {
      const { value, done } = await this.#pieces.next()
      if (done === true) return false
      this.#rest = value
    }
    return true
  }

  /** Tells the input that no more bytes are needed. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#pieces.return?.()
  }
}
