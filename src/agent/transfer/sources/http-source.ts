/**
 * A source behind http or https.
 *
 * After a fault of the network or the server, a fetch resumes from the byte where it stopped. It never mixes two versions in one file:
 *
 * - The first answer identifies the version by ETag, Last-Modified and length.
 * - If the version is certain (a strong ETag, or a Last-Modified at least a second older than the answer: RFC 9110 §8.8.2.2), the rest is
 *   requested by Range with If-Range (§13.1.5). The headers of the 206 expose a server that ignores If-Range.
 * - If the caller knows the digest of the whole, no validator is needed. The rest is requested by Range alone.
 * - Otherwise, and if a mirror sends other validators, the content is read again from its beginning. The part that was passed on before is
 *   compared by its hash. Only other bytes or another length count as a change.
 *
 * It is neither a cache nor a browser: it keeps no cookies, and stores a content coding without decoding it.
 */
import { defined } from '../../../core/lib/json/optional-fields.ts'
import { Blake3Hasher } from '../../../system/native/blake-hash.ts'
import { onAbort } from '../../../system/waiting.ts'
import { fail, isPolycastError, type PolycastError } from '../../../system/errors.ts'
import { allowAllButMetadata, type AllowAddress } from './address-filter.ts'
import { trustedAuthorities } from './authorities.ts'
import { Connections, refusalOf, type ConnectionOptions } from './connections.ts'
import { get, targetOf, type HttpAnswer, type HttpClient } from './http-request.ts'
import {
  conditionOf,
  hasStrongEtag,
  hasStrongValidator,
  identify,
  ifRangeOf,
  isRedirectedElsewhere,
  isVersion,
  mayBeUnpacked,
  parseValidator,
  rangeOf,
  redirectOf,
  versionText,
  whatChanged,
  whatLengthChanged,
  type Identity,
} from './http-identity.ts'
import { AS_STORED, mediaTypeFrom, nameFromDisposition, nameFromUrl, showUrl } from './location.ts'
import { isPassing, TransientError } from './network-failure.ts'
import { NO_PROXIES, type ProxySettings } from './proxies/proxy.ts'
import { MIN_RANGED_BYTES } from './ranges/download-plan.ts'
import { retryAfter, Retrying, type RetrySettings } from './retry-pause.ts'
import type { Refusal } from './s3/refusal.ts'
import type { SourceTls } from './source-tls.ts'
import type { OpenOptions, PartOptions, Source, SourceStream } from './source.ts'

export interface HttpSourceOptions extends Partial<RetrySettings> {
  /** Sent to the URL's own origin only. */
  readonly headers?: Readonly<Record<string, string>>
  /** Decides which addresses may be connected to. By default all are allowed, except link-local addresses and metadata services. */
  readonly allowAddress?: AllowAddress
  /** Replaces `allowAddress` by `allowForMembers` with this list. Unlike a function, it can be passed between threads. */
  readonly memberSources?: string
  /** Certificates in PEM of authorities that are trusted beside those of Node and of this machine. */
  readonly authorities?: readonly string[]
  /** A file with further trusted authorities. */
  readonly caFile?: string
  readonly tls?: SourceTls
  /** The proxies that lead to sources. Default: none. */
  readonly proxies?: ProxySettings
  readonly maxRedirects?: number
  /** Longest wait for a connection, name resolution and TLS included, in milliseconds. */
  readonly connectTimeoutMs?: number
  /** Longest wait for the next byte, the first one included, in milliseconds. */
  readonly idleTimeoutMs?: number
  /** Replaces `idleTimeoutMs` for the head of an answer. */
  readonly headTimeoutMs?: number
  /** Called when the end of a content cannot be told from a cut connection. */
  readonly onDoubtfulEnd?: () => void
  /** The result of `openConnections`, for many fetches from one server. Without it each fetch has its own connections. */
  readonly connections?: Connections
  /** Gives the URL with a new signature, or undefined. A refused request is made once more with it. */
  readonly renewUrl?: () => Promise<string | undefined>
}

const DEFAULTS = {
  headers: {},
  allowAddress: allowAllButMetadata,
  authorities: [],
  caFile: '',
  proxies: NO_PROXIES,
  retries: 5,
  retryPauseMs: 250,
  longestPauseMs: 30_000,
  longestAskedPauseMs: 600_000,
  maxRedirects: 10,
  connectTimeoutMs: 10_000,
  idleTimeoutMs: 30_000,
  onRetry: () => undefined,
  onDoubtfulEnd: () => undefined,
} satisfies HttpSourceOptions

/** The options with their defaults. */
export type HttpSettings = HttpSourceOptions & Required<Pick<HttpSourceOptions, keyof typeof DEFAULTS>>

/** Makes the source for a URL. Throws `source-unsupported` unless it is one of http or https. Nothing is opened yet. */
export function createSource(location: string, options: HttpSourceOptions = {}): Source {
  const url = URL.parse(location)
  if (url?.protocol === 'http:' || url?.protocol === 'https:') return createHttpSource(url, options)
  throw fail('source-unsupported', { url: location, reason: url === null ? 'it is not a URL' : `the scheme ${url.protocol} is unknown` })
}

/** A source at an http or https URL. A user and password in the URL are sent as Basic authentication and shown nowhere. */
export function createHttpSource(url: URL, options: HttpSourceOptions = {}): Source {
  const settings = withDefaults(options)
  const start = async (options: OpenOptions | ProvenPart, held?: Identity): Promise<SourceStream | undefined> => {
    const client = clientFor(url, settings, options.signal)
    try {
      const stream = await new HttpFetch(client, settings, options, held).start()
      if (stream === undefined) client.close()
      return stream
    } catch (error) {
      client.close()
      throw error
    }
  }
  return {
    location: showUrl(url),
    open: async (options) => (await start(options))!,
    openIfChanged: (held, options) => start(options, parseValidator(held)),
    openPart: async (options) => (await start({ ...options, isProven: true }))!,
  }
}

/** The longest wait for the head of a registry's answer, ms. A registry may fetch or scan a layer first, and engines wait for that. */
export function registryHeadTimeoutMs({ idleTimeoutMs = DEFAULTS.idleTimeoutMs }: Pick<HttpSourceOptions, 'idleTimeoutMs'>): number {
  return 10 * idleTimeoutMs
}

/** Opens a pool of connections for many fetches. The caller must close it, even after it has aborted a running fetch. */
export function openConnections(options: HttpSourceOptions): Connections {
  return new Connections(connectionOptions(options))
}

/** Derives the options for making connections from a source's options. */
export function connectionOptions(options: HttpSourceOptions): ConnectionOptions {
  const settings = withDefaults(options)
  const { authorities: given, caFile } = settings
  return { ...settings, trust: (tls) => trustedAuthorities({ given, caFile, tls, environment: process.env }) }
}

/** A client for single requests. Its connections live until it is closed or the signal aborts. */
export function clientFor(url: URL, options: HttpSourceOptions, signal: AbortSignal): HttpClient {
  const { headers, maxRedirects, idleTimeoutMs, headTimeoutMs } = withDefaults(options)
  const connections = options.connections ?? openConnections(options)
  const release = (): void => {
    if (options.connections === undefined) connections.close()
  }
  const unlisten = onAbort(signal, release)
  const close = (): void => {
    unlisten()
    release()
  }
  return { ...targetOf(url, headers), connections, maxRedirects, idleTimeoutMs, headTimeoutMs, signal, close }
}

export function withDefaults(options: HttpSourceOptions): HttpSettings {
  return { ...DEFAULTS, ...defined(options) }
}

/** A part that the caller verifies by the digest of the whole. */
interface ProvenPart extends PartOptions {
  readonly isProven: true
}

/** One answer, which starts at or before the fetch's position. */
interface Part {
  readonly answer: HttpAnswer
  /** How many of its bytes have been passed on before. */
  readonly repeated: number
}

/** One fetch of one URL, over as many requests as it takes. */
class HttpFetch {
  #client: HttpClient
  readonly #settings: HttpSettings
  readonly #startOffset: number
  /** The caller wants exactly this version. Another validator is refused even if the bytes are the same. */
  readonly #isVersionGiven: boolean
  /** The caller knows the digest of the whole: any version will do. */
  readonly #isProven: boolean
  /** The byte before which the wanted part ends; undefined for the end of the content. */
  readonly #end: number | undefined
  /** The next byte to pass on. */
  #position: number
  /** The content's identity, from the last answer of this fetch or of the run that it resumes. */
  #identity: Identity | undefined
  /** The identity of a whole answer whose first bytes are still being compared with those that were passed on. */
  #unproven: Identity | undefined
  /** The version that the caller has whole and needs no bytes of. */
  #held: Identity | undefined
  /** Hash of the bytes passed on, to tell whether a later answer is another version. Undefined for a resumed or proven fetch. */
  readonly #passedOn: Blake3Hasher | undefined
  #refusesRange = false
  /** The request for the beginning asks for one byte. See `expectsRanges`. */
  #isBounded: boolean
  readonly #retrying: Retrying

  constructor(client: HttpClient, settings: HttpSettings, options: OpenOptions | ProvenPart, held?: Identity) {
    const { offset = 0 } = options
    const validator = 'validator' in options ? options.validator : undefined
    this.#isProven = 'isProven' in options
    this.#end = 'end' in options ? options.end : undefined
    this.#isBounded = options.expectsRanges === true
    this.#client = client
    this.#held = held
    this.#settings = settings
    const state = () => ({ url: showUrl(this.#client.url), position: this.#position, totalBytes: this.#identity?.totalBytes })
    this.#retrying = new Retrying(settings, { signal: options.signal, state })
    this.#startOffset = offset
    this.#position = offset
    this.#passedOn = offset === 0 && !this.#isProven ? new Blake3Hasher() : undefined
    this.#isVersionGiven = validator !== undefined
    if (validator === undefined) return
    this.#identity = parseValidator(validator)
    if (this.#identity === undefined) throw this.#rangeUnsupported()
  }

  /** Opens the stream with the first answer. Undefined if the source still has the held version. */
  async start(): Promise<SourceStream | undefined> {
    const isNamed = this.#identity !== undefined && hasStrongValidator(this.#identity)
    if (this.#position > 0 && !isNamed && !this.#isProven) throw this.#rangeUnsupported()
    const first = await this.#retrying.result(() => this.#nextPart())
    const { headers } = first.answer
    // A server that ignores conditions sends the whole content. If its validators show the held version, the body is not read.
    if (this.#isHeld(first.answer)) return undefined
    const canAskForMore = hasStrongValidator(this.#identity!) && offersRanges(first.answer)
    const validator = (): string | undefined => versionText(this.#identity!)
    return {
      totalBytes: this.#identity!.totalBytes,
      name: nameFromDisposition(headers['content-disposition']) ?? nameFromUrl(this.#client.url),
      mediaType: mediaTypeFrom(headers['content-type']),
      get validator() {
        return validator()
      },
      ignoresRanges: first.repeated > 0,
      mayBeCut: first.answer.endsWithConnection && this.#identity!.totalBytes === undefined && !canAskForMore,
      ranges: this.#isBounded && first.answer.status === 206 ? 'given' : offersRanges(first.answer) ? 'offered' : undefined,
      chunks: this.#chunks(first),
    }
  }

  async *#chunks(first: Part): AsyncGenerator<Uint8Array, void> {
    try {
      yield* this.#retrying.stream((isFirst) => this.#rest(isFirst ? first : undefined))
    } finally {
      this.#client.close()
    }
  }

  /** One try to read from the position to the end. */
  async *#rest(first: Part | undefined): AsyncGenerator<Uint8Array, void> {
    for (let part: Part | undefined = first ?? (await this.#nextPart()); part !== undefined;) {
      const before = this.#position
      yield* this.#newBytes(part)
      part = await this.#after(part.answer, this.#position > before)
    }
  }

  /** The bytes of an answer that have not been passed on yet. */
  async *#newBytes({ answer, repeated }: Part): AsyncGenerator<Uint8Array, void> {
    let toRepeat = repeated
    const repeatedHash = repeated === this.#position && this.#passedOn !== undefined ? new Blake3Hasher() : undefined
    for await (const chunk of answer.body(() => this.#overlong())) {
      const old = chunk.subarray(0, toRepeat)
      if (old.length > 0) {
        toRepeat -= old.length
        repeatedHash?.update(old)
        if (toRepeat === 0 && repeatedHash !== undefined) this.#requireSame(repeatedHash)
      }
      if (old.length === chunk.length) continue
      const fresh = chunk.subarray(old.length, this.#end === undefined ? chunk.length : old.length + this.#end - this.#position)
      this.#position += fresh.length
      if (this.#identity?.totalBytes !== undefined && this.#position > this.#identity.totalBytes) throw this.#overlong()
      this.#passedOn?.update(fresh)
      yield fresh
      // A server that ignores ranges sends more than was asked for.
      if (this.#position === this.#end) return
    }
    if (toRepeat > 0) throw this.#changed(`it ended before byte ${this.#position}, which it had sent before`)
  }

  /** After an answer that ended normally, gets the next answer. Undefined if the content is whole. */
  async #after(answer: HttpAnswer, hasGrown: boolean): Promise<Part | undefined> {
    const total = this.#identity?.totalBytes
    if (this.#position === total || this.#position === this.#end) return undefined
    // A range may end before it was asked to (RFC 9110 §15.3.7).
    if (answer.status === 206 && hasGrown) return total === undefined ? this.#askForMore(answer) : this.#nextPart()
    if (answer.status === 206 || total !== undefined)
      throw new TransientError('it ended before the length that it had announced', { isShort: true })
    return answer.endsWithConnection ? this.#askForMore(answer) : undefined
  }

  /** Neither the length of the content nor its end is certain. Asks a server that supports ranges whether there is more. */
  async #askForMore(answer: HttpAnswer): Promise<Part | undefined> {
    const ifRange = ifRangeOf(this.#identity!)
    if (ifRange !== undefined && offersRanges(answer) && !this.#refusesRange) {
      const more = await get(this.#client, { range: `bytes=${this.#position}-`, 'if-range': ifRange })
      if (more.status === 206 && rangeOf(more.headers)?.first === this.#position && this.#isOfVersion(more)) {
        return { answer: more, repeated: 0 }
      }
      more.discard()
      if (more.status === 416) return undefined
      if (isPassing(more.status)) throw this.#busy(more)
      // A range of unknown total length was followed by an unexpected answer. So the whole is read again and compared.
      if (answer.status === 206) return this.#nextPart()
    }
    this.#settings.onDoubtfulEnd()
    return undefined
  }

  /** Requests the bytes from the position on. A refused URL is renewed once. */
  async #nextPart(): Promise<Part> {
    try {
      return await this.#ask()
    } catch (error) {
      const url = isPolycastError(error, 'source-forbidden') ? await this.#settings.renewUrl?.() : undefined
      if (url === undefined) throw error
      this.#client = { ...this.#client, url: new URL(url) }
      return this.#ask()
    }
  }

  /**
   * Google's and Cloudflare's stores unpack an object that is stored with gzip, unless the client accepts gzip. The first request does not
   * accept it, because a server in front of a store could then pack an object that is stored plain. A server that does so weakens the ETag.
   */
  async #get(headers: Readonly<Record<string, string>>): Promise<HttpAnswer> {
    const plain = await get(this.#client, headers)
    if (this.#client.url.hash !== AS_STORED || !mayBeUnpacked(plain.status, plain.headers)) return plain
    plain.discard()
    const packed = await get(this.#client, { ...headers, 'accept-encoding': 'gzip' })
    const found = identify(packed.status, packed.headers)
    if (found.coding === undefined || hasStrongEtag(found)) return packed
    packed.discard()
    return get(this.#client, headers)
  }

  /** Makes one request and interprets its answer. */
  async #ask(): Promise<Part> {
    const ifRange = this.#identity === undefined ? undefined : ifRangeOf(this.#identity)
    const isPart = this.#position > 0 || this.#end !== undefined
    const isPartial = isPart && (ifRange !== undefined || this.#isProven) && !this.#refusesRange
    // A range cannot begin at the end. If all bytes are here already, the last one is requested again to check the version.
    const from = !isPartial ? 0 : this.#position === this.#identity?.totalBytes ? this.#position - 1 : this.#position
    const held = this.#identity === undefined ? this.#held : undefined
    const condition: Record<string, string> = { ...(this.#isBounded && !isPart && { range: 'bytes=0-0' }), ...(held && conditionOf(held)) }
    const range = { range: `bytes=${from}-${this.#end === undefined ? '' : this.#end - 1}` }
    const partial = this.#isProven || ifRange === undefined ? range : { ...range, 'if-range': ifRange }
    const answer = await this.#get(isPartial ? partial : condition)
    if (isRedirectedElsewhere(held, redirectOf(this.#client.url, answer.url))) {
      answer.discard()
      this.#held = undefined
      return this.#ask()
    }
    if (this.#isBounded && !isPart && condition['if-range'] === undefined && !this.#isGoodStart(answer)) {
      answer.discard()
      this.#isBounded = false
      return this.#ask()
    }
    try {
      this.#requireSuccess(answer, await this.#refusalIn(answer))
      if (held !== undefined && this.#isHeld(answer)) return { answer, repeated: 0 }
      const isElsewhere = answer.status === 416 || (answer.status === 206 && rangeOf(answer.headers)?.first !== from)
      if (isElsewhere && !isPartial && condition['range'] === undefined) throw this.#error(`it answered with HTTP ${answer.status}`)
      if (isElsewhere || !this.#isOfVersion(answer)) return await this.#askForWhole(answer)
      // The server sent the whole instead of a range. Only a strong ETag proves that it starts with the bytes before the offset.
      if (answer.status !== 206 && this.#startOffset > 0 && !this.#isProven && !hasStrongEtag(this.#identity!))
        throw this.#rangeUnsupported()
      return { answer, repeated: answer.status === 206 ? this.#position - from : this.#position }
    } catch (error) {
      answer.discard()
      throw error
    }
  }

  /** False if the answer to a request for one byte calls for a plain request: it refuses the range, or ranges are of no use. */
  #isGoodStart({ status, headers }: HttpAnswer): boolean {
    if (status !== 206) return ![400, 403, 405, 416].includes(status)
    const found = identify(status, headers)
    return (found.totalBytes ?? 0) >= MIN_RANGED_BYTES && (this.#isProven || hasStrongValidator(found))
  }

  /** Whether the source still has the held version. Then the answer's body is not needed. */
  #isHeld({ status, headers }: HttpAnswer): boolean {
    // Only an answer to If-Range may omit validators, and a held ETag is sent by If-None-Match.
    const mayOmit = status === 206 && this.#held?.etag === undefined
    return status === 304 || (this.#held !== undefined && isVersion(this.#held, identify(status, headers), mayOmit))
  }

  async #askForWhole(answer: HttpAnswer): Promise<Part> {
    answer.discard()
    this.#refusesRange = true
    this.#isBounded = false
    this.#held = undefined
    return await this.#ask()
  }

  /** S3 and similar stores explain a refusal in XML. */
  async #refusalIn(answer: HttpAnswer): Promise<Refusal | undefined> {
    if (EXPECTED.has(answer.status) || !/^(?:application|text)\/xml/i.test(answer.headers['content-type'] ?? '')) return undefined
    const { readRefusal } = await import('./s3/refusal.ts')
    return readRefusal(answer, this.#client.url)
  }

  #requireSuccess(answer: HttpAnswer, refusal: Refusal | undefined): void {
    const { status, proxy } = answer
    const url = showUrl(this.#client.url)
    // A proxy answers in place of the source when it refuses the request or cannot reach the source.
    const through = proxy === undefined ? '' : `, through the proxy ${proxy.name}`
    const cause = refusal === undefined ? {} : { cause: `: ${refusal.words}` }
    if (status === 404 || status === 410) throw fail('source-not-found', { url, status, ...cause })
    if (status === 407) throw this.#error(`HTTP 407${through}: ${refusalOf(status, proxy)}`)
    if (status === 401 || status === 403 || refusal?.isOfSigner === true)
      throw fail('source-forbidden', { url, status: proxy === undefined ? status : `${status}${through}`, ...cause })
    if (isPassing(status)) throw this.#busy(answer, cause.cause)
    // "Not modified" is meaningless if the request named no version.
    const isAsked = status !== 304 || (this.#identity === undefined && this.#held !== undefined)
    if (!EXPECTED.has(status) || !isAsked) throw this.#error(`it answered with HTTP ${status}${cause.cause ?? ''}`)
  }

  #busy({ status, headers, proxy }: HttpAnswer, cause: string = ''): TransientError {
    const through = proxy === undefined ? '' : `, through the proxy ${proxy.name}`
    return new TransientError(`it answered with HTTP ${status}${through}${cause}`, { retryAfterMs: retryAfter(headers) })
  }

  /**
   * Records the version of an answer. False for a partial answer of another version than the bytes so far.
   * A whole answer is accepted with any validators, because its first bytes are compared with those passed on.
   */
  #isOfVersion({ status, headers, url }: HttpAnswer): boolean {
    const found = { ...identify(status, headers), ...redirectOf(this.#client.url, url) }
    const known = this.#identity ?? found
    if (this.#isProven) {
      const otherLength = whatLengthChanged(known, found)
      if (otherLength !== undefined) throw this.#changed(otherLength)
      this.#identity = { ...found, totalBytes: known.totalBytes ?? found.totalBytes }
      return true
    }
    const change = whatChanged(known, found, status === 206)
    const isComparable = this.#passedOn !== undefined && !this.#isVersionGiven && whatLengthChanged(known, found) === undefined
    if (change !== undefined && !isComparable) throw this.#changed(change)
    if (change !== undefined && status === 206) return false
    const identity = { ...(change === undefined ? known : found), totalBytes: known.totalBytes ?? found.totalBytes }
    // Keep the old identity until the bytes are compared. Otherwise a range of another version would be accepted by its validators.
    this.#unproven = change === undefined || this.#position === 0 ? undefined : identity
    if (this.#unproven === undefined) this.#identity = identity
    return true
  }

  #requireSame(repeated: Blake3Hasher): void {
    if (this.#passedOn?.digest() === repeated.digest()) {
      this.#identity = this.#unproven ?? this.#identity
      return
    }
    throw this.#changed(`its first ${this.#position} bytes are not the same at the second reading`)
  }

  #error(reason: string): PolycastError {
    return fail('source-failed', { url: showUrl(this.#client.url), reason })
  }

  #changed(reason: string): PolycastError {
    return fail('source-changed', { url: showUrl(this.#client.url), reason })
  }

  #overlong(): PolycastError {
    const expected = this.#identity?.totalBytes
    if (expected === undefined) return this.#error('it continues past the end of the content')
    return fail('source-short', { url: showUrl(this.#client.url), expected, received: 'more' })
  }

  #rangeUnsupported(): PolycastError {
    return fail('source-range-unsupported', { url: showUrl(this.#client.url), offset: this.#position })
  }
}

/** Statuses that carry or concern a content. 203 comes from a proxy that has changed something (RFC 9110 §15.3.4). */
const EXPECTED: ReadonlySet<number> = new Set([200, 203, 206, 304, 416])

function offersRanges({ status, headers }: HttpAnswer): boolean {
  return status === 206 || headers['accept-ranges']?.toLowerCase() === 'bytes'
}
