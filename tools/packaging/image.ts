/**
 * The container image, written without a container engine: an archive in the OCI image layout (image-spec 1.1). It has two layers, the base
 * and Polycast, so that an upgrade fetches only the second.
 */
import { createHash } from 'node:crypto'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import type { Output } from './deb.ts'
import { installExecutable, type Executable } from './executable.ts'
import { putFile } from './file-tree.ts'
import { runProgram } from './run-program.ts'
import { ARCHITECTURES } from './runtime.ts'

interface Descriptor {
  readonly mediaType: string
  readonly digest: string
  readonly size: number
}

/** The image for one processor. */
export interface Image {
  readonly version: string
  readonly architecture: string
  readonly manifest: Descriptor
  readonly config: Descriptor
  readonly layers: readonly Descriptor[]
  /** By digest. */
  readonly blobs: ReadonlyMap<string, Buffer>
}

const TYPE = 'application/vnd.oci.image'
/** The same files give the same bytes, whoever packs them and when. */
const TAR_FLAGS = ['--sort=name', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner', '--format=gnu']
/** Each chunk of output costs a round trip to another thread, and the default is 16 KiB. */
const GZIP_CHUNK_BYTES = 4 * 1024 * 1024

/** Builds the image of an executable on `base`, a folder from `imageBase`. */
export async function buildImage(executable: Executable, base: string, { scratch, isQuick }: Output): Promise<Image> {
  const { version, description, license } = executable.manifest
  const architecture = ARCHITECTURES[executable.architecture]
  const folder = await mkdtemp(path.join(scratch, 'image-'))
  const own = path.join(folder, 'polycast')
  await installExecutable(executable, own)
  await runProgram('chmod', ['-R', 'u=rwX,go=rX,a-s', own])
  const blobs = new Map<string, Buffer>()
  const layers: Descriptor[] = []
  const unpackedDigests: string[] = []
  for (const tree of [base, own]) {
    await runProgram('tar', [...TAR_FLAGS, '-C', tree, '-cf', path.join(folder, 'layer.tar'), '.'])
    const tar = await readFile(path.join(folder, 'layer.tar'))
    unpackedDigests.push(digestOf(tar))
    layers.push(addBlob(blobs, 'layer.v1.tar+gzip', await promisify(gzip)(tar, { level: isQuick ? 0 : 9, chunkSize: GZIP_CHUNK_BYTES })))
  }
  await rm(folder, { recursive: true })
  const labels = { title: 'Polycast', version, description, licenses: license }
  const config = addBlob(blobs, 'config.v1+json', {
    architecture,
    os: 'linux',
    config: {
      Entrypoint: ['polycast'],
      Cmd: ['agent'],
      Env: ['PATH=/usr/bin:/bin', 'POLYCAST_DATA=/var/lib/polycast'],
      Volumes: { '/var/lib/polycast': {} },
      Labels: Object.fromEntries(Object.entries(labels).map(([name, value]) => [`org.opencontainers.image.${name}`, value])),
    },
    rootfs: { type: 'layers', diff_ids: unpackedDigests },
  })
  const manifest = addBlob(blobs, 'manifest.v1+json', { schemaVersion: 2, mediaType: `${TYPE}.manifest.v1+json`, config, layers })
  return { version, architecture, manifest, config, layers, blobs }
}

/**
 * Writes an archive, and returns its path. An archive of one image is for `docker load` and `podman load`. One of several has an index of
 * them under one tag, for `skopeo copy --all` to a registry.
 */
export async function writeArchive(images: readonly [Image, ...Image[]], { out, scratch }: Output): Promise<string> {
  const [{ version, architecture, config, layers }] = images
  const folder = await mkdtemp(path.join(scratch, 'archive-'))
  const putJson = (name: string, value: unknown): Promise<void> => putFile(path.join(folder, name), JSON.stringify(value))
  const indexOf = (manifests: readonly object[]): object => ({ schemaVersion: 2, mediaType: `${TYPE}.index.v1+json`, manifests })
  const blobs = new Map(images.flatMap((image) => [...image.blobs]))
  const manifests = images.map((image) => ({ ...image.manifest, platform: { os: 'linux', architecture: image.architecture } }))
  const isSingle = images.length === 1
  const top = isSingle ? manifests[0] : addBlob(blobs, 'index.v1+json', indexOf(manifests))
  const name = `docker.io/library/polycast:${version}`
  await putJson('oci-layout', { imageLayoutVersion: '1.0.0' })
  await putJson(
    'index.json',
    indexOf([{ ...top, annotations: { 'io.containerd.image.name': name, 'org.opencontainers.image.ref.name': name } }]),
  )
  // Docker's own image store reads this file instead of the index.
  if (isSingle)
    await putJson('manifest.json', [{ Config: placeOf(config), RepoTags: [`polycast:${version}`], Layers: layers.map(placeOf) }])
  for (const [digest, bytes] of blobs) await putFile(path.join(folder, placeOf({ digest })), bytes)
  const file = path.join(out, `polycast-${version}-image${isSingle ? `-${architecture}` : ''}.tar`)
  await runProgram('tar', [
    ...TAR_FLAGS,
    '-C',
    folder,
    '-cf',
    file,
    'oci-layout',
    'index.json',
    'blobs',
    ...(isSingle ? ['manifest.json'] : []),
  ])
  await rm(folder, { recursive: true })
  return file
}

function addBlob(blobs: Map<string, Buffer>, type: string, content: Buffer | object): Descriptor {
  const bytes = Buffer.isBuffer(content) ? content : Buffer.from(JSON.stringify(content))
  const digest = digestOf(bytes)
  blobs.set(digest, bytes)
  return { mediaType: `${TYPE}.${type}`, digest, size: bytes.length }
}

function digestOf(bytes: Buffer): string {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}`
}

function placeOf({ digest }: Pick<Descriptor, 'digest'>): string {
  return `blobs/${digest.replace(':', '/')}`
}
