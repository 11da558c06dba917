/** For tests: the files of archives in each format, and their tars. */
import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { packTar } from 'modern-tar'
import { tarOf } from '../../../../core/differences/testing/tar-fixture.ts'
import { digestOf } from '../../distribution/oci-manifest.ts'
import { OCI_INDEX, OCI_MANIFEST } from '../image-set.ts'

export interface SampleDescriptor {
  readonly mediaType: string
  readonly digest: string
  readonly size: number
}

/** An image with a plain layer for each text. */
export function sampleImage(texts: readonly string[], architecture: string = 'amd64'): { config: Buffer; layers: Uint8Array[] } {
  const layers = texts.map((text) => tarOf([{ name: 'file', bytes: Buffer.from(text), time: 0 }]))
  const rootfs = { type: 'layers', diff_ids: layers.map((layer) => digestOf(layer)) }
  // The JSON is indented, so that a test notices if a reader has serialised the config again.
  return { config: Buffer.from(JSON.stringify({ architecture, os: 'linux', config: {}, rootfs }, null, 1)), layers }
}

export function hexOf(bytes: Uint8Array): string {
  return digestOf(bytes).slice('sha256:'.length)
}

export class SampleArchive {
  readonly files: Map<string, Uint8Array | { readonly link: string; readonly isHard?: boolean }> = new Map()

  /** An object is written as JSON. */
  put(name: string, content: Uint8Array | object): this {
    this.files.set(name, content instanceof Uint8Array ? content : Buffer.from(JSON.stringify(content)))
    return this
  }

  blob(mediaType: string, content: Uint8Array | object, algorithm: string = 'sha256'): SampleDescriptor {
    const bytes = content instanceof Uint8Array ? content : Buffer.from(JSON.stringify(content, null, 1))
    const digest = digestOf(bytes, algorithm)
    this.put(`blobs/${digest.replace(':', '/')}`, bytes)
    return { mediaType, digest, size: bytes.length }
  }

  remove({ digest }: SampleDescriptor): void {
    this.files.delete(`blobs/${digest.replace(':', '/')}`)
  }

  /** Adds an image of OCI with layers in gzip, and returns the descriptors of its manifest and its layers. */
  ociImage(texts: readonly string[], architecture?: string): { manifest: SampleDescriptor; layers: SampleDescriptor[] } {
    const image = sampleImage(texts, architecture)
    const config = this.blob('application/vnd.oci.image.config.v1+json', image.config)
    const layers = image.layers.map((layer) => this.blob('application/vnd.oci.image.layer.v1.tar+gzip', gzipSync(layer)))
    return { manifest: this.blob(OCI_MANIFEST, { schemaVersion: 2, config, layers }), layers }
  }

  index(manifests: readonly object[]): SampleDescriptor {
    return this.blob(OCI_INDEX, { schemaVersion: 2, mediaType: OCI_INDEX, manifests, annotations: { kept: 'yes' } })
  }

  /** Writes `index.json`. */
  list(...manifests: readonly object[]): this {
    return this.put('index.json', { schemaVersion: 2, manifests })
  }

  /** Adds an image as docker 20 saves it, and returns its item of `manifest.json`. */
  dockerImage(
    image: ReturnType<typeof sampleImage>,
    names: readonly string[] | null,
  ): { Config: string; RepoTags: unknown; Layers: string[] } {
    const id = hexOf(image.config)
    this.put(`${id}.json`, image.config)
    const paths = image.layers.map((_, at) => `${id.slice(0, 8)}-${at}/layer.tar`)
    for (const [at, layer] of image.layers.entries()) {
      const first = image.layers.findIndex((other) => hexOf(other) === hexOf(layer))
      this.files.set(paths[at]!, first === at ? layer : { link: `../${paths[first]}` })
    }
    return { Config: `${id}.json`, RepoTags: names, Layers: paths }
  }

  tar(): Promise<Uint8Array> {
    return packTar(
      Array.from(this.files, ([name, body]) =>
        body instanceof Uint8Array
          ? { header: { name, size: body.length, mtime: new Date(0) }, body }
          : { header: { name, size: 0, mtime: new Date(0), type: body.isHard === true ? 'link' : 'symlink', linkname: body.link } },
      ),
    )
  }

  async writeTo(folder: string): Promise<void> {
    for (const [name, body] of this.files) {
      const path = join(folder, name)
      await mkdir(dirname(path), { recursive: true })
      await (body instanceof Uint8Array ? writeFile(path, body) : symlink(body.link, path))
    }
  }
}

/** A stream of bytes in pieces of one size. */
export async function* piecesOf(bytes: Uint8Array, pieceBytes: number = 4000): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes)
}
