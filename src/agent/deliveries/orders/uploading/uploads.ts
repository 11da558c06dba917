/**
 * Takes contents from clients that have no agent (docs/specs/19-uploads.md). It checks an upload against the order that will follow and
 * against this node's limits, and ends uploads whose clients have gone. upload-intake.ts in the data plane handles the bytes.
 */
import { randomBytes } from 'node:crypto'
import { basename } from 'node:path'
import { HASH_BYTES } from '../../../../core/content/primitives.ts'
import { formatBytes } from '../../../../core/lib/quantities.ts'
import { asPolycastError, fail, isPolycastError } from '../../../../system/errors.ts'
import { processBudget } from '../../../../system/memory/memory-budget.ts'
import { Reservation } from '../../../../system/memory/reservation.ts'
import { refuseSecretSources } from '../../../credentials/keys/own-secrets.ts'
import type { Remote } from '../../../../system/threads/thread-port.ts'
import { onAbort, within } from '../../../../system/waiting.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { holderOf, isLimited } from '../../../security/access/token-limits.ts'
import type { Contents } from '../../contents/contents.ts'
import type { UploadIntake } from '../../../transfer/data-plane/uploads/upload-intake.ts'
import { MAX_WINDOW_BYTES, maxManifestBytes } from '../../../transfer/data-plane/uploads/upload-plan.ts'
import type { ChunkRun, UploadPlan } from '../../../transfer/data-plane/uploads/upload-plan.ts'
import type { Deliveries } from '../deliveries.ts'
import { placeOf } from '../receiving/destination.ts'
import { choiceOf } from '../sending/order-choice.ts'
import { UnfinishedUploads } from './unfinished-uploads.ts'
import { gather } from './upload-gathering.ts'
import type { PathQuestion, UploadInfo, UploadRequest } from './upload-info.ts'
import { noteRights, rightsOfMode } from '../../contents/source-rights.ts'
import { nativePath } from '../../../../system/files/native-path.ts'
import { pooled } from '../../../../system/mounts/pool-calls.ts'
import { sentMode } from '../../../transfer/sources/sent-mode.ts'

export interface UploadSettings {
  /** 0 refuses all uploads. */
  readonly uploadLimitBytes: number
  readonly uploadKeepMs: number
  readonly maxDirectoryFiles: number
}

export interface UploadParts extends Pick<Node, 'dataDirectory' | 'dataPlane' | 'calls' | 'clock' | 'log' | 'closing' | 'isSecured'> {
  readonly intake: Pick<Remote<UploadIntake>, 'call'>
  readonly contents: Contents
  readonly deliveries: Pick<Deliveries, 'orders' | 'cluster'>
  readonly destRoots: readonly string[]
  readonly settings: () => UploadSettings
}

/** The body of a request, which is read only after the request was checked. */
export interface UploadBody {
  readonly bytes: number
  read(): Promise<Uint8Array>
}

interface Upload extends Pick<UploadRequest, 'totalBytes'> {
  readonly id: string
  readonly owner: string | undefined
  readonly signer: OrderSigner | undefined
  /** Set for a limited token, whose plan holds only chunks that it has brought. */
  readonly holder: string | undefined
  readonly place: { readonly selector: string; readonly dest: string; readonly name: string }
  readonly ended: AbortController
  /** Requests that are being answered. */
  requests: number
  endIdleTimer: () => void
  /** Set with the first manifest. It resolves with the content id. */
  opening?: Promise<string>
  contentId?: string
  planning?: Promise<UploadPlan>
  isFinished?: true
}

/** Open uploads, of all clients and of one token. Further ones are refused with `overloaded`, and their clients wait. */
const MAX_UPLOADS = 64
const MAX_UPLOADS_OF_TOKEN = 32
/** The most bytes of request bodies in memory at one time. A single body may exceed this. */
const MAX_BODY_BYTES = 128 * 1024 * 1024
/** An upload without a request for this long ends, and its chunks stay. A finished one is kept this long for its order. */
const IDLE_MS = 60_000
/** A request waits at most this long for a plan, because proxies close silent connections. */
const POLL_MS = 10_000

export class Uploads {
  readonly #parts: UploadParts
  readonly #open = new Map<string, Upload>()
  readonly #unfinished: UnfinishedUploads
  #bodyBytes = 0

  constructor(parts: UploadParts) {
    this.#parts = parts
    this.#unfinished = new UnfinishedUploads({ ...parts, keepMs: () => parts.settings().uploadKeepMs })
    onAbort(parts.closing, () => {
      for (const { ended } of this.#open.values()) ended.abort()
    })
  }

  /** Errors: upload-too-large, too-many-files, dest-outside-root, overloaded, and those of `Orders.check`. */
  async begin({ order, totalBytes, isTree, files }: UploadRequest, signer: OrderSigner | undefined): Promise<UploadInfo> {
    const { settings, calls, deliveries, destRoots } = this.#parts
    const { uploadLimitBytes, maxDirectoryFiles } = settings()
    const { source: path, selector, dest = '', name = basename(path) } = order
    if (totalBytes > uploadLimitBytes || uploadLimitBytes === 0)
      throw fail('upload-too-large', { path, size: formatBytes(totalBytes), node: calls.selfName, limit: formatBytes(uploadLimitBytes) })
    if (files > maxDirectoryFiles) throw fail('too-many-files', { path, limit: maxDirectoryFiles })
    await deliveries.orders.check({ ...order, here: order.here ?? true }, isTree, signer)
    // Relative paths are taken below this node's first root. Receivers check again.
    if (signer?.identity.destinations !== undefined) placeOf(destRoots, { dest, name }, signer.identity.destinations, signer.identity.name)
    const owner = ownerOf(signer)
    const owned = owner === undefined ? 0 : [...this.#open.values()].filter((other) => other.owner === owner).length
    if (this.#open.size >= MAX_UPLOADS || owned >= MAX_UPLOADS_OF_TOKEN)
      throw fail('overloaded', { reason: `${this.#open.size} uploads are open` })
    const id = randomBytes(16).toString('hex')
    const idle = { requests: 0, endIdleTimer: () => undefined }
    const holder = signer !== undefined && isLimited(signer.identity) ? holderOf(signer.identity) : undefined
    const upload: Upload = { id, owner, signer, holder, place: { selector, dest, name }, totalBytes, ended: new AbortController(), ...idle }
    this.#open.set(id, upload)
    this.#awaitRequest(upload)
    return { id, node: calls.selfName }
  }

  /**
   * Takes the manifest, and begins to gather chunks. A second one is ignored. `brought` has the contents of a limited token.
   * Errors: those of `show`, bad-request, overloaded.
   */
  setManifest(id: string, signer: OrderSigner | undefined, body: UploadBody, brought: Iterable<string> = []): Promise<UploadInfo> {
    return this.#serve(id, signer, async (upload) => {
      await this.#withBody(
        body,
        maxManifestBytes(upload.totalBytes),
        (bytes) => (upload.opening ??= this.#openContent(upload, bytes, brought)),
      )
      return this.#infoOf(upload)
    })
  }

  /** Waits some seconds for the plan. Errors: upload-not-found, quota-exceeded, no-space. */
  show(id: string, signer: OrderSigner | undefined): Promise<UploadInfo> {
    return this.#serve(id, signer, (upload) => this.#infoOf(upload))
  }

  /** Takes a window of chunks. Errors: upload-not-found, overloaded, and those of `UploadIntake.take`. */
  take(id: string, signer: OrderSigner | undefined, window: ChunkRun, body: UploadBody): Promise<void> {
    const take = (bytes: Uint8Array): Promise<void> => this.#parts.intake.call('take', id, window, bytes)
    return this.#serve(id, signer, async ({ holder, contentId }) => {
      await this.#withBody(body, MAX_WINDOW_BYTES + HASH_BYTES, take)
      if (holder !== undefined) await this.#unfinished.note(contentId!, { holder, run: window })
    })
  }

  /** Returns the content id once the client has shown all bytes. It may be repeated. Errors: those of `UploadIntake.finish`. */
  finish(id: string, signer: OrderSigner | undefined): Promise<string> {
    return this.#serve(id, signer, async (upload) => {
      const { contentId } = upload
      if (contentId === undefined) throw fail('bad-request', { reason: 'the upload has no manifest yet' })
      await this.#parts.intake.call('finish', id)
      upload.isFinished = true
      this.#parts.contents.publisher.keepForOrder(contentId, IDLE_MS)
      await this.#unfinished.drop(contentId)
      return contentId
    })
  }

  /** Ends an upload. Its chunks stay, so that a later one can resume. Errors: upload-not-found. */
  end(id: string, signer: OrderSigner | undefined): Promise<void> {
    return this.#end(this.#find(id, signer))
  }

  /** Reads a path of this machine as a delivery would, and returns its content id. Errors: path-…, usage, rules-unusable, source-empty. */
  async contentOfPath(question: PathQuestion, isTree: boolean): Promise<string> {
    const { contents, dataDirectory, isSecured } = this.#parts
    const { path } = question
    if (isSecured) await refuseSecretSources(dataDirectory, path, question)
    const choice = await choiceOf(
      { ...question, allow: ['exclusion-misread'] },
      { kind: 'path', path },
      isTree,
      isSecured ? dataDirectory : undefined,
    )
    const { ticket, known, sealed } = await contents.publisher.path(path, { choice, allow: ['source-open', 'source-incomplete'] })
    const { contentId } = await sealed.finally(contents.publisher.want(ticket.swarmId))
    const found = await pooled.stat(nativePath(path)).catch(() => undefined)
    noteRights(contents.known, contentId, found && rightsOfMode(sentMode(path, isTree ? 'directory' : 'file', found.mode)))
    if (known === undefined && isSecured) await contents.urlResolver.keepPrivate(contentId)
    return contentId
  }

  async #openContent(upload: Upload, manifest: Uint8Array, brought: Iterable<string>): Promise<string> {
    const { intake, contents, deliveries, isSecured } = this.#parts
    const { id, signer, holder, place, totalBytes, ended } = upload
    const { contentId, isComplete } = await intake
      .call('open', id, manifest, place.name, totalBytes)
      .finally(() => ended.signal.aborted && intake.call('close', id))
    upload.contentId = contentId
    if (!isComplete) await this.#unfinished.note(contentId)
    // An upload's chunks may come from private contents, so no member may fetch it before a delivery names that member.
    if (!isComplete && isSecured) await contents.urlResolver.keepPrivate(contentId)
    const own = holder === undefined ? undefined : new Set(brought)
    const plan = async (): Promise<UploadPlan> =>
      intake.call('plan', id, own && { contentIds: [...own], runs: await this.#unfinished.shownBy(holder!, contentId) })
    const gathered = { ...place, contentId, totalBytes, signer, own, reuse: () => intake.call('reuse', id) }
    upload.planning = gather({ ...this.#parts, cluster: deliveries.cluster }, gathered, ended.signal).then(plan)
    upload.planning.catch(() => undefined) // The client's next request gets the error.
    return contentId
  }

  async #infoOf({ id, contentId, planning }: Upload): Promise<UploadInfo> {
    const { clock, calls, closing } = this.#parts
    const plan = planning && (await within(clock, POLL_MS, planning, closing))
    if (closing.aborted) throw fail('shutting-down', {})
    return { id, node: calls.selfName, contentId, plan }
  }

  /** Answers one request. An upload for which there is no room ends, and gives its room back. */
  async #serve<T>(id: string, signer: OrderSigner | undefined, answer: (upload: Upload) => Promise<T>): Promise<T> {
    const upload = this.#find(id, signer)
    upload.requests++
    upload.endIdleTimer()
    try {
      return await answer(upload)
    } catch (error) {
      if (isPolycastError(error, 'no-space') || isPolycastError(error, 'quota-exceeded')) await this.#end(upload, { isDropped: true })
      throw error
    } finally {
      if (--upload.requests === 0 && !upload.ended.signal.aborted) this.#awaitRequest(upload)
    }
  }

  async #withBody<T>(body: UploadBody, maxBytes: number, use: (bytes: Uint8Array) => Promise<T>): Promise<T> {
    if (body.bytes > maxBytes) throw fail('bad-request', { reason: `its body is longer than ${maxBytes} bytes` })
    if (this.#bodyBytes > 0 && this.#bodyBytes + body.bytes > MAX_BODY_BYTES)
      throw fail('overloaded', { reason: `it is reading ${formatBytes(this.#bodyBytes)} of uploads` })
    this.#bodyBytes += body.bytes
    const memory = new Reservation(processBudget)
    try {
      // A body needs twice its size, because its pieces are joined into a copy.
      await memory.need(2 * body.bytes)
      return await use(await body.read())
    } finally {
      memory.release()
      this.#bodyBytes -= body.bytes
    }
  }

  #find(id: string, signer: OrderSigner | undefined): Upload {
    const upload = this.#open.get(id)
    if (upload === undefined || upload.owner !== ownerOf(signer)) throw fail('upload-not-found', { id: id.slice(0, 64) })
    return upload
  }

  #awaitRequest(upload: Upload): void {
    upload.endIdleTimer = this.#parts.clock.schedule(IDLE_MS, () => void this.#end(upload))
  }

  /** Never rejects. */
  async #end({ id, ended, endIdleTimer, contentId, holder, isFinished }: Upload, { isDropped = false } = {}): Promise<void> {
    const { intake, log, dataPlane } = this.#parts
    if (!this.#open.delete(id)) return
    ended.abort()
    endIdleTimer()
    try {
      await intake.call('close', id)
      if (contentId === undefined) return
      // A limited token resumes in the same way where somebody else's copy is whole, so it does not learn of that copy.
      const isResumable = holder !== undefined && isFinished !== true
      const isKept = !isDropped && (isResumable || (await dataPlane.content(contentId))?.state === 'partial')
      await (isKept ? this.#unfinished.note(contentId) : this.#unfinished.drop(contentId))
    } catch (error) {
      log.debug({ content: contentId, reason: asPolycastError(error).message }, 'the chunks of an upload stay until they expire')
    }
  }
}

function ownerOf(signer: OrderSigner | undefined): string | undefined {
  return signer?.certificate.fingerprint256
}
