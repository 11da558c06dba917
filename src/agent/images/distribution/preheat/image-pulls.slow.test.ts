/** Images that are brought to members before any pull: the blobs that each member gets, and its receipt. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import test from 'node:test'
import { passUntil, turns } from '../../../../system/testing/test-time.ts'
import type { DeliveryInfo } from '../../../deliveries/orders/delivery-info.ts'
import { ImageBed, type ImageNode } from '../testing/image-bed.ts'
import { basic, digestOf, OCI_INDEX, OCI_MANIFEST, refuse, type MockManifest, type MockRegistry } from '../testing/mock-registry.ts'
import { ownPlatform } from './platforms.ts'
import type { GivenOrder } from './image-pulls.ts'

const LAYER = randomBytes(3000)
const ALICE = { user: 'alice', password: 'correct-horse-battery' }
const NAMES = ['n1', 'n2', 'n3']

/** Gives an order at a node, and lets time pass until it has ended. */
async function pull(bed: ImageBed, { service }: ImageNode, order: Partial<GivenOrder> = {}): Promise<DeliveryInfo> {
  const { pulls } = await service.images()
  // A registry is asked only a few times a second.
  bed.clock.advance(1000)
  const preheat = await pulls.order({ image: 'team/app:v1', selector: 'all', ...order })
  let hasEnded = false
  preheat.follow(({ event }) => (hasEnded ||= event === 'done' || event === 'error'))
  await passUntil(bed.clock, () => hasEnded)
  return preheat.info()
}

/** An index of images for two platforms and an attestation; each has a layer of its own. */
function pushIndex(registry: MockRegistry): { index: MockManifest; layers: Record<string, string> } {
  const [os = '', architecture = ''] = ownPlatform().split('/')
  const platforms = {
    own: { os, architecture },
    other: { os, architecture: 'other', variant: 'v9' },
    none: { os: 'unknown', architecture: 'unknown' },
  }
  const layers: Record<string, string> = {}
  const manifests = Object.entries(platforms).map(([name, platform]) => {
    const layer = randomBytes(100)
    layers[name] = digestOf(layer)
    const { digest, bytes } = registry.push('multi', name, [layer])
    return { mediaType: OCI_MANIFEST, digest, size: bytes.length, platform }
  })
  return { index: registry.pushManifest('multi', 'latest', OCI_INDEX, { schemaVersion: 2, mediaType: OCI_INDEX, manifests }), layers }
}

test('when two nodes get a pull with the same id at once, it runs once and both callers get its result', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const nodes = await Promise.all(NAMES.map((name) => bed.start(name)))
  let both: DeliveryInfo[] | undefined
  const given = Promise.all(nodes.slice(0, 2).map((node) => pull(bed, node, { id: 'p' }))).then((infos) => (both = infos))
  await Promise.race([given, passUntil(bed.clock, () => both !== undefined)])
  const [first, second] = await given
  assert.deepEqual([first!.state, second!.state, second!.origin], ['done', 'done', first!.origin])
})

test('a pull counts a stopped member, and its id is not used again once the tag has moved', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const [first, second] = [await bed.start('n1'), await bed.start('n2')]
  bed.cluster.crash(second.node)
  bed.cluster.change({ ...bed.cluster.members.get('n2')!, status: 'left', isStopped: true })
  assert.equal((await pull(bed, first)).state, 'partial')
  const order = { id: 'p', allow: ['absent-members'] as const }
  for (let round = 0; round < 2; round++) assert.equal((await pull(bed, first, order)).state, 'done')
  bed.registry.push('team/app', 'v1', [randomBytes(100)])
  bed.clock.advance(3_600_000)
  await assert.rejects(pull(bed, first, order), /belongs to another order/)
})

test('all members get an image, and their engines have it though the registry is gone', async (t) => {
  const bed = await ImageBed.open(t)
  const image = bed.registry.push('team/app', 'v1', [LAYER])
  const nodes = await Promise.all(NAMES.map((name) => bed.start(name)))
  const info = await pull(bed, nodes[0]!)
  assert.equal(info.state, 'done', JSON.stringify(info))
  assert.equal(info.name, `${bed.registry.host}/team/app:v1`)
  assert.deepEqual(
    info.members.map(({ name, receipt }) => [name, receipt?.status, receipt?.totalBytes]),
    NAMES.map((name) => [name, 'done', info.totalBytes]),
  )
  assert.equal(bed.registry.count('GET', `/v2/team/app/manifests/${image.digest}`), 1)
  assert.equal((await pull(bed, nodes[0]!, { id: 'mine' })).id, 'mine')
  await assert.rejects(pull(bed, nodes[0]!, { id: 'mine', selector: 'name=n1' }), /belongs to another order/)
  for (const path of ['manifests/v1', `manifests/${image.digest}`, `blobs/${digestOf(LAYER)}`]) {
    bed.registry.faults.set(`/v2/team/app/${path}`, (_request, response) => refuse(response, 503, 'UNAVAILABLE'))
  }
  for (const node of nodes) {
    bed.clock.advance(1000)
    assert.equal((await node.ask('/v2/team/app/manifests/v1')).headers['docker-content-digest'], image.digest)
    assert.deepEqual((await node.ask(`/v2/team/app/blobs/${digestOf(LAYER)}`)).body, LAYER)
    assert.equal(node.figures.bytes.registry, undefined)
  }
  assert.deepEqual(
    (await (await nodes[1]!.service.images()).views.list()).map(({ tag }) => tag),
    ['v1'],
  )
})

test('for an image with an index, each member gets its own platform, or the platforms that the order names', async (t) => {
  const bed = await ImageBed.open(t)
  const { layers } = pushIndex(bed.registry)
  const node = await bed.start('n1')
  const held = (): string[] => Object.keys(layers).filter((name) => node.supply.blobs.has(layers[name]!))
  assert.equal((await pull(bed, node, { image: 'multi' })).state, 'done')
  assert.deepEqual(held(), ['own'])
  assert.equal((await pull(bed, node, { image: 'multi', platforms: ['linux/other'] })).state, 'done')
  assert.deepEqual(held(), ['own', 'other'])
  assert.equal((await pull(bed, node, { image: 'multi', platforms: ['all'] })).state, 'done')
  assert.deepEqual(held(), ['own', 'other', 'none'])
  const missing = await pull(bed, node, { image: 'multi', platforms: ['linux/none'] })
  assert.match(missing.members[0]?.receipt?.error?.message ?? '', /for linux\/none: it is there for linux\/.*, linux\/other\/v9/)
})

test('an image without an index is refused on a machine of another platform, unless the order names that of the image', async (t) => {
  const bed = await ImageBed.open(t)
  const bytes = Buffer.from(JSON.stringify({ os: 'linux', architecture: 'other' }))
  bed.registry.push('team/app', 'blobs', [bytes])
  bed.registry.push('team/app', 'v1', [LAYER], { config: { digest: digestOf(bytes), size: bytes.length } })
  const node = await bed.start('n1')
  const refused = await pull(bed, node, { platforms: ['linux/other', 'linux/amd64'] })
  assert.match(refused.members[0]?.receipt?.error?.message ?? '', /app:v1 for linux\/amd64: it is there for linux\/other/)
  assert.deepEqual([refused.state, node.supply.blobs.has(digestOf(LAYER))], ['failed', false])
  const unfit = await pull(bed, node)
  const { message, advice } = unfit.members[0]?.receipt?.error ?? {}
  assert.equal(unfit.state, 'failed')
  assert.match(`${message} ${advice}`, new RegExp(`app:v1 for ${ownPlatform()}: it is there for linux/other.*--platform`))
  for (const platform of ['linux/other', 'linux/other/v2', 'all']) {
    const { state, warnings } = await pull(bed, node, { platforms: [platform] })
    assert.deepEqual([state, warnings], ['done', undefined], platform)
  }
})

for (const isPrivate of [false, true])
  test(`when a ${isPrivate ? 'private' : 'public'} index lists a missing manifest, the error names it and its platform`, async (t) => {
    const bed = await ImageBed.open(t)
    const digest = digestOf(LAYER)
    const manifests = [{ digest, size: 9, platform: { os: 'linux', architecture: 'arm64' } }]
    bed.registry.pushManifest('team/app', 'v1', OCI_INDEX, { manifests })
    if (isPrivate) bed.registry.gates.set('team/app', { scheme: 'basic', ...ALICE })
    const info = await pull(bed, await bed.start('n1'), { platforms: ['all'], ...(isPrivate && { credential: ALICE }) })
    assert.match(JSON.stringify(info), new RegExp(`app@${digest} at its registry, though the index lists this manifest for linux/arm64`))
  })

test('the node that has the login supplies a private image to the others, and never shares the login', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('private/app', 'v1', [LAYER])
  for (const scheme of ['basic', 'bearer'] as const) {
    bed.registry.gates.set('private/app', { scheme, ...ALICE })
    const nodes = await Promise.all(NAMES.map((name) => bed.start(`${scheme}-${name}`)))
    // As with real supplies, each node can get the blobs of the others.
    for (const node of nodes) node.supply.others = nodes.map(({ supply }) => supply)
    const told: string[] = []
    for (const { node } of nodes) {
      const call = node.call.bind(node)
      node.call = (address, method, params, options) => {
        told.push(JSON.stringify(params))
        return call(address, method, params, options)
      }
    }
    const order = { image: 'private/app:v1', selector: NAMES.map((name) => `name=${scheme}-${name}`).join() }
    const { pulls } = await nodes[0]!.service.images()
    await assert.rejects(pulls.order(order), /does not let this user read/)
    bed.clock.advance(1000)
    const info = await pull(bed, nodes[0]!, { ...order, credential: ALICE })
    assert.equal(info.state, 'done', JSON.stringify(info))
    for (const node of nodes) assert.equal((await node.ask(`/v2/private/app/blobs/${digestOf(LAYER)}`)).status, 401, 'it stays private')
    assert.ok(told.length > 3)
    for (const text of [...told, ...bed.logged]) {
      for (const secret of [ALICE.password, basic(ALICE).slice(6), 'private/app~alice']) assert.ok(!text.includes(secret), text)
    }
  }
})

test('each member that does not get the image is named, with the reason', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const first = await bed.start('n1')
  const dead = await bed.start('n2')
  bed.cluster.crash(dead.node)
  bed.cluster.setStatus('n2', 'dead')
  bed.cluster.protocols.set('old', 7)
  const old = await bed.cluster.start('old')
  bed.cluster.announce(old)
  const info = await pull(bed, first)
  assert.deepEqual([info.state, info.error?.code], ['partial', 'delivery-partial'])
  assert.deepEqual(
    info.members.map(({ name, receipt }) => [name, receipt?.status, receipt?.error?.code]),
    [
      ['n1', 'done', undefined],
      ['n2', 'unreachable', 'member-unreachable'],
      ['old', 'failed', 'member-outdated'],
    ],
  )
  const { pulls } = await first.service.images()
  await assert.rejects(pulls.order({ image: 'team/app:v1', selector: 'role=none' }), /matches no live member/)
  await assert.rejects(pulls.order({ image: 'team/app:none', selector: 'all' }), /There is no image .*team\/app:none at its registry/)
  await assert.rejects(pulls.order({ image: 'No Name', selector: 'all' }), /is not a valid image name/)
})

test("a restarted member resumes its pull, and a member that hangs is ended by the order's timeout", async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const first = await bed.start('n1')
  const second = await bed.start('n2')
  let isHeld = true
  bed.registry.faults.set(`/v2/team/app/blobs/${digestOf(LAYER)}`, (_request, response) => void (isHeld || response.end(LAYER)))
  const { pulls } = await first.service.images()
  const preheat = await pulls.order({ image: 'team/app:v1', selector: 'name=n2' })
  await passUntil(bed.clock, () => preheat.info().members[0]?.state === 'receiving')
  bed.cluster.crash(second.node)
  isHeld = false
  await bed.start('n2')
  await passUntil(bed.clock, () => preheat.info().state !== 'running')
  assert.equal(preheat.info().state, 'done', JSON.stringify(preheat.info()))

  isHeld = true
  const late = await pull(bed, first, { selector: 'name=n1', timeoutMs: 60_000 })
  assert.equal(late.members[0]?.receipt?.error?.code, 'delivery-timeout')
  await turns()
  assert.equal(first.supply.readers, 0, 'it is given up here, too')
})

/** Orders an image at n1 for n2, whose layer the registry holds back until `release` is called. */
async function heldPull(bed: ImageBed, n1: ImageNode, order: Partial<GivenOrder> = {}): Promise<{ release: () => void }> {
  const held: (() => void)[] = []
  const path = `/v2/team/app/blobs/${digestOf(LAYER)}`
  bed.registry.faults.set(
    path,
    (request, response) => void (request.method === 'HEAD' ? response.end() : held.push(() => response.end(LAYER))),
  )
  await (await n1.service.images()).pulls.order({ id: 'p', image: 'team/app:v1', selector: 'name=n2', ...order })
  await passUntil(bed.clock, () => held.length > 0)
  return {
    release() {
      bed.registry.faults.delete(path)
      for (const answer of held) answer()
    },
  }
}

/** Lets time pass until the node has ended the pull as its coordinator. */
async function endedAt(bed: ImageBed, { deliveries }: ImageNode): Promise<DeliveryInfo> {
  await passUntil(bed.clock, () => deliveries.find('p')?.info().endedAt !== undefined)
  return deliveries.cluster.show('p')
}

for (const isSecured of [false, true])
  test(`a pull survives the loss of the node that ordered it${isSecured ? ', in a secured cluster' : ''}`, async (t) => {
    const bed = await ImageBed.open(t)
    if (isSecured) bed.secure()
    bed.registry.push('team/app', 'v1', [LAYER])
    const [seed, n1, n2] = [await bed.start('seed1'), await bed.start('n1'), await bed.start('n2')]
    const { release } = await heldPull(bed, n1)
    bed.cluster.crash(n1.node)
    bed.cluster.setStatus('n1', 'dead')
    await passUntil(bed.clock, () => seed.deliveries.find('p') !== undefined)
    release()
    const { state, origin, driver, members } = await endedAt(bed, seed)
    assert.deepEqual([state, origin, driver, members[0]?.receipt?.status], ['done', 'n1', 'seed1', 'done'])
    assert.ok(n2.supply.blobs.has(digestOf(LAYER)))
    assert.deepEqual(
      (await n2.deliveries.cluster.list()).map(({ id, isImage }) => [id, isImage]),
      [['p', true]],
    )
  })

test('any node can cancel a pull, and its receivers stop', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const [seed, n1, n2] = [await bed.start('seed1'), await bed.start('n1'), await bed.start('n2')]
  await heldPull(bed, n1)
  assert.equal((await seed.deliveries.cluster.command('p', 'cancel')).state, 'cancelled')
  assert.deepEqual([n2.deliveries.stats().inbound, n2.supply.readers], [0, 0])
})

for (const isGivenAgain of [false, true])
  test(`after a restart a private pull ${isGivenAgain ? 'goes on with the login that its client repeats' : 'fails without its login'}`, async (t) => {
    const bed = await ImageBed.open(t)
    bed.registry.push('team/app', 'v1', [LAYER])
    bed.registry.gates.set('team/app', { scheme: 'basic', ...ALICE })
    const [n1, n2] = [await bed.start('n1'), await bed.start('n2')]
    const { release } = await heldPull(bed, n1, { credential: ALICE })
    await n1.close()
    bed.cluster.crash(n1.node)
    release()
    for (const file of ['catalog', 'records']) {
      const text = await readFile(join(n1.node.disk.directory, file), 'latin1')
      for (const secret of [ALICE.password, basic(ALICE).slice(6)]) assert.ok(!text.includes(secret), file)
    }
    const again = await bed.start('n1')
    n2.supply.others = [again.supply]
    if (isGivenAgain) await pull(bed, again, { id: 'p', selector: 'name=n2', credential: ALICE })
    const { state, error } = await endedAt(bed, again)
    assert.equal(state, isGivenAgain ? 'done' : 'failed')
    assert.equal(/login/.test(error?.message ?? ''), !isGivenAgain)
  })

/** Starts nodes that can get each other's blobs. */
async function cluster(bed: ImageBed): Promise<ImageNode[]> {
  const nodes = await Promise.all(NAMES.map((name) => bed.start(name)))
  for (const node of nodes) node.supply.others = nodes.map(({ supply }) => supply)
  return nodes
}

for (const isPrivate of [false, true])
  test(`a ${isPrivate ? 'private' : 'public'} image of nested indexes comes whole, with its foreign and inline blobs`, async (t) => {
    const bed = await ImageBed.open(t)
    const { registry } = bed
    const listing = ({ digest, mediaType, bytes }: MockManifest): object => ({ digest, mediaType, size: bytes.length })
    const [foreign, inline] = [randomBytes(50), Buffer.from('{}')]
    registry.push('team/app', 'plain', [LAYER])
    registry.faults.set('/foreign', ({ headers }, response) => void response.end(headers.authorization === undefined ? foreign : ''))
    const layers = [
      { digest: digestOf(LAYER), size: LAYER.length },
      { digest: digestOf(foreign), size: 50, urls: ['gone', 'foreign'].map((path) => `http://${registry.host}/${path}`) },
    ]
    const config = { digest: digestOf(inline), size: 2, data: inline.toString('base64') }
    // More manifests than one offer carries.
    const leaves = Array.from({ length: 70 }, (_, at) => registry.pushManifest('team/app', 'leaf', OCI_MANIFEST, { at, config, layers }))
    const inner = registry.pushManifest('team/app', 'inner', OCI_INDEX, { manifests: leaves.map(listing) })
    registry.pushManifest('team/app', 'v1', OCI_INDEX, { manifests: [listing(inner)] })
    if (isPrivate) registry.gates.set('team/app', { scheme: 'bearer', ...ALICE })
    const nodes = await cluster(bed)
    const info = await pull(bed, nodes[0]!, isPrivate ? { credential: ALICE } : {})
    assert.deepEqual([info.state, info.totalBytes], ['done', LAYER.length + 52], JSON.stringify(info))
    for (const { supply } of nodes) assert.deepEqual(new Set(supply.blobs.keys()), new Set([LAYER, foreign].map(digestOf)))
  })

test('an image of schema 1 is refused, whatever media type it comes with', async (t) => {
  const bed = await ImageBed.open(t)
  const node = await bed.start('n1')
  for (const mediaType of ['application/vnd.docker.distribution.manifest.v1+prettyjws', 'application/json']) {
    bed.registry.pushManifest('team/app', 'v1', mediaType, { schemaVersion: 1, fsLayers: [{ blobSum: digestOf(LAYER) }] })
    await assert.rejects(pull(bed, node), { code: 'image-unsupported', message: /team\/app:v1 .* schema 1/ })
  }
})

for (const isSecured of [false, true])
  test(`the login is used once anonymous pulls are at their limit${isSecured ? ', in a secured cluster' : ''}`, async (t) => {
    const bed = await ImageBed.open(t)
    if (isSecured) bed.secure()
    const { registry } = bed
    const leaf = registry.push('team/app', 'leaf', [LAYER])
    const index = registry.pushManifest('team/app', 'v1', OCI_INDEX, { manifests: [{ digest: leaf.digest, size: leaf.bytes.length }] })
    for (const { digest, bytes, mediaType } of [leaf, index])
      registry.faults.set(`/v2/team/app/manifests/${digest}`, ({ method, headers }, response) => {
        if (method === 'GET' && headers.authorization !== basic(ALICE)) return refuse(response, 429, 'TOOMANYREQUESTS')
        response.writeHead(200, { 'content-type': mediaType, 'content-length': bytes.length }).end(bytes)
      })
    const nodes = await cluster(bed)
    await assert.rejects(pull(bed, nodes[0]!), /TOOMANYREQUESTS/)
    assert.equal((await pull(bed, nodes[0]!, { credential: basic(ALICE) })).state, 'done')
    await registry.close()
    assert.equal((await nodes[2]!.ask('/v2/team/app/manifests/v1')).status, 200, 'it still counts as public')
  })

test('an identity token is exchanged by the refresh grant, and a registry token is shown as it is', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  bed.registry.gates.set('team/app', { scheme: 'bearer', ...ALICE })
  const token = 'team/app~alice~1'
  bed.registry.faults.set('/token', (request, response) => {
    void textOf(request).then((body) => {
      const { grant_type: grant, refresh_token: given, service, scope } = Object.fromEntries(new URLSearchParams(body))
      const isRight = [request.method, grant, given, service, scope].join() === 'POST,refresh_token,a+b=ä,mock,repository:team/app:pull'
      return isRight ? response.end(JSON.stringify({ access_token: token })) : refuse(response, 401, 'UNAUTHORIZED')
    })
  })
  const node = await bed.start('n1')
  assert.equal((await pull(bed, node, { credential: { user: '<token>', password: 'a+b=ä' } })).state, 'done')
  assert.equal((await pull(bed, node, { credential: { user: '<registrytoken>', password: token } })).state, 'done')
  await assert.rejects(pull(bed, node, { credential: { user: '<token>', password: 'other' } }), { code: 'image-forbidden' })
})

test("a pull's priority reaches every blob on every member", async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const nodes = await Promise.all(NAMES.map((name) => bed.start(name)))
  const opens = nodes.map(({ supply }) => t.mock.method(supply, 'open').mock)
  assert.equal((await pull(bed, nodes[0]!, { priority: 'low' })).priority, 'low')
  for (const { calls } of opens) assert.equal(calls.map(({ arguments: [order] }) => order.preload?.priority).join(), 'low,low')
})
