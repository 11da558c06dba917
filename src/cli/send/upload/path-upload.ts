/** Uploads the path of a `send` to the agent, and turns its order into one for the uploaded content (docs/specs/19-uploads.md). */
import { basename } from 'node:path'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import type { UploadInfo, UploadRequest } from '../../../agent/deliveries/orders/uploading/upload-info.ts'
import type { UploadSource } from '../../../agent/transfer/data-plane/uploads/upload-source.ts'
import { toHex } from '../../../core/lib/bytes.ts'
import type { Context } from '../../client/context.ts'
import { Failure, failure } from '../../client/failure.ts'
import { compressedText, formatBytes, formatDuration, printable } from '../../terminal/formatting.ts'
import { bar, percent } from '../../terminal/live-lines.ts'
import { openLocal } from './local-source.ts'
import { UploadRequests } from './upload-requests.ts'
import { WindowSender } from './window-sender.ts'

/** The result of an upload, which `--json` prints as its first line. */
export interface UploadedEvent {
  readonly event: 'uploaded'
  readonly node: string
  readonly contentId: string
  readonly totalBytes: number
  readonly uploadedBytes: number
  /** The size of `uploadedBytes` after compression. Absent if nothing was compressed. */
  readonly wireBytes?: number
  readonly durationMs: number
}

/** After these errors a new upload resumes with the chunks that the agent has. */
const LOST: ReadonlySet<string> = new Set(['upload-not-found', 'content-not-found', 'content-incomplete'])
/** The limit on consecutive upload attempts that make no progress. */
const MAX_FRUITLESS = 5
const PARTING_MS = 2000
/** The delivery gets at least this much time after an upload that has nearly used up the timeout. */
const MIN_LEFT_MS = 1000
/** The longest delay of a timer. With a longer delay, Node fires the timer at once. */
const MAX_TIMER_MS = 2 ** 31 - 1

/**
 * Uploads the source, and returns the order to give next, with the time that is left of its timeout.
 * Errors: those of reading the path and of the routes of uploads, upload-timeout.
 */
export async function upload(context: Context, order: SendOrder): Promise<{ order: SendOrder; result: UploadedEvent }> {
  const { source, rules } = await openLocal(context, order)
  for (const warning of source.warnings) context.note(`polycast: ${printable(warning)}\n`)
  const { timeoutMs = 0 } = order
  // The agent could not take the name from a path of Windows.
  const name = order.name ?? basename(source.path)
  const result = await inTime(context, timeoutMs, new Uploader(context, source, { ...order, name })).finally(() => context.live.clear())
  const { node, contentId, totalBytes, uploadedBytes, durationMs } = result
  const amount = `${formatBytes(uploadedBytes)} of ${formatBytes(totalBytes)}${compressedText(uploadedBytes, result.wireBytes)} in ${formatDuration(durationMs)}`
  const rest = uploadedBytes < totalBytes ? '; the cluster had the rest' : ''
  context.note(`polycast: uploaded ${printable(source.path)} from this machine to ${printable(node)}: ${amount}${rest}\n`)
  const named = { source: contentId, name, uploaded: source.attributes }
  const left = timeoutMs === 0 ? {} : { timeoutMs: Math.max(MIN_LEFT_MS, timeoutMs - durationMs) }
  return { order: { ...order, ...named, ...left, ...(rules.length === 0 ? {} : { exclude: rules }) }, result }
}

/** Runs the upload, and ends it after `timeoutMs`; 0 is no limit. */
async function inTime(context: Context, timeoutMs: number, uploader: Uploader): Promise<UploadedEvent> {
  let isLate = false
  const giveUp = (): void => {
    isLate = true
    context.interrupt()
  }
  const timer = timeoutMs === 0 || timeoutMs > MAX_TIMER_MS ? undefined : setTimeout(giveUp, timeoutMs)
  const outcome = uploader.run()
  await outcome.catch(() => undefined) // It is returned below, unless the timeout caused the error.
  clearTimeout(timer)
  if (isLate) throw await failure('upload-timeout', { timeoutMs })
  return outcome
}

class Uploader {
  readonly #context: Context
  readonly #source: UploadSource
  readonly #announcement: UploadRequest
  readonly #requests: UploadRequests
  #uploadedBytes = 0
  #wireBytes = 0

  constructor(context: Context, source: UploadSource, order: SendOrder) {
    this.#context = context
    this.#source = source
    this.#announcement = { order, totalBytes: source.totalBytes, isTree: source.isTree, files: source.countFiles() }
    this.#requests = new UploadRequests(context)
  }

  async run(): Promise<UploadedEvent> {
    const begunAt = performance.now()
    for (let fruitless = 1; ; fruitless++) {
      const { id, node } = await this.#begin()
      const before = this.#uploadedBytes
      try {
        const contentId = await this.#bring(id)
        const durationMs = Math.round(performance.now() - begunAt)
        const sizes = { totalBytes: this.#source.totalBytes, uploadedBytes: this.#uploadedBytes }
        const wire = this.#wireBytes < this.#uploadedBytes ? { wireBytes: this.#wireBytes } : {}
        return { event: 'uploaded', node, contentId, ...sizes, ...wire, durationMs }
      } catch (error) {
        if (this.#uploadedBytes > before) fruitless = 0
        if (!(error instanceof Failure) || !LOST.has(error.body.code) || fruitless === MAX_FRUITLESS) throw error
      } finally {
        // If this request fails, the agent ends the upload by itself after a minute.
        const request = { path: { id }, isFrequent: true, signal: AbortSignal.timeout(PARTING_MS) }
        await this.#context.api.json('DELETE /v1/uploads/{id}', request).catch(() => undefined)
      }
    }
  }

  #begin(): Promise<UploadInfo> {
    return this.#requests.ask('POST /v1/uploads', { body: this.#announcement })
  }

  /** Returns the content id. */
  async #bring(id: string): Promise<string> {
    const [{ encodeManifest }, { UploadWindows }, { discard }] = await Promise.all([
      import('../../../agent/transfer/data-plane/uploads/upload-format.ts'),
      import('../../../agent/transfer/data-plane/uploads/upload-windows.ts'),
      import('../../../agent/transfer/data-plane/buffers/discard.ts'),
    ])
    const [requests, source] = [this.#requests, this.#source]
    const manifest = await source.manifest((readBytes) => this.#draw('reading', readBytes))
    let { plan } = await requests.ask('PUT /v1/uploads/{id}/manifest', { path: { id }, bytes: encodeManifest(manifest) })
    while (plan === undefined) {
      this.#context.live.draw(() => ['the agent is gathering the chunks that the cluster has'])
      ;({ plan } = await requests.ask('GET /v1/uploads/{id}', { path: { id } }))
    }
    let doneBytes = 0
    const onTaken = (sentBytes: number, wireBytes: number, bytes: number): void => {
      this.#uploadedBytes += sentBytes
      this.#wireBytes += wireBytes
      this.#draw('uploading', (doneBytes += bytes))
    }
    const windows = new UploadWindows(manifest, plan)
    const mayCompress = this.#announcement.order.compress !== false
    await new WindowSender({ requests, source, windows, id, onTaken, mayCompress, discard }).run(this.#context.interrupted)
    source.requireUnchanged()
    await requests.ask('POST /v1/uploads/{id}/finish', { path: { id } })
    return toHex(manifest.swarmId)
  }

  #draw(doing: string, bytes: number): void {
    const { totalBytes } = this.#source
    this.#context.live.draw(() => [`${doing}  ${bar(bytes, totalBytes)} ${percent(bytes, totalBytes)}  ${formatBytes(bytes)}`])
  }
}
