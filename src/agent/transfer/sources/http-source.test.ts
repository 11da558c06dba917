import assert from 'node:assert/strict'
import { createServer, type AddressInfo } from 'node:net'
import { test, type TestContext } from 'node:test'
import { gzipSync } from 'node:zlib'
import { isPolycastError } from '../../../system/errors.ts'
import { createHttpSource, type HttpSourceOptions } from './http-source.ts'
import { CERTIFICATE } from './testing/certificate.ts'
import { describeSource, readAll, rejectsWith, testBytes } from './testing/source-conformance.ts'
import { answer, inTurn, raw, serve, UnrulyServer, type Handler, type Served } from './testing/unruly-server.ts'

const BYTES = testBytes(300_000)
const OTHER = testBytes(300_000, 'b')
const LONG_AGO = new Date('2020-01-02T03:04:05Z')
/** A modification date in the future, so that it is never a strong validator. */
const NOT_YET = new Date('2200-01-01T00:00:00Z')
const QUICK: HttpSourceOptions = { retryPauseMs: 1, longestPauseMs: 5 }
const PATH = '/content.bin'

async function serverFor(t: TestContext, handler: Handler, scheme: 'http' | 'https' = 'http'): Promise<UnrulyServer> {
  const server = await UnrulyServer.start(scheme)
  t.after(() => server.close())
  server.on(PATH, handler)
  return server
}

async function fetchFrom(server: UnrulyServer, options: HttpSourceOptions = {}): Promise<Buffer> {
  return Buffer.from(await readAll(createHttpSource(server.url(PATH), { ...QUICK, ...options })))
}

for (const [name, validators] of Object.entries({ 'an ETag': { etag: '"v1"' }, 'Last-Modified': { lastModified: LONG_AGO } })) {
  describeSource({
    name: `http with ${name}`,
    codes: { missing: 'source-not-found', changed: 'source-changed' },
    create: async (bytes) => {
      const server = await UnrulyServer.start()
      server.on(PATH, serve({ bytes, ...validators }))
      return {
        source: createHttpSource(server.url(PATH), QUICK),
        name: 'content.bin',
        change: async (other) =>
          server.on(PATH, serve({ bytes: other, ...(name === 'an ETag' ? { etag: '"v2"' } : { lastModified: new Date('2021-01-01') }) })),
        remove: async () => server.on(PATH, answer(404)),
        released: () => server.deserted(),
        close: () => server.close(),
      }
    },
  })
}

test('a pause of this process is not taken for a silent server', async (t) => {
  const idleTimeoutMs = 1000
  const server = await serverFor(t, (...request) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, idleTimeoutMs + 100)
    serve({ bytes: BYTES })(...request)
  })
  assert.deepEqual(await fetchFrom(server, { idleTimeoutMs, retries: 0 }), Buffer.from(BYTES))
})

// Faults of network and server that a fetch must survive. The first answer breaks off at 30 %.
const cut: Served = { bytes: BYTES, cutAt: 90_000 }
const survived: { name: string; handler: Handler; ranges: (string | undefined)[] }[] = [
  { name: '500, then 200', handler: inTurn(answer(500), answer(503), serve({ bytes: BYTES })), ranges: [undefined, undefined, undefined] },
  {
    name: '429 with Retry-After',
    handler: inTurn(answer(429, { 'retry-after': '0' }), serve({ bytes: BYTES })),
    ranges: [undefined, undefined],
  },
  {
    name: 'a reset, then the rest by Range',
    handler: inTurn(serve({ ...cut, etag: '"v1"' }), serve({ bytes: BYTES, etag: '"v1"' })),
    ranges: [undefined, 'bytes'],
  },
  {
    name: 'a close in the middle, then the rest by the date',
    handler: inTurn(serve({ ...cut, ending: 'close', lastModified: LONG_AGO }), serve({ bytes: BYTES, lastModified: LONG_AGO })),
    ranges: [undefined, 'bytes'],
  },
  {
    name: 'a reset and 500 before the rest',
    handler: inTurn(serve({ ...cut, etag: '"v1"' }), answer(500), serve({ bytes: BYTES, etag: '"v1"' })),
    ranges: [undefined, 'bytes', 'bytes'],
  },
  {
    name: 'a reset by a server that ignores Range',
    handler: inTurn(serve({ ...cut, etag: '"v1"', knowsRange: false }), serve({ bytes: BYTES, etag: '"v1"', knowsRange: false })),
    ranges: [undefined, 'bytes'],
  },
  {
    name: 'a reset by a server that refuses every Range',
    handler: inTurn(serve({ ...cut, etag: '"v1"' }), answer(416), serve({ bytes: BYTES, etag: '"v1"' })),
    ranges: [undefined, 'bytes', undefined],
  },
  {
    name: 'a range that begins elsewhere',
    handler: inTurn(
      serve({ ...cut, etag: '"v1"' }),
      answer(206, { 'content-range': 'bytes 0-9/300000', etag: '"v1"' }),
      serve({ bytes: BYTES, etag: '"v1"' }),
    ),
    ranges: [undefined, 'bytes', undefined],
  },
  {
    name: 'a reset by a server that tells no version: read again and compared',
    handler: inTurn(serve(cut), serve({ ...cut, cutAt: 50_000 }), serve({ ...cut, cutAt: 200_000 }), serve({ bytes: BYTES })),
    ranges: [undefined, undefined, undefined, undefined],
  },
  {
    name: 'a reset by a server with a weak ETag: read again and compared',
    handler: inTurn(serve({ ...cut, etag: 'W/"v1"' }), serve({ bytes: BYTES, etag: 'W/"v1"' })),
    ranges: [undefined, undefined],
  },
  {
    name: 'a reset within the second of the last change: read again and compared',
    handler: inTurn(serve({ ...cut, lastModified: NOT_YET }), serve({ bytes: BYTES, lastModified: NOT_YET })),
    ranges: [undefined, undefined],
  },
  {
    name: 'ranges that end before the end',
    handler: (request, response, count) => {
      const first = Number(/\d+/.exec(request.headers.range ?? '')?.[0])
      if (count === 1) return serve({ ...cut, etag: '"v1"' })(request, response, count)
      const end = Math.min(first + 100_000, BYTES.length)
      response.writeHead(206, { 'content-range': `bytes ${first}-${end - 1}/300000`, etag: '"v1"' }).end(BYTES.subarray(first, end))
    },
    ranges: [undefined, 'bytes', 'bytes', 'bytes'],
  },
  {
    name: 'a length that only the range tells, and ranges that end before it',
    handler: (request, response, count) => {
      if (count === 1) return serve({ ...cut, announced: 'none', etag: '"v1"' })(request, response, count)
      const first = Number(/\d+/.exec(request.headers.range ?? '')?.[0])
      const end = Math.min(first + 150_000, BYTES.length)
      response.writeHead(206, { 'content-range': `bytes ${first}-${end - 1}/300000`, etag: '"v1"' }).end(BYTES.subarray(first, end))
    },
    ranges: [undefined, 'bytes', 'bytes'],
  },
  {
    name: 'ranges that never tell the length',
    handler: (request, response, count) => {
      if (count === 1) return serve({ ...cut, announced: 'none', etag: '"v1"' })(request, response, count)
      const first = Number(/\d+/.exec(request.headers.range ?? '')?.[0])
      const end = Math.min(first + 150_000, BYTES.length)
      if (first === BYTES.length) return answer(416)(request, response, count)
      response.writeHead(206, { 'content-range': `bytes ${first}-${end - 1}/*`, etag: '"v1"' }).end(BYTES.subarray(first, end))
    },
    ranges: [undefined, 'bytes', 'bytes', 'bytes'],
  },
  {
    name: 'a mirror with another ETag, which sends the whole: its bytes are the same',
    handler: inTurn(serve({ ...cut, etag: '"a"' }), serve({ ...cut, cutAt: 200_000, etag: '"b"' }), serve({ bytes: BYTES, etag: '"b"' })),
    ranges: [undefined, 'bytes', 'bytes'],
  },
  {
    name: 'a mirror with another ETag, which ignores If-Range',
    handler: inTurn(serve({ ...cut, etag: '"a"' }), serve({ bytes: BYTES, etag: '"b"', honoursIfRange: false })),
    ranges: [undefined, 'bytes', undefined],
  },
  {
    name: 'a mirror whose copy has another date',
    handler: inTurn(serve({ ...cut, lastModified: LONG_AGO }), serve({ bytes: BYTES, lastModified: new Date('2021-01-01') })),
    ranges: [undefined, 'bytes'],
  },
  {
    name: 'a weak ETag beside an old date: read again and compared',
    handler: inTurn(
      serve({ ...cut, etag: 'W/"v1"', lastModified: LONG_AGO }),
      serve({ bytes: BYTES, etag: 'W/"v1"', lastModified: LONG_AGO }),
    ),
    ranges: [undefined, undefined],
  },
  { name: 'bytes that trickle', handler: serve({ bytes: testBytes(300), writeBytes: 1 }), ranges: [undefined] },
  { name: 'no announced length', handler: serve({ bytes: BYTES, announced: 'none' }), ranges: [undefined] },
  {
    name: 'a reset without an announced length',
    handler: inTurn(serve({ ...cut, announced: 'none', etag: '"v1"' }), serve({ bytes: BYTES, etag: '"v1"' })),
    ranges: [undefined, 'bytes'],
  },
  {
    name: 'more resets than tries, each after some new bytes',
    handler: (request, response, count) =>
      serve({ bytes: BYTES, etag: '"v1"', ...(count <= 8 ? { cutAt: count * 30_000 } : {}) })(request, response, count),
    ranges: [undefined, ...Array<string>(8).fill('bytes')],
  },
]

for (const { name, handler, ranges } of survived) {
  test(`survives ${name}`, async (t) => {
    const server = await serverFor(t, handler)
    const got = await fetchFrom(server)
    assert.deepEqual(got, Buffer.from(name === 'bytes that trickle' ? testBytes(300) : BYTES))
    assert.deepEqual(
      server.requestsFor(PATH).map((headers) => headers.range?.split('=')[0]),
      ranges,
    )
  })
}

test('the rest is asked for from exactly the byte where it stopped, and only of the same version', async (t) => {
  const server = await serverFor(t, inTurn(serve({ ...cut, etag: '"v1"' }), serve({ bytes: BYTES, etag: '"v1"' })))
  const { chunks } = await createHttpSource(server.url(PATH), QUICK).open({ signal: new AbortController().signal })
  let position = 0
  let before = 0
  for await (const chunk of chunks) {
    if (server.requestsFor(PATH).length === 1) before = position + chunk.length
    position += chunk.length
  }
  const again = server.requestsFor(PATH)[1]
  assert.equal(again?.range, `bytes=${before}-`)
  assert.equal(again?.['if-range'], '"v1"')
})

// The source has another version at the second request: an error, and never a file of both.
const changed: Record<string, Handler> = {
  'and honours If-Range': inTurn(serve({ ...cut, etag: '"v1"' }), serve({ bytes: OTHER, etag: '"v2"' })),
  'and ignores If-Range': inTurn(serve({ ...cut, etag: '"v1"' }), serve({ bytes: OTHER, etag: '"v2"', honoursIfRange: false })),
  'and ignores Range': inTurn(serve({ ...cut, etag: '"v1"' }), serve({ bytes: OTHER, etag: '"v2"', knowsRange: false })),
  'and forgets its ETag': inTurn(serve({ ...cut, etag: '"v1"' }), serve({ bytes: OTHER })),
  'by date': inTurn(
    serve({ ...cut, lastModified: LONG_AGO }),
    serve({ bytes: OTHER, lastModified: new Date('2021-01-01'), honoursIfRange: false }),
  ),
  'by length': inTurn(serve(cut), serve({ bytes: testBytes(299_999) })),
  'and tells nothing': inTurn(serve(cut), serve({ bytes: OTHER })),
  'and tells nothing, not even a length': inTurn(
    serve({ ...cut, announced: 'none' }),
    serve({ bytes: testBytes(1000), announced: 'none' }),
  ),
}

for (const [name, handler] of Object.entries(changed)) {
  test(`a source that changes half-way ${name} is an error`, async (t) => {
    await rejectsWith(fetchFrom(await serverFor(t, handler)), 'source-changed')
  })
}

test('a version is not taken for the same before its first bytes were compared: the rest of it does not follow those of another', async (t) => {
  const [first, second] = [
    { bytes: BYTES, etag: '"1"', cutAt: 200_000 },
    { bytes: OTHER, etag: '"2"' },
  ]
  // The second reading breaks off before it comes to where the first one ended.
  const server = await serverFor(t, inTurn(serve(first), serve({ ...second, cutAt: 100 }), serve(second)))
  await rejectsWith(fetchFrom(server), 'source-changed')
})

test('a piece of unknown length is not the end, whatever the server says when it is asked for more', async (t) => {
  const [part, total] = [{ etag: '"1"', 'content-length': '1000' }, BYTES.length]
  const piece: Handler = (_, response) =>
    response.writeHead(206, { ...part, 'content-range': `bytes 100000-100999/*` }).end(BYTES.subarray(100_000, 101_000))
  for (const then of [answer(503), serve({ bytes: BYTES, etag: '"1"', knowsRange: false })]) {
    const begun = serve({ bytes: BYTES, etag: '"1"', announced: 'none', cutAt: 100_000, writeBytes: 100_000 })
    const server = await serverFor(t, inTurn(begun, piece, then, serve({ bytes: BYTES, etag: '"1"' })))
    assert.equal((await fetchFrom(server)).length, total)
  }
})

test('the validator is that of the version that was read last', async (t) => {
  const server = await serverFor(t, inTurn(serve({ ...cut, etag: '"a"' }), serve({ bytes: BYTES, etag: '"b"' })))
  const stream = await createHttpSource(server.url(PATH), QUICK).open({ signal: new AbortController().signal })
  assert.match(stream.validator ?? '', /\\"a\\"/)
  for await (const _ of stream.chunks) continue
  assert.match(stream.validator ?? '', /\\"b\\"/)
})

const held: { name: string; first: Served; now: Served; isSame: boolean; condition?: string; requests?: number }[] = [
  { name: 'an ETag', first: { bytes: BYTES, etag: '"a"' }, now: { bytes: BYTES, etag: '"a"' }, isSame: true, condition: '"a"' },
  {
    name: 'an ETag, by a server that ignores the condition',
    first: { bytes: BYTES, etag: '"a"' },
    now: { bytes: BYTES, etag: '"a"', knowsCondition: false },
    isSame: true,
    condition: '"a"',
  },
  { name: 'another ETag', first: { bytes: BYTES, etag: '"a"' }, now: { bytes: OTHER, etag: '"b"' }, isSame: false, condition: '"a"' },
  {
    name: 'a weak ETag and a date that tells versions apart',
    first: { bytes: BYTES, etag: 'W/"a"', lastModified: LONG_AGO },
    now: { bytes: BYTES, etag: 'W/"a"', lastModified: LONG_AGO },
    isSame: true,
    condition: 'W/"a"',
  },
  { name: 'a weak ETag alone', first: { bytes: BYTES, etag: 'W/"a"' }, now: { bytes: OTHER, etag: 'W/"a"' }, isSame: false },
  {
    name: 'a date',
    first: { bytes: BYTES, lastModified: LONG_AGO },
    now: { bytes: BYTES, lastModified: LONG_AGO },
    isSame: true,
  },
  {
    name: 'a date, by a server that knows no ranges',
    first: { bytes: BYTES, lastModified: LONG_AGO },
    now: { bytes: BYTES, lastModified: LONG_AGO, knowsRange: false },
    isSame: true,
  },
  {
    name: 'a date before it, as of a version that was put back',
    first: { bytes: BYTES, lastModified: LONG_AGO },
    now: { bytes: OTHER, lastModified: new Date('2019-01-01') },
    isSame: false,
  },
  {
    name: 'the same date and another length',
    first: { bytes: BYTES, lastModified: LONG_AGO },
    now: { bytes: testBytes(10), lastModified: LONG_AGO },
    isSame: false,
    requests: 2,
  },
  {
    name: 'a date within its second',
    first: { bytes: BYTES, lastModified: NOT_YET },
    now: { bytes: OTHER, lastModified: NOT_YET },
    isSame: false,
  },
  {
    name: "nginx's ETag of a date within its second",
    first: ofNginx(BYTES, NOT_YET),
    now: ofNginx(OTHER, NOT_YET),
    isSame: false,
  },
  {
    name: "nginx's ETag of an older date",
    first: ofNginx(BYTES, LONG_AGO),
    now: ofNginx(BYTES, LONG_AGO),
    isSame: true,
    condition: ofNginx(BYTES, LONG_AGO).etag,
  },
  { name: 'no version at all', first: { bytes: BYTES }, now: { bytes: BYTES }, isSame: false },
]

function ofNginx(bytes: Uint8Array, lastModified: Date) {
  return { bytes, lastModified, etag: `"${(lastModified.getTime() / 1000).toString(16)}-${bytes.length.toString(16)}"` }
}

for (const { name, first, now, isSame, condition, requests = 1 } of held) {
  test(`a source with ${name} ${isSame ? 'has not' : 'may have'} changed`, async (t) => {
    const server = await serverFor(t, inTurn(serve(first), serve(now)))
    const source = createHttpSource(server.url(PATH), QUICK)
    const { signal } = new AbortController()
    const stream = await source.open({ signal })
    for await (const _ of stream.chunks) continue
    const changed = await source.openIfChanged(stream.validator ?? 'none', { signal })
    assert.equal(changed === undefined, isSame)
    const bytes: Uint8Array[] = []
    for await (const chunk of changed?.chunks ?? []) bytes.push(Uint8Array.from(chunk))
    if (!isSame) assert.deepEqual(Buffer.concat(bytes), Buffer.from(now.bytes))
    assert.equal(server.requests.length, 1 + requests)
    assert.equal(server.requests[1]?.headers['if-none-match'], condition)
    assert.equal(server.requests[1]?.headers['if-modified-since'], undefined)
  })
}

// Without a length and without chunks the end of the connection is the end of the content, and a cut looks the same.
const HALF = Buffer.from(BYTES.subarray(0, 150_000)).toString('latin1')
const endsWithConnection = (headers: string): Handler => {
  return (_, response) => void response.socket?.end(`HTTP/1.1 200 OK\r\n${headers}Connection: close\r\n\r\n${HALF}`, 'latin1')
}

test('a content that ends with the connection is asked for its rest, where the server knows ranges', async (t) => {
  const doubts: string[] = []
  const first = endsWithConnection('ETag: "v1"\r\nAccept-Ranges: bytes\r\n')
  const options: HttpSourceOptions = { onDoubtfulEnd: () => doubts.push('doubt') }
  const longer = await serverFor(t, inTurn(first, serve({ bytes: BYTES, etag: '"v1"' })))
  assert.deepEqual(await fetchFrom(longer, options), Buffer.from(BYTES))
  const whole = await serverFor(t, inTurn(first, answer(416)))
  assert.equal((await fetchFrom(whole, options)).length, 150_000)
  assert.deepEqual(doubts, [])
})

test('an end that cannot be told from a cut connection is reported', async (t) => {
  let doubts = 0
  const options: HttpSourceOptions = { onDoubtfulEnd: () => doubts++ }
  assert.equal((await fetchFrom(await serverFor(t, endsWithConnection('')), options)).length, 150_000)
  assert.equal(doubts, 1)
  const ignoresRange = inTurn(endsWithConnection('ETag: "v1"\r\nAccept-Ranges: bytes\r\n'), serve({ bytes: OTHER, etag: '"v2"' }))
  assert.equal((await fetchFrom(await serverFor(t, ignoresRange), options)).length, 150_000)
  assert.equal(doubts, 2)
  await fetchFrom(await serverFor(t, serve({ bytes: BYTES, announced: 'none' })), options)
  assert.equal(doubts, 2)
})

test('Retry-After is waited for as asked, beyond the longest pause of our own', async (t) => {
  const server = await serverFor(t, answer(503, { 'retry-after': '45' }))
  const abort = new AbortController()
  const pauses: number[] = []
  const onRetry = (pauseMs: number): void => {
    pauses.push(pauseMs)
    abort.abort()
  }
  await rejectsWith(readAll(createHttpSource(server.url(PATH), { ...QUICK, onRetry }), { signal: abort.signal }), 'cancelled')
  assert.deepEqual(pauses, [45_000])
})

test('a source that asks to wait for longer than an agent does is given up at once, and the error says so', async (t) => {
  const server = await serverFor(t, answer(429, { 'retry-after': '3600' }))
  await assert.rejects(
    fetchFrom(server),
    (error) => isPolycastError(error, 'source-failed') && /HTTP 429 and asks to wait 3600 s/.test(error.message),
  )
  assert.equal(server.requests.length, 1)
})

for (const [status, code] of [
  [404, 'source-not-found'],
  [410, 'source-not-found'],
  [401, 'source-forbidden'],
  [403, 'source-forbidden'],
  [400, 'source-failed'],
  [204, 'source-failed'],
  [304, 'source-failed'],
] as const) {
  test(`HTTP ${status} is ${code} at once`, async (t) => {
    const server = await serverFor(t, answer(status))
    await rejectsWith(fetchFrom(server), code)
    assert.equal(server.requests.length, 1)
  })
}

test('HTTP 500 for ever is an error that says so, after the tries', async (t) => {
  const server = await serverFor(t, answer(500))
  await assert.rejects(fetchFrom(server, { retries: 2 }), (error) => {
    assert.ok(isPolycastError(error, 'source-failed'))
    assert.match(error.message, /HTTP 500 \(3 tries\)/)
    return true
  })
  assert.equal(server.requests.length, 3)
})

test('a server that is not there is an error that says so', async () => {
  const server = await UnrulyServer.start()
  const url = server.url(PATH)
  await server.close()
  await assert.rejects(
    readAll(createHttpSource(url, QUICK)),
    (error) => isPolycastError(error, 'source-failed') && /connection refused/.test(error.message),
  )
})

test('fewer bytes than announced, each time, is an error that tells both numbers', async (t) => {
  const short: Served = { bytes: testBytes(1000), announced: 1500, ending: 'close', etag: '"v1"', knowsRange: false }
  await assert.rejects(fetchFrom(await serverFor(t, serve(short))), (error) => {
    assert.ok(isPolycastError(error, 'source-short'))
    assert.deepEqual([error.params['expected'], error.params['received']], [1500, 1000])
    return true
  })
})

test('more bytes than announced is an error', async (t) => {
  const body = 'x'.repeat(1000)
  await rejectsWith(fetchFrom(await serverFor(t, raw(`HTTP/1.1 200 OK\r\nContent-Length: 900\r\n\r\n${body}`))), 'source-short')
})

test('a range that goes on after the end of the content is an error', async (t) => {
  const tooMuch: Handler = (request, response) => {
    const first = /\d+/.exec(request.headers.range ?? '')?.[0] ?? 'none'
    response.writeHead(206, { 'content-range': `bytes ${first}-299999/300000`, etag: '"v1"' }).end(testBytes(300_001))
  }
  await rejectsWith(fetchFrom(await serverFor(t, inTurn(serve({ ...cut, etag: '"v1"' }), tooMuch))), 'source-short')
})

for (const [name, head] of [
  ['lines that end by LF alone', 'HTTP/1.1 200 OK\nContent-Length: 5\n\nhello'],
  ['a length beside chunks', 'HTTP/1.1 200 OK\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n'],
  ['a header that goes on in the next line', 'HTTP/1.1 200 OK\r\nX-A: a\r\n b\r\nContent-Length: 5\r\n\r\nhello'],
  ['a control character in a header', 'HTTP/1.1 200 OK\r\nX-A: \u0001\r\nContent-Length: 5\r\n\r\nhello'],
] as const) {
  test(`an answer with ${name} is read as curl reads it`, async (t) => {
    assert.equal((await fetchFrom(await serverFor(t, raw(head)))).toString(), 'hello')
  })
}

test('an answer that is not HTTP fails at once', async (t) => {
  const server = await serverFor(t, raw('SSH-2.0-OpenSSH_9.2\r\n'))
  await assert.rejects(fetchFrom(server), (error) => isPolycastError(error, 'source-failed') && /does not speak HTTP/.test(error.message))
  assert.equal(server.requests.length, 1)
})

test('requests ask for no content coding, and a coded answer is kept as it is', async (t) => {
  const archive = gzipSync(testBytes(5000))
  const server = await serverFor(t, serve({ bytes: archive, headers: { 'content-encoding': 'gzip' } }))
  assert.deepEqual(await fetchFrom(server), archive)
  assert.equal(server.requestsFor(PATH)[0]?.['accept-encoding'], 'identity')
  await fetchFrom(server, { headers: { 'Accept-Encoding': 'br' } })
  assert.equal(server.requestsFor(PATH)[1]?.['accept-encoding'], 'br')
})

test('206 with the beginning, which nobody asked for, is a beginning', async (t) => {
  const first: Handler = (_, response) => {
    response.writeHead(206, { 'content-range': 'bytes 0-99999/300000', etag: '"v1"' }).end(BYTES.subarray(0, 100_000))
  }
  assert.deepEqual(await fetchFrom(await serverFor(t, inTurn(first, serve({ bytes: BYTES, etag: '"v1"' })))), Buffer.from(BYTES))
  const later = answer(206, { 'content-range': 'bytes 5-9/300000' })
  await rejectsWith(fetchFrom(await serverFor(t, later)), 'source-failed')
})

test('a byte of another version, from a server that ignores If-Range, is no answer to whether there is one', async (t) => {
  const other: Served = { bytes: OTHER, lastModified: new Date('2021-01-01'), honoursIfRange: false }
  const server = await serverFor(t, inTurn(serve({ bytes: BYTES, lastModified: LONG_AGO }), serve(other)))
  const source = createHttpSource(server.url(PATH), QUICK)
  const { signal } = new AbortController()
  const stream = await source.open({ signal })
  for await (const _ of stream.chunks) continue
  const changed = await source.openIfChanged(stream.validator!, { signal })
  const bytes: Uint8Array[] = []
  for await (const chunk of changed!.chunks) bytes.push(Uint8Array.from(chunk))
  assert.deepEqual(Buffer.concat(bytes), Buffer.from(OTHER))
})

test('a redirect that moves to another file is a change, unless the ETag is a hash', async (t) => {
  const { signal } = new AbortController()
  const versions = [ofNginx(BYTES, LONG_AGO), { bytes: BYTES, lastModified: LONG_AGO }, { bytes: BYTES, etag: `"${'5d41'.repeat(8)}"` }]
  for (const [index, served] of versions.entries()) {
    let location = '/1.1/app.tar?signature=first'
    const server = await serverFor(t, (_, response) => response.writeHead(302, { location }).end())
    const [first, signedAgain, next] = [location, '/1.1/app.tar?signature=second', '/1.2/app.tar']
    for (const path of [first, signedAgain, '/1.1/app.tar', next]) server.on(path, serve(served))
    const source = createHttpSource(server.url(PATH), QUICK)
    const stream = await source.open({ signal })
    for await (const _ of stream.chunks) continue
    location = signedAgain
    assert.equal(await source.openIfChanged(stream.validator!, { signal }), undefined)
    location = next
    const changed = await source.openIfChanged(stream.validator!, { signal })
    assert.equal(changed === undefined, index === 2)
    for await (const _ of changed?.chunks ?? []) continue
  }
})

test('203, from a proxy that has changed something, is a success', async (t) => {
  const server = await serverFor(t, (_, response) => response.writeHead(203).end(BYTES))
  assert.deepEqual(await fetchFrom(server), Buffer.from(BYTES))
})

test('a head of 200 KiB is read', async (t) => {
  const policy = Array.from({ length: 20 }, (_, index) => [`x-policy-${index}`, 'p'.repeat(10_000)])
  const server = await serverFor(t, serve({ bytes: BYTES, headers: Object.fromEntries(policy) as Record<string, string> }))
  assert.deepEqual(await fetchFrom(server), Buffer.from(BYTES))
})

test('a redirect and a name in UTF-8 lead where curl goes', async (t) => {
  const server = await serverFor(t, raw('HTTP/1.1 302 Found\r\nLocation: /отчёт\r\nContent-Length: 0\r\n\r\n'))
  server.on(
    encodeURI('/отчёт'),
    raw('HTTP/1.1 200 OK\r\nContent-Disposition: attachment; filename="отчёт.txt"\r\nContent-Length: 2\r\n\r\nhi'),
  )
  const { name, chunks } = await createHttpSource(server.url(PATH), QUICK).open({ signal: new AbortController().signal })
  for await (const chunk of chunks) assert.equal(Buffer.from(chunk).toString(), 'hi')
  assert.equal(name, 'отчёт.txt')
})

test('a source that stalls is left and asked again', async (t) => {
  const server = await serverFor(t, inTurn(serve({ ...cut, ending: 'stall', etag: '"v1"' }), serve({ bytes: BYTES, etag: '"v1"' })))
  t.mock.timers.enable({ apis: ['setInterval'] })
  const { chunks } = await createHttpSource(server.url(PATH), { ...QUICK, idleTimeoutMs: 50 }).open({
    signal: new AbortController().signal,
  })
  let got = Buffer.alloc(0)
  for await (const chunk of chunks) {
    got = Buffer.concat([got, chunk])
    // By the next turn, the reader waits for bytes that will not come.
    if (got.length === cut.cutAt) setImmediate(() => t.mock.timers.tick(50))
  }
  assert.deepEqual([got, server.requests.length], [Buffer.from(BYTES), 2])
})

test('a source that never answers is an error', async (t) => {
  const server = await serverFor(t, () => undefined)
  await assert.rejects(
    fetchFrom(server, { idleTimeoutMs: 50, retries: 1 }),
    (error) => isPolycastError(error, 'source-failed') && /did not answer/.test(error.message),
  )
})

test('a source that takes a connection and never says hello is an error', async (t) => {
  const silent = createServer()
  t.after(() => silent.close())
  silent.on('connection', (socket) => t.after(() => socket.destroy()))
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
  const source = createHttpSource(new URL(`https://127.0.0.1:${(silent.address() as AddressInfo).port}/`), {
    ...QUICK,
    retries: 1,
    connectTimeoutMs: 50,
  })
  await assert.rejects(
    readAll(source),
    (error) => isPolycastError(error, 'source-failed') && /could not be connected to/.test(error.message),
  )
})

test('a reader that takes its time is no stalled source', async (t) => {
  const server = await serverFor(t, serve({ bytes: BYTES }))
  t.mock.timers.enable({ apis: ['setInterval'] })
  const { chunks } = await createHttpSource(server.url(PATH), { idleTimeoutMs: 400, retries: 0 }).open({
    signal: new AbortController().signal,
  })
  let bytes = 0
  for await (const chunk of chunks) {
    if (bytes === 0) t.mock.timers.tick(1200) // three times as long as the source may take
    bytes += chunk.length
  }
  assert.equal(bytes, BYTES.length)
})

test('a pause between tries ends when the fetch is cancelled', async (t) => {
  const abort = new AbortController()
  const server = await serverFor(t, (_, response) => {
    response.writeHead(503).end()
    response.once('close', () => abort.abort())
  })
  const source = createHttpSource(server.url(PATH), { retryPauseMs: 3_600_000, longestPauseMs: 3_600_000 })
  await rejectsWith(readAll(source, { signal: abort.signal }), 'cancelled')
})

test('authorization: headers and the user of the URL are sent, and shown nowhere', async (t) => {
  const server = await serverFor(t, (request, response, count) => {
    const isRight = request.headers.authorization === `Basic ${Buffer.from('me:s3cr%t').toString('base64')}`
    return (isRight ? serve({ bytes: BYTES }) : answer(401))(request, response, count)
  })
  const url = server.url(PATH)
  url.username = 'me'
  url.password = 's3cr%25t'
  const source = createHttpSource(url, QUICK)
  assert.deepEqual(Buffer.from(await readAll(source)), Buffer.from(BYTES))
  assert.equal(source.location, server.url(PATH).href)

  url.password = 'wr0ng'
  url.search = '?signature=s3cr3t'
  server.on(`${PATH}?signature=s3cr3t`, answer(401))
  await assert.rejects(
    readAll(createHttpSource(url, QUICK)),
    (error) => isPolycastError(error, 'source-forbidden') && !/wr0ng|s3cr3t/.test(JSON.stringify([error.message, error.params])),
  )
})

test('redirects are followed, relative ones too, with the headers as long as the origin stays', async (t) => {
  const server = await serverFor(t, answer(302, { location: '/there' }))
  server.on('/there', answer(307, { location: server.url('/at/last').href }))
  server.on('/at/last', serve({ bytes: BYTES }))
  assert.deepEqual(await fetchFrom(server, { headers: { 'X-Token': 's3cr3t' } }), Buffer.from(BYTES))
  assert.deepEqual(
    server.requests.map(({ headers }) => headers['x-token']),
    ['s3cr3t', 's3cr3t', 's3cr3t'],
  )
})

test('credentials do not follow a redirect to another origin, and the name stays', async (t) => {
  const other = await serverFor(t, serve({ bytes: BYTES }))
  other.on('/elsewhere', serve({ bytes: BYTES }))
  const server = await serverFor(t, answer(302, { location: other.url('/elsewhere').href }))
  const source = createHttpSource(server.url(PATH), {
    ...QUICK,
    headers: { Authorization: 'Bearer s3cr3t', Cookie: 'a=b', 'X-Token': 's3cr3t' },
  })
  const { name, chunks } = await source.open({ signal: new AbortController().signal })
  for await (const _ of chunks) continue
  assert.equal(name, 'content.bin')
  assert.equal(server.requests[0]?.headers.authorization, 'Bearer s3cr3t')
  const { authorization, cookie, 'x-token': token } = other.requests[0]!.headers
  assert.deepEqual([authorization, cookie, token], [undefined, undefined, undefined])
})

test('no redirect is followed where none is allowed', async (t) => {
  const server = await serverFor(t, answer(302, { location: '/there' }))
  await rejectsWith(fetchFrom(server, { maxRedirects: 0 }), 'source-failed')
  assert.equal(server.requests.length, 1)
})

test('a loop of redirects is an error', async (t) => {
  const server = await serverFor(t, answer(302, { location: PATH }))
  await assert.rejects(
    fetchFrom(server),
    (error) => isPolycastError(error, 'source-failed') && /redirects more than 10 times/.test(error.message),
  )
  assert.equal(server.requests.length, 11)
})

for (const target of ['file:///etc/passwd', 'ftp://127.0.0.1/', 'http://']) {
  test(`a redirect to ${target} is refused`, async (t) => {
    await rejectsWith(fetchFrom(await serverFor(t, answer(302, { location: target }))), 'source-failed')
  })
}

test('a redirect to an address that is refused is not followed: nothing is sent there', async (t) => {
  const forbidden = await UnrulyServer.start('http', '127.0.0.2')
  t.after(() => forbidden.close())
  const server = await serverFor(t, answer(302, { location: forbidden.url('/latest/meta-data/').href }))
  await rejectsWith(fetchFrom(server, { allowAddress: (address) => address !== '127.0.0.2' }), 'source-refused')
  assert.equal(forbidden.requests.length, 0)
})

for (const host of ['127.0.0.1', 'localhost', '0.0.0.0', '[::ffff:127.0.0.1]'])
  test(`a source that another machine has named cannot be at ${host}`, async (t) => {
    const server = await serverFor(t, serve({ bytes: BYTES }))
    const url = server.url(PATH)
    url.hostname = host
    await rejectsWith(createHttpSource(url, { memberSources: '*' }).open({ signal: new AbortController().signal }), 'source-refused')
    assert.equal(server.requests.length, 0)
  })

test('a name that resolves to addresses that are not allowed is refused', async (t) => {
  const server = await serverFor(t, serve({ bytes: BYTES }))
  const url = server.url(PATH)
  url.hostname = 'localhost'
  const asked: string[] = []
  const allowAddress = (address: string): boolean => {
    asked.push(address)
    return false
  }
  await rejectsWith(readAll(createHttpSource(url, { ...QUICK, allowAddress })), 'source-refused')
  assert.ok(asked.includes('127.0.0.1') || asked.includes('::1'))
  assert.equal(server.requests.length, 0)
})

test('https: a certificate that nobody vouches for is an error at once, one of a given authority is taken', async (t) => {
  const server = await serverFor(t, serve({ bytes: BYTES }), 'https')
  await assert.rejects(fetchFrom(server), (error) => isPolycastError(error, 'source-failed') && /certificate/.test(error.message))
  assert.equal(server.requests.length, 0)
  assert.deepEqual(await fetchFrom(server, { authorities: [CERTIFICATE] }), Buffer.from(BYTES))
})

test('https: a redirect to plain http is refused', async (t) => {
  const plain = await serverFor(t, serve({ bytes: BYTES }))
  const server = await serverFor(t, answer(302, { location: plain.url(PATH).href }), 'https')
  await rejectsWith(fetchFrom(server, { authorities: [CERTIFICATE] }), 'source-failed')
  assert.equal(plain.requests.length, 0)
})

test('a validator of another kind of source is of no use', async (t) => {
  const source = createHttpSource((await serverFor(t, serve({ bytes: BYTES, etag: '"v1"' }))).url(PATH), QUICK)
  await rejectsWith(readAll(source, { offset: 10, validator: 'torn{' }), 'source-range-unsupported')
})
