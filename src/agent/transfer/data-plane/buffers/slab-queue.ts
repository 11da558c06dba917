/**
 * Bytes that come in parts of any length and leave in runs: copied once into pooled slabs, so that a source of any speed costs
 * no fresh memory. The parts may be used again as soon as `push` has returned.
 */
import { assert } from '../../../../core/lib/assert.ts'
import { Payload, Slab, SLAB_BYTES } from './slabs.ts'

interface Part {
  readonly slab: Slab
  /** The range of the slab that is still queued. */
  start: number
  end: number
}

/** A queue of bytes. */
export class SlabQueue {
  readonly #parts: Part[] = []
  #bytes = 0

  /** Bytes that are queued. */
  get bytes(): number {
    return this.#bytes
  }

  /** Adds a copy of the bytes. */
  push(bytes: Uint8Array): void {
    this.#bytes += bytes.length
    for (let copied = 0; copied < bytes.length;) {
      const part = this.#open()
      const piece = bytes.subarray(copied, copied + SLAB_BYTES - part.end)
      part.slab.buffer.set(piece, part.end)
      part.end += piece.length
      copied += piece.length
    }
  }

  /** The next `count` bytes, at least one; the caller releases the payload. A copy only where they lie in two slabs. */
  shift(count: number): Payload {
    assert(count > 0 && count <= this.#bytes, 'bytes that are queued')
    const head = this.#parts[0]!
    if (head.end - head.start >= count) {
      head.slab.retain()
      const bytes = head.slab.buffer.subarray(head.start, head.start + count)
      this.#drop(head, count)
      return new Payload(bytes, head.slab)
    }
    const joined = Slab.take(count)
    const bytes = joined.buffer.subarray(0, count)
    this.peek(bytes, 0)
    this.skip(count)
    return new Payload(bytes, joined)
  }

  /** Fills a buffer with the bytes after the first `skipBytes`. They stay in the queue. */
  peek(buffer: Uint8Array, skipBytes: number): void {
    assert(skipBytes >= 0 && skipBytes + buffer.length <= this.#bytes, 'bytes that are queued')
    let at = -skipBytes
    for (const { slab, start, end } of this.#parts) {
      const [from, to] = [start + Math.max(0, -at), Math.min(end, start + buffer.length - at)]
      if (from < to) buffer.set(slab.buffer.subarray(from, to), Math.max(0, at))
      at += end - start
    }
  }

  /** Drops the next `count` bytes. */
  skip(count: number): void {
    for (const left = this.#bytes - count; this.#bytes > left;) {
      const part = this.#parts[0]!
      this.#drop(part, Math.min(part.end - part.start, this.#bytes - left))
    }
  }

  /** The last slab, with room. */
  #open(): Part {
    const last = this.#parts.at(-1)
    if (last !== undefined && last.end < SLAB_BYTES) return last
    const part = { slab: Slab.take(SLAB_BYTES), start: 0, end: 0 }
    this.#parts.push(part)
    return part
  }

  #drop(part: Part, count: number): void {
    part.start += count
    this.#bytes -= count
    // A slab that is not full stays for the next bytes. If the queue is empty, it is released.
    if (part.start < part.end || (part.end < SLAB_BYTES && this.#bytes > 0)) return
    this.#parts.shift()
    part.slab.release()
  }
}
