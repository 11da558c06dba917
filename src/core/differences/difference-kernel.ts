/**
 * An instance of the kernel (`kernel/*.as.ts`, compiled to WebAssembly) with its own memory. Each blob that is being taken apart or
 * put together needs its own instance, because the kernel remembers where it stopped.
 */
import { assert } from '../lib/assert.ts'
import { fromHex } from '../lib/bytes.ts'
import { instantiateHere, type Instantiate } from '../lib/runtime/web-assembly.ts'
import { KERNEL_HEX } from './kernel/difference-kernel-bytes.ts'
import { COPIES, SLICES, STATIC_END, STREAM_AREA_BYTES, STREAM_AREAS, STREAMS } from './kernel/layout.ts'

/** The exports of the compiled kernel. Each function is documented in its source file. */
interface KernelExports {
  readonly memory: { readonly buffer: ArrayBuffer }
  readonly staticEnd: { readonly value: number }
  addInput(end: number, isLast: number): void
  beginAnew(): void
  beginSection(): number
  breakOff(): number
  endSection(): void
  inputAt(): number
  nextByteAt(): number
  skipInput(to: number): void
  takeApart(): number
  takePadding(): number
  bytesLeft(): number
  goOnAt(place: number, bytesLeft: number): number
  isWithinBlock(): number
  leaveBlock(): void
  placeBits(): number
  putTogether(): number
  findCopies(from: number, length: number, oldLength: number, isLoose: number): number
  findMarks(from: number, length: number, rareness: number): number
  isSame(a: number, b: number, length: number): number
}

let kernelBytes: Uint8Array | undefined

export class DifferenceKernel {
  readonly run: KernelExports
  readonly memory: Uint8Array
  readonly #words: DataView

  /** Throws if the engine has no WebAssembly with SIMD. Blobs then travel unchanged. */
  constructor(instantiate: Instantiate = instantiateHere) {
    kernelBytes ??= fromHex(KERNEL_HEX) as Uint8Array
    this.run = instantiate(kernelBytes) as KernelExports
    this.memory = new Uint8Array(this.run.memory.buffer)
    this.#words = new DataView(this.run.memory.buffer)
    assert(this.run.staticEnd.value <= STATIC_END, "room for the kernel's own tables")
  }

  /** The section's bytes of each stream, as views that are valid until the next section. */
  streams(): readonly Uint8Array[] {
    return Array.from({ length: STREAMS }, (_, stream) =>
      this.memory.subarray(STREAM_AREAS + stream * STREAM_AREA_BYTES, this.#words.getUint32(SLICES + stream * 8 + 4, true)),
    )
  }

  /** How many bytes the section has of a stream. */
  streamBytes(stream: number): number {
    return this.#words.getUint32(SLICES + stream * 8 + 4, true) - (STREAM_AREAS + stream * STREAM_AREA_BYTES)
  }

  /** How many bytes the section has of all streams. */
  sectionBytes(): number {
    let bytes = 0
    for (let stream = 0; stream < STREAMS; stream++) bytes += this.streamBytes(stream)
    return bytes
  }

  /** A view of `count` 32-bit results of the kernel's last search, valid until the next search. */
  found(count: number): Uint32Array {
    return new Uint32Array(this.run.memory.buffer, COPIES, count)
  }

  /** Tells the kernel how many bytes a stream has, counted from the start of its area. */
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
