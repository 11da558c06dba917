/** Deliveries between data nodes in the test's thread, whose budgets of memory are spent. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import type { Claim } from '../../../system/memory/memory-budget.ts'
import { until } from '../../../system/testing/test-time.ts'
import { useBundledThreads } from '../../../system/threads/testing/bundled-threads.ts'
import { isSettled } from '../sources/source-file.ts'
import { serve, UnrulyServer } from '../sources/testing/unruly-server.ts'
import type { PublishInput, Ticket } from './data-plane.ts'
import { fetch, openNode, type TestNode } from './testing/thread-node.ts'

const MIB = 2 ** 20

async function openPair(t: TestContext): Promise<[TestNode, TestNode]> {
  useBundledThreads(t)
  const nodes = await Promise.all([openNode(t, 'a'), openNode(t, 'b')])
  // Each reservation takes all that it can get.
  for (const { memory } of nodes) memory.bytes = 3 * MIB
  return nodes
}

async function spend({ budget }: TestNode): Promise<Claim> {
  const claim = budget.claim()
  await claim.waitFor(Infinity)
  return claim
}

function file({ directory }: TestNode, name: string, bytes: number = 2 * MIB): string {
  fs.writeFileSync(join(directory, name), randomBytes(bytes))
  return join(directory, name)
}

function folder(node: TestNode, name: string, files: number = 70, bytes: number = 40_000): string {
  fs.mkdirSync(join(node.directory, name))
  for (let index = 0; index < files; index++) file(node, `${name}/${index}`, bytes)
  return join(node.directory, name)
}

/** Resolves as soon as others may fetch the content. */
function publish({ node }: TestNode, input: PublishInput, signal?: AbortSignal): Promise<Ticket> {
  return new Promise((resolve, reject) => {
    node.publishing.publish(input, {}, ({ ticket }) => resolve(ticket), undefined, undefined, undefined, signal).catch(reject)
  })
}

test('two nodes send files and directories to each other and to themselves, one piece of work at a time', async (t) => {
  const nodes = await openPair(t)
  const deliver = async (from: TestNode, path: string, name: string): Promise<void> => {
    const ticket = await publish(from, { path })
    const receive = async (to: TestNode): Promise<void> => {
      const dest = join(to.directory, `got ${name}`)
      await to.node.contents.output((await fetch(to, ticket)).contentId, dest, {})
      execFileSync('diff', ['-r', path, dest])
    }
    await Promise.all(nodes.map(receive))
  }
  const sources = nodes.flatMap((from) => [file, folder, file, folder].map((make, index) => ({ from, path: make(from, `${index}`) })))
  // A source that has had to wait is refused if it may have changed since it was ordered.
  await until(() => sources.every(({ path }) => isSettled(fs.statSync(path, { bigint: true }).ctimeNs, Date.now())))
  const deliveries = sources.map(({ from, path }, index) => deliver(from, path, `${index}`))
  await until(() => nodes.every(({ budget }) => budget.waiting > 0))
  await Promise.all(deliveries)
  await until(() => nodes.every(({ budget }) => budget.reservedBytes === 0))
})

test('a fetch that waits for memory says so, has no session that could stall, and can be cancelled', async (t) => {
  const [sender, receiver] = await openPair(t)
  const { fetching, contents, sessions } = receiver.node
  const ticket = await publish(sender, { path: file(sender, 'long') })
  const spent = await spend(receiver)
  const abort = new AbortController()
  let isHeldUpHere = false
  const cancelled = fetching.fetch(ticket, {}, (_, isHere) => (isHeldUpHere = isHere), abort.signal)
  await until(() => isHeldUpHere)
  assert.match((await contents.waitOf(ticket.swarmId))!, /^memory/)
  assert.deepEqual(sessions.all(), [])
  assert.equal((await fetch(receiver, await publish(sender, { path: file(sender, 'short', 1000) }))).totalBytes, 1000)
  abort.abort(new Error('cancelled'))
  await assert.rejects(cancelled, /cancelled/)
  assert.equal(receiver.budget.waiting, 0)
  const fetched = fetch(receiver, ticket)
  spent.release()
  assert.equal((await fetched).totalBytes, 2 * MIB)
})

test('without memory, a directory or URL waits before it is announced, and the URL is not requested meanwhile', async (t) => {
  const [sender, receiver] = await openPair(t)
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  server.on('/once', serve({ bytes: randomBytes(2 * MIB) }))
  const spent = await spend(sender)
  const abort = new AbortController()
  const cancelled = publish(sender, { path: folder(sender, 'site') }, abort.signal)
  const ofUrl = publish(sender, { url: server.url('/once').href })
  await until(() => sender.budget.waiting === 2)
  abort.abort(new Error('cancelled'))
  await assert.rejects(cancelled, /cancelled/)
  assert.deepEqual([server.requests.length, sender.node.sessions.all()], [0, []])
  spent.release()
  assert.equal((await fetch(receiver, await ofUrl)).totalBytes, 2 * MIB)
  assert.equal(server.requests.length, 1)
})

test('a directory is not staged early without memory, and its output waits', async (t) => {
  const [sender, receiver] = await openPair(t)
  const { contents } = receiver.node
  const [path, dest] = [folder(sender, 'site'), join(receiver.directory, 'got')]
  const ticket = await publish(sender, { path })
  const fetched = fetch(receiver, ticket)
  await assert.rejects(contents.stageEarly(ticket.swarmId, dest, {}, t.signal), { code: 'overloaded' })
  const { contentId } = await fetched
  const spent = await spend(receiver)
  const written = contents.output(contentId, dest, {})
  await until(() => receiver.budget.waiting === 1)
  assert.equal(fs.existsSync(dest), false)
  spent.release()
  await written
  execFileSync('diff', ['-r', path, dest])
})
