/**
 * Serves large files through the cluster, as blobs: one node reads the upstream, and all nodes pass the bytes on while they arrive. If the
 * cluster fails, before or in the middle of a body, this node reads the rest from the upstream itself. It does so from the start where the
 * cluster would make the download worse: if the disk has no room for two copies, and for a range that has not arrived.
 *
 * A client may get bytes before their digest is verified, and the hub's client checks only the length. So the digest of such a body is
 * checked here too, before its last piece goes out. In a secured cluster it always is, because a member may have called any bytes verified.
 *
 * Nothing verifies a file without a digest. In a secured cluster its reader is therefore a seed, or else each node itself (blob-calls.ts).
 */
import { hash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { FailureLog } from '../../../system/serving/failure-log.ts'
import { asPolycastError, fail, isPolycastError, type PolycastError } from '../../../system/errors.ts'
import { remember } from '../../../core/lib/remember.ts'
import { withoutTokens } from '../../../core/lib/secrets/token-like.ts'
import { pause, unlessAborted, within } from '../../../system/waiting.ts'
import type { Node } from '../../cluster/node/node.ts'
import { keyOfBytes } from '../contents/blobs/blob-key.ts'
import type { ArrivingBlob, BlobOrder, BlobSource, BlobSupply } from '../contents/blobs/blob-supply.ts'
import { FAR_RANGE_MS, MAX_NEAR_BYTES } from '../contents/blobs/far-range.ts'
import { readDirectly } from '../contents/blobs/passing-blob.ts'
import type { ReadableBlob } from '../contents/blobs/resuming-blob.ts'
import { planAnswer, serveBlob, type BlobAnswer } from '../contents/blobs/serve-blob.ts'
import { readBlobKey } from '../contents/blobs/source-blob-key.ts'
import type { DataPlane } from '../../transfer/data-plane/data-plane.ts'
import { createHttpSource, type HttpSourceOptions } from '../../transfer/sources/http-source.ts'
import { showUrl } from '../../transfer/sources/location.ts'
import { readUpTo } from '../../transfer/sources/read-up-to.ts'
import type { Source } from '../../transfer/sources/source.ts'
import { credentialsOf, forWholeFile, without, type AnswerHeaders } from './cache-headers.ts'
import { mayHaveSecret } from './client-credentials.ts'
import { ClientRoom } from './client-room.ts'
import { DeliveredFiles } from './delivered-files.ts'
import type { Asking, Exchange } from './exchange.ts'
import type { NamedFile } from './file-naming.ts'
import { sendWhole } from './passed-answer.ts'
import type { SeedClient } from './seeds/seed-client.ts'
import { headersAt } from './upstream-client.ts'
import { hasToken } from './upstream.ts'

export interface LargeFilesParts extends Pick<Node, 'clock' | 'log' | 'isSecured'> {
  readonly supply: BlobSupply
  readonly dataPlane: Pick<DataPlane, 'contents' | 'read'>
  /** The settings for reading upstreams. */
  readonly source: HttpSourceOptions
  /** The room on the disk of the store. */
  readonly freeBytes: () => Promise<number>
  readonly seeds: SeedClient
  /** Whether a client runs as root or as the agent's user. */
  readonly isOwnUser: (request: IncomingMessage) => Promise<boolean>
  /** For other users an upstream must prove the digests that it names. A secured cluster locks its blobs, and an insecure one is open. */
  readonly provesDigests: boolean
}

/** The age of an upstream's last answer, and the reason why it gives no new one. */
export interface Staleness {
  readonly ageMs: number
  /** The time in other caches before that, which counts towards `Age` (RFC 9111 §4.2.3). */
  readonly earlierMs?: number
  readonly reason: string
}

/** A file that the upstream has granted to a client. */
export interface LargeFile extends NamedFile {
  /** The upstream's headers for it. */
  readonly headers: AnswerHeaders
  /** Set while the upstream is down. Only the cluster can give the bytes then. */
  readonly stale?: Staleness
  /** Its digest comes from another origin, to which the upstream has redirected. */
  readonly isNamedElsewhere?: boolean
}

type WantedFile = Omit<LargeFile, 'headers'>

const MAX_SPOILT = 1024
const MAX_KEYS = 4096
/** A file that has just changed is read only after this delay, ms. From then on, any further change gives it a different date. */
const SETTLE_MS = 1000
/** The wait for the proof of a file that still arrives, ms. The hub's client gives up after 10 s. */
const PROOF_MS = 3000

export class LargeFiles {
  readonly #parts: LargeFilesParts
  readonly #fallbacks: FailureLog
  readonly #room: ClientRoom
  readonly #delivered: DeliveredFiles
  /**
   * Files for which clients got wrong bytes. A client that resumes would keep those bytes, so it gets the whole file instead of a range.
   */
  readonly #spoilt = new Map<string, true>()
  /** The keys that upstreams have given, by blob and credentials. They open private blobs during an outage. */
  readonly #keys = new Map<string, string>()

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
    const name = showUrl(target.url)
    const start = plan.parts[0]?.first ?? 0
    const wantedBytes = plan.parts.reduce((sum, { first, last }) => sum + last - first + 1, 0)
    const isHeld = (await this.#parts.supply.held(digest)) !== undefined
    const direct = this.directly(exchange, file)
    const readKey = (): Promise<string> => this.#keyOf(exchange, file, left)
    const delivered = isHeld || file.version !== undefined ? undefined : await this.#delivered.open(file, readKey, direct)
    const download = await this.#room.begin(digest, wantedBytes, isHeld || delivered !== undefined)
    const mayStore = download.mayStore || file.stale !== undefined
    if (!mayStore)
      this.notePassed(exchange, { code: 'no-space', message: "the disk has no room for both the agent's copy and the client's" })
    const bypass = (): Promise<ReadableBlob> => Promise.resolve(direct)
    const open =
      start > MAX_NEAR_BYTES && file.stale === undefined
        ? () => this.#openIfBegun(exchange, file)
        : () => this.#openInCluster(exchange, file)
    const onBytes: BlobAnswer['onBytes'] = ({ from, isPassing }, bytes) => {
      download.gave(bytes)
      gave(isPassing === true ? 'passed' : from === 'registry' ? 'upstream' : from === 'disk' ? 'disk' : 'peers', bytes)
    }
    try {
      const { clock, log, isSecured } = this.#parts
      const opened = delivered === undefined && mayStore ? await open() : undefined
      const first = delivered ?? (opened && (await this.#ifGranted(exchange, file, opened, isHeld))) ?? direct
      const isToCheck = file.version === undefined && (first.isVerified !== true || (isSecured && first !== delivered))
      const answer = { name, bypass, onBytes, clock, log, plan, headers: headersOf(file), digest: isToCheck ? digest : undefined }
      await serveBlob(response, first, answer, left)
    } catch (error) {
      if (isPolycastError(error, 'digest-mismatch')) remember(this.#spoilt, digest, true, MAX_SPOILT)
      throw error
    } finally {
      download.end()
    }
  }

  /** At a seed: reads a file for the cluster, and resolves once members can get it. Errors: source-…, digest-mismatch, cancelled. */
  async fetch(asking: Asking, file: NamedFile): Promise<void> {
    if (file.isRecent === true) await pause(this.#parts.clock, SETTLE_MS, asking.left)
    releaseWhenWhole(await this.#open(asking, file, blobSourceOf(asking), asking.left), asking.left)
  }

  /** Whether a seed of a secured cluster has a file without a digest, or reads it. Errors: source-…, cancelled. */
  async isAtSeeds(asking: Asking, file: NamedFile): Promise<boolean> {
    const blob = await this.#openIfFound(asking, file)
    blob?.release()
    return blob !== undefined
  }

  /** Opens the file for reading from the upstream, bypassing the cluster. */
  directly(asking: Asking, file: WantedFile): ReadableBlob {
    const { seeds } = this.#parts
    const direct = readDirectly(this.#sourceOf(asking), file)
    const { stale } = file
    if (stale !== undefined) return { ...direct, read: () => throwDown(asking, stale) }
    return seeds.isNeeded(asking.target) ? { ...direct, read: (...range) => seeds.read(asking, file, ...range) } : direct
  }

  /**
   * Returns the blob if the client may have it. Another user could run an upstream that names the digest of a gated file. So that user gets
   * the blob only if the upstream gives the bytes of its key. An upstream with TLS is the operator's choice, and is believed where that
   * proof cannot be had at once.
   */
  async #ifGranted(exchange: Exchange, file: LargeFile, blob: ArrivingBlob, isHeld: boolean): Promise<ArrivingBlob | undefined> {
    const { provesDigests, isOwnUser, clock } = this.#parts
    const { request, target, left } = exchange
    const isBelieved = target.url.protocol === 'https:' && file.isNamedElsewhere !== true && (!isHeld || file.stale !== undefined)
    if (!provesDigests || file.version !== undefined || isBelieved || (await isOwnUser(request))) return blob
    const read = async (offset: number, length: number): Promise<Uint8Array> =>
      (await readUpTo(blob.read(offset, offset + length, left))).subarray(0, length)
    const keys = Promise.all([this.#keyOf(exchange, file, left), keyOfBytes(read, file.digest, file.totalBytes)])
    // After a failure the upstream gives the file itself.
    const isSame = keys.then(([shown, own]) => shown === own).catch(() => false)
    if (await (isHeld ? isSame : within(clock, PROOF_MS, isSame))) return blob
    releaseWhenWhole(blob, left)
    return undefined
  }

  /** Undefined if the cluster cannot bring the file. Errors: digest-mismatch, source-changed, cancelled. */
  async #openInCluster(exchange: Exchange, file: LargeFile): Promise<ArrivingBlob | undefined> {
    try {
      return await this.#bring(exchange, file)
    } catch (raw) {
      const error = asPolycastError(raw)
      if (exchange.left.aborted || file.stale !== undefined || error.code === 'digest-mismatch' || error.code === 'source-changed')
        throw raw
      this.notePassed(exchange, error)
      return undefined
    }
  }

  /** Opens the file only if the cluster has it or is already reading it. A range far into a file must not start a download of all of it. */
  async #openIfBegun(exchange: Exchange, file: LargeFile): Promise<ArrivingBlob | undefined> {
    const late = new AbortController()
    const signal = AbortSignal.any([exchange.left, late.signal])
    const opening = this.#open(exchange, file, undefined, signal)
    // A failure only means that the upstream has to be asked.
    if (await within(this.#parts.clock, FAR_RANGE_MS, opening).catch(() => undefined)) return opening
    late.abort()
    opening.then((blob) => blob.release()).catch(() => undefined)
    return undefined
  }

  async #bring(asking: Asking, file: WantedFile): Promise<ArrivingBlob> {
    const { seeds, isSecured } = this.#parts
    const { target, left } = asking
    if (file.stale !== undefined) return this.#open(asking, file, undefined, left)
    if (seeds.isNeeded(target)) {
      const found = await this.#openIfFound(asking, file)
      if (found !== undefined) return found
      await seeds.fetch(asking, file, left)
      return this.#open(asking, file, undefined, left)
    }
    if (isSecured && file.version !== undefined && isPublic(asking) && (await this.#parts.supply.held(file.digest)) === undefined)
      await seeds.tryFetch(asking, file)
    return this.#open(asking, file, blobSourceOf(asking), left)
  }

  /** Undefined if the cluster neither has the file nor reads it. */
  #openIfFound(asking: Asking, file: WantedFile): Promise<ArrivingBlob | undefined> {
    return this.#open(asking, file, undefined, asking.left).catch((error: unknown) => {
      if (!isPolycastError(error, 'content-not-found')) throw error
      return undefined
    })
  }

  async #keyOf(asking: Asking, file: WantedFile, signal: AbortSignal): Promise<string> {
    const { digest, totalBytes, stale } = file
    const name = hash('sha256', JSON.stringify([digest, asking.target.url.origin, credentialsOf(sourceHeaders(asking))]))
    if (stale !== undefined) return this.#keys.get(name) ?? throwDown(asking, stale)
    const read = async (offset: number, length: number): Promise<Uint8Array> =>
      (await readUpTo(this.directly(asking, file).read(offset, offset + length, signal))).subarray(0, length)
    const key = await (this.#parts.seeds.isNeeded(asking.target)
      ? keyOfBytes(read, digest, totalBytes)
      : readBlobKey(this.#sourceOf(asking), digest, totalBytes, signal))
    remember(this.#keys, name, key, MAX_KEYS)
    return key
  }

  async #open(exchange: Asking, file: WantedFile, source: BlobSource | undefined, signal: AbortSignal): Promise<ArrivingBlob> {
    const { digest, version, totalBytes } = file
    const { url } = exchange.target
    const order: BlobOrder = {
      digest,
      version,
      isForCache: true,
      size: totalBytes,
      source,
      isPublic: isPublic(exchange),
      key: (reading) => this.#keyOf(exchange, file, reading),
    }
    const blob = await this.#parts.supply.open(order, signal)
    if ((blob.totalBytes ?? totalBytes) === totalBytes) return blob
    blob.release()
    throw fail('source-failed', { url: showUrl(url), reason: `it announces ${totalBytes} bytes for a file of ${blob.totalBytes}` })
  }

  /** Logs that a file bypasses the cluster. */
  notePassed({ target }: Asking, { code, message: reason }: Pick<PolycastError, 'code' | 'message'>): void {
    this.#fallbacks.note(target.upstream.name, { path: withoutTokens(target.url.pathname), code, reason })
  }

  #sourceOf(exchange: Asking): Source {
    return createHttpSource(exchange.target.url, { ...this.#parts.source, headers: sourceHeaders(exchange) })
  }
}

/** Answers a HEAD for the file. */
export function sendHeadOf(exchange: Exchange, file: LargeFile): void {
  sendWhole(exchange, { status: 200, headers: { ...headersOf(file), 'content-length': String(file.totalBytes) } })
}

/** The headers of a 200 for the file, without its length. */
function headersOf({ headers }: LargeFile): AnswerHeaders {
  const kept = without(headers, ['content-length', 'content-range', 'content-encoding', 'content-md5', 'content-digest', 'location'])
  return { 'content-type': 'application/octet-stream', ...kept, 'accept-ranges': 'bytes' }
}

/** The client's headers for reading the whole file. */
export function sourceHeaders({ target, headers }: Asking): Readonly<Record<string, string>> {
  return forWholeFile(headersAt(target.url, target, headers))
}

function blobSourceOf(asking: Asking): BlobSource {
  return { url: asking.target.url.href, headers: sourceHeaders(asking) }
}

/** Whether a request has no secret, in its headers or in its URL. */
function isPublic(asking: Asking): boolean {
  const { url, upstream } = asking.target
  return credentialsOf(sourceHeaders(asking)) === '' && !mayHaveSecret(url) && !hasToken(upstream)
}

function releaseWhenWhole(blob: ArrivingBlob, left: AbortSignal): void {
  // An error is ignored here, because the clients that read the blob get it themselves.
  void unlessAborted(blob.whole, left)
    .catch(() => undefined)
    .finally(() => blob.release())
}

function throwDown({ target }: Asking, { reason }: Staleness): never {
  throw fail('source-failed', { url: showUrl(target.url), reason })
}
