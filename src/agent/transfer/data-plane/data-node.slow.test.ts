/** Data nodes in the test's own thread, with real stores and links. `data-plane.slow.test.ts` covers the promises of the interface. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { overruleJudges } from '../../../core/swarm/judging/testing/overruled-judge.ts'
import { forceMesh } from '../../../core/swarm/planning/testing/tracked-swarm.ts'
import { until } from '../../../system/testing/test-time.ts'
import { DataNode } from './data-node.ts'
import type { Ticket } from './data-plane.ts'
import type { Link } from './links/link.ts'
import type { Session } from './sessions/session.ts'
import { Payload } from './buffers/slabs.ts'
import { loopbackSettings, PATIENT_MS } from './testing/plane-settings.ts'
import { fetch, openNode, ownerOf, type TestNode } from './testing/thread-node.ts'

async function publish({ node, directory }: TestNode, bytes: Uint8Array): Promise<Ticket> {
  const path = join(directory, 'file')
  await writeFile(path, bytes)
  let ticket: Ticket | undefined
  await node.publishing.publish({ path, isKept: true }, {}, (begun) => (ticket = begun.ticket))
  return ticket!
}

test('when a ticket has no header, the receiver gets it from the tracker, and a wrong header is refused', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const { header, ...bare } = await publish(origin, randomBytes(50_000))
  const swarmId = 'ab'.repeat(32)
  await assert.rejects(fetch(receiver, { ...bare, swarmId }), { code: 'content-not-found', message: /on origin/ })
  await assert.rejects(fetch(receiver, { ...bare, swarmId, header: header! }), { code: 'bad-request' })
  assert.equal((await fetch(receiver, bare)).totalBytes, 50_000)
})

test('a peer opens a session for a stored content, and the totals outlive the sessions', async (t) => {
  const [origin, first, second] = await Promise.all([openNode(t, 'origin'), openNode(t, 'first'), openNode(t, 'second')])
  const ticket = await publish(origin, randomBytes(50_000))
  await fetch(first, ticket)
  for (const { node } of [origin, first]) node.sessions.get(ticket.swarmId)!.end('a test')
  await fetch(second, { ...ticket, trackers: [first.address] })
  const stats = first.node.stats()
  assert.deepEqual([stats['swarm.receivedBytes'], stats['swarm.sentBytes'], stats['swarm.active']], [50_000, 50_000, 1])

  await origin.node.contents.remove(ticket.swarmId)
  await second.node.contents.remove(ticket.swarmId, { force: true })
  await assert.rejects(fetch(second, ticket), { code: 'content-not-found', message: /on origin/ })
})

test('the origin of a mesh obeys a configured limit on neighbours, and takes more if none is set', async (t) => {
  for (const [settings, limit] of [
    [{ maxNeighbours: 3 }, 3],
    [{}, 1064],
  ] as const) {
    const [origin, receiver] = await Promise.all([openNode(t, 'origin', settings), openNode(t, 'receiver')])
    const ticket = await publish(origin, randomBytes(50_000))
    await fetch(receiver, ticket)
    const session = origin.node.sessions.get(ticket.swarmId)!
    const restore = overruleJudges({ announced: () => ({ type: 'mesh' }) })
    forceMesh(session.peers.tracker!, 0)
    restore()
    session.flush()
    assert.deepEqual([session.peer.isMesh, session.peer.maxNeighbours], [true, limit])
  }
})

test('a watch keeps a content and a delivery sets its rate, each until its signal aborts', async (t) => {
  const origin = await openNode(t, 'origin')
  const { sessions, contents } = origin.node
  const { swarmId } = await publish(origin, randomBytes(1000))
  const { uploadLimit } = sessions.get(swarmId)!
  const abort = new AbortController()
  const held = [sessions.watch(swarmId, () => undefined, abort.signal), sessions.deliver(swarmId, 5000, abort.signal)]
  assert.deepEqual([(await contents.gc([])).removed, uploadLimit.bytesPerSec], [0, 5000])
  abort.abort()
  await Promise.all(held)
  assert.deepEqual([(await contents.gc([])).removed, uploadLimit.bytesPerSec, sessions.isBusy], [1, Infinity, false])
})

test('when a delivery ends while a receiver still fetches, its rate stays until that receiver has left', async (t) => {
  const origin = await openNode(t, 'origin')
  const { sessions } = origin.node
  const { swarmId } = await publish(origin, randomBytes(1000))
  const session = sessions.get(swarmId)!
  const peers = t.mock.method(session, 'trackedPeers', () => [{ id: 'web1', haveBytes: 10, isComplete: false }])
  const abort = new AbortController()
  const held = sessions.deliver(swarmId, 5000, abort.signal)
  abort.abort()
  await held
  sessions.tick()
  assert.equal(session.uploadLimit.bytesPerSec, 5000)
  peers.mock.restore()
  sessions.tick()
  assert.equal(session.uploadLimit.bytesPerSec, Infinity)
})

test('a reading ends when nobody has wanted it for ten seconds, and goes on while it is watched', async (t) => {
  const { node, timeouts } = await openNode(t, 'origin')
  const pieces = [randomBytes(1000)]
  const next = (): Promise<Uint8Array> => (pieces.length > 0 ? Promise.resolve(pieces.pop()!) : new Promise(() => undefined))
  let ticket: Ticket | undefined
  let error: unknown
  node.publishing.publish(next, {}, (begun) => (ticket = begun.ticket)).catch((reason: unknown) => (error = reason))
  await until(() => ticket !== undefined)
  const checks = t.mock.method(node.publishing, 'stopUnwanted')
  const pass = (ms: number): Promise<void> => {
    timeouts.advance(ms)
    checks.mock.resetCalls()
    // The second check comes after the consequences of the first.
    return until(() => checks.mock.callCount() >= 2)
  }
  const abort = new AbortController()
  void node.sessions.watch(ticket!.swarmId, () => undefined, abort.signal)
  await pass(20_000)
  abort.abort()
  await pass(10_000)
  assert.equal(error, undefined)
  timeouts.advance(1)
  await until(() => error !== undefined)
  assert.match(String(error), /nobody waits for the content any more/)
})

test('a call without an answer ends at its timeout, or when the other node closes', async (t) => {
  const [caller, callee] = await Promise.all([openNode(t, 'caller'), openNode(t, 'callee')])
  const call = (timeoutMs: number): Promise<unknown> => caller.node.call({ address: callee.address, method: 'm', params: 1, timeoutMs })
  await assert.rejects(call(1), { code: 'member-unreachable', message: /no answer to m within 1 ms/ })
  const waiting = assert.rejects(call(3_600_000), { code: 'member-unreachable' })
  await until(() => caller.node.stats()['swarm.connections'] === 1)
  await callee.node.close()
  await waiting
})

test('the tracker learns which peer sent wrong bytes, and the receiver gets the right ones', async (t) => {
  const [origin, faulty, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'faulty'), openNode(t, 'receiver')])
  const bytes = randomBytes(200_000)
  const ticket = await publish(origin, bytes)
  await fetch(faulty, ticket)
  const [tracking, sending] = [origin, faulty].map(({ node }) => node.sessions.get(ticket.swarmId)!) as [Session, Session]
  t.mock.method(sending, 'sendNext', (link: Link, now: number) => {
    const range = sending.peer.nextUpload(link.name, now)
    if (range === undefined) return 0
    const zeros = Buffer.alloc(sending.stored.manifest.rangeBytes(range.firstChunk, range.count))
    link.sendData(ticket.swarmId, range.firstChunk, range.count, new Payload(zeros))
    return zeros.length
  })
  // The origin holds its chunks back, so that the receiver has to ask the faulty node.
  const waiting = new Set<Link>()
  const heldBack = t.mock.method(tracking, 'sendNext', (link: Link) => (waiting.add(link), 0))
  const fetched = fetch(receiver, ticket)
  await until(() => origin.logged.some((line) => line.startsWith('receiver got wrong bytes from peer faulty')))
  assert.deepEqual([tracking.peers.tracker?.isDistrusted('faulty'), tracking.peers.tracker?.isDistrusted('receiver')], [true, false])
  heldBack.mock.restore()
  for (const link of waiting) origin.node.sessions.pump.offer(link, tracking)
  assert.deepEqual(Buffer.from(await receiver.node.contents.read((await fetched).contentId, 0, bytes.length)), bytes)

  for (const params of [null, 'text', { swarmId: 'ab', peer: 'receiver' }, { swarmId: ticket.swarmId, peer: 7 }]) {
    assert.equal(await faulty.node.call({ address: origin.address, method: 'swarm.accuse', params, timeoutMs: PATIENT_MS }), null)
  }
  assert.equal(origin.logged.filter((line) => line.includes('wrong bytes')).length, 1)
})

test('a probed node says that it can take more, unless it limits its download rate', async (t) => {
  const [origin, free, limited] = await Promise.all([
    openNode(t, 'origin'),
    openNode(t, 'free'),
    openNode(t, 'limited', { downloadRateBytesPerSec: 512 * 1024 }),
  ])
  const probe = ({ address }: TestNode): Promise<unknown> =>
    origin.node.call({ address, method: 'swarm.probe', params: { padding: ' ' }, timeoutMs: PATIENT_MS })
  assert.deepEqual([await probe(free), await probe(limited)], [true, false])
})

test('when the port is taken, the failed start releases the data directory', async (t) => {
  const other = await openNode(t, 'other')
  const settings = loopbackSettings(join(other.directory, 'second'), 'second')
  const swarmPort = Number(other.address.split(':')[1])
  await assert.rejects(new DataNode({ ...settings, swarmPort }, ownerOf([])).start(), { code: 'address-in-use' })
  const node = new DataNode(settings, ownerOf([]))
  await node.start()
  await node.close()
  await assert.rejects(node.contents.contents(), { code: 'shutting-down' })
})

test('when a node fetches without an order, the provider serves it at the priority of the fetch', async (t) => {
  const [holder, receiver] = await Promise.all([openNode(t, 'holder', { uploadRateBytesPerSec: 1024 }), openNode(t, 'receiver')])
  const path = join(holder.directory, 'file')
  await writeFile(path, randomBytes(2_000_000))
  const swarmId = (await holder.node.publishing.publish({ path }, {}, () => undefined))!.contentId
  const abort = new AbortController()
  const ended = Promise.allSettled([
    receiver.node.sessions.prioritise(swarmId, 'low', abort.signal),
    fetch(receiver, { swarmId, trackers: [holder.address], name: 'file' }, abort.signal),
  ])
  await until(() => holder.node.sessions.get(swarmId)?.priority === 'low')
  abort.abort()
  await ended
})
