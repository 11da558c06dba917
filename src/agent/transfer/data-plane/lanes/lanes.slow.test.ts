/** Large contents between data nodes in the test's thread, with real lanes and connections. */
import assert from 'node:assert/strict'
import { createCipheriv } from 'node:crypto'
import { appendFileSync, closeSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { variation } from '../../../../core/lib/testing/sampling.ts'
import { averageChunkBytes, buildSealed, Chunker, toHex } from '../../../../core/content/index.ts'
import { fail } from '../../../../system/errors.ts'
import { until } from '../../../../system/testing/test-time.ts'
import { useBundledThreads } from '../../../../system/threads/testing/bundled-threads.ts'
import { serve, UnrulyServer } from '../../sources/testing/unruly-server.ts'
import { fastDirectory } from '../../store/testing/store-fixture.ts'
import { blake3 } from '../blake3.ts'
import type { WorkerOptions } from '../data-plane-protocol.ts'
import type { PublishInput, Ticket } from '../data-plane.ts'
import { Link } from '../links/link.ts'
import { Links } from '../links/links.ts'
import { ownPass } from '../links/swarm-passes.ts'
import { TransferWaits } from '../meters/transfer-waits.ts'
import { ContentIo } from '../sessions/content-io.ts'
import { ReadAhead } from '../sessions/read-ahead.ts'
import { SessionIntake } from '../sessions/session-intake.ts'
import type { Session } from '../sessions/session.ts'
import { ClusterTrust } from '../testing/cluster-trust.ts'
import { PATIENT_MS } from '../testing/plane-settings.ts'
import { FreshChunks } from '../../store/disk/fresh-chunks.ts'
import { KeptBytes } from '../../store/placed/kept-bytes.ts'
import { fetch, openNode, type TestNode } from '../testing/thread-node.ts'
import { ContentLanes, MIN_LANE_CONTENT_BYTES } from './content-lanes.ts'
import { descriptors } from '../../../../system/sockets/descriptors.ts'
import { LifeSigns } from '../../../../system/threads/life-signs.ts'
import { BROKEN_MS, type LaneBundle } from './lane-bundle.ts'
import { GuessQueue } from './guess-queue.ts'
import { LanePool } from './lane-pool.ts'
import { NodeLanes } from './node-lanes.ts'
import { OutgoingBundle } from './outgoing-bundle.ts'
import { SessionLanes } from './session-lanes.ts'

const skip = descriptors() === undefined ? 'NOT RUN: without koffi no connection can be given to a lane' : false
const BYTES = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(MIN_LANE_CONTENT_BYTES + 12_345))
/** Enough for tests of the way between two nodes. A link carries about 12 MiB at most before it waits for its lanes. */
const SHORT_BYTES = BYTES.subarray(0, 32 * 2 ** 20)

class Bed {
  readonly t: TestContext
  readonly directory: string
  readonly path: string
  readonly bytes: Buffer
  /** The bytes that came in lanes, by the names of sender and receiver. */
  readonly laneBytes: Map<string, number> = new Map()
  /** Called once, when the first runs have come in a lane. */
  onFirstRuns: ((receiver: Session) => void) | undefined
  readonly #nodes: TestNode[] = []

  /** Mocks make every link fast, report spare cores, and log no standstill. So no test depends on the machine's speed. */
  constructor(t: TestContext, bytes: Buffer = BYTES) {
    useBundledThreads(t)
    this.t = t
    this.directory = fastDirectory(t)
    this.path = join(this.directory, 'large')
    this.bytes = bytes
    writeFileSync(this.path, bytes)
    // A short content is cut without lanes, but travels in them as a large one does.
    if (bytes !== BYTES) t.mock.getter(ContentLanes.prototype, 'totalBytes', () => BYTES.length)
    // oxlint-disable-next-line typescript/unbound-method -- they are called with their objects below
    const [acknowledged, fromLane] = [Link.prototype.onAcknowledged, SessionIntake.prototype.fromLane]
    t.mock.method(Link.prototype, 'onAcknowledged', function (this: Link, bytes: number, _busyMs: number, now: number) {
      acknowledged.call(this, bytes, 0, now)
    })
    t.mock.getter(SessionLanes.prototype, 'wouldPay', () => true)
    t.mock.method(TransferWaits.prototype, 'tick', () => undefined)
    const count = (intake: SessionIntake, link: Link, bytes: number): void => {
      const session = this.#nodes.flatMap(({ node }) => node.sessions.all()).find((one) => one.intake === intake)!
      const key = `${link.name} to ${session.host.options.name}`
      this.laneBytes.set(key, (this.laneBytes.get(key) ?? 0) + bytes)
      const { onFirstRuns } = this
      this.onFirstRuns = undefined
      onFirstRuns?.(session)
    }
    t.mock.method(SessionIntake.prototype, 'fromLane', function (this: SessionIntake, ...[link, runs]: Parameters<typeof fromLane>) {
      fromLane.call(this, link, runs)
      count(
        this,
        link,
        runs.reduce((sum, run) => sum + run.bytes, 0),
      )
    })
  }

  async node(name: string, settings: Partial<WorkerOptions> = {}): Promise<TestNode> {
    const node = await openNode(this.t, name, { threads: 2, ...settings }, this.directory)
    this.#nodes.push(node)
    return node
  }

  /** Resolves when others may fetch the content. */
  publish({ node }: TestNode, input: PublishInput = { path: this.path }): Promise<{ ticket: Ticket; sealed: Promise<unknown> }> {
    return new Promise((resolve, reject) => {
      const sealed = node.publishing.publish(input, { receivers: 1 }, ({ ticket }) => resolve({ ticket, sealed }))
      sealed.catch(reject)
    })
  }

  async requireCopy({ node }: TestNode, { swarmId }: Ticket): Promise<void> {
    assert.ok(readFileSync((await node.contents.content(swarmId))!.path).equals(this.bytes), 'the copy differs')
  }
}

function overwrite(path: string, position: number): void {
  const fd = openSync(path, 'r+')
  writeSync(fd, 'another version', position)
  closeSync(fd)
}

function sessionOf({ node }: TestNode, { swarmId }: Ticket): Session {
  return node.sessions.get(swarmId)!
}

function referenceId(bytes: Buffer): string {
  const averageBytes = averageChunkBytes(bytes.length)
  const chunker = new Chunker(averageBytes)
  const lengths = [...chunker.push(bytes), ...chunker.finish()]
  let at = 0
  const hashes = Buffer.concat(lengths.map((length) => blake3(bytes.subarray(at, (at += length)))))
  const sealed = buildSealed({ lengths, hashes }, { averageBytes, mediaType: 'application/octet-stream', treeBytes: 0, hash: blake3 })
  return toHex(sealed.contentId()!)
}

function bundlesOf(session: Session): number {
  return session.host.lanes.bundles.size
}

test("a large file gets the reference's chunks, travels in lanes, and leaves no bundle or unacknowledged byte", { skip }, async (t) => {
  const bed = new Bed(t)
  const [origin, receiver] = await Promise.all([bed.node('origin', { threads: 3 }), bed.node('receiver')])
  assert.equal(origin.node.stats()['swarm.lanes'], 0)
  const { ticket } = await bed.publish(origin)
  const { contentId, receivedBytes } = await fetch(receiver, ticket)
  assert.deepEqual([contentId, receivedBytes], [referenceId(BYTES), BYTES.length])
  await bed.requireCopy(receiver, ticket)
  assert.ok(bed.laneBytes.get('origin to receiver')! > BYTES.length / 2)
  assert.deepEqual([origin.node.stats()['swarm.lanes'], receiver.node.stats()['swarm.lanes']], [3, 2])
  const sending = sessionOf(origin, ticket)
  await until(
    () => bundlesOf(sending) + bundlesOf(sessionOf(receiver, ticket)) === 0 && [...sending.peers.links].every((link) => !link.isSending),
  )
  assert.deepEqual([origin.logged, receiver.logged, origin.node.stats()['swarm.connections']], [[], [], 1])

  const [sent] = await origin.node.contents.transferFacts()
  const [received] = await receiver.node.contents.transferFacts()
  const working = (facts: typeof sent): number => facts!.lanes!.times.filter(({ runMs }) => runMs > 0).length
  assert.deepEqual([working(sent), working(received), sent!.lanes!.threads, sent!.lanes!.obstacles], [3, 2, 3, []])
  // A packet on loopback has less than 64 KiB, and the link's own connection has carried less than half.
  assert.ok(sent!.links[0]!.tcp!.packets > (0.75 * BYTES.length) / 65_536, JSON.stringify(sent))
})

test("a download is cut while its ranges arrive, and gets the reference's chunks", { skip }, async (t) => {
  const bed = new Bed(t, SHORT_BYTES)
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  server.on('/large', serve({ bytes: SHORT_BYTES, etag: '"1"', writeBytes: 2 ** 20, headers: { 'accept-ranges': 'bytes' } }))
  const forBlock = t.mock.method(GuessQueue.prototype, 'forBlock')
  const [origin, receiver] = await Promise.all([bed.node('origin'), bed.node('receiver')])
  const { ticket } = await bed.publish(origin, { url: server.url('/large').href })
  assert.equal((await fetch(receiver, ticket)).contentId, referenceId(SHORT_BYTES))
  await bed.requireCopy(receiver, ticket)
  assert.ok(forBlock.mock.calls.some(({ result }) => result !== undefined))
})

test(variation('nodes that are short of cores start no lanes, and the sender does not read its file twice'), async (t) => {
  const bed = new Bed(t)
  t.mock.getter(SessionLanes.prototype, 'wouldPay', () => false)
  const [origin, receiver] = await Promise.all([bed.node('origin'), bed.node('receiver')])
  // The reading waits for the receiver, however slow this machine is.
  const end = t.mock.method(ReadAhead.prototype, 'end', () => undefined)
  const readAgain = t.mock.method(ContentIo.prototype, 'read')
  const { ticket } = await bed.publish(origin)
  await fetch(receiver, ticket)
  end.mock.restore()
  await bed.requireCopy(receiver, ticket)
  assert.deepEqual([origin.node.stats()['swarm.lanes'], receiver.node.stats()['swarm.lanes']], [0, 0])
  // The first runs go in parts, while the link's window is small.
  assert.ok(readAgain.mock.calls.reduce((sum, call) => sum + call.arguments[3], 0) < BYTES.length / 4)
})

test('in a secured cluster, receivers relay in lanes, and a third node cannot join a bundle', { skip }, async (t) => {
  const bed = new Bed(t)
  const trust = new ClusterTrust()
  const material = trust.material('origin')
  const [origin, a, b] = await Promise.all([
    bed.node('origin', { trust: material }),
    bed.node('a', { trust: trust.material('a') }),
    bed.node('b', { trust: trust.material('b') }),
  ])
  for (const { node } of [origin, a, b])
    node.places.note(Object.entries({ origin, a, b }).map(([name, { address }]) => ({ name, address })))
  const published = await bed.publish(origin)
  const ticket = { ...published.ticket, pass: ownPass(material.key, published.ticket.swarmId) }
  let stranger: Promise<unknown> | undefined
  bed.onFirstRuns = (receiver) => {
    const { token, link } = [...receiver.host.lanes.bundles.values()].find((bundle) => !(bundle instanceof OutgoingBundle))!
    const other = sessionOf(
      [origin, a, b].find((one) => ![link.name, receiver.host.options.name].includes(sessionOf(one, ticket).host.options.name))!,
      ticket,
    )
    stranger = assert.rejects(
      other.host.lanes.dial(other.host.linkTo(receiver.host.options.name)!, token),
      /it named lanes that are not open/,
    )
  }
  await Promise.all([fetch(a, ticket), fetch(b, ticket)])
  await Promise.all([stranger, bed.requireCopy(a, ticket), bed.requireCopy(b, ticket)])
  assert.ok(bed.laneBytes.has('a to b') || bed.laneBytes.has('b to a'), [...bed.laneBytes.keys()].join())
})

test('a kept directory is copied into the store by the lanes, and a file that only grows keeps its listed length', { skip }, async (t) => {
  const bed = new Bed(t)
  const origin = await bed.node('origin')
  const folder = join(bed.directory, 'folder')
  mkdirSync(folder)
  const files = { a: Buffer.from('a small file'), b: BYTES, c: Buffer.alloc(0), d: BYTES.subarray(5, 100_000) }
  for (const [name, bytes] of Object.entries(files)) writeFileSync(join(folder, name), bytes)
  const { ticket, sealed } = await bed.publish(origin, { path: folder, isKept: true })
  for (const name of ['a', 'b']) appendFileSync(join(folder, name), 'more')
  await sealed
  assert.equal(origin.node.stats()['swarm.lanes'], 2)
  rmSync(folder, { recursive: true })
  await origin.node.contents.output(ticket.swarmId, folder, {})
  for (const [name, bytes] of Object.entries(files)) assert.ok(readFileSync(join(folder, name)).equals(bytes), name)
})

test('a file that is rewritten while lanes read it, or before they send it, fails with path-changed', { skip }, async (t) => {
  // An old file that no program has open is not kept aside.
  t.mock.method(KeptBytes, 'of', async () => undefined)
  const bed = new Bed(t)
  const [origin, receiver] = await Promise.all([bed.node('origin'), bed.node('receiver')])
  const early = await bed.publish(origin)
  await until(() => sessionOf(origin, early.ticket).stored.have.count > 0)
  overwrite(bed.path, 10_000)
  await assert.rejects(early.sealed, { code: 'path-changed' })

  const late = await bed.publish(origin)
  await late.sealed
  overwrite(bed.path, BYTES.length - 100_000)
  await assert.rejects(fetch(receiver, late.ticket), { code: 'path-changed' })
  assert.equal(receiver.node.stats()['swarm.badBytes'], 0)
})

test('wrong bytes in a lane are not written, and their sender is dropped, checks itself and names its disk', { skip }, async (t) => {
  const bed = new Bed(t, SHORT_BYTES)
  const [origin, receiver] = await Promise.all([bed.node('origin'), bed.node('receiver')])
  const { ticket, sealed } = await bed.publish(origin, { path: bed.path, isKept: true })
  await sealed
  const position = (3 * SHORT_BYTES.length) / 4
  overwrite(sessionOf(origin, ticket).stored.path, position)
  // The origin believes its disk, as it does for chunks that have just arrived, until it is accused.
  const believes = t.mock.method(FreshChunks.prototype, 'has', () => true)
  t.mock.method(FreshChunks.prototype, 'end', () => believes.mock.restore())
  const fetching = assert.rejects(fetch(receiver, ticket), { code: 'content-not-found', message: /on the disk of origin is damaged/ })
  await until(() => receiver.node.sessions.get(ticket.swarmId) !== undefined)
  const { stored } = sessionOf(receiver, ticket)
  await until(() => receiver.logged.some((line) => line.startsWith('peer origin was dropped')))
  assert.equal(stored.have.has(stored.manifest.chunkAt(position)), false)
  assert.ok(bed.laneBytes.size > 0 && !readFileSync(stored.path).includes('another version'))
  await fetching
})

test(variation('when a connection of a lane breaks, the link ends, and the content arrives on the next link'), { skip }, async (t) => {
  const bed = new Bed(t)
  const [origin, receiver] = await Promise.all([bed.node('origin'), bed.node('receiver')])
  const { ticket } = await bed.publish(origin)
  bed.onFirstRuns = ({ host }) => {
    const { fd } = [...host.lanes.bundles.values()][0]!.connections[0]!
    descriptors()!.end(descriptors()!.hold(fd))
  }
  const fetching = fetch(receiver, ticket)
  const sending = (): LaneBundle | undefined => [...sessionOf(origin, ticket).host.lanes.bundles.values()][0]
  await until(() => sending()?.isEnded === true)
  assert.deepEqual([origin.logged, sending()!.link.isClosed], [[], false], 'the other end may have closed the connection on purpose')
  origin.timeouts.advance(BROKEN_MS)
  assert.match(origin.logged.join('\n'), /^the lanes with receiver do not work/)
  await fetching
  await bed.requireCopy(receiver, ticket)
})

test(variation('the link carries the content alone if the receiver knows no lanes, or cannot be dialled for them'), { skip }, async (t) => {
  const bed = new Bed(t, SHORT_BYTES)
  const [origin, older, walled] = await Promise.all([bed.node('origin'), bed.node('older'), bed.node('walled')])
  const { ticket } = await bed.publish(origin)
  const unknown = t.mock.method(NodeLanes.prototype, 'serveOpen', () => Promise.reject(fail('bad-request', { reason: 'no such method' })))
  await fetch(older, ticket)
  assert.deepEqual([unknown.mock.callCount() > 0, origin.logged], [true, []])
  unknown.mock.restore()
  await older.node.close()

  t.mock.method(Links.prototype, 'dialLane', () => Promise.reject(fail('member-unreachable', { address: 'there', reason: 'a firewall' })))
  await fetch(walled, ticket)
  await bed.requireCopy(walled, ticket)
  assert.equal(bed.laneBytes.size, 0)
  assert.match(origin.logged.join('\n'), /^the lanes with walled do not work.*a firewall.*$/)
  const facts = await origin.node.contents.transferFacts()
  assert.deepEqual(facts.at(-1)!.lanes!.obstacles, [{ peer: 'walled', reason: 'failed' }])
})

test(variation('the link carries the content alone if the sender or the receiver cannot start a thread'), { skip }, async (t) => {
  const bed = new Bed(t, SHORT_BYTES)
  const [origin, first, second] = await Promise.all([bed.node('origin'), bed.node('first'), bed.node('second')])
  const { ticket, sealed } = await bed.publish(origin)
  await sealed
  const refuse = (): never => assert.fail('no thread')
  const { pool } = sessionOf(origin, ticket).host.lanes
  const take = pool.take.bind(pool)
  const taking = t.mock.method(LanePool.prototype, 'take', function (this: LanePool, wanted: number) {
    return this === pool ? take(wanted) : refuse()
  })
  await fetch(first, ticket)
  await first.node.close()
  taking.mock.mockImplementation(refuse)
  await until(() => sessionOf(origin, ticket).lanes.content.running.length === 0)
  await fetch(second, ticket)
  await bed.requireCopy(second, ticket)
  assert.equal(bed.laneBytes.size, 0)
  assert.match(origin.logged.join('\n'), /^the lanes with second do not work.*no thread.*$/)
})

test(variation('a receiver that leaves midway keeps its link, frees the window, and later gets only the rest'), { skip }, async (t) => {
  const bed = new Bed(t)
  const [origin, receiver] = await Promise.all([bed.node('origin'), bed.node('receiver')])
  const { ticket } = await bed.publish(origin)
  let heldBytes = 0
  bed.onFirstRuns = (session) => {
    heldBytes = session.stored.info().haveBytes
    session.end('a test')
  }
  await assert.rejects(fetch(receiver, ticket), { code: 'cancelled' })
  const sending = sessionOf(origin, ticket)
  const link = sending.host.linkTo('receiver')!
  await until(() => bundlesOf(sending) === 0 && !link.isSending)
  const { receivedBytes } = await fetch(receiver, ticket)
  assert.ok(heldBytes > 0 && receivedBytes <= BYTES.length - heldBytes)
  await bed.requireCopy(receiver, ticket)
  assert.deepEqual([link.isClosed, origin.logged, receiver.logged], [false, [], []])
})

test(variation('a lane that crashes or hangs fails its transfer, and the next try gets new lanes'), { skip }, async (t) => {
  const bed = new Bed(t)
  const [origin, receiver] = await Promise.all([bed.node('origin'), bed.node('receiver')])
  const { ticket, sealed } = await bed.publish(origin)
  await sealed
  bed.onFirstRuns = ({ lanes }) => lanes.content.running[0]!.remote.tell('no method' as 'answer')
  await assert.rejects(fetch(receiver, ticket), { code: 'lane-failed' })
  await fetch(receiver, ticket)
  await bed.requireCopy(receiver, ticket)

  const stuck = await bed.node('stuck')
  const hanging = await bed.publish(stuck)
  // The lanes never get their blocks, and seem to be in one call of the disk.
  await until(() => sessionOf(stuck, hanging.ticket).lanes.content.running.length > 0)
  for (const { remote } of sessionOf(stuck, hanging.ticket).lanes.content.running)
    t.mock.method(remote, 'call', () => new Promise(() => undefined))
  t.mock.getter(LifeSigns.prototype, 'running', () => 7)
  stuck.timeouts.advance(2 * PATIENT_MS)
  await assert.rejects(hanging.sealed, { code: 'disk-stalled' })
  await until(() => stuck.node.stats()['swarm.lanes'] === 0)
})

test(variation('a receiver whose lane hangs in a write waits for its disk, and names the disk when it gives up'), { skip }, async (t) => {
  const bed = new Bed(t)
  const [origin, receiver] = await Promise.all([bed.node('origin'), bed.node('receiver')])
  const { ticket } = await bed.publish(origin)
  // The sender stops, and the receiver's lanes seem to stay in one call of the disk.
  bed.onFirstRuns = () => {
    t.mock.method(sessionOf(origin, ticket), 'sendNext', () => 0)
    t.mock.getter(LifeSigns.prototype, 'running', () => 7)
  }
  const failing = assert.rejects(fetch(receiver, ticket), { code: 'disk-stalled' })
  await until(() => bed.laneBytes.size > 0)
  const session = sessionOf(receiver, ticket)
  await until(() => session.lanes.content.slowCall !== undefined)
  assert.equal(session.isWaitingForDisk, true)
  Object.assign(session.host.options, { stallTimeoutMs: 0 })
  await failing
})

test(variation('rate limits count the bytes of all lanes, and under a low limit a content stays on its link'), { skip }, async (t) => {
  const bed = new Bed(t)
  const rate = 100_000_000
  const [origin, receiver] = await Promise.all([bed.node('origin'), bed.node('receiver', { downloadRateBytesPerSec: rate })])
  const { ticket } = await bed.publish(origin)
  const { uploadLimit } = sessionOf(origin, ticket)
  uploadLimit.set(10_000_000)
  const fetching = fetch(receiver, ticket)
  await until(() => origin.node.stats()['swarm.sentBytes'] > 12_000_000)
  assert.equal(receiver.node.stats()['swarm.lanes'], 0)
  const before = origin.node.stats()['swarm.sentBytes']
  uploadLimit.spentMs = 0
  uploadLimit.set(2 * rate)
  await fetching
  assert.equal(bed.laneBytes.size, 1)
  assert.ok(uploadLimit.spentMs >= (999 * (BYTES.length - before)) / (2 * rate))
  const [facts] = await receiver.node.contents.transferFacts()
  assert.ok(facts!.limits.find(({ kind }) => kind === 'download')!.ms > (900 * BYTES.length) / rate)
})
