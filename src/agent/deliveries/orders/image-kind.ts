/**
 * An image pull as a kind of delivery. It is offered, recorded, copied and cancelled like any other, but it has no ticket and no
 * destination: each receiver fetches the image's blobs into its store. images/preheat implements the parts that know about images.
 */
import { z } from 'zod'
import type { Priority } from '../../../core/lib/priority.ts'
import { bytes, time } from '../../cluster/calls/call-fields.ts'
import type { Receipt } from './delivery-info.ts'
import type { Callee } from '../../cluster/calls/member-calls.ts'
import type { CallOptions, TransferProgress } from '../../transfer/data-plane/data-plane.ts'
import type { CancelParams, CancelResult, OfferParams, ReceiptParams, ReceiverStateResult } from './delivery-messages.ts'
import type { Inferred } from '../../base/inferred.ts'

const text = z.string().max(4096)

/** An image as its registry resolved it at the time of the order. */
export type OrderedImage = Inferred<typeof orderedImage>
export const orderedImage = z.object({
  repository: z.object({ host: text, name: text }),
  tag: z.exactOptional(text),
  /** The digest of the image's manifest, or of its index of several platforms. */
  digest: text,
  mediaType: text,
  size: bytes,
  /** The image is public at its registry. Otherwise the node with the login supplies the parts that the receivers lack. */
  isPublic: z.boolean(),
  /** The age of the registry's answer about the tag, ms. */
  ageMs: time,
  /** Such as `linux/arm64`. An empty list means each receiver's own platform, `all` means every one. */
  platforms: z.array(text).max(64).readonly(),
})

/** `docker.io/library/nginx@sha256:…`. */
export function pinnedName({ repository, digest }: OrderedImage): string {
  return `${repository.host}/${repository.name}@${digest}`
}

/** A pull at one of its receivers. */
export interface ReceivedPull {
  readonly id: string
  readonly image: OrderedImage
  readonly priority: Priority | undefined
  readonly progressMs: number
  /** The coordinator, which a failover changes. */
  readonly coordinator: () => Callee
  /** Aborts when the pull ends here, or the agent stops. */
  readonly signal: AbortSignal
  /** Takes the bytes so far, for the receipt. */
  readonly count: (counts: Pick<TransferProgress, 'haveBytes' | 'totalBytes' | 'receivedBytes' | 'reusedBytes'>) => void
}

/** A pull has calls of its own in place of `delivery.offer`, `delivery.cancel` and `delivery.receipt`, because version 0.2 knows those. */
export interface ImageKind {
  offer(to: Callee, params: OfferParams & { image: OrderedImage }, options: CallOptions): Promise<ReceiverStateResult>
  cancel(to: Callee, params: CancelParams, options: CallOptions): Promise<CancelResult>
  receipt(to: Callee, params: ReceiptParams, options: CallOptions): Promise<unknown>
  /** Fetches the image into this node's store. */
  fetch(pull: ReceivedPull): Promise<Pick<Receipt, 'otherPlatform'>>
}
