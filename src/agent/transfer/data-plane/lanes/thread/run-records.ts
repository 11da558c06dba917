/**
 * The bytes on a lane's connection (docs/specs/25-links.md §2). They flow one way, and are all about one content.
 *
 *     stream = { head [ chunks ] }
 *     head   = u32 first chunk | u32 count | u32 length of the chunks | u32 flags
 *     flags  = 1: the chunks follow; 2: the sender has the next run queued
 *
 * The chunks are left out if the sender could not read them. Their length is acknowledged all the same, because the link's window has
 * counted it. In a secured cluster the head and the chunks are each a record of `record-cipher.ts`.
 */
import { MAX_DATA_BODY_BYTES } from '../../../../../core/swarm/frames.ts'
import { wireError, type WireError } from '../../../../../core/wire/wire-error.ts'
import { Payload } from '../../buffers/slabs.ts'
import { TAG_BYTES, type RecordCipher } from '../../../../../system/native/record-cipher.ts'
import type { SharedEntries } from '../shared-entries.ts'
import type { RunBuffers } from './run-buffers.ts'

const HEAD_BYTES = 16
const HAS_CHUNKS = 1
const HAS_MORE = 2

/** Consecutive chunks, and their length. */
export interface Run {
  readonly firstChunk: number
  readonly count: number
  readonly bytes: number
}

/** A run on a connection. Its holder releases `chunks`, which are not verified by the connection. */
export interface RunRecord {
  readonly run: Run
  readonly chunks: Payload | undefined
  /** Another run follows at once. */
  readonly hasMore: boolean
}

/** The parts to send for a run. It takes over the use of `chunks`, and the caller releases the parts. */
export function encodeRun({ run, chunks, hasMore }: RunRecord, cipher: RecordCipher | undefined, buffers: RunBuffers): Payload[] {
  const head = Buffer.alloc(HEAD_BYTES)
  head.writeUInt32BE(run.firstChunk, 0)
  head.writeUInt32BE(run.count, 4)
  head.writeUInt32BE(run.bytes, 8)
  head.writeUInt32BE((chunks === undefined ? 0 : HAS_CHUNKS) | (hasMore ? HAS_MORE : 0), 12)
  if (cipher === undefined) return chunks === undefined ? [new Payload(head)] : [new Payload(head), chunks]
  const sealed = buffers.take(HEAD_BYTES + TAG_BYTES + (chunks === undefined ? 0 : run.bytes + TAG_BYTES))
  cipher.seal(head, sealed.bytes.subarray(0, HEAD_BYTES + TAG_BYTES))
  if (chunks !== undefined) cipher.seal(chunks.bytes, sealed.bytes.subarray(HEAD_BYTES + TAG_BYTES))
  chunks?.release()
  return [sealed]
}

/** Cuts a connection's bytes into runs. The socket reads straight into `space()`. Nothing is allocated for a length that is not known. */
export class RunDecoder {
  readonly #entries: Pick<SharedEntries, 'count' | 'offset'>
  readonly #cipher: RecordCipher | undefined
  readonly #buffers: RunBuffers
  readonly #tagBytes: number
  readonly #head: Buffer
  /** The run whose chunks are arriving. */
  #open: { readonly run: Run; readonly hasMore: boolean; readonly record: Payload } | undefined
  #filledBytes = 0

  constructor(entries: Pick<SharedEntries, 'count' | 'offset'>, cipher: RecordCipher | undefined, buffers: RunBuffers) {
    this.#entries = entries
    this.#cipher = cipher
    this.#buffers = buffers
    this.#tagBytes = cipher === undefined ? 0 : TAG_BYTES
    this.#head = Buffer.alloc(HEAD_BYTES + this.#tagBytes)
  }

  /** Where the next bytes go; never empty. */
  space(): Uint8Array {
    return (this.#open?.record.bytes ?? this.#head).subarray(this.#filledBytes)
  }

  /** Call after reading `count` bytes into `space()`. After an error, only `space` and `free` may be called. */
  commit(count: number): RunRecord | WireError | undefined {
    const bytes = this.#open?.record.bytes ?? this.#head
    this.#filledBytes += count
    if (this.#filledBytes < bytes.length) return undefined
    this.#filledBytes = 0
    if (this.#cipher?.open(bytes) === false) return wireError('disconnect', 'a record that was changed on its way')
    if (this.#open === undefined) return this.#begin()
    const { run, hasMore, record } = this.#open
    this.#open = undefined
    const chunks = record.holding(bytes.subarray(0, run.bytes))
    record.release()
    return { run, chunks, hasMore }
  }

  /** Gives the buffer back, once nothing reads into it any more. */
  free(): void {
    this.#open?.record.release()
    this.#open = undefined
  }

  #begin(): RunRecord | WireError | undefined {
    const head = this.#head
    const run = { firstChunk: head.readUInt32BE(0), count: head.readUInt32BE(4), bytes: head.readUInt32BE(8) }
    const end = run.firstChunk + run.count
    if (run.count === 0 || end > this.#entries.count) return wireError('disconnect', 'a chunk that it was not told to send')
    if (run.bytes !== this.#entries.offset(end) - this.#entries.offset(run.firstChunk) || run.bytes > MAX_DATA_BODY_BYTES)
      return wireError('disconnect', 'a run of a wrong length')
    const flags = head.readUInt32BE(12)
    const hasMore = (flags & HAS_MORE) !== 0
    if ((flags & HAS_CHUNKS) === 0) return { run, chunks: undefined, hasMore }
    this.#open = { run, hasMore, record: this.#buffers.take(run.bytes + this.#tagBytes) }
    return undefined
  }
}
