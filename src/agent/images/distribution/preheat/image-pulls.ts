/** Takes orders to bring an image to the stores of members. It resolves the image, and hands the order to the deliveries. */
import { isDeepStrictEqual } from 'node:util'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { DeliveryInfo } from '../../../deliveries/orders/delivery-info.ts'
import { isMadeId, newId } from '../../../deliveries/orders/ids.ts'
import type { Delivery } from '../../../deliveries/orders/sending/sent-deliveries.ts'
import { Queues } from '../../../../system/queues.ts'
import type { Resolved } from '../resolving/image-access.ts'
import type { OwnCredentials } from '../resolving/own-credentials.ts'
import { isSchema1, SCHEMA_1 } from '../oci-manifest.ts'
import { formatImage, parseImage, type Repository } from '../reference.ts'
import type { Credential } from '../registry/credential.ts'
import { causeIn } from '../registry/refusal-error.ts'
import type { Provided } from './image-provider.ts'
import { unlessMissing } from './missing-parts.ts'
import { normalPlatform } from './platforms.ts'
import type { PullOrder } from './preheat-info.ts'
import type { PullCoordination, PullCoordinationParts } from './pull-coordination.ts'

interface Parts extends PullCoordinationParts {
  readonly coordination: PullCoordination
  readonly own: OwnCredentials
  /** The registry for image names that have none. */
  readonly defaultHost: string
}

/** An order, with the credential for a private image in the form that its registry takes. */
export type GivenOrder = Omit<PullOrder, 'login'> & {
  readonly credential?: Credential
  /** The user who orders with a personal token, and so under their own name. */
  readonly signer?: OrderSigner
}

/** A pull, wherever its coordinator is. */
export type Pull = Pick<Delivery, 'info' | 'follow'>

export class ImagePulls {
  readonly #parts: Parts
  /** Orders with the same id take turns. */
  readonly #orders = new Queues()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Orders an image. Resolves once the registry has resolved it and the order is durable. Repeating an id gives the same order.
   * Errors: image-name-invalid, image-not-found, image-forbidden, image-unsupported, registry-failed, selector-invalid, selector-empty,
   * overloaded, bad-request (the id belongs to another order).
   */
  order(order: GivenOrder): Promise<Pull> {
    const { id = newId('pull', this.#parts.clock.now()) } = order
    return this.#orders.run(id, () => this.#order(id, { ...order, platforms: order.platforms?.map(normalPlatform) ?? [] }))
  }

  /** Waits for a pull whose image is still being resolved, so that it can be cancelled too. Errors: delivery-not-found. */
  async show(id: string, signer?: OrderSigner): Promise<DeliveryInfo> {
    await this.#orders.run(id, () => undefined)
    const info = await this.#parts.deliveries.cluster.find(id, signer)
    if (info?.isImage !== true) throw fail('delivery-not-found', { id })
    return info
  }

  async #order(id: string, order: GivenOrder): Promise<Pull> {
    const { coordination, defaultHost, deliveries } = this.#parts
    const { selector, platforms = [], timeoutMs = 0 } = order
    const image = parseImage(order.image, defaultHost)
    if (typeof image === 'string') throw fail('image-name-invalid', { name: order.image, reason: image })
    const repository = { host: image.host, name: image.name }
    const tag = image.tag ?? (image.digest === undefined ? 'latest' : undefined)
    const name = formatImage({ ...repository, ...(tag === undefined ? { digest: image.digest! } : { tag }) })
    // If no replica answers, the order is taken as new.
    const known = order.id === undefined ? undefined : await deliveries.cluster.find(id, order.signer).catch(() => undefined)
    if (known !== undefined) {
      // A job that gives its id again after the tag has moved must not get the result of the old image.
      const isAsked = known.state === 'done' && !isMadeId(id) && image.digest === undefined
      return this.#rejoin(known, order, name, isAsked ? (await this.#find(repository, tag!, order.credential)).top.digest : image.digest)
    }
    const members = await deliveries.orders.receivers(order)
    const found = await this.#find(repository, image.digest ?? tag!, order.credential)
    const { top, isPublic } = found
    const { digest, mediaType, size } = top
    const ordered = { repository, tag, digest, mediaType, size, isPublic, ageMs: 0, platforms }
    const begin = () => deliveries.orders.pull({ id, name, selector, timeoutMs, image: ordered }, members, order)
    return coordination.provide(id, found, begin).catch(async (error: unknown) => {
      // Another node has recorded a pull with this id while the image was being resolved here.
      if (!isPolycastError(error, 'delivery-moved')) throw error
      return this.#rejoin(await deliveries.cluster.show(id, order.signer), order, name, image.digest)
    })
  }

  /** Joins a pull that already has this id. After a restart of this agent a client repeats its order, which supplies the login again. */
  async #rejoin(known: DeliveryInfo, order: GivenOrder, name: string, digest = ''): Promise<Pull> {
    const { coordination, deliveries } = this.#parts
    const here = deliveries.sent.find(known.id)
    const image = here?.order.image
    const isSame = known.isImage === true && known.name === name && known.source.endsWith(digest) && known.selector === order.selector
    if (!isSame || (image !== undefined && !isDeepStrictEqual(image.platforms, order.platforms ?? [])))
      throw fail('bad-request', { reason: `the id ${known.id} belongs to another order` })
    if (here === undefined || image === undefined) return deliveries.cluster.watch(known, order.signer)
    const hasLogin = order.credential !== undefined || (!image.isPublic && this.#parts.own.isPrivate(image.repository))
    if (image.isPublic || known.endedAt !== undefined || !hasLogin || coordination.isProviding(known.id)) return here
    const found = await this.#find(image.repository, image.digest, order.credential)
    return coordination.provide(known.id, found, () => Promise.resolve(here))
  }

  /**
   * Resolves the image without the credential first, so that a public image is known as public. The credential is shown only after a
   * refusal.
   */
  async #find(repository: Repository, reference: string, credential: Credential): Promise<Provided> {
    const { access, own } = this.#parts
    const forAll = await access.resolve(repository, reference, undefined)
    const isPublic = forAll === undefined || !('refusal' in forAll)
    // A stale answer is not enough, because it may hide a refusal at the rate limit for anonymous pulls. The credential is tried then.
    const isAnswered = forAll === undefined || (!('refusal' in forAll) && forAll.stale === undefined)
    const forUser = isAnswered || credential === undefined ? forAll : await access.resolve(repository, reference, credential)
    const answer = isPublic && forUser !== undefined && 'refusal' in forUser ? forAll : forUser
    const target = answer && unlessMissing<Resolved>(access, { repository, reference }, answer)
    const name = formatImage({ ...repository, ...(target === undefined ? { digest: reference } : { tag: reference }) })
    if (target?.stale !== undefined) {
      const last = formatImage({ ...repository, digest: target.digest })
      throw fail('registry-failed', { host: repository.host, reason: causeIn(target.stale.reason), variant: 'has-last', last })
    }
    if (target !== undefined && isSchema1(target.mediaType)) throw fail('image-unsupported', { name, reason: SCHEMA_1 })
    const fetch = (shown: Credential) => access.fetch(repository, target?.digest ?? reference, shown, target?.size)
    const first = await fetch(isPublic ? undefined : credential)
    const last = 'refusal' in first && isPublic && credential !== undefined ? await fetch(credential) : first
    const top = unlessMissing(access, { repository, reference: target?.digest ?? reference }, last)
    if (top.content.fault !== undefined) throw fail('image-unsupported', { name, reason: top.content.fault })
    return { repository, top, isPublic: isPublic && !own.isPrivate(repository), credential }
  }
}
