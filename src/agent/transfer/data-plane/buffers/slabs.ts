/**
 * Receive buffers that are used again: sockets read straight into slabs, frames are views of them, and a slab goes back to the
 * pool when nobody holds a view any more.
 *
 * Counted by hand because it pays: fresh memory for every 256 KiB costs page faults, and the collector notices freed buffers
 * late (measured at 500 MB/s: a fifth of the data plane's CPU, and 60 MiB more resident memory).
 */
import { assert } from '../../../../core/lib/assert.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'
import { SlabPool } from './slab-pool.ts'

/** The size of a slab that sockets read into. */
export const SLAB_BYTES: number = 256 * 1024
/** The largest slab that is pooled. It holds the longest stride, or a multicast block. */
export const LARGEST_SLAB_BYTES = 12 * SLAB_BYTES
/** The sizes are few, because each needs slabs of its own, and V8 counts them all towards its next collection of the whole heap. */
const SIZES = [SLAB_BYTES, 3 * SLAB_BYTES, LARGEST_SLAB_BYTES]
/**
 * The size of the pool: as much as a transfer uses at its peak. With less, four fast transfers allocated half of their slabs anew. Every
 * few allocations triggered a collection of the whole heap, which took a quarter of the CPU.
 */
const MAX_POOLED_BYTES = affordable(128 * SLAB_BYTES)
const pool = new SlabPool(MAX_POOLED_BYTES)
const toPool = (buffer: Buffer): void => pool.put(buffer)

/** A buffer with a reference count, which starts at one. */
export class Slab {
  readonly buffer: Buffer
  readonly #onUnused: (buffer: Buffer) => void
  #users = 1

  /** `onUnused` is called after the last release. */
  constructor(buffer: Buffer, onUnused: (buffer: Buffer) => void) {
    this.buffer = buffer
    this.#onUnused = onUnused
  }

  /** A slab of at least `bytes`. */
  static take(bytes: number): Slab {
    if (bytes > LARGEST_SLAB_BYTES) return new Slab(Buffer.allocUnsafeSlow(bytes), () => undefined)
    const size = SIZES.find((one) => one >= bytes)!
    return new Slab(pool.take(size) ?? Buffer.allocUnsafeSlow(size), toPool)
  }

  /** Whether the caller is its only user. */
  get isExclusive(): boolean {
    return this.#users === 1
  }

  retain(): void {
    assert(this.#users > 0, 'a slab that is in use')
    this.#users++
  }

  release(): void {
    assert(this.#users > 0, 'a slab that is in use')
    if (--this.#users === 0) this.#onUnused(this.buffer)
  }
}

/** Bytes that several users hold: a view of a slab, or bytes of their own. */
export class Payload {
  readonly bytes: Uint8Array
  readonly #slab: Slab | undefined

  constructor(bytes: Uint8Array, slab?: Slab) {
    this.bytes = bytes
    this.#slab = slab
  }

  /** One user more; each calls `release` once. */
  retain(): this {
    this.#slab?.retain()
    return this
  }

  release(): void {
    this.#slab?.release()
  }

  /** Wraps bytes in a payload. If they lie in this payload's slab, the new payload holds one more use of that slab. */
  holding(bytes: Uint8Array): Payload {
    if (bytes.buffer !== this.bytes.buffer) return new Payload(bytes)
    this.#slab?.retain()
    return new Payload(bytes, this.#slab)
  }
}
