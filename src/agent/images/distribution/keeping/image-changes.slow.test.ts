/** Removing and pinning images. The fake supply keeps no contents, so test/features/images.test.ts shows the effect on a store. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import type { ImageAction } from '../image-info.ts'
import { ImageBed, type ImageNode } from '../testing/image-bed.ts'
import { digestOf, refuse } from '../testing/mock-registry.ts'

const LAYER = randomBytes(300)
const BLOB = `/v2/team/app/blobs/${digestOf(LAYER)}`
const MONTH_MS = 30 * 86_400_000

/** Starts a node whose store takes any pin. */
async function start(bed: ImageBed, name: string): Promise<ImageNode> {
  const started = await bed.start(name)
  started.node.pin = () => Promise.resolve()
  started.node.unpin = () => Promise.resolve()
  return started
}

/** Pulls a tag as an engine does. */
async function pullThrough(node: ImageNode, tag: string): Promise<void> {
  const { body } = await node.ask(`/v2/team/app/manifests/${tag}`)
  const { config, layers } = JSON.parse(body.toString()) as { config: { digest: string }; layers: { digest: string }[] }
  for (const { digest } of [config, ...layers]) assert.equal((await node.ask(`/v2/team/app/blobs/${digest}`)).status, 200)
}

async function change({ service }: ImageNode, action: ImageAction, selector?: string): Promise<string[]> {
  const { members } = await (await service.images()).changes.order({ action, image: 'team/app:v1', ...(selector && { selector }) })
  return members.map(({ name, status, error }) => `${name} ${error?.code ?? status}`)
}

test('a pinned image is served after a restart and a month of outage, and others of its repository are not', async (t) => {
  const bed = await ImageBed.open(t)
  const image = bed.registry.push('team/app', 'v1', [LAYER])
  const other = bed.registry.push('team/app', 'v2', [randomBytes(10)])
  const first = await start(bed, 'n1')
  for (const tag of ['v1', 'v1', 'v2']) await pullThrough(first, tag)
  assert.deepEqual(await change(first, 'pin'), ['n1 done'])
  assert.deepEqual(await change(first, 'remove'), ['n1 image-pinned'])
  await first.close()
  bed.cluster.crash(first.node)
  await bed.registry.close()
  bed.clock.advance(MONTH_MS)
  const node = await start(bed, 'n1')
  for (const [digest, bytes] of first.supply.blobs) node.supply.blobs.set(digest, bytes)
  const shown = await (await node.service.images()).views.show(`${bed.registry.host}/team/app:v1`)
  assert.deepEqual([shown.isPinned, shown.from], [true, { registry: shown.totalBytes, peers: 0, difference: 0, disk: 0 }])
  const isServed = async (reference: string): Promise<boolean> => (await node.ask(`/v2/team/app/manifests/${reference}`)).status === 200
  assert.deepEqual(await Promise.all(['v1', image.digest, 'v2', other.digest].map(isServed)), [true, true, false, false])
  assert.deepEqual((await node.ask(BLOB)).body, LAYER)
  assert.deepEqual(await change(node, 'unpin'), ['n1 done'])
  assert.equal(await isServed('v1'), false)
})

test('a pin does not open a repository that has become private', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const first = await start(bed, 'n1')
  await pullThrough(first, 'v1')
  await change(first, 'pin')
  bed.clock.advance(2000)
  bed.registry.faults.set('/v2/team/app/manifests/v1', (_request, response) => refuse(response, 401, 'UNAUTHORIZED'))
  assert.equal((await first.ask('/v2/team/app/manifests/v1')).status, 401)
  await first.close()
  bed.cluster.crash(first.node)
  await bed.registry.close()
  bed.clock.advance(MONTH_MS)
  assert.notEqual((await (await start(bed, 'n1')).ask('/v2/team/app/manifests/v1')).status, 200)
})

test('each selected member has a receipt, also one that is dead or too old', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const [n1, n2, n3] = [await start(bed, 'n1'), await start(bed, 'n2'), await start(bed, 'n3')]
  await pullThrough(n2, 'v1')
  bed.cluster.crash(n3.node)
  bed.cluster.setStatus('n3', 'dead')
  bed.cluster.protocols.set('old', 7)
  bed.cluster.announce(await bed.cluster.start('old'))
  const silent = ['n3 member-unreachable', 'old member-outdated']
  assert.deepEqual(await change(n1, 'pin', 'all'), ['n1 image-not-here', 'n2 done', ...silent])
  assert.deepEqual(await change(n1, 'unpin', 'name=n2'), ['n2 done'])
  assert.deepEqual(await change(n1, 'remove', 'all'), ['n1 absent', 'n2 done', ...silent])
  assert.deepEqual(await (await n2.service.images()).views.list(), [])
})

test('in a secured cluster a change must be signed', async (t) => {
  const bed = await ImageBed.open(t)
  bed.secure()
  bed.registry.push('team/app', 'v1', [LAYER])
  const [n1, n2] = [await start(bed, 'n1'), await start(bed, 'n2')]
  await pullThrough(n2, 'v1')
  const { changes } = await n2.service.images()
  await assert.rejects(changes.obey({ action: 'remove', image: 'team/app:v1', force: true }, 'n1'), { code: 'order-refused' })
  assert.deepEqual(await change(n1, 'remove', 'all'), ['n1 absent', 'n2 done'])
})
