/** What nodes tell each other of images that are brought to their stores (docs/specs/12-images.md §5). */
import { z } from 'zod'
import type { OrderSignature } from '../../access/signed-order.ts'
import { hex } from '../../contents/messages.ts'
import { orderSignature, receipt } from '../../deliveries/messages.ts'
import type { Receipt } from '../../deliveries/delivery-info.ts'
import { MAX_TOLD_CHARACTERS } from '../keepers.ts'
import { isDigest, isRepositoryName, isTag, registryHost } from '../reference.ts'

/** A manifest as it is told: its digest proves it. */
export interface ToldManifest {
  readonly digest: string
  readonly mediaType: string
  readonly base64: string
}

/** `images.bring`: bring this image to your store; the same id again asks how that stands. */
export interface BringParams {
  readonly id: string
  readonly repository: { readonly host: string; readonly name: string }
  readonly tag?: string
  /** What the image is: of its manifest, or of the index of several platforms. */
  readonly digest: string
  readonly mediaType: string
  readonly size: number
  /** Everybody may read it at its registry; else the origin gives what the called node lacks. */
  readonly isPublic: boolean
  /** How old the word of the registry on the tag is, ms. */
  readonly ageMs: number
  /** `linux/arm64`; none is the called node's own, `all` is every one. */
  readonly platforms: readonly string[]
  /** Tell the origin the progress this often. */
  readonly progressMs: number
  /** What the called node has said that it lacks. */
  readonly manifests: readonly ToldManifest[]
  /** In a secured cluster: the keys of the private blobs that members have lacked, by digest. */
  readonly keys?: Readonly<Record<string, string>>
  /** In a secured cluster. */
  readonly signed?: OrderSignature
}

/** How a node stands with such an order: the answer to `images.bring`, and told by `images.standing`. */
export interface Standing {
  readonly haveBytes: number
  readonly totalBytes: number
  /** Digests of manifests and blobs that nobody has given it, and that its registry does not give to everybody. */
  readonly lacks: readonly string[]
  /** Once it has ended. */
  readonly receipt?: Receipt
}

/** So much is told at a time of what a node lacks; it asks for few things at once. */
export const MAX_LACKS = 64

const id = z.string().min(1).max(128)
const digest = z.string().refine(isDigest)
const text = z.string().max(4096)
const bytes = z.int().min(0)
const milliseconds = z.number().min(0).max(Number.MAX_SAFE_INTEGER)

export const bringParams: z.ZodType<BringParams> = z.object({
  id,
  repository: z.object({ host: z.string().refine((host) => registryHost(host) === host), name: z.string().refine(isRepositoryName) }),
  tag: z.exactOptional(z.string().refine(isTag)),
  digest,
  mediaType: text,
  size: bytes,
  isPublic: z.boolean(),
  ageMs: milliseconds,
  platforms: z.array(z.string().min(1).max(200)).max(64),
  progressMs: milliseconds,
  manifests: z.array(z.object({ digest, mediaType: text, base64: z.base64().max(MAX_TOLD_CHARACTERS) })).max(MAX_LACKS),
  keys: z.exactOptional(z.record(digest, hex)),
  signed: z.exactOptional(orderSignature),
})

export const standing: z.ZodType<Standing> = z.object({
  haveBytes: bytes,
  totalBytes: bytes,
  lacks: z.array(digest).max(MAX_LACKS),
  receipt: z.exactOptional(receipt),
})

export const standingParams: z.ZodType<{ id: string; standing: Standing }> = z.object({ id, standing })
export const leaveParams: z.ZodType<{ id: string }> = z.object({ id })
