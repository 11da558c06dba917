/** The last answers on disk: their limits, and files that are damaged. */
import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import * as fc from 'fast-check'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { readUpTo } from '../../../transfer/sources/read-up-to.ts'
import { AnswerStore } from './answer-store.ts'

async function bedOf(t: TestContext, limits = { bytes: 100_000, files: 5 }) {
  const dataDirectory = await mkdtemp(join(tmpdir(), 'polycast-answers-'))
  const [clock, ignore] = [new ManualClock(1_700_000_000_000), (): void => undefined]
  const log = { debug: ignore, info: ignore, warn: ignore, error: ignore }
  const store = new AnswerStore({ dataDirectory, clock, log, limits, staleMs: 1000, freeBytes: async () => Infinity })
  t.after(() => store.idle().then(() => rm(dataDirectory, { recursive: true })))
  const directory = join(dataDirectory, 'answers')
  const keep = async (key: string, body: string, ageMs = 0): Promise<void> => {
    clock.advance(1000)
    await store.keep(key, { isPrivate: false }, piecesOf(body), ageMs)
    await store.idle()
  }
  const bodyOf = async (key: string): Promise<string> =>
    String(await readUpTo(store.read(key, (await store.find(key))!.version, 0, Infinity)))
  return { store, clock, directory, keep, bodyOf, names: async () => (await readdir(directory)).toSorted().join(' ') }
}

async function* piecesOf(body: string): AsyncGenerator<Uint8Array> {
  yield Buffer.from(body)
  if (body === 'cut') throw new Error('cut')
}

test('a sweep removes the oldest answers beyond the limits, expired answers, and the leftovers of a crash', async (t) => {
  const { clock, directory, keep, names } = await bedOf(t)
  await mkdir(directory)
  await writeFile(join(directory, 'a.00000000.1'), 'unfinished')
  for (const key of 'abcdefg') await keep(key, key)
  assert.equal(await names(), 'c d e f g')
  for (const key of 'hij') await keep(key, 'x'.repeat(40_000))
  assert.equal(await names(), 'i j')
  clock.advance(8 * 86_400_000)
  await keep('k', 'k')
  assert.equal(await names(), 'k')
})

test('a sweep removes large files before older indexes and small files', async (t) => {
  const { store, keep, names } = await bedOf(t, { bytes: 1_000_000, files: 5 })
  const large = 'x'.repeat(400_000)
  await store.keep('index', { isPrivate: false, isIndex: true }, piecesOf(large))
  await keep('small', 'small')
  for (const key of 'abc') await keep(key, large)
  assert.equal(await names(), 'c index small')
})

test('neither an older answer nor one that is cut replaces the last one', async (t) => {
  const { keep, bodyOf, names } = await bedOf(t)
  await keep('a', 'last')
  await keep('a', 'older', 5000)
  await assert.rejects(keep('a', 'cut'))
  assert.deepEqual([await bodyOf('a'), await names()], ['last', 'a'])
})

test('a damaged body is never given whole, and is written anew with the next answer', async (t) => {
  const { store, directory, keep, bodyOf } = await bedOf(t)
  await keep('a', 'body')
  await writeFile(join(directory, 'a'), 'B', { flag: 'r+' })
  await assert.rejects(store.readWhole('a', (await store.find('a'))!).next(), { code: 'digest-mismatch' })
  await keep('a', 'body')
  assert.equal(await bodyOf('a'), 'body')
})

test('fuzz: a truncated or damaged file either counts as missing or still has a body of the stated length', async (t) => {
  const { store, directory, keep } = await bedOf(t)
  await keep('a', 'body')
  const good = await readFile(join(directory, 'a'))
  const place = fc.nat(good.length - 1)
  const property = fc.property(place, fc.option(fc.nat(255)), async (at, byte) => {
    await writeFile(join(directory, 'a'), byte === null ? good.subarray(0, at) : Buffer.from(good).fill(byte, at, at + 1))
    return [undefined, byte === null ? undefined : 4].includes((await store.find('a'))?.bodyBytes)
  })
  await fc.assert(property, { seed: 20, numRuns: 100, examples: [[0, null]] })
})

test('no range is given of a body that is damaged elsewhere, and its answer is removed', async (t) => {
  const { store, directory, keep, names } = await bedOf(t)
  await keep('a', 'first and last')
  const range = async (): Promise<string> => String(await readUpTo(store.readRange('a', (await store.find('a'))!, 0, 5)))
  assert.equal(await range(), 'first')
  await writeFile(join(directory, 'a'), (await readFile(join(directory, 'a'))).fill('!', 12, 13))
  await assert.rejects(range(), { code: 'digest-mismatch' })
  assert.equal(await names(), '')
})

test('an answer whose description has changed, and still parses, counts as missing', async (t) => {
  const { store, directory, keep } = await bedOf(t)
  await keep('a', 'body')
  const text = await readFile(join(directory, 'a'), 'latin1')
  await writeFile(join(directory, 'a'), text.replace('"isPrivate":false', '"isPrivate": true'), 'latin1')
  assert.equal(await store.find('a'), undefined)
})
