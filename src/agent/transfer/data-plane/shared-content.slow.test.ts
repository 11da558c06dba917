/** One content that is published, fetched, changed and collected at the same time, on data nodes in the test's own thread. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { filesIdle, gate, until } from '../../../system/testing/test-time.ts'
import { TICK_MS } from '../sources/source-file.ts'
import { KeptBytes } from '../store/placed/kept-bytes.ts'
import { Content } from '../store/stored-content.ts'
import type { Ticket } from './data-plane.ts'
import type { Link } from './links/link.ts'
import type { Session } from './sessions/session.ts'
import { fetch, openNode, type TestNode } from './testing/thread-node.ts'

const MIB = 1024 * 1024

async function publish({ node }: TestNode, path: string): Promise<Ticket & { contentId: string }> {
  let ticket: Ticket | undefined
  const sealed = await node.publishing.publish({ path }, {}, (begun) => (ticket = begun.ticket))
  return { ...ticket!, contentId: sealed!.contentId }
}

async function fileOf({ directory }: TestNode, name: string, bytes: Uint8Array): Promise<string> {
  await writeFile(join(directory, name), bytes)
  return join(directory, name)
}

test('a directory that is published again from its index has a ticket that a new member can use', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const path = join(origin.directory, 'app')
  await mkdir(path)
  await fileOf(origin, 'app/data', randomBytes(2 * MIB))
  await symlink('../shared', join(path, 'storage'))
  await sleep(2 * TICK_MS) // The index trusts only stamps that are a tick old.
  const first = await publish(origin, path)
  const second = await publish(origin, path)
  assert.equal((await fetch(receiver, second)).contentId, first.contentId)
  assert.equal(second.swarmId, first.contentId, 'its files were not read again')
})

/** Changes a file in place, and keeps its length. */
function overwrite(path: string): Promise<void> {
  return writeFile(path, randomBytes(2 * MIB), { flag: 'r+' })
}

/** The ticket of a content that its node has published before, and whose session has ended since. */
async function known(origin: TestNode, path: string): Promise<Ticket> {
  const { swarmId, contentId, name } = await publish(origin, path)
  origin.node.sessions.get(swarmId)!.end('it was idle')
  return { swarmId: contentId, trackers: [origin.address], name }
}

/** Begins a fetch from a tracker that sends no chunks until `resume` is called. */
async function heldUp(t: TestContext, tracker: TestNode, receiver: TestNode, ticket: Ticket) {
  const { sessions, contents } = tracker.node
  await contents.track(ticket.swarmId)
  const session = sessions.get(ticket.swarmId)!
  const waiting = new Set<Link>()
  const heldBack = t.mock.method(session, 'sendNext', (link: Link) => (waiting.add(link), 0))
  const fetched = fetch(receiver, ticket)
  fetched.catch(() => undefined) // The test awaits it later.
  await until(() => [...waiting].some(({ name }) => name === 'receiver'))
  const resume = (): void => {
    heldBack.mock.restore()
    for (const link of waiting) sessions.pump.offer(link, session)
    sessions.pump.fillAll()
  }
  return { fetched, resume }
}

for (const when of ['before', 'while'])
  test(`a node that has begun a fetch ${when} it publishes the same bytes completes the fetch, and serves them`, async (t) => {
    const [origin, both, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'both'), openNode(t, 'receiver')])
    const bytes = randomBytes(300_000)
    const ticket = await publish(origin, await fileOf(origin, 'app', bytes))
    await origin.node.close()
    const path = await fileOf(both, 'app', bytes)
    // Creating the content is held up until the publication has begun, so that the publication finds the creation under way.
    const [joined, letJoin] = gate()
    const opening = t.mock.method(Content.prototype, 'open', async function (this: Content) {
      await joined
      opening.mock.restore()
      return this.open()
    })
    const fetched = fetch(both, ticket)
    if (when === 'before') {
      letJoin()
      await until(() => both.node.sessions.get(ticket.swarmId) !== undefined)
    }
    const publishing = publish(both, path)
    await filesIdle()
    letJoin()
    assert.equal((await fetch(receiver, await publishing)).contentId, ticket.contentId)
    assert.equal((await fetched).contentId, ticket.contentId)
  })

test('when a delivered copy has been edited, a small file with the original bytes is published from its own data', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const path = await fileOf(origin, 'app', randomBytes(100_000))
  const { contentId } = await publish(origin, path)
  await origin.node.contents.output(contentId, join(origin.directory, 'delivered'), {})
  await fileOf(origin, 'delivered', Buffer.from('edited'))
  assert.equal((await fetch(receiver, await publish(origin, path))).contentId, contentId)
})

test('a tracker whose file is overwritten sends its receivers away, also if it has not read the file for this swarm', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const path = await fileOf(origin, 'app', randomBytes(2 * MIB))
  const { fetched, resume } = await heldUp(t, origin, receiver, await known(origin, path))
  await overwrite(path)
  resume()
  await assert.rejects(fetched, { code: 'content-not-found', message: /on origin/ })
})

test('a publication whose file is overwritten just before its end fails as path-changed', async (t) => {
  // An old file that no program has open is not kept aside.
  t.mock.method(KeptBytes, 'of', async () => undefined)
  const origin = await openNode(t, 'origin')
  const path = await fileOf(origin, 'one', randomBytes(2 * MIB))
  const finishing = t.mock.method(Content.prototype, 'finish', async function (this: Content) {
    finishing.mock.restore()
    await overwrite(path)
    await assert.rejects(this.read(0, 1))
    return this.finish()
  })
  await assert.rejects(publish(origin, path), { code: 'path-changed' })
})

test('a fetch goes on with its own tracker when the tracker of another ticket has lost the content', async (t) => {
  const [first, second, receiver] = await Promise.all([openNode(t, 'first'), openNode(t, 'second'), openNode(t, 'receiver')])
  const bytes = randomBytes(2 * MIB)
  const path = await fileOf(first, 'app', bytes)
  const intact = await known(second, await fileOf(second, 'app', bytes))
  const { fetched, resume } = await heldUp(t, first, receiver, await known(first, path))
  const other = fetch(receiver, intact)
  await receiver.node.fetching.joining(intact.swarmId)
  await overwrite(path)
  resume()
  await assert.rejects(fetched, { code: 'content-not-found' })
  assert.equal((await other).contentId, intact.swarmId)
})

test('a tracker that fetches its own lost content fails at once, and so do its receivers', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const path = await fileOf(origin, 'app', randomBytes(2 * MIB))
  const ticket = await known(origin, path)
  const { fetched } = await heldUp(t, origin, receiver, ticket)
  await rm(path)
  await assert.rejects(fetch(origin, ticket), { code: 'content-not-found' })
  await assert.rejects(fetched, { code: 'content-not-found' })
  await assert.rejects(fetch(origin, ticket), { code: 'content-not-found' }, 'and without a session, as after a restart')
})

test('a tracker that has lost its file relies on a complete peer only while that has the content', async (t) => {
  const [origin, holder, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'holder'), openNode(t, 'receiver')])
  const path = await fileOf(origin, 'app', randomBytes(2 * MIB))
  const ticket = await known(origin, path)
  await fetch(holder, ticket)
  const [tracking, holding] = [origin, holder].map(({ node }) => node.sessions.get(ticket.swarmId)!) as [Session, Session]
  await until(() => tracking.trackedPeers().some(({ isComplete }) => isComplete))
  await holder.node.contents.output(ticket.swarmId, join(holder.directory, 'delivered'), {})
  t.mock.method(holding, 'sendNext', () => 0)
  await overwrite(path)
  const refused = assert.rejects(fetch(receiver, ticket), { code: 'content-not-found' })
  await until(() => tracking.hasLost)
  assert.equal(tracking.isEnded, false)
  await rm(join(holder.directory, 'delivered'))
  await holder.node.contents.content(ticket.swarmId)
  await refused
})

test('the next fetch brings a chunk that was lost while the first one was finishing', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const ticket = await known(origin, await fileOf(origin, 'app', randomBytes(2 * MIB)))
  const { fetched, resume } = await heldUp(t, origin, receiver, ticket)
  const first = receiver.node.sessions.get(ticket.swarmId)!
  const finish = first.io.finish.bind(first.io)
  t.mock.method(first.io, 'finish', async () => {
    await finish()
    t.mock.method(first.intake, 'write', () => undefined)
    await (first.stored as Content).drop([0])
  })
  resume()
  await fetched
  assert.equal(first.stored.isComplete, false)
  await fetch(receiver, ticket)
  assert.equal((await receiver.node.contents.content(ticket.swarmId))?.state, 'complete')
})

test('during a delivery, its content survives a duplicate and a garbage collection, and is merged afterwards', async (t) => {
  const origin = await openNode(t, 'origin')
  const { sessions, contents } = origin.node
  const bytes = randomBytes(2 * MIB)
  const ordered = await publish(origin, await fileOf(origin, 'one', bytes))
  const over = new AbortController()
  void sessions.deliver(ordered.swarmId, 0, over.signal)
  sessions.get(ordered.swarmId)!.end('it was idle')
  const twin = await publish(origin, await fileOf(origin, 'two', bytes))
  await filesIdle()
  assert.equal((await contents.content(ordered.swarmId))?.state, 'complete')
  over.abort()
  await until(() => origin.node.stats()['store.contents'] === 1)
  void sessions.deliver(twin.swarmId, 0, t.signal)
  assert.equal((await contents.gc([])).removed, 0)
})

test('once its session has ended, an order’s content can be removed without force, as for a standing order', async (t) => {
  const origin = await openNode(t, 'origin')
  const { sessions, contents } = origin.node
  const { swarmId } = await publish(origin, await fileOf(origin, 'one', randomBytes(2 * MIB)))
  void sessions.watch(swarmId, () => undefined, t.signal)
  await assert.rejects(contents.remove(swarmId), { code: 'content-in-use' })
  sessions.get(swarmId)!.end('it was idle')
  assert.equal((await contents.content(swarmId))?.kept, 'in-use')
  await contents.remove(swarmId)
  assert.equal(await contents.content(swarmId), undefined)
})

test('all peers that ask while a content is being checked are told that it is gone', async (t) => {
  const [origin, ...receivers] = await Promise.all([openNode(t, 'origin'), openNode(t, 'first'), openNode(t, 'second')])
  const path = await fileOf(origin, 'app', randomBytes(2 * MIB))
  const ticket = await known(origin, path)
  await rm(path)
  const [checked, letCheck] = gate()
  t.mock.method(Content.prototype, 'checkUnchanged', () => checked.then(() => false))
  const heard = t.mock.method(origin.node.sessions, 'message')
  const refused = receivers.map((receiver) => assert.rejects(fetch(receiver, ticket), { code: 'content-not-found' }))
  await until(() => new Set(heard.mock.calls.map((call) => call.arguments[0])).size === 2)
  letCheck()
  await Promise.all(refused)
})

test("a peer is told that a content is gone if the session ends between the peer's open and its announce", async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const ticket = await publish(origin, await fileOf(origin, 'app', randomBytes(1000)))
  const { sessions, contents } = origin.node
  let removed: Promise<void> | undefined
  t.mock.method(sessions.get(ticket.swarmId)!, 'message', () => void (removed = contents.remove(ticket.swarmId)))
  await assert.rejects(fetch(receiver, ticket), { code: 'content-not-found' })
  await removed
})

test('a session hears of a new link, so that it can dial a tracker that is back', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const own = await publish(receiver, await fileOf(receiver, 'own', randomBytes(1000)))
  const heard = t.mock.method(receiver.node.sessions.get(own.swarmId)!.peers.contact, 'heard')
  await fetch(origin, own)
  assert.ok(heard.mock.calls.some((call) => call.arguments[0] === origin.address))
})
