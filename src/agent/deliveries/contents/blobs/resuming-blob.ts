/**
 * Streams one blob to a client. If the cluster gives up or stalls, the stream resumes from the source, bypassing the store. A far range
 * that has not arrived is read from the source too. This is not a retry loop: the stream turns to the source once, and a failure there goes
 * to the client. Only an expired token is replaced.
 */
import { isFault } from '../../../../core/delivery/fault.ts'
import { onAbort, unlessAborted } from '../../../../system/waiting.ts'
import { asPolycastError, damageIn, fail, isPolycastError, withDamage, type PolycastError } from '../../../../system/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { ArrivingBlob } from './blob-supply.ts'
import { MAX_NEAR_BYTES, passIfLate } from './far-range.ts'

/** The bytes of a blob, from the store or straight from the source. */
export interface ReadableBlob extends Pick<ArrivingBlob, 'totalBytes' | 'from' | 'isVerified' | 'read' | 'release'> {
  /** Whether the bytes come straight from the source, bypassing the store. */
  readonly isPassing?: boolean
  /** Reads only the given range, whereas `read` may also read the bytes before it to check the digest. */
  readonly readPart?: ArrivingBlob['read']
}

export interface ResumingOptions extends Pick<Node, 'clock' | 'log'> {
  /** The blob's name, for errors. */
  readonly name: string
  /** Opens the blob at its source, after the previous attempt has failed with the error `broken`. */
  readonly bypass: (broken: PolycastError) => Promise<ReadableBlob>
  /** Called for the bytes that are handed to the client. */
  readonly onBytes: (blob: Pick<ReadableBlob, 'from' | 'isPassing'>, bytes: number) => void
}

/** Whether a retry would fail with the same error. A refusal is worth a retry: the token may have expired during a long blob. */
export function isOfTheSource(error: unknown): boolean {
  return isFault(error, 'source-wrong') || isPolycastError(error, 'source-not-found')
}

/** If no byte arrives for this long in the middle of a body, the current attempt counts as stalled, ms. */
const STALL_MS = 120_000

export class ResumingBlob {
  readonly #options: ResumingOptions
  readonly #signal: AbortSignal
  #blob: ReadableBlob
  /** Whether the current `#blob` has yielded any bytes. */
  #hasGiven = false
  /** The end of the last range. */
  #position = 0
  /** The client has asked for a far range, so it does not expect a check of the whole blob's digest. */
  #hasSkipped = false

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
    const isFar = first - this.#position > MAX_NEAR_BYTES
    this.#position = end
    this.#hasSkipped ||= isFar
    let at = first
    let broken: PolycastError | undefined
    while (at < end) {
      try {
        const open = (signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> =>
          broken === undefined ? this.#pieces(at, end, isFar, signal) : this.#resumed(at, end, broken, signal)
        for await (const piece of this.#unstalled(open)) {
          const wanted = piece.subarray(0, end - at)
          at += wanted.length
          this.#hasGiven = true
          this.#options.onBytes(this.#blob, wanted.length)
          yield wanted
        }
        if (at >= end || end === Infinity) return
        throw fail('source-failed', { url: this.#options.name, reason: `it ended after ${at} of ${end} bytes` })
      } catch (error) {
        const isAtSource = broken !== undefined || this.#blob.isPassing === true
        const mayResume = isAtSource ? this.#hasGiven && isPolycastError(error, 'source-forbidden') : !isOfTheSource(error)
        if (this.#signal.aborted || !mayResume) throw withDamage(error, damageIn(broken))
        broken = asPolycastError(error)
        this.#options.log.debug({ at, reason: broken.message }, 'the transfer of a blob stopped; reading its source')
      }
    }
  }

  async #resumed(first: number, end: number, broken: PolycastError, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    this.#blob.release()
    this.#hasGiven = false
    this.#blob = await unlessAborted(this.#options.bypass(broken), signal)
    return this.#pieces(first, end, false, signal)
  }

  /** Turns to the source if that is quicker for a far range. */
  async #pieces(first: number, end: number, isFar: boolean, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>> {
    const { clock, name, bypass } = this.#options
    const blob = this.#blob
    if (isFar && blob.from !== 'disk' && blob.isPassing !== true) {
      const openSource = (): Promise<ReadableBlob> => bypass(fail('content-incomplete', { id: name, have: 'some', total: 'its bytes' }))
      const passing = await passIfLate(blob, { first, end, clock, openSource }, signal)
      if (passing !== undefined) {
        blob.release()
        this.#blob = passing.blob
        return passing.pieces
      }
    }
    return (this.#hasSkipped ? blob.readPart?.(first, end, signal) : undefined) ?? blob.read(first, end, signal)
  }

  async *#unstalled(open: (signal: AbortSignal) => Promise<AsyncIterable<Uint8Array>>): AsyncGenerator<Uint8Array> {
    const abort = new AbortController()
    const unlisten = onAbort(this.#signal, () => abort.abort(this.#signal.reason))
    let isWaiting = true
    const timer = setInterval(() => {
      if (isWaiting) abort.abort(fail('source-failed', { url: this.#options.name, reason: `nothing came for ${STALL_MS / 1000} s` }))
    }, STALL_MS)
    try {
      for await (const piece of await open(abort.signal)) {
        isWaiting = false
        // An empty piece only shows that the source still sends.
        if (piece.length > 0) yield piece
        isWaiting = true
        timer.refresh()
      }
    } catch (error) {
      throw abort.signal.aborted ? abort.signal.reason : error
    } finally {
      clearInterval(timer)
      unlisten()
    }
  }
}
