/** The receiver's side of the calls about pulls. It passes them to the deliveries, and runs the fetch that those ask for. */
import { fail, serialiseError } from '../../../../system/errors.ts'
import { remember } from '../../../../core/lib/remember.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import type { Caller } from '../../../transfer/data-plane/data-plane.ts'
import type { Deliveries } from '../../../deliveries/orders/deliveries.ts'
import { NO_TICKET, type CancelResult } from '../../../deliveries/orders/delivery-messages.ts'
import type { Receipt } from '../../../deliveries/orders/delivery-info.ts'
import { pinnedName, type OrderedImage, type ReceivedPull } from '../../../deliveries/orders/image-kind.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { ImageDownload, type ImageDownloadParts } from './image-download.ts'
import { IMAGES_STANDING, type BringParams, type OfferedMetadata, type LeaveParams, type Standing } from './preheat-messages.ts'

interface Parts extends ImageDownloadParts, Pick<Node, 'calls'> {
  readonly deliveries: Deliveries
}

/** The most offers whose manifests and keys wait for the start of their fetch. */
const MAX_WAITING = 64
const TELL_TIMEOUT_MS = 20_000

export class PullReception {
  readonly #parts: Parts
  readonly #running: Map<string, ImageDownload> = new Map()
  /**
   * The metadata of offers whose fetch has not begun, by the caller's name and the pull's id. Manifests and keys are never written to the
   * ledger.
   */
  readonly #waiting: Map<string, OfferedMetadata> = new Map()
  #isClosed = false

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Answers `images.bring`. Errors: as `Inbounds.offer`. */
  async offered(params: BringParams, from: Caller): Promise<Standing> {
    const { id, lead, attempt = 0, remainingMs, priority, signed, progressMs, ...rest } = params
    const { manifests: _manifests, keys: _keys, login: _login, route: _route, inline: _inline, hasLogin: _hasLogin, ...image } = rest
    const terms = { image, ticket: NO_TICKET, name: pinnedName(image), dest: '', createDirectories: false, progressMs }
    const offer = { id, attempt, ...terms, lead, priority, signed }
    const key = `${from.name} ${id}`
    remember(this.#waiting, key, params, MAX_WAITING)
    const answer = await this.#parts.deliveries.inbounds
      .offer(remainingMs === undefined ? offer : { ...offer, remainingMs }, from)
      .catch((error: unknown) => {
        this.#waiting.delete(key)
        throw error
      })
    const download = this.#running.get(id)
    if (answer.state === 'running' && download === undefined) return { haveBytes: 0, totalBytes: 0, lacks: [] }
    this.#waiting.delete(key)
    if (answer.state === 'ended') return endedWith(answer.receipt)
    if (answer.state === 'unknown' || download === undefined) throw fail('delivery-not-found', { id })
    download.give(params)
    return download.standing()
  }

  /** Answers `images.leave`. */
  cancelled({ id, lead, error }: LeaveParams, from: Caller): Promise<CancelResult> {
    const why = error ?? serialiseError(fail('cancelled', { reason: 'its order was ended' }))
    return this.#parts.deliveries.inbounds.cancel({ id, error: why, lead }, from)
  }

  /** See `ImageKind`. It reports its progress from time to time, and at once when it lacks something. */
  async fetch(pull: ReceivedPull): Promise<void> {
    const { calls, clock, log } = this.#parts
    const { id, signal } = pull
    this.#refuseIfHidden(pull.image)
    let told = ''
    const tell = async (): Promise<void> => {
      const standing = await download.standing()
      // The report is repeated after each offer, because the offer may come from a new coordinator that has heard nothing yet.
      const news = JSON.stringify([download.offers, standing])
      if (news === told) return
      await calls.call(pull.coordinator(), IMAGES_STANDING, { id, standing }, { timeoutMs: TELL_TIMEOUT_MS, signal })
      told = news
    }
    const tellNow = (): void =>
      void tell().catch((error: unknown) => log.debug({ delivery: id, reason: String(error) }, 'the coordinator was not told the progress'))
    const tellAgain = (): void => {
      tellNow()
      cancelTimer = clock.schedule(pull.progressMs, tellAgain)
    }
    let cancelTimer = clock.schedule(pull.progressMs, tellAgain)
    const download = new ImageDownload(this.#parts, pull, tellNow)
    const key = `${pull.coordinator().name} ${id}`
    download.give(this.#waiting.get(key) ?? { manifests: [] })
    this.#waiting.delete(key)
    this.#running.set(id, download)
    try {
      // Images close before deliveries do. A failure after that must not become a receipt, because the next process resumes the pull.
      const brought = download.run().catch((error: unknown) => (this.#isClosed ? new Promise(() => undefined) : Promise.reject(error)))
      await unlessAborted(brought, signal)
      // An image of this name may have been sent meanwhile.
      this.#refuseIfHidden(pull.image)
    } finally {
      cancelTimer()
      if (this.#running.get(id) === download) this.#running.delete(id)
    }
  }

  close(): void {
    this.#isClosed = true
  }

  /** A pull does not replace a sent image, because no registry could give that again. Errors: image-hidden. */
  #refuseIfHidden({ repository: { host, name }, tag, digest }: OrderedImage): void {
    if (this.#parts.book.known.hiderOf({ repository: `${host}/${name}`, tag, digest }) !== undefined)
      throw fail('image-hidden', { name: `${host}/${name}:${tag}` })
  }
}

export function endedWith(receipt: Receipt): Standing {
  return { haveBytes: receipt.receivedBytes + receipt.reusedBytes, totalBytes: receipt.totalBytes, lacks: [], receipt }
}
