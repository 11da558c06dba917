/** Writes images as a tar that engines load. Manifests, configs and layers keep their bytes, so the images keep their ids. */
import { fail } from '../../../system/errors.ts'
import { fileOf, packTar, type ArchivedFile } from '../../../system/tar/tar-gzip.ts'
import { digestOf, readManifest } from '../distribution/oci-manifest.ts'
import { CONTAINERD_NAME, OCI_INDEX, OCI_NAME } from './image-set.ts'

/** One platform's manifest under fully qualified names. */
export interface LoadedImage {
  readonly names: readonly string[]
  readonly mediaType: string
  readonly manifest: Uint8Array
}

type OpenBlob = (digest: string, size: number) => Promise<AsyncIterable<Uint8Array>>

/**
 * `docker` is the format of `docker save` before version 25. `hybrid` is also an OCI layout, by which containerd keeps the manifest's
 * digest. Each blob is opened once, when its turn comes. Its pieces must not be changed later, and its failures are thrown as they are.
 */
export async function* imageArchive(
  images: readonly LoadedImage[],
  openBlob: OpenBlob,
  format: 'hybrid' | 'docker',
): AsyncIterable<Uint8Array> {
  yield* packTar(filesOf(images, openBlob, format === 'hybrid'))
}

/** The lists come last, so that an engine finds no image in an archive that is cut off. */
async function* filesOf(images: readonly LoadedImage[], openBlob: OpenBlob, isLayout: boolean): AsyncGenerator<ArchivedFile> {
  const written = new Set<string>()
  const isNew = (digest: string): boolean => written.size < written.add(digest).size
  const items: object[] = []
  const entries: object[] = []
  for (const { names, mediaType, manifest } of images) {
    const digest = digestOf(manifest)
    const { blobs, manifests, fault = manifests.length > 0 ? 'it is an index of several images' : undefined } = readManifest(manifest)
    if (fault !== undefined) throw fail('image-unsupported', { name: names[0] ?? digest, reason: fault })
    for (const blob of blobs) if (isNew(blob.digest)) yield { name: pathOf(blob.digest), bytes: blob.size, body: opened(blob, openBlob) }
    if (isLayout && isNew(digest)) yield fileOf(pathOf(digest), manifest)
    const [config, ...layers] = blobs.map((blob) => pathOf(blob.digest))
    // Docker's format has no names with a digest.
    items.push({ Config: config, RepoTags: names.filter((name) => !name.includes('@')), Layers: layers })
    const entry = { mediaType, digest, size: manifest.length }
    const named = names.map((name) => ({ ...entry, annotations: { [CONTAINERD_NAME]: name, [OCI_NAME]: name } }))
    entries.push(...(named.length === 0 ? [entry] : named))
  }
  if (isLayout) {
    yield fileOf('index.json', JSON.stringify({ schemaVersion: 2, mediaType: OCI_INDEX, manifests: entries }))
    yield fileOf('oci-layout', JSON.stringify({ imageLayoutVersion: '1.0.0' }))
  }
  yield fileOf('manifest.json', JSON.stringify(items))
}

/** Opens a blob only when it is read, so that none stays open if the archive's reader has left. */
async function* opened({ digest, size }: { digest: string; size: number }, openBlob: OpenBlob): AsyncGenerator<Uint8Array> {
  yield* await openBlob(digest, size)
}

function pathOf(digest: string): string {
  return `blobs/${digest.replace(':', '/')}`
}
