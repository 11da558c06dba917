/**
 * Serves large files through the cluster, as blobs: one node reads the upstream, and all nodes pass the bytes on while they arrive. If the
 * cluster fails, before or in the middle of a body, this node reads the rest from the upstream itself. It does so from the start where the
 * cluster would make the download worse: if the disk has no room for two copies, and for a range that has not arrived.
 *
 * A client may get bytes before their digest is verified, and the hub's client checks only the length. So the digest of such a body is
 * checked here too, before its last piece goes out.
 */
import { FailureLog } from '../../base/serving/failure-log.ts'
import { asPolycastError, fail, isPolycastError, type PolycastError } from '../../base/errors.ts'
import { remember } from '../../base/remember.ts'
import { pause, within } from '../../base/waiting.ts'
import type { Node } from '../../cluster/node/node.ts'
import type { ArrivingBlob, BlobOrder, BlobSource, BlobSupply } from '../contents/blobs/blob-supply.ts'
import { readDirectly } from '../contents/blobs/passing-blob.ts'
import type { ReadableBlob } from '../contents/blobs/resuming-blob.ts'
import { planAnswer, serveBlob } from '../contents/blobs/serve-blob.ts'
import { readBlobKey } from '../contents/blobs/source-blob-key.ts'
import { unsignedUrl } from '../contents/source-key.ts'
import type { DataPlane } from '../../transfer/data-plane/data-plane.ts'
import { createHttpSource, type HttpSourceOptions } from '../../transfer/sources/http-source.ts'
import { showUrl } from '../../transfer/sources/location.ts'
import { readUpTo } from '../../transfer/sources/read-up-to.ts'
import type { Source } from '../../transfer/sources/source.ts'
import { credentialsOf, forWholeFile, without, type AnswerHeaders } from './cache-headers.ts'
import { ClientRoom } from './client-room.ts'
import { DeliveredFiles } from './delivered-files.ts'
import type { Exchange } from './exchange.ts'
import type { NamedFile } from './file-naming.ts'
import { headersAt } from './upstream-client.ts'

export interface LargeFilesParts extends Pick<Node, 'clock' | 'log'> {
  readonly supply: BlobSupply
  readonly dataPlane: Pick<DataPlane, 'contents' | 'read'>
  /** The settings for reading upstreams. */
  readonly source: HttpSourceOptions
  /** The room on the disk of the store. */
  readonly freeBytes: () => Promise<number>
}

/** A file that the upstream has granted to a client. */
export interface LargeFile extends NamedFile {
  /** The upstream's headers for it. */
  readonly headers: AnswerHeaders
}

const MAX_SPOILT = 1024
/** A recent file is read only after this time, ms. From then on every change gives it another date. */
const SETTLE_MS = 1000
/** A file is read from its beginning, so a range that begins later than this starts no reading. */
export const MAX_NEAR_BYTES: number = 512 * 1024
/** The wait for the first byte of such a range, ms. The hub's client gives up after 10 s. */
const FAR_RANGE_MS = 1000

export class LargeFiles {
  readonly #parts: LargeFilesParts
  readonly #fallbacks: FailureLog
  readonly #room: ClientRoom
  readonly #delivered: DeliveredFiles
  /** Files of which clients got wrong bytes. A client would resume after them, so it gets the whole file instead of a range. */
  readonly #spoilt = new Map<string, true>()

  constructor(parts: LargeFilesParts) {
    this.#parts = parts
    this.#room = new ClientRoom(parts.freeBytes)
    this.#delivered = new DeliveredFiles(parts.dataPlane, parts.clock)
    this.#fallbacks = new FailureLog(parts.clock, (upstream, fields) =>
      parts.log.warn({ logCode: 'cache-passed-through', upstream, ...fields }, 'a large file goes to its client without the cluster'),
    )
  }

  /** Answers a GET with the file or its ranges. Errors: source-…, digest-mismatch, cancelled. */
  async serve(exchange: Exchange, file: LargeFile): Promise<void> {
    const { request, response, target, left, gave } = exchange
    const { digest, totalBytes } = file
    const planned = planAnswer(this.#spoilt.has(digest) ? {} : request.headers, file.headers, totalBytes)
    if (planned === undefined) return void response.writeHead(416, { 'content-range': `bytes */${totalBytes}`, 'content-length': 0 }).end()
    const plan = planned.parts.length > 1 ? planned : { ...planned, headers: without(planned.headers, ['content-type']) }
    if (file.isRecent === true) await pause(this.#parts.clock, SETTLE_MS, left)
    await exchange.turn
    const name = showUrl(target.url)
    const start = plan.parts[0]?.first ?? 0
    const wantedBytes = plan.parts.reduce((sum, { first, last }) => sum + last - first + 1, 0)
    const isHeld = (await this.#parts.supply.held(digest)) !== undefined
    const direct = readDirectly(this.#sourceOf(exchange), file)
    const readKey = (): Promise<string> => readBlobKey(this.#sourceOf(exchange), digest, totalBytes, left)
    const delivered = isHeld || file.version !== undefined ? undefined : await this.#delivered.open(file, readKey, direct)
    const download = await this.#room.begin(digest, wantedBytes, isHeld || delivered !== undefined)
    if (!download.mayStore)
      this.#passes(exchange, { code: 'no-space', message: "the disk has no room for both the agent's copy and the client's" })
    let isPassed = false
    const bypass = (): Promise<ReadableBlob> => {
      isPassed = true
      return Promise.resolve(direct)
    }
    const open = start > MAX_NEAR_BYTES ? () => this.#openIfArrived(exchange, file, start) : () => this.#openInCluster(exchange, file)
    const onBytes = (from: ArrivingBlob['from'], bytes: number): void => {
      download.gave(bytes)
      gave(isPassed ? 'passed' : from === 'registry' ? 'upstream' : from === 'disk' ? 'disk' : 'peers', bytes)
    }
    try {
      const first = delivered ?? (download.mayStore ? await open() : undefined) ?? (await bypass())
      const isToCheck = file.version === undefined && first.isVerified !== true
      const answer = { name, bypass, onBytes, log: this.#parts.log, plan, headers: headersOf(file), digest: isToCheck ? digest : undefined }
      await serveBlob(response, first, answer, left)
    } catch (error) {
      if (isPolycastError(error, 'digest-mismatch')) remember(this.#spoilt, digest, true, MAX_SPOILT)
      throw error
    } finally {
      download.end()
    }
  }

  /** Undefined if the cluster cannot bring the file. Errors: digest-mismatch, source-changed, cancelled. */
  async #openInCluster(exchange: Exchange, file: LargeFile): Promise<ArrivingBlob | undefined> {
    try {
      return await this.#open(exchange, file, { url: exchange.target.url.href, headers: sourceHeaders(exchange) }, exchange.left)
    } catch (raw) {
      const error = asPolycastError(raw)
      if (exchange.left.aborted || error.code === 'digest-mismatch' || error.code === 'source-changed') throw raw
      this.#passes(exchange, error)
      return undefined
    }
  }

  /** Undefined unless the cluster brings the byte at `offset` at once. */
  async #openIfArrived(exchange: Exchange, file: LargeFile, offset: number): Promise<ArrivingBlob | undefined> {
    const late = new AbortController()
    const signal = AbortSignal.any([exchange.left, late.signal])
    const opening = this.#open(exchange, file, undefined, signal)
    const arriving = opening.then((blob) => readUpTo(blob.read(offset, offset + 1, signal)))
    // A failure only means that the upstream has to be asked.
    if (await within(this.#parts.clock, FAR_RANGE_MS, arriving).catch(() => undefined)) return opening
    late.abort()
    opening.then((blob) => blob.release()).catch(() => undefined)
    return undefined
  }

  async #open(exchange: Exchange, file: LargeFile, source: BlobSource | undefined, signal: AbortSignal): Promise<ArrivingBlob> {
    const { digest, version, totalBytes } = file
    const { url } = exchange.target
    const order: BlobOrder = {
      digest,
      version,
      isForCache: true,
      size: totalBytes,
      ...(source && { source }),
      isPublic: credentialsOf(sourceHeaders(exchange)) === '' && unsignedUrl(url.href) === url.href,
      key: (reading) => readBlobKey(this.#sourceOf(exchange), digest, totalBytes, reading),
    }
    const blob = await this.#parts.supply.open(order, signal)
    if ((blob.totalBytes ?? totalBytes) === totalBytes) return blob
    blob.release()
    throw fail('source-failed', { url: showUrl(url), reason: `it announces ${totalBytes} bytes for a file of ${blob.totalBytes}` })
  }

  #passes({ target }: Exchange, { code, message: reason }: Pick<PolycastError, 'code' | 'message'>): void {
    this.#fallbacks.note(target.upstream.name, { path: target.url.pathname, code, reason })
  }

  #sourceOf(exchange: Exchange): Source {
    return createHttpSource(exchange.target.url, { ...this.#parts.source, headers: sourceHeaders(exchange) })
  }
}

/** The headers of a 200 for the file, without its length. */
export function headersOf({ headers }: LargeFile): AnswerHeaders {
  const kept = without(headers, ['content-length', 'content-range', 'content-encoding', 'content-md5', 'content-digest', 'location'])
  return { 'content-type': 'application/octet-stream', ...kept, 'accept-ranges': 'bytes' }
}

/** The client's headers for reading the whole file. */
export function sourceHeaders({ target, headers }: Exchange): Readonly<Record<string, string>> {
  return forWholeFile(headersAt(target.url, target, headers))
}
