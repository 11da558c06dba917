/** Puts a layer's blob together from its sections. */
import { OUTPUT, STREAM_AREA_BYTES, STREAM_AREAS } from './kernel/layout.ts'
import { DifferenceKernel } from './difference-kernel.ts'
import type { SectionStart } from './section.ts'

/** The `place` of a section's start has 15 bits. */
const MAX_PLACE = 0x7fff

export class BlobJoiner {
  readonly #kernel: DifferenceKernel
  /** Whether the previous section was put together. A section that begins within a block needs the previous one's codes. */
  #isInOrder = false

  constructor(kernel: DifferenceKernel = new DifferenceKernel()) {
    this.#kernel = kernel
  }

  /** The memory into which the caller writes `bytes` bytes of a stream for the next section. */
  streamRoom(stream: number, bytes: number): Uint8Array {
    this.#kernel.setStreamBytes(stream, bytes)
    const area = STREAM_AREAS + stream * STREAM_AREA_BYTES
    return this.#kernel.memory.subarray(area, area + bytes)
  }

  /** The section's bytes of the blob, valid until the next call; undefined if its streams do not fit each other or its start. */
  join({ place, bytesLeft }: SectionStart): Uint8Array | undefined {
    const { run, memory } = this.#kernel
    const isBeginning = place <= MAX_PLACE && run.goOnAt(place, bytesLeft) !== 0 && (this.#isInOrder || run.isWithinBlock() === 0)
    const bytes = isBeginning ? run.putTogether() : -1
    this.#isInOrder = bytes >= 0
    return this.#isInOrder ? memory.subarray(OUTPUT, OUTPUT + bytes) : undefined
  }
}
