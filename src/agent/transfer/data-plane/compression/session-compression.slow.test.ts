/** Compressed runs between data nodes in the test's own thread. A limit on the rate makes a link on loopback slow. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { until } from '../../../../system/testing/test-time.ts'
import type { Ticket } from '../data-plane.ts'
import { loopbackSettings } from '../testing/plane-settings.ts'
import { fetch, openNode, type TestNode } from '../testing/thread-node.ts'
import { CodecTime, Compressor } from './compressor.ts'
import { sampleRows } from './testing/sample-rows.ts'

const BYTES = 3_000_000
const ROWS = sampleRows(1, BYTES)
const LIMITED = { uploadRateBytesPerSec: 20_000_000 }

/** Publishes the bytes, and mocks the codec's time budget so that it never runs out on a busy machine. */
async function publish(t: TestContext, { node, directory }: TestNode, bytes: Uint8Array): Promise<Ticket & { contentId: string }> {
  t.mock.getter(CodecTime.prototype, 'creditMs', () => 100)
  const path = join(directory, `source-${bytes.length}`)
  await writeFile(path, bytes)
  let ticket: Ticket | undefined
  const sealed = await node.publishing.publish({ path }, {}, (begun) => (ticket = begun.ticket))
  return { ...ticket!, contentId: sealed!.contentId }
}

async function assertHas({ node, directory }: TestNode, contentId: string, bytes: Buffer): Promise<void> {
  await node.contents.output(contentId, join(directory, contentId), {})
  assert.ok(bytes.equals(await readFile(join(directory, contentId))))
}

const compressedAt = ({ node }: TestNode): number => node.stats()['compression.inputBytes']

test('the origin compresses each run once, and relays pass it on as it came', async (t) => {
  const [origin, ...receivers] = await Promise.all(['origin', 'a', 'b', 'c', 'd'].map((name) => openNode(t, name, LIMITED)))
  const ticket = await publish(t, origin!, ROWS)
  const results = await Promise.all(receivers.map((receiver) => fetch(receiver, ticket)))
  for (const { receivedBytes, savedBytes } of results) assert.ok(receivedBytes === BYTES && savedBytes > BYTES / 2, `${savedBytes} saved`)
  for (const receiver of receivers) await assertHas(receiver, ticket.contentId, ROWS)
  // A relay compresses a run again if a peer requests it in different parts than it arrived in.
  const relayed = receivers.reduce((sum, { node }) => sum + node.stats()['swarm.sentBytes'], 0)
  assert.ok(receivers.reduce((sum, receiver) => sum + compressedAt(receiver), 0) <= relayed / 2)
  assert.ok(compressedAt(origin!) < 1.5 * BYTES)
})

test('rates count the bytes on the wire', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin', LIMITED), openNode(t, 'receiver')])
  const { savedBytes } = await fetch(receiver, await publish(t, origin, ROWS))
  const stats = origin.node.stats()
  assert.ok(savedBytes > BYTES / 2 && stats['swarm.sentBytes'] >= BYTES)
  assert.equal(origin.node.sessions.pump.sentBytes, stats['swarm.sentBytes'] - stats['compression.savedBytes'])
})

test('when the receiver has a download limit, even a fast sender compresses', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver', { downloadRateBytesPerSec: 20_000_000 })])
  assert.ok((await fetch(receiver, await publish(t, origin, ROWS))).savedBytes > BYTES / 2)
})

test('a peer hears of a download limit that is set during a transfer', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin'), openNode(t, 'receiver')])
  const ticket = await publish(t, origin, ROWS)
  const session = origin.node.sessions.get(ticket.swarmId)!
  t.mock.method(session, 'sendNext', () => 0)
  const heard = t.mock.method(session.compression, 'heard')
  const wish = (): unknown => heard.mock.calls.at(-1)?.arguments[1]
  const over = new AbortController()
  const fetched = assert.rejects(fetch(receiver, ticket, over.signal))
  await until(() => wish() === 'auto' && session.peer.neighbours.has('receiver'))
  await receiver.node.setLimits({ ...loopbackSettings(receiver.directory, 'receiver'), downloadRateBytesPerSec: 1_000_000 })
  await until(() => wish() === 'always')
  over.abort()
  await fetched
})

test('a changed version sends only its new chunks, compressed', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin', LIMITED), openNode(t, 'receiver')])
  await fetch(receiver, await publish(t, origin, ROWS))
  const changed = Buffer.concat([ROWS, sampleRows(2, 500_000)])
  const { contentId, receivedBytes, savedBytes } = await fetch(receiver, await publish(t, origin, changed))
  assert.ok(receivedBytes < 700_000 && savedBytes > receivedBytes / 2, `${savedBytes} of ${receivedBytes}`)
  await assertHas(receiver, contentId, changed)
})

test('random bytes never reach the codec', async (t) => {
  const [origin, receiver] = await Promise.all([openNode(t, 'origin', LIMITED), openNode(t, 'receiver')])
  const { savedBytes } = await fetch(receiver, await publish(t, origin, randomBytes(BYTES)))
  assert.deepEqual([savedBytes, compressedAt(origin)], [0, 0])
})

for (const off of ['sender', 'receiver', 'order'])
  test(`nothing is compressed if the ${off} has turned that off`, async (t) => {
    const origin = await openNode(t, 'origin', { ...LIMITED, isCompressing: off !== 'sender' })
    const receiver = await openNode(t, 'receiver', { isCompressing: off !== 'receiver' })
    const ticket = await publish(t, origin, ROWS)
    void receiver.node.sessions.deliver(ticket.swarmId, 0, t.signal, off === 'order')
    assert.deepEqual([(await fetch(receiver, ticket)).savedBytes, compressedAt(origin)], [0, 0])
  })

const FAULTS: Record<string, (compressed: Uint8Array, again: (bytes: Uint8Array) => Uint8Array) => Uint8Array> = {
  'is cut short': (compressed) => compressed.subarray(0, -1),
  'holds fewer bytes': (_compressed, again) => again(ROWS.subarray(0, 5000)),
  'has a byte behind its frame': (compressed) => Buffer.concat([compressed, Buffer.alloc(1)]),
}
for (const [fault, spoil] of Object.entries(FAULTS))
  test(`a peer whose compressed run ${fault} is dropped for wrong bytes`, async (t) => {
    const [origin, receiver] = await Promise.all([openNode(t, 'origin', LIMITED), openNode(t, 'receiver')])
    const honest = new Compressor()
    const again = (bytes: Uint8Array): Uint8Array => honest.compress(bytes)!
    const ticket = await publish(t, origin, ROWS)
    t.mock.method(origin.node.sessions.get(ticket.swarmId)!.compression.compressor, 'compress', (bytes: Uint8Array) =>
      spoil(again(bytes), again),
    )
    const over = new AbortController()
    const fetched = assert.rejects(fetch(receiver, ticket, over.signal))
    await until(() => receiver.logged.some((line) => line.includes('peer origin was dropped')))
    const stats = receiver.node.stats()
    assert.deepEqual([stats['swarm.badBytes'] > 0, stats['swarm.receivedBytes']], [true, 0])
    over.abort()
    await fetched
  })
