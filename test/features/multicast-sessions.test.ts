/** Whole sessions on loopback, received in the caller's thread and in the thread for sessions. */
import assert from 'node:assert/strict'
import { randomBytes, randomInt } from 'node:crypto'
import { test } from 'node:test'
import { NodeSessions, type SenderHandle } from '#src/agent/transfer/multicast/session/session-client.js'
import type { ReceiverSettings, SenderEvent, SessionPlace } from '#src/agent/transfer/multicast/session/session-protocol.js'
import { listInterfaces } from '#src/system/network/interfaces.js'
import { freePort } from '../testing/cluster.ts'

const LOOPBACK = listInterfaces().find(({ isLoopback, family }) => isLoopback && family === 4)!
const BLOCKS = 24
const skip = process.platform !== 'linux'

/** Resolves with copies of a session's blocks, by their numbers. */
function receive(sessions: NodeSessions, settings: ReceiverSettings): Promise<Buffer[]> {
  const blocks: Buffer[] = []
  return new Promise((resolve, reject) => {
    sessions.receive(settings, {
      event: (event) => {
        if (event.type === 'received') for (const { block, payload } of event.blocks) blocks[block] = Buffer.from(payload)
        if (event.type === 'ended') resolve(blocks)
      },
      failed: reject,
    })
  })
}

/** Sends a session to a small and a large receiver. Once both have joined, it waits for `allJoined` before the first block. */
async function assertDelivers(
  sessions: NodeSessions,
  port: number,
  key?: Uint8Array,
  allJoined = async (): Promise<void> => {},
): Promise<void> {
  const parameters = { sessionId: randomBytes(8).toString('hex'), datagramBytes: 1472, blockSymbols: 200 }
  const group = `232.1.${randomInt(256)}.${randomInt(256)}`
  const place: SessionPlace = { parameters, salt: randomBytes(16), key, group, port, ttl: 1 }
  const sizes = { small: 1, large: 2 ** 30 }
  const sent: Buffer[] = []
  const joined = new Set<string>()
  let wanted = 0
  let sender: SenderHandle | undefined
  let maySend = false
  const fill = (): void => {
    for (; maySend && wanted > 0 && sent.length < BLOCKS; wanted--) {
      sent.push(randomBytes(open.maxPayloadBytes))
      sender!.block(Uint8Array.from(sent.at(-1)!))
      if (sent.length === BLOCKS) sender!.end()
    }
  }
  // A receiver gets only the blocks that begin after its join.
  const begin = async (): Promise<void> => {
    await allJoined()
    maySend = true
    fill()
  }
  const open = await new Promise<SenderEvent & { type: 'open' }>((resolve, reject) => {
    const event = (one: SenderEvent): void => {
      if (one.type === 'open') resolve(one)
      if (one.type === 'joined' && joined.add(one.name).size === 2) void begin()
      if (one.type === 'want-blocks') wanted += one.count
      fill()
    }
    const settings = { ...place, interface: LOOPBACK.name, family: 4, mode: 'fixed', rateBytesPerSec: 10_000_000 } as const
    sender = sessions.send(settings, { event, failed: reject })
  })
  assert.equal(open.controlPort, port)
  sender!.invited(Object.keys(sizes))
  const from = { ...place, sender: open.address, controlPort: open.controlPort, app: new Uint8Array(0), invited: 2 }
  const received = await Promise.all(
    Object.entries(sizes).map(([name, bytes]) => receive(sessions, { ...from, name, content: { bytes, isLive: false } })),
  )
  for (const blocks of received) assert.equal(sent.filter((payload, block) => blocks[block]?.equals(payload)).length, BLOCKS)
}

for (const key of [undefined, randomBytes(32)]) {
  test(`a small and a large content get the same blocks, ${key === undefined ? 'without' : 'with'} a key`, { skip }, async (t) => {
    const sessions = new NodeSessions()
    t.after(() => sessions.close())
    await assertDelivers(sessions, await freePort(), key)
  })
}

test('when three nodes of a machine send two sessions each, all get their feedback at the one port', { skip }, async (t) => {
  const nodes = [new NodeSessions(), new NodeSessions(), new NodeSessions()]
  t.after(() => Promise.all(nodes.map((node) => node.close())))
  const port = await freePort()
  const waiting: (() => void)[] = []
  const allJoined = (): Promise<void> =>
    new Promise((resolve) => {
      if (waiting.push(resolve) === 2 * nodes.length) for (const goOn of waiting) goOn()
    })
  await Promise.all([...nodes, ...nodes].map((node) => assertDelivers(node, port, undefined, allJoined)))
})
