/** Links of secured nodes, over real sockets on loopback: the peers that are accepted or refused, and the reasons that they are told. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'
import { pipeline } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type TestContext } from 'node:test'
import { connect as connectSealed, TLSSocket } from 'node:tls'
import { isPolycastError } from '../../../../system/errors.ts'
import type { TrustMaterial } from '../../../credentials/certificates/material.ts'
import { PeerCheck } from '../../../credentials/certificates/peer-check.ts'
import { Payload } from '../buffers/slabs.ts'
import { ClusterTrust } from '../testing/cluster-trust.ts'
import { hello, LinksNode, speakTo, until } from '../testing/links-node.ts'
import { sealRun } from './sealed-runs.ts'
import { canLeaveTls } from './tls-exit.ts'

const skip = canLeaveTls() ? false : 'NOT RUN: koffi cannot call the OpenSSL of this Node'
const SWARM = 'ab'.repeat(32)
const DAY_MS = 86_400_000
const cluster = new ClusterTrust()

function open(t: TestContext, name: string, trust: TrustMaterial = cluster.material(name)): Promise<LinksNode> {
  return LinksNode.open(t, name, undefined, undefined, undefined, trust)
}

function unreachable(reason: RegExp): (error: unknown) => boolean {
  return (error) => {
    assert.ok(isPolycastError(error, 'member-unreachable'))
    assert.match(error.message, reason)
    return true
  }
}

/** Makes a node dial as older agents do, which do not offer to leave TLS. */
function keepInTls({ links: { seal } }: LinksNode): void {
  const dial = seal!.dial.bind(seal)
  seal!.dial = (target, name) => dial(target, name)
}

/** Changes the bytes of one connection on their way to a node. It returns undefined to cut the connection. */
type Filter = (bytes: Buffer) => Buffer | undefined

/** Copies all that goes to a node, and back. */
async function tapOn(t: TestContext, node: LinksNode, newFilter = (): Filter => (bytes) => bytes) {
  const seen: Buffer[] = []
  let connections = 0
  const tap = createServer((from) => {
    const to = connect({ host: '127.0.0.1', port: Number(node.address.split(':')[1]) })
    const filter = newFilter()
    connections++
    for (const one of [from, to]) one.on('data', (bytes: Buffer) => seen.push(bytes)).on('error', () => undefined)
    to.pipe(from)
    from
      .on('close', () => to.end())
      .on('data', (bytes: Buffer) => {
        const passed = filter(bytes)
        if (passed === undefined) from.destroy()
        else to.write(passed)
      })
  })
  tap.listen(0, '127.0.0.1')
  await once(tap, 'listening')
  t.after(() => tap.close())
  const address = `127.0.0.1:${(tap.address() as AddressInfo).port}`
  return { address, seen: () => Buffer.concat(seen).toString('latin1'), connections: () => connections }
}

/** A firewall that lets only TLS records through (RFC 8446 §5.1). */
function onlyTlsRecords(): Filter {
  let rest = Buffer.alloc(0)
  return (bytes) => {
    rest = Buffer.concat([rest, bytes])
    while (rest.length >= 5 && rest[1] === 3 && rest.length >= 5 + rest.readUInt16BE(3)) rest = rest.subarray(5 + rest.readUInt16BE(3))
    return rest.length > 0 && (rest[0]! < 20 || rest[0]! > 23) ? undefined : bytes
  }
}

for (const isInTls of [true, false]) {
  const [mode, options] = isInTls ? ['in TLS', {}] : ['after leaving TLS', { skip }]

  test(`${mode}, messages between members arrive intact, and cannot be read on the way`, options, async (t) => {
    const [a, b] = [await open(t, 'member-a'), await open(t, 'member-b')]
    if (isInTls) keepInTls(a)
    const tap = await tapOn(t, b)
    const link = await a.links.dial(tap.address, 'member-b')
    assert.deepEqual([link.peer?.identity.name, link.peer?.identity.role], ['member-b', 'node'])
    assert.equal(link.socket instanceof TLSSocket, isInTls)
    const secret = Buffer.alloc(70_000, 'what nobody else may read ')
    let sent = 0
    for (let i = 0; i < 200; i++) {
      await until('there is room', () => link.hasRoom())
      link.sendData(SWARM, i, 1, new Payload(secret))
      sent += secret.length
    }
    await until('all is there', () => b.receivedBytes === sent)
    b.last!.send(SWARM, { type: 'have', ranges: [0, 5] })
    await until('the answer is there', () => a.messages.length > 0)
    const seen = tap.seen()
    assert.ok(seen.length > sent)
    assert.doesNotMatch(seen, /member-[ab]|nobody else/)
  })

  test(`${mode}, a link that is held reads nothing, and all of it afterwards`, options, async (t) => {
    const [a, b] = [await open(t, 'a'), await open(t, 'b')]
    if (isInTls) keepInTls(a)
    const link = await a.links.dial(b.address, 'b')
    await until('b knows it', () => b.last !== undefined)
    const release = b.last!.hold()
    let sent = 0
    for (; link.hasRoom(); sent += 32_000) link.sendData(SWARM, sent, 1, new Payload(Buffer.alloc(32_000)))
    await new Promise((resolve) => setTimeout(resolve, 50))
    assert.equal(b.receivedBytes, 0)
    release()
    await until('all is there', () => b.receivedBytes === sent)
  })
}

test('a link leaves TLS at its first dial, although the end of the handshake comes in small pieces', { skip }, async (t) => {
  const [a, b] = [await open(t, 'a'), await open(t, 'b')]
  const proxy = createServer({ noDelay: true }, (from) => {
    const to = connect({ host: '127.0.0.1', port: Number(b.address.split(':')[1]) })
    const trickle = async function* (): AsyncGenerator<Buffer> {
      for await (const bytes of to as AsyncIterable<Buffer>)
        for (let at = 0; at < bytes.length; at += 100) yield await sleep(1, bytes.subarray(at, at + 100))
    }
    from.pipe(to)
    pipeline(trickle, from, () => undefined)
  }).listen(0, '127.0.0.1')
  await once(proxy, 'listening')
  t.after(() => proxy.close())
  const link = await a.links.dial(`127.0.0.1:${(proxy.address() as AddressInfo).port}`, 'b')
  assert.deepEqual([link.socket instanceof TLSSocket, await link.answers()], [false, link])
})

test('a changed byte ends a link that has left TLS, and its frame is not delivered', { skip }, async (t) => {
  const [a, b] = [await open(t, 'a'), await open(t, 'b')]
  let isChanging = false
  const change: Filter = (bytes) => (isChanging && bytes.length > 1000 ? Buffer.from(bytes).fill(bytes[500]! ^ 1, 500, 501) : bytes)
  const link = await a.links.dial((await tapOn(t, b, () => change)).address, 'b')
  await link.answers()
  isChanging = true
  link.sendData(SWARM, 0, 1, new Payload(Buffer.alloc(2000)))
  await until('the link has ended', () => a.closed.length + b.closed.length === 2)
  assert.match(a.closed[0]!, /it sent a frame that fails authentication/)
  assert.equal(b.receivedBytes, 0)
})

test('a relay passes a sealed run on as it came, and neither its chunks nor its key can be read on the way', { skip }, async (t) => {
  const [a, b, c] = [await open(t, 'a'), await open(t, 'b'), await open(t, 'c')]
  const taps = [await tapOn(t, b), await tapOn(t, c)]
  const [toB, toC] = [await a.links.dial(taps[0]!.address, 'b'), await b.links.dial(taps[1]!.address, 'c')]
  const secret = Buffer.alloc(300_000, 'what nobody else may read ')
  const run = sealRun(secret)
  const [key, record] = [run.bytes.subarray(0, 16), run.bytes.subarray(32)].map((bytes) => Buffer.from(bytes).toString('latin1'))
  let arrived: Buffer | undefined
  b.onSealed = (_chunks, sealed) => toC.sendSealed(SWARM, 0, 1, sealed.retain())
  c.onSealed = (chunks) => (arrived = Buffer.from(chunks))
  toB.sendSealed(SWARM, 0, 1, run)
  await until('all is acknowledged', () => toB.acknowledgedBytes + toC.acknowledgedBytes === 2 * secret.length)
  assert.deepEqual(arrived, secret)
  for (const seen of taps.map((tap) => tap.seen()))
    assert.deepEqual([seen.includes(record!), seen.includes(key!), seen.includes('nobody else')], [true, false, false])
})

test('a changed byte anywhere in the frame of a sealed run ends the link, and no chunk is delivered', { skip }, async (t) => {
  // The mark, the length, the type, the first chunk, the key, the link's tag, the chunks and their tag.
  for (const [at, bits] of [
    [0, 0x80],
    [3, 32],
    [4, 1],
    [11, 1],
    [20, 1],
    [40, 1],
    [1000, 1],
    [2063, 1],
  ] as const) {
    const [a, b] = [await open(t, 'a'), await open(t, 'b')]
    let position = -Infinity
    const change: Filter = (bytes) => Buffer.from(bytes.map((byte) => (position++ === at ? byte ^ bits : byte)))
    const link = await a.links.dial((await tapOn(t, b, () => change)).address, 'b')
    link.send(SWARM, { type: 'have', ranges: [] })
    await link.answers()
    await until('the channel is open', () => b.messages.length === 2)
    await link.answers()
    position = 0
    for (const chunk of [0, 1]) link.sendSealed(SWARM, chunk, 1, sealRun(Buffer.alloc(2000)))
    await until('the link has ended', () => a.closed.length + b.closed.length === 2)
    assert.match(a.closed[0]!, /it sent a frame that fails authentication/, `byte ${at}`)
    assert.equal(b.receivedBytes, 0)
  }
})

test('behind a firewall that insists on TLS records, the first dial succeeds and later ones stay in TLS', { skip }, async (t) => {
  const [a, b] = [await open(t, 'a'), await open(t, 'b')]
  const tap = await tapOn(t, b, onlyTlsRecords)
  for (const connections of [2, 3]) {
    const link = await a.links.dial(tap.address, 'b')
    assert.deepEqual([link.socket instanceof TLSSocket, await link.answers(), tap.connections()], [true, link, connections])
    link.close('the test wants another one')
    await until('it is gone', () => b.links.count === 0)
  }
})

test('a member that is revoked while its connection leaves TLS gets no link', { skip }, async (t) => {
  const [a, b] = [await open(t, 'a'), await open(t, 'b')]
  const dial = a.links.seal!.dial.bind(a.links.seal)
  const revoke = (serial: string): void => a.links.setTrust({ ...cluster.material('a'), revoked: [serial] })
  a.links.seal!.dial = (...args) => {
    const { socket, peer: examine } = dial(...args)
    const peer = (): ReturnType<typeof examine> => {
      const found = examine()
      if (typeof found !== 'string') queueMicrotask(() => revoke(found.identity.serial))
      return found
    }
    return { socket, peer }
  }
  await assert.rejects(a.links.dial(b.address, 'b'), unreachable(/The certificate of b was revoked/))
  assert.equal(a.links.byName('b'), undefined)
})

test('the second connection resumes the first one’s session, and the other end is known all the same', async (t) => {
  const [a, b] = [await open(t, 'a'), await open(t, 'b')]
  const resumed: boolean[] = []
  const dial = a.links.seal!.dial.bind(a.links.seal)
  a.links.seal!.dial = (...args) => {
    const dialled = dial(...args)
    dialled.socket.once('secureConnect', () => resumed.push(dialled.socket.isSessionReused()))
    return dialled
  }
  const first = await a.links.dial(b.address, 'b')
  await first.answers()
  first.close('the test wants another one')
  await until('it is gone', () => b.links.count === 0)
  const second = await a.links.dial(b.address, 'b')
  assert.deepEqual(resumed, [false, true])
  await until('b knows it', () => b.links.byName('a') !== undefined)
  assert.deepEqual([second.peer?.identity.name, b.last!.peer?.identity.name], ['b', 'a'])
})

test('a revoked member loses its links at once, and cannot open another, even by resuming its session', async (t) => {
  const [a, b, c] = [await open(t, 'a'), await open(t, 'b'), await open(t, 'c')]
  const [link] = [await a.links.dial(b.address, 'b'), await c.links.dial(b.address, 'b')]
  await link.answers()
  await until('b knows both', () => b.links.count === 2)
  const { serial } = b.links.byName('a')!.peer!.identity
  b.links.setTrust({ ...cluster.material('b'), revoked: [serial] })
  await until('the link is cut', () => a.closed.length === 1)
  assert.match(a.closed[0]!, /the other side ended it: The certificate of a was revoked/)
  await assert.rejects(a.links.dial(b.address, 'b'), unreachable(/The certificate of a was revoked/))
  assert.match(b.refused.at(-1)!, /of a was revoked/)
  assert.equal(b.links.byName('c')?.isClosed, false, 'the others are not disturbed')
})

test('a peer whose certificate is not valid for a link is told why', async (t) => {
  const b = await open(t, 'b')
  const cases: [TrustMaterial, RegExp][] = [
    [new ClusterTrust().material('a'), /not issued by this cluster/],
    [cluster.material('a', { now: Date.now() - 200 * DAY_MS }), /expired at/],
    [cluster.material('a', { now: Date.now() + 2 * DAY_MS }), /clock/],
    [cluster.material('a', { role: 'admin' }), /is for orders \(role admin\)/],
  ]
  for (const [material, reason] of cases) {
    const a = await open(t, 'a', { ...material, authorities: [cluster.authority.certificate] })
    await assert.rejects(a.links.dial(b.address, 'b'), unreachable(reason))
    assert.equal(b.links.byName('a'), undefined)
  }
})

test('a peer whose name differs from its certificate is refused', async (t) => {
  const [a, b] = [await open(t, 'a', cluster.material('x')), await open(t, 'b')]
  await a.links.dial(b.address, 'b').catch(() => undefined)
  await until('b has ended it', () => b.links.count + a.links.count === 0)
  assert.match(a.closed.join(), /its certificate belongs to x, not to a/)
  assert.equal(b.last, undefined)
})

test('nothing is sent to a peer that cannot prove that it is the intended member', async (t) => {
  const a = await open(t, 'a')
  const [other, foreign] = [await open(t, 'c'), await open(t, 'b', new ClusterTrust().material('b'))]
  await assert.rejects(a.links.dial(other.address, 'b'), unreachable(/c answers there, not b/))
  await assert.rejects(a.links.dial(foreign.address, 'b'), unreachable(/of b was not issued by this cluster/))
  await assert.rejects(a.links.dial(a.address, 'b'), unreachable(/this node itself answers there, not b/))
  assert.deepEqual([other.last, foreign.last, a.last], [undefined, undefined, undefined])
})

test('an unencrypted node and a secured one both report why they cannot connect', async (t) => {
  const [plain, sealed] = [await LinksNode.open(t, 'plain'), await open(t, 'sealed')]
  await assert.rejects(plain.links.dial(sealed.address, 'sealed'), unreachable(/takes encrypted connections alone/))
  assert.deepEqual(sealed.refused, ['it does not use encryption'])
  await assert.rejects(sealed.links.dial(plain.address, 'plain'), unreachable(/does not encrypt deliveries, and this cluster does/))
  const socket = await speakTo(sealed, t, hello('outsider'))
  const answer: Buffer[] = []
  socket.on('data', (piece: Buffer) => answer.push(piece))
  await once(socket, 'close')
  assert.match(Buffer.concat(answer).toString('latin1'), /encrypted; polycast token create/)
  assert.doesNotMatch(Buffer.concat(answer).toString('latin1'), /sealed/, 'who answers is nobody’s business')
  assert.equal(sealed.links.count + plain.links.count, 0)
})

test('connections that say nothing, or nonsense, are ended, and members come through beside them', async (t) => {
  const [a, b] = [await open(t, 'a'), await open(t, 'b')]
  const silent = await Promise.all(Array.from({ length: 200 }, () => speakTo(b, t)))
  const nonsense = await Promise.all(
    Array.from({ length: 20 }, (_, i) => speakTo(b, t, Buffer.from([22, 3, 1, 0, 50, ...Array(50).fill(100 + i)]))),
  )
  await Promise.all(nonsense.map((socket) => once(socket.resume(), 'close')))
  assert.equal((await a.links.dial(b.address, 'b')).name, 'b')
  for (const socket of silent) socket.destroy()
  await until('all of them are gone', () => a.links.count + b.links.count === 2)
  assert.equal(b.refused.length, nonsense.length, 'silence is nothing to tell of')
})

test('a joining machine uses the same port, and reaches only the join handler', async (t) => {
  const b = await open(t, 'b')
  const context = { host: '127.0.0.1', port: Number(b.address.split(':')[1]), rejectUnauthorized: false, minVersion: 'TLSv1.3' } as const
  const joiner = connectSealed({ ...context, ALPNProtocols: ['polycast-join'] })
  t.after(() => joiner.destroy())
  await once(joiner, 'secureConnect')
  joiner.write('let me in')
  await until('it is handed over', () => b.joiners.length === 1)
  assert.equal(String((await once(b.joiners[0]!, 'data'))[0]), 'let me in')
  b.joiners[0]!.destroy()

  const intruder = connectSealed({ ...context, ALPNProtocols: ['polycast'] })
  t.after(() => intruder.destroy())
  const answer: Buffer[] = []
  intruder.on('data', (piece: Buffer) => answer.push(piece))
  await once(intruder, 'close')
  assert.match(Buffer.concat(answer).toString('latin1'), /showed no certificate/)
  assert.equal(b.last, undefined)
})

test('certificates that are replaced while links are open count from the next connection on', async (t) => {
  const [a, b] = [await open(t, 'a'), await open(t, 'b')]
  const link = await a.links.dial(b.address, 'b')
  const renewed = cluster.material('a')
  a.links.setTrust(renewed)
  assert.equal(link.isClosed, false)
  link.close('the test wants another one')
  await until('it is gone', () => b.links.count === 0)
  await a.links.dial(b.address, 'b')
  await until('b knows it', () => b.links.byName('a') !== undefined)
  const { serial } = b.last!.peer!.identity
  assert.equal(new PeerCheck(renewed).examine(b.last!.peer!.certificate, Date.now()) instanceof Error, false)
  assert.notEqual(serial, link.peer!.identity.serial)
})
