/** A source is not read again while members hold its content, even if its URL has a new owner. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { OrderGuard } from '../../security/access/order-guard.ts'
import { TrustFixture } from '../../security/access/testing/trust-fixture.ts'
import { idOf } from '../contents/testing/fake-content.ts'
import { rendezvousOrder } from '../../cluster/membership/rendezvous.ts'
import { fail } from '../../../system/errors.ts'
import { gate, passUntil, until } from '../../../system/testing/test-time.ts'
import type { GetResult } from './delivery-info.ts'
import type { GetOrder } from './order-requests.ts'
import { Bed, failsWith, KIB, URL_A } from './testing/test-bed.ts'

const DOWN = fail('source-failed', { url: URL_A, reason: 'connection refused' })
const FORBIDDEN = fail('source-forbidden', { url: URL_A, status: 403 })
const SEEDS = ['seed1', 'seed2', 'seed3']
const [OWNER = '', STANDBY = ''] = rendezvousOrder(
  SEEDS.map((name) => ({ name })),
  URL_A,
).map(({ name }) => name)
const NODES = [...SEEDS, 'n1', 'n2', 'n3']

function get(bed: Bed, name: string, order: Partial<GetOrder> = {}): Promise<GetResult> {
  bed.clock.advance(1)
  return bed.of(name).get({ source: URL_A, ...order }).done
}

/** Waits until three nodes know a content as that of a source. */
function recorded(bed: Bed, bytes: Buffer): Promise<void> {
  const knows = (name: string): boolean => {
    const { records } = bed.of(name)
    return [...records.subjects('source')].some(
      (subject) => records.replicas.isReplica(name, subject) && records.held(subject)?.get('content')?.value.includes(idOf(bytes)) === true,
    )
  }
  return until(() => [...bed.services.keys()].filter(knows).length === 3)
}

function lose(bed: Bed, name: string): void {
  bed.crash(name)
  bed.cluster.setStatus(name, 'dead')
}

async function secured(t: TestContext): Promise<Bed> {
  const bed = await Bed.open(t, [])
  const trust = new TrustFixture(bed.clock.now())
  for (const name of NODES) {
    const role = SEEDS.includes(name) ? 'seed' : 'node'
    if (role === 'seed') bed.cluster.seedRoles.add(name)
    bed.guards.set(name, new OrderGuard(trust.material(name, role), { now: () => bed.clock.now(), takesFromMembers: () => false }))
    await bed.start(name, { role })
  }
  return bed
}

test("when a URL's owner is lost, the next owner only asks whether the source has changed, for gets and for sends", async (t) => {
  const bed = await Bed.open(t, NODES)
  const source = bed.cluster.source(URL_A, randomBytes(4 * KIB))
  await get(bed, 'n1')
  await recorded(bed, source.bytes)
  lose(bed, OWNER)
  bed.node('n1').find(idOf(source.bytes))!.name = 'another name'
  for (const from of ['n2', 'n1']) {
    bed.clock.advance(1)
    const sent = await bed.send(from, { source: URL_A, selector: 'name=n3' })
    assert.deepEqual([sent.state, sent.name, sent.warnings], ['done', 'a.bin', undefined])
  }
  for (const name of ['n2', STANDBY]) assert.equal((await get(bed, name)).from, 'cluster')
  assert.deepEqual([source.fetches, source.unchanged], [1, 4])
  source.bytes = randomBytes(KIB)
  assert.equal((await get(bed, 'n2')).contentId, idOf(source.bytes))
  assert.equal(source.fetches, 2)
})

test('an owner that has evicted the content names a member; the source is read again when nobody has it', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  await get(bed, 'n1')
  await bed.node('seed1').gc()
  await get(bed, 'n2')
  assert.equal(source.fetches, 1)
  for (const node of bed.nodes.values()) await node.gc()
  assert.equal((await get(bed, 'n2')).contentId, idOf(source.bytes))
  assert.equal(source.fetches, 2)
})

test('without seeds each version is read once, whichever member asks; a source without versions is read again', async (t) => {
  const names = ['n1', 'n2', 'n3', 'n4', 'n5']
  const bed = await Bed.open(t, names)
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  for (const order of [names, names.toReversed()]) {
    source.bytes = randomBytes(KIB)
    for (const name of order) {
      assert.equal((await get(bed, name)).contentId, idOf(source.bytes))
      await recorded(bed, source.bytes)
    }
  }
  assert.equal(source.fetches, 2)
  Object.assign(source, { isNameless: true, bytes: randomBytes(KIB) })
  await get(bed, 'n1')
  await recorded(bed, source.bytes)
  await get(bed, 'n2')
  assert.equal(source.fetches, 4)
})

test('when the owner is lost and the source is down, an order that asks for it gets the last content, with a notice', async (t) => {
  const bed = await Bed.open(t, NODES)
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  await get(bed, 'n1')
  await recorded(bed, source.bytes)
  lose(bed, OWNER)
  source.failure = DOWN
  await assert.rejects(get(bed, 'n2'), { advice: /is still on n1, and may be old: --stale-if-error takes it/ })
  const warnings = [`This is the last known content of ${URL_A}, because the source could not be fetched: connection refused.`]
  for (const from of ['n2', 'n1', STANDBY]) {
    const sent = await bed.send(from, { source: URL_A, selector: 'name=n3', staleIfError: true })
    assert.deepEqual([sent.state, sent.warnings], ['done', warnings])
  }
  for (const name of ['n2', STANDBY, 'n1']) {
    const result = await get(bed, name, { staleIfError: true })
    assert.deepEqual([result.contentId, result.warnings], [idOf(source.bytes), warnings])
  }
})

test('a member that claims to have a content but does not provide it is skipped', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  await get(bed, 'n1')
  await bed.node('seed1').gc()
  bed.node('n2').fetched = () => void bed.node('n1').gc()
  let result: GetResult | undefined
  const getting = get(bed, 'n2').then((done) => (result = done))
  await Promise.race([getting, passUntil(bed.clock, () => result !== undefined)])
  assert.deepEqual([result?.contentId, source.fetches], [idOf(source.bytes), 2])
})

test('an owner that dies in the middle of its reading fails no order', async (t) => {
  const bed = await Bed.open(t, NODES)
  const source = bed.cluster.source(URL_A, randomBytes(8 * KIB), gate()[0])
  const getting = bed.of('n1').get({ source: URL_A })
  await until(() => getting.info().haveBytes > 0)
  delete source.gate
  lose(bed, OWNER)
  await passUntil(bed.clock, () => getting.info().state !== 'running')
  assert.equal((await getting.done).contentId, idOf(source.bytes))
})

test('a source with headers is not downloaded again for the same headers, and is served to nobody while it is down', async (t) => {
  const bed = await secured(t)
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  const headers = { authorization: 'Bearer s3cr3t' }
  source.refuses = (given) => (given?.['authorization'] === headers.authorization ? undefined : FORBIDDEN)
  const { contentId } = await get(bed, 'n1', { headers })
  await recorded(bed, source.bytes)
  lose(bed, OWNER)
  assert.equal((await get(bed, 'n2', { headers })).contentId, contentId)
  assert.deepEqual([source.fetches, source.unchanged], [1, 1])
  await assert.rejects(get(bed, 'n3', { headers: { authorization: 'other' } }), failsWith('source-forbidden'))
  await assert.rejects(get(bed, 'n3'), failsWith('source-forbidden'))
  await assert.rejects(get(bed, 'n3', { source: contentId }), failsWith('content-not-found'))
  const claim = { id: contentId, isForSource: true }
  assert.equal(await bed.node('n3').call(bed.node('n1').address, 'content.open', claim, { timeoutMs: 1 }), null, 'it is no seed')
  source.failure = DOWN
  for (const order of [{ headers }, {}]) await assert.rejects(get(bed, 'n3', { ...order, staleIfError: true }), failsWith('source-failed'))
  assert.doesNotMatch(await readFile(join(bed.directory, STANDBY, 'records'), 'utf8'), /s3cr3t|127\.0\.0\.1:9/)
})

test('a signed URL is not downloaded again if the source accepts the signature, and the unsigned URL gives nothing', async (t) => {
  const bed = await secured(t)
  const bytes = randomBytes(KIB)
  const signed = (number: number): string => `${URL_A}?X-Amz-Signature=${number}`
  const [first, second, refused] = [1, 2, 3].map((number) => bed.cluster.source(signed(number), bytes))
  refused!.failure = FORBIDDEN
  bed.cluster.source(URL_A, bytes).failure = DOWN
  await get(bed, 'n1', { source: signed(1) })
  await recorded(bed, bytes)
  await assert.rejects(get(bed, 'n3', { staleIfError: true }), failsWith('source-failed'))
  lose(bed, OWNER)
  assert.equal((await get(bed, 'n2', { source: signed(2) })).contentId, idOf(bytes))
  assert.deepEqual([first!.fetches, second!.fetches, second!.unchanged], [1, 0, 1])
  await assert.rejects(get(bed, 'n3', { source: signed(3) }), failsWith('source-forbidden'))
  await assert.rejects(get(bed, 'n3', { staleIfError: true }), failsWith('source-failed'))
})

test('the query of a URL reaches no disk, and a member without it does not get the content by its id', async (t) => {
  const bed = await secured(t)
  const [bytes, source] = [randomBytes(KIB), `${URL_A}?odd=s3cr3t`]
  const server = bed.cluster.source(source, bytes)
  await get(bed, 'n1', { source })
  assert.equal((await bed.send(STANDBY, { source, selector: 'name=n2' })).state, 'done')
  assert.equal(server.fetches, 1)
  await assert.rejects(get(bed, 'n3', { source: idOf(bytes) }), failsWith('content-not-found'))
  for (const entry of await readdir(bed.directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name)
    // A temporary file may be gone by now.
    if (entry.isFile()) assert.doesNotMatch(await readFile(path, 'latin1').catch(() => ''), /s3cr3t/, path)
  }
})

test('an owner that dies after its reading is replaced before gossip knows, and before a receiver stalls', async (t) => {
  const bed = await Bed.open(t, NODES)
  const source = bed.cluster.source(URL_A, randomBytes(8 * KIB))
  let isWaitingForPiece = false
  bed.cluster.pieceGate = (node) => {
    if (node !== 'n2') return Promise.resolve()
    isWaitingForPiece = true
    return new Promise(() => undefined)
  }
  const delivery = await bed.of('n1').send({ source: URL_A, selector: 'name=n2' })
  await until(() => isWaitingForPiece && delivery.info().contentId !== undefined)
  bed.crash(OWNER)
  await passUntil(bed.clock, () => bed.logged.some((line) => line.startsWith('n1: the provider of a delivery is gone')))
  await passUntil(bed.clock, () => source.fetches === 2)
  assert.equal(delivery.info().state, 'running')
})

for (const [kind, name] of [
  ['delivery', 'n1'],
  ['delivery', OWNER],
  ['get', 'n1'],
] as const)
  test(`a ${kind} at ${name} stays with an owner whose source pauses, however often its transfer stalls`, async (t) => {
    const bed = await Bed.open(t, NODES)
    const [resumed, resume] = gate()
    const source = bed.cluster.source(URL_A, randomBytes(8 * KIB), resumed)
    const stalls = t.mock.method(bed.cluster.failures, 'get', () => fail('transfer-stalled', { id: 'of the test', missing: 1 }))
    const work = kind === 'get' ? bed.of(name).get({ source: URL_A }) : await bed.of(name).send({ source: URL_A, selector: 'name=n2' })
    await passUntil(bed.clock, () => stalls.mock.callCount() > 15 || work.info().state !== 'running')
    stalls.mock.restore()
    // The source stays paused until the last stall has been dealt with, which takes writes to the disk. If the report of a stall arrives
    // after the end of the reading, the sender blames the owner, and has the next owner read the source again.
    const receiver = bed.node(kind === 'get' ? name : 'n2')
    await passUntil(bed.clock, () => receiver.transfers.size > 0 || work.info().state !== 'running')
    resume()
    await passUntil(bed.clock, () => work.info().state !== 'running')
    assert.deepEqual([work.info().state, source.fetches], ['done', 1])
  })
