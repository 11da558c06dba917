/**
 * The kernel of layers: `kernel/*.as.ts` in WebAssembly, with memory of its own. Each layer that is taken apart or put together has one,
 * for the kernel keeps the place where it stopped.
 */
import { assert } from '../lib/assert.ts'
import { fromHex } from '../lib/bytes.ts'
import { instantiateHere, type Instantiate } from '../lib/web-assembly.ts'
import { KERNEL_HEX } from './kernel/kernel-bytes.ts'
import { COPIES, SLICES, STATIC_END, STREAM_AREA_BYTES, STREAM_AREAS, STREAMS } from './kernel/layout.ts'

/** What the compiled kernel gives; each function is explained where it is written. */
interface KernelExports {
  readonly memory: { readonly buffer: ArrayBuffer }
  readonly staticEnd: { readonly value: number }
  addInput(end: number, isLast: number): void
  beginSection(): number
  endSection(): void
  inputAt(): number
  nextByteAt(): number
  skipInput(to: number): void
  takeApart(): number
  takePadding(): number
  bytesLeft(): number
  goOnAt(place: number, bytesLeft: number): number
  isWithinBlock(): number
  placeBits(): number
  putTogether(): number
  findCopies(from: number, length: number, oldLength: number): number
  findMarks(from: number, length: number, rareness: number): number
  isSame(a: number, b: number, length: number): number
}

let kernelBytes: Uint8Array | undefined

export class LayerKernel {
  readonly run: KernelExports
  readonly memory: Uint8Array
  readonly #words: DataView

  /** Throws where the engine has no WebAssembly with SIMD: then layers travel as they are. */
  constructor(instantiate: Instantiate = instantiateHere) {
    kernelBytes ??= fromHex(KERNEL_HEX) as Uint8Array
    this.run = instantiate(kernelBytes) as KernelExports
    this.memory = new Uint8Array(this.run.memory.buffer)
    this.#words = new DataView(this.run.memory.buffer)
    assert(this.run.staticEnd.value <= STATIC_END, "room for the kernel's own tables")
  }

  /** What the section has of each stream: views, good until the next section. */
  streams(): readonly Uint8Array[] {
    return Array.from({ length: STREAMS }, (_, stream) =>
      this.memory.subarray(STREAM_AREAS + stream * STREAM_AREA_BYTES, this.#words.getUint32(SLICES + stream * 8 + 4, true)),
    )
  }

  /** How many bytes the section has of a stream. */
  streamBytes(stream: number): number {
    return this.#words.getUint32(SLICES + stream * 8 + 4, true) - (STREAM_AREAS + stream * STREAM_AREA_BYTES)
  }

  /** `count` numbers of 32 bits that the kernel has found: a view, good until it looks again. */
  found(count: number): Uint32Array {
    return new Uint32Array(this.run.memory.buffer, COPIES, count)
  }

  /** Says how many bytes a stream has in its area, from its beginning on. */
  setStreamBytes(stream: number, bytes: number): void {
    assert(bytes <= STREAM_AREA_BYTES, 'a stream that fits its area')
    const area = STREAM_AREAS + stream * STREAM_AREA_BYTES
    this.#words.setUint32(SLICES + stream * 8, area, true)
    this.#words.setUint32(SLICES + stream * 8 + 4, area + bytes, true)
  }

  addToStream(stream: number, bytes: Uint8Array): void {
    const before = this.streamBytes(stream)
    this.setStreamBytes(stream, before + bytes.length)
    this.memory.set(bytes, STREAM_AREAS + stream * STREAM_AREA_BYTES + before)
  }
}
