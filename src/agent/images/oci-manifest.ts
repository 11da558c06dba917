/**
 * What a registry's manifest lists: the blobs of an image, or the manifests of several platforms. In this folder a manifest is always a registry's, and
 * never one of the store.
 *
 * All kinds are read by one shape: OCI's and docker's manifests and indexes, and those of charts, models and signatures, which are OCI's with other media types.
 * Keys that are unknown here mean nothing.
 */
import { createHash } from 'node:crypto'
import { isDigest } from './reference.ts'

/** What a manifest says of something else. */
export interface Descriptor {
  readonly digest: string
  readonly size: number
  readonly mediaType: string
  /** `linux/arm64/v8`, where it is told. */
  readonly platform?: string
}

export interface OciManifest {
  /** Config and layers, in their order. */
  readonly blobs: readonly Descriptor[]
  /** The manifests of an index. */
  readonly manifests: readonly Descriptor[]
}

/** Entries of one list that are read: far more than the length of a manifest allows to be meant. */
const MAX_ENTRIES = 20_000

/** Media types that are asked for: a registry that doesn't find its own among them may give a converted manifest, of another digest. */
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

/** Reads a manifest; what is none lists nothing. */
export function readManifest(bytes: Uint8Array): OciManifest {
  const { config, layers, blobs, manifests } = record(parse(bytes))
  return { blobs: descriptors([config, ...list(layers), ...list(blobs)]), manifests: descriptors(list(manifests)) }
}

function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes).toString('utf8'))
  } catch {
    return undefined // its digest is right, so that it is what somebody has pushed
  }
}

function descriptors(given: readonly unknown[]): Descriptor[] {
  return given.flatMap((one) => {
    const { digest, size, mediaType, platform } = record(one)
    if (typeof digest !== 'string' || !isDigest(digest) || typeof size !== 'number' || !Number.isSafeInteger(size) || size < 0) return []
    const shown = platformText(platform)
    return [
      { digest, size, mediaType: typeof mediaType === 'string' ? mediaType : '', ...(shown === undefined ? {} : { platform: shown }) },
    ]
  })
}

/** `linux/arm64/v8` of the keys that manifests and configs of images have for it; undefined where none is told. */
export function platformText(platform: unknown): string | undefined {
  const { os, architecture, variant } = record(platform)
  const parts = [os, architecture, variant].filter((part) => typeof part === 'string' && /^[\w.-]{1,64}$/.test(part))
  // Attestations are listed under a platform that is none.
  return parts.length < 2 || parts[0] === 'unknown' ? undefined : parts.join('/')
}

function list(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value.slice(0, MAX_ENTRIES) : []
}

function record(value: unknown): Record<string, unknown> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
}
