/** Gossip nodes in the test's own thread, with real sockets on loopback. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { encodePacketMessage } from '../../../core/gossip/codec/memberlist-codec.ts'
import type { PacketMessage } from '../../../core/gossip/codec/memberlist-messages.ts'
import { composePacket } from '../../../core/gossip/codec/packet.ts'
import { encodeSerfMessage } from '../../../core/gossip/codec/serf-codec.ts'
import { hostFacts } from '../../operations/config/load.ts'
import { resolveConfig } from '../../operations/config/resolve.ts'
import { temporaryDirectory } from '../../transfer/store/testing/store-fixture.ts'
import { until } from '../../../system/testing/test-time.ts'
import { gossipSettings } from '../../operations/config/worker-settings.ts'
import { BARE } from './examination/stream-ping.ts'
import { GossipNode } from './gossip-node.ts'
import type { ArrivedReply, GossipReady, GossipWorkerEvent, OutgoingQuery } from './gossip-protocol.ts'

interface TestNode extends GossipReady {
  readonly node: GossipNode
  readonly address: string
  readonly events: GossipWorkerEvent[]
  /** The first event of a type that passes the check, once it has come. */
  seen<Type extends GossipWorkerEvent['type']>(type: Type, check?: (event: EventOf<Type>) => boolean): Promise<EventOf<Type>>
}

type EventOf<Type> = Extract<GossipWorkerEvent, { type: Type }>

const QUERY: OutgoingQuery = { name: 'load', payload: Uint8Array.of(1), filters: [], wantsAck: true, relayFactor: 0, timeoutMs: 3_600_000 }

async function openNode(t: TestContext, directory: string, name: string): Promise<TestNode> {
  const flags = { data: join(directory, name), name, bind: '127.0.0.1', 'gossip-port': '0', 'gossip-profile': 'local' }
  const { config } = resolveConfig({ flags, environment: {}, host: hostFacts({}) })
  const settings = gossipSettings(config, { advertise: '127.0.0.1', tags: {}, swarmPort: 1, isSecured: false })
  const events: GossipWorkerEvent[] = []
  const node = new GossipNode({ ...settings, multicast: undefined }, (batch) => events.push(...batch))
  const ready = await node.start()
  t.after(() => node.close())
  const seen: TestNode['seen'] = async (type, check = () => true) => {
    const find = (): GossipWorkerEvent | undefined => events.find((event) => event.type === type && check(event as never))
    await until(() => find() !== undefined)
    return find() as never
  }
  return { ...ready, node, address: `127.0.0.1:${ready.port}`, events, seen }
}

test('gossip nodes', async (t) => {
  const directory = temporaryDirectory(t)
  await t.test('two of them', async (t) => {
    const [a, b] = await Promise.all([openNode(t, directory, 'a'), openNode(t, directory, 'b')])

    await t.test('join, and know their own address', async () => {
      assert.deepEqual([a.self.name, a.self.port, a.rejoin], ['a', a.port, []])
      assert.equal((await a.node.join(a.address, false)).isSelf, true)
      assert.deepEqual(await a.node.join(b.address, false), { address: b.address, error: undefined, isSelf: false })
      await b.seen('member', ({ event }) => event.change === 'joined' && event.member.name === 'a')
    })

    await t.test('pass on tags, state and events', async () => {
      a.node.setTags({ role: 'web' })
      a.node.setState('key', Uint8Array.of(7))
      const report = await a.node.event({ name: 'deploy', payload: Uint8Array.of(2), canCoalesce: false, wantsReport: true })
      const { event } = await b.seen('user-event')
      assert.deepEqual([event.name, [...event.payload], event.time, report?.missing], ['deploy', [2], report?.time, []])
      await b.seen('member', ({ event }) => event.member.tags['role'] === 'web')
      await b.seen('state', ({ change }) => change.key === 'key')
      assert.deepEqual([...b.node.state('a').get('key')!], [7])
    })

    await t.test('report the replies to a query until it is given up', async () => {
      const abort = new AbortController()
      const replies: ArrivedReply[] = []
      const asking = a.node.query({ ...QUERY, filters: [{ type: 'nodes', nodes: ['b'] }] }, (reply) => replies.push(reply), abort.signal)
      b.node.respond((await b.seen('query')).query.id, Uint8Array.of(9), false)
      await until(() => replies.length === 2)
      abort.abort()
      await asking
      assert.deepEqual(replies.map(({ type, from }) => `${type} ${from}`).toSorted(), ['ack b', 'response b'])
    })

    await t.test('take no event and no news from a packet that any user could have sent, and still answer its ping', async (t) => {
      const socket = createSocket('udp4')
      t.after(() => socket.close())
      const messages: PacketMessage[] = [
        {
          type: 'user',
          bytes: encodeSerfMessage({ type: 'user-event', time: 50, name: 'forged', payload: Uint8Array.of(1), canCoalesce: false }),
        },
        { type: 'dead', incarnation: 1000, node: 'a', from: 'a' },
        { type: 'ping', sequence: 7, node: 'b' },
      ]
      const packet = composePacket(messages.map(encodePacketMessage), BARE, false)
      for (const bytes of [packet, Buffer.concat([Buffer.alloc(17, 0xf5), packet])]) {
        socket.send(bytes, b.port, '127.0.0.1')
        await once(socket, 'message')
      }
      b.node.gossipStats()
      assert.doesNotMatch(JSON.stringify(b.events), /forged|"change":"(left|failed)"/)
    })

    await t.test('refuse orders that cannot be carried out', async () => {
      const huge = new Uint8Array(1_000_000)
      assert.throws(() => a.node.setState('key', huge), { code: 'bad-request' })
      assert.throws(() => a.node.respond(12_345, Uint8Array.of(1), false), { code: 'bad-request' })
      await assert.rejects(
        a.node.query({ ...QUERY, payload: huge }, () => undefined),
        { code: 'bad-request' },
      )
    })

    await t.test('tell each other of a leave', async () => {
      await a.node.leave(false)
      await b.seen('member', ({ event }) => event.change === 'left' && event.member.name === 'a')
    })
  })

  await t.test('one that did not leave for good remembers whom to join', async (t) => {
    const { rejoin } = await openNode(t, directory, 'a')
    assert.deepEqual(
      rejoin.map(({ name }) => name),
      ['b'],
    )
  })
})
