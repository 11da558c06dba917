import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test, type TestContext } from 'node:test'
import { fail } from '../../../../system/errors.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { until } from '../../../../system/testing/test-time.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import { readUpTo } from '../../../transfer/sources/read-up-to.ts'
import { serve, UnrulyServer } from '../../../transfer/sources/testing/unruly-server.ts'
import { FAR_RANGE_MS, MAX_NEAR_BYTES } from './far-range.ts'
import { openPassingBlob } from './passing-blob.ts'
import { ResumingBlob, type ReadableBlob, type ResumingOptions } from './resuming-blob.ts'

const BYTES = randomBytes(2 * MAX_NEAR_BYTES)
const FOOTER = BYTES.length - 1000

/** A blob whose first 1000 bytes have arrived. The others come when `arrive` is called. */
async function bedOf(t: TestContext, hasWayOut: boolean = true) {
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  server.on('/blob', serve({ bytes: BYTES }))
  const clock = new ManualClock(0)
  const seen = { waits: 0, bypasses: 0, releases: 0 }
  const { promise: arrived, resolve: arrive } = Promise.withResolvers<void>()
  const arriving: ReadableBlob = {
    from: 'peers',
    totalBytes: BYTES.length,
    async *read(from, to, signal) {
      if (to > 1000) seen.waits++
      if (to > 1000) await unlessAborted(arrived, signal)
      yield BYTES.subarray(from, to)
    },
    release: () => void seen.releases++,
  }
  const { signal } = new AbortController()
  const order = {
    digest: `sha256:${'0'.repeat(64)}`,
    size: BYTES.length,
    ...(hasWayOut && { source: { url: server.url('/blob').href, headers: {} } }),
  }
  const ignore = (): void => undefined
  const options: ResumingOptions = {
    name: 'the blob',
    clock,
    log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
    bypass: (broken) => openPassingBlob(order, {}, signal, broken).finally(() => seen.bypasses++),
    onBytes: ignore,
  }
  const blob = new ResumingBlob(arriving, options, signal)
  t.after(() => blob.release())
  /** Begins to read the footer, and lets the cluster's time run out. */
  const readLate = async (): Promise<{ footer: Promise<Buffer> }> => {
    const footer = readUpTo(blob.read(FOOTER, BYTES.length))
    await until(() => seen.waits > 0)
    clock.advance(FAR_RANGE_MS)
    return { footer }
  }
  return { blob, options, arriving, arrive, seen, readLate, ranges: () => server.requests.map(({ headers }) => headers.range) }
}

test('when a far range is late, only that range is read from the source, even after a near range', async (t) => {
  const { blob, seen, readLate, ranges } = await bedOf(t)
  assert.deepEqual(await readUpTo(blob.read(0, 100)), BYTES.subarray(0, 100))
  assert.deepEqual(await (await readLate()).footer, BYTES.subarray(FOOTER))
  assert.deepEqual([ranges(), seen.releases], [[`bytes=${FOOTER}-${BYTES.length - 1}`], 1])
})

test('a far range that arrives in time does not touch the source', async (t) => {
  const { blob, arrive, seen } = await bedOf(t)
  arrive()
  assert.deepEqual([await readUpTo(blob.read(FOOTER, BYTES.length)), seen.bypasses], [BYTES.subarray(FOOTER), 0])
})

test('a node that cannot reach the source waits for the cluster', async (t) => {
  const { arrive, seen, readLate } = await bedOf(t, false)
  const { footer } = await readLate()
  await until(() => seen.bypasses > 0)
  arrive()
  assert.deepEqual([await footer, seen.releases], [BYTES.subarray(FOOTER), 0])
})

test('if the cluster fails, a far range is read without the bytes before it, and a near one is checked', async (t) => {
  const [far, near] = [await bedOf(t), await bedOf(t)]
  for (const { arriving } of [far, near])
    arriving.read = () => ({ [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(fail('no-space', { path: 'here' })) }) })
  assert.deepEqual(await readUpTo(far.blob.read(FOOTER, BYTES.length)), BYTES.subarray(FOOTER))
  await assert.rejects(readUpTo(near.blob.read(1000, BYTES.length)), { code: 'digest-mismatch' })
})

test('a stream turns to the source once, and again only for a token that has expired', async (t) => {
  const failing = (code: 'source-failed' | 'source-forbidden'): ReadableBlob => ({
    from: 'registry',
    totalBytes: 3,
    async *read(from) {
      yield BYTES.subarray(from, from + 1)
      if (from < 2) throw fail(code, { url: 'of the test', reason: 'it stalls', status: 401 })
    },
    release: () => undefined,
  })
  const { options } = await bedOf(t)
  const read = (code: Parameters<typeof failing>[0]): Promise<Buffer> => {
    const bypass = (): Promise<ReadableBlob> => Promise.resolve({ ...failing(code), isPassing: true })
    return readUpTo(new ResumingBlob(failing(code), { ...options, bypass }, new AbortController().signal).read(0, 3))
  }
  await assert.rejects(read('source-failed'), { code: 'source-failed' })
  assert.deepEqual(await read('source-forbidden'), BYTES.subarray(0, 3))
})
