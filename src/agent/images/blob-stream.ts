/**
 * One blob on its way to a client of the mirror. Whoever gives it may fail: then it goes on where it was, and where this node cannot keep it, or the cluster
 * cannot bring it, its bytes come from the registry past the store. A client that was given a manifest gets its blobs.
 */
import type { ArrivingBlob, BlobOrder, BlobSupply } from '../contents/blob-supply.ts'
import type { ServiceLog } from '../contents/calls.ts'
import { asPolycastError, fail, isPolycastError, type ErrorCode } from '../errors.ts'
import { pause } from '../contents/pause.ts'
import type { Clock } from '../clock.ts'
import { isPassing } from './registry-words.ts'
import type { BlobOrigin } from './image-knowledge.ts'
import type { Refusal } from './image-access.ts'
import type { Word } from './keepers.ts'

/** A blob that is read past the store. */
export type PassingBlob = Pick<ArrivingBlob, 'totalBytes' | 'from' | 'read' | 'release'>

export interface BlobStreamOptions {
  /** For errors: `docker.io/library/nginx@sha256:…`. */
  readonly name: string
  readonly supply: BlobSupply
  /** Made anew for each try: tokens of registries last for minutes. */
  readonly order: () => Promise<BlobOrder>
  /** What the registry itself says to this client. */
  readonly askRegistry: () => Promise<Word>
  readonly openPast: (order: BlobOrder, signal: AbortSignal) => Promise<PassingBlob>
  readonly clock: Clock
  readonly log: ServiceLog
  /** Told of bytes as they are handed on. */
  readonly onBytes: (from: BlobOrigin, bytes: number) => void
}

/** The registry itself has said no, or gives other bytes: another way would bring the same. */
const OF_THE_SOURCE: ReadonlySet<ErrorCode> = new Set([
  'source-not-found',
  'source-forbidden',
  'source-refused',
  'source-changed',
  'digest-mismatch',
])
/** Whether a blob that breaks off so would break off again. A token may end while a long one is read: the next try has another one. */
export function isOfTheSource(error: unknown): boolean {
  const { code } = asPolycastError(error)
  return OF_THE_SOURCE.has(code) && code !== 'source-forbidden'
}

/** A client that gets nothing for so long in the middle of a body hangs; better is to ask somebody else, ms. */
const STALL_MS = 60_000
/** After so long without a first byte the registry is asked whether it gives the blob, ms. */
const PATIENCE_MS = 30_000
/** Tries without a new byte; the last one goes past the store. */
const MAX_FAILURES = 3

export class BlobStream {
  readonly #options: BlobStreamOptions
  readonly #signal: AbortSignal
  #blob: PassingBlob
  #failures = 0

  private constructor(options: BlobStreamOptions, blob: PassingBlob, signal: AbortSignal) {
    this.#options = options
    this.#blob = blob
    this.#signal = signal
  }

  /** Resolves once somebody gives it. Errors: as `BlobSupply.open`, as far as they are the registry's; cancelled. */
  static async open(options: BlobStreamOptions, signal: AbortSignal): Promise<BlobStream | Refusal> {
    const blob = await openPatiently(options, signal)
    return 'refusal' in blob ? blob : new BlobStream(options, blob, signal)
  }

  get totalBytes(): number | undefined {
    return this.#blob.totalBytes
  }

  release(): void {
    this.#blob.release()
  }

  /** The bytes from one offset up to another; to its end where that is not known. */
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
        this.#options.log.debug({ at, reason: asPolycastError(error).message }, 'a blob stopped on its way; it goes on by another one')
        await this.#openAgain()
      }
    }
  }

  async #openAgain(): Promise<void> {
    this.#blob.release()
    const blob = await openBlob(this.#options, this.#signal, this.#failures === MAX_FAILURES - 1)
    if ('refusal' in blob) throw fail('source-forbidden', { url: this.#options.name, status: blob.refusal.status })
    this.#blob = blob
  }

  async *#unstalled(from: number, to: number): AsyncGenerator<Uint8Array> {
    const abort = new AbortController()
    const leave = (): void => abort.abort(this.#signal.reason)
    this.#signal.addEventListener('abort', leave, { once: true })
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
      this.#signal.removeEventListener('abort', leave)
    }
  }
}

/**
 * Waits for a blob that does not come as long as its registry gives it at all. One that is too busy for minutes says so to the client, which may know
 * better than to wait.
 */
async function openPatiently(options: BlobStreamOptions, signal: AbortSignal): Promise<PassingBlob | Refusal> {
  const given = new AbortController()
  const opening = openBlob(options, AbortSignal.any([signal, given.signal]), false)
  const settled = new AbortController()
  const settle = (): void => settled.abort()
  opening.then(settle, settle)
  for (;;) {
    await pause(options.clock, PATIENCE_MS, settled.signal)
    if (settled.signal.aborted) return opening
    const word = await options.askRegistry()
    if (settled.signal.aborted || !isPassing(word)) continue
    given.abort()
    // It may have come at the last moment.
    opening.then(
      (blob) => ('refusal' in blob ? undefined : blob.release()),
      () => undefined,
    )
    return { refusal: word }
  }
}

async function openBlob(options: BlobStreamOptions, signal: AbortSignal, isPast: boolean): Promise<PassingBlob | Refusal> {
  const { order, openPast, log } = options
  if (isPast) return openPast(await order(), signal)
  try {
    return await openArriving(options, signal)
  } catch (raw) {
    const error = asPolycastError(raw)
    if (signal.aborted || OF_THE_SOURCE.has(error.code)) throw error
    const ordered = await order()
    log.warn(
      { blob: ordered.digest, code: error.code, reason: error.message },
      'a blob goes from its registry to the client, past the store',
    )
    return openPast(ordered, signal)
  }
}

/** Opens a blob that is brought to the store. Where its registry refuses, that is asked once more: a token may have ended, or none was ever needed. */
export async function openArriving(
  { supply, order, askRegistry }: Pick<BlobStreamOptions, 'supply' | 'order' | 'askRegistry'>,
  signal: AbortSignal,
): Promise<ArrivingBlob | Refusal> {
  try {
    return await supply.open(await order(), signal)
  } catch (error) {
    if (signal.aborted || !isPolycastError(error, 'source-forbidden')) throw error
  }
  const word = await askRegistry()
  return word.status === 200 ? supply.open(await order(), signal) : { refusal: word }
}
