/**
 * The images in the `manifest.json` of `docker save`. That file lists paths and has no registry's manifest, so one is made. The config
 * keeps its bytes, and so the image keeps its id. Layers stay as they are, which is usually plain tar.
 *
 *     manifest.json = [{ Config: path, RepoTags: [name] | null, Layers: [path], LayerSources?: { diff id: descriptor } }]
 */
import { asRecord, parseJson } from '../../../core/lib/unknown-values.ts'
import { readManifest, type Descriptor } from '../distribution/oci-manifest.ts'
import { invalid, shown } from './archive-faults.ts'
import type { FindFile } from './archive-files.ts'
import type { ArchiveSpool, SpooledFile } from './archive-spool.ts'
import { DOCKER_MANIFEST, OCI_MANIFEST } from './image-set.ts'
import type { Listed } from './listed-images.ts'
import { madeManifest } from './manifest-graph.ts'

/** Docker's media types are used wherever possible, because podman ignores a config's HEALTHCHECK under an OCI manifest. */
const DOCKER_TYPES = {
  manifest: DOCKER_MANIFEST,
  config: 'application/vnd.docker.container.image.v1+json',
  layer: (compression?: string) => `application/vnd.docker.image.rootfs.diff.tar${compression === undefined ? '' : `.${compression}`}`,
}
/** Only OCI has a type for layers in zstd. */
const OCI_TYPES = {
  manifest: OCI_MANIFEST,
  config: 'application/vnd.oci.image.config.v1+json',
  layer: (compression?: string) => `application/vnd.oci.image.layer.v1.tar${compression === undefined ? '' : `+${compression}`}`,
}

export class DockerListing {
  readonly #find: FindFile
  readonly #spool: ArchiveSpool
  /** Caches the verified diff id of each file. Images share layers, and verifying a compressed layer means reading all of it. */
  readonly #diffIds = new Map<SpooledFile, string>()

  constructor(find: FindFile, spool: ArchiveSpool) {
    this.#find = find
    this.#spool = spool
  }

  /** The manifest for one item of the list, and a sentence if its config was changed after it was saved. */
  async manifestOf(item: Readonly<Record<string, unknown>>): Promise<Pick<Listed, 'manifest' | 'edited'>> {
    const config = await this.#config(item['Config'])
    const rootfs = asRecord(parseJson((await this.#spool.read(config)).toString()))['rootfs']
    // A config can be verified only by its file name, in which all common tools put its digest. Docker does not check that, so people
    // edit a config and keep its name.
    const hex = /(?:^|[/:])([0-9a-f]{64})(?:\.json)?$/.exec(String(item['Config']))?.[1]
    const isChanged = hex !== undefined && config.digest !== `sha256:${hex}`
    if (rootfs === undefined)
      throw invalid(`${shown(config.name)} ${isChanged ? 'is damaged: its bytes have another digest' : 'is not the config of an image'}`)
    const diffIds = textsIn(asRecord(rootfs)['diff_ids'])
    const names = textsIn(item['Layers'])
    if (names.length !== diffIds.length)
      throw invalid(`manifest.json lists ${names.length} layers for ${shown(config.name)}, which has ${diffIds.length}`)
    const layers: (SpooledFile | Descriptor)[] = []
    for (const [at, diffId] of diffIds.entries()) layers.push(await this.#layer(names[at]!, diffId, asRecord(item['LayerSources'])[diffId]))
    const files = layers.filter((layer) => 'path' in layer)
    const types = files.some(({ compression }) => compression === 'zstd') ? OCI_TYPES : DOCKER_TYPES
    const manifest = madeManifest({
      schemaVersion: 2,
      mediaType: types.manifest,
      config: { mediaType: types.config, digest: config.digest, size: config.size },
      layers: layers.map((one) => ('path' in one ? { mediaType: types.layer(one.compression), digest: one.digest, size: one.size } : one)),
    })
    return {
      manifest: { ...manifest, config, blobs: new Map([config, ...files].map((file) => [file.digest, file])) },
      edited: isChanged ? `The config of the image ${hex.slice(0, 12)} was edited or damaged. Its id is now ${config.digest}.` : undefined,
    }
  }

  async #config(name: unknown): Promise<SpooledFile> {
    if (typeof name !== 'string') throw invalid('manifest.json lists an image without a config')
    const file = await this.#find(name)
    if (file === undefined) throw invalid(`it lacks the config ${shown(name)}`)
    return file
  }

  /** A layer's file, or the descriptor of a foreign layer that the archive leaves out. */
  async #layer(name: string, diffId: string, source: unknown): Promise<SpooledFile | Descriptor> {
    const file = await this.#find(name)
    if (file === undefined) {
      const [foreign] = readManifest(Buffer.from(JSON.stringify({ layers: [source] }))).blobs
      if (foreign?.urls === undefined) throw invalid(`it lacks the layer ${shown(name)}`)
      return { mediaType: foreign.mediaType, digest: foreign.digest, size: foreign.size, urls: foreign.urls }
    }
    const { compression } = file
    if (this.#diffIds.get(file) === diffId) return file
    if (compression !== undefined && compression !== 'gzip' && compression !== 'zstd')
      throw invalid(`the layer ${shown(name)} is compressed with ${compression}, which registries do not serve`)
    if (!(await this.#spool.matches(file, diffId, compression)))
      throw invalid(`the layer ${shown(name)} is damaged: it does not have the diff id ${shown(diffId)} of its config`)
    this.#diffIds.set(file, diffId)
    return file
  }
}

/** The texts of a list; none for any other value. */
export function textsIn(list: unknown): string[] {
  return Array.isArray(list) ? list.filter((item) => typeof item === 'string') : []
}
