/**
 * The two kinds of delivery that bring images. A pull is offered, recorded, copied and cancelled like any other, but it has no ticket and
 * no destination: each receiver fetches the image's blobs into its store. A send is a plain order whose content describes its images.
 * The room images/distribution implements the parts that know about images.
 */
import { z } from 'zod'
import type { Allowing } from '../../../core/lib/hazards/hazard-table.ts'
import type { Priority } from '../../../core/lib/priority.ts'
import { bytes, time } from '../../cluster/calls/call-fields.ts'
import type { Receipt } from './delivery-info.ts'
import type { Callee } from '../../cluster/calls/member-calls.ts'
import type { CallOptions, TransferProgress } from '../../transfer/data-plane/data-plane.ts'
import type { CancelParams, CancelResult, OfferParams, ReceiptParams, ReceiverStateResult } from './delivery-messages.ts'
import type { SourceName } from '../contents/source-name.ts'
import type { SentImage, Steps } from './rolling/steps.ts'
import type { Inferred } from '../../schemas/inferred.ts'

const text = z.string().max(4096)

/** An image as its registry resolved it at the time of the order. */
export type OrderedImage = Inferred<typeof orderedImage>
export const orderedImage = z.object({
  repository: z.object({ host: text, name: text }),
  tag: z.optional(text),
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
  readonly count: ByteCounter
}

/** Takes the bytes so far, for the receipt. */
export type ByteCounter = (counts: Pick<TransferProgress, 'haveBytes' | 'totalBytes' | 'receivedBytes' | 'reusedBytes'>) => void

/** An archive or a layout of images. `pick` chooses among them, and `name` replaces the names of the only one. */
export interface ImageArchive {
  readonly source: SourceName
  readonly pick?: string
  readonly name?: string
}

/** The images of an archive, ready to be delivered. */
export interface PackedImages {
  /** The content that describes them. */
  readonly contentId: string
  readonly images: readonly SentImage[]
  /** The most bytes that one receiver takes. */
  readonly bytes: number
  /** The names among `images` of charts and the like, which no engine runs. */
  readonly artifacts: readonly string[]
  /** Set if the config of an image does not match its id. It says which. */
  readonly edited?: string
  readonly warnings: readonly string[]
}

/** The order that has sent an image. Of two orders for one name, the higher rank wins. */
export interface ImageSender {
  readonly id: string
  readonly from: string
  readonly rank: number
}

/** A delivery of images at one of its receivers. */
export interface ReceivedImages
  extends Pick<ReceivedPull, 'priority' | 'signal' | 'count'>, Pick<PackedImages, 'contentId' | 'images'>, Allowing {
  readonly load: Steps['load']
  readonly given: ImageSender
  /** The holder of the limited token that has given the order, if one has. */
  readonly holder: string | undefined
}

/** Images whose blobs are here. */
export interface FetchedImages extends Pick<Receipt, 'otherPlatform'> {
  /** Gives the images their names. */
  readonly install: () => Promise<LoadOutcome>
}

/** Empty unless the order has loaded the images into an engine. */
export type LoadOutcome = Pick<Receipt, 'engine' | 'shadowedBy'>

/** The blobs of each of these calls are not evicted until its signal aborts. */
export interface ImageSends {
  /**
   * Puts the images into this node's store.
   * Errors: usage, path-…, image-archive-…, image-name-invalid, no-space, quota-exceeded, cancelled.
   */
  pack(archive: ImageArchive, signal: AbortSignal): Promise<PackedImages>
  /** Keeps the blobs that this node has, for a delivery that it resumes or takes over. */
  keep(contentId: string, signal: AbortSignal): Promise<void>
  fetch(order: ReceivedImages): Promise<FetchedImages>
}

/** A pull has calls of its own in place of `delivery.offer`, `delivery.cancel` and `delivery.receipt`. */
export interface ImageKind {
  offer(to: Callee, params: OfferParams & { image: OrderedImage }, options: CallOptions): Promise<ReceiverStateResult>
  cancel(to: Callee, params: CancelParams, options: CallOptions): Promise<CancelResult>
  receipt(to: Callee, params: ReceiptParams, options: CallOptions): Promise<unknown>
  /** Fetches the image into this node's store. */
  fetch(pull: ReceivedPull): Promise<void>
  readonly sends: ImageSends
}
