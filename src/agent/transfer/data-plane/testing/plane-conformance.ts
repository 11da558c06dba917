/** The promises of `DataPlane`, as tests. The real data plane and the fake that other rooms test with both have to pass them. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { isConnectionRefused } from '../../../../system/errno.ts'
import { fail } from '../../../../system/errors.ts'
import { gate, until } from '../../../../system/testing/test-time.ts'
import type { DataPlane, SwarmPeerProgress, Ticket } from '../data-plane.ts'

/** Two data planes named `a` and `b`, and a source that both reach. */
export interface PlanePair {
  readonly a: DataPlane
  readonly b: DataPlane
  /** Nothing listens at `nobody`. */
  readonly addresses: { readonly a: string; readonly b: string; readonly nobody: string }
  /** A folder for the files of the tests. */
  readonly directory: string
  /** Makes the source give these bytes, with a version, at a path. It holds their end back until `end` resolves. Returns the URL. */
  readonly serve: (path: string, bytes: Buffer | undefined, end?: Promise<void>) => string
}

const BYTES = 20_000
const CALL = { timeoutMs: 600_000 }

const CASES: Record<string, (pair: PlanePair) => Promise<void>> = {
  async 'a published file is fetched, read and written out'(pair) {
    const { bytes, ticket, contentId } = await published(pair, 'file')
    assert.deepEqual([ticket.name, ticket.trackers], ['file', [pair.addresses.a]])
    const result = await pair.b.fetch(ticket).done
    assert.deepEqual(result, { contentId, totalBytes: BYTES, receivedBytes: BYTES, savedBytes: 0, multicastBytes: 0, reusedBytes: 0 })
    const { id, state, name, totalBytes, haveBytes, pinned } = (await pair.b.content(contentId))!
    assert.deepEqual([id, state, name, totalBytes, haveBytes, pinned], [contentId, 'complete', 'file', BYTES, BYTES, false])
    assert.ok((await pair.b.contents()).some((info) => info.id === contentId))
    assert.deepEqual(Buffer.from(await pair.b.read(contentId, 100, 5000)), bytes.subarray(100, 5100))
    assert.ok((await pair.b.pieceEnds(contentId, 100)).every((end) => end > 100 && end <= BYTES))
    assert.deepEqual(await pair.b.pieceEnds(contentId, BYTES), [])
    assert.deepEqual((await pair.b.verify(contentId)).bad, [])
    await pair.b.output(contentId, join(pair.directory, 'out'), {})
    assert.deepEqual(await readFile(join(pair.directory, 'out')), bytes)
    assert.equal((await pair.b.fetch(ticket).done).receivedBytes, 0, 'a second fetch costs nothing')
    const measured = (await pair.b.transferFacts()).filter((facts) => facts.contentId === contentId)
    assert.ok(
      measured.every((facts) => facts.isWhole && facts.origin === 'a' && facts.receivedBytes === BYTES),
      'any facts are true',
    )
  },

  async 'an offer of a copy that nobody takes changes nothing'(pair) {
    const { bytes, ticket, contentId } = await published(pair, 'offered')
    await assert.rejects(pair.b.offerCopy(contentId, 'key'), { code: 'content-not-found' })
    await pair.b.fetch(ticket).done
    const path = await pair.b.offerCopy(contentId, 'key')
    if (path !== undefined) assert.deepEqual(await readFile(path), bytes)
    await pair.b.endOffer(contentId, 'key')
    if (path !== undefined) await assert.rejects(readFile(path), { code: 'ENOENT' })
    assert.deepEqual(Buffer.from(await pair.b.read(contentId, 0, BYTES)), bytes)
  },

  async 'work ahead of an output changes nothing by itself'(pair) {
    const { bytes, ticket, contentId } = await published(pair, 'ahead')
    const [dest, abort] = [join(pair.directory, 'ahead-out'), new AbortController()]
    await pair.b.checkQuota(BYTES)
    await pair.b.checkGrowth(BYTES, BYTES)
    await pair.b.lookAhead(dest, 'order')
    const { done } = pair.b.fetch(ticket, { dest, orderId: 'order' })
    const staging = pair.b.stageEarly(ticket.swarmId, dest, {}, abort.signal)
    await pair.b.checkMemory(ticket.swarmId, abort.signal)
    await done
    abort.abort()
    await staging
    await assert.rejects(readFile(dest), { code: 'ENOENT' })
    await pair.b.output(contentId, dest, {})
    assert.deepEqual(await readFile(dest), bytes)
  },

  async 'an output replaces a file only when it is told to, and never a directory'(pair) {
    const { bytes, contentId } = await published(pair, 'new')
    const dest = join(pair.directory, 'taken')
    await writeFile(dest, 'old')
    await assert.rejects(pair.a.output(contentId, dest, {}), { code: 'dest-exists' })
    assert.equal(await readFile(dest, 'utf8'), 'old')
    await assert.rejects(pair.a.output(contentId, pair.directory, { overwrite: true }), { code: 'dest-exists-as-directory' })
    await pair.a.output(contentId, dest, { overwrite: true })
    assert.deepEqual(await readFile(dest), bytes)
  },

  async 'a content is found by its swarm id and by a prefix of 8 digits'(pair) {
    const { ticket, contentId } = await published(pair, 'found')
    for (const id of [ticket.swarmId, contentId.slice(0, 8)]) assert.equal((await pair.a.content(id))?.id, contentId)
    assert.equal(await pair.a.content(contentId.slice(0, 7)), undefined)
  },

  async 'missing sources and contents are named as such'({ a, directory, serve }) {
    await assert.rejects(a.publish({ path: join(directory, 'missing') }, {}), { code: 'path-not-found' })
    await assert.rejects(a.publish({ url: serve('/missing', undefined) }, {}), { code: 'source-not-found' })
    const id = 'ab'.repeat(32)
    assert.equal(await a.content(id), undefined)
    const uses = [
      a.read(id, 0, 1),
      a.track(id),
      a.pin(id),
      a.unpin(id),
      a.remove(id),
      a.verify(id),
      a.output(id, join(directory, 'none'), {}),
    ]
    await Promise.all(uses.map((use) => assert.rejects(use, { code: 'content-not-found' })))
  },

  async 'a URL is read again only when its version has changed'({ a, serve }) {
    const url = serve('/versions', randomBytes(BYTES))
    const first = await (await a.publish({ url }, {})).sealed
    assert.equal(await a.publishIfChanged({ url }, first.version!), undefined)
    serve('/versions', randomBytes(BYTES))
    const changed = (await a.publishIfChanged({ url }, first.version!, { name: 'second' }))!
    assert.equal(changed.ticket.name, 'second')
    assert.notEqual((await changed.sealed).contentId, first.contentId)
  },

  async 'a URL has to match its digest'({ a, serve }) {
    const bytes = randomBytes(BYTES)
    const url = serve('/digest', bytes)
    const read = async (of: Buffer): Promise<unknown> =>
      (await a.publish({ url, digest: `sha256:${createHash('sha256').update(of).digest('hex')}` }, {})).sealed
    await assert.rejects(read(Buffer.from('other')), { code: 'digest-mismatch' })
    await read(bytes)
  },

  async 'made bytes are published, and an error of their maker ends the content'({ a, b }) {
    const pieces = [randomBytes(BYTES), randomBytes(BYTES)]
    const { ticket, sealed } = await a.publishMade(Readable.from(pieces), { name: 'made' })
    const [{ contentId }] = await Promise.all([b.fetch(ticket).done, sealed])
    assert.deepEqual(Buffer.from(await b.read(contentId, 0, 2 * BYTES)), Buffer.concat(pieces))
    async function* failing(): AsyncGenerator<Uint8Array> {
      yield randomBytes(BYTES)
      throw fail('difference-impossible', { reason: 'a test' })
    }
    await assert.rejects(async () => (await a.publishMade(failing(), {})).sealed, { code: 'difference-impossible' })
  },

  async 'a transfer and a read wait for a slow source, and each can be given up'({ a, b, serve }) {
    const bytes = randomBytes(5 * BYTES)
    const [end, letEnd] = gate()
    const { ticket, sealed } = await a.publish({ url: serve('/slow', bytes, end) }, {})
    const [given, kept] = [b.fetch(ticket), b.fetch(ticket)]
    const readEnd = (signal: AbortSignal): Promise<Uint8Array> => b.read(ticket.swarmId, bytes.length - 10, 100, signal)
    const abort = new AbortController()
    const [abandoned, reading] = [readEnd(abort.signal), readEnd(new AbortController().signal)]
    abort.abort()
    given.cancel()
    await Promise.all([abandoned, given.done].map((wait) => assert.rejects(wait, { code: 'cancelled' })))
    letEnd()
    assert.deepEqual(Buffer.from(await reading), bytes.subarray(-10))
    assert.equal((await kept.done).contentId, (await sealed).contentId)
  },

  async 'a supply with a wrong byte does not spoil the content'(pair) {
    const { bytes, ticket, contentId } = await published(pair, 'supplied')
    const transfer = pair.b.fetch(ticket)
    const supply = pair.b.supply(ticket.swarmId)
    await supply.add(
      0,
      Uint8Array.from(bytes, (byte, at) => (at === BYTES - 1 ? byte ^ 1 : byte)),
    )
    supply.end()
    await transfer.done
    assert.deepEqual(Buffer.from(await pair.b.read(contentId, 0, BYTES)), bytes)
  },

  async 'the tracker sees a peer get the content'(pair) {
    const { ticket } = await published(pair, 'watched')
    let last: { sentBytes: number; peers: SwarmPeerProgress[] } | undefined
    const unwatch = pair.a.watchSwarm(ticket.swarmId, (progress) => (last = progress))
    await pair.b.fetch(ticket).done
    await until(() => last?.peers[0]?.isComplete === true)
    unwatch()
    assert.deepEqual(last, { sentBytes: BYTES, peers: [{ name: 'b', address: pair.addresses.b, haveBytes: BYTES, isComplete: true }] })
  },

  async 'the bytes sent to a peer are reported before its next call is served'(pair) {
    const { ticket } = await published(pair, 'counted')
    let sentBytes = 0
    const unwatch = pair.a.watchSwarm(ticket.swarmId, (progress) => ({ sentBytes } = progress))
    pair.a.onCall('count', async () => sentBytes)
    await pair.b.fetch(ticket).done
    assert.equal(await pair.b.call(pair.addresses.a, 'count', null, CALL), BYTES)
    unwatch()
  },

  async 'pinned and needed contents survive a collection, and a pinned one is removed only by force'(pair) {
    const { a } = pair
    const ids: string[] = []
    for (const name of ['pinned', 'needed', 'unpinned']) ids.push((await published(pair, name)).contentId)
    const [pinned, needed, unpinned] = ids as [string, string, string]
    const areHere = (): Promise<boolean[]> => Promise.all(ids.map(async (id) => (await a.content(id)) !== undefined))
    await Promise.all([a.pin(pinned), a.pin(unpinned)])
    await a.unpin(unpinned)
    await a.gc([needed])
    assert.deepEqual(await areHere(), [true, true, false])
    await assert.rejects(a.remove(pinned), { code: 'content-pinned' })
    await Promise.all([a.remove(pinned, { force: true }), a.remove(needed)])
    assert.deepEqual(await areHere(), [false, false, false])
  },

  async 'a collection spares the contents of a watch and of a delivery'(pair) {
    const [watched, delivered] = [await published(pair, 'watched too'), await published(pair, 'delivered')]
    const ends = [pair.a.watchSwarm(watched.ticket.swarmId, () => undefined), pair.a.beginDelivery(delivered.ticket.swarmId, 0)]
    await pair.a.gc([])
    for (const { contentId } of [watched, delivered]) assert.equal((await pair.a.content(contentId))?.state, 'complete')
    for (const end of ends) end()
  },

  async 'a call carries JSON, its caller and errors'({ a, b, addresses }) {
    b.onCall('echo', async (params, from) => ({ params, from }))
    b.onCall('nothing', async () => undefined)
    b.onCall('refuse', () => Promise.reject(fail('bad-request', { reason: 'a test' })))
    const answer = await a.call(addresses.b, 'echo', { text: 'ü', gone: undefined }, { ...CALL, member: 'b' })
    assert.deepEqual(answer, { params: { text: 'ü' }, from: { name: 'a', address: addresses.a } })
    assert.equal(await a.call(addresses.b, 'nothing', null, CALL), null)
    await assert.rejects(a.call(addresses.b, 'refuse', null, CALL), { code: 'bad-request', message: /a test/ })
  },

  async 'a refused connection is known by a field of the error, also at another node'({ a, b, addresses }) {
    await assert.rejects(a.call(addresses.nobody, 'echo', null, CALL), isConnectionRefused)
    b.onCall('pass-on', () => b.call(addresses.nobody, 'echo', null, CALL))
    await assert.rejects(a.call(addresses.b, 'pass-on', null, CALL), isConnectionRefused)
    await assert.rejects(a.call(addresses.b, 'echo', null, { ...CALL, member: 'ECONNREFUSED' }), (error) => !isConnectionRefused(error))
  },

  async 'a call reaches only the member and the role that are meant, and can be given up'({ a, b, addresses }) {
    const abort = new AbortController()
    b.onCall('hang', () => new Promise(() => abort.abort()))
    await assert.rejects(a.call(addresses.b, 'hang', null, { ...CALL, member: 'c' }), { code: 'member-unreachable' })
    await assert.rejects(a.call(addresses.b, 'hang', null, { ...CALL, needsSeedRole: true }), { code: 'not-a-seed' })
    assert.equal(abort.signal.aborted, false)
    await assert.rejects(a.call(addresses.b, 'hang', null, { ...CALL, signal: abort.signal }), { code: 'cancelled' })
  },
}

/** Declares the tests for one implementation. All of them share one pair. */
export function testDataPlane(name: string, open: (t: TestContext) => Promise<PlanePair>): void {
  void test(name, async (t) => {
    const pair = await open(t)
    for (const [title, run] of Object.entries(CASES)) await t.test(title, () => run(pair))
  })
}

/** Publishes a new file on `a`. */
async function published({ a, directory }: PlanePair, name: string): Promise<{ bytes: Buffer; ticket: Ticket; contentId: string }> {
  const bytes = randomBytes(BYTES)
  const path = join(directory, name)
  await writeFile(path, bytes)
  const { ticket, sealed } = await a.publish({ path }, {})
  return { bytes, ticket, contentId: (await sealed).contentId }
}
