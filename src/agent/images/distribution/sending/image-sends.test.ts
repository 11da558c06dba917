/** Sent images on the fake cluster: which order gives a name its image, and how sends, pins and removals affect each other. */
import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'
import { gzipSync } from 'node:zlib'
import { fail } from '../../../../system/errors.ts'
import { gate, passUntil } from '../../../../system/testing/test-time.ts'
import type { SendOrder } from '../../../deliveries/orders/order-requests.ts'
import type { SentDelivery } from '../../../deliveries/orders/sending/sent-delivery.ts'
import type { Delivery } from '../../../deliveries/orders/sending/sent-deliveries.ts'
import { SampleArchive, sampleImage } from '../../archives/testing/sample-archives.ts'
import type { ImageAction } from '../image-info.ts'
import { MirrorCallers } from '../mirror/mirror-callers.ts'
import { ownPlatform } from '../preheat/platforms.ts'
import { ImageBed, type ImageNode } from '../testing/image-bed.ts'

/** Starts a node that gets the blobs of `origin`. Its store takes any pin, and lists the pinned contents in `pinned`. */
async function start(bed: ImageBed, name: string, origin?: ImageNode): Promise<ImageNode & { pinned: Set<string> }> {
  const started = await bed.start(name)
  const pinned = new Set<string>()
  started.node.pin = async (id) => void pinned.add(id)
  started.node.unpin = async (id) => void pinned.delete(id)
  started.supply.others = origin === undefined ? [] : [origin.supply]
  return Object.assign(started, { pinned })
}

/** The full name of an image in the mock registry, which is the default registry of all nodes. */
function named(bed: ImageBed, name: string): string {
  return `${bed.registry.host}/library/${name}`
}

/** Sends a build under each of the names to all members. Each image has one layer, whose only file has the text `NAME of BUILD`. */
async function send(from: ImageNode, build: string, names: readonly string[], more: Partial<SendOrder> = {}): Promise<Delivery> {
  const archive = new SampleArchive()
  const source = join(from.node.disk.directory, `${build}.tar`)
  const items = names.map((name) => archive.dockerImage(sampleImage([`${name} of ${build}`], ownPlatform().split('/')[1]), [name]))
  await writeFile(source, await archive.put('manifest.json', items).tar())
  return from.deliveries.send({ source, selector: 'all', here: true, asImage: {}, id: build, ...more })
}

/** Waits for a member's receipt, and returns its error code or its status. */
async function outcomeAt(bed: ImageBed, member: string, delivery: Pick<Delivery, 'info'>): Promise<string> {
  const receiptOf = () => delivery.info().members.find(({ name }) => name === member)?.receipt
  await passUntil(bed.clock, () => receiptOf() !== undefined)
  return receiptOf()!.error?.code ?? receiptOf()!.status
}

/** Pulls an image of `library` from the mirror as docker does, and returns the build that its layer names. */
async function served(node: ImageNode, name: string, reference: string, query = ''): Promise<string | undefined> {
  const { body } = await node.ask(`/v2/library/${name}/manifests/${reference}${query}`)
  const { layers } = JSON.parse(body.toString()) as { layers: { digest: string }[] }
  return / of (\w+)/.exec((await node.ask(`/v2/library/${name}/blobs/${layers[0]!.digest}${query}`)).body.toString())?.[1]
}

/** Changes an image on one node, and returns the receipt's error code or its status. */
async function change({ service }: ImageNode, action: ImageAction, image: string): Promise<string> {
  const [receipt] = (await (await service.images()).changes.order({ action, image })).members
  return receipt!.error?.code ?? receipt!.status
}

/** Gives an order whose archive is unpacked only when the returned function is called. */
async function sendSlowly(
  from: ImageNode,
  build: string,
  names: readonly string[],
  more: Partial<SendOrder> = {},
): Promise<() => Promise<Delivery>> {
  const [[unpacking, begin], [held, release]] = [gate(), gate()]
  const put = from.supply.put.bind(from.supply)
  from.supply.put = (blob) => {
    from.supply.put = put
    begin()
    return held.then(() => put(blob))
  }
  const delivery = send(from, build, names, more)
  await unpacking
  return () => (release(), delivery)
}

test("a guest gets no part of a sent image, and gets the registry's image of that name", async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('library/app', '1', [Buffer.from('app of registry')])
  const n1 = await start(bed, 'n1')
  assert.equal(await outcomeAt(bed, 'n1', await send(n1, 'sent', [named(bed, 'app:1')])), 'done')
  assert.equal(await served(n1, 'app', '1'), 'sent')
  const { digest, blobs } = await (await n1.service.images()).views.show(named(bed, 'app:1'))
  t.mock.method(MirrorCallers.prototype, 'isGuest', async () => true)
  assert.equal(await served(n1, 'app', '1'), 'registry')
  const statuses = (): Promise<number[]> =>
    Promise.all([`manifests/${digest}`, `blobs/${blobs[1]!.digest}`].map(async (path) => (await n1.ask(`/v2/library/app/${path}`)).status))
  assert.deepEqual(await statuses(), [404, 404])
  await bed.registry.close()
  assert.deepEqual(await statuses(), [502, 502])
})

test('when an earlier send takes longer to unpack than a later one, the later image keeps the name', async (t) => {
  const bed = await ImageBed.open(t)
  const n1 = await start(bed, 'n1')
  const finish = await sendSlowly(n1, 'older', [named(bed, 'app:1')])
  assert.equal(await outcomeAt(bed, 'n1', await send(n1, 'newer', [named(bed, 'app:1')])), 'done')
  assert.equal(await outcomeAt(bed, 'n1', await finish()), 'delivery-superseded')
  assert.equal(await served(n1, 'app', '1'), 'newer')
})

test('when an earlier standing send takes longer to unpack than a later one, it does not replace the later order', async (t) => {
  const bed = await ImageBed.open(t)
  const n1 = await start(bed, 'n1')
  const standing = { standing: true, selector: 'name=n2' }
  const finish = await sendSlowly(n1, 'older', [named(bed, 'app:1')], standing)
  await send(n1, 'newer', [named(bed, 'app:1')], standing)
  const replacedBy = (delivery: Delivery): string[] | undefined => (delivery as SentDelivery).order.replaces?.toSorted()
  assert.deepEqual(replacedBy(await finish()), [])
  assert.deepEqual(replacedBy(await send(n1, 'newest', [named(bed, 'app:1')], standing)), ['newer', 'older'])
})

test('when a newer order has taken one name of a standing bundle, a new member still gets the other images', async (t) => {
  const bed = await ImageBed.open(t)
  const n1 = await start(bed, 'n1')
  const bundle = await send(n1, 'bundle', [named(bed, 'app:1'), named(bed, 'db:1')], { standing: true })
  assert.equal(await outcomeAt(bed, 'n1', bundle), 'done')
  const newer = await send(n1, 'newer', [named(bed, 'app:1')], { standing: true })
  assert.equal(await outcomeAt(bed, 'n1', newer), 'done')
  const n2 = await start(bed, 'n2', n1)
  const [held, release] = gate()
  const { sends } = (await n2.service.images()).kind
  const fetch = sends.fetch.bind(sends)
  sends.fetch = (order) => (order.given.id === 'bundle' ? held.then(() => fetch(order)) : fetch(order))
  assert.equal(await outcomeAt(bed, 'n2', newer), 'done')
  release()
  assert.equal(await outcomeAt(bed, 'n2', bundle), 'done')
  assert.deepEqual([await served(n2, 'app', '1'), await served(n2, 'db', '1')], ['newer', 'bundle'])
})

test("when a send takes the name of a registry's image that is pinned, that image stays pinned by its digest", async (t) => {
  const bed = await ImageBed.open(t)
  const { digest, bytes } = bed.registry.push('library/app', '1', [Buffer.from('app of registry')])
  const name = named(bed, 'app')
  const n1 = await start(bed, 'n1')
  assert.equal(await served(n1, 'app', '1'), 'registry')
  await n1.ask(`/v2/library/app/blobs/${(JSON.parse(bytes.toString()) as { config: { digest: string } }).config.digest}`)
  assert.equal(await change(n1, 'pin', `${name}:1`), 'done')
  const before = [...n1.pinned]
  assert.equal(await outcomeAt(bed, 'n1', await send(n1, 'sent', [`${name}:1`])), 'done')
  assert.equal(await served(n1, 'app', '1'), 'sent')
  assert.equal(await change(n1, 'remove', `${name}:1`), 'done')
  assert.deepEqual([...n1.pinned], before)
  await bed.registry.close()
  bed.clock.advance(30 * 86_400_000)
  assert.equal(await served(n1, 'app', digest), 'registry')
  assert.equal(await change(n1, 'unpin', `${name}@${digest}`), 'done')
  assert.equal(n1.pinned.size, 0)
})

test('a sent image that is pinned by its tag or its digest is still served by its digest after another image has taken its name', async (t) => {
  for (const isByTag of [true, false]) {
    const bed = await ImageBed.open(t)
    const n1 = await start(bed, 'n1')
    await outcomeAt(bed, 'n1', await send(n1, 'first', [named(bed, 'app:1')]))
    const { digest } = await (await n1.service.images()).views.show(named(bed, 'app:1'))
    const [byTag, byDigest] = [named(bed, 'app:1'), named(bed, `app@${digest}`)]
    assert.equal(await change(n1, 'pin', isByTag ? byTag : byDigest), 'done')
    await outcomeAt(bed, 'n1', await send(n1, 'first', [named(bed, 'app:1')], { id: 'again' }))
    assert.equal(await change(n1, 'remove', byTag), 'image-pinned')
    for (const build of ['second', 'third']) await outcomeAt(bed, 'n1', await send(n1, build, [named(bed, 'app:1')]))
    // Each of the two images has a config and a layer.
    assert.equal(n1.pinned.size, 4)
    assert.deepEqual([await served(n1, 'app', '1'), await served(n1, 'app', digest)], ['third', 'first'])
    assert.equal(await change(n1, 'remove', byDigest), 'image-pinned')
    assert.equal(await change(n1, 'unpin', byDigest), 'done')
    assert.equal(await change(n1, 'remove', byDigest), 'done')
    assert.equal(n1.pinned.size, 2)
  }
})

test('a pull fails if a sent image hides it, and show describes the image that engines get', async (t) => {
  const bed = await ImageBed.open(t)
  const n1 = await start(bed, 'n1')
  const image = named(bed, 'app:1')
  await outcomeAt(bed, 'n1', await send(n1, 'sent', [image]))
  const { views, pulls } = await n1.service.images()
  const { digest } = await views.show(image)
  bed.registry.push('library/app', '1', [Buffer.from('of registry')])
  const pull = await pulls.order({ image, selector: 'name=n1' })
  assert.equal(await outcomeAt(bed, 'n1', pull), 'image-hidden')
  assert.deepEqual([await served(n1, 'app', '1'), (await views.show(image)).digest], ['sent', digest])
  await change(n1, 'remove', image)
  assert.equal(await outcomeAt(bed, 'n1', await pulls.order({ image, selector: 'name=n1' })), 'done')
})

test('while the registry is down, a pull of a tag fails and names the last digest, which can be pulled', async (t) => {
  const bed = await ImageBed.open(t)
  const { pulls } = await (await start(bed, 'n1')).service.images()
  const { digest } = bed.registry.push('library/app', '1', [Buffer.from('of registry')])
  const pull = (reference: string) => pulls.order({ image: named(bed, `app${reference}`), selector: 'name=n1' })
  assert.equal(await outcomeAt(bed, 'n1', await pull(':1')), 'done')
  for (const reference of ['1', digest])
    bed.registry.faults.set(`/v2/library/app/manifests/${reference}`, (_request, response) => void response.writeHead(503).end())
  bed.clock.advance(600_000)
  await assert.rejects(pull(':1'), { code: 'registry-failed', advice: new RegExp(`app@${digest}`) })
  assert.equal(await outcomeAt(bed, 'n1', await pull(`@${digest}`)), 'done')
})

test('an image that engines could not find or run is refused, unless the order allows it', async (t) => {
  const bed = await ImageBed.open(t)
  const n1 = await start(bed, 'n1')
  const edited = new SampleArchive()
  const item = edited.dockerImage(sampleImage(['a']), ['app:1'])
  const damaged = join(n1.node.disk.directory, 'edited.tar')
  await writeFile(
    damaged,
    await edited
      .put('manifest.json', [item])
      .put(item.Config, sampleImage(['a'], 'other').config)
      .tar(),
  )
  await assert.rejects(send(n1, 'damaged', [], { source: damaged }), { code: 'image-unfit', message: /edited or damaged/ })
  await assert.rejects(send(n1, 'local', ['localhost/app:1']), { code: 'image-unreachable' })
  assert.equal(await outcomeAt(bed, 'n1', await send(n1, 'meant', ['localhost/app:1'], { allow: ['image-unreachable'] })), 'done')
  const name = named(bed, 'app:1')
  await outcomeAt(bed, 'n1', await send(n1, 'own', [name]))
  const layout = new SampleArchive()
  const source = join(n1.node.disk.directory, 'foreign.tar')
  await writeFile(source, await layout.list(layout.ociImage(['app of foreign'], 'other').manifest).tar())
  assert.equal(await outcomeAt(bed, 'n1', await send(n1, 'refused', [], { source, asImage: { name } })), 'image-unfit')
  assert.equal(await served(n1, 'app', '1'), 'own')
  assert.equal(await outcomeAt(bed, 'n1', await send(n1, 'allowed', [], { source, asImage: { name }, allow: ['image-unfit'] })), 'done')
})

test('where the default registry is not Docker Hub, a name without a registry finds the image that was sent under it', async (t) => {
  const bed = await ImageBed.open(t)
  bed.secure()
  const n1 = await start(bed, 'n1')
  const n2 = await start(bed, 'n2', n1)
  const delivery = await send(n1, 'sent', ['app:1'], { standing: true, selector: 'name=n2' })
  assert.equal(await outcomeAt(bed, 'n2', delivery), 'done')
  assert.equal(await change(n2, 'remove', `${bed.registry.host}/app:1`), 'absent')
  assert.deepEqual([await change(n2, 'pin', 'app:1'), await change(n2, 'unpin', 'app:1')], ['done', 'done'])
  const { image, members } = await (await n1.service.images()).changes.order({ action: 'remove', image: 'app:1', selector: 'name=n2' })
  assert.deepEqual([image, members[0]?.status, n2.pinned.size], ['docker.io/library/app:1', 'done', 0])
  await passUntil(bed.clock, () => delivery.info().state === 'cancelled')
})

test('where the default registry is not Docker Hub, docker gets a sent image although it names no registry', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('library/app', '1', [Buffer.from('app of registry')])
  const n1 = await start(bed, 'n1')
  await outcomeAt(bed, 'n1', await send(n1, 'sent', ['app:1']))
  assert.deepEqual([await served(n1, 'app', '1'), await served(n1, 'app', '1', `?ns=${bed.registry.host}`)], ['sent', 'registry'])
})

test('when an archive holds more than the quota, it is refused before that file is unpacked', async (t) => {
  const origin = await start(await ImageBed.open(t), 'n1')
  const asked: number[] = []
  origin.node.checkQuota = async (bytes: number = 0) => {
    if (asked.push(bytes) > 1) throw fail('quota-exceeded', { needed: bytes, quota: 1, free: 1 })
  }
  await assert.rejects(send(origin, 'one', ['app:1']), { code: 'quota-exceeded' })
  const { config, layers } = sampleImage(['app:1 of one'])
  assert.deepEqual(asked, [config.length, config.length + layers[0]!.length])
})

test('keep-free limits an archive in gzip only if it grows far more than images do', async (t) => {
  const origin = await start(await ImageBed.open(t), 'n1')
  origin.node.checkGrowth = () => Promise.reject(fail('no-space', { path: 'store', variant: 'keep-free' }))
  const sendPacked = async (build: string, text: string): Promise<Delivery> => {
    const [archive, source] = [new SampleArchive(), join(origin.node.disk.directory, `${build}.tar.gz`)]
    await writeFile(source, gzipSync(await archive.put('manifest.json', [archive.dockerImage(sampleImage([text]), ['app:1'])]).tar()))
    return send(origin, build, ['app:1'], { source })
  }
  await sendPacked('usual', Array.from({ length: 20_000 }, (_, line) => `line ${line}\n`).join(''))
  await assert.rejects(sendPacked('zeros', '\0'.repeat(1_000_000)), { code: 'no-space', message: /keep-free/ })
})

test('an image that is named only by its id is sent with a warning, unless it gets a name', async (t) => {
  const origin = await start(await ImageBed.open(t), 'n1')
  const names = [`sha256:${'0'.repeat(64)}`]
  assert.match(String((await send(origin, 'one', names)).info().warnings), /only by its id, .* --as NAME/)
  assert.equal((await send(origin, 'two', names, { asImage: { name: 'app:1' } })).info().warnings, undefined)
})
