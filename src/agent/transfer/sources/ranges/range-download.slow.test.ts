import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { open } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { test, type TestContext } from 'node:test'
import { fail } from '../../../../system/errors.ts'
import { createHttpSource, withDefaults, type HttpSourceOptions } from '../http-source.ts'
import { NO_PROXIES, proxySettings } from '../proxies/proxy.ts'
import { CERTIFICATE } from '../testing/certificate.ts'
import { ProxyServer } from '../testing/proxy-server.ts'
import { answer, inTurn, raw, serve, UnrulyServer, type Handler } from '../testing/unruly-server.ts'
import type { RemoteObject } from './download-plan.ts'
import { downloadInRanges, type DownloadOptions } from './range-download.ts'
import { streamOfVersion } from './ranged-url.ts'
import { downloadBed, type DownloadBed } from './testing/download-bed.ts'

const MIB = 1024 * 1024
const BYTES = createHash('shake128', { outputLength: 6 * MIB + 123 }).digest()
const SERVED = { bytes: BYTES, etag: '"1"', writeBytes: 256 * 1024 }
const good = serve(SERVED)
const NO_LIMIT = { bytesPerSec: Infinity, waitMs: () => 0, take: () => undefined, taken: () => Promise.resolve() }

type Changes = Partial<DownloadOptions> & { http?: HttpSourceOptions; object?: Partial<RemoteObject>; bytes?: Buffer }

interface Fetch {
  readonly server: UnrulyServer
  readonly bed: DownloadBed
  readonly counts: { receivedBytes: number; retries: number; otherVersions: number }
  /** Downloads `/a`, and checks the file. */
  readonly run: (more?: Changes) => Promise<void>
}

async function fetchOf(t: TestContext, handler: Handler, scheme: 'http' | 'https' = 'http'): Promise<Fetch> {
  const server = await UnrulyServer.start(scheme)
  t.after(() => server.close())
  server.on('/a', handler)
  const bed = await downloadBed(t, BYTES.length)
  const counts = { receivedBytes: 0, retries: 0, otherVersions: 0 }
  const run: Fetch['run'] = async ({ http: given, object: other, bytes = BYTES, ...more } = {}) => {
    const settings = { connectTimeoutMs: 600_000, idleTimeoutMs: 600_000, maxRedirects: 3, caFile: '', proxies: NO_PROXIES, ...given }
    const http = { retryPauseMs: 2, onRetry: () => void counts.retries++, ...settings }
    const url = server.url('/a')
    const version = { totalBytes: BYTES.length, etag: '"1"' }
    const validator = JSON.stringify({ kind: 'http', isDateStrong: false, ...version })
    const stream: RemoteObject['stream'] = (offset, signal) =>
      streamOfVersion(createHttpSource(url, http), { validator, offset, signal }, () => counts.otherVersions++)
    const place = { position: 0, bytes: BYTES.length, lastRequestAt: Infinity }
    const object = { url: () => url.href, headers: {}, location: url.href, version, stream, ...place, ...other }
    const onReceived = (count: number): void => void (counts.receivedBytes += count)
    const options = { settings, retrying: withDefaults(http), maxConnections: 8, limit: NO_LIMIT, onReceived, ...more }
    await downloadInRanges(() => [{ object, position: 0, end: BYTES.length }], options, bed)
    assert.equal(bed.prefix(), BYTES.length)
    assert.ok((await bed.written()).equals(bytes))
  }
  return { server, bed, counts, run }
}

function firstByteOf({ headers }: IncomingMessage): number {
  return Number(/\d+/.exec(headers.range ?? '0')![0])
}

/** One handler for requests that begin in the first MiB, and another for the rest. */
function laterOn(later: Handler): Handler {
  return (request, response, count) => (firstByteOf(request) < MIB ? good : later)(request, response, count)
}

for (const scheme of ['http', 'https'] as const) {
  test(`each byte comes once over ${scheme}`, async (t) => {
    const { server, counts, run } = await fetchOf(t, good, scheme)
    await run({ http: { authorities: [CERTIFICATE] } })
    assert.deepEqual([counts.receivedBytes, counts.retries], [BYTES.length, 0])
    assert.ok(server.requests.every(({ headers }) => headers['if-range'] === '"1"'))
    await server.deserted()
  })

  test(`ranges over ${scheme} go through the proxy`, async (t) => {
    const { server, run } = await fetchOf(t, good, scheme)
    const proxy = await ProxyServer.start()
    t.after(() => proxy.close())
    const environment = { all_proxy: `http://u:p@127.0.0.1:${proxy.port}`, no_proxy: '<-loopback>' }
    await run({ http: { authorities: [CERTIFICATE], proxies: proxySettings({ httpProxy: '', httpsProxy: '', noProxy: '' }, environment) } })
    assert.ok(proxy.asked.length > 1 && proxy.asked.every(({ authorization }) => authorization === 'Basic dTpw'))
    assert.ok(server.requests.every(({ headers }) => /-\d/.test(headers.range ?? '')))
  })
}

test('a connection carries one range after the other', async (t) => {
  const ports = new Set<number | undefined>()
  const { server, run } = await fetchOf(t, (request, response, count) => {
    ports.add(request.socket.remotePort)
    good(request, response, count)
  })
  await run({ maxConnections: 1 })
  assert.ok(ports.size < server.requests.length)
})

test('when the certificate has an unknown authority, the error suggests --ca-file', async (t) => {
  const { server, run } = await fetchOf(t, good, 'https')
  await assert.rejects(run(), { code: 'source-failed', message: /--ca-file/ })
  assert.equal(server.requests.length, 0)
})

test('a source that stays away or silent fails after the retries, with the cause', async (t) => {
  const faults: [Handler, RegExp][] = [
    [answer(503), /HTTP 503 \(3 tries\)/],
    [answer(429, { 'retry-after': '9999' }), /asks to wait 9999 s/],
    [() => undefined, /did not answer for 0.04 s \(3 tries\)/],
    [raw('nonsense\r\n\r\n'), /does not speak HTTP/],
  ]
  for (const [fault, message] of faults) {
    const { run } = await fetchOf(t, fault)
    await assert.rejects(run({ http: { retries: 2, ...(message.source.includes('0.04') ? { idleTimeoutMs: 40 } : {}) } }), { message })
  }
})

test('a refusal midway fails the download, and the prefix holds the bytes that have come', async (t) => {
  const forbidden = answer(403)
  const ranges = laterOn(forbidden)
  const { bed, run } = await fetchOf(t, (request, ...rest) => (request.headers.range === undefined ? forbidden : ranges)(request, ...rest))
  await assert.rejects(run(), { code: 'source-forbidden' })
  assert.equal(bed.prefix(), MIB)
})

test('when a server forbids ranges but gives the whole file, one stream finishes the download', async (t) => {
  const { counts, run } = await fetchOf(t, laterOn(answer(403)))
  await run()
  assert.equal(counts.otherVersions, 0)
})

test('a redirect is remembered, is followed again when its URL has expired, and gets no credentials', async (t) => {
  const store = await UnrulyServer.start()
  t.after(() => store.close())
  store.on('/old', inTurn(good, good, good, good, answer(403)))
  store.on('/new', good)
  const { server, run } = await fetchOf(t, (request, response, count) =>
    answer(307, { location: store.url(count <= 4 ? '/old' : '/new').href })(request, response, count),
  )
  await run({ object: { headers: { Authorization: 'secret' } } })
  assert.ok(server.requests.every(({ headers }) => headers.authorization === 'secret'))
  assert.ok(store.requests.every(({ headers }) => headers.authorization === undefined))
  assert.ok(store.requestsFor('/old').length > 4 && store.requestsFor('/new').length > 0)
})

test('another version midway fails the download, whether or not the server honours If-Range', async (t) => {
  for (const honoursIfRange of [true, false]) {
    const changed = serve({ ...SERVED, bytes: Buffer.from(BYTES).reverse(), etag: '"2"', honoursIfRange })
    const { bed, run } = await fetchOf(t, (request, response, count) =>
      (request.headers.range?.startsWith('bytes=0-') === true ? good : changed)(request, response, count),
    )
    await assert.rejects(run(), { code: 'source-changed' })
    assert.equal(bed.prefix(), MIB)
  }
})

test('when a mirror has another ETag for the same bytes, one stream finishes the download, and that is reported', async (t) => {
  const mirror = serve({ ...SERVED, etag: '"mirror"' })
  const { counts, run } = await fetchOf(t, inTurn(good, mirror, good, mirror))
  await run()
  assert.equal(counts.otherVersions, 1)
})

test('when a server stops giving ranges, one stream finishes the download', async (t) => {
  for (const fault of [{ knowsRange: false }, { announced: 'none' as const }]) {
    const { counts, run } = await fetchOf(t, laterOn(serve({ ...SERVED, ...fault })))
    await run()
    assert.equal(counts.otherVersions, 0)
  }
})

test('before a credential expires, the rest is asked for at once', async (t) => {
  const { server, run } = await fetchOf(t, good)
  await run({ object: { lastRequestAt: 0 } })
  assert.equal(server.requests.length, 1)
})

test('under a rate limit ranges are short, and all bytes count against it', async (t) => {
  const { server, run } = await fetchOf(t, good, 'https')
  let takenBytes = 0
  await run({ http: { authorities: [CERTIFICATE] }, limit: { ...NO_LIMIT, bytesPerSec: 6 * MIB, take: (bytes) => (takenBytes += bytes) } })
  assert.equal(takenBytes, BYTES.length)
  assert.ok(server.requests.some(({ headers }) => headers.range === `bytes=0-${(3 * MIB) / 4 - 1}`))
})

test('a download ends when it is cancelled or a lane dies', async (t) => {
  const ends = {
    cancelled: (bed: DownloadBed) => bed.abort.abort(),
    internal: (bed: DownloadBed) => bed.ports[0]!.end(fail('internal', { reason: 'the lane has crashed' })),
  }
  for (const [code, end] of Object.entries(ends)) {
    const fetch: Fetch = await fetchOf(t, () => end(fetch.bed))
    await assert.rejects(fetch.run(), { code })
  }
})

test('when the file cannot be written, the error names it', async (t) => {
  const { bed, run } = await fetchOf(t, good)
  const readOnly = await open(bed.path, 'r')
  t.after(() => readOnly.close())
  Object.assign(bed, { fd: readOnly.fd })
  await assert.rejects(run(), { code: 'data-dir-unusable', message: new RegExp(bed.path) })
})
