/**
 * Blobs by digest on real agents: one copy leaves the registry even if its reader fails, and nobody gets a wrong byte.
 * Most parts share the same eight agents, because starting them takes longer than the tests.
 */
import assert from 'node:assert/strict'
import { readFile, statfs } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { rendezvousOrder } from '#src/agent/cluster/membership/rendezvous.js'
import { MockRegistry } from '#src/agent/images/distribution/testing/mock-registry.js'
import { programWith } from '../testing/bundle.ts'
import { Cluster, hashOf, KIB, MIB, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'
import { pullBuilds, pullFromBrokenRegistry } from './testing/mirror-crowd.ts'
import { Registry, type Mood, type RegistryBlob } from './testing/registry.ts'
import { NO_DISK, smallDisk } from './testing/small-disk.ts'

const WITH_DOOR = await programWith('test/faults/testing/blob-door.js')

/** The agents that ask for blobs. */
const NAMES = Array.from({ length: 8 }, (_, index) => `n${index + 1}`)
const FLAGS = ['--log-level', 'debug', '--source-retries', '2', '--source-retry-pause', '50ms']

/** A reader signs and hands on some MiB together; the last of them wait for more. */
const UNDER_WAY = 3 * MIB

interface Pulling {
  /** From this byte on. */
  readonly from?: number
  readonly secret?: string
  readonly signal?: AbortSignal
}

interface Pulled {
  readonly agent: Agent
  readonly answer: Response
}

/** Asks an agent for a blob as a client of a mirror does. */
async function pull(agent: Agent, blob: RegistryBlob, { from = 0, secret, signal }: Pulling = {}): Promise<Response> {
  const { digest, url, bytes } = blob
  const order = { digest, url, size: String(bytes.length), from: String(from), secret: secret ?? `secret-of-${agent.name}` }
  const door = `http://127.0.0.1:${await readFile(path.join(agent.dataDirectory, 'door'), 'utf8')}/`
  return fetch(`${door}?${new URLSearchParams(order).toString()}`, signal === undefined ? {} : { signal })
}

function pullAll(agents: readonly Agent[], blob: RegistryBlob, how?: Pulling): Promise<Pulled[]> {
  return Promise.all(agents.map(async (agent) => ({ agent, answer: await pull(agent, blob, how) })))
}

async function bytesOf(answer: Response): Promise<Buffer> {
  const bytes = Buffer.from(await answer.arrayBuffer())
  assert.equal(answer.status, 200, bytes.subarray(0, 1000).toString())
  return bytes
}

async function assertAllHave(pulled: readonly Pulled[], blob: RegistryBlob): Promise<void> {
  for (const bytes of await Promise.all(pulled.map(({ answer }) => bytesOf(answer)))) assert.ok(bytes.equals(blob.bytes))
}

/** A body while it comes. */
class Received {
  length = 0
  readonly whole: Promise<Buffer>

  constructor({ body }: Response) {
    this.whole = (async () => {
      const pieces: Uint8Array[] = []
      for await (const piece of body ?? []) {
        pieces.push(piece)
        this.length += piece.length
      }
      return Buffer.concat(pieces)
    })()
  }
}

/** How many bytes of a range lie before an offset. */
function bytesBefore(range: string, offset: number): number {
  const [, first = '0', last = ''] = /^bytes=(\d+)-(\d*)$/.exec(range) ?? []
  return Math.max(0, Math.min(last === '' ? Infinity : Number(last) + 1, offset) - Number(first))
}

/** The agent that reads the registry by now. */
function readerOf(agents: readonly Agent[], blob: RegistryBlob): Agent {
  const { secret } = blob.requests.at(-1)!
  return agents.find(({ name }) => secret === `secret-of-${name}`)!
}

test('eight agents and a registry', async (t) => {
  const cluster = await Cluster.open(t, WITH_DOOR)
  const registry = await Registry.open(t)
  // The registry holds a layer's end back until the slowest agent is ready.
  const agents = await cluster.startAll(NAMES, () => ({ flags: [...FLAGS, '--source-idle-timeout', '10m'] }))
  const part = async (what: string, run: () => Promise<void>): Promise<void> => {
    await t.test(what, run)
    // A failed part may have left some agents stopped.
    for (const agent of agents) if (!agent.isRunning) await agent.start()
  }

  await part('all ask at once: each blob leaves the registry once, and the credentials go nowhere else', async () => {
    const blobs = [3_000, 700_000, 9 * MIB + 17].map((bytes) => registry.put(sampleBytes(`blob of ${bytes}`, bytes)))
    const pulls = await Promise.all(blobs.map(async (blob) => ({ blob, pulled: await pullAll(agents, blob) })))
    for (const { blob, pulled } of pulls) await assertAllHave(pulled, blob)
    for (const { bytes, requests, sentBytes } of blobs) assert.deepEqual([requests.length, sentBytes], [1, bytes.length])
    for (const agent of agents) {
      assert.deepEqual(agent.logged('secret-of'), [])
      for (const file of ['catalog', 'blobs'])
        assert.ok(!(await readFile(path.join(agent.dataDirectory, file), 'latin1')).includes('secret-of'), `a credential in ${file}`)
    }
  })

  const images = await MockRegistry.start(t)
  await part('by their mirrors: the first build leaves the registry once, and later ones come as differences', () =>
    pullBuilds(images, agents),
  )
  await part('by their mirrors: a broken registry gives clear errors', () => pullFromBrokenRegistry(images, agents.slice(0, 3)))

  for (const share of [0.1, 0.5, 0.9])
    await part(`the reader is killed at ${100 * share} %: the others go on from there, and one of them reads the rest`, async () => {
      const bytes = sampleBytes(`killed at ${share}`, 8 * MIB)
      const at = share * bytes.length
      const blob = registry.put(bytes, { trickleAt: at })
      const pulled = await pullAll(agents.slice(0, 6), blob)
      const reader = readerOf(agents, blob)
      const others = pulled.filter(({ agent }) => agent !== reader).map(({ answer }) => new Received(answer))
      const ended = pulled.find(({ agent }) => agent === reader)!.answer.arrayBuffer()
      ended.catch(() => undefined) // it ends with its agent
      await until('all have nearly as much as the registry has sent', () => others.every(({ length }) => length >= at - UNDER_WAY))
      await reader.end('SIGKILL')
      for (const received of others) assert.ok((await received.whole).equals(bytes))
      const further = blob.requests.slice(1)
      assert.equal(new Set(further.map(({ secret }) => secret)).size, 1, 'one agent reads on')
      // Chunks that nobody got from the dead reader may be missing in between.
      const repeated = further.reduce((sum, { range = 'bytes=0-' }) => sum + bytesBefore(range, at - UNDER_WAY), 0)
      assert.ok(repeated <= MIB / 2, `${repeated} bytes were read again: ${JSON.stringify(further)}`)
      // It comes back, and has it from the others.
      await reader.start()
      assert.ok((await bytesOf(await pull(reader, blob))).equals(bytes))
      assert.equal(blob.requests.length, 1 + further.length)
    })

  await part('the read coordinator of the digest is killed: nobody reads again', async () => {
    const blob = registry.put(sampleBytes('without its replica', 4 * MIB), { pauseMs: 20 })
    const [first] = rendezvousOrder(agents, blob.digest)
    const others = agents.filter((agent) => agent !== first)
    const pulled = await pullAll(others.slice(0, 3), blob)
    await first!.end('SIGKILL')
    const late = await pullAll(others.slice(3, 6), blob)
    await assertAllHave([...pulled, ...late], blob)
    assert.equal(blob.requests.length, 1)
    await first!.start()
    await cluster.joined(...agents)
  })

  await part('from any byte on while it arrives', async () => {
    const blob = registry.put(sampleBytes('from any byte', 4 * MIB), { pauseMs: 10 })
    const offsets = [0, 1, 65_535, 2 * MIB + 3, 4 * MIB - 1, 4 * MIB]
    const pulls = offsets.map(async (from, at) => ({ from, bytes: await bytesOf(await pull(agents[at % 4]!, blob, { from })) }))
    for (const { from, bytes } of await Promise.all(pulls)) assert.ok(bytes.equals(blob.bytes.subarray(from)), `from ${from}`)
    assert.equal(blob.requests.length, 1)
  })

  await part('clients that leave: the registry is not read on for nobody', async () => {
    const blob = registry.put(sampleBytes('left', 40 * MIB), { pauseMs: 50 })
    const leaving = new AbortController()
    for (const { answer } of await pullAll(agents.slice(0, 3), blob, { signal: leaving.signal })) assert.equal(answer.status, 200)
    leaving.abort()
    await until('the registry is left alone', () => blob.open === 0)
    assert.ok(blob.sentBytes < blob.bytes.length)
  })

  await part('some have a credential and some none: all get it by one of the first', async () => {
    const refuse: Mood = (response, { secret }) => {
      if (secret === 'good') return false
      response.writeHead(401, { 'www-authenticate': 'Basic realm="registry"' }).end()
      return true
    }
    const blob = registry.put(sampleBytes('two groups', 2 * MIB), { mood: refuse })
    const both = [pullAll(agents.slice(0, 3), blob, { secret: 'bad' }), pullAll(agents.slice(3, 6), blob, { secret: 'good' })]
    await assertAllHave((await Promise.all(both)).flat(), blob)
    assert.equal(blob.requests.filter(({ secret }) => secret === 'good').length, 1)
    const other = registry.put(sampleBytes('no group', 2 * MIB), { mood: refuse })
    for (const { answer } of await pullAll(agents.slice(0, 5), other, { secret: 'bad' })) {
      assert.equal(answer.status, 502)
      assert.match(await answer.text(), /HTTP 401/)
    }
  })

  await part('bytes with another digest, and another length: all are told, and nothing of them stays', async () => {
    const bytes = sampleBytes('wrong', 3 * MIB)
    const wrong = Buffer.from(bytes)
    wrong[wrong.length - 1]! ^= 1
    const blob = registry.put(bytes, { wrong, pauseMs: 5 })
    const ids = new Set<string>()
    for (const { answer } of await pullAll(agents.slice(0, 5), blob)) {
      ids.add(answer.headers.get('x-content') ?? '')
      await assert.rejects(answer.arrayBuffer(), 'it ends early')
    }
    assert.equal(blob.requests.length, 1, 'wrong bytes are not fetched again by the next one')
    for (const agent of agents) await until('nothing of it is kept', async () => !(await agent.contents()).some(({ id }) => ids.has(id)))
    const short = registry.put(sampleBytes('short', 2 * MIB), { wrong: Buffer.alloc(1000) })
    for (const { answer } of await pullAll(agents.slice(0, 5), short)) {
      assert.equal(answer.status, 502)
      assert.match(await answer.text(), /it has 1000 bytes there instead of 2097152/)
    }
  })

  await part('a registry that is busy for a while, or for ever', async () => {
    const busy = registry.put(sampleBytes('busy', MIB), {
      mood: (response, { count }) => {
        if (count > 2) return false
        response.writeHead(429, { 'retry-after': '1' }).end()
        return true
      },
    })
    const always = registry.put(sampleBytes('always', 64 * KIB), {
      mood: (response) => {
        response.writeHead(429).end()
        return true
      },
    })
    const five = agents.slice(0, 5)
    const [first, second] = await Promise.all([pullAll(five, busy), pullAll(five, always)])
    await assertAllHave(first, busy)
    assert.equal(busy.requests.length, 3, 'one after the other, by one agent for all')
    for (const { answer } of second) {
      assert.equal(answer.status, 502)
      assert.match(await answer.text(), /HTTP 429/)
    }
  })
})

test('a registry that goes silent is asked for the rest, by the one that reads it', async (t) => {
  const cluster = await Cluster.open(t, WITH_DOOR)
  const registry = await Registry.open(t)
  const agents = await cluster.startAll(['n1', 'n2'], () => ({ flags: [...FLAGS, '--source-idle-timeout', '1s'] }))
  const bytes = sampleBytes('silent', 3 * MIB)
  const blob = registry.put(bytes, {
    mood: (response, { count }) => {
      if (count > 1) return false
      response.writeHead(200, { 'content-length': bytes.length }).write(bytes.subarray(0, 2 * MIB))
      return true
    },
  })
  await assertAllHave(await pullAll(agents, blob), blob)
  assert.equal(new Set(blob.requests.map(({ secret }) => secret)).size, 1)
  const [first, ...others] = blob.requests.map(({ range }) => range)
  assert.equal(first, undefined)
  assert.ok(others.length > 0 && others.every((range) => /^bytes=[1-9]\d*-$/.test(range ?? '')), others.join())
})

test('a disk that fills up: pulls go on, layers make way before it is 80 % full, and deliveries stay', async (t) => {
  const cluster = await Cluster.open(t, WITH_DOOR)
  const disk = await smallDisk(t, 48 * MIB)
  if (disk === undefined) return t.skip(NO_DISK)
  const registry = await Registry.open(t)
  const agent = await cluster.start('n1', { dataDirectory: path.join(disk, 'data'), flags: [...FLAGS, '--quota', '0', '--keep-free', '0'] })
  const sent = await agent.send(await cluster.file('sent', sampleBytes('sent', 5 * MIB)), { selector: 'name=n1', dest: 'sent' })
  assert.equal(sent.state, 'done')
  const pulled: RegistryBlob[] = []
  for (let layer = 0; layer < 12; layer++) {
    const blob = registry.put(sampleBytes(`layer ${layer}`, 5 * MIB))
    pulled.push(blob)
    assert.ok((await bytesOf(await pull(agent, blob))).equals(blob.bytes))
  }
  await until('a fifth of the disk is free', async () => {
    const { bavail, blocks } = await statfs(disk)
    return bavail >= 0.2 * blocks
  })
  assert.ok((await bytesOf(await pull(agent, pulled.at(-1)!))).equals(pulled.at(-1)!.bytes))
  assert.deepEqual([pulled.at(-1)!.requests.length, pulled[0]!.requests.length], [1, 1], 'the last one is still here')
  assert.ok((await bytesOf(await pull(agent, pulled[0]!))).equals(pulled[0]!.bytes))
  assert.equal(pulled[0]!.requests.length, 2, 'the first one had gone')
  assert.equal(await hashOf(agent.received('sent')), sha256(sampleBytes('sent', 5 * MIB)))

  const large = await pull(agent, registry.put(sampleBytes('large', 64 * MIB)))
  assert.equal(large.status, 502)
  assert.match(await large.text(), /disk/)
})
