import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { gzipSync, zstdCompressSync } from 'node:zlib'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import { Random } from '../../../core/lib/random.ts'
import { casesOf, sampled } from '../../../core/lib/testing/sampling.ts'
import { temporaryDirectory } from '../../../outputs/testing/sample-source.ts'
import { isPolycastError, type PolycastError } from '../../../system/errors.ts'
import { digestOf, hasDigest, readManifest } from '../distribution/oci-manifest.ts'
import { CONTAINERD_NAME, DOCKER_LIST, DOCKER_MANIFEST, OCI_INDEX, OCI_MANIFEST, OCI_NAME } from './image-set.ts'
import { readImageArchive, type ArchivedImages } from './read-archive.ts'
import { hexOf, piecesOf, SampleArchive, sampleImage } from './testing/sample-archives.ts'

type Source = Parameters<typeof readImageArchive>[0]

const AMD64 = { os: 'linux', architecture: 'amd64' }
const ARM64 = { os: 'linux', architecture: 'arm64' }

/** Reads a source, and checks that the result is whole, and that the spool has nothing else. */
async function read(t: TestContext, source: Source | SampleArchive | Uint8Array): Promise<ArchivedImages> {
  const spool = temporaryDirectory(t)
  const bytes = source instanceof SampleArchive ? await source.tar() : source
  const set = await readImageArchive(bytes instanceof Uint8Array ? { stream: piecesOf(bytes) } : bytes, spool).catch((error: unknown) => {
    assert.deepEqual(readdirSync(spool), [])
    throw error
  })
  for (const { digest } of set.images) assert.ok(set.manifests.has(digest))
  for (const [digest, manifest] of set.manifests) {
    assert.ok(hasDigest(manifest.bytes, digest))
    const { blobs, manifests } = readManifest(manifest.bytes)
    for (const child of manifests) assert.equal(set.manifests.get(child.digest)?.bytes.length, child.size)
    for (const blob of blobs) if (blob.urls === undefined) assert.equal(set.blobs.get(blob.digest)?.size, blob.size)
  }
  for (const [digest, { path }] of set.blobs) assert.ok(hasDigest(readFileSync(path), digest) && statSync(path).nlink === 1)
  assert.equal(readdirSync(spool, { recursive: true }).length, 1 + set.blobs.size)
  return set
}

/** Reads an archive as a tar, as a tar.gz and as a folder, which must all give the same images. */
async function readAllWays(t: TestContext, archive: SampleArchive): Promise<ArchivedImages> {
  const folder = temporaryDirectory(t)
  await archive.writeTo(folder)
  const set = await read(t, archive)
  for (const source of [gzipSync(await archive.tar()), { folder }]) assert.deepEqual((await read(t, source)).images, set.images)
  return set
}

async function refused(t: TestContext, source: Source | SampleArchive | Uint8Array, words: RegExp): Promise<void> {
  await assert.rejects(read(t, source), (error: PolycastError) => {
    assert.equal(error.code, 'image-archive-invalid', error.stack)
    assert.match(`${error.message} ${error.advice}`, words)
    return true
  })
}

function documentOf(set: ArchivedImages, at = 0): Record<string, unknown> {
  return JSON.parse(Buffer.from(set.manifests.get(set.images[at]!.digest)!.bytes).toString()) as Record<string, unknown>
}

function dockerSample(): SampleArchive {
  const archive = new SampleArchive()
  const items = [archive.dockerImage(sampleImage(['a', 'b', 'a']), ['app:1', 'app:latest']), archive.dockerImage(sampleImage(['a']), null)]
  return archive.put('manifest.json', items)
}

function layoutSample(): SampleArchive {
  const archive = new SampleArchive()
  const entries = [AMD64, ARM64].map((platform) => ({ ...archive.ociImage(['a', 'b'], platform.architecture).manifest, platform }))
  return archive.list({ ...archive.index(entries), annotations: { [OCI_NAME]: 'team/app:1' } })
}

test('an archive of docker gets a manifest that keeps the image id, with linked layers and several images', async (t) => {
  const set = await readAllWays(t, dockerSample())
  const { config, layers } = sampleImage(['a', 'b', 'a'])
  assert.deepEqual(
    set.images.map(({ names }) => names),
    [['app:1', 'app:latest'], []],
  )
  assert.deepEqual(documentOf(set), {
    schemaVersion: 2,
    mediaType: DOCKER_MANIFEST,
    config: { mediaType: 'application/vnd.docker.container.image.v1+json', digest: digestOf(config), size: config.length },
    layers: layers.map((layer) => ({
      mediaType: 'application/vnd.docker.image.rootfs.diff.tar',
      digest: digestOf(layer),
      size: layer.length,
    })),
  })
  assert.equal(set.blobs.size, 4)
})

test("an archive in docker's format may have compressed, hard-linked and foreign layers", async (t) => {
  const { config, layers } = sampleImage(['a', 'b', 'c'])
  const foreign = { mediaType: 'foreign', digest: digestOf(config), size: 7, urls: ['https://example.test/layer'] }
  const item = { Config: `sha256:${hexOf(config)}`, Layers: ['./a.tar.gz', 'b', 'c'], LayerSources: { [digestOf(layers[2]!)]: foreign } }
  const archive = new SampleArchive().put('./manifest.json', [item]).put(item.Config, config).put('a.tar.gz', gzipSync(layers[0]!))
  archive.put('x/other', layers[1]!).files.set('b', { link: 'x/other', isHard: true })
  const types = async (): Promise<string[]> =>
    (documentOf(await read(t, archive))['layers'] as (typeof foreign)[]).map((one) => one.mediaType)
  assert.deepEqual(await types(), [
    'application/vnd.docker.image.rootfs.diff.tar.gzip',
    'application/vnd.docker.image.rootfs.diff.tar',
    'foreign',
  ])
  archive.put('a.tar.gz', zstdCompressSync(layers[0]!))
  assert.deepEqual(await types(), ['application/vnd.oci.image.layer.v1.tar+zstd', 'application/vnd.oci.image.layer.v1.tar', 'foreign'])
  for (const pack of [gzipSync, zstdCompressSync])
    for (const bad of [pack(layers[1]!), pack(layers[0]!).subarray(0, 30)])
      await refused(t, archive.put('a.tar.gz', bad), /a.tar.gz" is damaged/)
  await refused(t, archive.put('a.tar.gz', Buffer.from('BZh91')), /compressed with bzip2/)
})

test('a layout keeps its digests, and only whole names count', async (t) => {
  const archive = new SampleArchive()
  const [one, two, three] = ['1', '2', '3'].map((text) => archive.ociImage([text]).manifest)
  archive.blob('unused', Buffer.from('unused'))
  archive.list(
    { ...one, annotations: { [CONTAINERD_NAME]: 'docker.io/library/app:1', [OCI_NAME]: '1' } },
    { ...one, annotations: { [OCI_NAME]: 'localhost/app:2' } },
    { ...two, annotations: { [OCI_NAME]: 'latest' } },
    three!,
    { ...three, digest: digestOf(Buffer.of(1)), annotations: { 'io.containerd.manifest.subject': three!.digest } },
  )
  const set = await readAllWays(t, archive)
  assert.deepEqual(withoutUndefined(set.images), [
    { names: ['docker.io/library/app:1', 'localhost/app:2'], digest: one!.digest },
    { names: [], tags: ['latest'], digest: two!.digest },
    { names: [], digest: three!.digest },
  ])
  assert.equal(set.manifests.get(one!.digest)?.mediaType, OCI_MANIFEST)
})

test('an archive with both lists takes from manifest.json what index.json leaves out', async (t) => {
  const archive = new SampleArchive()
  const { manifest } = archive.ociImage(['a'])
  const { config, layers } = sampleImage(['a'])
  const item = { Config: `blobs/sha256/${hexOf(config)}`, RepoTags: ['app:1'], Layers: [`blobs/sha256/${hexOf(gzipSync(layers[0]!))}`] }
  archive.put('manifest.json', [item])
  assert.deepEqual(withoutUndefined((await read(t, archive.list(manifest))).images), [{ names: ['app:1'], digest: manifest.digest }])
  assert.equal(documentOf(await read(t, archive.put('index.json', { manifests: null })))['mediaType'], DOCKER_MANIFEST)
})

test('a complete index stays as it is, and an incomplete one keeps only the platforms and attestations present', async (t) => {
  const archive = new SampleArchive()
  const [amd, arm] = [archive.ociImage(['base', 'amd']), archive.ociImage(['base', 'arm'], 'arm64')]
  const attestations = [amd, arm].map(({ manifest: { digest } }) => ({
    ...archive.ociImage([digest], 'unknown').manifest,
    platform: { os: 'unknown', architecture: 'unknown' },
    annotations: { 'vnd.docker.reference.type': 'attestation-manifest', 'vnd.docker.reference.digest': digest },
  }))
  const entries = [{ ...amd.manifest, platform: AMD64 }, { ...arm.manifest, platform: ARM64 }, ...attestations]
  const index = archive.index(entries)
  archive.list(index)
  assert.deepEqual(withoutUndefined((await readAllWays(t, archive)).images), [{ names: [], digest: index.digest }])
  archive.remove(arm.layers[1]!)
  const sparse = { schemaVersion: 2, mediaType: OCI_INDEX, manifests: [entries[0], attestations[0]], annotations: { kept: 'yes' } }
  assert.deepEqual(documentOf(await readAllWays(t, archive)), sparse)
  archive.remove(attestations[0]!)
  assert.deepEqual(documentOf(await read(t, archive))['manifests'], [entries[0]])
  archive.remove(amd.layers[1]!)
  await refused(t, archive, new RegExp(`lacks the part ${amd.layers[1]!.digest}`))
})

test('entries with one name and different platforms become one index', async (t) => {
  const layout = new SampleArchive()
  const [amd, arm, other] = [layout.ociImage(['a']), layout.ociImage(['a'], 'arm64'), layout.ociImage(['b'])].map((one) => one.manifest)
  const entries = [
    { ...amd, platform: AMD64 },
    { ...arm, platform: ARM64 },
  ]
  const annotations = { [OCI_NAME]: 'app:1' }
  for (const listed of [[amd, arm].map((one) => ({ ...one, annotations })), entries]) {
    const set = await read(t, layout.list(...listed))
    assert.deepEqual([set.images.length, documentOf(set)], [1, { schemaVersion: 2, mediaType: OCI_INDEX, manifests: entries }])
  }
  await refused(t, layout.list({ ...amd, annotations }, { ...other, annotations }), /several images as "app:1"/)

  const docker = new SampleArchive()
  const items = ['amd64', 'arm64'].map((architecture) => docker.dockerImage(sampleImage(['a'], architecture), ['app:1', 'app:2']))
  const set = await read(t, docker.put('manifest.json', items))
  assert.deepEqual([set.images.map(({ names }) => names), documentOf(set)['mediaType']], [[['app:1', 'app:2']], DOCKER_LIST])
})

test('a blob may have a sha512 digest, be inline in its descriptor, or be at a URL', async (t) => {
  const archive = new SampleArchive()
  const layers = [
    archive.blob('layer', Buffer.from('long'), 'sha512'),
    { digest: digestOf(Buffer.of(1)), size: 1, urls: ['https://example.test/'] },
  ]
  const config = { digest: digestOf(Buffer.from('{}')), size: 2, data: btoa('{}') }
  const set = await readAllWays(t, archive.list(archive.blob(OCI_MANIFEST, { config, layers }, 'sha512')))
  assert.deepEqual([...set.blobs.keys()], [config.digest, layers[0]!.digest])
})

test("when a layout's manifest omits or reorders the plain layers of its config, it is refused", async (t) => {
  const [archive, image] = [new SampleArchive(), sampleImage(['old', 'empty', 'new', 'empty'])]
  const config = archive.blob('application/vnd.oci.image.config.v1+json', image.config)
  const layers = image.layers.map((layer) => archive.blob('application/vnd.oci.image.layer.v1.tar', layer))
  assert.equal((await read(t, archive.list(archive.blob(OCI_MANIFEST, { config, layers })))).blobs.size, 4)
  await refused(t, archive.list(archive.blob(OCI_MANIFEST, { config, layers: layers.toReversed() })), /disagree on layer 1/)
  await refused(t, archive.list(archive.blob(OCI_MANIFEST, { config, layers: [] })), /lists 0 layers for .* which has 4/)
})

test('a layer in gzip that does not have its diff id is refused', async (t) => {
  const archive = new SampleArchive()
  const config = archive.blob('application/vnd.oci.image.config.v1+json', sampleImage(['right']).config)
  const { layers } = archive.ociImage(['wrong'])
  await refused(t, archive.list(archive.blob(OCI_MANIFEST, { config, layers })), /disagree on layer 1/)
})

test('a layer in zstd must have its diff id, unless its window is too large to unpack', async (t) => {
  const [archive, { config, layers }] = [new SampleArchive(), sampleImage(['right'])]
  const withLayer = (bytes: Uint8Array): SampleArchive =>
    archive.list(
      archive.blob(OCI_MANIFEST, {
        config: archive.blob('application/vnd.oci.image.config.v1+json', config),
        layers: [archive.blob('application/vnd.oci.image.layer.v1.tar+zstd', bytes)],
      }),
    )
  await read(t, withLayer(zstdCompressSync(layers[0]!)))
  await refused(t, withLayer(zstdCompressSync('wrong')), /disagree on layer 1/)
  // A frame with a window of 1 GiB, and one empty block.
  await read(t, withLayer(Buffer.from('28b52ffd00a0010000', 'hex')))
})

test('an image with too few diff ids is refused, and an artifact that borrows the type of its config is not', async (t) => {
  const archive = new SampleArchive()
  const { layers } = archive.ociImage(['a', 'b'])
  const withConfig = (document: object): SampleArchive =>
    archive.list(archive.blob(OCI_MANIFEST, { config: archive.blob('application/vnd.oci.image.config.v1+json', document), layers }))
  await refused(t, withConfig(sampleImage(['a']).config), /lists 2 layers for .* which has 1/)
  for (const rootfs of [undefined, { diff_ids: null }, { diff_ids: [] }]) await refused(t, withConfig({ ...AMD64, rootfs }), /which has 0/)
  for (const document of [{}, { os: '', rootfs: { diff_ids: [] } }]) assert.equal((await read(t, withConfig(document))).blobs.size, 3)
})

test('a config that was edited under its old file name is taken as docker takes it, and is reported', async (t) => {
  const archive = new SampleArchive()
  const item = archive.dockerImage(sampleImage(['a']), ['app:1'])
  assert.deepEqual((await read(t, archive.put('manifest.json', [item]))).edited, undefined)
  const edited = sampleImage(['a'], 'arm64').config
  assert.match((await read(t, archive.put(item.Config, edited))).edited ?? '', new RegExp(`edited .* is now ${digestOf(edited)}`))
})

test('the names that older versions of BuildKit and zarf write are read, and a real base image gives no name', async (t) => {
  const archive = new SampleArchive()
  const { manifest } = archive.ociImage(['a'])
  const base = { 'org.opencontainers.image.base.name': 'docker.io/library/alpine:3' }
  const namesBy = async (annotations: object, entry = manifest): Promise<[readonly string[], number]> => {
    const { images, warnings } = await read(t, archive.list({ ...entry, annotations }))
    return [images.flatMap(({ names }) => names), warnings.length]
  }
  assert.deepEqual(await namesBy({ [CONTAINERD_NAME]: 'app:1,shop/app:latest', [OCI_NAME]: '1' }), [['app:1', 'shop/app:latest'], 0])
  assert.deepEqual(await namesBy(base), [['docker.io/library/alpine:3'], 1])
  assert.deepEqual(await namesBy({ ...base, [OCI_NAME]: 'app:1' }), [['app:1'], 0])
  assert.deepEqual(await namesBy({ ...base, 'org.opencontainers.image.base.digest': manifest.digest }), [[], 0])
  assert.deepEqual(await namesBy(base, archive.blob(OCI_INDEX, { manifests: [manifest], annotations: base })), [[], 0])
})

test('signatures and unknown entries beside an image are left out, and a chart with its own name stays', async (t) => {
  const archive = new SampleArchive()
  const artifact = (configType: string, layerType: string): object =>
    archive.blob(OCI_MANIFEST, { config: archive.blob(configType, {}), layers: [archive.blob(layerType, { layerType })] })
  const named = (entry: object, name: string): object => ({ ...entry, annotations: { [CONTAINERD_NAME]: name } })
  const { manifest } = archive.ociImage(['web'])
  const signature = artifact('application/vnd.oci.image.config.v1+json', 'application/vnd.dev.cosign.simplesigning.v1+json')
  const referrer = artifact('application/vnd.oci.empty.v1+json', 'application/vnd.dev.sigstore.bundle.v0.3+json')
  const chart = artifact('application/vnd.cncf.helm.config.v1+json', 'application/vnd.cncf.helm.chart.content.v1.tar+gzip')
  const unknown = ['application/xml', 'application/octet-stream'].map((type) => archive.blob(type, Buffer.from('<a/>')))
  const ofWeb = [named(manifest, 'web:1'), named(manifest, digestOf(Buffer.of())), named(signature, 'web:1')]
  const { images, warnings } = await read(t, archive.list(...ofWeb, referrer, named(chart, 'chart:1'), ...unknown))
  assert.deepEqual([images.map(({ names }) => names), images[0]!.digest], [[['web:1'], ['chart:1']], manifest.digest])
  assert.match(warnings.join(), /^The source has signatures .* 2 of them are not sent\.$/)
})

test('when an index lacks a platform, a warning names its old and its new digest', async (t) => {
  const archive = new SampleArchive()
  const [own, other] = [archive.ociImage(['a']).manifest, archive.ociImage(['a'], 'arm64').manifest]
  const index = archive.index([
    { ...own, platform: AMD64 },
    { ...other, platform: ARM64 },
  ])
  archive.list({ ...index, annotations: { [CONTAINERD_NAME]: `db@${index.digest}` } })
  assert.deepEqual((await read(t, archive)).warnings, [])
  archive.remove(other)
  const { images, warnings } = await read(t, archive)
  assert.match(warnings.join(), new RegExp(`changes from ${index.digest} to ${images[0]!.digest}, because the source lacks some`))
})

test('one image is picked by its tag or its name, and a refusal lists what there is', async (t) => {
  const archive = new SampleArchive()
  const names = ['1.0', '2.0', 'docker.io/shop/web:2.0']
  const manifests = names.map((name) => ({ ...archive.ociImage([name]).manifest, annotations: { [OCI_NAME]: name } }))
  const bytes = await archive.list(...manifests).tar()
  const picked = async (pick: string): Promise<number[]> => {
    const { images } = await readImageArchive({ stream: piecesOf(bytes) }, temporaryDirectory(t), { pick })
    return images.map(({ digest }) => manifests.findIndex((one) => one.digest === digest))
  }
  assert.deepEqual(await Promise.all(['1.0', '2.0', 'web:2.0', 'shop/web:2.0'].map(picked)), [[0], [1], [2], [2]])
  await assert.rejects(picked('3.0'), { code: 'usage', message: /no image "3\.0"\. It has "1\.0", "2\.0", "docker/ })
})

test('archives that tar -A has joined are refused, but an appended edit of the list counts', async (t) => {
  const withoutEnd = async (archive: SampleArchive): Promise<Uint8Array> => (await archive.tar()).subarray(0, -1024)
  const joined = async (first: SampleArchive, last: SampleArchive): Promise<Buffer> =>
    Buffer.concat([await withoutEnd(first), await last.tar()])
  const [docker, layout] = [new SampleArchive(), new SampleArchive()]
  const item = docker.dockerImage(sampleImage(['c']), ['db:1'])
  docker.put('manifest.json', [item]).put('repositories', {})
  layout.list(layout.ociImage(['c']).manifest)
  await refused(t, await joined(dockerSample(), docker), /two different manifest\.json.*each archive by itself/)
  await refused(t, await joined(layoutSample(), layout), /two different index\.json/)
  assert.deepEqual((await read(t, await joined(docker, docker))).images[0]?.names, ['db:1'])
  const edit = new SampleArchive().put('manifest.json', [{ ...item, RepoTags: ['db:2'] }])
  assert.deepEqual((await read(t, await joined(docker, edit))).images[0]?.names, ['db:2'])
})

test('a refusal names its cause', async (t) => {
  const tar = await dockerSample().tar()
  const [configName = '', layerName = ''] = dockerSample().files.keys()
  await refused(t, new Uint8Array(0), /is empty/)
  for (const bytes of [3, 700, tar.length - 1024, tar.length - 1]) await refused(t, tar.subarray(0, bytes), /cut off after \d+ bytes/)
  await refused(t, gzipSync(tar).subarray(0, -4), /cut off/)
  await refused(t, Buffer.concat([tar, tar]), /damaged, or several archives were joined/)
  await refused(t, Buffer.alloc(2000, 'text'), /not a tar archive/)
  for (const [program, head] of Object.entries({ zstd: '28b52ffd0000', xz: 'fd377a585a00', bzip2: '425a68393141' }))
    await refused(t, Buffer.from(head, 'hex'), new RegExp(`${program} -dc FILE`))
  for (const name of ['etc/passwd', 'app']) await refused(t, new SampleArchive().put(name, {}), /docker export.*docker import/)
  await refused(t, dockerSample().put(layerName, Buffer.from('other')), /layer.tar" is damaged/)
  await refused(t, dockerSample().put(configName, {}), /json" is damaged/)
  const lacking = dockerSample()
  lacking.files.delete(layerName)
  await refused(t, lacking, /lacks the layer/)
  const layout = layoutSample()
  await refused(t, layout.put([...layout.files.keys()][1]!, Buffer.from('other')), /have another digest/)
  await refused(t, layout.list({ ...layout.ociImage(['c']).manifest, size: 1 }), /listed with 1\./)
  await refused(t, layout.list(layout.blob(OCI_MANIFEST, { fsLayers: [] })), /schema 1/)
  await refused(t, layout.list({ digest: 'sha256:../x', size: 1 }), /names no manifest/)
  await refused(t, layout.list(), /lists no image/)
})

test('no path and no link leads out of an archive, and a named pipe is not read', async (t) => {
  const outside = temporaryDirectory(t)
  const { config, layers } = sampleImage(['a'])
  await new SampleArchive().put('layer', layers[0]!).writeTo(outside)
  const withLayer = (name: string): SampleArchive =>
    new SampleArchive().put('c', config).put('manifest.json', [{ Config: 'c', Layers: [name] }])
  const linked = (link: string): SampleArchive => {
    const archive = withLayer('link')
    archive.files.set('link', { link })
    return archive
  }
  for (const archive of [withLayer('../layer'), withLayer(join(outside, 'layer')), linked('../layer'), linked(join(outside, 'layer'))]) {
    await archive.writeTo(join(outside, 'image'))
    for (const source of [archive, { folder: join(outside, 'image') }]) await refused(t, source, /leaves the/)
    execFileSync('rm', ['-r', join(outside, 'image')])
  }
  await refused(t, dockerSample().put('a/../../b', {}), /leaves the archive/)
  await refused(t, linked('link'), /circle/)
  await withLayer('pipe').writeTo(outside)
  execFileSync('mkfifo', [join(outside, 'pipe')])
  await refused(t, { folder: outside }, /"pipe" is not a file/)
})

test("a stream's own failure is thrown as it is, and a signal ends the wait for a silent stream", async (t) => {
  const tar = await dockerSample().tar()
  const failure = new Error('truncated by its writer')
  for (const bytes of [tar, gzipSync(tar)]) {
    async function* half(then: () => Promise<void>): AsyncGenerator<Uint8Array> {
      yield bytes.subarray(0, bytes.length / 2)
      await then()
    }
    await assert.rejects(read(t, { stream: half(() => Promise.reject(failure)) }), failure)
    const [ending, spool] = [new AbortController(), temporaryDirectory(t)]
    const stream = half(() => new Promise(() => ending.abort(failure)))
    await assert.rejects(readImageArchive({ stream }, spool, { signal: ending.signal }), failure)
    assert.deepEqual(readdirSync(spool), [])
  }
})

test(sampled('a damaged tar gives whole images or a refusal, in pieces of any size'), async (t) => {
  const tars = [await dockerSample().tar(), await layoutSample().tar()]
  for (let seed = 0; seed < casesOf(300); seed++) {
    const random = new Random(seed)
    const whole = random.pick(tars)
    const bytes = Buffer.from(random.below(3) === 0 ? gzipSync(whole) : whole)
    for (let count = random.below(4); count > 0; count--) bytes[random.below(bytes.length)] = random.below(256)
    const length = random.below(4) === 0 ? random.below(bytes.length) : bytes.length
    const isRefused = await isRefusedBy(read(t, { stream: piecesOf(bytes.subarray(0, length), 50 + random.below(3000)) }), seed)
    assert.ok(isRefused || length === bytes.length, `seed ${seed}`)
  }
})

test(sampled('documents with values of any type give whole images or a refusal'), async (t) => {
  const values: unknown[] = [
    null,
    0,
    -1,
    1e30,
    '',
    '.',
    'manifest.json',
    true,
    [],
    [[]],
    [null],
    {},
    { digest: 1 },
    'a\nb',
    { toString: 1 },
  ]
  for (let seed = 0; seed < casesOf(300); seed++) {
    const random = new Random(seed)
    const changed = (value: unknown): object =>
      JSON.parse(JSON.stringify(value), (key, old: unknown) => (key !== '' && random.below(25) === 0 ? random.pick(values) : old)) as object
    const archive = new SampleArchive()
    const image = sampleImage(['a', 'b'])
    const config = Buffer.from(JSON.stringify(changed(JSON.parse(image.config.toString()))))
    archive.put('manifest.json', changed([archive.dockerImage({ ...image, config }, ['app:1'])]))
    const parts = { config: archive.blob('config', config), layers: archive.ociImage(['a']).layers }
    const entries = [AMD64, ARM64].map((platform) => ({ ...archive.blob(OCI_MANIFEST, changed({ ...parts, platform })), platform }))
    const index = { ...archive.blob(OCI_INDEX, changed({ manifests: entries })), annotations: { [OCI_NAME]: 'app:1' } }
    if (random.below(3) > 0) archive.put('index.json', changed({ manifests: random.pick([[index], entries]) }))
    await isRefusedBy(read(t, archive), seed)
  }
})

function isRefusedBy(reading: Promise<unknown>, seed: number): Promise<boolean> {
  return reading.then(
    () => false,
    (error: unknown) => isPolycastError(error, 'image-archive-invalid') || assert.fail(`seed ${seed}: ${(error as Error).stack}`),
  )
}
