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
import { ArchiveSpool, type SpoolOptions } from './archive-spool.ts'
import { pickedFrom, withoutCompanions } from './chosen-entries.ts'
import { DockerListing, textsIn } from './docker-listing.ts'
import { CONTAINERD_NAME, OCI_NAME, type ImageSet, type StoredManifest } from './image-set.ts'
import { imagesOf, labelOf, type FoundImage, type Listed } from './listed-images.ts'
import { entriesOf, ManifestGraph, type WholeManifest } from './manifest-graph.ts'

export interface ArchivedImages extends ImageSet {
  /** Every config and layer of the manifests, by digest, as a verified copy in the spool. Foreign layers may be left out. */
  readonly blobs: ReadonlyMap<string, { path: string; size: number }>
  /** The entries that were left out, the digests that have changed, and the names that were guessed. */
  readonly warnings: readonly string[]
  /** See `Listed`. */
  readonly edited?: string
}

export interface ArchiveOptions extends SpoolOptions {
  /** Only the images with this name or tag are taken. */
  readonly pick?: string
}

/** The most images that an archive may list. Each costs some reads and a manifest in memory. */
const MAX_LISTED_IMAGES = 10_000
const MAX_ENTRY_WARNINGS = 10
const BASE_NAME = 'org.opencontainers.image.base.name'
const BASE_DIGEST = 'org.opencontainers.image.base.digest'
/** The media types of entries that name a manifest or an index. An entry without a type is taken for one too. */
const MANIFEST_TYPE = /^$|\.(?:manifest|index)\./

/**
 * `stream` is a tar, plain or in gzip. The blobs are in a new folder below `spool`, which the caller removes; after a failure it is gone.
 * Errors: image-archive-invalid, usage, those of the folder, the stream, the spool and the reservation, and the signal's reason.
 */
export async function readImageArchive(
  source: { folder: string } | { stream: AsyncIterable<Uint8Array> },
  spool: string,
  options: ArchiveOptions = {},
): Promise<ArchivedImages> {
  const { signal, pick } = options
  const files = await ArchiveSpool.create(spool, options)
  try {
    const find = 'folder' in source ? await filesOfFolder(source.folder, files) : await filesOfTar(source.stream, files, signal)
    const listed = await listedIn(find, files)
    const picked = pick === undefined ? listed : pickedFrom(listed, pick)
    const sent = withoutCompanions(picked)
    const set = setOf(await imagesOf(sent, files))
    await files.keepOnly(set.blobs.values())
    const count = picked.length - sent.length
    const leftOut = count === 0 ? [] : [`The source has signatures or other artifacts beside its images. ${count} of them are not sent.`]
    const ofEntries = new Set([...changedDigests(sent, set), ...sent.flatMap(({ warning }) => warning ?? [])])
    const edited = sent.find((entry) => entry.edited !== undefined)?.edited
    return { ...set, ...(edited && { edited }), warnings: [...leftOut, ...[...ofEntries].slice(0, MAX_ENTRY_WARNINGS)] }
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
  if (inLayout.length > 0) return withBaseNames(Array.isArray(items) ? withRepoTags(inLayout, limited(items)) : inLayout)
  if (file === undefined) {
    if (index !== undefined) throw invalid('its index.json lists no image')
    throw invalid('it has neither manifest.json nor index.json at its top', 'no-image')
  }
  if (isRecord(items)) return [{ manifest: await graph.inFile(file, { digest: file.digest, mediaType: '' }) }]
  if (!Array.isArray(items) || items.length === 0) throw invalid('its manifest.json lists no image')
  const docker = new DockerListing(find, spool)
  const listed: Listed[] = []
  for (const item of limited(items).map(asRecord)) {
    const entry = await docker.manifestOf(item)
    const names = limited(textsIn(item['RepoTags']))
    listed.push(...(names.length === 0 ? [entry] : names.map((name) => ({ ...entry, name }))))
  }
  return listed
}

async function listedInLayout(index: Buffer, graph: ManifestGraph): Promise<Listed[]> {
  const document = parseJson(index.toString())
  if (!isRecord(document)) throw invalid('its index.json is damaged')
  // An entry of an unknown media type must cause no error (OCI image specification, "Image Index").
  const isOfManifest = (entry: unknown): boolean => MANIFEST_TYPE.test(textsIn([asRecord(entry)['mediaType']])[0] ?? '')
  const count = limited([document['manifests'] ?? []].flat()).filter(isOfManifest).length
  const entries = entriesOf(index).filter(({ written }) => isOfManifest(written))
  if (entries.length < count) throw invalid('its index.json has an entry that names no manifest by its size and digest')
  const listed: Listed[] = []
  for (const { descriptor, written } of entries) {
    const annotations = asRecord(written['annotations'])
    // Attestations and signatures that are listed beside an image are not images themselves.
    if (descriptor.isAttestation === true || annotations['io.containerd.manifest.subject'] !== undefined) continue
    const [whole, tag] = [annotations[CONTAINERD_NAME], annotations[OCI_NAME]].map((text) => (isName(text) ? text : undefined))
    const manifest = await graph.named(descriptor)
    const name = whole ?? (/[/:]/.test(tag ?? '') ? tag : undefined)
    const baseName = (name ?? tag) === undefined ? nameByZarf(annotations, manifest) : undefined
    const entry = { manifest, tag, baseName, platform: written['platform'], digest: descriptor.digest }
    // Older versions of BuildKit write all names of an image into one annotation, with commas between them.
    const names = limited(name?.split(',').filter(isName) ?? [])
    listed.push(...(names.length === 0 ? [entry] : names.map((one) => ({ ...entry, name: one }))))
    limited(listed)
  }
  return listed
}

/**
 * Older versions of zarf put an image's own name into the annotation for its base image. A real base must not name the image, which would
 * then hide it. Builders state a base in the manifest too, or together with its digest, and zarf does neither.
 */
function nameByZarf(annotations: Readonly<Record<string, unknown>>, manifest: Listed['manifest']): string | undefined {
  const name = annotations[BASE_NAME]
  if (!isName(name) || annotations[BASE_DIGEST] !== undefined || 'lacking' in manifest) return undefined
  const statesBase = ({ bytes, children }: WholeManifest): boolean =>
    asRecord(asRecord(parseJson(Buffer.from(bytes).toString()))['annotations'])[BASE_NAME] === name || children.some(statesBase)
  return statesBase(manifest) ? undefined : name
}

/** Gives the entries that have no name from anywhere else the one that zarf has written. */
function withBaseNames(listed: readonly Listed[]): Listed[] {
  const warning = `Images without a name have got the one in their annotation ${BASE_NAME}, where zarf writes it.`
  return listed.map((entry) =>
    entry.name === undefined && entry.baseName !== undefined ? { ...entry, name: entry.baseName, warning } : entry,
  )
}

/** Gives the entries without a name the names that `manifest.json` has for their configs. */
function withRepoTags(listed: readonly Listed[], items: readonly unknown[]): Listed[] {
  const tags = new Map(items.map(asRecord).map((item) => [item['Config'], limited(textsIn(item['RepoTags']))]))
  return listed.flatMap((entry) => {
    const names = entry.name === undefined && 'digest' in entry.manifest ? (tags.get(entry.manifest.config?.name) ?? []) : []
    return names.length === 0 ? [entry] : names.map((name) => ({ ...entry, name }))
  })
}

/** Warns of each digest that an entry states, also in its name, and under which nothing is sent. Pods may have pinned it. */
function changedDigests(entries: readonly Listed[], { manifests }: ImageSet): string[] {
  return entries.flatMap((entry) => {
    const stated = /@(sha\d+:[0-9a-f]+)$/.exec(entry.name ?? '')?.[1] ?? entry.digest
    if (stated === undefined || manifests.has(stated) || 'lacking' in entry.manifest) return []
    const cause = stated === entry.digest ? 'lacks some of its platforms' : 'has another manifest'
    return `The digest of ${labelOf(entry)} changes from ${stated} to ${entry.manifest.digest}, because the source ${cause}.`
  })
}

function isName(text: unknown): text is string {
  return typeof text === 'string' && text !== ''
}

function limited<T>(list: readonly T[]): readonly T[] {
  if (list.length > MAX_LISTED_IMAGES) throw invalid(`it lists more than ${MAX_LISTED_IMAGES} images`)
  return list
}

function setOf(images: readonly FoundImage[]): Omit<ArchivedImages, 'warnings'> {
  const manifests = new Map<string, StoredManifest>()
  const blobs = new Map<string, { path: string; size: number }>()
  const add = ({ digest, mediaType, bytes, blobs: files, children }: WholeManifest): void => {
    if (manifests.has(digest)) return
    manifests.set(digest, { mediaType, bytes })
    for (const [blob, { path, size }] of files) blobs.set(blob, { path, size })
    for (const child of children) add(child)
  }
  for (const { manifest } of images) add(manifest)
  return {
    images: images.map(({ names, tags, manifest }) => ({ names, tags: tags.length > 0 ? tags : undefined, digest: manifest.digest })),
    manifests,
    blobs,
  }
}
