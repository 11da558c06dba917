/**
 * Streams one blob to a client. If the cluster gives up or stalls, the stream resumes at the source, past the store. It never returns to
 * the cluster, whose own retries are used up by then.
 */
import { isFault } from '../../../../core/delivery/fault.ts'
import { onAbort } from '../../../base/waiting.ts'
import { asPolycastError, fail, isPolycastError, type PolycastError } from '../../../base/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { ArrivingBlob } from './blob-supply.ts'

/** The bytes of a blob, from the store or past it. */
export type ReadableBlob = Pick<ArrivingBlob, 'totalBytes' | 'from' | 'isVerified' | 'read' | 'release'>

export interface ResumingOptions extends Pick<Node, 'log'> {
  /** The blob's name, for errors. */
  readonly name: string
  /** Opens the blob at its source, after the last way has failed with this error. */
  readonly bypass: (broken: PolycastError) => Promise<ReadableBlob>
  /** Called for the bytes that are handed to the client. */
  readonly onBytes: (from: ArrivingBlob['from'], bytes: number) => void
}

/** Whether a retry would fail with the same error. A refusal is worth a retry: the token may have expired during a long blob. */
export function isOfTheSource(error: unknown): boolean {
  return isFault(error, 'source-wrong') || isPolycastError(error, 'source-not-found')
}

/** After this time without a byte in the middle of a body, the stream gives its way up, ms. */
const STALL_MS = 120_000

export class ResumingBlob {
  readonly #options: ResumingOptions
  readonly #signal: AbortSignal
  #blob: ReadableBlob
  /** The source was opened, and has given no byte yet. */
  #isLastTry = false

  constructor(blob: ReadableBlob, options: ResumingOptions, signal: AbortSignal) {
    this.#options = options
    this.#blob = blob
    this.#signal = signal
  }

  get totalBytes(): number | undefined {
    return this.#blob.totalBytes
  }

  release(): void {
    this.#blob.release()
  }

  /** Yields the bytes from one offset up to another. `end` is Infinity if the length is unknown. */
  async *read(first: number, end: number): AsyncGenerator<Uint8Array> {
    let at = first
    while (at < end) {
      try {
        for await (const piece of this.#unstalled(at, end)) {
          const wanted = piece.subarray(0, end - at)
          at += wanted.length
          this.#isLastTry = false
          this.#options.onBytes(this.#blob.from, wanted.length)
          yield wanted
        }
        if (at >= end || end === Infinity) return
        throw fail('source-failed', { url: this.#options.name, reason: `it ended after ${at} of ${end} bytes` })
      } catch (error) {
        if (this.#signal.aborted || this.#isLastTry || isOfTheSource(error)) throw error
        this.#options.log.debug({ at, reason: asPolycastError(error).message }, 'the transfer of a blob stopped; reading its source')
        this.#blob.release()
        this.#isLastTry = true
        this.#blob = await this.#options.bypass(asPolycastError(error))
      }
    }
  }

  async *#unstalled(from: number, to: number): AsyncGenerator<Uint8Array> {
    const abort = new AbortController()
    const unlisten = onAbort(this.#signal, () => abort.abort(this.#signal.reason))
    let isWaiting = true
    const timer = setInterval(() => {
      if (isWaiting) abort.abort(fail('source-failed', { url: this.#options.name, reason: `nothing came for ${STALL_MS / 1000} s` }))
    }, STALL_MS)
    try {
      for await (const piece of this.#blob.read(from, to, abort.signal)) {
        isWaiting = false
        yield piece
        isWaiting = true
        timer.refresh()
      }
    } finally {
      clearInterval(timer)
      unlisten()
    }
  }
}
