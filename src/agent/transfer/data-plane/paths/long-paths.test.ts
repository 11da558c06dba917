/** Parallel connections over real sockets on loopback, with a kernel that reports a long and lossy path. */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { Payload } from '../buffers/slabs.ts'
import { LinkCalls } from '../links/link-calls.ts'
import type { Link } from '../links/link.ts'
import type { SendingState } from '../meters/tcp-totals.ts'
import { ClusterTrust } from '../testing/cluster-trust.ts'
import { LinksNode, until } from '../testing/links-node.ts'
import { LongPaths } from './long-paths.ts'

const SWARM = 'ab'.repeat(32)
const TOKEN = 'cd'.repeat(16)
const RUN_BYTES = 1000

class End {
  readonly node: LinksNode
  readonly paths: LongPaths
  readonly logged: string[] = []
  readonly paced: Set<number> = new Set()
  /** The path's round trip at its shortest, and the queue on it, ms. */
  delayMs = 80
  queueMs = 0
  hasBbr = false
  isRefusing = false
  isInSwarm = true
  calls = 0
  sentBytes = 0
  #now = 0

  constructor(node: LinksNode, name: string) {
    this.node = node
    const calls = new LinkCalls(name, async (_method, params, _from, link) => {
      this.calls++
      if (this.isRefusing) throw new Error('a refusal')
      return this.paths.serve(Object(params) as object, link)
    })
    this.paths = new LongPaths(
      {
        calls,
        isNeighbour: () => this.isInSwarm,
        now: () => this.#now,
        address: () => node.address,
        log: (...entry) => void this.logged.push(entry[1]),
      },
      { sendingState: () => this.#state(), ignoresLoss: () => this.hasBbr, pacePackets: (fd) => void this.paced.add(fd) },
    )
    node.onCall = (...call) => calls.receive(...call)
    node.onLane = (connection, token) => {
      if (!this.paths.adopt(connection, token)) connection.close('its token is unknown')
    }
  }

  get link(): Link {
    return this.node.last!
  }

  /** Sends a run, lets 100 ms pass, and returns the run's connection. */
  send(maySpread = true): Link {
    const carrier = this.paths.carrier(this.link, maySpread)
    this.link.sendData(SWARM, 0, 1, new Payload(new Uint8Array(RUN_BYTES)), carrier)
    this.sentBytes += RUN_BYTES
    this.pass(100)
    return carrier
  }

  pass(ms: number): void {
    this.#now += ms
    this.paths.tick()
  }

  /** Sends for long enough that a lossy path gets its connections, and waits until any resulting call has reached the other end. */
  async sendMany(maySpread = true): Promise<void> {
    for (let run = 0; run < 20; run++) this.send(maySpread)
    await this.arrived()
  }

  arrived(): Promise<void> {
    return until('all is acknowledged', () => [this.link, ...this.link.parallel].every((one) => !one.isSending))
  }

  #state(): SendingState {
    const totals = { packets: this.#now, resentPackets: this.#now / 100, busyMs: this.#now, sendBufferMs: 0, receiveWindowMs: 0 }
    return { ...totals, minRttMs: this.delayMs, rttMs: this.delayMs + this.queueMs, isWindowFull: true }
  }
}

/** The first end dials the second, and cannot be dialled itself. */
async function linked(t: TestContext, cluster?: ClusterTrust): Promise<[End, End]> {
  const open = async (name: string): Promise<End> =>
    new End(await LinksNode.open(t, name, undefined, undefined, name, cluster?.material(name)), name)
  const [a, b] = [await open('a'), await open('b')]
  a.node.address = '127.0.0.1:0'
  await a.node.links.dial(b.node.address, 'b')
  await until('both have the link', () => b.node.last !== undefined)
  return [a, b]
}

async function widen(sender: End, receiver: End): Promise<void> {
  await sender.sendMany()
  await until('both have the connections', () => sender.link.parallel.size === 4 && receiver.link.parallel.size === 4)
}

test('on a lossy path runs are spread over parallel connections, whichever end can dial, with and without TLS', async (t) => {
  for (const cluster of [undefined, new ClusterTrust()]) {
    for (const [sender, receiver] of [await linked(t, cluster), (await linked(t, cluster)).reverse() as [End, End]]) {
      await widen(sender, receiver)
      assert.equal(new Set([sender.link, sender.send(), sender.send(), sender.send(), sender.send()]).size, 5)
      assert.deepEqual([sender.paced.size, receiver.paced.size], [5, 0], 'the kernel paces each connection that sends')
      await sender.arrived()
      assert.deepEqual([receiver.node.receivedBytes, sender.link.acknowledgedBytes], [sender.sentBytes, sender.sentBytes])
      sender.link.close('the test is over')
      await until('no connection is left', () => sender.node.links.count + receiver.node.links.count === 0)
    }
  }
})

test('when a queue appears or the sending ends, the parallel connections close and the link stays', async (t) => {
  for (const isQueued of [true, false]) {
    const [sender, receiver] = await linked(t)
    await widen(sender, receiver)
    sender.queueMs = 30
    if (isQueued) for (let round = 0; round < 5; round++) await sender.sendMany()
    else sender.pass(6000)
    await until('they are closed', () => receiver.node.links.count === 1)
    assert.deepEqual([sender.link.window.connections, sender.node.closed, receiver.node.receivedBytes], [1, [], sender.sentBytes])
  }
})

test('when frames wait for many round trips on a single connection, that counts as a queue although the kernel reports none', async (t) => {
  const [sender, receiver] = await linked(t)
  const queueAfter = (waitMs: number): number => {
    sender.link.window.waitMs = waitMs
    for (let run = 0; run < 2; run++) sender.send(false)
    return sender.link.window.networkWaitMs
  }
  assert.deepEqual([200, 1000, 200].map(queueAfter), [0, 760, 0])
  await widen(sender, receiver)
  assert.equal(queueAfter(1000), 0, 'frames on parallel connections wait for lost packets')
})

test('no parallel connections are requested on a short path, behind a queue, with BBR, or for runs that must not spread', async (t) => {
  for (const change of [{ delayMs: 1 }, { queueMs: 30 }, { hasBbr: true }, undefined]) {
    const [sender, receiver] = await linked(t)
    Object.assign(sender, change)
    await sender.sendMany(change !== undefined)
    assert.equal(receiver.calls, 0, JSON.stringify(change))
  }
})

test('a receiver that refuses the call gets all runs on the link, and is not asked again at once', async (t) => {
  const [sender, receiver] = await linked(t)
  receiver.isRefusing = true
  await sender.sendMany()
  await sender.sendMany()
  assert.deepEqual([receiver.calls, receiver.node.links.count, receiver.node.receivedBytes], [1, 1, sender.sentBytes])
})

test('when a connection breaks with a run under way, the link ends, and the next link gets no parallel connections', async (t) => {
  const [sender, receiver] = await linked(t)
  await widen(sender, receiver)
  sender.send().socket.destroy()
  await until('the link has ended', () => receiver.link.isClosed)
  assert.match(sender.logged.join('\n'), /^a parallel connection to b broke.*$/)
  await sender.node.links.dial(receiver.node.address, 'b')
  await sender.sendMany()
  assert.equal(receiver.calls, 1)
})

test('while a link is held for a slow disk, its parallel connections are not read', async (t) => {
  const [sender, receiver] = await linked(t)
  await widen(sender, receiver)
  const release = receiver.link.hold()
  assert.ok([...receiver.link.parallel].every(({ socket }) => socket.isPaused()))
  sender.send()
  release()
  await sender.arrived()
})

test('malformed or excessive requests are declined, and a token admits only the agreed connections of its member', async (t) => {
  const [sender, receiver] = await linked(t)
  const serve = (token: unknown, count: unknown): boolean => receiver.paths.serve({ token, count }, receiver.link)
  receiver.isInSwarm = false
  assert.equal(serve(TOKEN, 1), false)
  receiver.isInSwarm = true
  for (const count of [0, -1, 1.5, '2', undefined, 129]) assert.equal(serve(TOKEN, count), false)
  assert.deepEqual([serve('x', 1), serve(7, 1), serve(TOKEN, 1), serve(TOKEN, 1)], [false, false, true, false])
  const other = await LinksNode.open(t, 'c')
  await assert.rejects(other.links.dialLane(receiver.node.address, 'b', TOKEN), /its token is unknown/)
  sender.node.onLane = () => undefined
  await sender.link.dialParallel!(TOKEN)
  await until('it has joined', () => receiver.link.parallel.size === 1)
  await assert.rejects(sender.node.links.dialLane(receiver.node.address, 'b', TOKEN), /its token is unknown/)
})
