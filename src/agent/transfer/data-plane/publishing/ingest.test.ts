/** The batches in which a source that is still being read reaches the swarm. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { chunksOf, fastDirectory, openSample, randomBytes } from '../../store/testing/store-fixture.ts'
import { gate, until } from '../../../../system/testing/test-time.ts'
import { ingest, type Ingested } from './ingest.ts'
import { SourceMeter } from '../meters/source-meter.ts'
import type { Session } from '../sessions/session.ts'
import type { Payload } from '../buffers/slabs.ts'
import { realPlane } from '../testing/real-plane.ts'

const PART_BYTES = 16 * 1024
const BYTES = randomBytes('source', 128 * PART_BYTES)
/** The shortest time between two batches, ms. */
const BATCH_MS = 20

/** Reads a source into a real store; `onBatch` is told of each signed batch. */
async function read(
  t: TestContext,
  chunks: AsyncIterable<Uint8Array>,
  onBatch: () => void = () => undefined,
  hasLength = true,
): Promise<Ingested> {
  const { store } = await openSample(t, fastDirectory(t))
  const session = {
    ended: t.signal,
    peer: { strideChunks: 4 },
    use: () => () => undefined,
    manifestGrew: onBatch,
    appended: () => undefined,
    host: { options: { stallTimeoutMs: 60_000 } },
    lanes: { content: { passed: () => undefined } },
    readAhead: { keep: (_first: number, _count: number, run: Payload) => run.release() },
    completed: () => Promise.resolve(),
    fail: () => undefined,
  } as unknown as Session
  return ingest(
    {
      totalBytes: hasLength ? BYTES.length : undefined,
      treeBytes: 0,
      name: 'source',
      mediaType: '',
      chunks,
      meter: new SourceMeter(),
      signal: t.signal,
    },
    store,
    (stored) => Object.assign(session, { stored }),
  )
}

test('a source that comes in small parts is signed by time, and not for each part', async (t) => {
  async function* parts(): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < BYTES.length; at += PART_BYTES) {
      yield BYTES.subarray(at, at + PART_BYTES)
      await sleep(1)
    }
  }
  let batches = 0
  const begunAt = performance.now()
  const { sealed } = await read(t, parts(), () => batches++)
  assert.equal((await sealed).totalBytes, BYTES.length)
  // A slow machine is allowed more. The first batch, the last one and the seal do not wait.
  assert.ok(batches <= 3 + (performance.now() - begunAt) / BATCH_MS, `${batches} batches`)
})

test('all chunks that have ended are handed on while the source pauses', async (t) => {
  const [goOn, release] = gate()
  const half = BYTES.length / 2
  async function* parts(): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < half; at += PART_BYTES) yield BYTES.subarray(at, at + PART_BYTES)
    await goOn
    yield BYTES.subarray(half)
  }
  const { session, sealed } = await read(t, parts())
  const { stored } = session
  const ended = chunksOf(BYTES.subarray(0, half), stored.manifest.averageBytes).lengths.length - 1
  await until(() => stored.manifest.knownChunks === ended)
  release()
  assert.equal((await sealed).totalBytes, BYTES.length)
})

test('each piece of a made content can be read before the next one is made, however short it is', async (t) => {
  const plane = await realPlane(t, 'maker')
  const [goOn, release] = gate()
  async function* pieces(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('one ')
    yield Buffer.from('two ')
    await goOn
    yield Buffer.from('three')
  }
  const { ticket, sealed } = await plane.publishMade(pieces(), { name: 'made' })
  assert.equal(Buffer.from(await plane.read(ticket.swarmId, 0, 8, AbortSignal.timeout(60_000))).toString(), 'one two ')
  release()
  assert.equal((await sealed).totalBytes, 13)
})

test('the producer of a content is stopped when the content is removed', async (t) => {
  const plane = await realPlane(t, 'maker')
  const [stopped, noteStopped] = gate()
  async function* endless(): AsyncGenerator<Uint8Array> {
    try {
      for (;;) yield Buffer.from('more ')
    } finally {
      noteStopped()
    }
  }
  const { ticket, sealed } = await plane.publishMade(endless(), { name: 'made' })
  await plane.remove(ticket.swarmId, { force: true })
  await assert.rejects(sealed)
  await stopped
})

test('a source of unknown length may end in zeros', async (t) => {
  const bytes = Buffer.concat([BYTES, Buffer.alloc(BYTES.length)])
  const { sealed, session } = await read(t, Readable.from([bytes]), undefined, false)
  assert.equal((await sealed).totalBytes, bytes.length)
  assert.ok(bytes.equals(readFileSync(session.stored.path)))
})
