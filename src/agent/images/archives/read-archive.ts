/**
 * Reads the images of an archive or a folder, in one pass and with bounded memory. The file that lists them tells the format:
 *
 *  - `index.json`: an OCI layout (OCI image specification, "Image Layout"), as from buildx, `ctr images export` and docker since 25.
 *  - `manifest.json` with a list: the format of `docker save` and `podman save`.
 *  - `manifest.json` with a registry's manifest: podman's docker-dir and skopeo's dir.
 *
 * An archive with both files is read by its `index.json`, as containerd reads it, because that keeps the digests.
 */
import { asRecord, isRecord, parseJson } from '../../../core/lib/unknown-values.ts'
import { invalid } from './archive-faults.ts'
import { filesOfFolder, filesOfTar, type FindFile } from './archive-files.ts'
import { ArchiveSpool } from './archive-spool.ts'
import { DockerListing, textsIn } from './docker-listing.ts'
import { CONTAINERD_NAME, OCI_NAME, type ImageSet, type StoredManifest } from './image-set.ts'
import { imagesOf, type FoundImage, type Listed } from './listed-images.ts'
import { entriesOf, ManifestGraph, type WholeManifest } from './manifest-graph.ts'

export interface ArchivedImages extends ImageSet {
  /** Every config and layer of the manifests, by digest, as a verified copy in the spool. Foreign layers may be left out. */
  readonly blobs: ReadonlyMap<string, { path: string; size: number }>
}

/** The most images that an archive may list. Each costs some reads and a manifest in memory. */
const MAX_LISTED_IMAGES = 10_000

/**
 * `stream` is a tar, plain or in gzip. The blobs are in a new folder below `spool`, which the caller removes; after a failure it is gone.
 * Errors: image-archive-invalid, those of reading the folder and of writing the spool, those of the stream, and the signal's reason.
 */
export async function readImageArchive(
  source: { folder: string } | { stream: AsyncIterable<Uint8Array> },
  spool: string,
  signal?: AbortSignal,
): Promise<ArchivedImages> {
  const files = await ArchiveSpool.create(spool, signal)
  try {
    const find = 'folder' in source ? await filesOfFolder(source.folder, files) : await filesOfTar(source.stream, files, signal)
    const set = setOf(await imagesOf(await listedIn(find, files), files))
    await files.keepOnly(set.blobs.values())
    return set
  } catch (error) {
    await files.remove()
    throw error
  }
}

async function listedIn(find: FindFile, spool: ArchiveSpool): Promise<Listed[]> {
  const graph = new ManifestGraph(find, spool)
  const index = await find('index.json')
  const inLayout = index === undefined ? [] : await listedInLayout(await spool.read(index), graph)
  const file = await find('manifest.json')
  const items = file === undefined ? undefined : parseJson((await spool.read(file)).toString())
  if (inLayout.length > 0) return Array.isArray(items) ? withRepoTags(inLayout, limited(items)) : inLayout
  if (file === undefined) {
    if (index !== undefined) throw invalid('its index.json lists no image')
    throw invalid('it has neither manifest.json nor index.json at its top', 'no-image')
  }
  if (isRecord(items)) return [{ manifest: await graph.inFile(file, { digest: file.digest, mediaType: '' }) }]
  if (!Array.isArray(items) || items.length === 0) throw invalid('its manifest.json lists no image')
  const docker = new DockerListing(find, spool)
  const listed: Listed[] = []
  for (const item of limited(items).map(asRecord)) {
    const manifest = await docker.manifestOf(item)
    const names = limited(textsIn(item['RepoTags']))
    listed.push(...(names.length === 0 ? [{ manifest }] : names.map((name) => ({ manifest, name }))))
  }
  return listed
}

async function listedInLayout(index: Buffer, graph: ManifestGraph): Promise<Listed[]> {
  const document = parseJson(index.toString())
  if (!isRecord(document)) throw invalid('its index.json is damaged')
  const count = limited([document['manifests'] ?? []].flat()).length
  const entries = entriesOf(index)
  if (entries.length < count) throw invalid('its index.json has an entry that names no manifest by its size and digest')
  const listed: Listed[] = []
  for (const { descriptor, written } of entries) {
    const annotations = asRecord(written['annotations'])
    // Attestations and signatures that are listed beside an image are not images themselves.
    if (descriptor.isAttestation === true || annotations['io.containerd.manifest.subject'] !== undefined) continue
    const [whole, tag] = [annotations[CONTAINERD_NAME], annotations[OCI_NAME]].map((text) => (isName(text) ? text : undefined))
    const name = whole ?? (/[/:]/.test(tag ?? '') ? tag : undefined)
    listed.push({ manifest: await graph.named(descriptor), name, tag, platform: written['platform'] })
  }
  return listed
}

/** Gives the entries without a name the names that `manifest.json` has for their configs. */
function withRepoTags(listed: readonly Listed[], items: readonly unknown[]): Listed[] {
  const tags = new Map(items.map(asRecord).map((item) => [item['Config'], limited(textsIn(item['RepoTags']))]))
  return listed.flatMap((entry) => {
    const names = entry.name === undefined && 'digest' in entry.manifest ? (tags.get(entry.manifest.config?.name) ?? []) : []
    return names.length === 0 ? [entry] : names.map((name) => ({ ...entry, name }))
  })
}

function isName(text: unknown): text is string {
  return typeof text === 'string' && text !== ''
}

function limited<T>(list: readonly T[]): readonly T[] {
  if (list.length > MAX_LISTED_IMAGES) throw invalid(`it lists more than ${MAX_LISTED_IMAGES} images`)
  return list
}

function setOf(images: readonly FoundImage[]): ArchivedImages {
  const manifests = new Map<string, StoredManifest>()
  const blobs = new Map<string, { path: string; size: number }>()
  const add = ({ digest, mediaType, bytes, blobs: files, children }: WholeManifest): void => {
    if (manifests.has(digest)) return
    manifests.set(digest, { mediaType, bytes })
    for (const [blob, { path, size }] of files) blobs.set(blob, { path, size })
    for (const child of children) add(child)
  }
  for (const { manifest } of images) add(manifest)
  return { images: images.map(({ names, manifest }) => ({ names, digest: manifest.digest })), manifests, blobs }
}
