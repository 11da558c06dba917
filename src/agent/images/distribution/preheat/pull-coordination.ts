/**
 * The coordinator's side of the calls about pulls. It adds manifests and keys to the offers, and supplies the parts of a private image that
 * receivers lack. That needs the login, which is only in the memory of the node that took the order. docs/specs/12-images.md §5.
 */
import { fail } from '../../../../system/errors.ts'
import type { Callee } from '../../../cluster/calls/member-calls.ts'
import type { CallOptions } from '../../../transfer/data-plane/data-plane.ts'
import type { Deliveries } from '../../../deliveries/orders/deliveries.ts'
import type { OfferParams, ReceiverStateResult } from '../../../deliveries/orders/delivery-messages.ts'
import type { OrderedImage } from '../../../deliveries/orders/image-kind.ts'
import type { SentDelivery } from '../../../deliveries/orders/sending/sent-delivery.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { ImageProvider, type Provided } from './image-provider.ts'
import type { ListedBlobParts } from './listed-blob.ts'
import { IMAGES_BRING, type Standing, type StandingParams } from './preheat-messages.ts'

export interface PullCoordinationParts extends ListedBlobParts, Pick<Node, 'calls' | 'clock'> {
  readonly deliveries: Deliveries
}

/** The last offer that a receiver got. */
interface Offered {
  /** The digests for which that offer had metadata. */
  readonly told: ReadonlySet<string>
  /** The digests that the receiver has lacked last. */
  lacks: readonly string[]
  readonly cancelRepeat: () => void
}

/** An offer is repeated this often, ms, and asks for the progress. */
const REPEAT_MS = 30_000
/** With many members, repeats and progress reports are rarer. */
const REPEAT_MS_PER_MEMBER = 20
const PROGRESS_MS_PER_MEMBER = 10
/** The first offer may have to wait until the receiver has loaded its modules for images. */
const CALL_TIMEOUT_MS = 20_000
/** How long a pull waits for its client to bring the login again. */
const LOGIN_WAIT_MS = 20_000

export class PullCoordination {
  readonly #parts: PullCoordinationParts
  readonly #providers: Map<string, ImageProvider> = new Map()
  readonly #offered: WeakMap<SentDelivery, Map<string, Offered>> = new WeakMap()
  readonly #loginMissedAt: WeakMap<SentDelivery, number> = new WeakMap()

  constructor(parts: PullCoordinationParts) {
    this.#parts = parts
  }

  /** Supplies the parts of an image from the first offer of the pull that `begin` gives, until that pull no longer runs here. */
  async provide(id: string, image: Provided, begin: () => Promise<SentDelivery>): Promise<SentDelivery> {
    const provider = new ImageProvider(this.#parts, image)
    const close = (): void => {
      provider.close()
      if (this.#providers.get(id) === provider) this.#providers.delete(id)
    }
    this.#providers.set(id, provider)
    const begun = begin()
    void begun.then(({ ended }) => ended).then(close, close)
    const pull = await begun
    void provider.failed.then((error) => pull.giveUp(error))
    if (this.#loginMissedAt.delete(pull)) for (const member of Object.keys(pull.order.members)) pull.handle({ type: 'offer-again', member })
    return pull
  }

  isProviding(id: string): boolean {
    return this.#providers.has(id)
  }

  async offer(to: Callee, offer: OfferParams & { image: OrderedImage }, options: CallOptions): Promise<ReceiverStateResult> {
    const { calls, clock, deliveries } = this.#parts
    const { id, image, lead, attempt, remainingMs, priority, signed } = offer
    const pull = deliveries.sent.find(id)
    if (pull === undefined) throw fail('delivery-moved', { id, driver: 'another node' })
    const provider = this.#providers.get(id)
    const offered = this.#offered.get(pull) ?? new Map<string, Offered>()
    offered.get(to.name)?.cancelRepeat()
    const repeat = (): void => pull.handle({ type: 'offer-again', member: to.name })
    const cancelRepeat = clock.schedule(Math.max(REPEAT_MS, offered.size * REPEAT_MS_PER_MEMBER), repeat)
    const lacks = offered.get(to.name)?.lacks ?? []
    const metadata = provider?.told(lacks) ?? { manifests: [] }
    const told = new Set([
      ...metadata.manifests.map(({ digest }) => digest),
      ...Object.keys(metadata.keys ?? {}),
      ...(metadata.inline ?? []),
    ])
    this.#offered.set(pull, offered.set(to.name, { told, lacks, cancelRepeat }))
    const params = {
      ...{ id, ...image, attempt, lead, priority, signed },
      remainingMs,
      ...metadata,
      ageMs: image.ageMs + (offer.order?.ageMs ?? 0),
      progressMs: Math.max(offer.progressMs, offered.size * PROGRESS_MS_PER_MEMBER),
    }
    const standing = await calls.call(to, IMAGES_BRING, params, { ...options, timeoutMs: CALL_TIMEOUT_MS })
    this.#note(pull, to.name, standing)
    return standing.receipt === undefined ? { state: 'running' } : { state: 'ended', receipt: standing.receipt }
  }

  /** Answers `images.standing`. Errors: as `SentDeliveries.takeReceipt`. */
  async heard({ id, attempt, standing }: StandingParams, member: string): Promise<object> {
    const { sent } = this.#parts.deliveries
    const pull = sent.find(id)
    if (pull !== undefined) this.#note(pull, member, standing)
    const { receipt } = standing
    return receipt === undefined ? {} : sent.takeReceipt({ id, attempt: attempt ?? pull?.order.attempt ?? 0, receipt }, member)
  }

  close(): void {
    for (const provider of this.#providers.values()) provider.close()
  }

  #note(pull: SentDelivery, member: string, { haveBytes, totalBytes, lacks }: Standing): void {
    const { image, ended, members } = pull.order
    if (image === undefined || ended !== undefined || members[member] !== null) return
    // Members of different platforms have images of different sizes.
    if (totalBytes > (pull.order.totalBytes ?? 0)) pull.setSize(totalBytes)
    pull.handle({ type: 'progress', members: [{ name: member, haveBytes }] })
    if (lacks.length > 0) void this.#supply(pull, member, lacks)
  }

  async #supply(pull: SentDelivery, member: string, lacks: readonly string[]): Promise<void> {
    const provider = this.#providers.get(pull.id)
    if (provider === undefined) return this.#missLogin(pull)
    await provider.give(lacks, pull.order.priority)
    // The member retries blobs by itself, but new manifests and keys need another offer.
    const offered = this.#offered.get(pull)?.get(member)
    if (offered !== undefined) offered.lacks = lacks
    if (lacks.some((digest) => provider.canTell(digest) && offered?.told.has(digest) !== true)) pull.handle({ type: 'offer-again', member })
  }

  /**
   * Called when a receiver lacks a part and this node does not have the login. Repeated offers bring further reports, so the pull fails
   * here if the part is still missing after `LOGIN_WAIT_MS`.
   */
  #missLogin(pull: SentDelivery): void {
    const now = this.#parts.clock.now()
    const since = this.#loginMissedAt.get(pull) ?? now
    this.#loginMissedAt.set(pull, since)
    if (now - since < LOGIN_WAIT_MS) return
    void pull.giveUp(fail('cancelled', { reason: 'the login for the image was only in the memory of the agent that took the order' }))
  }
}
