/** The images of a node as the HTTP API shows them. Clients import only the types. */
import { z } from 'zod'
import { answer } from '../../schemas/named-objects.ts'
import type { Inferred } from '../../schemas/inferred.ts'
import { milliseconds, optional, text, time } from '../../schemas/api-fields.ts'

const bytes = z.int().min(0)

/** The bytes that engines got, or that an order brought here, by origin. Each byte counts once. */
export type ImageOrigins = Inferred<typeof origins>
const origins = answer(
  'ImageOrigins',
  'Bytes that container engines of this machine were given, or that an order has brought here, by where they came from. Each byte counts once.',
  {
    registry: bytes,
    peers: bytes.describe('from other nodes'),
    difference: bytes.describe('made of an older layer and a difference'),
    disk: bytes.describe('the store of this node had them'),
  },
)

const shape = {
  name: text.describe('as it is pulled, with its digest where it was pulled without a tag'),
  registry: text,
  repository: text,
  tag: optional(text),
  digest: text.describe('of the manifest, or of the index of several platforms'),
  mediaType: text,
  platforms: z.array(text).describe('those that were pulled here'),
  totalBytes: bytes.describe('config and layers of the pulled platforms'),
  haveBytes: bytes.describe("the part of these that is in this node's store"),
  pulledAt: time,
  isPinned: z.boolean().describe('it is not evicted, and is served through an outage of any length'),
  sentBy: optional(
    z.object({ delivery: text, origin: text }).describe("it came by `image send`, and hides the registry's image of its name"),
  ),
  from: origins,
}

/** An image that this node has given to a container engine. */
export type ImageInfo = Inferred<typeof imageInfo>
const imageInfo = answer('Image', 'An image that was pulled through this node.', shape)

export type ImageList = Inferred<typeof imageList>
export const imageList = answer('ImageList', 'The images that were pulled through this node, the last one first.', {
  images: z.array(imageInfo),
})

export type BlobGiven = Inferred<typeof given>
const given = answer('BlobGiven', 'How a blob went to the container engine.', {
  from: origins,
  /** The times of the request that brought the blob, until the first byte and until the last one, ms. */
  firstMs: milliseconds.describe('milliseconds until the first byte was there, when the blob came'),
  totalMs: milliseconds.describe('milliseconds until the last byte had gone, when the blob came'),
  /** Milliseconds since 1970. */
  at: time,
})

/** A config, a layer, or another blob that a manifest lists. */
export type ImageBlob = Inferred<typeof blob>
const blob = answer('ImageBlob', 'A config, a layer, or another blob that a manifest lists.', {
  digest: text,
  mediaType: text,
  totalBytes: bytes,
  /** The store has all of it. */
  isHere: z.boolean(),
  /** Missing if the blob was never requested here. */
  given: optional(given),
})

export type ImageDetail = Inferred<typeof imageDetail>
export const imageDetail = answer('ImageDetail', 'An image with its blobs.', { ...shape, blobs: z.array(blob) })
