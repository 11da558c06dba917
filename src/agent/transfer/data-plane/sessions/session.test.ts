/** A session without peers: bytes that are made on this node, waits, and a stall. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { nodeLimits } from '../testing/node-limits.ts'
import { Manifest } from '../../../../core/content/index.ts'
import { fail } from '../../../../system/errors.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import type { StoredContent } from '../../store/contract.ts'
import { hash, makeEvenSample, openSample, put, randomBytes, temporaryDirectory } from '../../store/testing/store-fixture.ts'
import { gate, turns } from '../../../../system/testing/test-time.ts'
import type { Link } from '../links/link.ts'
import type { SessionHost } from './swarm-session-host.ts'
import { Session } from './session.ts'
import { loopbackSettings } from '../testing/plane-settings.ts'

const MIB = 1024 * 1024
const OPTIONS = { ...loopbackSettings('unused', 'n1'), stallTimeoutMs: Infinity }

function openSession(t: TestContext, stored: StoredContent, canReuse: boolean, more: Partial<SessionHost<Session>> = {}): Session {
  const host = {
    options: OPTIONS,
    store: () => ({ count: canReuse ? 2 : 1 }),
    address: () => 'n1:1',
    zone: () => '',
    ...nodeLimits(),
    timeouts: new ManualClock(),
    uploadLimitOf: () => ({ bytesPerSec: Infinity }),
    pump: { sentBytes: 0 },
    lanes: {},
    isUncompressed: () => false,
    prioritiesOf: () => [],
    linkChanged: () => undefined,
    sessionEnded: () => undefined,
    ...more,
  } as unknown as SessionHost<Session>
  const session = new Session({ host, swarmId: stored.id, stored, isOrigin: false, trackers: [], multicastWaitMs: 0 })
  t.after(() => session.end('the test is over'))
  return session
}

test('bytes that are made here wait for a slow disk, and the session says that it does', async (t) => {
  const { bytes, manifest } = makeEvenSample(randomBytes('slow disk', 8 * MIB), 1024)
  const { store } = await openSample(t, temporaryDirectory(t))
  const stored = await store.create(manifest, { name: 'layer' })
  const [written, letWrite] = gate()
  const [synced, letSync] = gate()
  const [write, finish] = [stored.write.bind(stored), stored.finish.bind(stored)]
  stored.writeNow = () => false
  stored.write = (...chunks) => written.then(() => write(...chunks))
  stored.finish = () => synced.then(finish)
  const session = openSession(t, stored, false)
  assert.equal(session.isWaitingForDisk, false)

  const supplied = session.intake.supply()
  const adding = (async () => {
    for (let at = 0; at < bytes.length; at += MIB) await supplied.add(at, bytes.slice(at, at + MIB))
  })()
  await turns()
  assert.deepEqual([session.progress().haveBytes, session.isWaitingForDisk], [5 * MIB, true])

  letWrite()
  await adding
  await session.arrivals.wait(0, bytes.length, new AbortController().signal)
  assert.equal(session.isWaitingForDisk, true, 'it is not synced yet')
  letSync()
  await session.completed()
  assert.equal(session.isWaitingForDisk, false)
})

test('while a content is made locally, the disk is searched for chunks only once some are left out', async (t) => {
  const older = makeEvenSample(randomBytes('build', 64 * 1024), 1024)
  const { bytes, manifest } = makeEvenSample(older.bytes.subarray(0, 60 * 1024), 1024)
  const { store } = await openSample(t, temporaryDirectory(t))
  await put(store, older)
  const stored = await store.create(Manifest.sealed(manifest.rootBytes()!, hash) as Manifest, { name: 'layer' })
  const search = t.mock.method(stored, 'reuse')
  const session = openSession(t, stored, true)
  const supplied = session.intake.supply()
  stored.manifest.addPage(0, manifest.page(0)!)
  session.manifestGrew()
  await supplied.add(0, bytes.slice(0, 20 * 1024))
  assert.deepEqual([session.progress().haveBytes, search.mock.callCount()], [20 * 1024, 0])
  supplied.finish()
  await session.completed()
  assert.deepEqual([session.receivedBytes, search.mock.callCount()], [0, 1])
})

test('one wait for a content can be cancelled on its own, and a failure ends the remaining waits', async (t) => {
  const { manifest } = makeEvenSample(randomBytes('waits', 4096), 1024)
  const { store } = await openSample(t, temporaryDirectory(t))
  const session = openSession(t, await store.create(manifest, { name: 'file' }), false)
  const abort = new AbortController()
  const given = [session.completed(abort.signal), session.arrivals.wait(0, 1, abort.signal)]
  assert.equal(session.isUsed(0), true)
  abort.abort(new Error('given up'))
  await Promise.all(given.map((wait) => assert.rejects(wait, /given up/)))
  assert.equal(session.isUsed(0), false)

  const kept = [session.completed(), session.arrivals.wait(0, 1, new AbortController().signal)]
  session.fail(fail('path-changed', { path: 'file' }))
  await Promise.all([...kept, session.completed()].map((wait) => assert.rejects(wait, { code: 'path-changed' })))
})

test('a transfer without progress fails as stalled', async (t) => {
  const { manifest } = makeEvenSample(randomBytes('stall', 4096), 1024)
  const { store } = await openSample(t, temporaryDirectory(t))
  const stored = await store.create(manifest, { name: 'file' })
  t.mock.timers.enable({ apis: ['setTimeout'] })
  let now = 0
  const session = openSession(t, stored, false, { now: () => now, options: { ...OPTIONS, stallTimeoutMs: 30_000 } })
  const stalled = assert.rejects(session.completed(), { code: 'transfer-stalled' })
  for (; now < 29_000; t.mock.timers.tick(1000)) now += 1000
  assert.equal(session.isEnded, false)
  for (; now < 40_000; t.mock.timers.tick(1000)) now += 1000
  await stalled
  t.mock.timers.reset()
})

test('when a provider cannot sync its content, it sends its peers to another provider', async (t) => {
  const { store } = await openSample(t, temporaryDirectory(t))
  const stored = await put(store, makeEvenSample(randomBytes('held', 4096), 1024))
  stored.finish = () => Promise.reject(fail('no-space', { path: stored.path }))
  const session = openSession(t, stored, false)
  session.flush()
  await turns()
  assert.equal(session.error?.code, 'content-not-found')
})

/** A fake link to n2. It records the type of each message that is sent on it, and that it was closed. */
function linkToPeer(): Link & { readonly told: string[] } {
  const told: string[] = []
  const send = (_id: string, { type }: { type: string }): number => told.push(type)
  return { name: 'n2', told, send, close: () => told.push('end of the link'), forget: () => undefined } as never
}

const ANNOUNCE = {
  type: 'announce',
  address: 'n2:1',
  zone: '',
  haveBytes: 0,
  isComplete: false,
  lateStripes: [],
  slowPeers: [],
  lostPeers: [],
} as const

test('a peer that comes back on a new link begins anew, although its old link is still open', async (t) => {
  const { store } = await openSample(t, temporaryDirectory(t))
  const stored = await put(store, makeEvenSample(randomBytes('tracked', 4096), 1024))
  const session = openSession(t, stored, false)
  const links = [linkToPeer(), linkToPeer(), linkToPeer()]
  for (const link of links) session.peers.message(link, ANNOUNCE)
  assert.deepEqual(
    links.map(({ told }) => told),
    [['plan', 'end of the link'], ['end of the link'], ['plan']],
  )
})

test('when a node that is not the tracker sends a neighbour away, it also forgets that neighbour', async (t) => {
  const { store } = await openSample(t, temporaryDirectory(t))
  const session = openSession(t, await store.create(makeEvenSample(randomBytes('fetched', 4096), 1024).manifest, { name: 'file' }), false)
  const link = linkToPeer()
  session.peers.meet(link)
  session.peers.message(link, ANNOUNCE)
  assert.deepEqual([link.told.at(-1), session.peer.neighbours.size], ['close', 0])
})

test('a dial that fails late does not remove a neighbour that has connected by itself meanwhile', async (t) => {
  const { store } = await openSample(t, temporaryDirectory(t))
  const stored = await store.create(makeEvenSample(randomBytes('dialled', 4096), 1024).manifest, { name: 'file' })
  const session = openSession(t, stored, false, { linkTo: () => undefined, dial: () => Promise.reject(new Error('timed out')) })
  session.peers.carryOut({ type: 'connect', id: 'n2', address: 'n2:1' })
  session.peers.meet(linkToPeer())
  await turns()
  assert.equal(session.peer.neighbours.size, 1)
})
