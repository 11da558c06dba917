/**
 * Has the members of a selector remove, pin or unpin an image: `images.change`, both sides (docs/specs/12-images.md §5).
 *
 * Unlike a pull, a change is not a delivery. Each member is asked once, and the receipts say which ones have to be asked again.
 */
import { z } from 'zod'
import { asPolycastError, fail, serialiseError } from '../../../../system/errors.ts'
import { bytes } from '../../../cluster/calls/call-fields.ts'
import { nodeCall } from '../../../cluster/calls/node-call.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { Deliveries } from '../../../deliveries/orders/deliveries.ts'
import { orderSignature } from '../../../deliveries/orders/order-schema.ts'
import type { OrderSigner } from '../../../security/access/api-access.ts'
import type { OrderGuard } from '../../../security/access/order-guard.ts'
import type { OrderWords } from '../../../security/access/signed-order.ts'
import { IMAGE_ACTIONS, type ImageChange, type ImageChangeOrder, type ImageReceipt } from '../image-info.ts'
import { DOCKER_HUB, formatImage, parseImage, type ImageName } from '../reference.ts'
import type { Changed, StoredImages } from './stored-images.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

interface Parts extends Pick<Node, 'calls'> {
  readonly stored: StoredImages
  readonly deliveries: Pick<Deliveries, 'cluster' | 'orders'>
  readonly guard?: OrderGuard
  /** The registry for image names that have none. */
  readonly defaultHost: string
}

/** Says that a member has taken the order's `sentAs` as the name. */
interface Meant {
  readonly isSentAs?: true
}

/** Members that are asked at the same time. */
const MAX_AT_ONCE = 64
const CALL_OPTIONS = { timeoutMs: 60_000 }

const text = z.string().max(1024)

type ChangeParams = Inferred<typeof changeParams>
const changeParams = z.object({
  action: z.enum(IMAGE_ACTIONS),
  /** The full name. */
  image: text,
  /** The full name that `image send` makes of the same words, where that differs. It is meant if the member has such a sent image. */
  sentAs: z.optional(text),
  force: z.boolean(),
  signed: z.optional(orderSignature),
})
export const IMAGES_CHANGE = nodeCall(
  'images.change',
  changeParams,
  z.object({ digests: z.array(text), bytes, isSentAs: z.optional(z.literal(true)) }),
)

export class ImageChanges {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Resolves with a receipt for each member. Errors: image-name-invalid, selector-invalid, selector-empty. */
  async order({ action, image: given, selector, force = false, allow }: ImageChangeOrder, signer?: OrderSigner): Promise<ImageChange> {
    const { calls, guard } = this.#parts
    const [image, sentAs] = [formatImage(this.#parse(given)), formatImage(this.#parse(given, DOCKER_HUB))]
    const names = selector === undefined ? [calls.selfName] : (await this.#parts.deliveries.orders.receivers({ selector, allow })).names
    const sign = (order: ChangeParams): ChangeParams => {
      const signed = guard?.sign(wordsOf(order, calls.selfName), { selector: selector ?? `name=${calls.selfName}`, here: true }, signer)
      return { ...order, ...(signed && { signed }) }
    }
    const change = sign({ action, image, sentAs: sentAs !== image ? sentAs : undefined, force })
    const warnings = action === 'remove' ? await this.#endStanding([image, sentAs], selector, signer) : []
    const members: ImageReceipt[] = []
    let meant = image
    const queue = names.values()
    const take = async (): Promise<void> => {
      for (const name of queue) {
        const { isSentAs, ...receipt } = await this.#ask(name, change)
        if (isSentAs) meant = sentAs
        members.push(receipt)
      }
    }
    await Promise.all(Array.from({ length: MAX_AT_ONCE }, take))
    return {
      action,
      image: meant,
      members: members.sort((a, b) => (a.name < b.name ? -1 : 1)),
      warnings: warnings.length > 0 ? warnings : undefined,
    }
  }

  /** Answers `images.change`. Errors: order-refused, those of `StoredImages.change`. */
  async obey(params: ChangeParams, origin: string): Promise<Changed & Meant> {
    const { calls, guard, stored } = this.#parts
    const words = wordsOf(params, origin)
    // The first check enforces the order's selector. The second requires that a seed or an admin has signed it, and only just now.
    guard?.check(words, params.signed, calls.self)
    guard?.checkCommand(words, params.signed, calls.self, { origin: '', signed: undefined })
    const { action, image, sentAs, force } = params
    if (sentAs === undefined || !stored.isSent(this.#parse(sentAs))) return stored.change(action, this.#parse(image), force)
    return { ...(await stored.change(action, this.#parse(sentAs), force)), isSentAs: true }
  }

  /**
   * Ends the standing orders that bring only this image, and only to these members. Returns a warning for each order that still sends it.
   */
  async #endStanding(names: readonly string[], selector: string | undefined, signer: OrderSigner | undefined): Promise<string[]> {
    const { cluster } = this.#parts.deliveries
    const warnings: string[] = []
    // Without an answer from the replicas, the members can still remove the image.
    for (const { id, images = [], selector: to } of await cluster.standing(signer).catch(() => [])) {
      if (!images.some((image) => names.includes(image))) continue
      const isCovered = images.length === 1 && (selector === 'all' || selector === to)
      // If the cancel fails, the warning below reports that the order still stands.
      if (isCovered && (await cluster.command(id, 'cancel', signer).catch(() => undefined)) !== undefined) continue
      warnings.push(`A standing order still sends it to new members of ${to}. To end that: polycast deliveries cancel ${id}`)
    }
    return warnings
  }

  async #ask(name: string, params: ChangeParams): Promise<ImageReceipt & Meant> {
    const { calls } = this.#parts
    try {
      const isHere = name === calls.selfName
      if (!isHere && !calls.isLive(name)) throw fail('member-unreachable', { address: name, reason: 'it is not a live member' })
      const changed = await (isHere ? this.obey(params, name) : calls.call({ name }, IMAGES_CHANGE, params, CALL_OPTIONS))
      return { name, status: changed.digests.length === 0 ? 'absent' : 'done', ...changed }
    } catch (raw) {
      const error = asPolycastError(raw)
      return {
        name,
        status: error.code === 'member-unreachable' ? 'unreachable' : 'failed',
        digests: [],
        bytes: 0,
        error: serialiseError(error),
      }
    }
  }

  /** A name without a tag or a digest means `latest`, as in docker. */
  #parse(name: string, defaultHost = this.#parts.defaultHost): ImageName {
    const image = parseImage(name, defaultHost)
    if (typeof image === 'string') throw fail('image-name-invalid', { name, reason: image })
    return image.digest === undefined ? { ...image, tag: image.tag ?? 'latest' } : image
  }
}

function wordsOf({ action, image, sentAs, force }: ChangeParams, origin: string): OrderWords {
  const id = sentAs === undefined ? image : `${image} ${sentAs}`
  return { kind: 'command', id, origin, name: `image ${action}${force ? ' force' : ''}`, dest: '', createDirectories: false }
}
