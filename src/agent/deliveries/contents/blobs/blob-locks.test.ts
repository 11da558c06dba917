/** Private blobs in a secured cluster: members and clients with the key get them, those that only know the digest do not. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test, { type TestContext } from 'node:test'
import { fail } from '../../../../system/errors.ts'
import type { DifferenceThreads } from '../../../transfer/differences/difference-threads.ts'
import { gate, until } from '../../../../system/testing/test-time.ts'
import { BlobBed, digestOf, readAll } from '../testing/blob-bed.ts'
import { blobKey, keyRanges } from './blob-key.ts'
import type { AskResult, DifferenceResult } from './blob-messages.ts'
import type { BlobOrder } from './blob-supply.ts'
import { idOf } from '../testing/fake-content.ts'

const KIB = 1024
const NODES = ['n1', 'n2', 'n3', 'n4']
const NOT_FOUND = { code: 'content-not-found' }

function secured(t: TestContext): Promise<BlobBed> {
  return BlobBed.open(t, NODES, { isSecured: true })
}

function keyOf(digest: string, bytes: Buffer): string {
  const pieces = keyRanges(digest, bytes.length).map(({ offset, end }) => bytes.subarray(offset, end))
  return blobKey(digest, bytes.length, pieces)
}

/** The order of a client whose registry has these bytes for the digest. */
function orderOf(bed: BlobBed, bytes: Buffer, how: { digest?: string; isPublic?: boolean; end?: Promise<void> } = {}): BlobOrder {
  const { digest = digestOf(bytes), isPublic = false, end } = how
  return { ...bed.blob(bytes, end).order, digest, isPublic, key: () => Promise.resolve(keyOf(digest, bytes)) }
}

async function get(bed: BlobBed, name: string, order: BlobOrder): Promise<Buffer> {
  const blob = await bed.of(name).open(order, new AbortController().signal)
  try {
    const bytes = await readAll(blob)
    await blob.whole
    return bytes
  } finally {
    blob.release()
  }
}

function call(bed: BlobBed, from: string, to: string, method: string, params: object): Promise<unknown> {
  return bed.during(bed.node(from).call(bed.node(to).address, method, params, { timeoutMs: 60_000 }))
}

/** Asks every node with every call for a blob and its contents. Returns all answers as text. */
async function askAround(bed: BlobBed, from: string, digest: string, ids: readonly string[]): Promise<string> {
  const answers = []
  for (const to of bed.names) {
    answers.push(await call(bed, from, to, 'blob.standing', { digest, known: 'none', waitMs: 0 }))
    answers.push(await call(bed, from, to, 'blob.ask', { digest, mayRead: false }))
    answers.push(await call(bed, from, to, 'blob.begin', { digest }))
    for (const id of ids) {
      answers.push(await call(bed, from, to, 'content.open', { id }))
      const instead = { at: 'whole', contentId: id, totalBytes: 1, holder: to }
      answers.push(await call(bed, from, to, 'blob.ask', { digest: digestOf(randomBytes(8)), mayRead: true, instead }))
    }
  }
  return JSON.stringify(answers)
}

test('the key is made of a range that the digest picks and of the end; these are the vectors of the specification', () => {
  const bytes = Buffer.from(Array.from({ length: 100_000 }, (_, at) => at % 251))
  const digest = digestOf(bytes)
  assert.deepEqual(keyRanges(digest, bytes.length), [
    { offset: 9_004, end: 25_388 },
    { offset: 83_616, end: 100_000 },
  ])
  assert.equal(keyOf(digest, bytes), '244580013e3fc0e092ffc90aca65e5785028d5255b027927332fbc69b5800bb5')
  assert.deepEqual(keyRanges(digest, 32 * KIB), [{ offset: 0, end: 32 * KIB }])
  assert.deepEqual(keyRanges(digest, 0), [])
})

test('those who have the key share one reading; nobody else learns a pass, while it is read, afterwards, or after restarts', async (t) => {
  const bed = await secured(t)
  const bytes = randomBytes(40 * KIB)
  const [end, letEnd] = gate()
  const order = orderOf(bed, bytes, { end })
  const { digest } = order
  // The coordinator has no access.
  const [coordinator = '', first = '', second = '', late = ''] = bed.coordinators(digest)
  const open = (name: string): ReturnType<ReturnType<BlobBed['of']>['open']> => bed.of(name).open(order, new AbortController().signal)
  const blobs = await bed.during(Promise.all([first, second].map(open)))
  const whileRead = await askAround(bed, coordinator, digest, [blobs[0]!.contentId])
  assert.match(whileRead, /"lock"/)
  assert.doesNotMatch(whileRead, /pass/)
  letEnd()
  for (const blob of blobs) assert.ok((await bed.during(readAll(blob))).equals(bytes))
  await bed.during(Promise.all(blobs.map(({ whole }) => whole)))
  assert.doesNotMatch(await askAround(bed, coordinator, digest, [idOf(bytes)]), /"pass"/)
  for (const name of [coordinator, first, second]) await bed.restart(name)
  assert.doesNotMatch(await askAround(bed, coordinator, digest, [idOf(bytes)]), /"pass"/)
  await assert.rejects(bed.during(get(bed, coordinator, { digest })), NOT_FOUND)
  // A member that an order names has the key, and no registry.
  assert.ok((await bed.during(get(bed, late, { digest, key: order.key! }))).equals(bytes))
  assert.equal(bed.cluster.sources.get(order.source!.url)?.fetches, 1)
})

test('of a private blob, only its coordinators learn the length and all holders; a member with the key still gets it', async (t) => {
  const names = Array.from({ length: 12 }, (_, index) => `n${index}`)
  const bed = await BlobBed.open(t, names, { isSecured: true })
  const bytes = randomBytes(5_001)
  const [end, letEnd] = gate()
  const order = orderOf(bed, bytes, { end })
  const { digest } = order
  const ranked = bed.coordinators(digest)
  const [reader = '', holder = '', late = '', stranger = ''] = ranked.slice(8)
  const open = (name: string, one: BlobOrder) => bed.during(bed.of(name).open(one, new AbortController().signal))
  const standing = { digest, known: 'none', waitMs: 0 }
  const LENGTH = /:5001\b/
  const read = await open(reader, { ...order, size: bytes.length })
  assert.doesNotMatch(await askAround(bed, stranger, digest, []), LENGTH)
  letEnd()
  await bed.during(read.whole)
  await bed.during(get(bed, holder, order))
  assert.doesNotMatch(await askAround(bed, stranger, digest, []), LENGTH)
  assert.deepEqual(await call(bed, stranger, holder, 'blob.standing', standing), { state: 'none' })
  assert.match(JSON.stringify(await call(bed, ranked[7]!, holder, 'blob.standing', standing)), LENGTH)
  // A node that fetches from the reader must not take it for lost.
  assert.match(JSON.stringify(await call(bed, holder, reader, 'blob.standing', standing)), /"whole"/)

  const blob = await open(late, { digest, key: order.key! })
  assert.ok((await bed.during(readAll(blob))).equals(bytes))
  assert.equal(bed.cluster.sources.get(order.source!.url)?.fetches, 1)
})

test('when the registry fails for a private blob, other members learn its host but not the repository', async (t) => {
  const bed = await secured(t)
  const end = Promise.withResolvers<void>()
  const order = orderOf(bed, randomBytes(5_001), { end: end.promise })
  const [, reader = '', stranger = ''] = bed.coordinators(order.digest)
  const blob = await bed.during(bed.of(reader).open(order, new AbortController().signal))
  end.reject(fail('source-changed', { url: 'https://registry.example/v2/secret-plan/blobs/x', reason: 'its ETag changed' }))
  await assert.rejects(bed.during(blob.whole), /secret-plan/)
  const told = await askAround(bed, stranger, order.digest, [])
  assert.match(told, /registry\.example/)
  assert.doesNotMatch(told, /secret-plan/)
})

test('a public blob needs no key, also after restarts; a private one is public once a registry gives it to everybody', async (t) => {
  const bed = await secured(t)
  const [base, layer] = [randomBytes(5 * KIB), randomBytes(5 * KIB)]
  const key = (): Promise<string> => Promise.reject(fail('source-failed', { url: 'the registry', reason: 'it is silent' }))
  const order = { ...orderOf(bed, base, { isPublic: true }), key }
  await bed.during(Promise.all(['n1', 'n2'].map((name) => get(bed, name, order))))
  await bed.restart('n2')
  for (const name of ['n2', 'n3']) assert.ok((await bed.during(get(bed, name, { ...order, isPublic: false }))).equals(base))

  const shown = orderOf(bed, layer)
  await bed.during(get(bed, 'n1', shown))
  for (const name of ['n1', 'n2']) await assert.rejects(bed.during(get(bed, name, { ...shown, key })), { code: 'source-failed' })
  await bed.during(get(bed, 'n1', { ...shown, isPublic: true }))
  assert.ok((await bed.during(get(bed, 'n1', { digest: shown.digest }))).equals(layer))
  for (const { source } of [order, shown]) assert.equal(bed.cluster.sources.get(source!.url)?.fetches, 1)
})

test('a client whose own registry lists the digest gets nothing: beside another client, from a part, or from the disk', async (t) => {
  const bed = await secured(t)
  const bytes = randomBytes(40 * KIB)
  const [end, letEnd] = gate()
  const order = orderOf(bed, bytes, { end })
  const own = orderOf(bed, Buffer.alloc(bytes.length), { digest: order.digest, isPublic: true })
  const blob = await bed.during(bed.of('n1').open(order, new AbortController().signal))
  await assert.rejects(bed.during(get(bed, 'n1', own)), NOT_FOUND)
  await assert.rejects(bed.during(get(bed, 'n2', own)), { code: 'digest-mismatch' })

  // Half of it stays on a disk whose node is restarted.
  await bed.during(bed.of('n3').open(order, new AbortController().signal))
  await until(() => (bed.node('n3').find(blob.contentId)?.have.size ?? 0) > 0)
  await bed.restart('n3')
  const source = bed.cluster.sources.get(own.source!.url)!
  source.sentBytes = 0
  await assert.rejects(bed.during(get(bed, 'n3', own)), { code: 'digest-mismatch' })
  assert.equal(source.sentBytes, bytes.length, 'no byte is taken from the private part')

  letEnd()
  await bed.during(blob.whole)
  await assert.rejects(bed.during(get(bed, 'n1', own)), NOT_FOUND)
})

test('a client that began with a public content gets nothing of the private one that its blob goes on in', async (t) => {
  const bed = await BlobBed.open(t, ['n1'], { isSecured: true })
  const bytes = randomBytes(40 * KIB)
  const [broken, hangUp] = gate()
  const end = broken.then(() => Promise.reject(fail('source-failed', { url: 'its own', reason: 'it has hung up' })))
  const own = orderOf(bed, Buffer.alloc(bytes.length), { digest: digestOf(bytes), isPublic: true, end })
  const { signal } = new AbortController()
  const first = await bed.during(bed.of('n1').open(own, signal))
  const second = await bed.during(bed.of('n1').open(orderOf(bed, bytes), signal))
  hangUp()
  await bed.during(second.whole)
  await assert.rejects(bed.during(readAll(first)), NOT_FOUND)
})

test('a member that calls a private content a public blob does not make it one', async (t) => {
  const bed = await secured(t)
  const bytes = randomBytes(5 * KIB)
  const order = orderOf(bed, bytes)
  await bed.during(get(bed, 'n1', order))
  const bait = orderOf(bed, randomBytes(5 * KIB), { isPublic: true })
  const liar = bed.coordinators(bait.digest).find((name) => name !== 'n1')!
  const ticket = bed.node(liar).withPass({ swarmId: idOf(bytes), trackers: [bed.node(liar).address], name: 'layer' })
  const lie: AskResult = { state: 'come', ticket, giver: liar, contentId: ticket.swarmId, totalBytes: bytes.length }
  for (const name of NODES) bed.node(name).handlers.set('blob.ask', () => Promise.resolve(lie))
  assert.equal(digestOf(await bed.during(get(bed, 'n1', bait))), bait.digest)
  for (const digest of [order.digest, bait.digest]) {
    const standing = JSON.stringify(await call(bed, liar, 'n1', 'blob.standing', { digest, known: 'none', waitMs: 0 }))
    assert.ok(!(standing.includes(ticket.swarmId) && standing.includes('"pass"')), standing)
  }
})

test('a difference is for the member that proves the keys of both builds', async (t) => {
  const layers = {
    async *make() {
      yield* [Uint8Array.of(1), Uint8Array.of(2)]
    },
    async *apply() {},
  } as unknown as DifferenceThreads
  const bed = await BlobBed.open(t, ['n1', 'n2', 'n3'], { isSecured: true, layers })
  const [older, newer] = [0, 1].map((more) => orderOf(bed, Buffer.alloc(1024 * KIB + more))) as [BlobOrder, BlobOrder]
  // The fake data plane is slow with a thousand pieces, unless it has them already.
  await bed.during(get(bed, 'n2', orderOf(bed, Buffer.alloc(KIB))))
  for (const name of ['n1', 'n2']) await bed.during(get(bed, name, older))
  await bed.during(get(bed, 'n1', newer))
  const serve = bed.node('n1').handlers.get('blob.difference')!
  const [answered, letGo] = gate()
  let proofs: Record<string, string> = {}
  bed.node('n1').handlers.set('blob.difference', (params, from) => {
    if (from.name === 'n2') proofs = { ...(params as { proofs: object }).proofs }
    return serve(params, from).finally(letGo)
  })
  bed.cluster.pieceGate = () => answered
  await bed.during(get(bed, 'n2', { ...newer, older: [older.digest] }))
  const shown = proofs
  const stateFor = async (from: string, digests: readonly string[]): Promise<string> => {
    const some = Object.fromEntries(digests.map((digest) => [digest, shown[digest]]))
    const params = { digest: newer.digest, older: [older.digest], mayWait: true, proofs: some }
    return ((await call(bed, from, 'n1', 'blob.difference', params)) as DifferenceResult).state
  }
  assert.equal(await stateFor('n2', [older.digest, newer.digest]), 'come')
  assert.equal(await stateFor('n2', [older.digest]), 'none')
  assert.equal(await stateFor('n2', [newer.digest]), 'none')
  assert.equal(await stateFor('n3', [older.digest, newer.digest]), 'none', 'a proof holds for one member')
})
