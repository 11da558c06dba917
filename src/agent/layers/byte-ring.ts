/**
 * Bytes on their way to another thread, in memory that both share: nothing is allocated for them, and no more of them wait than there is room for.
 * Both ends count in that memory what they have put in and used up. Only who waits for the other one is sent a message: each costs more than
 * copying many kilobytes.
 */

/** A power of two: so the counts may run over. */
const RING_BYTES = 0x100000

/** Numbers before the bytes: how many were put in and used up since the beginning, modulo 2^32, and whether an end waits for a message. */
const PUT = 0
const USED = 1
const READER_WAITS = 2
const WRITER_WAITS = 3
const NUMBERS_BYTES = 16

export function newRing(): SharedArrayBuffer {
  return new SharedArrayBuffer(NUMBERS_BYTES + RING_BYTES)
}

/** The end that bytes are put in at. */
export class RingWriter {
  readonly #numbers: Int32Array
  readonly #bytes: Uint8Array
  readonly #wakeReader: () => void

  /** @param wakeReader sends the other end a message that makes it call `woken` */
  constructor(ring: SharedArrayBuffer, wakeReader: () => void) {
    this.#numbers = new Int32Array(ring, 0, NUMBERS_BYTES / 4)
    this.#bytes = new Uint8Array(ring, NUMBERS_BYTES)
    this.#wakeReader = wakeReader
  }

  /** Whether something can be put in. If not, a message will come when much can. */
  hasRoom(): boolean {
    if (waiting(this.#numbers) < RING_BYTES) return true
    Atomics.store(this.#numbers, WRITER_WAITS, 1)
    return waiting(this.#numbers) < RING_BYTES
  }

  /** Copies as many of the first `bytes` as there is room for, and gives their number. */
  put(bytes: Uint8Array): number {
    const at = Atomics.load(this.#numbers, PUT) & (RING_BYTES - 1)
    const count = Math.min(bytes.length, RING_BYTES - waiting(this.#numbers), RING_BYTES - at)
    this.#bytes.set(bytes.subarray(0, count), at)
    Atomics.add(this.#numbers, PUT, count)
    if (Atomics.exchange(this.#numbers, READER_WAITS, 0) !== 0) this.#wakeReader()
    return count
  }
}

/** The end that bytes come out at: views, each good until the next one is asked for. */
export class RingReader implements AsyncIterable<Uint8Array> {
  readonly #numbers: Int32Array
  readonly #bytes: Uint8Array
  readonly #wakeWriter: () => void
  #isOver = false
  #failure: Error | undefined
  #wake: (() => void) | undefined

  /** @param wakeWriter sends the other end a message: there is room again */
  constructor(ring: SharedArrayBuffer, wakeWriter: () => void) {
    this.#numbers = new Int32Array(ring, 0, NUMBERS_BYTES / 4)
    this.#bytes = new Uint8Array(ring, NUMBERS_BYTES)
    this.#wakeWriter = wakeWriter
  }

  /** The other end has put something in. */
  woken(): void {
    this.#wake?.()
  }

  /** No more will come. */
  end(): void {
    this.#isOver = true
    this.#wake?.()
  }

  /** Whoever waits for bytes gets this error. */
  fail(error: Error): void {
    this.#failure = error
    this.#wake?.()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void, undefined> {
    const numbers = this.#numbers
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure
      const ready = waiting(numbers)
      if (ready > 0) {
        const at = Atomics.load(numbers, USED) & (RING_BYTES - 1)
        const count = Math.min(ready, RING_BYTES - at)
        yield this.#bytes.subarray(at, at + count)
        Atomics.add(numbers, USED, count)
        const isEmptyEnough = waiting(numbers) <= RING_BYTES / 2
        if (isEmptyEnough && Atomics.exchange(numbers, WRITER_WAITS, 0) !== 0) this.#wakeWriter()
        continue
      }
      if (this.#isOver) return
      Atomics.store(numbers, READER_WAITS, 1)
      if (waiting(numbers) === 0) await new Promise<void>((resolve) => (this.#wake = resolve))
    }
  }
}

/** How many bytes are in the ring. */
function waiting(numbers: Int32Array): number {
  return (Atomics.load(numbers, PUT) - Atomics.load(numbers, USED)) >>> 0
}
