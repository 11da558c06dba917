/** Streams one blob to a client. If its supply fails or stalls, the stream opens the blob again and resumes at the same offset. */
import { isFault } from '../../../../core/delivery/fault.ts'
import { onAbort } from '../../../base/waiting.ts'
import { asPolycastError, fail, isPolycastError } from '../../../base/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { ArrivingBlob } from './blob-supply.ts'

/** The bytes of a blob, from the store or past it. */
export type ReadableBlob = Pick<ArrivingBlob, 'totalBytes' | 'from' | 'isVerified' | 'read' | 'release'>

export interface ResumingOptions extends Pick<Node, 'log'> {
  /** The blob's name, for errors. */
  readonly name: string
  /** Opens the blob again. With `shouldBypassStore` this is the last try, which reads the source without the store. */
  readonly reopen: (shouldBypassStore: boolean) => Promise<ReadableBlob>
  /** Called for the bytes that are handed to the client. */
  readonly onBytes: (from: ArrivingBlob['from'], bytes: number) => void
}

/** Whether a retry would fail with the same error. A refusal is worth a retry: the token may have expired during a long blob. */
export function isOfTheSource(error: unknown): boolean {
  return isFault(error, 'source-wrong') || isPolycastError(error, 'source-not-found')
}

/** After this time without a byte in the middle of a body, the stream tries another way, ms. */
const STALL_MS = 60_000
/** Tries without a new byte; the last one goes past the store. */
const MAX_FAILURES = 3

export class ResumingBlob {
  readonly #options: ResumingOptions
  readonly #signal: AbortSignal
  #blob: ReadableBlob
  #failures = 0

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
          this.#failures = 0
          this.#options.onBytes(this.#blob.from, wanted.length)
          yield wanted
        }
        if (at >= end || end === Infinity) return
        throw fail('source-failed', { url: this.#options.name, reason: `it ended after ${at} of ${end} bytes` })
      } catch (error) {
        if (this.#signal.aborted || ++this.#failures >= MAX_FAILURES || isOfTheSource(error)) throw error
        this.#options.log.debug({ at, reason: asPolycastError(error).message }, 'the transfer of a blob stopped; opening it again')
        this.#blob.release()
        this.#blob = await this.#options.reopen(this.#failures === MAX_FAILURES - 1)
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
