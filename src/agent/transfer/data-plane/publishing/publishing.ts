/** Publishes a path or a URL. It opens the source, reads it into the store, and reports when the content is whole. */
import { stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { MAX_TOTAL_BYTES } from '../../../../core/content/index.ts'
import { asPolycastError, fail } from '../../../base/errors.ts'
import { rethrow } from '../../../base/errno.ts'
import { FileList } from '../../../../outputs/disk/file-list.ts'
import { nativePath } from '../../../../outputs/native-path.ts'
import { unlessAborted } from '../../../base/waiting.ts'
import { openFileSource } from '../../sources/file-source.ts'
import { DEFAULT_MEDIA_TYPE } from '../../sources/location.ts'
import { headOf } from '../content-heads.ts'
import type { PublishedContent, PublishInput, PublishOptions, Ticket, UrlInput } from '../plane-types.ts'
import { ingest } from './ingest.ts'
import { SourceMeter } from '../meters/source-meter.ts'
import type { OpenedInput } from './opened-input.ts'
import { UrlInputs, type UrlOrder } from './url-inputs.ts'
import type { TransferParts } from '../sessions/fetching.ts'

/** Gives the next piece of a content that the main thread produces; undefined at its end. */
export type NextPiece = () => Promise<Uint8Array | undefined>

/** A content whose source is open and that others may fetch. */
export type BegunContent = Omit<PublishedContent, 'sealed'>

/** How long a reading continues while nobody wants it. The node that ordered it may need time to connect. */
const UNWANTED_MS = 10_000

export class Publishing {
  readonly #host: TransferParts
  readonly #urls: UrlInputs
  /** By the id in the store. */
  readonly #running: Map<string, { readonly abort: AbortController; wantedAt: number }> = new Map()

  constructor(host: TransferParts) {
    this.#host = host
    this.#urls = new UrlInputs({ ...host, settings: host.options.source, bringing: (stored) => host.sessions.bringing(stored) })
  }

  /** Stops the readings that no node has wanted for a while, because a source may be endless. */
  stopUnwanted(isWanted: (id: string) => boolean): void {
    const now = performance.now()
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
   * For `onVerified` and `signAgain` see `UrlInput`.
   */
  async publish(
    input: PublishInput | NextPiece,
    { held, ...options }: PublishOptions & { readonly held?: string },
    onBegun: (content: BegunContent) => void,
    onOtherVersion: () => void = () => undefined,
    onVerified?: UrlInput['onVerified'],
    signAgain?: UrlInput['signAgain'],
  ): Promise<Awaited<PublishedContent['sealed']> | undefined> {
    const abort = new AbortController()
    const meter = new SourceMeter()
    const isForImages = options.isForImages === true
    try {
      const opened = await this.#open('url' in input ? { ...input, signAgain } : input, {
        held,
        isForImages,
        onOtherVersion,
        meter,
        signal: abort.signal,
      })
      return opened && (await this.#read({ ...opened, stream: { ...opened.stream, onVerified } }, { ...options, meter, abort }, onBegun))
    } finally {
      // The source holds files or a connection until it is read, and lanes do not read its stream.
      abort.abort()
    }
  }

  async #read(
    { stream, location, version, onSealed }: OpenedInput,
    { isForImages, name, receivers, meter, abort }: PublishOptions & { meter: SourceMeter; abort: AbortController },
    onBegun: (content: BegunContent) => void,
  ): PublishedContent['sealed'] {
    if ((stream.totalBytes ?? 0) > MAX_TOTAL_BYTES)
      throw fail('source-failed', { url: location, reason: `it has ${stream.totalBytes} bytes, and a content may have ${MAX_TOTAL_BYTES}` })
    const begun = version?.()
    const named = { ...stream, name: name ?? stream.name, isForImages, meter, signal: abort.signal }
    const { session, sealed } = await ingest(named, this.#host.store(), (stored, swarmId) => {
      const giving = this.#host.sessions.open(stored, true, [], { swarmId, receivers })
      this.#host.sessions.meters.readsFrom(giving, meter)
      return giving
    })
    const { stored, swarmId } = session
    this.#running.set(stored.id, { abort, wantedAt: performance.now() })
    const { diskBytes, warnings = [] } = stream
    const ticket: Ticket = { swarmId, trackers: [this.#host.address()], name: named.name, header: headOf(stored.manifest, swarmId)! }
    if (diskBytes !== undefined) ticket.diskBytes = diskBytes
    onBegun({ ticket, warnings, ...(begun === undefined ? {} : { version: begun }) })
    try {
      const end = await sealed
      await onSealed?.(end.contentId)
      const read = version?.()
      return { ...end, ...(read === undefined ? {} : { version: read }) }
    } catch (error) {
      this.#host.log('warn', `publishing ${location} failed`, { logCode: 'publishing-failed', error: asPolycastError(error).message })
      throw error
    } finally {
      this.#running.delete(stored.id)
    }
  }

  async #open(input: PublishInput | NextPiece, order: UrlOrder): Promise<OpenedInput | undefined> {
    if ('url' in input) return this.#urls.open(input, order)
    const { held, signal } = order
    if ('path' in input) return this.#openPath(input, held, signal)
    const chunks = piecesOf(input, signal)
    const stream = { totalBytes: undefined, treeBytes: 0, name: 'stream', mediaType: DEFAULT_MEDIA_TYPE, chunks, isUrgent: true }
    return { stream, location: 'a content that this node produces' }
  }

  /** Undefined where a directory is as it was when it had the version that is held. */
  async #openPath(
    input: Extract<PublishInput, { path: string }>,
    held: string | undefined,
    signal: AbortSignal,
  ): Promise<OpenedInput | undefined> {
    const stats = await stat(nativePath(input.path)).catch(rethrow('read-path', input.path))
    if (stats.isDirectory()) return this.#host.trees.open(input, held, signal)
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
