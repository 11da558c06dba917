/** The choice of the older blob for a difference, and differences that are useless or find no room. */
import assert from 'node:assert/strict'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import { someFiles, tarOf, type TarFile } from '../../../../../core/differences/testing/tar-fixture.ts'
import { Random } from '../../../../../core/lib/random.ts'
import { fail } from '../../../../../system/errors.ts'
import { BlobDifferences } from './blob-differences.ts'
import type { DifferencesParts } from './blob-differences.ts'
import { differenceParams, joinOlder, splitOlder } from '../blob-messages.ts'

const blob = (last: string): string => `sha256:${last.repeat(64)}`

test('when the disk has no room for a difference, its thread is freed, and the difference is made once there is room', async () => {
  let running = 0
  let hasRoom = false
  let isRefusedAtOnce = true
  const parts = {
    dataPlane: { beginDelivery: () => () => undefined, read: () => Promise.resolve(new Uint8Array(0)) },
    layers: {
      async *make() {
        running++
        try {
          for (let piece = 0; piece < 5; piece++) yield Uint8Array.of(piece)
        } finally {
          running--
        }
      },
    },
    publisher: {
      complete: () => Promise.resolve(undefined),
      made: async (pieces: AsyncIterable<Uint8Array>) => {
        if (!isRefusedAtOnce) for await (const _piece of pieces) if (!hasRoom) break
        if (!hasRoom) throw fail('quota-exceeded', { needed: 2, quota: 1, free: 0 })
        return { ticket: { swarmId: 'ab', trackers: [], name: 'difference' }, sealed: new Promise(() => undefined) }
      },
    },
    log: { debug: () => undefined },
    held: (digest: string) => Promise.resolve({ contentId: digest.slice(7), totalBytes: 2 ** 21 }),
    reading: () => undefined,
    closing: new AbortController().signal,
  } as unknown as DifferencesParts
  const differences = new BlobDifferences(parts)
  const order = { digest: blob('b'), older: [blob('a')], mayWait: true }
  for (isRefusedAtOnce of [true, false]) {
    await assert.rejects(differences.serve(order), /quota/i)
    assert.equal(running, 0)
  }
  hasRoom = true
  assert.equal((await differences.serve(order)).state, 'come')
  assert.equal(running, 0)
})

const [web, jobs] = [1, 2].map((seed) => someFiles(new Random(seed), 12, 20_000)) as [TarFile[], TarFile[]]
const LAYERS = new Map(
  Object.entries({
    'web 1': web.slice(0, -1),
    'web 2': web,
    'web 2, renamed': web.map((file, at) => (at === 0 ? { ...file, name: 'renamed' } : file)),
    'half of web': [...web.slice(0, 7), ...jobs.slice(7)],
    jobs,
    mail: jobs.toReversed(),
  }).map(([name, files]) => [name, gzipSync(tarOf(files))]),
)

/** A provider of `LAYERS`, whose differences all turn out too long after they have begun. `older` asks it about `web 2`. */
function provider(): { older: (names: string[], mayWait?: boolean) => Promise<string>; ends: Promise<unknown>[] } {
  const ends: Promise<unknown>[] = []
  const parts = {
    dataPlane: { beginDelivery: () => () => undefined, read: (id: string) => Promise.resolve(LAYERS.get(id)) },
    layers: {
      async *make() {
        yield* [Uint8Array.of(1), Uint8Array.of(2)]
        throw fail('difference-impossible', { reason: 'it is too long' })
      },
    },
    publisher: {
      made: (pieces: AsyncIterable<Uint8Array>) => {
        const sealed = nextTurn().then(async () => ({ contentId: (await buffer(pieces)).toString('hex') }))
        ends.push(sealed)
        return Promise.resolve({ ticket: { swarmId: 'ab' }, sealed })
      },
    },
    log: { debug: () => undefined },
    held: (name: string) => Promise.resolve(LAYERS.has(name) ? { contentId: name, totalBytes: 2 ** 21 } : undefined),
    reading: () => undefined,
    closing: new AbortController().signal,
  } as unknown as DifferencesParts
  const differences = new BlobDifferences(parts)
  const older = async (names: string[], mayWait = true): Promise<string> => {
    const answer = await differences.serve({ digest: 'web 2', older: names, mayWait })
    return answer.state === 'come' ? answer.older : answer.state
  }
  return { older, ends }
}

test('the most similar older blob is taken; a useless difference ends without a failure, and the next best follows', async () => {
  const { older, ends } = provider()
  for (const expected of ['web 1', 'half of web', 'none']) {
    assert.equal(await older(['jobs', 'not here', 'half of web', 'mail', 'web 1']), expected)
    await Promise.all(ends)
  }
  assert.equal(ends.length, 2)
})

test('among older blobs that are about equally like the newer one, the first is taken', async () => {
  assert.equal(await provider().older(['jobs', 'web 2, renamed', 'web 2']), 'web 2, renamed')
})

test('of older blobs that are all unlike the newer one, only the first is tried', async () => {
  const { older, ends } = provider()
  assert.equal(await older(['mail', 'jobs'], false), 'making')
  assert.equal(await older(['mail', 'jobs']), 'mail')
  await Promise.all(ends)
  assert.equal(await older(['mail', 'jobs'], false), 'none')
})

test('a question with many older blobs has only four in its first list', () => {
  const question = { digest: blob('0'), older: ['1', '2', '3', '4', '5', '6'].map(blob) }
  const sent = differenceParams.parse(splitOlder(question))
  assert.equal(sent.older.length, 4)
  assert.deepEqual(joinOlder(sent), question)
})
