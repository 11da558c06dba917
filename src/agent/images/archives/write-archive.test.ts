import assert from 'node:assert/strict'
import { createReadStream } from 'node:fs'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { temporaryDirectory } from '../../../outputs/testing/sample-source.ts'
import { readManifest } from '../distribution/oci-manifest.ts'
import { OCI_NAME } from './image-set.ts'
import { readImageArchive, type ArchivedImages } from './read-archive.ts'
import { piecesOf, SampleArchive } from './testing/sample-archives.ts'
import { imageArchive, type LoadedImage } from './write-archive.ts'

const NAMES = [['example.test/app:1', 'docker.io/library/app:latest'], ['example.test/other:1']]

/** Two images that share a layer. One of them has it twice. */
async function sample(t: TestContext): Promise<{ set: ArchivedImages; images: LoadedImage[] }> {
  const archive = new SampleArchive()
  const manifests = [archive.ociImage(['a', 'b', 'a']).manifest, archive.ociImage(['a']).manifest]
  archive.list(...manifests.flatMap((manifest, at) => NAMES[at]!.map((name) => ({ ...manifest, annotations: { [OCI_NAME]: name } }))))
  const set = await readImageArchive({ stream: piecesOf(await archive.tar()) }, temporaryDirectory(t))
  const images = set.images.map(({ names, digest }) => {
    const { mediaType, bytes } = set.manifests.get(digest)!
    return { names, mediaType, manifest: bytes }
  })
  return { set, images }
}

test('both formats keep names, configs and layers, the hybrid one the manifests too, and each blob is read once', async (t) => {
  const { set, images } = await sample(t)
  const partsOf = ({ images: all, manifests }: ArchivedImages): unknown[] =>
    all.map(({ names, digest }) => [names, readManifest(manifests.get(digest)!.bytes).blobs.map((blob) => blob.digest)])
  for (const format of ['hybrid', 'docker'] as const) {
    const opened: string[] = []
    const stream = imageArchive(images, async (digest) => (opened.push(digest), createReadStream(set.blobs.get(digest)!.path)), format)
    const again = await readImageArchive({ stream }, temporaryDirectory(t))
    assert.deepEqual(partsOf(again), partsOf(set))
    assert.deepEqual(opened, [...set.blobs.keys()])
    assert.equal(again.images[0]!.digest === set.images[0]!.digest, format === 'hybrid')
  }
})

test('a blob that fails or has another length ends the archive with an error', async (t) => {
  const { images } = await sample(t)
  const failure = new Error('the blob is gone')
  await assert.rejects(buffer(imageArchive(images, () => Promise.reject(failure), 'hybrid')), failure)
  for (const more of [-1, 1])
    await assert.rejects(buffer(imageArchive(images, async (_, size) => piecesOf(Buffer.alloc(size + more)), 'docker')))
})

test('a reader that leaves closes the open blob', async () => {
  const manifest = Buffer.from(JSON.stringify({ config: { digest: `sha256:${'0'.repeat(64)}`, size: 2 ** 40 } }))
  await new Promise<void>((resolve, reject) => {
    async function* blob(): AsyncGenerator<Uint8Array> {
      try {
        for (;;) yield new Uint8Array(1024 * 1024)
      } finally {
        resolve()
      }
    }
    const leave = async (): Promise<void> => {
      for await (const piece of imageArchive([{ names: [], mediaType: '', manifest }], async () => blob(), 'hybrid'))
        if (piece.length > 4096) break
    }
    leave().catch(reject)
  })
})
