/** Connections between real sockets on loopback; the other side is either `Links` too, or bytes written by hand. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import test from 'node:test'
import { encodeFrame, FRAME_TYPES } from '../../../../core/swarm/frames.ts'
import { LinkMachine } from '../../../../core/swarm/links/link-machine.ts'
import { LinkWindow } from '../../../../core/swarm/links/link-window.ts'
import { isPolycastError, type PolycastError } from '../../../../system/errors.ts'
import { Payload, Slab, SLAB_BYTES } from '../buffers/slabs.ts'
import { ClusterTrust } from '../testing/cluster-trust.ts'
import { frame, hello, LinksNode, speakTo, until, WINDOW_BYTES } from '../testing/links-node.ts'
import { HELD_BYTES_PER_CONNECTION, type Link } from './link.ts'

const SWARM = 'ab'.repeat(32)

function encodedPing(): Buffer {
  return frame(FRAME_TYPES.ping, Buffer.alloc(8))
}

test('a link is closed on request only if nothing is on its way, and a dial waits for the outcome', async (t) => {
  const [a, b] = await Promise.all([LinksNode.open(t, 'a'), LinksNode.open(t, 'b')])
  const link = await a.links.dial(b.address, 'b')
  await until('both have the link', () => b.last !== undefined)
  const far = b.last!
  const calls: number[] = []
  a.onCall = (_link, frameType) => calls.push(frameType)
  let dialled: Promise<Link> | undefined
  const requestClose = (): Promise<boolean> =>
    a.links.requestClose(async (asked, frames) => {
      assert.equal(a.links.byName('b'), undefined)
      dialled = a.links.dial(b.address, 'b')
      b.links.serveClose(far, frames)
      await asked.pendingClose
    })

  far.sendCall(FRAME_TYPES.call, new Uint8Array(1))
  assert.equal(await requestClose(), false)
  assert.deepEqual([calls, (await dialled) === link, link.isClosed], [[FRAME_TYPES.call], true, false])
  await requestClose()
  assert.deepEqual([link.isClosed, (await dialled)!.isClosed], [true, false])
})

test('two nodes identify each other by name, and exchange messages about a content', async (t) => {
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  const link = await a.links.dial(b.address)
  assert.equal(link.name, 'b')
  assert.equal(await a.links.dial(b.address), link, 'one connection is enough')
  link.send(SWARM, { type: 'have', ranges: [0, 5] })
  await until('b hears it', () => b.messages.some(({ type }) => type === 'have'))
  assert.equal(b.links.byName('a')?.name, 'a')
  assert.equal(await b.links.dial(a.address), b.last, 'the way back is the same connection')
})

test('a message about a content after its `close` does not end the link', async (t) => {
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  const link = await a.links.dial(b.address)
  link.send(SWARM, { type: 'close', reason: 'enough' })
  link.send(SWARM, { type: 'have', ranges: [0, 5] })
  await until('b has read both', () => b.closed.length > 0 || b.messages.some(({ type }) => type === 'have'))
  assert.deepEqual(b.closed, [])
})

test('sending stops at a full window, and the owner is told once when acknowledgements make room', async (t) => {
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  const link = await a.links.dial(b.address)
  let sent = 0
  for (; link.hasRoom(); sent += 32 * 1024) link.sendData(SWARM, sent / 1024, 1, new Payload(Buffer.alloc(32 * 1024)))
  assert.ok(sent > 0 && sent <= WINDOW_BYTES + 32 * 1024, `${sent} bytes under way`)
  await until('all is acknowledged', () => b.receivedBytes === sent && link.hasRoom())
  assert.equal(a.room, 1)
})

test('the window of a slow link shrinks to one second of data, and that of a quick link does not', async (t) => {
  for (const [everyMs, most, least] of [
    [700, 56 * 1024, 24 * 1024],
    [20, WINDOW_BYTES, 128 * 1024],
  ] as const) {
    let time = 1000
    const node = await LinksNode.open(t, 'a', () => time)
    const socket = await speakTo(node, t, hello('b'))
    socket.resume()
    await until('the other side is known', () => node.last !== undefined)
    const link = node.last!
    let sent = 0
    let acked = 0
    const fill = (): void => {
      for (; link.hasRoom(); sent += 8 * 1024) link.sendData(SWARM, 0, 1, new Payload(Buffer.alloc(8 * 1024)))
    }
    const acknowledge = async (bytes: number): Promise<void> => {
      const body = Buffer.alloc(8)
      body.writeUInt32BE((acked += bytes))
      body.writeUInt32BE(time, 4)
      socket.write(frame(FRAME_TYPES.ack, body))
      await until('the acknowledgement came', () => link.heardAt === time)
    }
    fill()
    time += 5
    await acknowledge(8 * 1024)
    let underWay = 0
    for (let i = 0; i < 60; i++) {
      time += everyMs
      if (acked < sent) await acknowledge(Math.min(24 * 1024, sent - acked))
      fill()
      // By now the window has settled, and only oscillates around its final size.
      if (i >= 20) underWay += (sent - acked) / 40
    }
    for (const bytes of [Math.round(underWay), sent - acked]) {
      assert.ok(bytes <= most && bytes >= least, `${bytes} bytes under way, acknowledged every ${everyMs} ms`)
    }
  }
})

test('a peer that slows down in the middle of a frame still counts as alive', async (t) => {
  let time = 1000
  const node = await LinksNode.open(t, 'a', () => time)
  const socket = await speakTo(node, t, hello('b'), encodeFrame(1, { type: 'open', swarmId: Buffer.from(SWARM, 'hex') }))
  await until('the other side is known', () => node.last !== undefined)
  const link = node.last!
  const data = frame(FRAME_TYPES.data, Buffer.alloc(100_008, 1), 1)
  const send = async (from: number, to: number): Promise<void> => {
    const { receivedBytes } = link
    socket.write(data.subarray(from, to))
    await until('it was read', () => link.receivedBytes === receivedBytes + to - from)
  }
  await send(0, 30_000)
  time += 10
  await send(30_000, 60_000)
  time += 10
  const { receivedBytes } = link
  // The rest of the frame is awaited whole, because data has come quickly so far.
  socket.write(data.subarray(60_000, 60_010))
  link.onSilence()
  await until('what came was read', () => link.receivedBytes === receivedBytes + 10)
  await send(60_010, data.length)
  assert.equal(node.receivedBytes, 100_000)
})

test('reading from a link resumes when the last of several holds is released', async (t) => {
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  const link = await a.links.dial(b.address)
  const [first, second] = [link.hold(), link.hold()]
  link.rest(5)
  await new Promise((resolve) => setTimeout(resolve, 20))
  assert.equal(link.socket.isPaused(), true, 'a rest that is over does not end what others hold')
  first()
  assert.equal(link.socket.isPaused(), true)
  second()
  assert.equal(link.socket.isPaused(), false)
})

test('a link tells until when a hold or the download limit has left its bytes unread', async (t) => {
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  const link = await a.links.dial(b.address)
  link.rest(5)
  link.restForLimit(0)
  assert.equal(link.unreadUntil, -Infinity)
  const release = link.hold()
  assert.equal(link.unreadUntil, Infinity)
  release()
  const releasedAt = link.unreadUntil
  assert.ok(Number.isFinite(releasedAt))
  link.restForLimit(60_000)
  assert.ok(link.unreadUntil >= releasedAt + 60_000)
})

test('a peer that does not read is dropped, and its unread bytes are bounded', async (t) => {
  const server = createServer((socket) => {
    socket.on('error', () => undefined)
    socket.pause()
    socket.write(hello('deaf'))
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.after(() => server.close())
  const a = await LinksNode.open(t, 'a')
  const link = await a.links.dial(`127.0.0.1:${(server.address() as AddressInfo).port}`)
  const ranges = Array.from({ length: 1024 }, (_, k) => (k % 2 === 0 ? k : 1))
  for (let i = 0; i < 100_000 && !link.isClosed; i++) link.send(SWARM, { type: 'have', ranges })
  assert.deepEqual(a.closed, ['it does not read from the connection'])
})

test('late bytes on a dropped connection do not touch the buffer of another', async (t) => {
  const flood = Buffer.alloc(64 * 1024, encodedPing())
  const sockets: Socket[] = []
  const server = createServer((socket) => {
    sockets.push(socket)
    socket.on('error', () => undefined)
    socket.pause()
    socket.write(hello('talker'))
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.after(() => server.close())
  const a = await LinksNode.open(t, 'a')
  const link = await a.links.dial(`127.0.0.1:${(server.address() as AddressInfo).port}`)
  // So much is queued that the last frames wait too. The socket keeps reading until they are sent.
  for (let sent = 0; sent < 32 * 1024 * 1024; sent += SLAB_BYTES) link.sendData(SWARM, sent, 1, new Payload(Buffer.alloc(SLAB_BYTES)))
  void link.answers()
  assert.equal(link.isClosed, false, 'data that waits is bounded by the window, and no reason to end it')
  link.close('the test has enough of it')
  const mine = Array.from({ length: 40 }, () => Slab.take(SLAB_BYTES))
  for (const slab of mine) slab.buffer.fill(7)
  for (let round = 0; round < 20; round++) {
    sockets[0]!.write(flood)
    await new Promise((resolve) => setTimeout(resolve, 2))
  }
  assert.ok(mine.every((slab) => slab.buffer.every((byte) => byte === 7)))
})

test('data that is read from the disk for a link counts as under way', async (t) => {
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  const link = await a.links.dial(b.address)
  const unreserve = link.reserve(WINDOW_BYTES)
  assert.equal(link.hasRoom(), false)
  unreserve()
  assert.ok(link.hasRoom())
})

test('even with a huge window, a socket queues limited data, and has room again once the kernel takes it', async (t) => {
  t.mock.method(LinkWindow.prototype, 'hasRoom', () => true)
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  const link = await a.links.dial(b.address)
  const run = Buffer.alloc(HELD_BYTES_PER_CONNECTION / 16)
  let runs = 0
  for (; runs < 64 && link.hasRoom(); runs++) link.sendData(SWARM, runs, 1, new Payload(run))
  assert.equal(runs, 16)
  await until('room is told', () => a.room > 0)
  assert.ok(link.hasRoom())
})

for (const kind of ['plain', 'encrypted']) {
  test(`under a low download limit, the ${kind} link reads little at a time and gives signs of life`, async (t) => {
    const trust = kind === 'plain' ? undefined : new ClusterTrust()
    let time = 1000
    const open = (name: string): Promise<LinksNode> => LinksNode.open(t, name, () => time, 60_000, name, trust?.material(name))
    const [a, b] = [await open('a'), await open('b')]
    const link = await a.links.dial(b.address, 'b')
    await until('both ends are greeted', () => b.last !== undefined)
    const pings = t.mock.method(LinkMachine.prototype, 'ping')
    b.downloadLimit.set(32_768)
    link.sendData(SWARM, 0, 1, new Payload(Buffer.alloc(2_000_000)))
    await until('it has read', () => b.last!.receivedBytes > 10_000)
    assert.ok(b.last!.receivedBytes < 150_000, `${b.last!.receivedBytes} bytes at once`)
    time += 2000
    await until('it has read again', () => b.last!.heardAt === time)
    assert.ok(pings.mock.calls.some((call) => (call.this as LinkMachine).heardAt === time))
  })
}

test('a connection without a complete hello is closed, even if it keeps sending parts of one', async (t) => {
  let time = 1000
  const node = await LinksNode.open(t, 'n', () => time)
  const socket = await speakTo(node, t)
  let isEnded = false
  socket.resume().once('close', () => (isEnded = true))
  const said = hello('x')
  for (let second = 1; second <= 15; second++) {
    socket.write(said.subarray(second - 1, second))
    time += 1000
    await new Promise((resolve) => setTimeout(resolve, 2))
  }
  assert.equal(node.links.count, 1, 'a full link is given its time')
  await until('it is closed', () => {
    // The clock advances about as fast as real time, so that the node does not conclude that it was suspended.
    time += 2
    return isEnded
  })
  assert.equal(node.links.count, 0)
})

test('when a router has forgotten an idle link, a new content does not wait for the long timeout of idle links', async (t) => {
  let time = 1000
  const node = await LinksNode.open(t, 'n', () => time)
  const socket = (await speakTo(node, t, hello('x'))).resume()
  await until('it is greeted', () => node.last !== undefined)
  const link = node.last!
  // Each write is a sign of life, and the last one comes when the link has long been unused.
  time += 9000
  socket.write(encodedPing())
  await until('the ping has come', () => link.heardAt === time)
  link.send(SWARM, { type: 'have', ranges: [0, 5] })
  time += 8500
  // The node skips the first check after this jump of its clock, and makes the next one a second later.
  await until('it is closed', () => (time += 2) > 0 && link.isClosed)
  assert.match(node.closed.join(), /^nothing was heard for 1?\d s$/)
})

test('when a dial connects but gets no hello, its error says that the port is open, unlike a refused dial', async (t) => {
  const mute = createServer((socket) => socket.on('error', () => undefined).resume())
  mute.listen(0, '127.0.0.1')
  await once(mute, 'listening')
  const address = `127.0.0.1:${(mute.address() as AddressInfo).port}`
  const { links } = await LinksNode.open(t, 'a', () => 1000, 40)
  const port = (): Promise<unknown> => links.dial(address).catch((error: PolycastError) => error.params['port'])
  // On a busy machine a dial may time out before it is connected.
  let found = await port()
  for (let tries = 1; tries < 100 && found !== 'open'; tries++) found = await port()
  assert.equal(found, 'open')
  await once(mute.close(), 'close')
  assert.equal(await port(), undefined)
})

test('each dial that times out lengthens the timeout of the next, until a dial is answered', async (t) => {
  const mute = createServer(() => undefined)
  mute.listen(0, '127.0.0.1')
  await once(mute, 'listening')
  t.after(() => mute.close())
  const [a, b] = [await LinksNode.open(t, 'a', () => 1000, 40), await LinksNode.open(t, 'b')]
  const limits: string[] = []
  const dial = async (): Promise<void> => {
    const address = `127.0.0.1:${(mute.address() as AddressInfo).port}`
    const error: unknown = await a.links.dial(address).catch((reason: unknown) => reason)
    limits.push(/within (\d+ ms)/.exec(String(error))?.[1] ?? 'no limit')
  }
  for (let tries = 0; tries < 4; tries++) await dial()
  assert.deepEqual(limits, ['40 ms', '60 ms', '90 ms', '120 ms'])
  // On a busy machine this dial may time out too, so it is repeated. By the node's clock, the successful dial takes no time.
  while ((await a.links.dial(b.address).catch(() => undefined)) === undefined);
  await dial()
  assert.equal(limits.at(-1), '40 ms', 'the way is free again')
})

test('when a frame arrives slowly, its rest is read in one go, but a fast frame is read without waiting', async (t) => {
  for (const [stepMs, parts] of [
    [0, 2], // the next one would be read with the rest
    [100, 3],
  ] as const) {
    let time = 1000
    const node = await LinksNode.open(t, 'n', () => time)
    const data = frame(FRAME_TYPES.data, Buffer.alloc(8 + 64 * 1024), 3)
    data.writeUInt32BE(1, 12)
    const socket = await speakTo(node, t, hello('x'), open)
    await until('it is known', () => node.last !== undefined)
    const link = node.last!
    for (let part = 0; part < parts; part++) {
      time += stepMs
      const before = link.receivedBytes
      socket.write(data.subarray(part * 8192, (part + 1) * 8192))
      await until('it is read', () => link.receivedBytes >= before + 8192)
    }
    assert.equal(link.socket.isPaused(), stepMs > 0, `8 KiB every ${stepMs} ms`)
    socket.write(data.subarray(parts * 8192))
    await until('it is there', () => node.receivedBytes === 64 * 1024)
  }
})

test('a hello with extra bytes at its end is accepted, because later versions may add fields', async (t) => {
  const node = await LinksNode.open(t, 'n')
  const body = Buffer.concat([hello('later').subarray(8), Buffer.from([0, 0xff, 0xff])]) // no lane; something else
  const socket = await speakTo(node, t, frame(FRAME_TYPES.hello, body), open)
  await until('it is known', () => node.last?.name === 'later')
  socket.write(encodeFrame(3, { type: 'have', ranges: [0, 1] }))
  await until('it is heard', () => node.messages.length > 0)
})

const open = encodeFrame(3, { type: 'open', swarmId: Buffer.from(SWARM, 'hex') })
const cases: [what: string, bytes: Uint8Array[], reason: RegExp][] = [
  ['something before its hello', [frame(FRAME_TYPES.ping, Buffer.alloc(8))], /before hello/],
  ['another version', [hello('x', 99)], /speaks version 99/],
  ['half a hello', [frame(FRAME_TYPES.hello, Buffer.from([1, 200]))], /hello that is not understood/],
  ['hello twice', [hello('x'), hello('x')], /said hello twice/],
  ['a channel that it did not open', [hello('x'), encodeFrame(7, { type: 'have', ranges: [0, 1] })], /had not opened/],
  ['a length beyond its type', [hello('x'), Buffer.from([0xff, 0xff, 0xff, 0xff, FRAME_TYPES.have, 0, 0, 0])], /at most/],
  ['a frame of no known type', [hello('x'), frame(99, Buffer.alloc(0))], /frame of unknown type 99/],
  ['a frame of type 0', [hello('x'), frame(0, Buffer.alloc(0))], /frame of unknown type 0/],
  ['nonsense about a content', [hello('x'), open, frame(FRAME_TYPES.have, Buffer.from([9, 0xff]), 3)], /it sent /],
  [
    'an acknowledgement of what it was never sent',
    [hello('x'), frame(FRAME_TYPES.ack, Buffer.from([0, 0, 9, 9, 0, 0, 0, 0]))],
    /more than it was sent/,
  ],
  ['an acknowledgement without a number', [hello('x'), frame(FRAME_TYPES.ack, Buffer.from([1]))], /acknowledgement that is not understood/],
]
for (const [what, bytes, reason] of cases) {
  test(`a peer that sends ${what} is disconnected and told why`, async (t) => {
    const node = await LinksNode.open(t, 'n')
    const socket = await speakTo(node, t, ...bytes)
    const answer: Buffer[] = []
    socket.on('data', (piece: Buffer) => answer.push(piece))
    await once(socket, 'close')
    assert.match(Buffer.concat(answer).toString('latin1'), reason)
    assert.equal(node.links.count, 0)
    // A peer that never gave its name is not reported to the rest of the node.
    for (const told of node.closed) assert.match(told, reason)
  })
}

test('when a dial is refused or is dropped before the hello, the error names the address', async (t) => {
  const a = await LinksNode.open(t, 'a')
  const named = (error: unknown): boolean => isPolycastError(error, 'member-unreachable') && error.message.includes('127.0.0.1:')
  await assert.rejects(a.links.dial('127.0.0.1:1'), named)
  await assert.rejects(a.links.dial('nonsense:port'), (error) => isPolycastError(error, 'member-unreachable'))
  const rude = createServer((socket) => socket.destroy())
  rude.listen(0, '127.0.0.1')
  await once(rude, 'listening')
  t.after(() => rude.close())
  await assert.rejects(a.links.dial(`127.0.0.1:${(rude.address() as AddressInfo).port}`), named)
  assert.equal(a.links.count, 0)
})

test('a port is tested with a new connection, which is kept only if there was no link before', async (t) => {
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  assert.equal((await a.links.tryPort(b.address, 'b', 2000)).result, 'answered')
  assert.equal(a.links.count, 1, 'the other side may use it by now')
  const link = a.links.byName('b')
  for (let i = 0; i < 3; i++) assert.equal((await a.links.tryPort(b.address, 'b', 2000)).result, 'answered')
  await until('the others are gone', () => a.links.count === 1 && b.links.count === 1)
  assert.equal(await a.links.dial(b.address, 'b'), link)
})

test('when the test of a port fails, the result says why', async (t) => {
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  const other = await a.links.tryPort(b.address, 'c', 2000)
  assert.equal(other.result, 'closed')
  assert.match(other.reason, /this is b, not c|b answers there, not c/)
  const mute = createServer((socket) => socket.on('error', () => undefined).resume())
  mute.listen(0, '127.0.0.1')
  await once(mute, 'listening')
  const address = `127.0.0.1:${(mute.address() as AddressInfo).port}`
  const greeted = new Promise((resolve) => mute.once('connection', (socket) => socket.once('data', resolve)))
  const tried = a.links.tryPort(address, 'b', 50)
  await greeted
  a.timeouts.advance(50)
  assert.deepEqual(await tried, { result: 'closed', reason: 'no answer within 50 ms' })
  mute.close()
  a.links.close()
  await once(mute, 'close')
  assert.equal((await b.links.tryPort(address, 'c', 2000)).result, 'refused')
})
