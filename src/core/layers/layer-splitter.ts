/**
 * Takes a layer's blob apart: gzip in, sections out. Bytes are put in as they come; each section is put together again and compared, so that
 * nothing leaves here that would not give the blob back bit for bit.
 *
 * Any gzip fits, of any compressor, with any number of members and with anything behind them. What is no gzip, or is damaged, ends in a
 * value that says so. Memory is the kernel's, however large the layer is; time is linear in it.
 */
import { assert } from '../lib/assert.ts'
import { Writer } from '../wire/writer.ts'
import { gzipHeaderBytes } from './gzip-header.ts'
import { DEFLATE_IS_OVER, INPUT, INPUT_BYTES, NEEDS_INPUT, OUTPUT, SECTION_BYTES, SECTION_IS_FULL, WRAP } from './kernel/layout.ts'
import { LayerKernel } from './layer-kernel.ts'
import type { Section, Unfit, UnfitReason } from './section.ts'

/** Behind a deflate stream: CRC and length of what it unpacks to. */
const TRAILER_BYTES = 8
/** The longest header of a member that is taken for one. */
const MAX_HEADER_BYTES = 0x40000
/** A record of what is behind the last member has so many bytes; the last one has the rest. */
const REST_BYTES = 0x10000

/** What follows a record of bytes around deflate streams (docs/specs/13-layers.md §3). */
const THEN_END = 0
const THEN_DEFLATE = 1
const THEN_MORE = 2

/** What comes next in the blob. `rest`: behind the last member, up to the end. */
type Place = 'header' | 'deflate' | 'trailer' | 'rest' | 'end'
/** What a step came to: `go` on, more `input` is needed, or the `section` is over. */
type Step = 'go' | 'input' | 'section' | UnfitReason

export class LayerSplitter {
  readonly #kernel: LayerKernel
  readonly #isCompared: boolean
  #place: Place = 'header'
  /** Where the input ends in the kernel's memory. */
  #end: number = INPUT
  #isInputOver = false
  #isInSection = false

  /**
   * @param isCompared false for an older layer, whose streams others are made of: nobody puts it together, so it costs half, and the starts of its
   *   sections are of no use
   */
  constructor(kernel: LayerKernel = new LayerKernel(), isCompared: boolean = true) {
    this.#kernel = kernel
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

  /** The blob is all there. */
  finish(): void {
    this.#isInputOver = true
    this.#kernel.run.addInput(this.#end, 1)
  }

  /** The next section, good until the next call. Undefined where more bytes are needed, or the blob is over. */
  next(): Section | Unfit | undefined {
    if (this.#place === 'end') return undefined
    if (!this.#isInSection) {
      this.#end = this.#kernel.run.beginSection()
      this.#isInSection = true
    }
    for (;;) {
      const step = this.#step()
      if (step === 'go') continue
      if (step === 'section' || (step === 'input' && this.room === 0)) return this.#endSection()
      return step === 'input' ? undefined : { kind: 'unfit', reason: step }
    }
  }

  #step(): Step {
    switch (this.#place) {
      case 'header':
        return this.#takeHeader()
      case 'deflate':
        return this.#takeDeflate()
      case 'trailer':
        return this.#takeTrailer()
      case 'rest':
        return this.#takeRest()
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
    const stop = this.#kernel.run.takeApart()
    if (stop === NEEDS_INPUT) return 'input'
    if (stop === SECTION_IS_FULL) return 'section'
    if (stop !== DEFLATE_IS_OVER) return 'damaged'
    this.#place = 'trailer'
    return 'go'
  }

  /** CRC and length, with the next member's header if there is one: many members are nearly as small as one. */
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

  #headerBytes(at: number): ReturnType<typeof gzipHeaderBytes> {
    const bytes = gzipHeaderBytes(this.#kernel.memory.subarray(at, Math.min(this.#end, at + MAX_HEADER_BYTES)))
    return bytes === 'short' && this.#end - at >= MAX_HEADER_BYTES ? 'none' : bytes
  }

  /** Takes the next bytes as they are; where a deflate stream has just ended, first the bits that fill its last byte. */
  #putWrap(bytes: number, then: number): void {
    const { run, memory } = this.#kernel
    const record = new Writer()
    if (this.#place === 'trailer') record.u8(run.takePadding())
    record.varint(bytes * 4 + then)
    const from = run.nextByteAt()
    record.bytes(memory.subarray(from, from + bytes))
    this.#kernel.addToStream(WRAP, record.finish())
    run.skipInput(from + bytes)
  }

  #endSection(): Section | Unfit {
    const { run, memory } = this.#kernel
    run.endSection()
    this.#isInSection = false
    const streams = this.#kernel.streams()
    const blobBytes = run.inputAt() - INPUT
    const start = { place: run.placeBits(), bytesLeft: run.bytesLeft() }
    const isSame = !this.#isCompared || (run.putTogether() === blobBytes && run.isSame(INPUT, OUTPUT, blobBytes) !== 0)
    if (!isSame) return { kind: 'unfit', reason: 'inexact' }
    return { start, streams, blob: memory.subarray(INPUT, INPUT + blobBytes), isLast: this.#place === 'end' }
  }
}
