/** Sockets that send and read many datagrams per system call, on the kernel's loopback interface. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { openGroupSocket, type GroupSocket } from '#src/agent/transfer/multicast/sockets/group-socket.js'
import { listInterfaces } from '#src/system/network/interfaces.js'
import { systemCalls } from '#src/system/sockets/system-calls.js'
import { freePort, until } from '../testing/cluster.ts'

const LOOPBACK = listInterfaces().find(({ isLoopback, family }) => isLoopback && family === 4)!
const BYTES = 1400
const COUNT = 600
/** How much two clocks of one machine may disagree on a few hundredths of a second. */
const CLOCK_MS = 1
const skip = process.platform === 'linux' && (process.arch === 'x64' || process.arch === 'arm64') ? false : 'only Linux has these calls'

/** Each tells its number; most have the usual size, some are shorter. */
function datagram(number: number): Buffer {
  const bytes = Buffer.alloc(number % 7 === 6 ? 40 + (number % 300) : BYTES, number % 251)
  bytes.writeUInt32BE(number)
  return bytes
}

interface Heard {
  readonly group: GroupSocket
  readonly numbers: number[]
  wrong: number
}

async function pair(t: TestContext, isBulk: boolean): Promise<{ readonly sender: GroupSocket; readonly heard: Heard }> {
  const port = await freePort()
  const number = 1 + Math.floor(Math.random() * 60_000)
  const place = { interface: LOOPBACK, group: `239.201.${number >> 8}.${number & 0xff}`, port }
  const numbers: number[] = []
  const take = (bytes: Buffer): void => {
    const one = bytes.readUInt32BE(0)
    if (!bytes.equals(datagram(one))) heard.wrong++
    numbers.push(one)
  }
  const onDatagrams = (bytes: Uint8Array, size: number): void => {
    for (let at = 0; at < bytes.length; at += size) take(Buffer.from(bytes.subarray(at, at + size)))
  }
  const group = await openGroupSocket({ ...place, onPacket: take, ...(isBulk ? { bulk: { onDatagrams } } : {}) })
  const heard: Heard = { group, numbers, wrong: 0 }
  const sender = await openGroupSocket({ ...place, sendOnly: true, onPacket: () => undefined, bulk: { sendBytes: BYTES } })
  t.after(() => {
    group.close()
    sender.close()
  })
  return { sender, heard }
}

/** Sends datagrams by the dozen, each time when those before are there. */
async function send({ socket }: GroupSocket, from: number, count: number, { numbers }: Heard, read?: () => void): Promise<void> {
  for (let at = from; at < from + count; at += 24) {
    for (let number = at; number < Math.min(at + 24, from + count); number++) {
      assert.ok(socket.hasRoom)
      socket.queue(datagram(number))
    }
    assert.ok(socket.flush())
    const wanted = Math.min(at + 24, from + count)
    await until(`${wanted} have come`, async () => {
      read?.()
      return numbers.length >= wanted
    })
  }
}

const inOrder = Array.from({ length: COUNT }, (_, number) => number)

test('the calls are there, and do not depend on anything that has to be built', { skip }, () => {
  assert.ok(systemCalls() !== undefined)
})

test('datagrams that go by bundles come as they are to whoever reads one by one', { skip }, async (t) => {
  const { sender, heard } = await pair(t, false)
  assert.equal(heard.group.socket.beginReading(), false)
  await send(sender, 0, COUNT, heard)
  assert.deepEqual(heard.numbers, inOrder)
  assert.equal(heard.wrong, 0)
  assert.deepEqual([sender.socket.counters.sentPackets, sender.socket.counters.sendErrors], [COUNT, 0])
})

test('reading in batches gives the same datagrams, and single reads work again afterwards', { skip }, async (t) => {
  const { sender, heard } = await pair(t, true)
  const { socket } = heard.group
  await send(sender, 0, 24, heard)
  assert.equal(socket.beginReading(), true)
  await send(sender, 24, COUNT - 48, heard, () => socket.read())
  // Datagrams that are waiting when the reading ends are read too.
  for (let number = COUNT - 24; number < COUNT - 12; number++) sender.socket.queue(datagram(number))
  sender.socket.flush()
  socket.endReading()
  await send(sender, COUNT - 12, 12, heard)
  assert.deepEqual(heard.numbers, inOrder)
  assert.equal(heard.wrong, 0)
  assert.equal(socket.counters.receivedPackets, COUNT)
})

test('a late reader gets the arrival time of each datagram', { skip }, async (t) => {
  const port = await freePort()
  const place = { interface: LOOPBACK, group: '239.201.250.1', port }
  const arrivals: number[] = []
  const bulk = { onDatagrams: (_bytes: Uint8Array, _size: number, arrivedAt: number) => void arrivals.push(arrivedAt) }
  const group = await openGroupSocket({ ...place, onPacket: () => undefined, bulk })
  const { socket } = group
  const sender = await openGroupSocket({ ...place, sendOnly: true, onPacket: () => undefined, bulk: { sendBytes: BYTES } })
  t.after(() => {
    group.close()
    sender.close()
  })
  assert.ok(socket.beginReading())
  const sent: [from: number, to: number][] = []
  for (let number = 0; number < 4; number++) {
    const from = performance.now()
    sender.socket.queue(datagram(number))
    assert.ok(sender.socket.flush())
    sent.push([from, performance.now()])
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
  assert.equal(socket.read(), 4)
  const readAt = performance.now()
  // On this interface a datagram has arrived when its send call returns. The gaps between arrivals do not depend on when they were read.
  const isRight = arrivals.map((at, number) => {
    // Linux turns time stamps on a moment after a socket asks for them, so the first datagram may have the time of the reading.
    if (number < 2) return at >= sent[0]![0] && at <= readAt
    const apartMs = at - arrivals[number - 1]!
    const [[from, to], [nextFrom, nextTo]] = [sent[number - 1]!, sent[number]!]
    return apartMs > nextFrom - to - CLOCK_MS && apartMs < nextTo - from + CLOCK_MS
  })
  assert.deepEqual(isRight, [true, true, true, true], `came at ${arrivals.join()}, sent at ${sent.join(' ')}`)
})

test('datagrams sent before reading ends, or unread at a close, do no harm', { skip }, async (t) => {
  const { sender, heard } = await pair(t, true)
  const { socket } = heard.group
  assert.ok(socket.beginReading())
  sender.socket.queue(datagram(0))
  sender.close()
  await until('what was queued when it closed has come', async () => socket.read() > 0)
  heard.group.close()
  assert.equal(socket.read(), 0)
  assert.equal(socket.beginReading(), false)
  socket.endReading()
  sender.socket.queue(datagram(1))
  assert.deepEqual(heard.numbers, [0])
})
