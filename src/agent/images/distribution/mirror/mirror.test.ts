/** The mirror's answers follow the distribution specification, and come from the right source. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { Agent } from 'node:http'
import { connect } from 'node:net'
import test from 'node:test'
import { fail } from '../../../../system/errors.ts'
import { until } from '../../../../system/testing/test-time.ts'
import { MIN_BLOB_BYTES } from '../../../deliveries/contents/blobs/differences/blob-differences.ts'
import { ImageBed, type ImageNode, type MirrorAnswer } from '../testing/image-bed.ts'
import { digestOf, OCI_INDEX, OCI_MANIFEST, type MockManifest } from '../testing/mock-registry.ts'

const LAYER = randomBytes(5000)
const LAYER_DIGEST = digestOf(LAYER)
const NONE = `sha256:${'0'.repeat(64)}`

async function pulled(t: {
  after: (clean: () => Promise<void>) => void
}): Promise<{ bed: ImageBed; node: ImageNode; image: MockManifest }> {
  const bed = await ImageBed.open(t)
  const image = bed.registry.push('team/app', 'v1', [LAYER])
  return { bed, image, node: await bed.start('n1') }
}

function assertManifest(answer: MirrorAnswer, image: MockManifest, isHead: boolean = false): void {
  assert.equal(answer.status, 200, answer.body.toString())
  assert.equal(answer.headers['content-type'], image.mediaType)
  assert.equal(answer.headers['content-length'], String(image.bytes.length))
  assert.equal(answer.headers['docker-content-digest'], image.digest)
  assert.deepEqual(answer.body, isHead ? Buffer.alloc(0) : image.bytes)
}

test('a manifest is served by its tag and by its digest', async (t) => {
  const { node, image } = await pulled(t)
  assert.equal((await node.ask('/v2/')).status, 200)
  for (const reference of ['v1', image.digest]) {
    assertManifest(await node.ask(`/v2/team/app/manifests/${reference}`, { method: 'HEAD' }), image, true)
    assertManifest(await node.ask(`/v2/team/app/manifests/${reference}`), image)
  }
})

test('a blob is served whole, for a HEAD request, and in ranges', async (t) => {
  const { node } = await pulled(t)
  const path = `/v2/team/app/blobs/${LAYER_DIGEST}`
  const head = await node.ask(path, { method: 'HEAD' })
  assert.deepEqual([head.status, head.headers['content-length'], head.headers['docker-content-digest']], [200, '5000', LAYER_DIGEST])
  const whole = await node.ask(path)
  assert.deepEqual(
    [whole.status, whole.headers['content-type'], whole.headers['docker-content-digest']],
    [200, 'application/octet-stream', LAYER_DIGEST],
  )
  assert.deepEqual(whole.body, LAYER)
  const range = (text: string): Promise<MirrorAnswer> => node.ask(path, { headers: { range: `bytes=${text}` } })
  for (const [text, first, last] of [
    ['500-1499', 500, 1499],
    ['500-', 500, 4999],
    ['-500', 4500, 4999],
    ['4000-99999', 4000, 4999],
    ['0-', 0, 4999],
  ] as const) {
    const answer = await range(text)
    assert.equal(answer.status, 206, text)
    assert.equal(answer.headers['content-range'], `bytes ${first}-${last}/5000`)
    assert.deepEqual(answer.body, LAYER.subarray(first, last + 1))
  }
  for (const text of ['500-0', '5000-', '-0']) {
    const answer = await range(text)
    assert.deepEqual([answer.status, answer.headers['content-range']], [416, 'bytes */5000'], text)
  }
  assert.equal((await range('x-y')).status, 200)
  const stale = await node.ask(path, { headers: { range: 'bytes=0-9', 'if-range': '"other"' } })
  assert.equal(stale.status, 200, 'the range is one of another version')
  assert.equal(node.supply.readers, 0, 'every reading was ended')
})

test('several ranges come in their order, as podman asks for them', async (t) => {
  const { node } = await pulled(t)
  const { status, headers, body } = await node.ask(`/v2/team/app/blobs/${LAYER_DIGEST}`, {
    headers: { range: 'bytes=4000-4009, 0-99,1000-1999' },
  })
  assert.equal(status, 206)
  assert.equal(Number(headers['content-length']), body.length)
  const boundary = /^multipart\/byteranges; boundary=(.+)$/.exec(headers['content-type'] ?? '')?.[1]
  const parts = body.toString('latin1').split(`\r\n--${boundary}`)
  assert.equal(parts.length, 5)
  assert.equal(parts.at(-1), '--\r\n')
  for (const [index, [first, last]] of [
    [4000, 4009],
    [0, 99],
    [1000, 1999],
  ].entries()) {
    const [head = '', ...rest] = parts[index + 1]!.split('\r\n\r\n')
    assert.ok(head.includes(`Content-Range: bytes ${first}-${last}/5000`), head)
    assert.deepEqual(Buffer.from(rest.join('\r\n\r\n'), 'latin1'), LAYER.subarray(first, last! + 1))
  }
})

test('tags are listed page by page, and unsupported requests are refused', async (t) => {
  const { bed, node, image } = await pulled(t)
  bed.registry.push('team/app', 'v2', [LAYER])
  const first = await node.ask(`/v2/${bed.registry.host}/team/app/tags/list?n=1`)
  assert.deepEqual(JSON.parse(first.body.toString()), { name: 'team/app', tags: ['v1'] })
  const next = /^<(.+)>; rel="next"$/.exec(String(first.headers.link))?.[1] ?? ''
  assert.ok(next.startsWith(`/v2/${bed.registry.host}/team/app/tags/list?`), 'by the way that was taken')
  assert.deepEqual(JSON.parse((await node.ask(next)).body.toString()), { name: 'team/app', tags: ['v2'] })
  for (const [method, path, status, code] of [
    ['GET', '/v2/team/app/manifests/none', 404, 'MANIFEST_UNKNOWN'],
    ['GET', `/v2/team/app/manifests/${NONE}`, 404, 'MANIFEST_UNKNOWN'],
    ['GET', `/v2/team/app/blobs/${NONE}`, 404, 'BLOB_UNKNOWN'],
    ['GET', `/v2/team/app/referrers/${image.digest}`, 404, 'NAME_UNKNOWN'],
    ['GET', '/v2/team/app/blobs/sha256:12', 400, 'DIGEST_INVALID'],
    ['GET', '/v2/team/app/manifests/sha256:12', 400, 'DIGEST_INVALID'],
    ['GET', '/v2/Team/app/manifests/v1', 400, 'NAME_INVALID'],
    ['GET', '/v2/team/..%2fapp/manifests/v1', 400, 'NAME_INVALID'],
    ['GET', '/v2/team/app/manifests/v1?ns=a..b', 400, 'NAME_INVALID'],
    ['GET', '/v2/_catalog', 405, 'UNSUPPORTED'],
    ['GET', '/anything', 405, 'UNSUPPORTED'],
    ['POST', '/v2/team/app/blobs/uploads/', 405, 'UNSUPPORTED'],
    ['PUT', '/v2/team/app/manifests/v1', 405, 'UNSUPPORTED'],
    ['DELETE', `/v2/team/app/manifests/${image.digest}`, 405, 'UNSUPPORTED'],
  ] as const) {
    const answer = await node.ask(path, { method })
    assert.deepEqual([answer.status, answer.code], [status, code], `${method} ${path}`)
  }
})

test('referrers come as the registry gives them, with its filter', async (t) => {
  const { bed, node, image } = await pulled(t)
  const path = `/v2/team/app/referrers/${image.digest}`
  const artifactType = 'application/vnd.dev.sigstore.bundle.v0.3+json'
  const index = JSON.stringify({
    schemaVersion: 2,
    mediaType: OCI_INDEX,
    manifests: [{ mediaType: OCI_MANIFEST, digest: NONE, size: 2, artifactType }],
  })
  bed.registry.faults.set(path, (request, response) => {
    const isFiltered = new URL(request.url!, 'http://registry').searchParams.get('artifactType') === artifactType
    response.writeHead(200, { 'content-type': OCI_INDEX, ...(isFiltered ? { 'oci-filters-applied': 'artifactType' } : {}) }).end(index)
  })
  const { status, headers, body } = await node.ask(`${path}?artifactType=${encodeURIComponent(artifactType)}`)
  assert.deepEqual(
    [status, headers['content-type'], headers['oci-filters-applied'], body.toString()],
    [200, OCI_INDEX, 'artifactType', index],
  )
})

test('a client can name the registry in four ways', async (t) => {
  const { bed, image } = await pulled(t)
  const node = await bed.start('n2', { 'mirror-registry': 'registry.invalid' })
  const { host } = bed.registry
  const ns = encodeURIComponent(host)
  for (const target of [
    `/v2/team/app/manifests/v1?ns=${ns}`,
    `/v2/${host}/team/app/manifests/v1`,
    `/v2/${host.replace(':', '_')}/team/app/manifests/v1`,
    `http://${host}/v2/team/app/manifests/v1`,
    // The image is named by the mirror's own address, and the client sends that address as `ns`.
    `/v2/${host}/team/app/manifests/v1?ns=${node.service.address}`,
  ]) {
    bed.clock.advance(1000)
    assertManifest(await node.ask(target), image)
  }
})

test('a tunnel is refused with a reason', async (t) => {
  const { node } = await pulled(t)
  const [host = '', port = ''] = (node.service.address ?? '').split(':')
  const socket = connect(Number(port), host)
  socket.write('CONNECT registry.invalid:443 HTTP/1.1\r\nhost: registry.invalid:443\r\n\r\n')
  let text = ''
  for await (const piece of socket) text += String(piece)
  assert.match(text, /^HTTP\/1\.1 405 .*"UNSUPPORTED".*no proxy/s)
})

test('web pages get nothing', async (t) => {
  const { node } = await pulled(t)
  const foreign: Record<string, string>[] = [
    { host: 'evil.example:5001' },
    { origin: 'http://evil.example' },
    { 'sec-fetch-site': 'cross-site' },
  ]
  for (const headers of foreign) {
    const answer = await node.ask('/v2/team/app/manifests/v1', { headers })
    assert.deepEqual([answer.status, answer.code], [403, 'DENIED'], JSON.stringify(headers))
  }
})

test('the mirror serves an index, one of its images, and other artifacts', async (t) => {
  const { bed, node } = await pulled(t)
  const image = bed.registry.push('multi', 'amd64', [LAYER])
  const platform = { os: 'linux', architecture: 'amd64' }
  const entry = { mediaType: OCI_MANIFEST, digest: image.digest, size: image.bytes.length, platform }
  const index = bed.registry.pushManifest('multi', 'latest', OCI_INDEX, { schemaVersion: 2, mediaType: OCI_INDEX, manifests: [entry] })
  assertManifest(await node.ask('/v2/multi/manifests/latest', { method: 'HEAD' }), index, true)
  assertManifest(await node.ask(`/v2/multi/manifests/${index.digest}`), index)
  assertManifest(await node.ask(`/v2/multi/manifests/${image.digest}`), image)
  assert.deepEqual((await node.ask(`/v2/multi/blobs/${LAYER_DIGEST}`)).body, LAYER)
  const chart = bed.registry.push('charts/app', '1.0.0', [Buffer.from('a chart')], { artifactType: 'application/vnd.cncf.helm.chart.v1' })
  assertManifest(await node.ask('/v2/charts/app/manifests/1.0.0'), chart)

  const { views } = await node.service.images()
  const list = await views.list()
  assert.deepEqual(
    list.map(({ name, platforms, haveBytes, totalBytes }) => [name, platforms, haveBytes > 0, totalBytes > 0]),
    [
      [`${bed.registry.host}/charts/app:1.0.0`, [], false, true],
      [`${bed.registry.host}/multi:latest`, ['linux/amd64'], true, true],
    ],
  )
  const detail = await views.show(LAYER_DIGEST.slice(7, 19))
  assert.equal(detail.tag, 'latest')
  assert.deepEqual(detail.blobs.find(({ digest }) => digest === LAYER_DIGEST)?.given?.from, {
    registry: 5000,
    peers: 0,
    difference: 0,
    disk: 0,
  })
  await assert.rejects(views.show('nothing'), /There is no image nothing/)
  await assert.rejects(views.show('No Name'), /is not a valid image name/)
})

test('the last build of an image that comes by an index is a base for the next one', async (t) => {
  const { bed, node } = await pulled(t)
  const layers = ['one', 'two'].map((build) => Buffer.alloc(MIN_BLOB_BYTES, build))
  for (const layer of layers) {
    const image = bed.registry.push('multi', 'amd64', [layer])
    const entry = { mediaType: OCI_MANIFEST, digest: image.digest, size: image.bytes.length }
    const index = bed.registry.pushManifest('multi', 'latest', OCI_INDEX, { schemaVersion: 2, mediaType: OCI_INDEX, manifests: [entry] })
    for (const digest of [index.digest, image.digest]) assert.equal((await node.ask(`/v2/multi/manifests/${digest}`)).status, 200)
    assert.deepEqual((await node.ask(`/v2/multi/blobs/${digestOf(layer)}`)).body, layer)
  }
  assert.deepEqual(node.supply.orders.at(-1)?.older, [digestOf(layers[0]!)])
})

test('when many nodes pull an image, its manifest is downloaded once and only a few ask the registry for the tag', async (t) => {
  const bed = await ImageBed.open(t)
  const image = bed.registry.push('team/app', 'v1', [LAYER])
  const nodes = await Promise.all(['n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7', 'n8'].map((name) => bed.start(name)))
  // The registry answers once all have asked. Nodes that came one by one would wait for the next second, and this clock stands still.
  const askers = (): number => new Set(bed.cluster.calls.filter((call) => call.endsWith(' images.ask'))).size
  const headers = { 'content-type': image.mediaType, 'content-length': image.bytes.length, 'docker-content-digest': image.digest }
  bed.registry.faults.set('/v2/team/app/manifests/v1', (_request, response) => {
    void until(() => askers() >= nodes.length - 1).then(() => response.writeHead(200, headers).end())
  })
  for (const answer of await Promise.all(nodes.map((node) => node.ask('/v2/team/app/manifests/v1')))) assertManifest(answer, image)
  assert.equal(bed.registry.count('GET', `/v2/team/app/manifests/${image.digest}`), 1)
  assert.ok(bed.registry.count('HEAD', '/v2/team/app/manifests/v1') <= 3)
  // The image is known to be public by its digest, too.
  for (const answer of await Promise.all(nodes.map((node) => node.ask(`/v2/team/app/manifests/${image.digest}`))))
    assertManifest(answer, image)
  assert.equal(bed.registry.count('GET', `/v2/team/app/manifests/${image.digest}`), 1)
})

test('the very next pull after a push has the new image', async (t) => {
  const { bed, node, image } = await pulled(t)
  const other = await bed.start('n2')
  for (const one of [node, other]) assertManifest(await one.ask('/v2/team/app/manifests/v1'), image)
  bed.clock.advance(1000)
  const next = bed.registry.push('team/app', 'v1', [randomBytes(10)])
  for (const one of [other, node]) assertManifest(await one.ask('/v2/team/app/manifests/v1'), next)
})

test("when a blob's transfer breaks off, it resumes, and finally falls back to the registry", async (t) => {
  const { node } = await pulled(t)
  const path = `/v2/team/app/blobs/${LAYER_DIGEST}`
  node.supply.cuts.push(2000, 3000)
  assert.deepEqual((await node.ask(path)).body, LAYER)
  node.supply.cause = fail('source-forbidden', { url: 'of the test', status: 401 })
  node.supply.cuts.push(2000)
  assert.deepEqual((await node.ask(path)).body, LAYER, 'its token has ended')
  node.supply.cause = undefined
  node.supply.cuts.push(0, 0, 0)
  assert.deepEqual((await node.ask(path)).body, LAYER, 'past the store')
  node.supply.failures.push(fail('no-space', { path: '/data' }))
  const full = await node.ask(path)
  assert.deepEqual([full.status, full.body.equals(LAYER)], [200, true], 'past a full disk')
  node.supply.failures.push(fail('quota-exceeded', { needed: 1, quota: 1, free: 0 }))
  const range = await node.ask(path, { headers: { range: 'bytes=100-199,300-399' } })
  assert.equal(range.status, 206)
  assert.ok(range.body.includes(LAYER.subarray(300, 400)))
  assert.equal(node.supply.readers, 0)
})

test('a request that would loop back through the mirror gets an error', async (t) => {
  const { bed } = await pulled(t)
  const other = await bed.start('n2')
  const answer = await other.ask(`/v2/team/app/manifests/v1?ns=${encodeURIComponent((await bed.start('n3')).service.address ?? '')}`)
  assert.deepEqual([answer.status, answer.code], [502, 'UNAVAILABLE'])
})

test("when the mirror's port is taken or the mirror is off, the agent runs without one", async (t) => {
  const { bed, node } = await pulled(t)
  const second = await bed.start('n2', { mirror: node.service.address! })
  assert.equal(second.service.address, undefined)
  assert.ok(bed.logged.some((line) => line.startsWith('n2: no mirror of images at this address') && line.includes('EADDRINUSE')))
  assert.equal((await bed.start('n3', { mirror: 'off' })).service.address, undefined)
  assert.deepEqual(await (await second.service.images()).views.list(), [])
})

test('a stopping agent lets a running pull finish, and does not wait for the idle connection afterwards', async (t) => {
  const { bed, node } = await pulled(t)
  let finish = (): void => undefined
  bed.registry.faults.set('/v2/team/app/tags/list', (_request, response) => {
    finish = () => void response.writeHead(200, { 'content-type': 'application/json' }).end('{}')
  })
  const agent = new Agent({ keepAlive: true })
  const asked = node.ask('/v2/team/app/tags/list', { agent })
  await until(() => bed.registry.count('GET', '/v2/team/app/tags/list') > 0)
  const closed = node.service.close(3_600_000)
  finish()
  assert.equal((await asked).status, 200)
  await closed
  agent.destroy()
})
