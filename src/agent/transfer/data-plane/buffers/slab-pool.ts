/**
 * Buffers that wait to be used again, by size; those that nobody has needed for a while are given back to the system.
 */
import { appendTo } from '../../../../core/lib/multimaps.ts'
import { BusyInterval } from '../../../../system/time/busy-interval.ts'

/** Buffers that were not needed for this long are given back. */
const UNUSED_MS = 2000

export class SlabPool {
  readonly #maxBytes: number
  readonly #buffers: Map<number, Buffer[]> = new Map()
  readonly #look: BusyInterval
  #bytes = 0
  /** The lowest number of pooled bytes since the last check. */
  #unusedBytes = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
    this.#look = new BusyInterval(() => this.#giveBack(), { everyMs: UNUSED_MS, isBusy: () => this.#bytes > 0 })
  }

  /** A buffer of exactly this size, if one waits. */
  take(size: number): Buffer | undefined {
    const buffer = this.#buffers.get(size)?.pop()
    if (buffer === undefined) return undefined
    this.#bytes -= size
    this.#unusedBytes = Math.min(this.#unusedBytes, this.#bytes)
    return buffer
  }

  /** Takes back a buffer that nobody uses. If the pool is full, it is left to the garbage collector. */
  put(buffer: Buffer): void {
    const size = buffer.length
    if (this.#bytes + size > this.#maxBytes) return
    this.#bytes += size
    appendTo(this.#buffers, size, buffer)
    this.#look.wake()
  }

  #giveBack(): void {
    for (const [size, buffers] of this.#buffers) {
      const count = Math.min(buffers.length, Math.floor(this.#unusedBytes / size))
      buffers.splice(0, count)
      this.#unusedBytes -= count * size
      this.#bytes -= count * size
    }
    this.#unusedBytes = this.#bytes
  }
}
