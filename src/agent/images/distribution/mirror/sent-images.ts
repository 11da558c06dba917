/** Finds the answers of the mirror that come from an image that was sent here. No registry is asked for these (spec 12 §12). */
import { fail } from '../../../../system/errors.ts'
import type { BlobSupply } from '../../../deliveries/contents/blobs/blob-supply.ts'
import type { ImageBook } from '../metadata/image-book.ts'
import type { KnownManifest } from '../metadata/image-knowledge.ts'
import { DOCKER_HUB, formatImage, repositoryAt, type Repository } from '../reference.ts'
import type { BlobStream } from './blob-stream.ts'
import type { MirrorRequest } from './mirror-request.ts'

export interface SentImageParts {
  readonly book: ImageBook
  readonly supply: BlobSupply
  /** The registry for requests that name none. */
  readonly defaultHost: string
  /** Whether the option mirror-open names a registry. */
  readonly isOpen: (host: string) => boolean
}

export type SentAnswer =
  | { readonly kind: 'manifest'; readonly manifest: KnownManifest }
  | { readonly kind: 'blob'; readonly digest: string; readonly size: number; readonly open: (signal: AbortSignal) => Promise<BlobStream> }
  | { readonly kind: 'referrers' }

/** Undefined if the request is for the registry. A guest sees no sent image. */
export function sentAnswer(parts: SentImageParts, asked: MirrorRequest, isGuest: boolean): SentAnswer | undefined {
  if (asked.kind === 'ping' || asked.kind === 'tags') return undefined
  const { known } = parts.book
  const reference = asked.kind === 'manifest' ? asked.reference : asked.kind === 'blob' ? asked.digest : asked.path.split('/')[1]!
  const sentIn = ({ host, name }: Repository): ReturnType<typeof known.sentOf> => known.sentOf(`${host}/${name}`, reference)
  // docker names no registry for Docker Hub, so its requests go to the default registry. Its sent images still have names of Docker Hub.
  const isOfHub = asked.naming === 'none' && asked.repository.host === parts.defaultHost && sentIn(asked.repository) === undefined
  const { host, name } = isOfHub ? repositoryAt(DOCKER_HUB, asked.repository.name) : asked.repository
  const pin = sentIn({ host, name })
  if (pin === undefined || (isGuest && !parts.isOpen(host))) return undefined
  if (asked.kind === 'referrers') return { kind: 'referrers' }
  if (asked.kind === 'manifest') {
    const manifest = known.manifest(reference === pin.tag ? pin.digest : reference)
    return manifest && { kind: 'manifest', manifest }
  }
  const blob = pin.manifests.flatMap((one) => known.manifest(one)?.content.blobs ?? []).find(({ digest }) => digest === reference)
  if (blob === undefined) return undefined
  const { digest, size } = blob
  const open = async (signal: AbortSignal): Promise<BlobStream> => ({
    first: await parts.supply.open({ digest, size, key: async () => pin.sent.keys[digest] ?? '' }, signal),
    name: formatImage({ host, name, digest }),
    bypass: () => Promise.reject(fail('content-not-found', { id: digest, where: 'in the cluster any more; send its image again' })),
  })
  return { kind: 'blob', digest, size, open }
}
