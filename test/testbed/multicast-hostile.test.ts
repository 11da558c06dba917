/**
 * Multicast with hostile hosts, clusters that share a LAN, interfaces that go and come, and small buffers.
 * The delivery always ends well, and by multicast where that is possible.
 */
import assert from 'node:assert/strict'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { isSessionGroup } from '#src/agent/transfer/multicast/session/groups.js'
import { Cluster, MIB, until, type Agent } from '../testing/cluster.ts'
import { agentsOn, keyFlags, startOn } from './testing/host-agents.ts'
import { limitUpload, membersOf, partialBytes } from './testing/host-api.ts'
import { HostProgram } from './testing/host-program.ts'
import type { HostileAnswer, HostileOrder, Malice } from './testing/hostile-host.ts'
import { Lan } from './testing/lan.ts'
import {
  ALWAYS_MULTICAST,
  assertMostlyByMulticast,
  beginCrawling,
  deliversByMulticast,
  reaches,
  sessionAt,
} from './testing/multicast-agents.ts'

const SMALL_BUFFERS = path.join(import.meta.dirname, 'testing/small-buffers.js')
const SIZE = 8 * MIB
/** At this rate, a transfer of `SIZE` bytes lasts longer than an attack or a fault. */
const STEADY_RATE = '2MiB'
const DOWN_MS = 1500
const HELD_UP_MS = 20
const MALICES: readonly Malice[] = ['garbage', 'replay', 'mutated', 'header']

/** A hostile host. */
class Mallory {
  readonly #program: HostProgram<HostileOrder, HostileAnswer>
  readonly #address: string

  constructor(lan: Lan, host: number) {
    this.#address = lan.address(host)
    this.#program = new HostProgram(lan, host, 'hostile-host')
  }

  async listen(group: string, port: number): Promise<void> {
    await this.#program.do({ do: 'listen', group, port, at: this.#address })
  }

  /** Sends datagrams to an address. Returns how many recorded datagrams it had to make them from. */
  async send(how: Malice, to: string, port: number, count: number, perMs: number): Promise<number> {
    return (await this.#program.do({ do: 'send', how, to, port, count, perMs, at: this.#address })).kept
  }
}

/** The ports at which a host takes unicast. */
function ownPorts(lan: Lan, host: number): number[] {
  const own = lan.udpSockets(host).filter(({ address }) => !/^2[23]\d\./.test(address))
  return own.map(({ port }) => port)
}

/** The cluster that is attacked has h0 to h4, and the second one has h5 to h7. */
const SECOND_HOSTS = [5, 6, 7]
const HOSTILE_HOST = 8

interface Bed {
  readonly lan: Lan
  readonly cluster: Cluster
  readonly flags: readonly string[]
  readonly sender: Agent
  readonly receivers: readonly [Agent, Agent, Agent, Agent]
}

test('multicast among hostile hosts, other clusters and changing interfaces', async (t) => {
  const lan = Lan.up({ prefix: 'mchost', hosts: HOSTILE_HOST + 1, rate: '200mbit' })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const flags = [...ALWAYS_MULTICAST, ...(await keyFlags(cluster)), '--gossip-label', 'one']
  const [sender, ...receivers] = (await agentsOn(cluster, lan, [0, 1, 2, 3, 4], { flags })) as [Agent, Agent, Agent, Agent, Agent]
  await reaches(sender, receivers.length)
  const bed: Bed = { lan, cluster, flags, sender, receivers }
  lan.spoof(HOSTILE_HOST, lan.address(0))

  await t.test('garbage, replays and a storm of requests from a host without the key', (c) => attacked(c, bed))
  await t.test('a second cluster on the LAN, with receive buffers of the stock 208 KiB', (c) => besideSecondCluster(c, bed))
  await t.test('an interface goes down and comes up in mid-transfer', () => interfaceDown(bed))
  await t.test('a host loses its address for a while in mid-transfer, another one comes back at a new one', () => readdressed(bed))
})

async function attacked(t: TestContext, { lan, cluster, sender, receivers }: Bed): Promise<void> {
  const mallory = new Mallory(lan, HOSTILE_HOST)
  const quiet = new Set(ownPorts(lan, 0))
  const begun = await beginCrawling(cluster, sender, receivers, 'attacked.bin', SIZE)
  const { address, port } = await sessionAt(lan, 1)
  // The new ports are those at which the session takes the receivers' answers.
  const control = ownPorts(lan, 0).filter((one) => !quiet.has(one))
  assert.ok(control.length > 0, 'the sender listens to what receivers answer')
  await mallory.listen(address, port)
  await until('packets of the session were taken up', async () => (await mallory.send('replay', address, port, 0, 1)) > 50)
  // Copies are counted from here, because the swarm repeats chunks while the session starts.
  const lackingBytes = SIZE - Math.min(...(await Promise.all(receivers.map(partialBytes))))
  const before = lan.counters()
  await limitUpload(sender, STEADY_RATE)
  // The hostile host first poses as the sender to the group, then as a receiver to the sender, with recorded and altered datagrams.
  for (const how of MALICES) await mallory.send(how, address, port, 1500, 8)
  for (const how of MALICES) for (const to of control) await mallory.send(how, lan.address(0), to, 1500, 8)
  await limitUpload(sender, '0')
  await assertMostlyByMulticast(begun, receivers)
  const copies = (lan.counters()['h0']!.tx - before['h0']!.tx) / lackingBytes
  t.diagnostic(`${copies.toFixed(2)} copies`)
  assert.ok(copies < 1.4, `${copies} copies`)
}

async function besideSecondCluster(t: TestContext, { lan, cluster, sender, receivers }: Bed): Promise<void> {
  const other = await Cluster.open(t)
  const flags = [...ALWAYS_MULTICAST, ...(await keyFlags(other)), '--gossip-label', 'two']
  const environment = [`NODE_OPTIONS=--import=${pathToFileURL(SMALL_BUFFERS).href}`]
  for (const host of SECOND_HOSTS) lan.rate(host, '1gbit')
  const [h5, h6, h7] = (await agentsOn(other, lan, SECOND_HOSTS, { flags, environment })) as [Agent, Agent, Agent]
  await reaches(h5, 2)

  await t.test("both clusters send at once, and the packets of one arrive in the other's group", async () => {
    const mallory = new Mallory(lan, HOSTILE_HOST)
    const [first, second] = await Promise.all([
      beginCrawling(cluster, sender, receivers, 'one.bin', SIZE),
      beginCrawling(other, h5, [h6, h7], 'two.bin', SIZE),
    ])
    const [attackedGroup, recordedGroup] = [await sessionAt(lan, 1), await sessionAt(lan, 6)]
    // One group's packets are replayed into the other group under its sender's address, as if both sessions had chosen the same group.
    const replay = (count: number): Promise<number> => mallory.send('replay', attackedGroup.address, attackedGroup.port, count, 8)
    await mallory.listen(recordedGroup.address, recordedGroup.port)
    await until('packets of the second were taken up', async () => (await replay(0)) > 50)
    for (const one of [sender, h5]) await limitUpload(one, STEADY_RATE)
    await replay(4000)
    for (const one of [sender, h5]) await limitUpload(one, '0')
    await assertMostlyByMulticast(first, receivers)
    await assertMostlyByMulticast(second, [h6, h7])
    for (const { agents } of [cluster, other]) {
      for (const agent of agents) assert.equal((await membersOf(agent)).length, agents.length, `${agent.name} knows its own cluster alone`)
    }
  })

  await t.test("when a receiver's buffer overflows, the delivery still finishes by multicast", async (c) => {
    const begun = await beginCrawling(other, h5, [h6, h7], 'overflow.bin', 4 * SIZE)
    const { port } = await sessionAt(lan, 6)
    // The limit is lifted only now, because at full speed the session could be over before its port is known.
    await limitUpload(h5, '0')
    let drops = 0
    // The receiver is paused now and then. The pause doubles until its buffer overflows, whatever the sender's rate.
    for (let heldUpMs = HELD_UP_MS; !begun.isOver; heldUpMs = drops > 0 ? HELD_UP_MS : 2 * heldUpMs) {
      h6.signal('SIGSTOP')
      await sleep(heldUpMs)
      const sockets = lan.udpSockets(6).filter((socket) => socket.port === port && isSessionGroup(socket.address))
      drops = Math.max(drops, ...sockets.map((socket) => socket.drops))
      h6.signal('SIGCONT')
      await sleep(4 * HELD_UP_MS)
    }
    c.diagnostic(`${drops} packets dropped at h6; by multicast: ${(await begun.delivered([h6, h7])).join(', ')} of ${4 * SIZE}`)
    assert.ok(drops > 0, 'its buffer overflowed')
    await assertMostlyByMulticast(begun, [h7])
  })
}

async function interfaceDown({ lan, cluster, sender, receivers }: Bed): Promise<void> {
  const begun = await beginCrawling(cluster, sender, receivers, 'down.bin', SIZE)
  lan.link(1, 'down')
  await limitUpload(sender, STEADY_RATE)
  await sleep(DOWN_MS)
  lan.link(1, 'up')
  await limitUpload(sender, '0')
  await begun.receipts(receivers)
  await assertMostlyByMulticast(begun, receivers.slice(1))
  await deliversByMulticast(cluster, sender, receivers, 'up')
}

async function readdressed({ lan, cluster, flags, sender, receivers }: Bed): Promise<void> {
  const [h1, h2, h3, h4] = receivers
  const begun = await beginCrawling(cluster, sender, receivers, 'readdressed.bin', SIZE)
  const address = lan.address(1)
  lan.readdress(1, '10.77.9.1')
  await h2.end('SIGKILL')
  lan.readdress(2, '10.77.9.2')
  const again = await startOn(cluster, lan, 2, { flags, join: [sender] })
  await limitUpload(sender, STEADY_RATE)
  await sleep(DOWN_MS)
  lan.readdress(1, address)
  await limitUpload(sender, '0')
  await begun.receipts([h1, again])
  await assertMostlyByMulticast(begun, [h3, h4])
  assert.equal(again.logged('name-conflict').length, 0)
  // The old address went silent without refusing any packets, so the name stays bound to it for as long as it would for a stalled host.
  await until('the sender knows it at its new address', async () =>
    (await membersOf(sender)).some(({ name, address, status }) => name === again.name && status === 'alive' && address === lan.address(2)),
  )
  await deliversByMulticast(cluster, sender, [h1, again, h3, h4], 'back')
}
