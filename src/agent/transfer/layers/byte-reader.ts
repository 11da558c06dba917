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
  async close(): Promise<void> {
    await this.#pieces.return?.()
  }
}
