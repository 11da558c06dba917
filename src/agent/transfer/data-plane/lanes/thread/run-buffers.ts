/**
 * The buffers of a lane. Runs are between some KiB and 16 MiB long, so a buffer is chosen by best fit, and the pool's limit counts the
 * buffers in use too. A buffer beyond the limit is freed as soon as its run is done.
 */
import { affordable } from '../../../../../system/memory/process-limits.ts'
import { discard } from '../../buffers/discard.ts'
import { Payload, Slab } from '../../buffers/slabs.ts'

const MAX_POOLED_BYTES = affordable(16 * 1024 * 1024)
const STEP_BYTES = 512 * 1024

export class RunBuffers {
  /** The last one was used last. */
  readonly #free: Buffer[] = []
  #allBytes = 0

  /** Exactly `bytes` of memory, with one use. */
  take(bytes: number): Payload {
    let best = -1
    for (const [index, { length }] of this.#free.entries())
      if (length >= bytes && length <= (this.#free[best]?.length ?? Infinity)) best = index
    const buffer = best < 0 ? this.#make(Math.ceil(bytes / STEP_BYTES) * STEP_BYTES) : this.#free.splice(best, 1)[0]!
    const slab = new Slab(buffer, () => {
      this.#free.push(buffer)
      this.#shrink(MAX_POOLED_BYTES)
    })
    return new Payload(buffer.subarray(0, bytes), slab)
  }

  #make(bytes: number): Buffer {
    this.#shrink(MAX_POOLED_BYTES - bytes)
    this.#allBytes += bytes
    return Buffer.allocUnsafeSlow(bytes)
  }

  #shrink(toBytes: number): void {
    while (this.#allBytes > toBytes && this.#free.length > 0) {
      const oldest = this.#free.shift()!
      this.#allBytes -= oldest.length
      discard(oldest)
    }
  }
}
