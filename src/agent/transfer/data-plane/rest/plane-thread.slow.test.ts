/** Real data planes whose threads rest by a clock that the test moves. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { connect as connectTls } from 'node:tls'
import type { Worker } from 'node:worker_threads'
import { processBudget } from '../../../../system/memory/memory-budget.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { until } from '../../../../system/testing/test-time.ts'
import { useBundledThreads } from '../../../../system/threads/testing/bundled-threads.ts'
import { hang, LOOP, PROMISE_LOOP, untilGivenUp } from '../../../../system/threads/testing/hangs.ts'
import { JOIN_PROTOCOL } from '../../../credentials/certificates/join-protocol.ts'
import { temporaryDirectory } from '../../store/testing/store-fixture.ts'
import { startDataPlane, type AgentDataPlane } from '../data-plane-client.ts'
import type { WorkerOptions } from '../data-plane-protocol.ts'
import type { Ticket } from '../data-plane.ts'
import { ClusterTrust } from '../testing/cluster-trust.ts'
import { loopbackSettings } from '../testing/plane-settings.ts'
import { descriptors } from '../../../../system/sockets/descriptors.ts'

/** The idle time before a rest. Unused sessions also end after this long, but in real time. */
const REST_MS = 200
const CALL = { timeoutMs: 60_000 }
const options = { skip: descriptors() === undefined && 'the thread rests only where the C library can be called' }

interface Node {
  readonly plane: AgentDataPlane
  readonly address: string
  readonly directory: string
  readonly clock: ManualClock
  /** How many lines of the log end in this text. */
  logged(text: string): number
  /** Moves the clock until the thread has been retired. */
  rest(): Promise<void>
}

async function open(t: TestContext, name: string, settings: Partial<WorkerOptions> = {}): Promise<Node> {
  useBundledThreads(t)
  const directory = await mkdtemp(join(tmpdir(), 'polycast-rest-'))
  const clock = new ManualClock()
  const lines: string[] = []
  let plane: AgentDataPlane | undefined = undefined
  t.after(async () => {
    await plane?.close()
    await rm(directory, { recursive: true })
  })
  plane = await startDataPlane({
    worker: { ...loopbackSettings(join(directory, 'data'), name), restMs: REST_MS, ...settings },
    semiSpaceBytes: 1024 ** 2,
    log: (...entry) => void lines.push(entry[1]),
    onCrash: (error) => assert.fail(error),
    clock,
  })
  const logged = (text: string): number => lines.filter((line) => line.endsWith(text)).length
  const rest = async (): Promise<void> => {
    const before = logged('rests')
    await until(() => {
      clock.advance(REST_MS)
      return logged('rests') > before
    })
  }
  return { plane, address: `127.0.0.1:${plane.swarmPort}`, directory, clock, logged, rest }
}

async function publish({ plane, directory }: Node, bytes: Uint8Array): Promise<Ticket> {
  const path = join(directory, 'file')
  await writeFile(path, bytes)
  const { ticket, sealed } = await plane.publish({ path, isKept: true }, {})
  await sealed
  return ticket
}

for (const trust of [undefined, new ClusterTrust()]) {
  const kind = trust === undefined ? 'plain' : 'secured'
  const cluster = async (t: TestContext, ...names: string[]): Promise<Node[]> => {
    const nodes = await Promise.all(names.map((name) => open(t, name, { trust: trust?.material(name) })))
    for (const { plane } of nodes) plane.noteMembers(nodes.map(({ address }, at) => ({ name: names[at]!, address })))
    return nodes
  }

  test(`${kind}: after a rest, a node still has its figures and provides its contents`, options, async (t) => {
    const [origin, relay, late] = (await cluster(t, 'origin', 'relay', 'late')) as [Node, Node, Node]
    const bytes = randomBytes(600_000)
    const ticket = await publish(origin, bytes)
    const { contentId } = await relay.plane.fetch(ticket).done
    await relay.plane.pin(contentId)
    await Promise.all([origin.rest(), relay.rest()])

    const { plane } = relay
    const starts = relay.logged('starts')
    const figures = async (): Promise<unknown[]> => [
      (await plane.stats())['swarm.receivedBytes'],
      (await plane.contents()).map(({ id, pinned }) => [id, pinned]),
      (await plane.transferFacts()).length > 0,
      (await plane.swarmDetail(ticket.swarmId))?.peers.some(({ name }) => name === 'origin'),
    ]
    const expected = [bytes.length, [[contentId, true]], true, true]
    assert.deepEqual(await figures(), expected)
    assert.deepEqual([(await origin.plane.linkRates())[0]?.member, await plane.underWay()], ['relay', []])
    assert.deepEqual([relay.logged('starts'), late.logged('starts')], [starts, 0])

    await late.plane.fetch({ ...ticket, trackers: [relay.address] }).done
    assert.deepEqual(Buffer.from(await late.plane.read(contentId, 0, bytes.length)), bytes)
    // Until its session has ended, the receiver may dial its tracker again.
    await late.rest()
    await relay.rest()
    assert.deepEqual((await figures()).slice(0, 3), expected.slice(0, 3))
    assert.equal((await plane.stats())['swarm.sentBytes'], bytes.length)
  })

  test(`${kind}: calls that cross the start of a rest are each served once`, options, async (t) => {
    const nodes = await cluster(t, 'a', 'b')
    const [a, b] = nodes as [Node, Node]
    const served: unknown[] = []
    for (const { plane } of nodes) plane.onCall('note', async (round) => served.push(round))
    const rounds = Array.from({ length: 8 }, (_, round) => round)
    for (const round of rounds) {
      const [from, to] = round % 2 === 0 ? [a, b] : [b, a]
      b.clock.advance(REST_MS)
      if (round % 8 >= 2) await new Promise((resolve) => setTimeout(resolve, (round % 8) - 2))
      await from.plane.call(to.address, 'note', round, CALL)
    }
    assert.deepEqual(served, rounds)
  })
}

test('no thread starts for a health check, a certificate request, a call to the node itself or new settings', options, async (t) => {
  const trust = new ClusterTrust().material('a')
  const node = await open(t, 'a', { trust })
  const { plane, address } = node
  const place = { host: '127.0.0.1', port: plane.swarmPort }
  await once(connect(place).end().resume(), 'close')
  const applicant = connectTls({ ...place, ALPNProtocols: [JOIN_PROTOCOL], rejectUnauthorized: false })
  const [greeting] = (await once(applicant, 'data')) as [Buffer]
  applicant.destroy()
  assert.match(greeting.toString(), /"seenAddress":"127.0.0.1"/)
  plane.onCall('who', async (_params, from) => from)
  assert.deepEqual(await plane.call(address, 'who', {}, CALL), { name: 'a', address })
  await plane.setTrust({ ...trust })
  await plane.setLimits({ ...loopbackSettings('unused', 'a'), uploadRateBytesPerSec: 5 })
  assert.ok((await plane.stats())['store.quotaBytes'] > 0)
  assert.equal(node.logged('starts'), 0)
})

test('when a node calls itself, the call carries its certified role, and is refused or times out like any other', async (t) => {
  const trust = new ClusterTrust()
  const { plane, address } = await open(t, 'a', { trust: trust.material('a') })
  plane.onCall('who', async (_params, from) => from)
  plane.onCall('hang', () => new Promise(() => undefined))
  const asSeed = { ...CALL, needsSeedRole: true }
  await assert.rejects(plane.call(address, 'who', {}, asSeed), { code: 'not-a-seed' })
  await plane.setTrust(trust.material('a', { role: 'seed' }))
  assert.deepEqual(await plane.call(address, 'who', {}, asSeed), { name: 'a', address, hasSeedRole: true })
  await assert.rejects(plane.call(address, 'hang', {}, { timeoutMs: 1 }), { code: 'member-unreachable' })
  const abort = new AbortController()
  plane.onCall('give-up', () => new Promise(() => abort.abort()))
  await assert.rejects(plane.call(address, 'give-up', {}, { ...CALL, signal: abort.signal }), { code: 'cancelled' })
})

test('an expected call starts the thread of the callee, unless a secured caller does not know its address', options, async (t) => {
  const trust = new ClusterTrust()
  const [a, b, c] = await Promise.all(['a', 'b', 'c'].map((name) => open(t, name, { trust: trust.material(name) })))
  const known = { name: 'c', address: c!.address }
  a!.plane.noteMembers([known])
  await until(() => {
    a!.plane.expectCalls([{ name: 'b', address: b!.address }, known])
    return c!.logged('starts') === 1
  })
  await c!.plane.stats()
  assert.deepEqual([a!.logged('starts'), b!.logged('starts'), c!.logged('refused')], [0, 0, 0])
})

test('a thread starts with the trust material that was set during its rest', options, async (t) => {
  const [old, other] = [new ClusterTrust(), new ClusterTrust()]
  const [a, b] = await Promise.all([open(t, 'a', { trust: old.material('a') }), open(t, 'b', { trust: old.material('b') })])
  await b.plane.setTrust(other.material('b'))
  assert.equal((await a.plane.tryPort(b.address, 'b', CALL.timeoutMs)).result, 'closed')
})

test("tickets have valid passes after the node's key has changed, during a rest or while the thread runs", options, async (t) => {
  const trust = new ClusterTrust()
  const [a, b] = await Promise.all([open(t, 'a', { trust: trust.material('a') }), open(t, 'b', { trust: trust.material('b') })])
  b.plane.noteMembers([{ name: 'a', address: a.address }])
  for (const bytes of [1000, 2000]) {
    await a.plane.setTrust(trust.material('a'))
    const { header: _header, ...ticket } = await publish(a, randomBytes(bytes))
    assert.equal((await b.plane.fetch(ticket).done).totalBytes, bytes)
  }
})

test('an open part of a chain prevents a rest, and a new quota evicts contents even during a rest', options, async (t) => {
  const node = await open(t, 'a')
  const { plane } = node
  const id = await plane.live.open('log')
  for (let round = 0; round < 5; round++) {
    node.clock.advance(REST_MS)
    await plane.stats()
  }
  await plane.live.append(id, [new Uint8Array(10)])
  assert.deepEqual([node.logged('rests'), node.logged('starts')], [0, 1])
  await plane.live.remove(id)
  // Once the part is gone, a request to rest that is still under way may succeed. So the starts are counted anew from the next rest.
  await publish(node, randomBytes(100_000))
  await node.rest()
  const starts = node.logged('starts')
  const settings = loopbackSettings('unused', 'a')
  await plane.setLimits({ ...settings, storeLimits: { ...settings.storeLimits, quota: 1000 } })
  assert.deepEqual([await plane.contents(), node.logged('starts')], [[], starts + 1])
})

test('retained values still count against the quota after a rest', options, async (t) => {
  const node = await open(t, 'a')
  await node.plane.live.countValues(8192, true)
  await node.rest()
  await node.plane.awake()
  assert.deepEqual([(await node.plane.stats())['store.bytes'], node.logged('starts')], [8192, 2])
})

test('the data directory stays locked during a rest, and a store that cannot be opened again is tried anew', options, async (t) => {
  const node = await open(t, 'a')
  const dataDirectory = join(node.directory, 'data')
  const { swarmId } = await publish(node, randomBytes(1000))
  await node.rest()
  await assert.rejects(open(t, 'b', { dataDirectory }), { code: 'data-dir-locked' })
  const journal = join(dataDirectory, 'journal')
  await rename(journal, `${journal}-away`)
  await mkdir(journal)
  await assert.rejects(node.plane.content(swarmId), { code: 'data-dir-unusable' })
  await assert.rejects(node.plane.awake(), { code: 'data-dir-unusable' })
  assert.deepEqual([node.plane.failure?.code, node.logged('cannot start')], ['data-dir-unusable', 1])
  await rm(journal, { recursive: true })
  await rename(`${journal}-away`, journal)
  node.clock.advance(5000)
  await until(() => node.plane.failure === undefined)
  assert.equal((await node.plane.content(swarmId))?.state, 'complete')
})

test('a port that is taken and an unusable store fail the start, which leaves the directory free', options, async (t) => {
  const { plane } = await open(t, 'a')
  const dataDirectory = temporaryDirectory(t)
  await assert.rejects(open(t, 'b', { dataDirectory, swarmPort: plane.swarmPort }), { code: 'address-in-use' })
  await rm(join(dataDirectory, 'journal'))
  await mkdir(join(dataDirectory, 'journal'))
  await assert.rejects(open(t, 'b', { dataDirectory }), { code: 'data-dir-unusable' })
  await mkdir(join(dataDirectory, 'contents', 'ab'.repeat(32)))
  await assert.rejects(open(t, 'b', { dataDirectory }), { code: 'data-dir-unusable' })
})

/** Returns a getter of the id of the thread that started last. */
function lastThread(t: TestContext): () => number {
  let threadId = 0
  const note = (worker: Worker): void => void (threadId = worker.threadId)
  process.on('worker', note)
  t.after(() => process.off('worker', note))
  return () => threadId
}

for (const restMs of [600_000, 0]) {
  test(`with a rest after ${restMs} ms, a stuck thread is replaced, and its fetch, watch and counters go on, and its memory is free`, async (t) => {
    const origin = await open(t, 'origin')
    const bytes = randomBytes(2_000_000)
    const ticket = await publish(origin, bytes)
    const threadId = lastThread(t)
    const node = await open(t, 'a', { restMs, downloadRateBytesPerSec: 100_000 })
    const { plane } = node
    let reports = 0
    t.after(plane.watchSwarm(ticket.swarmId, () => reports++))
    const transfer = plane.fetch(ticket)
    await new Promise((resolve) => transfer.onProgress(({ haveBytes }) => haveBytes > 0 && resolve(undefined)))
    const received = (await plane.stats())['link.receivedBytes']
    assert.ok(processBudget.reservedBytes > 0)
    await hang(threadId(), PROMISE_LOOP)
    const faster = plane.setLimits(loopbackSettings('unused', 'a'))
    const stats = plane.stats()
    const call = assert.rejects(plane.call(origin.address, 'any', {}, CALL), { code: 'thread-stuck' })
    // The thread never takes this connection, which must end all the same.
    const closed = once(connect(plane.swarmPort, '127.0.0.1').resume(), 'close')
    await untilGivenUp(t, node.clock, threadId())
    reports = 0
    assert.equal((await stats)['link.receivedBytes'], received)
    const [{ contentId }] = await Promise.all([transfer.done, faster, call, closed, until(() => reports > 0)])
    assert.deepEqual(Buffer.from(await plane.read(contentId, 0, bytes.length)), bytes)
    assert.ok((await plane.stats())['link.receivedBytes'] >= bytes.length)
    await until(() => processBudget.reservedBytes === 0)
    assert.equal((await origin.plane.tryPort(node.address, 'a', CALL.timeoutMs)).result, 'answered')
    await assert.rejects(open(t, 'b', { dataDirectory: join(node.directory, 'data') }), { code: 'data-dir-locked' })
  })
}

test('no thread starts while a stuck one cannot exit, and work fails meanwhile', async (t) => {
  const threadId = lastThread(t)
  const node = await open(t, 'a', { restMs: 0 })
  const { plane, clock } = node
  // A thread's exit waits for its calls of the disk. This one returns when the pipe gets a writer.
  const pipe = join(node.directory, 'pipe')
  execFileSync('mkfifo', [pipe])
  await hang(threadId(), `process.getBuiltinModule('node:fs').open(${JSON.stringify(pipe)}, () => {}); ${LOOP}`)
  try {
    const failing = assert.rejects(plane.contents(), { code: 'thread-stuck' })
    await untilGivenUp(t, clock, threadId())
    clock.advance(10_000)
    await failing
    assert.equal(plane.failure?.code, 'thread-stuck')
    assert.equal((await plane.stats())['store.contents'], 0)
  } finally {
    await writeFile(pipe, '')
  }
  await plane.awake()
  assert.deepEqual([plane.failure, await plane.contents()], [undefined, []])
})
