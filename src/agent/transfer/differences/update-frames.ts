/**
 * The content that carries an update of a file or directory: a difference for each of its slices (docs/specs/13-differences.md §9).
 *
 *   update = frame*
 *   frame  = u8 kind, u32 length, bytes      0 a sign of life, 1 the ranges of the next slice, 2 a piece of that slice's difference
 */
import { decodeSlice, encodeSlice, type Slice } from '../../../core/differences/changed-parts.ts'
import { fail } from '../../../system/errors.ts'
import { ByteReader } from './byte-reader.ts'

const [ALIVE, SLICE, PIECE] = [0, 1, 2]
const HEAD_BYTES = 5
/** Twice the largest group of a difference. */
const MAX_FRAME_BYTES = 16 * 2 ** 20

interface Frame {
  readonly kind: number
  readonly bytes: Uint8Array
}

export function aliveFrame(): Uint8Array {
  return frameOf(ALIVE, new Uint8Array(0))
}

export function sliceFrame(slice: Slice): Uint8Array {
  return frameOf(SLICE, encodeSlice(slice))
}

export function pieceFrame(piece: Uint8Array): Uint8Array {
  return frameOf(PIECE, piece)
}

/** Reads an update while it arrives. Errors: difference-damaged, and those of the input. */
export class UpdateReader {
  /** The bytes of all frames so far. */
  readBytes = 0
  readonly #input: ByteReader
  #next: Promise<Frame | undefined> | undefined

  constructor(update: AsyncIterable<Uint8Array>) {
    this.#input = new ByteReader(update)
  }

  /** Undefined at the end. Unread pieces of the last slice are skipped. */
  async nextSlice(): Promise<Slice | undefined> {
    for (let frame; (frame = await this.#peek()) !== undefined;) {
      this.#next = undefined
      if (frame.kind === SLICE) return decodeSlice(frame.bytes) ?? Promise.reject(damaged('its ranges are malformed'))
    }
    return undefined
  }

  /** The difference of the present slice. */
  async *pieces(): AsyncGenerator<Uint8Array, void, undefined> {
    for (let frame = await this.#peek(); frame?.kind === PIECE; frame = await this.#peek()) {
      this.#next = undefined
      yield frame.bytes
    }
  }

  /** Both readers may wait for the same frame: a difference is applied before its reader has seen that no piece follows. */
  #peek(): Promise<Frame | undefined> {
    return (this.#next ??= this.#read())
  }

  async #read(): Promise<Frame | undefined> {
    while (await this.#input.hasMore()) {
      const head = await this.#take(HEAD_BYTES)
      const [kind, length] = [head[0]!, new DataView(head.buffer).getUint32(1)]
      if (kind > PIECE || length > MAX_FRAME_BYTES) throw damaged('a frame of it is invalid')
      const bytes = await this.#take(length)
      if (kind !== ALIVE) return { kind, bytes }
    }
    return undefined
  }

  async #take(count: number): Promise<Uint8Array> {
    this.readBytes += count
    return (await this.#input.take(count)) ?? Promise.reject(damaged('it is cut off'))
  }
}

function frameOf(kind: number, bytes: Uint8Array): Uint8Array {
  const frame = new Uint8Array(HEAD_BYTES + bytes.length)
  frame[0] = kind
  new DataView(frame.buffer).setUint32(1, bytes.length)
  frame.set(bytes, HEAD_BYTES)
  return frame
}

function damaged(reason: string): Error {
  return fail('difference-damaged', { reason })
}
