/**
 * Reads a registry's manifest, which lists the blobs of an image or the manifests of several platforms. In this folder "manifest" always
 * means a registry's manifest, never one of the store.
 *
 * One reader serves all kinds: the manifests and indexes of OCI and docker, and those of charts, models and signatures, which are OCI
 * manifests with other media types. Unknown keys are ignored.
 */
import { createHash } from 'node:crypto'
import { asRecord, parseJson } from '../../../core/lib/unknown-values.ts'
import { isDigest } from './reference.ts'

/** A manifest's reference to a blob or to another manifest. */
export interface Descriptor {
  readonly digest: string
  readonly size: number
  readonly mediaType: string
  /** `linux/arm64/v8`, if the descriptor names a platform. */
  readonly platform?: string
  /** The entry describes another image of its index, and runs on no platform. */
  readonly isAttestation?: true
  /** The places of a foreign layer, which its registry need not have. */
  readonly urls?: readonly string[]
  /** The bytes themselves in base64, not verified yet: see `inlineBytes`. */
  readonly data?: string
}

export interface OciManifest {
  /** Config and layers, in their order. */
  readonly blobs: readonly Descriptor[]
  /** The manifests of an index. */
  readonly manifests: readonly Descriptor[]
  /** Why the two lists are not the whole image, if they are not. */
  readonly fault?: string
  /** The index has entries without a size or a known kind of digest, which `manifests` lacks. */
  readonly hasUnreadEntries?: true
}

/** The most entries that are read of one list. Real manifests have far fewer. */
const MAX_ENTRIES = 20_000
const MAX_URLS = 8
/** The media types of blobs. An index lists such entries if it is a build cache. */
const BLOB_TYPE = /\.(?:layer|rootfs|config|cacheconfig)\.|octet-stream/

/** The config of an image is read to find its platform. No real config is longer than this. */
export const MAX_CONFIG_BYTES: number = 1024 * 1024

/** The fault of a manifest of schema 1. */
export const SCHEMA_1: string = "it has docker's old schema 1, which is not mirrored"

/** The media types for the Accept header. A registry that misses its own type here may send a converted manifest with another digest. */
export const MANIFEST_TYPES: string = [
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
  'application/vnd.docker.distribution.manifest.v2+json',
  'application/vnd.oci.artifact.manifest.v1+json',
  '*/*',
].join(', ')

/** Whether these are the bytes that a digest names. */
export function hasDigest(bytes: Uint8Array, digest: string): boolean {
  return digestOf(bytes, digest.slice(0, digest.indexOf(':'))) === digest
}

export function digestOf(bytes: Uint8Array, algorithm: string = 'sha256'): string {
  return `${algorithm}:${createHash(algorithm).update(bytes).digest('hex')}`
}

/** Whether a media type is that of docker's schema 1. The digest of such a manifest is not the hash of its bytes. */
export function isSchema1(mediaType: string): boolean {
  return mediaType.includes('distribution.manifest.v1+')
}

/** Whether a blob is the config of an image. That of an artifact may hold anything. */
export function isImageConfig({ mediaType }: Descriptor): boolean {
  return /^application\/vnd\.(?:oci\.image\.config|docker\.container\.image)\.v1\+json$/.test(mediaType)
}

/**
 * Whether a manifest is that of a chart, a model or a signature, which no engine runs. Some of those borrow an image's config, so the
 * layers count too. An index is none, and neither is a manifest that does not state its media types.
 */
export function isArtifact({ blobs: [config, ...layers] }: OciManifest): boolean {
  if (config === undefined || config.mediaType === '') return false
  return !isImageConfig(config) || (layers.length > 0 && layers.every(({ mediaType }) => !/^$|\.(?:layer|rootfs)\./.test(mediaType)))
}

/** The bytes that a descriptor carries itself, if they match its digest. An empty blob always has them. */
export function inlineBytes({ digest, size, data = '' }: Descriptor): Buffer | undefined {
  const bytes = Buffer.from(data, 'base64')
  return bytes.length === size && hasDigest(bytes, digest) ? bytes : undefined
}

/** Reads a manifest. Bytes that are no manifest give empty lists and a fault. */
export function readManifest(bytes: Uint8Array): OciManifest {
  const { config, layers, blobs, manifests, fsLayers } = asRecord(parseJson(Buffer.from(bytes).toString()))
  const given = [[config ?? []].flat(), layers, blobs, manifests].map((list): unknown[] => (Array.isArray(list) ? list : []))
  const read = given.map((list) => list.slice(0, MAX_ENTRIES).flatMap((one) => descriptorOf(one) ?? []))
  const entries = read[3]!
  const lists = {
    blobs: [...read.slice(0, 3).flat(), ...entries.filter(({ mediaType }) => BLOB_TYPE.test(mediaType))],
    manifests: entries.filter(({ mediaType }) => !BLOB_TYPE.test(mediaType)),
  }
  if (fsLayers !== undefined) return { ...lists, fault: SCHEMA_1 }
  // An index is of use although the entry of some other platform is not.
  const unread = given.slice(0, 3).flat().length - read.slice(0, 3).flat().length
  if (unread > 0) return { ...lists, fault: `${unread} of its blobs have no size, or no digest in sha256 or sha512` }
  if (read.flat().length === 0) return { ...lists, fault: 'it lists no blob and no manifest' }
  return entries.length < given[3]!.length ? { ...lists, hasUnreadEntries: true } : lists
}

function descriptorOf(given: unknown): Descriptor | undefined {
  const { digest, size, mediaType, platform, urls, data, annotations } = asRecord(given)
  if (typeof digest !== 'string' || !isDigest(digest) || typeof size !== 'number' || !Number.isSafeInteger(size) || size < 0)
    return undefined
  const shown = platformText(platform)
  const isAttestation = asRecord(platform)['os'] === 'unknown' || asRecord(annotations)['vnd.docker.reference.type'] !== undefined
  const places = (Array.isArray(urls) ? urls : []).filter((url): url is string => typeof url === 'string' && /^https?:\/\//i.test(url))
  return {
    digest,
    size,
    mediaType: typeof mediaType === 'string' ? mediaType : '',
    platform: shown,
    isAttestation: isAttestation || undefined,
    urls: places.length === 0 ? undefined : places.slice(0, MAX_URLS),
    data: typeof data === 'string' ? data : undefined,
  }
}

/** Formats the platform keys of a descriptor or config as `linux/arm64/v8`. Undefined if they name no platform. */
export function platformText(platform: unknown): string | undefined {
  const { os, architecture, variant } = asRecord(platform)
  const parts = [os, architecture, variant].filter((part) => typeof part === 'string' && /^[\w.-]{1,64}$/.test(part))
  // Attestations are listed under the platform `unknown/unknown`.
  return parts.length < 2 || parts[0] === 'unknown' ? undefined : parts.join('/')
}
