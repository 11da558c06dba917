/** Finds all blobs of an image for some platforms, through any indexes. It fails rather than name less than the image. */
import { fail } from '../../../../system/errors.ts'
import type { Descriptor, OciManifest } from '../oci-manifest.ts'
import { ALL_PLATFORMS, entriesFor, narrowerPlatform, ownPlatform, ownVariants } from './platforms.ts'

/** Gets the manifest that an entry of an index names. */
export type ReadEntry = (entry: Descriptor) => Promise<OciManifest>

/** The most manifests of one image, and the most indexes within each other. */
const MAX_MANIFESTS = 1024
const MAX_DEPTH = 16

/** Each blob once. No platforms mean this machine's. Errors: image-not-found, image-unsupported, those of `read`. */
export async function blobsOfImage(name: string, top: OciManifest, platforms: readonly string[], read: ReadEntry): Promise<Descriptor[]> {
  const walk = new Walk(name, read)
  for (const wanted of platforms.length === 0 ? [ownPlatform()] : platforms) {
    const choices = [platforms.length === 0 ? ownVariants() : [], [wanted], [narrowerPlatform(wanted) ?? []].flat()]
    let isFound = false
    for (const choice of choices) if (!isFound) for (const platform of choice) isFound = (await walk.take(top, platform, 0)) || isFound
    if (isFound) continue
    const known = [...walk.platforms].join(', ') || 'no platform that it names'
    throw fail('image-not-found', { name, where: `for ${wanted}: it is there for ${known}`, variant: 'platform' })
  }
  return [...walk.blobs.values()]
}

class Walk {
  readonly blobs: Map<string, Descriptor> = new Map()
  /** The platforms that the indexes name. */
  readonly platforms: Set<string> = new Set()
  readonly #name: string
  readonly #read: ReadEntry
  readonly #manifests: Map<string, Promise<OciManifest>> = new Map()
  /** By digest and platform, so that an entry which many indexes list is visited once. */
  readonly #taken: Map<string, Promise<boolean>> = new Map()

  constructor(name: string, read: ReadEntry) {
    this.#name = name
    this.#read = read
  }

  /** Adds the blobs of a manifest for a platform, and says whether it has any. */
  async take({ blobs, manifests, fault, hasUnreadEntries }: OciManifest, platform: string, depth: number): Promise<boolean> {
    if (fault !== undefined) throw this.#unsupported(fault)
    if (depth > MAX_DEPTH) throw this.#unsupported(`it has more than ${MAX_DEPTH} indexes within each other`)
    for (const blob of blobs) this.blobs.set(blob.digest, blob)
    for (const entry of manifests) if (entry.platform !== undefined) this.platforms.add(entry.platform)
    const takeAll = async (entries: readonly Descriptor[]): Promise<boolean> =>
      (await Promise.all(entries.map((entry) => this.#takeEntry(entry, platform, depth + 1)))).includes(true)
    const isAll = platform === ALL_PLATFORMS
    if (!isAll && (await takeAll(entriesFor(manifests, platform)))) return true
    if (hasUnreadEntries === true) throw this.#unsupported('an entry of its index has no size, or no digest in sha256 or sha512')
    if (manifests.length === 0) return true
    // An entry without a platform fits every machine that has no entry of its own.
    return takeAll(isAll ? manifests : manifests.filter((entry) => entry.platform === undefined && entry.isAttestation !== true))
  }

  #takeEntry(entry: Descriptor, platform: string, depth: number): Promise<boolean> {
    const key = `${entry.digest} ${platform}`
    const taken = this.#taken.get(key) ?? this.#manifest(entry).then((manifest) => this.take(manifest, platform, depth))
    this.#taken.set(key, taken)
    return taken
  }

  async #manifest(entry: Descriptor): Promise<OciManifest> {
    if (this.#manifests.size > MAX_MANIFESTS) throw this.#unsupported(`it has more than ${MAX_MANIFESTS} manifests`)
    const manifest = this.#manifests.get(entry.digest) ?? this.#read(entry)
    this.#manifests.set(entry.digest, manifest)
    return manifest
  }

  #unsupported(reason: string): Error {
    return fail('image-unsupported', { name: this.#name, reason })
  }
}
