/**
 * The manifests of an archive, with the verified files that they need. Engines save only the platforms that they have pulled, but keep the
 * index of all platforms. That index is replaced by a new one that lists only the entries present, because an engine would fail on the
 * others.
 */
import { asRecord, parseJson } from '../../../core/lib/unknown-values.ts'
import { digestOf, inlineBytes, isImageConfig, readManifest, type Descriptor } from '../distribution/oci-manifest.ts'
import { invalid, shown } from './archive-faults.ts'
import type { FindFile } from './archive-files.ts'
import type { ArchiveSpool, SpooledFile } from './archive-spool.ts'
import { OCI_INDEX, OCI_MANIFEST, type StoredManifest } from './image-set.ts'

/** A manifest or an index of which nothing is missing. */
export interface WholeManifest extends StoredManifest {
  readonly digest: string
  /** The files of its config and its layers, by digest. Foreign layers may be left out. */
  readonly blobs: ReadonlyMap<string, SpooledFile>
  readonly config?: SpooledFile
  /** The entries of an index. */
  readonly children: readonly WholeManifest[]
}

/** The digest of the first part of a manifest that the archive does not have. */
export interface Lack {
  readonly lacking: string
}

/** An entry of an index: as it is read, and as it is written there. */
export interface IndexEntry {
  readonly descriptor: Descriptor
  readonly written: Readonly<Record<string, unknown>>
}

/** The limit on the total size of all manifests, which stay in memory. */
const MAX_MANIFESTS_BYTES = 64 * 1024 * 1024
const MAX_NESTED_INDEXES = 8

export class ManifestGraph {
  readonly #find: FindFile
  readonly #spool: ArchiveSpool
  readonly #known = new Map<string, WholeManifest | Lack>()
  readonly #files = new Map<string, SpooledFile>()
  /** The verified diff id of each layer. Images share layers, and verifying a compressed one means unpacking all of it. */
  readonly #diffIds = new Map<SpooledFile, string>()
  #manifestsBytes = 0

  constructor(find: FindFile, spool: ArchiveSpool) {
    this.#find = find
    this.#spool = spool
  }

  /** The manifest that a descriptor names. If it is an index with missing entries, it is rewritten and so has a different digest. */
  async named(descriptor: Descriptor, depth: number = 0): Promise<WholeManifest | Lack> {
    const { digest, mediaType } = descriptor
    const file = await this.#file(descriptor)
    if (file === undefined) return { lacking: digest }
    const found = this.#known.get(digest) ?? (await this.inFile(file, { digest, mediaType }, depth))
    this.#known.set(digest, found)
    return found
  }

  /** The manifest in a file. The given media type counts if the manifest states none. */
  async inFile(file: SpooledFile, given: { digest: string; mediaType: string }, depth: number = 0): Promise<WholeManifest | Lack> {
    if (depth > MAX_NESTED_INDEXES) throw invalid(`its indexes are nested more than ${MAX_NESTED_INDEXES} deep`)
    this.#manifestsBytes += file.size
    if (this.#manifestsBytes > MAX_MANIFESTS_BYTES) throw invalid('its manifests are too large')
    const bytes = await this.#spool.read(file)
    const { blobs: listed, manifests, fault, hasUnreadEntries } = readManifest(bytes)
    if (fault !== undefined) throw invalid(`${shown(file.name)} is not a usable manifest: ${fault}`)
    const document = asRecord(parseJson(bytes.toString()))
    const types = [document['mediaType'], given.mediaType].filter((type): type is string => typeof type === 'string' && isMediaType(type))
    const mediaType = types[0] ?? (manifests.length > 0 ? OCI_INDEX : OCI_MANIFEST)
    const blobs = new Map<string, SpooledFile>()
    for (const blob of listed) {
      const found = await this.#file(blob)
      if (found !== undefined) blobs.set(blob.digest, found)
      else if (blob.urls === undefined) return { lacking: blob.digest }
    }
    const whole = { digest: given.digest, mediaType, bytes, blobs }
    if (manifests.length === 0) {
      const config = blobs.get(String(asRecord(document['config'])['digest']))
      if (config !== undefined) await this.#checkLayers(config, listed, blobs)
      return { ...whole, config, children: [] }
    }

    const entries = entriesOf(bytes)
    const present = await this.#present(entries, depth)
    if ('lacking' in present) return present
    const children = present.map(({ manifest }) => manifest)
    const isSame = entries.every(({ descriptor }, at) => descriptor.digest === children[at]?.digest)
    if (isSame && hasUnreadEntries !== true) return { ...whole, children }
    const kept = present.map(({ written: { data: _data, ...written }, manifest }) => ({ ...written, ...descriptorFor(manifest) }))
    return { ...madeManifest({ ...document, mediaType, manifests: kept }), children }
  }

  /**
   * Refuses a manifest whose layers are not those of its config, in their order. Docker 25.0.0 saves such manifests, and podman would
   * build another file system from them under the same image id.
   */
  async #checkLayers(config: SpooledFile, [ofConfig, ...layers]: readonly Descriptor[], files: WholeManifest['blobs']): Promise<void> {
    if (!isImageConfig(ofConfig!)) return
    const document = asRecord(parseJson((await this.#spool.read(config)).toString()))
    const diffIds: unknown[] = [asRecord(document['rootfs'])['diff_ids'] ?? []].flat()
    // Some artifacts borrow the media type of an image's config, and list no diff ids for their files.
    if (diffIds.length < layers.length && !isForEngines(document, layers)) return
    if (diffIds.length !== layers.length)
      throw invalid(`its manifest lists ${layers.length} layers for ${shown(config.name)}, which has ${diffIds.length}`)
    for (const [at, { digest, mediaType }] of layers.entries()) {
      const file = files.get(digest)
      const diffId = typeof diffIds[at] === 'string' ? diffIds[at] : ''
      const compression = (['gzip', 'zstd'] as const).find((name) => mediaType.split(/[.+]/).at(-1) === name)
      const isAsStated = file?.compression === compression && (compression !== undefined || mediaType.endsWith('.tar'))
      if (file === undefined || !isAsStated || this.#diffIds.get(file) === diffId) continue
      if (!(await this.#spool.matches(file, diffId, compression)))
        throw invalid(`its manifest and its config ${shown(config.name)} disagree on layer ${at + 1}, as in archives of docker 25.0.0`)
      this.#diffIds.set(file, diffId)
    }
  }

  /** The entries of an index that are complete, without the attestations of incomplete ones. Attestations alone do not make an image. */
  async #present(entries: readonly IndexEntry[], depth: number): Promise<(IndexEntry & { manifest: WholeManifest })[] | Lack> {
    const present: (IndexEntry & { manifest: WholeManifest })[] = []
    const lacks = new Map<unknown, Lack>()
    for (const entry of entries) {
      const manifest = await this.named(entry.descriptor, depth + 1)
      if ('lacking' in manifest) lacks.set(entry.descriptor.digest, manifest)
      else present.push({ ...entry, manifest })
    }
    const kept = present.filter(({ written }) => !lacks.has(asRecord(written['annotations'])['vnd.docker.reference.digest']))
    const [lack] = lacks.values()
    return lack === undefined || kept.some(({ descriptor }) => descriptor.isAttestation !== true) ? kept : lack
  }

  /** The verified file of a descriptor; undefined if the archive does not have it. */
  async #file(descriptor: Descriptor): Promise<SpooledFile | undefined> {
    const { digest, size } = descriptor
    const file = this.#files.get(digest) ?? (await this.#verified(descriptor))
    if (file === undefined) return undefined
    this.#files.set(digest, file)
    if (file.size !== size) throw invalid(`${shown(file.name)} has ${file.size} bytes, but is listed with ${size}`)
    return file
  }

  async #verified(descriptor: Descriptor): Promise<SpooledFile | undefined> {
    const { digest } = descriptor
    const [algorithm, hex = ''] = digest.split(':')
    // The first name is that of an OCI layout, and the others are those of podman's docker-dir and skopeo's dir.
    for (const name of [`blobs/${algorithm}/${hex}`, hex, `${hex}.manifest.json`]) {
      const file = await this.#find(name)
      if (file === undefined) continue
      if (await this.#spool.matches(file, digest)) return file
      throw invalid(`${shown(name)} is damaged: its bytes have another digest`)
    }
    const inline = inlineBytes(descriptor)
    return inline === undefined ? undefined : await this.#spool.add(digest, inline.length, [inline])
  }
}

/** The entries of an index that name manifests. */
export function entriesOf(index: Buffer): IndexEntry[] {
  const all = [asRecord(parseJson(index.toString()))['manifests']].flat()
  // Several entries may have one digest, so each is read by itself.
  return all.flatMap((written) => {
    const { manifests } = readManifest(Buffer.from(JSON.stringify({ manifests: [written] })))
    return manifests.map((descriptor) => ({ descriptor, written: asRecord(written) }))
  })
}

/** A new manifest or index, as yet without its parts. The same document always gives the same bytes. */
export function madeManifest(document: { readonly mediaType: string; readonly [key: string]: unknown }): WholeManifest {
  const bytes = Buffer.from(JSON.stringify(document))
  return { digest: digestOf(bytes), mediaType: document.mediaType, bytes, blobs: new Map(), children: [] }
}

export function descriptorFor({ mediaType, digest, bytes }: WholeManifest): Descriptor {
  return { mediaType, digest, size: bytes.length }
}

/** Whether a config names a system that engines run on, and all layers are those of a file system. */
function isForEngines({ os }: Readonly<Record<string, unknown>>, layers: readonly Descriptor[]): boolean {
  return (os === 'linux' || os === 'windows') && layers.every(({ mediaType }) => /\.(?:layer|rootfs)\..*\btar\b/.test(mediaType))
}

/** The mirror sends a manifest's type as a header, so it must be well-formed (RFC 6838 §4.2). */
function isMediaType(text: string): boolean {
  return /^[\w.+-]{1,127}\/[\w.+-]{1,127}$/.test(text)
}
