/** Orders get the current content of their sources, with as few requests to the sources as possible. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { idOf } from '../contents/testing/fake-content.ts'
import { Bed, failsWith, KIB, URL_A } from './testing/test-bed.ts'
import { passUntil, turns, until } from '../../../system/testing/test-time.ts'

const DOWN = fail('source-failed', { url: URL_A, reason: 'connection refused (ECONNREFUSED) (6 tries)' })

test('a get brings the current version, and reads the source again only if it has changed', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  const get = async (node: string, fresh = false): Promise<string> => {
    bed.clock.advance(1)
    return (await bed.of(node).get({ source: URL_A, fresh }).done).contentId
  }
  assert.equal(await get('n1'), idOf(source.bytes))
  assert.equal(await get('n2'), idOf(source.bytes))
  assert.deepEqual([source.fetches, source.unchanged], [1, 1])
  source.bytes = randomBytes(KIB)
  assert.equal(await get('n1'), idOf(source.bytes))
  assert.equal(await get('n2'), idOf(source.bytes))
  assert.deepEqual([source.fetches, source.unchanged], [2, 2])
  assert.equal(await get('n1', true), idOf(source.bytes))
  assert.deepEqual([source.fetches, source.unchanged], [3, 2], 'fresh reads it whole')
})

test('a send checks the version with one request, and fresh reads the whole source', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2', 'n3'])
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  const send = async (fresh = false): Promise<void> => {
    bed.clock.advance(1)
    const { state } = await bed.send('n1', { source: URL_A, selector: 'role=web', dest: 'a', fresh })
    assert.equal(state, 'done')
    for (const name of ['n2', 'n3']) assert.deepEqual(await bed.delivered(name, 'a'), source.bytes)
  }
  await send()
  await send()
  assert.deepEqual([source.fetches, source.unchanged], [1, 1])
  source.bytes = randomBytes(KIB)
  await send()
  await send(true)
  assert.deepEqual([source.fetches, source.unchanged], [3, 1])
})

test('a restarted owner still asks only whether the source has changed', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1'])
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  await bed.of('n1').get({ source: URL_A }).done
  await until(() => bed.logged.some((line) => line.startsWith('seed1: fetching')))
  await bed.of('seed1').close()
  bed.crash('seed1')
  await bed.start('seed1', { role: 'seed' })
  bed.clock.advance(1)
  assert.equal((await bed.of('n1').get({ source: URL_A }).done).from, 'store')
  assert.deepEqual([source.fetches, source.unchanged], [1, 1])
})

test('orders that come together share an answer that was asked for after they were given', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2', 'n3', 'n4'])
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  await bed.of('n1').get({ source: URL_A }).done
  let answer = (): void => undefined
  source.answers = new Promise((resolve) => {
    answer = resolve
  })
  const gets = []
  for (const name of ['n1', 'n2', 'n3', 'n4']) {
    bed.clock.advance(1)
    gets.push(bed.of(name).get({ source: URL_A }))
    await until(() => bed.cluster.calls.filter((call) => call.endsWith('content.open')).length === 1 + gets.length)
  }
  answer()
  for (const get of gets) assert.equal((await get.done).contentId, idOf(source.bytes))
  assert.deepEqual([source.fetches, source.unchanged], [1, 2], 'one for the first, one for all that came while it was asked')

  // Commands that started before the last request to the source use its answer, however late their order arrives.
  bed.clock.advance(300)
  source.bytes = randomBytes(KIB)
  await bed.of('n2').get({ source: URL_A }, 301).done
  assert.deepEqual([source.fetches, source.unchanged], [1, 2])
  assert.equal((await bed.of('n3').get({ source: URL_A }, 299).done).contentId, idOf(source.bytes))
})

test('an order gets the new version of a source whose old version is still being read', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2', 'n3'])
  let end = (): void => undefined
  const gate = new Promise<void>((resolve) => {
    end = resolve
  })
  const source = bed.cluster.source(URL_A, randomBytes(8 * KIB), gate)
  const old = source.bytes
  const first = bed.of('n1').get({ source: URL_A })
  await until(() => first.info().haveBytes > 0)
  bed.clock.advance(1)
  const second = bed.of('n2').get({ source: URL_A })
  await until(() => second.info().haveBytes > 0)
  assert.deepEqual([source.fetches, source.unchanged], [1, 1], 'it joined')
  source.bytes = randomBytes(8 * KIB)
  bed.clock.advance(1)
  const third = bed.of('n3').get({ source: URL_A })
  await until(() => third.info().haveBytes > 0)
  end()
  assert.deepEqual(
    [(await first.done).contentId, (await second.done).contentId, (await third.done).contentId],
    [idOf(old), idOf(old), idOf(source.bytes)],
  )
  bed.clock.advance(1)
  assert.equal((await bed.of('n1').get({ source: URL_A }).done).contentId, idOf(source.bytes))
  assert.equal(source.fetches, 2)
})

test('a source that names no version is read again for each order, but by one reader at a time', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  let end = (): void => undefined
  const gate = new Promise<void>((resolve) => {
    end = resolve
  })
  const source = bed.cluster.source(URL_A, randomBytes(8 * KIB), gate)
  source.isNameless = true
  const first = bed.of('n1').get({ source: URL_A })
  await until(() => first.info().haveBytes > 0)
  bed.clock.advance(1)
  const second = bed.of('n2').get({ source: URL_A })
  await until(() => second.info().haveBytes > 0)
  end()
  await Promise.all([first.done, second.done])
  assert.equal(source.fetches, 1)
  bed.clock.advance(1)
  await bed.of('n1').get({ source: URL_A }).done
  assert.equal(source.fetches, 2)
})

test('while a source without versions is being read, a send does not take that reading, since the source may have changed', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  let end = (): void => undefined
  const source = bed.cluster.source(URL_A, randomBytes(8 * KIB), new Promise<void>((resolve) => void (end = resolve)))
  source.isNameless = true
  const first = bed.of('n1').get({ source: URL_A })
  await until(() => first.info().haveBytes > 0)
  source.bytes = randomBytes(8 * KIB)
  bed.clock.advance(1)
  const sent = await bed.of('n1').send({ source: URL_A, selector: 'name=n2', dest: 'a' })
  end()
  await Promise.all([first.done, sent.ended])
  assert.deepEqual(await bed.delivered('n2', 'a'), source.bytes)
})

test('a source that cannot be reached fails an order, which may ask for the last content instead', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const source = bed.cluster.source(URL_A, randomBytes(KIB))
  await bed.of('n1').get({ source: URL_A }).done
  source.failure = DOWN
  bed.clock.advance(1)
  for (const order of [
    () => bed.of('n2').get({ source: URL_A }).done,
    () => bed.of('n1').send({ source: URL_A, selector: 'name=n2' }),
    () => bed.of('n2').get({ source: URL_A, fresh: true }).done,
  ]) {
    await assert.rejects(order, (error) => {
      assert.ok(isPolycastError(error, 'source-failed'))
      assert.match(error.message, /connection refused/)
      assert.match(error.advice, /Its last content is still on (seed1|n1), and may be old: --stale-if-error takes it/)
      return true
    })
  }
  assert.equal((await bed.of('n2').get({ source: URL_A, staleIfError: true }).done).contentId, idOf(source.bytes))
  assert.equal((await bed.send('n1', { source: URL_A, selector: 'name=n2', dest: 'a', staleIfError: true })).state, 'done')
  assert.deepEqual(await bed.delivered('n2', 'a'), source.bytes)

  // The owner has lost it, and another node has it.
  bed.node('seed1').disk.contents.clear()
  bed.clock.advance(1)
  await assert.rejects(bed.of('n1').get({ source: URL_A, staleIfError: false }).done, failsWith('source-failed'))
  assert.equal((await bed.of('n1').get({ source: URL_A, staleIfError: true }).done).contentId, idOf(source.bytes))
  bed.clock.advance(1)
  source.failure = fail('source-not-found', { url: URL_A, status: 404 })
  await assert.rejects(bed.of('n1').get({ source: URL_A, staleIfError: true }).done, failsWith('source-not-found'))
})

test('signed URLs of one object are read once; one whose signature is refused does not spoil the others', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'seed2', 'seed3', 'n1', 'n2', 'n3'])
  const bytes = randomBytes(KIB)
  const signed = (number: number): string => `${URL_A}?X-Amz-Expires=60&X-Amz-Signature=s3cr3t${number}`
  const sources = [1, 2, 3].map((number) => bed.cluster.source(signed(number), bytes))
  sources[0]!.failure = fail('source-forbidden', { url: URL_A, status: 403 })
  const gets = [1, 2, 3].map((number) => bed.of(`n${number}`).get({ source: signed(number) }).done)
  await assert.rejects(gets[0]!, failsWith('source-forbidden'))
  for (const get of gets.slice(1)) assert.equal((await get).contentId, idOf(bytes))
  assert.equal(sources[1]!.fetches + sources[2]!.fetches, 1)
  const written = await Promise.all(['seed1', 'seed2', 'seed3'].map((name) => readFile(join(bed.directory, name, 'catalog'), 'utf8')))
  for (const text of [...bed.logged, ...written]) assert.doesNotMatch(text, /s3cr3t/)
})

test('a reading that its reader cancels is begun again for the gets and deliveries that wait for it', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2'])
  const bytes = randomBytes(8 * KIB)
  let cancel = (): void => undefined
  const unwanted = fail('cancelled', { reason: 'nobody waits for the content any more' })
  const source = bed.cluster.source(URL_A, bytes, new Promise((_, reject) => (cancel = () => reject(unwanted))))
  const got = bed.of('n1').get({ source: URL_A })
  await until(() => got.info().haveBytes > 0)
  await bed.of('n2').send({ source: URL_A, selector: 'name=n1', dest: 'f', id: 'd' })
  await until(() => bed.cluster.calls.includes('n2>n1 delivery.offer'))
  await turns()
  delete source.gate
  cancel()
  assert.equal((await bed.awaited(got.done)).contentId, idOf(bytes))
  assert.equal((await bed.shown('n2', 'd', ({ state }) => state !== 'running')).state, 'done')
})

test('a signature that ends while its URL is read for all does not end the orders with others', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'n1', 'n2', 'n3'])
  const bytes = randomBytes(8 * KIB)
  const signed = (number: number): string => `${URL_A}?X-Amz-Signature=${number}`
  const forbidden = fail('source-forbidden', { url: URL_A, status: 403 })
  let end = (): void => undefined
  const first = bed.cluster.source(signed(1), bytes, new Promise((_, reject) => (end = () => reject(forbidden))))
  for (const number of [2, 3]) bed.cluster.source(signed(number), bytes)
  const opened = bed.of('n1').get({ source: signed(1) })
  await until(() => opened.info().haveBytes > 0)
  const joined = bed.of('n2').get({ source: signed(2) })
  await until(() => joined.info().haveBytes > 0)
  const sent = await bed.of('n3').send({ source: signed(3), selector: 'name=n2', dest: 'f' })
  const sender = bed.node('n3')
  const takeReceipt = sender.handlers.get('delivery.receipt')!
  let receipts = 0
  sender.onCall('delivery.receipt', (params, from) => takeReceipt(params, from).finally(() => receipts++))
  first.failure = forbidden
  end()
  assert.equal((await joined.done).contentId, idOf(bytes))
  // The receiver tells of the refusal before the sender has another ticket.
  await until(() => receipts > 0)
  await passUntil(bed.clock, () => sent.info().state !== 'running')
  assert.equal(sent.info().state, 'done', JSON.stringify(sent.info()))
  assert.equal(first.fetches, 1)
  await opened.done.catch(failsWith('source-forbidden'))
})

test('a key that the order gives joins URLs that have nothing else in common', async (t) => {
  const bed = await Bed.open(t, ['seed1', 'seed2', 'seed3', 'n1', 'n2'])
  const mirrors = ['http://127.0.0.1:9/one/a', 'http://127.0.0.1:9/two/b']
  const sources = mirrors.map((url) => bed.cluster.source(url, randomBytes(KIB)))
  const [first, second] = await Promise.all(
    mirrors.map((source, index) => bed.of(`n${index + 1}`).get({ source, sourceKey: 'release 7' }).done),
  )
  assert.equal(first!.contentId, second!.contentId)
  assert.equal(sources[0]!.fetches + sources[1]!.fetches, 1)
})
