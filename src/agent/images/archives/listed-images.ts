/** Makes images of the entries that an archive lists. Entries with one name and different platforms become one index. */
import { asRecord, parseJson } from '../../../core/lib/unknown-values.ts'
import { platformText } from '../distribution/oci-manifest.ts'
import { invalid, shown } from './archive-faults.ts'
import type { ArchiveSpool } from './archive-spool.ts'
import { DOCKER_LIST, DOCKER_MANIFEST, OCI_INDEX } from './image-set.ts'
import { descriptorFor, madeManifest, type Lack, type WholeManifest } from './manifest-graph.ts'

/** An entry of `index.json`, or one name of an item of `manifest.json`. */
export interface Listed {
  readonly manifest: WholeManifest | Lack
  readonly name?: string
  /** A bare tag. It does not name the image, but entries with the same tag are grouped like those with the same name. */
  readonly tag?: string
  /** The name that zarf has written, which counts only if the entry gets no other. */
  readonly baseName?: string
  /** The platform, as the entry states it. */
  readonly platform?: unknown
  /** The digest, as the entry states it. */
  readonly digest?: string
  /** For the user, if the entry is sent. */
  readonly warning?: string
  /** Says that the image's config does not match its id. */
  readonly edited?: string
}

export interface FoundImage {
  readonly names: string[]
  /** The bare tags of entries without a name. */
  readonly tags: string[]
  readonly manifest: WholeManifest
}

const PLATFORM_KEYS = ['architecture', 'os', 'os.version', 'variant']

/** The images in the order of their first entries, each once. */
export async function imagesOf(entries: readonly Listed[], spool: ArchiveSpool): Promise<FoundImage[]> {
  const images = new Map<string, FoundImage>()
  for (const group of groupsOf(entries)) {
    const manifest = await joined(group, spool)
    const image = images.get(manifest.digest) ?? { names: [], tags: [], manifest }
    images.set(manifest.digest, image)
    const { name, tag } = group[0]!
    if (name !== undefined) image.names.push(name)
    else if (tag !== undefined) image.tags.push(tag)
  }
  // Kubernetes also lists each image under its id, which is no name to send it by.
  for (const { names } of images.values()) {
    const others = names.filter((name) => !isImageId(name))
    if (others.length > 0) names.splice(0, Infinity, ...others)
  }
  return [...images.values()]
}

/** Whether a name is only the id of an image. */
export function isImageId(name: string): boolean {
  return /^sha256:[0-9a-f]{64}$/.test(name)
}

/** An entry's name or tag, fit for a message. */
export function labelOf({ name, tag }: Listed): string {
  return (name ?? tag) === undefined ? 'an image' : shown(name ?? tag ?? '')
}

function groupsOf(entries: readonly Listed[]): Listed[][] {
  // Some build tools write the index of one image as `index.json` itself: its entries have no names, and each has another platform.
  const platforms = entries.filter(({ name, tag }) => (name ?? tag) === undefined).map(({ platform }) => platformText(platform))
  const isOneIndex = !platforms.includes(undefined) && new Set(platforms).size === platforms.length
  const groups = new Map<unknown, Listed[]>()
  for (const entry of entries) {
    const key = entry.name ?? entry.tag ?? (isOneIndex ? undefined : entry)
    if (!groups.has(key)) groups.set(key, [])
    groups.get(key)?.push(entry)
  }
  return [...groups.values()]
}

async function joined(group: readonly Listed[], spool: ArchiveSpool): Promise<WholeManifest> {
  const { manifest: first } = group[0]!
  const label = labelOf(group[0]!)
  const whole = new Map<string, { manifest: WholeManifest; platform: unknown }>()
  for (const { manifest, platform } of group) if (!('lacking' in manifest)) whole.set(manifest.digest, { manifest, platform })
  const children = [...whole.values()].map(({ manifest }) => manifest)
  if (children.length === 0 && 'lacking' in first) throw invalid(`it lacks the part ${first.lacking} of ${label}`)
  if (children.length === 1) return children[0]!

  const entries = new Map<string, object>()
  for (const { manifest, platform: stated } of whole.values()) {
    const config = manifest.config === undefined ? undefined : parseJson((await spool.read(manifest.config)).toString())
    const source = asRecord(stated ?? config)
    const platform = Object.fromEntries(PLATFORM_KEYS.map((key) => [key, source[key]]))
    const key = JSON.stringify(platform)
    if (platformText(platform) === undefined || entries.has(key))
      throw invalid(`it has several images as ${label}, and their platforms do not tell them apart`)
    entries.set(key, { ...descriptorFor(manifest), platform })
  }
  const mediaType = children.every((child) => child.mediaType === DOCKER_MANIFEST) ? DOCKER_LIST : OCI_INDEX
  return { ...madeManifest({ schemaVersion: 2, mediaType, manifests: [...entries.values()] }), children }
}
