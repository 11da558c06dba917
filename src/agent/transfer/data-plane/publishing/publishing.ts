/** Publishes a path or a URL. It opens the source, reads it into the store, and reports when the content is whole. */
import { stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { MAX_TOTAL_BYTES } from '../../../../core/content/index.ts'
import { listBytes } from '../../../../system/memory/directory-memory.ts'
import { asPolycastError, fail } from '../../../../system/errors.ts'
import { Reservation } from '../../../../system/memory/reservation.ts'
import { rethrow } from '../../../../system/errno.ts'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import { nativePath } from '../../../../system/files/native-path.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import { openFileSource } from '../../sources/file-source.ts'
import { DEFAULT_MEDIA_TYPE } from '../../sources/location.ts'
import { readingBytes } from '../buffers/memory-needs.ts'
import { headOf } from '../content-heads.ts'
import type { PublishedContent, PublishInput, PublishOptions, Ticket, UrlInput } from '../plane-types.ts'
import { ingest } from './ingest.ts'
import { SourceMeter } from '../meters/source-meter.ts'
import type { OpenedInput } from './opened-input.ts'
import { UrlInputs, type UrlOrder } from './url-inputs.ts'
import type { TransferParts } from '../sessions/fetching.ts'
import type { Session } from '../sessions/session.ts'

/** Gives the next piece of a content that the main thread produces; undefined at its end. */
export type NextPiece = () => Promise<Uint8Array | undefined>

/** A content whose source is open and that others may fetch. */
export type BegunContent = Omit<PublishedContent, 'sealed'>

/** How long a reading continues while nobody wants it. The node that ordered it may need time to connect. */
const UNWANTED_MS = 10_000
/** If the wait for memory took longer than this, a half-written new version may be at the path. It is then read only if it is finished. */
const MAX_UNCHECKED_WAIT_MS = 10_000

/** One attempt to open a source. */
interface Opening extends UrlOrder {
  readonly memory: Reservation
}

export class Publishing {
  readonly #host: TransferParts
  readonly #urls: UrlInputs
  /** The readings that are running, by the id of their content in the store. */
  readonly #running: Map<string, { readonly abort: AbortController; wantedAt: number }> = new Map()

  constructor(host: TransferParts) {
    this.#host = host
    this.#urls = new UrlInputs({ ...host, settings: host.options.source, bringing: (stored) => host.sessions.bringing(stored) })
  }

  /** Stops the readings that no node has wanted for a while, because a source may be endless. */
  stopUnwanted(isWanted: (id: string) => boolean): void {
    const now = this.#host.timeouts.now()
    for (const [id, running] of this.#running) {
      if (isWanted(id)) running.wantedAt = now
      else if (now - running.wantedAt > UNWANTED_MS)
        running.abort.abort(fail('cancelled', { reason: 'nobody waits for the content any more' }))
    }
  }

  stop(): void {
    for (const { abort } of this.#running.values()) abort.abort()
    this.#urls.close()
  }

  /**
   * Calls `onBegun` once others may fetch the content, and resolves when the whole source was read.
   * If the source still has the version `held`, it resolves with undefined and never calls `onBegun`.
   * For `onVerified` and `signAgain` see `UrlInput`. The signal ends only a wait for memory, because others may share a reading.
   */
  async publish(
    input: PublishInput | NextPiece,
    { held, ...options }: PublishOptions & { readonly held?: string },
    onBegun: (content: BegunContent) => void,
    onOtherVersion: () => void = () => undefined,
    onVerified?: UrlInput['onVerified'],
    signAgain?: UrlInput['signAgain'],
    signal?: AbortSignal,
  ): Promise<Awaited<PublishedContent['sealed']> | undefined> {
    const memory = new Reservation(this.#host.budget, options.priority)
    const orderedAt = Date.now()
    let session: Session | undefined
    const priority: UrlOrder['priority'] = () => session?.priority ?? this.#host.options.priority
    const attempt = async (): Promise<Awaited<PublishedContent['sealed']> | undefined> => {
      const [abort, meter] = [new AbortController(), new SourceMeter()]
      const opening = { held, isForImages: options.isForImages === true, priority, onOtherVersion, meter, memory, signal: abort.signal }
      const isLate = 'path' in input && memory.waitedMs > MAX_UNCHECKED_WAIT_MS
      try {
        const opened = await this.#open('url' in input ? { ...input, signAgain } : isLate ? { orderedAt, ...input } : input, opening)
        if (opened === undefined) return undefined
        return await this.#read({ ...opened, stream: { ...opened.stream, onVerified } }, { ...options, meter, abort }, (begun, giving) => {
          session = giving
          onBegun(begun)
        })
      } finally {
        // A source holds files or a connection until its stream is read. Lanes bypass the stream, so only the abort releases them.
        abort.abort()
      }
    }
    try {
      return await memory.run(attempt, signal)
    } finally {
      void Promise.resolve(session?.readAhead.drain()).then(() => memory.release())
    }
  }

  async #read(
    { stream, location, version, onSealed }: OpenedInput,
    { isForImages, name, sentFrom, receivers, meter, abort }: PublishOptions & { meter: SourceMeter; abort: AbortController },
    onBegun: (content: BegunContent, session: Session) => void,
  ): PublishedContent['sealed'] {
    if ((stream.totalBytes ?? 0) > MAX_TOTAL_BYTES)
      throw fail('source-failed', { url: location, reason: `it has ${stream.totalBytes} bytes, and a content may have ${MAX_TOTAL_BYTES}` })
    const begun = version?.()
    const named = { ...stream, name: name ?? stream.name, isForImages, sentFrom, meter, signal: abort.signal }
    const { session, sealed } = await ingest(named, this.#host.store(), (stored, swarmId) => {
      const giving = this.#host.sessions.open(stored, true, [], { swarmId, receivers })
      this.#host.sessions.meters.readsFrom(giving, meter)
      return giving
    })
    const { stored, swarmId } = session
    this.#running.set(stored.id, { abort, wantedAt: this.#host.timeouts.now() })
    const { diskBytes, warnings = [] } = stream
    const ticket: Ticket = { swarmId, trackers: [this.#host.address()], name: named.name, header: headOf(stored.manifest, swarmId)! }
    if (diskBytes !== undefined) ticket.diskBytes = diskBytes
    onBegun({ ticket, warnings, version: begun }, session)
    try {
      const end = await sealed
      await onSealed?.(end.contentId)
      const read = version?.()
      return { ...end, version: read }
    } catch (error) {
      this.#host.log('warn', `publishing ${location} failed`, { logCode: 'publishing-failed', error: asPolycastError(error).message })
      throw error
    } finally {
      this.#running.delete(stored.id)
    }
  }

  async #open(input: PublishInput | NextPiece, opening: Opening): Promise<OpenedInput | undefined> {
    if ('url' in input) return this.#openUrl(input, opening)
    if ('path' in input) return this.#openPath(input, opening)
    // The producer has reserved the memory, and must not wait for more.
    const chunks = piecesOf(input, opening.signal)
    const stream = { totalBytes: undefined, treeBytes: 0, name: 'stream', mediaType: DEFAULT_MEDIA_TYPE, chunks, isUrgent: true }
    return { stream, location: 'a content that this node produces' }
  }

  /**
   * If an open source has to wait for memory, it is opened again afterwards, because its server would not wait.
   * But some URLs work only once. So the memory is reserved before the URL is opened, unless the URL is known to work again.
   */
  async #openUrl(input: UrlInput, opening: Opening): Promise<OpenedInput | undefined> {
    const { held, memory } = opening
    const { threads } = this.#host.options
    const worksAgain = input.isReusable === true || (held ?? input.digest ?? input.version ?? input.listing) !== undefined
    if (!worksAgain || input.bytes !== undefined) await memory.need(readingBytes(input.bytes ?? Infinity, threads))
    const opened = await this.#urls.open(input, opening)
    const lists = listBytes(input.listing?.files.length ?? 0)
    if (opened !== undefined) await memory.needOnly(lists + readingBytes(opened.stream.totalBytes ?? Infinity, threads))
    return opened
  }

  /** Opens a file or directory. Returns undefined for a directory that still has the version `held`. */
  async #openPath(input: Extract<PublishInput, { path: string }>, { held, memory, signal }: Opening): Promise<OpenedInput | undefined> {
    const stats = await stat(nativePath(input.path)).catch(rethrow('read-path', input.path))
    if (stats.isDirectory()) return this.#host.trees.open(input, held, memory, signal)
    await memory.need(readingBytes(stats.size, this.#host.options.threads))
    const { files, ...file } = await openFileSource(input.path, signal)
    const diskBytes = stats.blocks * 512 < stats.size ? stats.blocks * 512 : undefined
    const origin = { path: input.path, isKept: input.isKept === true, files: FileList.of(files), marks: files.map(({ marks }) => marks) }
    if (input.orderedAt !== undefined) await this.#host.trees.requireFinished(origin.files, input.orderedAt, signal)
    return { stream: { ...file, treeBytes: 0, diskBytes, origin }, location: resolve(input.path) }
  }
}

async function* piecesOf(next: NextPiece, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
  for (let piece; (piece = await unlessAborted(next(), signal)) !== undefined;) yield piece
}
