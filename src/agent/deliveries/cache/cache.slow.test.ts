/** The cache between a client and an upstream: what it shares, what it passes on, and how it fails. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { fail } from '../../../system/errors.ts'
import type { HttpSourceOptions } from '../../transfer/sources/http-source.ts'
import { answer, inTurn, raw, serve, type Handler } from '../../transfer/sources/testing/unruly-server.ts'
import { MAX_SMALL_BYTES } from './file-naming.ts'
import { MAX_NEAR_BYTES } from '../contents/blobs/far-range.ts'
import { cacheFor, serverFor, type Got } from './testing/cache-bed.ts'

const LARGE = randomBytes(3 * MAX_SMALL_BYTES)
const OTHER = randomBytes(LARGE.length)
const SMALL = randomBytes(1000)
const FILE = { bytes: LARGE, etag: '"1"', writeBytes: 65_536 }

/** A cache whose upstream `u` has one file, `/u/f.bin`. */
async function bedOf(t: TestContext, handler: Handler, source?: HttpSourceOptions) {
  const server = await serverFor(t)
  server.on('/base/f.bin', handler)
  const cache = await cacheFor(t, { u: server.url('/base') }, source)
  const get = (headers: Record<string, string> = {}) => cache.ask('/u/f.bin', { headers })
  return { server, ...cache, get, ranges: () => server.requests.map(({ headers }) => headers.range) }
}

function assertGot({ status, isWhole, body }: Got, bytes: Buffer, wanted = 200): void {
  assert.deepEqual([status, isWhole, body.length], [wanted, true, bytes.length])
  assert.ok(body.equals(bytes))
}

test('a small or empty file takes one request and does not go through the cluster', async (t) => {
  const bed = await bedOf(t, inTurn(serve({ bytes: SMALL, etag: '"1"' }), serve({ bytes: Buffer.alloc(0) })))
  const got = await bed.get()
  assertGot(got, SMALL)
  assert.deepEqual([got.headers.etag, got.headers['content-range'], bed.server.requests.length], ['"1"', undefined, 1])
  assertGot(await bed.get(), Buffer.alloc(0))
  assert.deepEqual([bed.supply.orders, bed.given], [[], { passed: SMALL.length }])
})

test('a large file is read once, and each later request only checks its version', async (t) => {
  const bed = await bedOf(t, serve({ ...FILE, headers: { 'content-type': 'application/zip' } }))
  assertGot(await bed.get(), LARGE)
  const again = await bed.get({ 'accept-encoding': 'gzip' })
  assertGot(again, LARGE)
  assert.deepEqual([again.headers.etag, again.headers['content-type']], ['"1"', 'application/zip'])
  const first = `bytes=0-${MAX_SMALL_BYTES - 1}`
  assert.deepEqual(bed.ranges(), [first, undefined, first])
  assert.deepEqual([bed.given, bed.supply.readers], [{ upstream: LARGE.length, disk: LARGE.length }, 0])
  assert.equal((await bed.get({ 'if-none-match': '"1"' })).status, 304)
})

test('a file is shared even if its server supports no ranges and gives only a date', async (t) => {
  const bed = await bedOf(t, serve({ bytes: LARGE, knowsRange: false, lastModified: new Date('2020-01-02T03:04:05Z') }))
  for (let time = 0; time < 2; time++) assertGot(await bed.get(), LARGE)
  assert.equal(bed.given['disk'], LARGE.length)
})

test('a file that changes is never served stale, even if it changes between the version check and the download', async (t) => {
  const [one, two] = [serve(FILE), serve({ ...FILE, bytes: OTHER, etag: '"2"' })]
  const bed = await bedOf(t, inTurn(one, one, two))
  assertGot(await bed.get(), LARGE)
  assertGot(await bed.get(), OTHER)
  const racing = await bedOf(t, inTurn(one, two))
  const got = await racing.get()
  assertGot(got, OTHER)
  assert.deepEqual([got.headers.etag, racing.supply.blobs.size], ['"2"', 0])
})

test('when a file is replaced by one of the same length and date, its first bytes reveal the change', async (t) => {
  let bytes = LARGE
  const bed = await bedOf(t, (...given) => serve({ ...FILE, bytes })(...given))
  assertGot(await bed.get(), LARGE)
  bytes = OTHER
  for (const headers of [{}, { accept: 'application/json' }] as Record<string, string>[]) assertGot(await bed.get(headers), OTHER)
  assert.equal(bed.given['disk'], OTHER.length)
})

test('a file with a fixed date is not shared, since a new build may differ only after its first bytes', async (t) => {
  const bytes = Buffer.from(LARGE)
  const bed = await bedOf(t, serve({ bytes, lastModified: new Date(1000) }))
  assertGot(await bed.get(), bytes)
  bytes[bytes.length - 1]! ^= 1
  assertGot(await bed.get(), bytes)
})

test('a file that changed within the current second is read after that second, since it could change under the same ETag', async (t) => {
  const now = new Date('2020-01-02T03:04:05Z')
  let bytes = LARGE
  const bed = await bedOf(t, (...given) => serve({ ...FILE, bytes, lastModified: now, headers: { date: now.toUTCString() } })(...given))
  const waits: number[] = []
  t.mock.method(bed.clock, 'schedule', (delayMs: number, callback: () => void) => {
    if (delayMs === 1000 && waits.push(delayMs) === 1) {
      bytes = OTHER
      setImmediate(callback)
    }
    return () => undefined
  })
  assertGot(await bed.get(), OTHER)
  assert.deepEqual(waits, [1000])
})

test('answers that must not or cannot be shared are passed on whole', async (t) => {
  const { etag: _etag, ...nameless } = FILE
  const forbidding = [
    { 'cache-control': 'max-age=9, No-Store' },
    { 'cache-control': 'private="a, b"' },
    { vary: '*' },
    { 'content-encoding': 'br' },
  ]
  for (const served of [nameless, { ...FILE, etag: 'W/"1"' }, ...forbidding.map((headers) => ({ ...FILE, headers }))]) {
    const bed = await bedOf(t, serve(served))
    assertGot(await bed.get(), LARGE)
    assert.deepEqual(bed.supply.orders, [])
  }
  const bed = await bedOf(t, serve(FILE))
  assertGot(await bed.get({ 'cache-control': 'no-store' }), LARGE)
  assert.deepEqual([bed.supply.orders, bed.ranges()], [[], [undefined]])
})

test('clients with other credentials or other values of Vary never share bytes, even under one ETag', async (t) => {
  for (const [name, headers] of [
    ['authorization', {}],
    ['private-token', {}],
    ['cookie', {}],
    ['x-jwt', {}],
    ['accept-language', { vary: 'Accept-Language' }],
  ] as const) {
    const bed = await bedOf(t, (request, ...rest) =>
      serve({ ...FILE, headers, bytes: request.headers[name] === 'a' ? LARGE : OTHER })(request, ...rest),
    )
    assertGot(await bed.get({ [name]: 'a' }), LARGE)
    assertGot(await bed.get({ [name]: 'b' }), OTHER)
    assertGot(await bed.get(), OTHER)
    assertGot(await bed.get({ [name]: 'a', 'npm-session': 'any' }), LARGE)
    assert.equal(bed.given['disk'], LARGE.length)
    assert.equal(bed.supply.orders[0]!.isPublic, name === 'accept-language')
  }
})

test('a public file is shared between credentials, but only with those that the upstream accepts now', async (t) => {
  const granted = serve({ ...FILE, headers: { 'cache-control': 'public' } })
  const refusing = answer(401, { 'www-authenticate': 'Basic' })
  const bed = await bedOf(t, (request, ...rest) => (request.headers.authorization === undefined ? refusing : granted)(request, ...rest))
  assertGot(await bed.get({ authorization: 'a' }), LARGE)
  assertGot(await bed.get({ authorization: 'b' }), LARGE)
  const refused = await bed.get()
  assert.deepEqual([bed.given['disk'], refused.status, refused.headers['www-authenticate']], [LARGE.length, 401, 'Basic'])
})

test('a download resumes from the cluster unless the version differs, and a short range is passed on', async (t) => {
  const bed = await bedOf(t, serve(FILE))
  assertGot(await bed.get({ range: 'bytes=10-19' }), LARGE.subarray(10, 20), 206)
  assert.deepEqual(bed.supply.orders, [])
  assertGot(await bed.get({ range: 'bytes=500-', 'if-range': '"1"' }), LARGE.subarray(500), 206)
  assertGot(await bed.get({ range: 'bytes=500-', 'if-range': '"0"' }), LARGE)
  const beyond = await bed.get({ range: `bytes=${LARGE.length}-` })
  assert.deepEqual([beyond.status, beyond.headers['content-range']], [416, `bytes */${LARGE.length}`])
  const small = await bedOf(t, serve({ bytes: SMALL }))
  assertGot(await small.get({ range: 'bytes=500-' }), SMALL.subarray(500), 206)
})

test('a range far into a file starts no download for the cluster, and comes from it only if it is available at once', async (t) => {
  const bed = await bedOf(t, serve(FILE))
  const start = MAX_NEAR_BYTES + 1
  const assertRange = async (): Promise<void> => assertGot(await bed.get({ range: `bytes=${start}-` }), LARGE.subarray(start), 206)
  await assertRange()
  assert.deepEqual([bed.supply.blobs.size, bed.given, bed.logCodes], [0, { passed: LARGE.length - start }, []])
  assertGot(await bed.get(), LARGE)
  await assertRange()
  assert.equal(bed.given['disk'], LARGE.length - start)

  bed.supply.isWaiting = true
  const schedule = bed.clock.schedule.bind(bed.clock)
  t.mock.method(bed.clock, 'schedule', (delayMs: number, callback: () => void) => {
    if (delayMs === 1000) setImmediate(callback)
    return schedule(delayMs, () => undefined)
  })
  await assertRange()
  assert.deepEqual([bed.given['passed'], bed.supply.readers], [2 * (LARGE.length - start), 0])
})

test("a file is passed on if the disk has no room for both the agent's copy and the client's", async (t) => {
  const bed = await bedOf(t, serve(FILE))
  bed.disk.freeBytes = 2 * LARGE.length - 1
  assertGot(await bed.get(), LARGE)
  assert.deepEqual([bed.supply.orders, bed.logCodes], [[], ['cache-passed-through']])
  bed.disk.freeBytes++
  assertGot(await bed.get(), LARGE)
  bed.disk.freeBytes = 0
  assertGot(await bed.get(), LARGE)
  assert.deepEqual(bed.given, { passed: LARGE.length, upstream: LARGE.length, disk: LARGE.length })
})

test('if the cluster fails, before or in the middle of a body, the rest comes from the upstream', async (t) => {
  const bed = await bedOf(t, serve(FILE))
  bed.supply.failures.push(fail('no-space', { path: 'here' }))
  assertGot(await bed.get(), LARGE)
  assert.deepEqual([bed.given, bed.logCodes], [{ passed: LARGE.length }, ['cache-passed-through']])
  bed.supply.cuts.push(400_000, 400_000)
  assertGot(await bed.get(), LARGE)
  assert.deepEqual([bed.ranges().at(-1), bed.given['passed'], bed.supply.readers], ['bytes=400000-', 2 * LARGE.length - 400_000, 0])
})

test('a file that changes while the agent takes over from the cluster ends with an error', async (t) => {
  const bed = await bedOf(t, inTurn(serve(FILE), serve(FILE), serve({ ...FILE, bytes: OTHER, etag: '"2"' })))
  bed.supply.cuts.push(400_000, 400_000)
  assert.equal((await bed.get()).isWhole, false)
})

test('an answer that is cut, or lies about its length, never arrives as a whole file', async (t) => {
  const head = 'HTTP/1.1 200 OK\r\n'
  for (const handler of [
    serve({ bytes: LARGE, knowsRange: false, cutAt: 100_000 }),
    serve({ bytes: LARGE, knowsRange: false, cutAt: 100_000, announced: 'none', ending: 'close' }),
    raw(`${head}content-length: 10\r\n\r\nshort`),
    raw(`${head}content-length: 3\r\n\r\nlonger than that`),
  ]) {
    const bed = await bedOf(t, handler)
    const { status, isWhole } = await bed.get()
    assert.ok(status === 502 || !isWhole, `status ${status}`)
    assert.deepEqual(bed.logCodes, ['cache-request-failed'])
  }
})

test("when an upstream is busy, silent or down, the client gets the upstream's answer or the cause of the failure", async (t) => {
  const busy = await (await bedOf(t, answer(429, { 'retry-after': '7' }))).get()
  assert.deepEqual([busy.status, busy.headers['retry-after']], [429, '7'])
  const silent = await (await bedOf(t, () => undefined, { idleTimeoutMs: 50 })).get()
  assert.equal(silent.status, 502)
  assert.match(String(silent.body), /did not answer.*\nTry again\. .* the upstream's URL/)
  const down = await (await cacheFor(t, { u: 'http://127.0.0.1:1' })).ask('/u/f?signature=secret')
  assert.match(String(down.headers['x-error-message']), /^The source http:\/\/127.0.0.1:1\/f\?\? could not be fetched: .*ECONNREFUSED/)
})

test('when the upstream closes the connection as a request goes out, the request is retried on a new one', async (t) => {
  const bed = await bedOf(
    t,
    inTurn((request) => request.socket.destroy(), serve({ bytes: SMALL })),
  )
  assertGot(await bed.get(), SMALL)
})

test("when a server breaks on the cache's range, before or after its head, the client's own request is passed on", async (t) => {
  for (const bytes of [SMALL, LARGE]) {
    const range = `bytes 0-${Math.min(bytes.length, MAX_SMALL_BYTES) - 1}/${bytes.length}`
    const head = `HTTP/1.1 206 Part\r\netag: "1"\r\ncontent-range: ${range}\r\ncontent-length: ${bytes.length}\r\n\r\n`
    for (const broken of [(request) => request.socket.destroy(), raw(head)] satisfies Handler[]) {
      const whole = serve({ ...FILE, bytes })
      const bed = await bedOf(t, (request, ...rest) => (request.headers.range === undefined ? whole : broken)(request, ...rest))
      assertGot(await bed.get(), bytes)
    }
  }
})

test('a redirect within the upstream goes to the client; other redirects are followed without credentials', async (t) => {
  const cdn = await serverFor(t)
  cdn.on('/x', serve(FILE))
  const bed = await bedOf(
    t,
    inTurn(answer(301, { location: '/base/g.bin?a=1', 'set-cookie': 'a=b' }), answer(302, { location: cdn.url('/x').href })),
  )
  const { status, headers } = await bed.get()
  assert.deepEqual([status, headers.location, headers['set-cookie']], [301, '/u/g.bin?a=1', undefined])
  bed.supply.failures.push(fail('overloaded', { reason: 'test' }))
  assertGot(await bed.get({ authorization: 'a', 'x-own': 'b' }), LARGE)
  assert.deepEqual(
    cdn.requests.map(({ headers }) => headers.authorization ?? headers['x-own']),
    [undefined, undefined],
  )
})

test('the address filter applies to upstreams and their redirects', async (t) => {
  const bed = await bedOf(t, answer(302, { location: 'http://127.0.0.2:1/' }), { allowAddress: (address) => address === '127.0.0.1' })
  const { status, body } = await bed.get()
  assert.equal(status, 403)
  assert.match(String(body), /its address 127.0.0.2/)
})

test('the cache acts as a proxy for the hosts of its upstreams, and for no other host', async (t) => {
  const [bed, other] = [await bedOf(t, serve(FILE)), await serverFor(t)]
  bed.server.on('/moved', answer(301, { location: '/base/f.bin' }))
  assertGot(await bed.ask(bed.server.url('/base/f.bin').href), LARGE)
  assertGot(await bed.get(), LARGE)
  assert.equal(bed.given['disk'], LARGE.length)
  assert.equal((await bed.ask(bed.server.url('/moved').href)).headers.location, bed.server.url('/base/f.bin').href)
  const asked = bed.server.requests.length
  for (const [target, how] of [
    [other.url('/f').href, {}],
    ['/v/f.bin', {}],
    ['/u/../moved', {}],
    ['/u/a/..%2f..%2fmoved', {}],
    ['/u/f.bin', { method: 'PUT' }],
    ['/u/f.bin', { method: 'POST' }],
    ['/u/f.bin', { headers: { origin: 'http://page.example' } }],
    ['/u/f.bin', { headers: { host: 'page.example' } }],
  ] as const)
    assert.equal((await bed.ask(target, how)).status, 403, `${target} ${JSON.stringify(how)}`)
  const socket = connect(Number(new URL(bed.origin).port), '127.0.0.1')
  socket.write(`CONNECT ${bed.server.url('/').host} HTTP/1.1\r\n\r\n`)
  assert.match(String(await buffer(socket)), /^HTTP\/1.1 403 /)
  assert.deepEqual([other.requests, bed.server.requests.length], [[], asked])
})

test('a request that comes back to its agent is refused', async (t) => {
  const bed = await bedOf(t, serve({ bytes: SMALL }))
  await bed.get()
  const { status, body } = await bed.get({ 'cdn-loop': `other, ${String(bed.server.requests[0]!.headers['cdn-loop'])}` })
  assert.equal(status, 403)
  assert.match(String(body), /came back/)
})

test('a download resumes at a server with weak ETags, and at one without ranges', async (t) => {
  const [start, lastModified] = [MAX_NEAR_BYTES + 1, new Date('2020-01-02T03:04:05Z')]
  const range = { range: `bytes=${start}-` }
  assertGot(await (await bedOf(t, serve({ ...FILE, etag: 'W/"1"', lastModified }))).get(range), LARGE.subarray(start), 206)
  assertGot(await (await bedOf(t, serve({ bytes: LARGE, knowsRange: false, lastModified }))).get(range), LARGE)
})

test('pipelined requests go to the upstream one at a time, and are answered in order', async (t) => {
  const bed = await bedOf(t, serve(FILE))
  const givenBefore: number[] = []
  bed.server.on('/base/slow', (_request, response) => response.end('first'))
  bed.server.on('/base/last', (_request, response) => {
    givenBefore.push(Object.values(bed.given).reduce((sum, bytes) => sum + bytes, 0))
    response.end('last')
  })
  const socket = connect(Number(new URL(bed.origin).port), '127.0.0.1')
  await once(socket, 'connect')
  const request = (name: string, more = ''): string => `GET /u/${name} HTTP/1.1\r\nhost: localhost\r\n${more}\r\n`
  socket.write(request('slow') + request('f.bin') + request('last', 'connection: close\r\n'))
  const all = await buffer(socket)
  assert.ok(all.indexOf('\r\n\r\nfirst') > 0 && all.indexOf('\r\n\r\nfirst') < all.indexOf(LARGE))
  assert.equal(String(all.subarray(-8)), '\r\n\r\nlast')
  assert.deepEqual(givenBefore, ['first'.length + LARGE.length])
})
