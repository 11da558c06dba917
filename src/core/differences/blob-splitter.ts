/**
 * Takes a blob apart: bytes in, sections out. The caller puts bytes in as they arrive. Each section is put together again and
 * compared, so every section returned reproduces the blob bit for bit.
 *
 * Any gzip works: from any compressor, with any number of members and any trailing data. Input that is not gzip, or is damaged, gives an
 * `UnfitReason`, unless the blob may be of any kind. Deflate streams are then searched for, and a damaged one ends where it is last valid.
 * Memory is limited to the kernel's, however large the blob is. Time is linear in the blob's size.
 */
import { assert } from '../lib/assert.ts'
import { Writer } from '../wire/writer.ts'
import { findDeflate, MAX_FOUND_HEADER_BYTES } from './deflate-starts.ts'
import { gzipHeaderBytes } from './gzip-header.ts'
import { DEFLATE_IS_OVER, INPUT, INPUT_BYTES, NEEDS_INPUT, OUTPUT, SECTION_BYTES, SECTION_IS_FULL, WRAP } from './kernel/layout.ts'
import { DifferenceKernel } from './difference-kernel.ts'
import type { BlobKind, Section, UnfitReason } from './section.ts'

/** After a deflate stream come the CRC and the length of the decompressed data. */
const TRAILER_BYTES = 8
/** A longer member header is not accepted as a header. */
const MAX_HEADER_BYTES = 0x40000
/** Data after the last member is stored in records of this size. The last record has the remainder. */
const REST_BYTES = 0x10000

/** Says which item follows a record of bytes around deflate streams (docs/specs/13-differences.md §3). */
const THEN_END = 0
const THEN_DEFLATE = 1
const THEN_MORE = 2
const THEN_NEW_DEFLATE = 3

/** The next item in the blob. `rest` is the data after the last member. */
type Place = 'header' | 'deflate' | 'trailer' | 'rest' | 'end'
/** The result of a step: `go` on, more `input` is needed, or the `section` is over. */
type Step = 'go' | 'input' | 'section' | UnfitReason

export class BlobSplitter {
  readonly #kernel: DifferenceKernel
  readonly #isCompared: boolean
  readonly #kind: BlobKind
  #place: Place
  /** How far from the section's start the input was found to be damaged deflate. Searching it for headers would not be linear. */
  #damagedBytes = 0
  /** Where the input ends in the kernel's memory. */
  #end: number = INPUT
  #isInputOver = false
  #isInSection = false

  /**
   * @param isCompared false for an older blob that only serves as a source of copies. It is not put together again, which halves the
   *   cost. The starts of its sections are then meaningless.
   */
  constructor(kernel: DifferenceKernel = new DifferenceKernel(), isCompared: boolean = true, kind: BlobKind = 'gzip') {
    this.#kernel = kernel
    this.#kind = kind
    this.#place = kind === 'gzip' ? 'header' : 'rest'
    this.#isCompared = isCompared
  }

  /** How many bytes can be put in now. */
  get room(): number {
    return INPUT + INPUT_BYTES - this.#end
  }

  /** Puts in the blob's next bytes, at most as many as there is room for. */
  put(bytes: Uint8Array): void {
    assert(!this.#isInputOver && bytes.length <= this.room, 'bytes that there is room for')
    this.#kernel.memory.set(bytes, this.#end)
    this.#end += bytes.length
    this.#kernel.run.addInput(this.#end, 0)
  }

  /** Signals the end of the blob. */
  finish(): void {
    this.#isInputOver = true
    this.#kernel.run.addInput(this.#end, 1)
  }

  /** The next section, valid until the next call. Undefined if more bytes are needed or the blob is over. */
  next(): Section | UnfitReason | undefined {
    if (this.#place === 'end') return undefined
    if (!this.#isInSection) {
      this.#end = this.#kernel.run.beginSection()
      this.#isInSection = true
    }
    for (;;) {
      const step = this.#step()
      if (step === 'go') continue
      if (step === 'section' || (step === 'input' && this.room === 0)) return this.#endSection()
      return step === 'input' ? undefined : step
    }
  }

  #step(): Step {
    switch (this.#place) {
      case 'header':
        return this.#takeHeader()
      case 'deflate':
        return this.#takeDeflate()
      case 'trailer':
        return this.#kind === 'gzip' ? this.#takeTrailer() : this.#takeUntilDeflate()
      case 'rest':
        return this.#kind === 'gzip' ? this.#takeRest() : this.#takeUntilDeflate()
      case 'end':
        return 'section'
    }
  }

  #takeHeader(): Step {
    const bytes = this.#headerBytes(this.#kernel.run.nextByteAt())
    if (bytes === 'short' && !this.#isInputOver) return 'input'
    if (typeof bytes === 'string') return 'not-gzip'
    this.#putWrap(bytes, THEN_DEFLATE)
    this.#place = 'deflate'
    return 'go'
  }

  #takeDeflate(): Step {
    const { run } = this.#kernel
    const stop = run.takeApart()
    if (stop === NEEDS_INPUT) return 'input'
    if (stop === SECTION_IS_FULL) return 'section'
    if (stop !== DEFLATE_IS_OVER) {
      if (this.#kind === 'gzip') return 'damaged'
      this.#damagedBytes = run.inputAt() - INPUT
      if (run.breakOff() !== 0) run.leaveBlock()
    }
    this.#place = 'trailer'
    return 'go'
  }

  /** Stores CRC and length in one record with the next member's header, if any. Then many members cost little more than one. */
  #takeTrailer(): Step {
    const at = this.#kernel.run.nextByteAt()
    const left = this.#end - at
    if (left <= TRAILER_BYTES) {
      if (!this.#isInputOver) return 'input'
      this.#putWrap(left, THEN_END)
      this.#place = 'end'
      return 'go'
    }
    const header = this.#headerBytes(at + TRAILER_BYTES)
    if (header === 'short' && !this.#isInputOver) return 'input'
    const isMember = typeof header === 'number'
    this.#putWrap(TRAILER_BYTES + (isMember ? header : 0), isMember ? THEN_DEFLATE : THEN_MORE)
    this.#place = isMember ? 'deflate' : 'rest'
    return 'go'
  }

  #takeRest(): Step {
    const left = this.#end - this.#kernel.run.nextByteAt()
    if (this.#kernel.streamBytes(WRAP) >= SECTION_BYTES) return 'section'
    if (left < REST_BYTES && !this.#isInputOver) return 'input'
    this.#putWrap(Math.min(left, REST_BYTES), left === 0 ? THEN_END : THEN_MORE)
    if (left === 0) this.#place = 'end'
    return 'go'
  }

  /** Stores bytes of any kind up to the next deflate stream, or as many as the section has room for. */
  #takeUntilDeflate(): Step {
    const { run, memory } = this.#kernel
    const at = run.nextByteAt()
    const limit = Math.min(INPUT + SECTION_BYTES, at + SECTION_BYTES - this.#kernel.sectionBytes())
    if (limit <= at) return 'section'
    if (this.#end < limit + MAX_FOUND_HEADER_BYTES && !this.#isInputOver) return 'input'
    const to = Math.min(limit, this.#end)
    const start = findDeflate(memory.subarray(0, this.#end), Math.max(at, INPUT + this.#damagedBytes), to)
    if (start === undefined) {
      this.#putWrap(to - at, to === this.#end ? THEN_END : THEN_MORE)
      this.#place = to === this.#end ? 'end' : 'rest'
    } else {
      this.#putWrap(start - at, THEN_NEW_DEFLATE)
      run.beginAnew()
      this.#place = 'deflate'
    }
    return 'go'
  }

  #headerBytes(at: number): ReturnType<typeof gzipHeaderBytes> {
    const bytes = gzipHeaderBytes(this.#kernel.memory.subarray(at, Math.min(this.#end, at + MAX_HEADER_BYTES)))
    return bytes === 'short' && this.#end - at >= MAX_HEADER_BYTES ? 'none' : bytes
  }

  /** Stores the next bytes unchanged. If a deflate stream has just ended, its padding bits come first. */
  #putWrap(bytes: number, then: number): void {
    const { run, memory } = this.#kernel
    const record = new Writer()
    if (this.#place === 'trailer') record.u8(run.takePadding())
    record.varint(bytes * 4 + then)
    const from = run.nextByteAt()
    for (const part of [record.finish(), memory.subarray(from, from + bytes)]) this.#kernel.addToStream(WRAP, part)
    run.skipInput(from + bytes)
  }

  #endSection(): Section | UnfitReason {
    const { run, memory } = this.#kernel
    run.endSection()
    this.#isInSection = false
    const streams = this.#kernel.streams()
    const blobBytes = run.inputAt() - INPUT
    this.#damagedBytes = Math.max(0, this.#damagedBytes - blobBytes)
    const start = { place: run.placeBits(), bytesLeft: run.bytesLeft() }
    const isSame = !this.#isCompared || (run.putTogether() === blobBytes && run.isSame(INPUT, OUTPUT, blobBytes) !== 0)
    if (!isSame) return 'inexact'
    return { start, streams, blob: memory.subarray(INPUT, INPUT + blobBytes), isLast: this.#place === 'end' }
  }
}
