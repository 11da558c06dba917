import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'
import { fail } from '../../../../system/errors.ts'
import { idOf } from '../../contents/testing/fake-content.ts'
import type { Ticket } from '../../../transfer/data-plane/data-plane.ts'
import { Ledger } from '../ledger/ledger.ts'
import { Bed, failsWith, KIB, URL_A } from '../testing/test-bed.ts'
import { passUntil, until } from '../../../../system/testing/test-time.ts'

test('a get of a URL by many nodes at once is one fetch from the source', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'seed2', 'seed3', 'n1', 'n2', 'n3', 'n4'])
  const source = bed.cluster.source(URL_A, randomBytes(10 * KIB))
  const results = await Promise.all([...bed.services.values()].map((service) => service.get({ source: URL_A }).done))
  assert.equal(source.fetches, 1)
  for (const result of results) assert.equal(result.contentId, idOf(source.bytes))
  assert.deepEqual(results.map((result) => result.from).toSorted(), [
    'cluster',
    'cluster',
    'cluster',
    'cluster',
    'cluster',
    'cluster',
    'source',
  ])
})

test('a get of a local content transfers nothing, and only checks the version of a URL', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const source = bed.cluster.source(URL_A, randomBytes(3 * KIB))
  const first = await bed.of('n1').get({ source: URL_A }).done
  bed.cluster.calls.length = 0
  bed.clock.advance(1)
  const output = join(bed.directory, 'out.bin')
  for (const name of [URL_A, first.contentId, first.contentId.slice(0, 12)]) {
    const result = await bed.of('n1').get({ source: name, output }).done
    assert.equal(result.from, 'store')
    assert.equal(result.path, output)
  }
  assert.deepEqual(bed.cluster.calls, ['n1>seed1 content.open'])
  assert.deepEqual(await readFile(output), source.bytes)
  assert.deepEqual([source.fetches, source.unchanged], [1, 1])
})

test('when two URLs have the same bytes, each get has the name of its own URL', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  const bytes = randomBytes(KIB)
  const names = ['prod.conf', 'test.conf']
  for (const name of names) bed.cluster.source(new URL(name, URL_A).href, bytes)
  for (const name of [...names, ...names]) {
    for (const at of ['n1', 'seed1']) assert.equal((await bed.of(at).get({ source: new URL(name, URL_A).href }).done).name, name)
    bed.clock.advance(1)
  }
})

test('a get by id finds a holder, and fails if there is none', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  bed.cluster.source(URL_A, randomBytes(KIB))
  const { contentId } = await bed.of('n3').get({ source: URL_A }).done
  const result = await bed.of('n1').get({ source: contentId.slice(0, 16) }).done
  assert.equal(result.contentId, contentId)
  assert.equal(result.from, 'cluster')
  await assert.rejects(bed.of('n1').get({ source: 'f'.repeat(64) }).done, failsWith('content-not-found'))
})

test('the owner of a URL that cannot be reached is passed over', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'seed2', 'seed3', 'n1'])
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  for (const name of ['seed1', 'seed2', 'seed3']) bed.cluster.cuts.add(`${bed.node('n1').address} ${bed.node(name).address}`)
  const result = await bed.of('n1').get({ source: URL_A }).done
  assert.equal(result.from, 'source')
  assert.equal(source.fetches, 1)
})

test('an owner that dies during the transfer is replaced by the next', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'seed2', 'n1'])
  const source = bed.cluster.source(URL_A, randomBytes(10 * KIB), new Promise(() => undefined))
  const get = bed.of('n1').get({ source: URL_A })
  await until(() => get.info().haveBytes === 4 * KIB)
  const owner = /^n1>(\w+) content\.open$/m.exec(bed.cluster.calls.join('\n'))?.[1] ?? ''
  bed.cluster.source(URL_A, source.bytes)
  bed.crash(owner)
  bed.cluster.setStatus(owner, 'dead')
  await passUntil(bed.clock, () => get.info().state !== 'running')
  const result = await get.done
  assert.equal(result.contentId, idOf(source.bytes))
  assert.equal(result.from, 'cluster')
  assert.equal(result.reusedBytes, 4 * KIB)
})

test('an owner whose disk breaks during the transfer is replaced by the next', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'seed2', 'n1'])
  let failIt = (_error: Error): void => undefined
  const source = bed.cluster.source(URL_A, randomBytes(10 * KIB), new Promise((_resolve, reject) => (failIt = reject)))
  const get = bed.of('n1').get({ source: URL_A })
  await until(() => bed.cluster.calls.some((call) => call.endsWith('content.sealed')))
  bed.cluster.source(URL_A, source.bytes)
  failIt(fail('data-dir-unusable', { path: '/data', reason: 'input/output error of the disk (EIO)' }))
  await passUntil(bed.clock, () => get.info().state !== 'running')
  assert.equal((await get.done).contentId, idOf(source.bytes))
})

test('headers reach the fetching seed and nothing else', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  await bed.of('n1').get({ source: URL_A.replace('//', '//ann:s3cret-word@'), headers: { 'X-Token': 'another-s3cret' } }).done
  assert.deepEqual(source.headers, {
    'x-token': 'another-s3cret',
    authorization: `Basic ${Buffer.from('ann:s3cret-word').toString('base64')}`,
  })
  await bed.of('n2').get({ source: URL_A }).done
  assert.equal(source.fetches, 2, 'who has no credentials does not get what they opened')
  const written = await Promise.all(['seed1', 'n1', 'n2'].map((name) => readFile(join(bed.directory, name, 'catalog'), 'utf8')))
  for (const text of [...bed.logged, ...written]) assert.doesNotMatch(text, /s3cret|YW5uOnMzY3JldC13b3Jk/)
})

test('the digest of the bytes is checked; a new version at the source is fetched for it', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const sha = (bytes: Buffer): string => `sha256:${createHash('sha256').update(bytes).digest('hex')}`
  const source = bed.cluster.source(URL_A, randomBytes(2 * KIB))
  const old = source.bytes
  await bed.of('n1').get({ source: URL_A, digest: sha(old) }).done
  source.bytes = randomBytes(2 * KIB)
  const result = await bed.of('n1').get({ source: URL_A, digest: sha(source.bytes).toUpperCase().replace('SHA256', 'sha256') }).done
  assert.equal(result.contentId, idOf(source.bytes))
  assert.equal(source.fetches, 2)
  const output = join(bed.directory, 'never')
  await assert.rejects(bed.of('n2').get({ source: URL_A, digest: sha(Buffer.from('x')), output }).done, failsWith('digest-mismatch'))
  await assert.rejects(readFile(output))
  assert.equal((await bed.of('n1').get({ source: 'http://other/', digest: sha(old) }).done).from, 'store', 'found by its digest alone')
  assert.throws(() => bed.of('n1').get({ source: URL_A, digest: 'md5:00' }), failsWith('usage'))
})

test('a content that a peer has only named by a digest is hashed before a get believes that digest', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  const forged = bed.cluster.source('http://forged/', randomBytes(2 * KIB)).bytes
  const { bytes } = bed.cluster.source(URL_A, randomBytes(2 * KIB))
  const digest = `sha256:${createHash('sha256').update(bytes).digest('hex')}`
  await bed.of('n1').get({ source: 'http://forged/' }).done
  bed.crash('n1')
  const ledger = await Ledger.open(join(bed.node('n1').disk.directory, 'catalog'))
  await ledger.record({ t: 'digest', digest, contentId: idOf(forged) })
  await ledger.close()
  await bed.start('n1')

  assert.equal((await bed.of('n1').get({ source: URL_A, digest }).done).contentId, idOf(bytes))
  await assert.rejects(bed.of('n1').get({ source: idOf(forged), digest }).done, failsWith('digest-mismatch'))
})

test('a source that fails at the owner is the error of the get', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  await assert.rejects(bed.of('n1').get({ source: URL_A }).done, failsWith('source-not-found'))
  let failIt = (_error: Error): void => undefined
  bed.cluster.source(
    URL_A,
    randomBytes(8 * KIB),
    new Promise((_resolve, reject) => {
      failIt = reject
    }),
  )
  const get = bed.of('n1').get({ source: URL_A })
  await until(() => bed.cluster.calls.some((call) => call.endsWith('content.sealed')))
  failIt(fail('source-changed', { url: URL_A, reason: 'its ETag changed' }))
  await assert.rejects(get.done, failsWith('source-changed'))
})

test('a get that is cancelled lets the transfer go; others that want the same keep it', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  let release = (): void => undefined
  bed.cluster.source(
    URL_A,
    randomBytes(8 * KIB),
    new Promise((resolve) => {
      release = resolve
    }),
  )
  const [first, second] = [bed.of('n1').get({ source: URL_A }), bed.of('n1').get({ source: URL_A })]
  await until(() => first.info().haveBytes > 0 && second.info().haveBytes > 0)
  first.cancel('the test')
  await assert.rejects(first.done, failsWith('cancelled'))
  assert.equal(first.info().state, 'cancelled')
  assert.equal(bed.node('n1').transfers.size, 1)
  release()
  assert.equal((await second.done).totalBytes, 8 * KIB)
})

test('a get is cancelled at once, although its source has not answered yet', async (t) => {
  const bed = await Bed.open(t, ['seed1'])
  let isAsked = false
  t.mock.method(bed.node('seed1'), 'publish', () => new Promise(() => (isAsked = true)))
  const get = bed.of('seed1').get({ source: URL_A })
  await until(() => isAsked)
  get.cancel('the test')
  await assert.rejects(get.done, failsWith('cancelled'))
})

test('another node cannot have a seed read its files', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  const call = bed.node('n1').call(bed.node('seed1').address, 'content.open', { url: 'file:///etc/hostname' }, { timeoutMs: 1000 })
  await assert.rejects(call, failsWith('source-unsupported'))
})

test('a get that is cancelled while it is written says that it is there; before that it writes nothing', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  const output = join(bed.directory, 'out')
  let release = (): void => undefined
  let isWriting = false
  bed.cluster.outputGate = () => {
    isWriting = true
    return new Promise((resolve) => {
      release = resolve
    })
  }
  const early = bed.of('n1').get({ source: URL_A, output })
  early.cancel('the test')
  await assert.rejects(early.done, failsWith('cancelled'))
  assert.equal(isWriting, false)
  const late = bed.of('n1').get({ source: URL_A, output })
  await until(() => isWriting)
  late.cancel('too late')
  release()
  assert.equal((await late.done).path, output)
  assert.equal(late.info().state, 'done')
  assert.deepEqual(await readFile(output), source.bytes)
})

test('a seed that has collected the content of a URL before it was fetched reads the source again', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  const source = bed.cluster.source(URL_A, randomBytes(3 * KIB))
  await bed.of('seed1').get({ source: URL_A }).done
  const node = bed.node('n1')
  const fetching = t.mock.method(node, 'fetch', ({ swarmId }: Ticket) => {
    fetching.mock.restore()
    bed.node('seed1').disk.contents.clear()
    const done = Promise.reject(fail('content-not-found', { id: swarmId, where: 'on seed1' }))
    return { done, onProgress: () => () => undefined, cancel: () => undefined }
  })
  const result = await bed.awaited(bed.of('n1').get({ source: URL_A }).done)
  assert.deepEqual([result.contentId, source.fetches, node.publishes], [idOf(source.bytes), 2, 0])
})

test('a get keeps its content through a collection, and fetches it again if its file is edited before the output', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  const source = bed.cluster.source(URL_A, randomBytes(3 * KIB))
  const node = bed.node('n1')
  const writing = t.mock.method(node, 'output', async (id: string) => {
    writing.mock.restore()
    assert.equal((await node.gc()).removed, 0)
    node.find(id)!.have.clear()
    throw fail('content-damaged', { id, reason: 'files that held it were changed' })
  })
  const output = join(bed.directory, 'out.bin')
  await bed.awaited(bed.of('n1').get({ source: URL_A, output }).done)
  assert.deepEqual(await readFile(output), source.bytes)
  assert.equal((await node.gc()).removed, 1)
})
