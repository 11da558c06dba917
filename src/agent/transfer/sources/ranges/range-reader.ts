/**
 * Reads ranges of http(s) sources into a file, in the thread of a lane. It makes one attempt at each range and says how that ended;
 * range-download.ts decides what follows. Connections, redirects and credentials follow the same rules as for a whole source.
 */
import { setMaxListeners } from 'node:events'
import { asPolycastError } from '../../../../system/errors.ts'
import { onAbort } from '../../../../system/waiting.ts'
import { allowAllButMetadata } from '../address-filter.ts'
import { trustedAuthorities } from '../authorities.ts'
import { wayThrough, type ConnectionOptions } from '../connections.ts'
import type { SourceTls } from '../source-tls.ts'
import { headersFor, locationOf, redirected, targetOf } from '../http-request.ts'
import { isPassing, TransientError } from '../network-failure.ts'
import type { ProxySettings } from '../proxies/proxy.ts'
import { retryAfter } from '../retry-pause.ts'
import type { AnswerHead } from './answer-head.ts'
import type { ChunkGuesser, GuessedChunks } from './guessed-chunks.ts'
import { RangeConnection } from './range-connection.ts'
import { bodyBytesOf, rangeHeaders, type RangeVersion } from './range-version.ts'

/** How sources are reached. `HttpSourceOptions` explains the fields. */
export interface RangeSettings {
  readonly connectTimeoutMs: number
  readonly idleTimeoutMs: number
  readonly maxRedirects: number
  readonly caFile: string
  readonly proxies: ProxySettings
  readonly authorities?: readonly string[]
  readonly tls?: SourceTls
  readonly memberSources?: string
}

export interface RangeRequest {
  readonly url: string
  /** Sent to the origin of `url` only. */
  readonly headers: Readonly<Record<string, string>>
  /** The place that `url` has redirected to before. It is asked first. */
  readonly movedTo: string | undefined
  readonly version: RangeVersion
  /** The first byte, and the byte before which the range ends, in the object. */
  readonly offset: number
  readonly end: number
  /** The file, and the position of the range's first byte there. The file has holes in that place. */
  readonly fd: number
  readonly path: string
  readonly position: number
  /** The content's average length of a chunk, if the range's chunks are to be guessed. */
  readonly averageChunkBytes?: number
  /** Infinity for no limit. */
  readonly bytesPerSec: number
  readonly settings: RangeSettings
}

type RangeEnd =
  /** The answer was read to its end, which may be before the end of the range. `answerMs` passed before it began. */
  | { readonly kind: 'read'; readonly answerMs: number; readonly movedTo: string | undefined }
  /** A retry may succeed. The fields are those of a TransientError. */
  | { readonly kind: 'failed'; readonly message: string; readonly retryAfterMs: number | undefined; readonly isShort: boolean }
  /** The source does not give this range of this version, and will not at a retry. */
  | { readonly kind: 'unusable' }
  | { readonly kind: 'aborted' }

/** `bytes` of the range are in the file, however it has ended. `guessed` has the chunks since the last progress. */
export type RangeResult = RangeEnd & { readonly bytes: number; readonly guessed?: GuessedChunks }

/** Hears how many bytes of a range are in the file, and of the chunks that have been guessed since the last call. */
export type RangeProgress = (bytes: number, guessed?: GuessedChunks) => void

const REPORT_BYTES = 4 * 1024 * 1024
const REPORT_MS = 50
/** An unused connection is closed after this time, because it counts against the limits of its server. */
const UNUSED_MS = 1000

/** Writes bytes into a hole of a file, at once. Errors: those of the disk. */
export type WriteRange = (file: Pick<RangeRequest, 'fd' | 'path'>, bytes: Uint8Array, position: number) => void

/** Makes the guesser for a range that begins at a position of the content. */
export type BeginGuessing = (position: number, averageChunkBytes: number) => ChunkGuesser

export class RangeReader {
  readonly #write: WriteRange
  readonly #beginGuessing: BeginGuessing | undefined
  readonly #pool = new ConnectionPool()
  readonly #closed = new AbortController()

  constructor(write: WriteRange, beginGuessing?: BeginGuessing) {
    this.#write = write
    this.#beginGuessing = beginGuessing
    // Each running range listens to this signal. Their number is limited elsewhere, so Node's limit on listeners is lifted.
    setMaxListeners(0, this.#closed.signal)
  }

  /** Reads one range. Nothing is written once it has settled. Rejects only with the error of the write. */
  read(request: RangeRequest, onProgress: RangeProgress, signal: AbortSignal): Promise<RangeResult> {
    const { position, averageChunkBytes } = request
    const guesser = averageChunkBytes === undefined ? undefined : this.#beginGuessing?.(position, averageChunkBytes)
    return new RangeAttempt(request, this.#pool, this.#write, guesser, onProgress).run(signal, this.#closed.signal)
  }

  /** Ends all connections. Running ranges end as `aborted`. */
  close(): void {
    this.#closed.abort()
    this.#pool.close()
  }
}

/** The unused connections, with the most recent one last. */
class ConnectionPool {
  readonly #unused = new Map<RangeConnection, { readonly place: string; readonly timer: NodeJS.Timeout }>()

  take(place: string): RangeConnection | undefined {
    const connection = [...this.#unused].findLast(([one, unused]) => unused.place === place && one.isOpen)?.[0]
    if (connection !== undefined) this.#remove(connection)
    return connection
  }

  give(place: string, connection: RangeConnection): void {
    if (connection.isOpen) this.#unused.set(connection, { place, timer: setTimeout(() => this.#remove(connection).close(), UNUSED_MS) })
  }

  close(): void {
    for (const connection of this.#unused.keys()) this.#remove(connection).close()
  }

  #remove(connection: RangeConnection): RangeConnection {
    clearTimeout(this.#unused.get(connection)?.timer)
    this.#unused.delete(connection)
    return connection
  }
}

/** One attempt at one range, with its redirects. */
class RangeAttempt {
  readonly #request: RangeRequest
  readonly #pool: ConnectionPool
  readonly #writeRange: WriteRange
  readonly #guesser: ChunkGuesser | undefined
  readonly #onProgress: RangeProgress
  readonly #abort = new AbortController()
  readonly #begunAt = performance.now()
  #bytes = 0
  #reported = { bytes: 0, at: -Infinity }
  /** Undefined until an answer with the range has begun. */
  #answerMs: number | undefined
  #diskError: Error | undefined

  constructor(
    request: RangeRequest,
    pool: ConnectionPool,
    write: WriteRange,
    guesser: ChunkGuesser | undefined,
    onProgress: RangeProgress,
  ) {
    this.#request = request
    this.#pool = pool
    this.#writeRange = write
    this.#guesser = guesser
    this.#onProgress = onProgress
  }

  async run(...signals: AbortSignal[]): Promise<RangeResult> {
    const { movedTo } = this.#request
    const unlistens = signals.map((signal) => onAbort(signal, () => this.#abort.abort()))
    let end = await this.#endFrom(movedTo)
    // The URL that a redirect has named may have expired.
    if (end.kind === 'unusable' && movedTo !== undefined && this.#bytes === 0) end = await this.#endFrom(undefined)
    for (const unlisten of unlistens) unlisten()
    if (this.#diskError !== undefined) throw this.#diskError
    return { ...end, bytes: this.#bytes, guessed: this.#guesser?.take() }
  }

  async #endFrom(movedTo: string | undefined): Promise<RangeEnd> {
    try {
      return await this.#follow(movedTo)
    } catch (error) {
      if (this.#abort.signal.aborted) return { kind: 'aborted' }
      // The error is dropped here. The download falls back to one stream, which meets the same fault and explains it.
      if (!(error instanceof TransientError)) return { kind: 'unusable' }
      return { kind: 'failed', message: error.message, retryAfterMs: error.retryAfterMs, isShort: error.isShort }
    }
  }

  async #follow(movedTo: string | undefined): Promise<RangeEnd> {
    const { version, offset, end, settings } = this.#request
    const target = targetOf(new URL(this.#request.url), this.#request.headers)
    let url = movedTo === undefined ? target.url : new URL(movedTo)
    for (let redirects = 0; redirects <= settings.maxRedirects; redirects++) {
      const head = await this.#ask(url, { ...headersFor(target, url), ...rangeHeaders(version, offset, end) })
      if (this.#answerMs !== undefined)
        return { kind: 'read', answerMs: this.#answerMs, movedTo: url === target.url ? undefined : url.href }
      const location = locationOf(head)
      if (location === undefined) break
      url = redirected(target, url, location)
    }
    return { kind: 'unusable' }
  }

  /** Makes one request. Its body is written if it is the range. */
  async #ask(url: URL, headers: Readonly<Record<string, string>>): Promise<AnswerHead> {
    const { version, offset, end, bytesPerSec, settings } = this.#request
    const { signal } = this.#abort
    // A connection with a client certificate, or an unverified one, serves only sources with the same settings.
    const place = settings.tls === undefined ? url.origin : `${url.origin} ${JSON.stringify(settings.tls)}`
    const reused = this.#pool.take(place)
    const connection = reused ?? (await RangeConnection.open(url, connectionOptions(settings), signal))
    let head: AnswerHead | undefined
    const onHead = (found: AnswerHead): number | undefined => {
      head = found
      const bytes = bodyBytesOf(found, version, offset, end)
      if (bytes !== undefined) this.#answerMs = performance.now() - this.#begunAt
      return bytes
    }
    const onBody = (bytes: Uint8Array): void => this.#write(bytes)
    const askedAt = performance.now()
    try {
      await connection.run({ url, headers, idleTimeoutMs: settings.idleTimeoutMs, bytesPerSec, onHead, onBody, signal })
    } catch (error) {
      connection.close()
      // A server may close an unused connection at any moment (RFC 9112 §9.5).
      const wasStale = reused !== undefined && head === undefined && performance.now() - askedAt < settings.idleTimeoutMs
      if (wasStale && error instanceof TransientError) return this.#ask(url, headers)
      throw error
    }
    this.#pool.give(place, connection)
    const { status, headers: found } = head!
    if (!isPassing(status)) return head!
    throw new TransientError(`${wayThrough(connection.proxy)}it answered with HTTP ${status}`, { retryAfterMs: retryAfter(found) })
  }

  #write(bytes: Uint8Array): void {
    try {
      this.#writeRange(this.#request, bytes, this.#request.position + this.#bytes)
    } catch (error) {
      throw (this.#diskError = asPolycastError(error))
    }
    this.#guesser?.push(bytes)
    const now = performance.now()
    this.#bytes += bytes.length
    if (this.#bytes - this.#reported.bytes < REPORT_BYTES && now - this.#reported.at < REPORT_MS) return
    this.#reported = { bytes: this.#bytes, at: now }
    this.#onProgress(this.#bytes, this.#guesser?.take())
  }
}

function connectionOptions(settings: RangeSettings): ConnectionOptions {
  const { connectTimeoutMs, proxies, caFile, tls, authorities: given = [], memberSources } = settings
  const trust: ConnectionOptions['trust'] = (own) => trustedAuthorities({ given, caFile, tls: own, environment: process.env })
  return { allowAddress: allowAllButMetadata, memberSources, proxies, trust, tls, connectTimeoutMs }
}
