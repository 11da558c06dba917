/**
 * The content of a delivery of images (docs/specs/12-images.md §12). It holds their manifests, and the keys of their blobs. The blobs
 * themselves travel by their digests, so each receiver takes only its own platform, and only the layers that it lacks.
 */
import { z } from 'zod'
import { parseJson } from '../../../../core/lib/unknown-values.ts'
import { fail } from '../../../../system/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { borrowedPieces } from '../../../deliveries/contents/pieces.ts'
import type { KnownManifest } from '../metadata/image-knowledge.ts'
import { digestOf, readManifest } from '../oci-manifest.ts'

export interface ImageDescription {
  /** By digest. */
  readonly manifests: ReadonlyMap<string, KnownManifest>
  /** The key of each blob that was sent, by digest. A foreign layer may be missing. */
  readonly keys: ReadonlyMap<string, string>
}

/** The size limit of a description, which is enough for thousands of real manifests. */
export const MAX_DESCRIPTION_BYTES: number = 16 * 1024 * 1024

const encoded = z.object({
  manifests: z.array(z.object({ digest: z.string(), mediaType: z.string().regex(/^[\x20-\x7e]{0,255}$/), base64: z.string() })),
  keys: z.record(z.string(), z.string().max(128)),
})

export function encodeDescription({ manifests, keys }: ImageDescription): Buffer {
  const listed = [...manifests.values()].map(({ digest, mediaType, bytes }) => ({ digest, mediaType, base64: bytes.toString('base64') }))
  return Buffer.from(JSON.stringify({ manifests: listed, keys: Object.fromEntries(keys) } satisfies z.input<typeof encoded>))
}

export function knownManifest(digest: string, mediaType: string, given: Uint8Array): KnownManifest {
  const bytes = Buffer.from(given)
  return { digest, mediaType, bytes, size: bytes.length, content: readManifest(bytes) }
}

/** Reads a description that is whole in the store, and verifies its manifests. Errors: bad-request, those of the store. */
export async function readDescription({ dataPlane }: Pick<Node, 'dataPlane'>, id: string, signal: AbortSignal): Promise<ImageDescription> {
  const refusal = (): Error => fail('bad-request', { reason: `the content ${id} describes no images` })
  if (((await dataPlane.content(id))?.haveBytes ?? 0) > MAX_DESCRIPTION_BYTES) throw refusal()
  const pieces: Buffer[] = []
  for await (const piece of borrowedPieces(dataPlane, id, signal)) pieces.push(Buffer.from(piece))
  const { data } = encoded.safeParse(parseJson(Buffer.concat(pieces).toString()))
  if (data === undefined) throw refusal()
  const manifests = data.manifests.map(({ digest, mediaType, base64 }) => knownManifest(digest, mediaType, Buffer.from(base64, 'base64')))
  if (manifests.some(({ digest, bytes }) => digest !== digestOf(bytes, digest.startsWith('sha512:') ? 'sha512' : 'sha256'))) throw refusal()
  return { manifests: new Map(manifests.map((one) => [one.digest, one])), keys: new Map(Object.entries(data.keys)) }
}

/** A manifest and, through its indexes, all that the description has below it. */
export function manifestsBelow({ manifests }: ImageDescription, digest: string): KnownManifest[] {
  const digests = new Set([digest])
  for (const one of digests) for (const entry of manifests.get(one)?.content.manifests ?? []) digests.add(entry.digest)
  return [...digests].flatMap((one) => manifests.get(one) ?? [])
}
