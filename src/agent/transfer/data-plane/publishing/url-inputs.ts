/**
 * Opens URLs for publishing: single files and listings of any kind of source, and blobs. It counts and limits their traffic.
 *
 * A large source that gives ranges becomes a download, which the lanes write into the store side by side. Any other is one stream.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Priority } from '../../../../core/lib/priority.ts'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { awakeClock } from '../../../../system/time/clock.ts'
import { createSource, registryHeadTimeoutMs, withDefaults, type HttpSourceOptions } from '../../sources/http-source.ts'
import { isRedirectedElsewhere, parseValidator, restsOnFixedDate } from '../../sources/http-identity.ts'
import { DEFAULT_MEDIA_TYPE, showUrl } from '../../sources/location.ts'
import type { Listing } from '../../sources/kinds/listed-source.ts'
import { MIN_RANGED_BYTES, type DownloadPlan, type RemoteObject } from '../../sources/ranges/download-plan.ts'
import { lastRequestAt } from '../../sources/ranges/expiry.ts'
import type { RangeVersion } from '../../sources/ranges/range-version.ts'
import { givesRanges, mayGiveWhole, rangeVersionOf, streamOfVersion } from '../../sources/ranges/ranged-url.ts'
import { readUpTo } from '../../sources/read-up-to.ts'
import { MAX_SHORT_BYTES, SharedConnections } from '../../sources/shared-connections.ts'
import { kindOf } from '../../sources/kinds/source-kinds.ts'
import type { PartOptions, Source, SourceStream, VersionedSource } from '../../sources/source.ts'
import type { StoredContent } from '../../store/contract.ts'
import type { WorkerOptions } from '../data-plane-protocol.ts'
import type { UrlInput } from '../plane-types.ts'
import type { SourceMeter } from '../meters/source-meter.ts'
import type { Session } from '../sessions/session.ts'
import { continued, heldOrMissing, heldThenRest, type HeldPart } from './held-parts.ts'
import type { IngestStream } from './ingest-stream.ts'
import type { OpenedInput } from './opened-input.ts'
import { TREE_MEDIA_TYPE } from '../../../../core/content/tree.ts'
import { SourceLimit, type SourceLimitHost } from '../rates/source-limit.ts'
import type { NodeParts } from '../node-parts.ts'

export interface UrlInputsHost extends SourceLimitHost, Pick<NodeParts, 'counts' | 'store' | 'log'> {
  readonly settings: WorkerOptions['source']
  /** Returns the session that is fetching a content, if there is one. */
  readonly bringing: (stored: StoredContent) => Session | undefined
}

/** The publication that a URL is opened for. */
export interface UrlOrder {
  /** The version that the caller has whole. */
  readonly held: string | undefined
  readonly isForImages: boolean
  readonly priority: () => Priority
  /** Called before the first byte that has another validator than the first answer, such as one from a mirror. */
  readonly onOtherVersion: () => void
  /** Records what keeps the reading from using more connections. */
  readonly meter: SourceMeter
  readonly signal: AbortSignal
}

/** How long to wait for a chunk from peers before the source is asked for it. */
const PEERS_MS = 500
/** If a prefix's objects are shorter than this on average, it is read as one stream, which has more requests under way than a download. */
const MIN_RANGED_OBJECT_BYTES = 1024 * 1024
/** An empty stand-in for the `chunks` of a download, which are never read. */
const NO_CHUNKS: AsyncIterable<Uint8Array> = { async *[Symbol.asyncIterator]() {} }

export class UrlInputs {
  readonly #host: UrlInputsHost
  readonly #shared = new SharedConnections(awakeClock)

  constructor(host: UrlInputsHost) {
    this.#host = host
  }

  /** Ends the connections that are kept between fetches. */
  close(): void {
    this.#shared.close()
  }

  /** Opens a URL. Returns undefined if the source still has the version `order.held`. */
  open(input: UrlInput, order: UrlOrder): Promise<OpenedInput | undefined> {
    this.#host.counts['source.fetches']++
    return new UrlOpening(this.#host, input, order).open(this.#shared)
  }
}

/** A registry that takes longer to begin a blob is not asked for ranges, since each of them may take as long again, ms. */
const SLOW_HEAD_MS = 5000
/**
 * A file that has changed within this time, in ms, may soon be replaced again, as the lists of a package mirror are.
 * If that happens, an open answer continues with the old file, but a later range request would fail the client's download.
 */
const NEW_FILE_MS = 10 * 60_000

const MAY_BE_CUT = 'was sent without a length, so a broken connection would look like its end. Only a digest can show that it is whole.'

/** The opening of one URL. */
class UrlOpening {
  readonly #host: UrlInputsHost
  readonly #input: UrlInput
  readonly #order: UrlOrder
  readonly #limit: SourceLimit
  readonly #http: HttpSourceOptions
  /** Ends the first answer, if ranges take its place. */
  readonly #first = new AbortController()
  readonly #firstSignal: AbortSignal

  constructor(host: UrlInputsHost, input: UrlInput, order: UrlOrder) {
    this.#host = host
    this.#input = input
    this.#order = order
    this.#limit = new SourceLimit(host, input.listing?.at ?? input.url, order.priority)
    const headTimeoutMs = order.isForImages ? registryHeadTimeoutMs(host.settings) : undefined
    this.#http = {
      ...host.settings,
      headTimeoutMs,
      onRetry: () => host.counts['source.retries']++,
      headers: input.headers ?? {},
      tls: input.tls,
      memberSources: input.memberSources,
    }
    this.#firstSignal = AbortSignal.any([order.signal, this.#first.signal])
  }

  async open(shared: SharedConnections): Promise<OpenedInput | undefined> {
    const { url, listing, digest, bytes = Infinity } = this.#input
    if (listing !== undefined) return this.#openPrefix(listing)
    const onDoubtfulEnd = (): void =>
      this.#host.log('warn', 'a source ended without saying where: whether all of it came can only be told by a digest', {
        logCode: 'source-end-unknown',
        source: showUrl(new URL(url)),
      })
    const options = { ...this.#http, onDoubtfulEnd }
    if (digest === undefined) return this.#openVersion(await kindOf(url).open!(url, options))
    if (bytes <= MAX_SHORT_BYTES) return shared.use(options, (http) => this.#readShort(createSource(url, http)))
    const source = createSource(url, options)
    return { stream: await this.#openProven(source), location: source.location }
  }

  /** Reads a short blob into memory, so that its connection is free for the next one. */
  async #readShort(source: Source): Promise<OpenedInput> {
    const stream = await this.#openProven(source)
    const bytes = await readUpTo(stream.chunks, MAX_SHORT_BYTES)
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield bytes
    }
    return { stream: { ...stream, chunks: chunks() }, location: source.location }
  }

  /** Opens the version that a source has now. */
  async #openVersion(source: VersionedSource): Promise<OpenedInput | undefined> {
    const { held, onOtherVersion, meter } = this.#order
    const { version: required, partsVersion } = this.#input
    const { location } = source
    const first = { signal: this.#firstSignal, expectsRanges: this.#expectsRanges() }
    // A source without ranges can still give the rest of an unfinished reading, as one stream.
    const begun = 'openPart' in source || partsVersion === undefined || partsVersion === held ? [] : await this.#heldParts()
    const isResumable = begun[0]?.stored.info().totalBytes !== undefined
    const known = isResumable ? partsVersion : held
    const opened = known === undefined ? await source.open({ ...first, validator: required }) : await source.openIfChanged(known, first)
    if (opened === undefined) return isResumable ? this.#resume(source, partsVersion!, begun) : undefined
    const { validator = '' } = opened
    const version = rangeVersionOf(validator)
    const isOtherFile = isRedirectedElsewhere(parseValidator(partsVersion ?? ''), parseValidator(validator))
    // Parts with a fixed date may be of another build.
    const isDoubtful = required === undefined && restsOnFixedDate(parseValidator(validator))
    const isContinued = version !== undefined && !isOtherFile && !isDoubtful && isDeepStrictEqual(version, rangeVersionOf(partsVersion))
    const parts = isContinued ? await this.#heldParts() : []
    if (version === undefined) meter.gaveNoRanges()
    if (version === undefined || !(await this.#turnsToRanges(opened, version, parts))) {
      const chunks = this.#metered(watched(opened, onOtherVersion))
      const warnings = opened.mayBeCut === true ? [`${location} ${MAY_BE_CUT}`] : []
      return { stream: { ...opened, chunks, treeBytes: 0, warnings }, location, version: () => opened.validator }
    }
    let last: Pick<SourceStream, 'validator'> = opened
    const stream: RemoteObject['stream'] = (offset, signal) =>
      streamOfVersion(source, { validator, offset, signal }, (whole) => {
        if (required !== undefined) throw fail('source-changed', { url: location, reason: 'its ETag or its date has changed' })
        last = whole
        onOtherVersion()
      })
    const download = this.#downloadOfObject(location, version, stream, parts)
    return { stream: { ...opened, ...download, treeBytes: 0 }, location, version: () => last.validator }
  }

  /** Resumes an unfinished reading of a source that still has the parts' version. The source is read from where the held bytes end. */
  #resume(source: VersionedSource, validator: string, parts: readonly HeldPart[]): OpenedInput {
    const { totalBytes, name, mediaType } = parts[0]!.stored.info()
    const { signal, meter } = this.#order
    meter.gaveNoRanges()
    const chunks = heldThenRest(parts, totalBytes!, async (offset, lastBytes) =>
      this.#metered((await source.open({ signal, validator, offset, lastBytes })).chunks),
    )
    return { stream: { totalBytes, name, mediaType, chunks, treeBytes: 0 }, location: source.location, version: () => validator }
  }

  /** Objects that have not changed since the version that is held come from the store. */
  async #openPrefix(listed: Listing): Promise<OpenedInput> {
    const [{ digestsOf, lengthOf, planPrefix, readPrefix }, { familyOf, FormerPrefix, notePrefix }] = await Promise.all([
      import('./prefix-source.ts'),
      import('./former-prefixes.ts'),
    ])
    const { url: location, partsVersion, signAgain } = this.#input
    const { held, signal } = this.#order
    const store = this.#host.store()
    const { hasDigests, hasFamily, files, tree, name } = listed
    const former = hasFamily === true ? familyOf(store, listed) : FormerPrefix.open(store, held ?? '')
    const reading = { openObjects: await kindOf(location).objects!(), http: this.#http, signAgain, former: await former }
    const parts = partsVersion === listed.version ? await this.#heldParts() : []
    const totalBytes = lengthOf(listed)
    const hasLargeFile = hasDigests === true && files.some((file) => file.bytes >= MIN_RANGED_BYTES)
    const isLarge = this.#host.settings.maxConnections > 1 && (hasLargeFile || totalBytes >= MIN_RANGED_OBJECT_BYTES * files.length)
    const bytes =
      totalBytes >= MIN_RANGED_BYTES && (isLarge || parts.length > 0)
        ? this.#download(() => planPrefix(listed, reading, parts))
        : { chunks: readPrefix(listed, { ...reading, metered: (chunks) => this.#metered(chunks), signal }) }
    const mediaType = tree.length === 0 ? DEFAULT_MEDIA_TYPE : TREE_MEDIA_TYPE
    const stream = { totalBytes, treeBytes: tree.length, name, mediaType, digest: digestsOf(listed), ...bytes }
    const onSealed = (contentId: string): Promise<void> =>
      notePrefix(store, listed, contentId, held).catch((error: unknown) => {
        this.#host.log('warn', 'the next version of a prefix will be read whole', {
          logCode: 'source-not-remembered',
          source: location,
          error: asPolycastError(error).message,
        })
      })
    return { stream, location, version: () => listed.version, onSealed }
  }

  /** Opens a source whose digest is known. Its version does not matter, and bytes that are here already are not read. */
  async #openProven(source: Source): Promise<IngestStream> {
    const { digest, bytes } = this.#input
    const open = async (options: PartOptions): Promise<SourceStream> => {
      const stream = await source.openPart(options)
      if (bytes === undefined || stream.totalBytes === undefined || stream.totalBytes === bytes) return stream
      throw fail('source-failed', { url: source.location, reason: `it has ${stream.totalBytes} bytes there instead of ${bytes}` })
    }
    const stream: RemoteObject['stream'] = async (offset, signal) => {
      try {
        return { offset, chunks: (await open({ signal, offset })).chunks }
      } catch (error) {
        if (offset === 0 || !mayGiveWhole(error)) throw error
        return stream(0, signal)
      }
    }
    const parts = await this.#heldParts()
    const [first] = parts
    const knownBytes = bytes ?? first?.stored.info().totalBytes
    if (first === undefined || knownBytes === undefined) {
      const askedAt = performance.now()
      const opened = await open({ signal: this.#firstSignal, offset: 0, expectsRanges: this.#expectsRanges() })
      const isSlow = this.#order.isForImages && performance.now() - askedAt > SLOW_HEAD_MS
      const totalBytes = opened.totalBytes ?? bytes
      const isRanged = !isSlow && totalBytes !== undefined && (await this.#turnsToRanges(opened, { totalBytes }, []))
      const body = isRanged ? this.#downloadOfObject(source.location, { totalBytes }, stream, []) : { chunks: this.#metered(opened.chunks) }
      return { ...opened, ...body, totalBytes, treeBytes: 0, digest }
    }
    const { name, mediaType } = first.stored.info()
    const known = { totalBytes: knownBytes, name, mediaType, treeBytes: 0, digest }
    if (knownBytes >= MIN_RANGED_BYTES)
      return { ...known, ...this.#downloadOfObject(source.location, { totalBytes: knownBytes }, stream, parts) }
    const { signal } = this.#order
    async function* part(offset: number, end: number): AsyncGenerator<Uint8Array, void> {
      yield* (await open({ signal, offset, end })).chunks
    }
    return { ...known, chunks: continued({ parts, totalBytes: knownBytes, rest: (offset, end) => this.#metered(part(offset, end)) }) }
  }

  /** Whether the URL is known to be large and to work more than once: the cache has asked for it, or it was read before. */
  #expectsRanges(): boolean {
    const { isForCache, isReusable, bytes = 0, partsVersion } = this.#input
    const lastBytes = rangeVersionOf(partsVersion ?? this.#order.held)?.totalBytes ?? 0
    const knownBytes = isForCache === true ? bytes : isReusable === true ? lastBytes : 0
    return knownBytes >= MIN_RANGED_BYTES && Date.now() < this.#lastRequestAt()
  }

  /** Whether the source is to be read in ranges. Its first answer has then been dropped. */
  async #turnsToRanges(first: SourceStream, version: RangeVersion, parts: readonly HeldPart[]): Promise<boolean> {
    const isWorthwhile = parts.length > 0 || (first.ranges !== undefined && Date.now() < this.#lastRequestAt())
    if (version.totalBytes < MIN_RANGED_BYTES) return false
    const { meter } = this.#order
    if (!isWorthwhile) {
      if (first.ranges === undefined) meter.gaveNoRanges()
      else if (this.#host.settings.maxConnections === 1) meter.reached(1)
      return false
    }
    const isGiven = first.ranges === 'given' || (await givesRanges(this.#input.url, version, this.#http, this.#order.signal))
    if (isGiven) this.#first.abort()
    else meter.gaveNoRanges()
    return isGiven
  }

  /**
   * The latest time at which a further request may be made, as when a credential expires.
   * With only one connection, or for a new file of the cache, there must be no further request, so this returns -Infinity.
   */
  #lastRequestAt(): number {
    const { url, headers = {}, isForCache, version = '' } = this.#input
    const isNew = isForCache === true && Math.abs(Date.now() - Date.parse(parseValidator(version)?.lastModified ?? '')) < NEW_FILE_MS
    return this.#host.settings.maxConnections === 1 || isNew ? -Infinity : lastRequestAt(url, headers)
  }

  #downloadOfObject(location: string, version: RangeVersion, stream: RemoteObject['stream'], parts: readonly HeldPart[]): DownloadedBytes {
    const { url, headers = {} } = this.#input
    const object = {
      url: () => url,
      headers,
      location,
      version,
      position: 0,
      bytes: version.totalBytes,
      lastRequestAt: this.#lastRequestAt(),
      stream,
    }
    return this.#download(async function* () {
      for await (const step of heldOrMissing(parts, object.bytes)) yield step instanceof Uint8Array ? step : { ...step, object }
    })
  }

  #download(plan: DownloadPlan): DownloadedBytes {
    const { settings } = this.#host
    const options = {
      settings: { ...settings, tls: this.#input.tls, memberSources: this.#input.memberSources },
      retrying: withDefaults(this.#http),
      maxConnections: settings.maxConnections,
      limit: this.#limit,
      onReceived: (bytes: number) => this.#count(bytes),
      onLimit: (isReached: boolean) => this.#order.meter.reached(isReached ? settings.maxConnections : undefined),
      onStream: () => this.#order.meter.gaveNoRanges(),
    }
    return {
      chunks: NO_CHUNKS,
      download: async (target) => {
        const { downloadInRanges } = await import('../../sources/ranges/range-download.ts')
        const signal = AbortSignal.any([target.signal, this.#order.signal])
        await downloadInRanges(plan, options, { ...target, signal })
      },
    }
  }

  /** The input's parts that are in the store, the fullest first. */
  async #heldParts(): Promise<HeldPart[]> {
    const parts: HeldPart[] = []
    for (const id of this.#input.parts ?? []) {
      const stored = this.#host.store().find(id)
      if (stored === undefined) continue
      await stored.recovered()
      if (stored.have.count === 0) continue
      const comes = async (offset: number): Promise<void> => {
        const session = this.#host.bringing(stored)
        if (session === undefined || session.progress().peers === 0) throw fail('content-incomplete', { id, have: offset, total: 'more' })
        await session.arrivals.wait(offset, 1, AbortSignal.timeout(PEERS_MS))
      }
      parts.push({ stored, comes })
    }
    return parts.toSorted((a, b) => b.stored.info().haveBytes - a.stored.info().haveBytes)
  }

  async *#metered(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      this.#count(chunk.length)
      yield chunk
      await this.#limit.taken(chunk.length)
    }
  }

  #count(bytes: number): void {
    this.#host.counts['source.receivedBytes'] += bytes
    if (this.#order.isForImages && this.#input.isForCache !== true) this.#host.counts['source.registryBytes'] += bytes
  }
}

type DownloadedBytes = Required<Pick<IngestStream, 'chunks' | 'download'>>

/** Yields the chunks of a stream, and calls `onOtherVersion` if the stream broke off and resumed under another validator. */
async function* watched(stream: SourceStream, onOtherVersion: () => void): AsyncGenerator<Uint8Array> {
  let { validator } = stream
  for await (const chunk of stream.chunks) {
    if (stream.validator !== validator) onOtherVersion()
    validator = stream.validator
    yield chunk
  }
}
