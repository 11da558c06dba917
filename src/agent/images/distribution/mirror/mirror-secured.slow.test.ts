/** The mirror in a secured cluster: neither a client's own registry nor a member's claim opens a private image. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test, { type TestContext } from 'node:test'
import { blobKey, keyRanges } from '../../../deliveries/contents/blobs/blob-key.ts'
import { passUntil } from '../../../../system/testing/test-time.ts'
import { ImageBed, type ImageNode } from '../testing/image-bed.ts'
import { basic, digestOf, MockRegistry, OCI_INDEX, OCI_MANIFEST, type MockManifest } from '../testing/mock-registry.ts'

const ALICE = { user: 'alice', password: 'correct-horse-battery' }
const RIGHT = { headers: { authorization: basic(ALICE) } }
const WRONG = { headers: { authorization: basic({ ...ALICE, password: 'wrong' }) } }
const LAYER = randomBytes(300_000)
const BLOB = `/v2/private/app/blobs/${digestOf(LAYER)}`
const FOREVER = new AbortController().signal

/** Nodes of a secured cluster; Alice has pulled a private image at the first one. */
async function pulled(t: TestContext, names: readonly string[]): Promise<{ bed: ImageBed; nodes: ImageNode[]; image: MockManifest }> {
  const bed = await ImageBed.open(t)
  bed.secure()
  const image = bed.registry.push('private/app', 'v1', [LAYER])
  bed.registry.gates.set('private/app', { scheme: 'basic', ...ALICE })
  const nodes = await Promise.all(names.map((name) => bed.start(name)))
  for (const path of ['/v2/private/app/manifests/v1', BLOB]) assert.equal((await nodes[0]!.ask(path, RIGHT)).status, 200)
  return { bed, nodes, image }
}

/** The key that the last order of a node shows. */
function lastKey({ supply }: ImageNode): Promise<string> {
  return supply.orders.at(-1)!.key!(FOREVER)
}

test('a node asks a repository once for the key of a blob, and gets the same one where ranges are ignored', async (t) => {
  const { bed, nodes } = await pulled(t, ['n1', 'n2'])
  const [n1, n2] = nodes as [ImageNode, ImageNode]
  const digest = digestOf(LAYER)
  const pieces = keyRanges(digest, LAYER.length).map(({ offset, end }) => LAYER.subarray(offset, end))
  const key = blobKey(digest, LAYER.length, pieces)
  assert.deepEqual([n1.supply.orders[0]?.isPublic, await lastKey(n1)], [false, key])
  const asked = bed.registry.count('GET', BLOB)
  await n1.ask(BLOB, RIGHT)
  assert.equal(await lastKey(n1), key)
  assert.equal(bed.registry.count('GET', BLOB), asked)

  await n2.ask(BLOB, RIGHT)
  bed.registry.faults.set(BLOB, (_request, response) => void response.writeHead(200, { 'content-length': LAYER.length }).end(LAYER))
  assert.equal(await lastKey(n2), key)
})

test('no member gets a private manifest from another, also after a restart; a public one leaves its registry once', async (t) => {
  const { bed, nodes, image } = await pulled(t, ['n1', 'n2'])
  const open = bed.registry.push('open/app', 'v1', [randomBytes(10)])
  for (const node of nodes) assert.equal((await node.ask('/v2/open/app/manifests/v1')).status, 200)
  assert.equal(bed.registry.count('GET', `/v2/open/app/manifests/${open.digest}`), 1)
  await nodes[0]!.service.close(0)
  bed.cluster.crash(nodes[0]!.node)
  const n1 = await bed.start('n1')
  for (const { service } of [n1, nodes[1]!]) {
    const isGiven = async ({ digest }: MockManifest): Promise<boolean> =>
      'answer' in (await (await service.images()).shared.asked(`manifest ${digest}`, { name: 'n3' }))
    assert.deepEqual([await isGiven(image), await isGiven(open)], [false, true])
  }
})

test('a member that says that a private repository is public opens nothing', async (t) => {
  const { bed, nodes, image } = await pulled(t, ['n1', 'n2'])
  const [n1, liar] = nodes as [ImageNode, ImageNode]
  await lastKey(n1)
  const { digest, mediaType, bytes } = image
  // The only seed of a cluster keeps all questions.
  bed.cluster.change({ ...n1.node.membership.self, isSeed: false, tags: {} })
  bed.cluster.change({ ...liar.node.membership.self, isSeed: true })
  liar.node.handlers.set('images.ask', () => Promise.resolve({ answer: { status: 200, digest, mediaType, size: bytes.length } }))
  for (const ask of [{}, WRONG]) {
    assert.equal((await n1.ask('/v2/private/app/manifests/v1', { ...ask, method: 'HEAD' })).status, 200, 'the lie is believed')
    assert.notDeepEqual((await n1.ask(`/v2/private/app/manifests/${digest}`, ask)).body, bytes)
    await n1.ask(BLOB, ask)
    await assert.rejects(lastKey(n1), { code: 'source-forbidden' })
  }
})

test('an index of another registry that lists a private manifest does not get it, by a client or by an order', async (t) => {
  const { bed, nodes, image } = await pulled(t, ['n1', 'n2'])
  const [n1, n2] = nodes as [ImageNode, ImageNode]
  const own = await MockRegistry.start(t)
  own.gates.set('app', { scheme: 'basic', ...ALICE })
  const manifests = [{ mediaType: OCI_MANIFEST, digest: image.digest, size: image.bytes.length }]
  own.pushManifest('app', 'v1', OCI_INDEX, { schemaVersion: 2, mediaType: OCI_INDEX, manifests })
  const order = { image: `${own.host}/app:v1`, selector: 'name=n1', platforms: ['all'], credential: ALICE }
  const preheat = await (await n2.service.images()).pulls.order(order)
  await passUntil(bed.clock, () => preheat.info().state !== 'running')
  assert.equal(preheat.info().error?.code, 'image-not-found')
  assert.equal((await n1.ask(`/v2/app/manifests/v1?ns=${own.host}`, RIGHT)).status, 200)
  assert.equal((await n1.ask(`/v2/app/manifests/${image.digest}?ns=${own.host}`, RIGHT)).status, 404)
})

test('a registry that is open to the cluster gives by digest to all, and opens nothing of other registries', async (t) => {
  const { bed, image } = await pulled(t, ['n1'])
  const open = await MockRegistry.start(t)
  const theirs = open.push('private/app', 'v1', [randomBytes(10)])
  open.gates.set('private/app', { scheme: 'basic', ...ALICE })
  const [n2, n3] = (await Promise.all(['n2', 'n3'].map((name) => bed.start(name, { 'mirror-open': [open.host] })))) as [
    ImageNode,
    ImageNode,
  ]
  assert.equal((await n2.ask('/v2/private/app/manifests/v1', RIGHT)).status, 200)
  assert.equal((await n2.ask(`/v2/private/app/manifests/v1?ns=${open.host}`, RIGHT)).status, 200)
  assert.deepEqual((await n3.ask(`/v2/private/app/manifests/${theirs.digest}?ns=${open.host}`)).body, theirs.bytes)
  assert.equal((await n2.ask(`/v2/private/app/manifests/${image.digest}?ns=${open.host}`)).status, 401)
  await n2.ask(`${BLOB}?ns=${open.host}`, RIGHT)
  assert.equal(n2.supply.orders.at(-1)?.isPublic, true)
})
