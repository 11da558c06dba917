/** One node reads a registry for all, and the waiting nodes get the blob even if a reader or a coordinator dies. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import test from 'node:test'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import { gate, pass, until } from '../../../../system/testing/test-time.ts'
import { BlobBed, readAll } from '../testing/blob-bed.ts'
import type { ArrivingBlob, BlobOrder, BlobSource } from './blob-supply.ts'

const KIB = 1024
const NODES = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6']
const FOREVER = new AbortController().signal
setMaxListeners(0, FOREVER)

/** Opens a blob at a node and reads all of it. */
async function get(bed: BlobBed, name: string, order: BlobOrder): Promise<Buffer> {
  const blob = await bed.of(name).open(order, FOREVER)
  try {
    const bytes = await readAll(blob)
    await blob.whole
    return bytes
  } finally {
    blob.release()
  }
}

function failsWith(code: string): (error: unknown) => boolean {
  return (error) => {
    assert.ok(isPolycastError(error), String(error))
    assert.equal(error.code, code, error.message)
    return true
  }
}

test('a node that is alone reads the registry itself', async (t) => {
  const bed = await BlobBed.open(t, ['n1'])
  const { order, source } = bed.blob(randomBytes(5 * KIB))
  assert.ok((await bed.during(get(bed, 'n1', order))).equals(source.bytes))
  assert.equal(source.fetches, 1)
})

test('when several nodes ask at once, one reads the registry for all, and no credential leaves its node', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const bytes = randomBytes(20 * KIB)
  const { source, order } = bed.blob(bytes)
  const credentials: string[] = []
  const said: string[] = []
  for (const name of NODES) {
    const node = bed.node(name)
    const call = node.call.bind(node)
    node.call = (address, method, params, options) => {
      said.push(JSON.stringify(params))
      return call(address, method, params, options)
    }
  }
  const gets = NODES.map((name) => {
    credentials.push(`secret of ${name}`)
    return get(bed, name, { ...order, source: { ...order.source, headers: { authorization: `secret of ${name}` } } })
  })
  for (const got of await bed.during(Promise.all(gets))) assert.ok(got.equals(bytes))
  assert.equal(source.fetches, 1)
  assert.ok(credentials.includes(source.headers?.['authorization'] ?? ''))
  assert.ok(said.length > 0)
  assert.ok(!said.some((text) => text.includes('secret')), 'no credential goes to another node')
  assert.ok(!bed.logged.some((text) => text.includes('secret')), 'nor into the log')
  for (const name of NODES) assert.ok((await bed.of(name).held(order.digest)) !== undefined)
  // A node that comes later gets it from the cluster.
  await bed.start('late')
  assert.ok((await bed.during(get(bed, 'late', order))).equals(bytes))
  assert.ok((await bed.during(get(bed, 'n1', { digest: order.digest }))).equals(bytes))
  assert.equal(source.fetches, 1)
})

test('a node that has just started reads no registry before it knows the others', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const { source, order } = bed.blob(randomBytes(5 * KIB))
  await bed.during(get(bed, 'n1', order))
  const [joined, meet] = gate()
  bed.joined = joined
  await bed.start('late')
  const late = get(bed, 'late', order)
  await pass(bed.clock, 1_000)
  assert.ok(!bed.cluster.calls.some((call) => call.startsWith('late>')))
  meet()
  assert.ok((await bed.during(late)).equals(source.bytes))
  assert.equal(source.fetches, 1)
})

test('a partial blob that nobody resumes is kept for some minutes, and then removed', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const [ended, end] = gate()
  const { source, order } = bed.blob(randomBytes(60 * KIB), ended)
  const reader = await bed.during(bed.of('n1').open(order, FOREVER))
  const open = (): Promise<ArrivingBlob> => bed.during(bed.of('n2').open(order, FOREVER))
  const partOf = (): number => [...bed.node('n2').disk.contents.values()][0]?.have.size ?? 0
  const first = await open()
  await until(() => partOf() > 20)
  first.release()
  await pass(bed.clock, 4 * 60_000)
  assert.ok(partOf() > 20)
  // A client that comes back resumes from the part, and the wait starts anew when it leaves.
  ;(await open()).release()
  await pass(bed.clock, 4 * 60_000)
  assert.ok(partOf() > 20)
  for (let minute = 0; minute < 10; minute++) await pass(bed.clock, 60_000)
  await until(() => bed.node('n2').disk.contents.size === 0)
  end()
  assert.ok((await bed.during(readAll(reader))).equals(source.bytes))
  reader.release()
})

test('when a client has all bytes and leaves before the disk has synced, the blob is still recorded by its digest', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const { order } = bed.blob(randomBytes(60 * KIB))
  await bed.during(get(bed, 'n1', order))
  const [synced, sync] = gate()
  bed.cluster.synced = synced
  const reader = await bed.during(bed.of('n2').open(order, FOREVER))
  await bed.during(readAll(reader))
  reader.release()
  await pass(bed.clock, 100)
  sync()
  const { contentId } = await bed.during(reader.whole)
  assert.equal(await bed.of('n2').held(order.digest), contentId)
})

test('a slow disk is not taken for a lost provider', async (t) => {
  const bed = await BlobBed.open(t, ['n1', 'n2'])
  const [ended, end] = gate()
  const { order } = bed.blob(randomBytes(60 * KIB), ended)
  const reader = await bed.during(bed.of('n1').open(order, FOREVER))
  const other = await bed.during(bed.of('n2').open(order, FOREVER))
  const [synced, sync] = gate()
  bed.cluster.synced = synced
  end()
  await bed.during(Promise.all([readAll(reader), readAll(other)]))
  for (let second = 0; second < 30; second++) await pass(bed.clock, 1000)
  sync()
  await bed.during(other.whole)
  assert.deepEqual(
    bed.logged.filter((line) => line.includes('another way')),
    [],
  )
})

test('bytes are read while they come, and the last ones only when the digest is known to be right', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const [ended, end] = gate()
  const bytes = randomBytes(60 * KIB)
  const { order } = bed.blob(bytes, ended)
  const [reader, other] = await bed.during(Promise.all(['n1', 'n2'].map((name) => bed.of(name).open(order, FOREVER))))
  for (const blob of [reader!, other!]) {
    const begin: Uint8Array[] = []
    for await (const piece of blob.read(0, 20 * KIB, FOREVER)) begin.push(piece)
    assert.ok(Buffer.concat(begin).equals(bytes.subarray(0, 20 * KIB)))
  }
  const sources = [reader!.from, other!.from].toSorted()
  assert.deepEqual(sources, ['peers', 'registry'])
  end()
  for (const blob of [reader!, other!]) {
    assert.ok((await bed.during(readAll(blob, 20 * KIB))).equals(bytes.subarray(20 * KIB)))
    assert.equal((await blob.whole).totalBytes, bytes.length)
    blob.release()
  }
})

test('when the registry sends wrong bytes, every client gets an error and none of the bytes are kept', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const bytes = randomBytes(40 * KIB)
  const { source, order } = bed.blob(bytes)
  source.bytes = Buffer.from(bytes)
  source.bytes[bytes.length - 1]! ^= 1
  const given = NODES.map(async (name) => {
    const pieces: Uint8Array[] = []
    const all = async (): Promise<void> => {
      const blob = await bed.of(name).open(order, FOREVER)
      try {
        for await (const piece of blob.read(0, bytes.length, FOREVER)) pieces.push(piece)
      } finally {
        blob.release()
      }
    }
    await assert.rejects(all, failsWith('digest-mismatch'))
    return Buffer.concat(pieces).length
  })
  for (const length of await bed.during(Promise.all(given))) assert.ok(length < bytes.length)
  assert.equal(source.fetches, 1)
  await pass(bed.clock, 100)
  for (const name of NODES) {
    assert.equal(await bed.of(name).held(order.digest), undefined)
    assert.deepEqual(await bed.node(name).contents(), [])
  }
  // Once the registry is fixed, the next pull has it.
  source.bytes = bytes
  await pass(bed.clock, 6_000)
  assert.ok((await bed.during(get(bed, 'n2', order))).equals(bytes))
})

for (const isSeen of [false, true]) {
  test(`when the reader dies, another one reads the rest, and clients go on${isSeen ? ', also if gossip knows' : ''}`, async (t) => {
    const bed = await BlobBed.open(t, NODES)
    const [ended] = gate()
    const bytes = randomBytes(64 * KIB)
    const { source, order } = bed.blob(bytes, ended)
    const opened = await bed.during(Promise.all(NODES.map(async (name) => ({ name, blob: await bed.of(name).open(order, FOREVER) }))))
    const reader = opened.find(({ blob }) => blob.from === 'registry')!.name
    const others = opened.filter(({ name }) => name !== reader)
    const reading = others.map(({ blob }) => readAll(blob))
    await until(() => others.every(({ name }) => [...bed.node(name).disk.contents.values()].some(({ have }) => have.size > 25)))
    delete source.gate
    bed.crash(reader, isSeen)
    for (const got of await bed.during(Promise.all(reading))) assert.ok(got.equals(bytes))
    assert.equal(source.fetches, 2)
    assert.ok((source.sentBytes ?? 0) < 1.7 * bytes.length, `what was here is not read again: ${source.sentBytes} of ${bytes.length}`)
    await pass(bed.clock, 100)
    for (const { name, blob } of others) {
      blob.release()
      assert.ok((await bed.of(name).held(order.digest)) !== undefined)
      await until(() => bed.node(name).disk.contents.size === 1)
    }
  })
}

test('when the coordinator dies, before or while the registry is read, nobody reads it again', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const [answers, answer] = gate()
  const [ended, end] = gate()
  const bytes = randomBytes(30 * KIB)
  const { source, order } = bed.blob(bytes, ended)
  source.answers = answers
  const [first, second, ...rest] = bed.coordinators(order.digest) as [string, string, ...string[]]
  const gets = rest.map((name) => get(bed, name, order))
  await until(() => bed.cluster.calls.filter((call) => call.endsWith(`>${first} blob.ask`)).length === rest.length)
  await pass(bed.clock, 10)
  bed.crash(first)
  await pass(bed.clock, 100)
  answer()
  await until(() => source.fetches === 1)
  await pass(bed.clock, 100)
  bed.crash(second)
  await pass(bed.clock, 100)
  end()
  for (const got of await bed.during(Promise.all(gets))) assert.ok(got.equals(bytes))
  assert.equal(source.fetches, 1)
})

test('coordinators that are restarted know the reader and the holders', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const [ended, end] = gate()
  const bytes = randomBytes(30 * KIB)
  const { source, order } = bed.blob(bytes, ended)
  const coordinators = bed.coordinators(order.digest).slice(0, 3)
  const [reader, late, later] = NODES.filter((name) => !coordinators.includes(name)) as [string, string, string]
  const first = get(bed, reader, order)
  await until(() => source.fetches === 1)
  await pass(bed.clock, 100)
  const restart = async (): Promise<void> => {
    for (const name of coordinators) bed.crash(name)
    for (const name of coordinators) await bed.start(name)
  }
  await restart()
  const second = get(bed, late, order)
  await pass(bed.clock, 100)
  end()
  for (const got of await bed.during(Promise.all([first, second]))) assert.ok(got.equals(bytes))
  await restart()
  assert.ok((await bed.during(get(bed, later, order))).equals(bytes))
  assert.equal(source.fetches, 1)
})

test('a new member that becomes the first coordinator learns from the others that the cluster has the blob', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  // Fixed bytes, because the digest decides which member comes first.
  const bytes = Buffer.alloc(10 * KIB, 10)
  const { source, order } = bed.blob(bytes)
  await bed.during(get(bed, 'n1', order))
  await bed.start('late')
  assert.equal(bed.coordinators(order.digest)[0], 'late')
  const asking = NODES.filter((name) => name !== 'n1')
  for (const got of await bed.during(Promise.all(asking.map((name) => get(bed, name, order))))) assert.ok(got.equals(bytes))
  assert.equal(source.fetches, 1)
})

test('a node that the registry refuses gets the blob if another node is authorised, and otherwise gets the refusal', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const bytes = randomBytes(10 * KIB)
  const { source, order } = bed.blob(bytes)
  const refusal = fail('source-forbidden', { url: order.source.url, status: 401 })
  source.refuses = (headers) => (headers?.['authorization'] === 'good' ? undefined : refusal)
  const as = (authorization: string): BlobOrder => ({ ...order, source: { ...order.source, headers: { authorization } } })
  const refused = await bed.during(Promise.allSettled(NODES.map((name) => get(bed, name, as('bad')))))
  for (const result of refused) failsWith('source-forbidden')(result.status === 'rejected' ? result.reason : undefined)
  const gets = NODES.map((name) => get(bed, name, as(name === 'n6' ? 'good' : 'bad')))
  for (const got of await bed.during(Promise.all(gets))) assert.ok(got.equals(bytes))
  assert.equal(source.fetches, 1)
})

test('a registry that fails is asked by three nodes one after the other, and all learn why', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const { source, order } = bed.blob(randomBytes(10 * KIB))
  let asked = 0
  source.refuses = () => {
    asked++
    return fail('source-failed', { url: order.source.url, reason: 'it answered with HTTP 503 (6 tries)' })
  }
  const results = await bed.during(Promise.allSettled(NODES.map((name) => get(bed, name, order))))
  for (const result of results) failsWith('source-failed')(result.status === 'rejected' ? result.reason : undefined)
  assert.equal(asked, 3)
  // A blob that one node has is found before the registry is given up, no matter which node is the coordinator.
  delete source.refuses
  await pass(bed.clock, 6_000)
  await bed.during(get(bed, 'n1', order))
  source.failure = fail('source-failed', { url: order.source.url, reason: 'connection refused' })
  for (const name of bed.names) if (name !== 'n1') bed.crash(name, true)
  for (const name of ['x1', 'x2', 'x3', 'x4']) await bed.start(name)
  assert.ok((await bed.during(get(bed, 'x1', order))).equals(source.bytes))
})

test('when a reading breaks off, the blob is located again and the reading resumes; the fourth break ends it', async (t) => {
  const bed = await BlobBed.open(t, ['n1', 'n2'])
  for (const breaks of [3, 4]) {
    const { source, order } = bed.blob(randomBytes(10 * KIB))
    const causes: (string | undefined)[] = []
    const locate: BlobSource['locate'] = (broken) => {
      const expired = (): Promise<void> => Promise.reject(fail('source-forbidden', { url: order.source.url, status: 401 }))
      source.gate = causes.push(broken?.code) > breaks ? Promise.resolve() : new Promise(setImmediate).then(expired)
      source.gate.catch(() => undefined)
      return Promise.resolve(order.source)
    }
    const getting = bed.during(get(bed, 'n1', { ...order, source: { ...order.source, locate } }))
    if (breaks === 3) assert.ok((await getting).equals(source.bytes))
    else await assert.rejects(getting, failsWith('source-forbidden'))
    assert.deepEqual(causes, [undefined, 'source-forbidden', 'source-forbidden', 'source-forbidden'])
  }
})

test('without a registry only the cluster is asked', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const { source, order } = bed.blob(randomBytes(10 * KIB))
  await assert.rejects(bed.during(get(bed, 'n1', { digest: order.digest })), failsWith('content-not-found'))
  await assert.rejects(get(bed, 'n1', { digest: 'sha256:12' }), failsWith('usage'))
  await pass(bed.clock, 6_000)
  const waiting = [get(bed, 'n2', order), get(bed, 'n3', { digest: order.digest })]
  for (const got of await bed.during(Promise.all(waiting))) assert.ok(got.equals(source.bytes))
  assert.equal(source.fetches, 1)
})

test('a reader with a registry gets the blob, even if it joins while another reader is being told that nobody has it', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const { source, order } = bed.blob(randomBytes(10 * KIB))
  const name = bed.coordinators(order.digest).at(-1)!
  const node = bed.node(name)
  const call = node.call.bind(node)
  const [arrived, arrive] = gate()
  let isAnswered = false
  t.mock.method(node, 'call', async (...args: Parameters<typeof call>) => {
    const answer = await call(...args)
    isAnswered = true
    await arrived
    return answer
  })
  const first = get(bed, name, { digest: order.digest })
  await until(() => isAnswered)
  const second = get(bed, name, order)
  await pass(bed.clock, 10)
  arrive()
  for (const got of await bed.during(Promise.all([first, second]))) assert.ok(got.equals(source.bytes))
})

test('a transfer goes on until its last client leaves', async (t) => {
  const bed = await BlobBed.open(t, NODES)
  const [ended, end] = gate()
  const bytes = randomBytes(60 * KIB)
  const { source, order } = bed.blob(bytes, ended)
  const [one, two] = await bed.during(Promise.all([bed.of('n1').open(order, FOREVER), bed.of('n1').open(order, FOREVER)]))
  const remote = await bed.during(bed.of('n2').open(order, FOREVER))
  one.release()
  one.release()
  two.release()
  end()
  assert.ok((await bed.during(readAll(remote))).equals(bytes))
  remote.release()
  const leaving = new AbortController()
  const other = bed.blob(randomBytes(5 * KIB))
  const [answers] = gate()
  other.source.answers = answers
  const opening = bed.of('n1').open(other.order, leaving.signal)
  await pass(bed.clock, 100)
  leaving.abort()
  await assert.rejects(opening, failsWith('cancelled'))
  assert.equal(source.fetches, 1)
})

test('when a thousand readers on 250 nodes ask for a blob at once, the registry is read only once', async (t) => {
  const names = Array.from({ length: 250 }, (_, index) => `n${index}`)
  const bed = await BlobBed.open(t, names)
  const { source, order } = bed.blob(randomBytes(2 * KIB))
  const readers = names.flatMap((name) => Array.from({ length: 4 }, () => get(bed, name, order)))
  for (const got of await bed.during(Promise.all(readers))) assert.ok(got.equals(source.bytes))
  assert.equal(source.fetches, 1)
  const asks = bed.cluster.calls.filter((call) => call.endsWith('blob.ask'))
  assert.ok(asks.length <= 300, `${asks.length} questions`)
})

test('a client that joins a low-priority preload raises its priority until it leaves, at the reader and at a peer', async (t) => {
  const bed = await BlobBed.open(t, ['n1', 'n2'])
  const [reading, finish] = gate()
  const { order } = bed.blob(randomBytes(20 * KIB), reading)
  bed.node('n2').defaultPriority = 'low'
  const preloads: ArrivingBlob[] = []
  for (const [name, raised] of Object.entries({ n1: 'high', n2: 'normal' })) {
    preloads.push(await bed.during(bed.of(name).open({ ...order, preload: { priority: 'low' } }, FOREVER)))
    assert.equal(bed.node(name).namedPriorities, 'low')
    const client = await bed.of(name).open(order, FOREVER)
    assert.equal(bed.node(name).namedPriorities, raised)
    client.release()
    assert.equal(bed.node(name).namedPriorities, 'low')
  }
  finish()
  await bed.during(Promise.all(preloads.map(({ whole }) => whole)))
  assert.deepEqual([bed.node('n1').namedPriorities, bed.node('n2').namedPriorities], ['', ''])
})
