/**
 * A ring buffer in shared memory that carries bytes to another thread. It allocates nothing, and its size bounds the bytes that wait. Both
 * ends keep their counts in the shared memory. An end gets a message only if it is waiting, because a message costs more than copying many
 * kilobytes.
 */

/** A power of two, so that the counts may wrap around. */
const RING_BYTES = 0x100000

/**
 * The numbers before the bytes: the counts of bytes written and consumed (modulo 2^32), and a flag for each end that waits for a message.
 */
const PUT = 0
const USED = 1
const READER_WAITS = 2
const WRITER_WAITS = 3
const NUMBERS_BYTES = 16

export function newRing(): SharedArrayBuffer {
  return new SharedArrayBuffer(NUMBERS_BYTES + RING_BYTES)
}

/** The writing end. */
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

  /** Whether there is room for a byte. If not, a message comes once the ring is half empty. */
  hasRoom(): boolean {
    if (waiting(this.#numbers) < RING_BYTES) return true
    Atomics.store(this.#numbers, WRITER_WAITS, 1)
    return waiting(this.#numbers) < RING_BYTES
  }

  /** Copies as much of `bytes` as there is room for, and returns the number of bytes copied. */
  put(bytes: Uint8Array): number {
    const at = Atomics.load(this.#numbers, PUT) & (RING_BYTES - 1)
    const count = Math.min(bytes.length, RING_BYTES - waiting(this.#numbers), RING_BYTES - at)
    this.#bytes.set(bytes.subarray(0, count), at)
    Atomics.add(this.#numbers, PUT, count)
    if (Atomics.exchange(this.#numbers, READER_WAITS, 0) !== 0) this.#wakeReader()
    return count
  }
}

/** The reading end. It yields views, each valid until the next one is asked for. */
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

  /** Called when the other end has written bytes. */
  woken(): void {
    this.#wake?.()
  }

  /** Marks the end of the input. */
  end(): void {
    this.#isOver = true
    this.#wake?.()
  }

  /** Makes the iteration throw this error. */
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
        // A writer that keeps the ring filled must not keep this thread from its messages, or it would count as stuck.
        if (at + count === RING_BYTES) await new Promise(setImmediate)
        continue
      }
      if (this.#isOver) return
      Atomics.store(numbers, READER_WAITS, 1)
      if (waiting(numbers) === 0) await new Promise<void>((resolve) => (this.#wake = resolve))
    }
  }
}

/** The number of bytes in the ring. */
function waiting(numbers: Int32Array): number {
  return (Atomics.load(numbers, PUT) - Atomics.load(numbers, USED)) >>> 0
}
