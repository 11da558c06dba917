/** The indexes of pip and npm through the cache: their links lead back to it, and only linked files are served from elsewhere. */
import assert from 'node:assert/strict'
import http from 'node:http'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { isRecord } from '../../../core/lib/unknown-values.ts'
import { until } from '../../../system/testing/test-time.ts'
import { answer, inTurn, serve, type Handler } from '../../transfer/sources/testing/unruly-server.ts'
import { readTarget } from './cache-target.ts'
import { relinkDocument, relinkPage } from './index-links.ts'
import { cacheFor, serverFor } from './testing/cache-bed.ts'
import { parseUpstream, type Upstream } from './upstream.ts'

const HTML = { headers: { accept: 'text/html' } }
const JSON_INDEX = { headers: { accept: 'application/json', 'accept-encoding': 'br, gzip' } }
const BASE = new URL('http://index.invalid/a/')
const SEEDED = { seed: 20, numRuns: 500 }

function text(body: string | Buffer, type: string, more = {}): Handler {
  return serve({ bytes: Buffer.from(body), headers: { 'content-type': type, ...more } })
}

function joined(pieces: Iterable<Uint8Array>): string {
  return Buffer.concat([...pieces]).toString()
}

function hrefs(page: Buffer): string[] {
  return [...String(page).matchAll(/href="([^"]*)"/gi)].map((match) => match[1]!.replaceAll('&amp;', '&'))
}

test("the links of pip's page lead back to the cache, and work at a node that has never seen the page", async (t) => {
  const [index, files] = [await serverFor(t), await serverFor(t)]
  const wheel = files.url('/p/a-1+x.whl')
  const page = `<A data-requires-python=">=3" HREF='${wheel.href}?s=1&amp;e=2#sha256=ab'>ä</A><a href=../../own/a-2.tar.gz>b</a><a href="${files.url('/home').href}">c</a>`
  index.on('/simple/a/', text(page, 'text/html; charset=utf-8'))
  for (const path of ['/p/a-1+x.whl?s=1&e=2', '/p/a-1%2Bx.whl.metadata', '/p/other.whl', '/home']) files.on(path, text(path, 'a/b'))
  const cache = await cacheFor(t, { pypi: index.url('/') })
  const { body } = await cache.ask('/pypi/simple/a/', HTML)
  const [link, own, home] = hrefs(body) as [string, string, string]
  assert.match(String(body), /data-requires-python=">=3" HREF=".*#sha256=ab">ä</)
  assert.deepEqual([own, home], [`${cache.origin}/pypi/own/a-2.tar.gz`, files.url('/home').href])
  const path = link.slice(cache.origin.length).split('#')[0]!
  const folder = path.split('/p/')[0]!
  for (const node of [cache, await cacheFor(t, { pypi: index.url('/') })]) {
    assert.equal(String((await node.ask(path, { headers: { authorization: 'secret' } })).body), '/p/a-1+x.whl?s=1&e=2')
    // pip encodes the plus and the colon before the port.
    assert.equal((await node.ask(`${folder.replace(':', '%3A')}/p/a-1%2Bx.whl.metadata`)).status, 200)
    for (const other of ['/p/other.whl', '/home']) assert.equal((await node.ask(folder + other)).status, 403)
  }
  assert.deepEqual(
    files.requests.map(({ headers }) => headers.authorization),
    [undefined, undefined, undefined, undefined],
  )
})

test("in pip's and npm's documents only the link fields are rewritten, and the documents are never stale", async (t) => {
  const server = await serverFor(t)
  const tarball = server.url('/@s/a/-/a-1.tgz').href
  const document = (version: string) => ({
    readme: tarball,
    versions: { [version]: { dist: { tarball }, own: { dist: { tarball: 'http://x.invalid/' } } } },
  })
  const packed = (version: string): Handler =>
    text(gzipSync(JSON.stringify(document(version))), 'application/json', { 'content-encoding': 'gzip' })
  server.on('/@s%2fa', inTurn(packed('1'), packed('2'), answer(304)))
  server.on('/simple/b/', text('\uFEFF{"meta":{"api-version":"1.1"},"files":[{"url":"b-1.whl"}]}', 'application/vnd.pypi.simple.v1+json'))
  const cache = await cacheFor(t, { r: server.url('/') })
  for (const version of ['1', '2']) {
    const { body, headers } = await cache.ask('/r/@s%2fa', JSON_INDEX)
    const expected = document(version)
    expected.versions[version]!.dist.tarball = `${cache.origin}/r/@s/a/-/a-1.tgz`
    assert.deepEqual([JSON.parse(String(body)), headers['content-encoding']], [expected, undefined])
  }
  assert.equal((await cache.ask('/r/@s%2fa', JSON_INDEX)).status, 304)
  assert.equal(server.requests[0]!.headers['accept-encoding'], 'gzip')
  assert.ok(String((await cache.ask('/r/simple/b/')).body).includes(`"url":"${cache.origin}/r/simple/b/b-1.whl"`))
})

test('an index is rewritten even if the client names no media type, but a file requested by its name is not', async (t) => {
  const server = await serverFor(t)
  const document = JSON.stringify({ dist: { tarball: server.url('/a.tgz').href }, readme: 'x'.repeat(400_000) })
  for (const path of ['/a', '/a.json']) server.on(path, text(document, 'application/json', { etag: '"1"' }))
  const cache = await cacheFor(t, { r: server.url('/') })
  assert.equal(String((await cache.ask('/r/a')).body), document.replace(server.url('/').origin, `${cache.origin}/r`))
  for (const accept of ['*/*', 'application/json'])
    assert.equal(String((await cache.ask('/r/a.json', { headers: { accept } })).body), document)
  const ofPackage = await cache.ask('/r/a.json', { headers: { accept: 'application/json', 'user-agent': 'npm/11.0.0 node/v22' } })
  assert.ok(String(ofPackage.body).includes(cache.origin))
})

test('a file of JSON keeps its bytes and its coding and is shared, while a package with a dot in its name is an index', async (t) => {
  const server = await serverFor(t)
  const document = JSON.stringify({ dist: { tarball: 'a.tgz' }, readme: 'x'.repeat(400_000) })
  server.on('/data.json.gz', text(gzipSync(document), 'application/json', { 'content-encoding': 'gzip' }))
  for (const path of ['/map.geojson', '/socket.io', '/a/1.0.0']) server.on(path, text(document, 'application/geo+json', { etag: '"1"' }))
  const cache = await cacheFor(t, { r: server.url('/') })
  for (const asked of [{}, JSON_INDEX]) {
    assert.deepEqual((await cache.ask('/r/data.json.gz', asked)).body, gzipSync(document))
    assert.ok(String((await cache.ask('/r/map.geojson', asked)).body) === document)
    assert.ok(String((await cache.ask('/r/a/1.0.0', asked)).body).includes(cache.origin))
  }
  assert.equal(cache.given['disk'], document.length)
  assert.ok(String((await cache.ask('/r/socket.io', JSON_INDEX)).body).includes(cache.origin))
})

test('an index that is cut or damaged gives an error', async (t) => {
  const server = await serverFor(t)
  server.on('/cut/', serve({ bytes: Buffer.alloc(99), cutAt: 9, ending: 'close', headers: { 'content-type': 'text/html' } }))
  server.on('/damaged/', text('no gzip', 'text/html', { 'content-encoding': 'gzip' }))
  const cache = await cacheFor(t, { r: server.url('/') })
  for (const path of ['/r/cut/', '/r/damaged/']) assert.equal((await cache.ask(path, HTML)).status, 502)
})

test("npm's audit is passed on with its body", async (t) => {
  const server = await serverFor(t)
  server.on('/-/npm/v1/security/advisories/bulk', (request, response) => void buffer(request).then((body) => response.end(body)))
  const body = gzipSync('{}')
  const got = await (await cacheFor(t, { r: server.url('/') })).ask('/r/-/npm/v1/security/advisories/bulk', { method: 'POST', body })
  assert.deepEqual(got.body, body)
})

test('fuzz: any text is accepted as a page or a document, and stays unchanged if no link is replaced', async () => {
  const parts = fc.constantFrom('<a ', '<base ', 'href=', '"', "'", '>', ' ', 'x.whl', '/', 'http://h', '&#99999;', '&amp;', '\u00ff', '%')
  await fc.assert(
    fc.property(
      fc.array(parts, { maxLength: 40 }),
      (page) => joined(relinkPage(Buffer.from(page.join('')), BASE, () => undefined)) === page.join(''),
    ),
    SEEDED,
  )
  const tokens = fc.constantFrom(
    '{',
    '}',
    '[',
    ']',
    ',',
    ':',
    '"',
    '\\',
    ' ',
    '1',
    '"dist"',
    '"versions"',
    '"tarball"',
    '"files"',
    '"meta"',
  )
  const staysSame = (text: string): boolean => joined(relinkDocument(Buffer.from(text), BASE, () => undefined)) === text
  await fc.assert(
    fc.property(fc.array(tokens, { maxLength: 30 }), (text) => staysSame(text.join(''))),
    { ...SEEDED, numRuns: 5000 },
  )
})

test('fuzz: the links of a document are replaced in exactly the places where its parsed form has them', async () => {
  const other = fc.jsonValue({ maxDepth: 2 })
  const link = fc.constantFrom('a.tgz', 'b "\\ü.whl')
  const object = (fields: Record<string, fc.Arbitrary<unknown>>) =>
    fc.oneof({ arbitrary: fc.record({ before: other, ...fields, url2: link }, { requiredKeys: [] }), weight: 6 }, other)
  const dist = object({ tarball: fc.oneof(link, fc.integer(), fc.constant(null)) })
  const documents = object({
    files: fc.array(object({ url: link }), { maxLength: 3 }),
    dist,
    versions: fc.dictionary(fc.string(), object({ dist, own: object({ dist }) }), { maxKeys: 3 }),
    meta: object({ 'api-version': other }),
  })
  const property = fc.property(documents, fc.constantFrom(0, 2), (document, indent) => {
    const text = JSON.stringify(document, undefined, indent)
    const expected = Object(JSON.parse(text)) as Record<string, Record<string, Record<string, unknown>> | undefined>
    const replace = (holder: unknown, key: string): void => {
      if (isRecord(holder) && typeof holder[key] === 'string') Reflect.set(holder, key, 'new')
    }
    if ('api-version' in Object(expected['meta'])) for (const file of Object.values(expected['files'] ?? {})) replace(file, 'url')
    for (const one of [expected, ...Object.values(expected['versions'] ?? {})]) replace(one?.['dist'], 'tarball')
    assert.deepEqual(Object(JSON.parse(joined(relinkDocument(Buffer.from(text), BASE, () => 'new')))), expected)
  })
  await fc.assert(property, SEEDED)
})

test('a document that is cut off, or has more after its end, stays as it is', () => {
  const whole = '{"dist":{"tarball":"a.tgz"},"b":"c"}'
  for (const text of [whole.slice(0, -1), whole.slice(0, -2), `${whole}\n${whole}`])
    assert.equal(joined(relinkDocument(Buffer.from(text), BASE, () => 'new')), text)
})

test('a long page has all its links replaced, wherever its pieces end', () => {
  for (let shift = 0; shift < 24; shift++) {
    const page = `${' '.repeat(256 * 1024 - shift)}<a href="a.whl">a</a>${'<A x="<4" href="b.whl">b</A>'.repeat(shift === 0 ? 20_000 : 1)}`
    assert.ok(joined(relinkPage(Buffer.from(page), BASE, () => 'new')) === page.replaceAll(/\w\.whl/g, 'new'), `shift ${shift}`)
  }
})

test('large indexes wait for memory, a small one does not, and a client that leaves gives up its place', async (t) => {
  const server = await serverFor(t)
  const document = JSON.stringify({ readme: 'x'.repeat(9 * 2 ** 20), dist: { tarball: 'a.tgz' } })
  server.on('/plain', text(document, 'application/json'))
  server.on('/packed', text(gzipSync(document), 'application/json', { 'content-encoding': 'gzip' }))
  server.on('/endless', (_, response) => response.setHeader('content-type', 'application/json').write(document, () => response.end()))
  server.on('/small', text('{}', 'application/json'))
  const cache = await cacheFor(t, { r: server.url('/') })
  const [other, { budget }] = [cache.budget.claim(), cache]
  await other.waitFor(14 * 2 ** 20)
  const answers = ['plain', 'packed', 'endless'].map((name) => cache.ask(`/r/${name}`, JSON_INDEX))
  const leaving = http.get(`${cache.origin}/r/plain`, JSON_INDEX).on('error', () => undefined)
  await until(() => budget.waiting === 4)
  assert.equal(String((await cache.ask('/r/small', JSON_INDEX)).body), '{}')
  leaving.destroy()
  await until(() => budget.waiting === 3)
  other.release()
  for (const { body } of await Promise.all(answers)) assert.ok(String(body) === document.replace('a.tgz', `${cache.origin}/r/a.tgz`))
  await until(() => budget.reservedBytes === 0)
})

test('fuzz: no target leads out of its upstream, except as a link that has to be checked', async () => {
  const upstream = parseUpstream('u=https://host.invalid/base') as Upstream
  const parts = fc.constantFrom(
    '/',
    '/',
    '\\',
    '..',
    '.',
    '%2e',
    '%2f',
    '%5c',
    '%ff',
    '@',
    'x',
    'u',
    '?',
    '#',
    ':',
    ';',
    '~link/',
    'Li4v',
    '/http/h/',
  )
  const isInside = (url: URL): boolean =>
    url.href.startsWith(upstream.url.href) && !/(?:\/|%2f|%5c)(?:\.|%2e){2}(?:\/|%2f|%5c|$)/.test(url.pathname)
  const property = fc.property(fc.array(parts, { maxLength: 12 }), (path) => {
    try {
      const { url, index } = readTarget([upstream], { target: `/u/${path.join('')}`, host: 'localhost', ownPort: 80 })
      return isInside(index ?? url)
    } catch (error) {
      return (error as { code?: string }).code === 'cache-refused'
    }
  })
  await fc.assert(property, { ...SEEDED, numRuns: 5000 })
})
