/** Other users of the machine, and other members, get nothing by the agent's own credentials, and choose no image for others. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { promisify } from 'node:util'
import { passUntil } from '../../../../system/testing/test-time.ts'
import { IMAGES_ASK, IMAGES_TELL } from '../resolving/shared-queries.ts'
import { ImageBed, type Ask, type ImageNode, type MirrorAnswer } from '../testing/image-bed.ts'
import { basic, digestOf, MockRegistry, OCI_INDEX, OCI_MANIFEST, refuse } from '../testing/mock-registry.ts'
import { MirrorCallers } from './mirror-callers.ts'

const LOGIN = { user: 'deploy', password: 'sesame' }
const AS_DEPLOY = { headers: { authorization: basic(LOGIN) } }
const LAYER = Buffer.from('the private layer')
const BLOB = `/v2/private/app/blobs/${digestOf(LAYER)}`
const TAG = '/v2/private/app/manifests/1'
const CALL = { timeoutMs: 60_000 }

/** A registry with a private and a public image. `start` gives a node these settings for the registry under another name. */
async function open(t: TestContext, isSecured: boolean) {
  const bed = await ImageBed.open(t)
  if (isSecured) bed.secure()
  const { registry } = bed
  const directory = mkdtempSync(join(tmpdir(), 'polycast-guests-'))
  t.after(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'login'), 'deploy:sesame')
  registry.gates.set('private/app', { scheme: 'basic', ...LOGIN })
  const start = (name: string, entry: object, upstream: object = {}): Promise<ImageNode> => {
    const upstreams = [{ url: `http://${registry.host}`, credentials: true, ...upstream }]
    const file = join(directory, `${name}.yaml`)
    writeFileSync(file, JSON.stringify({ registries: { 'images.example': { ...entry, upstreams } } }))
    return bed.start(name, { 'registries-file': file, 'mirror-registry': 'images.example' })
  }
  const asGuest = async (node: ImageNode, path: string, ask?: Ask): Promise<MirrorAnswer> => {
    const { mock } = t.mock.method(MirrorCallers.prototype, 'isGuest', async () => true)
    return node.ask(path, ask).finally(() => mock.restore())
  }
  const image = registry.push('private/app', '1', [LAYER])
  return { bed, registry, start, asGuest, image, publicImage: registry.push('open/app', '1', [Buffer.from('public')]) }
}

for (const isSecured of [false, true]) {
  test(`a guest gets no image by the login of ${isSecured ? 'a secured' : 'a plain'} agent, also in an outage`, async (t) => {
    const { registry, start, asGuest, image } = await open(t, isSecured)
    const node = await start('n1', {}, { login: 'login' })
    const paths = [TAG, `/v2/private/app/manifests/${image.digest}`, BLOB, '/v2/private/app/tags/list']
    for (const path of paths) assert.equal((await node.ask(path)).status, 200, path)
    for (const path of paths) assert.equal((await asGuest(node, path)).status, 401, path)
    for (const path of paths) assert.equal((await asGuest(node, path, AS_DEPLOY)).status, 200, path)
    assert.equal((await asGuest(node, '/v2/open/app/manifests/1')).status, 200)
    registry.outage = (_request, response) => refuse(response, 503, 'UNAVAILABLE')
    for (const path of paths) assert.notEqual((await asGuest(node, path)).status, 200, path)
    assert.equal((await node.ask(TAG)).status, 200)
    assert.equal((await asGuest(node, '/v2/open/app/manifests/1')).status, 200)
  })
}

test('the agent sends no header of its settings for a guest', async (t) => {
  const { start, asGuest } = await open(t, false)
  const node = await start('n1', {}, AS_DEPLOY)
  assert.equal((await node.ask(TAG)).status, 200)
  assert.equal((await asGuest(node, TAG)).status, 401)
})

test('a guest cannot name a registry of its own, and a manifest that lists private digests opens nothing', async (t) => {
  const { bed, registry, asGuest, image } = await open(t, false)
  const node = await bed.start('n1')
  for (const path of [TAG, BLOB]) assert.equal((await node.ask(path, AS_DEPLOY)).status, 200)
  const own = await MockRegistry.start(t)
  assert.equal((await asGuest(node, `/v2/app/manifests/1?ns=${own.host}`)).code, 'DENIED')
  assert.deepEqual(own.seen, [])

  registry.pushManifest('guest/app', '1', OCI_MANIFEST, { ...(JSON.parse(image.bytes.toString()) as object), annotations: {} })
  const manifests = [{ mediaType: OCI_MANIFEST, digest: image.digest, size: image.bytes.length }]
  registry.pushManifest('guest/app', '2', OCI_INDEX, { schemaVersion: 2, mediaType: OCI_INDEX, manifests })
  for (const tag of [1, 2]) assert.equal((await asGuest(node, `/v2/guest/app/manifests/${tag}`)).status, 200)
  for (const path of [`blobs/${digestOf(LAYER)}`, `manifests/${image.digest}`])
    assert.equal((await asGuest(node, `/v2/guest/app/${path}`)).status, 404, path)
})

test('the kernel tells a guest from a user that setup has named', async (t) => {
  if (process.getuid?.() !== 0) return t.skip('NOT RUN: a client of another user needs root')
  const { bed, start } = await open(t, false)
  const node = await start('n1', {}, { login: 'login' })
  const script = `fetch('http://${node.service.address}${TAG}').then(({ status }) => console.log(status))`
  const statusFor = async (uid: number): Promise<number> =>
    Number((await promisify(execFile)(process.execPath, ['-e', script], { uid, gid: uid, cwd: '/', env: {} })).stdout)
  const before = await statusFor(60_001).catch(() => undefined)
  if (before === undefined) return t.skip('NOT RUN: another user cannot run this Node.js')
  mkdirSync(join(node.node.disk.directory, 'engines'))
  writeFileSync(join(node.node.disk.directory, 'engines', 'podman.users'), '60001\n')
  bed.clock.advance(2000)
  assert.deepEqual([before, await statusFor(60_001), await statusFor(6000)], [401, 200, 401])
})

test("an image that only the agent's login opens is private in the cluster, and a public one is read with the login for all", async (t) => {
  const { bed, start, image, publicImage } = await open(t, true)
  const seed = await start('seed1', {}, { login: 'login' })
  const member = await start('member1', {})
  for (const path of [TAG, BLOB]) assert.equal((await seed.ask(path)).status, 200)
  assert.equal(seed.supply.orders.at(-1)?.isPublic, false)
  const { shared, pulls } = await seed.service.images()
  assert.ok('errand' in (await shared.asked(`manifest ${image.digest}`, { name: 'member1' })))

  assert.equal((await seed.ask('/v2/open/app/manifests/1')).status, 200)
  await seed.ask(`/v2/open/app/blobs/${digestOf(Buffer.from('public'))}`)
  assert.equal(seed.supply.orders.at(-1)?.isPublic, true)
  assert.ok('answer' in (await shared.asked(`manifest ${publicImage.digest}`, { name: 'member1' })))

  member.supply.others = [seed.supply]
  const pull = await pulls.order({ image: 'private/app:1', selector: 'name=member1' })
  await passUntil(bed.clock, () => pull.info().endedAt !== undefined)
  assert.deepEqual([pull.info().state, member.supply.blobs.get(digestOf(LAYER))], ['done', LAYER])
})

test('a member with the same login serves a preloaded private image in an outage', async (t) => {
  const { bed, registry, start } = await open(t, true)
  const [seed, member] = [await start('seed1', {}, { login: 'login' }), await start('member1', {}, { login: 'login' })]
  member.supply.others = [seed.supply]
  const pull = await (await seed.service.images()).pulls.order({ image: 'private/app:1', selector: 'name=member1' })
  await passUntil(bed.clock, () => pull.info().endedAt !== undefined && member.figures.registry.includes('200'))
  registry.outage = (_request, response) => refuse(response, 503, 'UNAVAILABLE')
  for (const path of [TAG, BLOB]) assert.equal((await member.ask(path)).status, 200, path)
})

for (const shared of [false, true]) {
  test(`a seed's login opens ${shared ? 'a shared' : 'no private'} image to a member without a way out, and none to its guests`, async (t) => {
    const { start, asGuest } = await open(t, true)
    const seed = await start('seed1', { via: 'seeds', shared }, { login: 'login' })
    const member = await start('member1', { via: 'seeds' })
    member.supply.others = [seed.supply]
    for (const path of [TAG, BLOB]) {
      assert.equal((await seed.ask(path)).status, 200)
      assert.equal((await member.ask(path)).status, shared ? 200 : 401, path)
      assert.equal((await asGuest(member, path)).status, 401, path)
    }
    for (const path of ['manifests/1', `blobs/${digestOf(Buffer.from('public'))}`]) {
      assert.equal((await member.ask(`/v2/open/app/${path}`)).status, 200)
      assert.equal((await asGuest(member, `/v2/open/app/${path}`)).status, 200)
    }
    assert.deepEqual(member.figures.registry, [])
  })
}

test("a member's word about a tag counts nowhere, and the seed asks the registry for the members", async (t) => {
  const { bed, registry, image, publicImage } = await open(t, true)
  const [, liar, member, late] = await Promise.all([bed.start('seed1'), bed.start('member1'), bed.start('member2'), bed.start('member3')])
  const digestAt = async (node: ImageNode): Promise<unknown> =>
    (await node.ask('/v2/open/app/manifests/1', { method: 'HEAD' })).headers['docker-content-digest']
  const key = `head ${registry.host}/open/app 1`
  const { calls } = liar.deliveries
  assert.equal(await digestAt(member), publicImage.digest)
  assert.deepEqual(member.figures.registry, [])
  assert.ok('answer' in (await calls.call({ name: 'seed1' }, IMAGES_ASK, { key }, CALL)), 'a member gets no lease')

  const answer = { status: 200, digest: image.digest, mediaType: image.mediaType, size: image.bytes.length }
  for (const name of ['seed1', 'member2']) await calls.call({ name }, IMAGES_TELL, { key, errand: 1, answer }, CALL)
  // It also calls itself a seed in gossip.
  bed.cluster.change({ ...liar.node.membership.self, isSeed: true })
  liar.node.handlers.set('images.ask', () => Promise.resolve({ answer }))
  liar.node.handlers.set('images.tell', () => Promise.resolve({ status: 0, last: { ...answer, ageMs: 0 } }))
  registry.outage = (_request, response) => refuse(response, 503, 'UNAVAILABLE')
  assert.deepEqual([await digestAt(member), await digestAt(late)], [publicImage.digest, publicImage.digest])
})
