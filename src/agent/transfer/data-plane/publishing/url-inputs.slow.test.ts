import assert from 'node:assert/strict'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { Bitfield } from '../../../../core/lib/bitfield.ts'
import { FtpServer } from '../../sources/ftp/testing/ftp-server.ts'
import type { Listing } from '../../sources/kinds/listed-source.ts'
import { NO_PROXIES } from '../../sources/proxies/proxy.ts'
import { downloadBed } from '../../sources/ranges/testing/download-bed.ts'
import type { Signatures } from '../../sources/s3/signature.ts'
import { answer, inTurn, serve, UnrulyServer, type Handler } from '../../sources/testing/unruly-server.ts'
import type { Store } from '../../store/contract.ts'
import { randomBytes } from '../../store/testing/store-fixture.ts'
import type { UrlInput } from '../data-plane.ts'
import { SourceMeter } from '../meters/source-meter.ts'
import { nodeLimits } from '../testing/node-limits.ts'
import { UrlInputs } from './url-inputs.ts'
import { INITIAL_STATE } from '../rest/saved-state.ts'

const MIB = 1024 * 1024
const BYTES = Buffer.from(randomBytes('a large source', 17 * MIB))
const SERVED = { bytes: BYTES, etag: '"1"', writeBytes: MIB, headers: { 'accept-ranges': 'bytes' } }
const VERSION = JSON.stringify({ kind: 'http', etag: '"1"', isDateStrong: false, totalBytes: BYTES.length })
const SETTINGS = { connectTimeoutMs: 600_000, idleTimeoutMs: 600_000, retries: 2, retryPauseMs: 1, maxRedirects: 1, caFile: '' }

/** A store whose one content has the first 5 MiB and the 8th. */
const HELD_BYTES = 6 * MIB
const manifest = {
  knownChunks: 17,
  knownBytes: BYTES.length,
  chunkAt: (offset: number) => Math.floor(offset / MIB),
  chunkOffset: (chunk: number) => chunk * MIB,
}
const have = new Bitfield(manifest.knownChunks)
for (const chunk of [0, 1, 2, 3, 4, 7]) have.set(chunk)
const part = {
  manifest,
  have,
  recovered: () => Promise.resolve(),
  info: () => ({ name: 'a', mediaType: 'a/b', haveBytes: HELD_BYTES, totalBytes: BYTES.length }),
  readBytes: (offset: number, length: number) => Promise.resolve(BYTES.subarray(offset, offset + length)),
}
const store = { find: () => part } as unknown as Store

const signAgain = (keys: string[]): Promise<Signatures> => Promise.resolve({ query: {}, signatures: keys.map(() => 'new') })

async function serverOf(t: TestContext, handler: Handler): Promise<UnrulyServer> {
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  server.on('/a', handler)
  return server
}

/** Reads an input as the ingest does, and checks its bytes. */
async function read(
  t: TestContext,
  input: UrlInput,
  maxConnections = 16,
  held?: string,
): Promise<[way: 'ranges' | 'stream', receivedBytes: number]> {
  const settings = { ...SETTINGS, maxConnections, proxies: NO_PROXIES }
  const counts = { ...INITIAL_STATE.stats }
  const inputs = new UrlInputs({ settings, counts, ...nodeLimits(), store: () => store, bringing: () => undefined, log: () => undefined })
  const { signal } = new AbortController()
  const { stream } = (await inputs.open(input, {
    held,
    isForImages: true,
    priority: () => 'normal',
    onOtherVersion: assert.fail,
    meter: new SourceMeter(),
    signal,
  }))!
  const bed = await downloadBed(t, BYTES.length)
  await stream.download?.(bed)
  assert.ok((await (stream.download === undefined ? buffer(stream.chunks) : bed.written())).equals(BYTES))
  assert.equal(counts['source.registryBytes'], input.isForCache === true ? 0 : counts['source.receivedBytes'])
  return [stream.download === undefined ? 'stream' : 'ranges', counts['source.receivedBytes']]
}

test('a large source that offers ranges is read in ranges, with an ETag, a date or a digest', async (t) => {
  const { etag: _etag, ...nameless } = SERVED
  for (const [served, more] of [
    [SERVED, {}],
    [{ ...nameless, lastModified: new Date(0) }, {}],
    [nameless, { digest: 'sha256:0' }],
  ] as const) {
    const server = await serverOf(t, serve(served))
    assert.deepEqual(await read(t, { url: server.url('/a').href, ...more }), ['ranges', BYTES.length])
  }
})

test('a source is read in one request if it has no ranges or version, expires soon, or may use only one connection', async (t) => {
  const expiring = `/a?Expires=${Math.round(Date.now() / 1000) + 30}`
  for (const [served, path, connections] of [
    [{ ...SERVED, headers: {} }, '/a', 16],
    [{ ...SERVED, etag: 'W/"1"' }, '/a', 16],
    [SERVED, expiring, 16],
    [SERVED, '/a', 1],
  ] as const) {
    const server = await serverOf(t, answer(404))
    server.on(path, serve(served))
    assert.deepEqual(await read(t, { url: server.url(path).href }, connections), ['stream', BYTES.length])
    assert.equal(server.requests.length, 1)
  }
})

test('the first answer is read to its end if a second request is refused or gets no range', async (t) => {
  for (const second of [answer(403), answer(503), serve({ ...SERVED, knowsRange: false })]) {
    const server = await serverOf(t, inTurn(serve(SERVED), second))
    assert.deepEqual(await read(t, { url: server.url('/a').href }), ['stream', BYTES.length])
  }
})

test('held bytes are not read again, unless they are of another version', async (t) => {
  const input = { url: (await serverOf(t, serve(SERVED))).url('/a').href, parts: ['part'] }
  assert.deepEqual(await read(t, { ...input, partsVersion: VERSION }), ['ranges', BYTES.length - HELD_BYTES])
  assert.deepEqual(await read(t, { ...input, digest: 'sha256:0' }), ['ranges', BYTES.length - HELD_BYTES])
  assert.deepEqual(await read(t, { ...input, partsVersion: VERSION.replace('1', '0') }), ['ranges', BYTES.length])
})

test('when a version is required, any other is refused, both in the first answer and in a later range', async (t) => {
  const other = serve({ ...SERVED, bytes: Buffer.alloc(BYTES.length), etag: '"2"' })
  const readFrom = async (handler: Handler) => read(t, { url: (await serverOf(t, handler)).url('/a').href, version: VERSION })
  assert.equal((await readFrom(serve(SERVED)))[0], 'ranges')
  await assert.rejects(readFrom(other), { code: 'source-changed' })
  await assert.rejects(readFrom(inTurn(serve(SERVED), serve(SERVED), other)), { code: 'source-changed' })
})

test('a large file of the cache is read in ranges alone, or as one stream if its server has none', async (t) => {
  for (const proof of [{ version: VERSION }, { digest: `sha256:${'0'.repeat(64)}` }]) {
    const server = await serverOf(t, serve(SERVED))
    const input = { url: server.url('/a').href, bytes: BYTES.length, isForCache: true, ...proof }
    assert.deepEqual(await read(t, input), ['ranges', BYTES.length])
    assert.ok(server.requests.every(({ headers }) => headers.range !== undefined))
    server.on('/a', serve({ ...SERVED, knowsRange: false, headers: {} }))
    assert.deepEqual(await read(t, input), ['stream', BYTES.length])
  }
})

test('a large source that was read before is asked for one byte at first, unless its URL may work only once', async (t) => {
  const older = VERSION.replace('1', '0')
  const server = await serverOf(t, serve(SERVED))
  const url = server.url('/a').href
  assert.deepEqual(await read(t, { url, isReusable: true }, 16, older), ['ranges', BYTES.length])
  const asked = server.requests.splice(0).map(({ headers }) => /^bytes=(\d+)-(\d+)$/.exec(headers.range ?? '')!)
  assert.equal(asked[0]![0], 'bytes=0-0')
  assert.ok(asked.every(Boolean))
  server.on('/a', inTurn(serve(SERVED), answer(403)))
  assert.deepEqual(await read(t, { url }, 16, older), ['stream', BYTES.length])
})

test('a source that was read in ranges before is read as one stream if it has none now, refuses them, or names no version', async (t) => {
  const refusing: Handler = (request, ...rest) => (request.headers.range === undefined ? serve(SERVED) : answer(403))(request, ...rest)
  const { etag: _etag, ...nameless } = SERVED
  for (const [handler, requests] of [
    [serve({ ...SERVED, knowsRange: false, headers: {} }), 1],
    [refusing, 3],
    [serve(nameless), 2],
  ] as const) {
    const server = await serverOf(t, handler)
    const input = { url: server.url('/a').href, isReusable: true }
    assert.deepEqual(await read(t, input, 16, VERSION.replace('1', '0')), ['stream', BYTES.length])
    assert.equal(server.requests.length, requests)
  }
})

test('an FTP download resumes at the first missing byte if the version is the same', async (t) => {
  const server = await FtpServer.start()
  t.after(() => server.close())
  const partsVersion = JSON.stringify({ kind: 'ftp', totalBytes: BYTES.length, modified: '20200101123456' })
  const input = { url: server.url('a').href, parts: ['part'], partsVersion }
  server.put('a', BYTES, '20200101123456')
  assert.deepEqual(await read(t, input), ['stream', BYTES.length - 5 * MIB])
  server.put('a', BYTES, '20200101000001')
  assert.deepEqual(await read(t, input), ['stream', BYTES.length])
  assert.deepEqual(server.offsets, [5 * MIB - 1024, 0])
})

test('parts with a fixed date are not continued, since they may be of another build', async (t) => {
  const { etag: _etag, ...nameless } = SERVED
  for (const [date, bytes] of [
    [0, BYTES.length],
    [1_600_000_123_000, BYTES.length - HELD_BYTES],
  ] as const) {
    const lastModified = new Date(date)
    const server = await serverOf(t, serve({ ...nameless, lastModified }))
    const partsVersion = JSON.stringify({
      kind: 'http',
      lastModified: lastModified.toUTCString(),
      isDateStrong: true,
      totalBytes: BYTES.length,
    })
    assert.deepEqual(await read(t, { url: server.url('/a').href, parts: ['part'], partsVersion }), ['ranges', bytes])
  }
})

async function prefixOf(t: TestContext): Promise<{ server: UnrulyServer; url: string; listing: Listing }> {
  const server = await serverOf(t, answer(404))
  const ends = [100, 200, 200, 6 * MIB, 9 * MIB, BYTES.length]
  const files = ends.slice(1).map((end, index) => {
    // The store names no ETag for one object.
    const etag = index === 3 ? '' : `e${index}`
    server.on(`/${index}`, serve({ bytes: BYTES.subarray(ends[index], end), etag: `"e${index}"`, writeBytes: MIB }))
    return { key: String(index), bytes: end - ends[index]!, etag, modifiedAt: 0 }
  })
  const listing = { location: 's3://b', name: 'b', at: server.url('/').href, tree: BYTES.subarray(0, 100), files, version: 'v' }
  return { server, url: 's3://b/', listing }
}

test('a prefix of large objects is read in ranges, and goes on from held bytes', async (t) => {
  const { server, url, listing } = await prefixOf(t)
  assert.deepEqual(await read(t, { url, listing }), ['ranges', BYTES.length - 100])
  // The object without an ETag is read whole, with the MiB of it that is held.
  assert.deepEqual(await read(t, { url, listing, parts: ['part'], partsVersion: 'v' }), ['ranges', BYTES.length - HELD_BYTES + MIB])
  server.on('/4', serve({ bytes: BYTES.subarray(9 * MIB), etag: '"new"' }))
  await assert.rejects(read(t, { url, listing }), { code: 'source-changed', message: /s3:\/\/b\/4 .*in the listing/ })
})

test('when the signature of a range request is refused, the download continues with a new signature', async (t) => {
  const { server, url, listing } = await prefixOf(t)
  const large = {
    ...listing,
    files: [{ key: 'a', bytes: BYTES.length - 100, etag: '1', modifiedAt: 0 }],
    signed: { query: {}, signatures: ['old'] },
  }
  server.on('/a?X-Amz-Signature=old', answer(403))
  server.on('/a?X-Amz-Signature=new', serve({ ...SERVED, bytes: BYTES.subarray(100) }))
  assert.deepEqual(await read(t, { url, listing: large, signAgain }), ['ranges', BYTES.length - 100])
  assert.ok(server.requests.every(({ headers }) => headers.range !== undefined))
  server.on('/a?X-Amz-Signature=new', answer(403))
  await assert.rejects(read(t, { url, listing: large, signAgain }), { code: 'object-refused' })
})
