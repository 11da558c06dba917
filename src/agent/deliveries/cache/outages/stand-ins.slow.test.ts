/** The cache while its upstream is down: which last answers it gives, to whom, and for how long. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { gzipSync } from 'node:zlib'
import { gate, until } from '../../../../system/testing/test-time.ts'
import type { HttpSourceOptions } from '../../../transfer/sources/http-source.ts'
import { MockHub } from '../../../transfer/sources/testing/mock-hub.ts'
import { answer, serve, type Handler } from '../../../transfer/sources/testing/unruly-server.ts'
import { MAX_SMALL_BYTES } from '../file-naming.ts'
import { cacheFor, clusterFor, serverFor, STALE_MS, type CacheBed, type Got } from '../testing/cache-bed.ts'
import { holdProbeTimeouts, PATIENT_SOURCE } from '../testing/probe-timeouts.ts'

const LARGE = randomBytes(3 * MAX_SMALL_BYTES)
const INDEX = { headers: { accept: 'application/json', 'accept-encoding': 'gzip' } }

function text(body: string, headers = {}): Handler {
  return serve({ bytes: Buffer.from(body), etag: `"${body}"`, headers })
}

/** A seed and two members, whose upstream `u` answers `/f` by `upstream.handler`. */
async function bedOf(t: TestContext, handler: Handler, source: HttpSourceOptions = {}) {
  const [cluster, server, upstream] = [await clusterFor(t), await serverFor(t), { handler }]
  server.on('/f', (...given) => upstream.handler(...given))
  const start = (name: string): Promise<CacheBed> => cacheFor(t, { u: server.url('/') }, source, { cluster, name })
  const [seed, a, b] = [await start('seed'), await start('a'), await start('b')]
  const told = (): number => cluster.nodes.calls.filter((call) => call.endsWith('cache.tell')).length
  /** Asks at `a`, and waits until the seed has taken note. */
  const learn = async (path = '/u/f', asked = {}): Promise<Got> => {
    cluster.clock.advance(1000)
    const got = await a.ask(path, asked)
    await a.told()
    return got
  }
  return { ...cluster, server, upstream, seed, a, b, told, learn }
}

function seen({ status, body, headers }: Got): string {
  return `${status} ${String(body).slice(0, 20)}${headers.warning === undefined ? '' : ' (stale)'}`.trim()
}

test('any member gives the last answer while the upstream is busy or broken, and only for as long as stale-tags allows', async (t) => {
  const { upstream, a, b, clock, learn } = await bedOf(t, text('one'))
  await learn()
  upstream.handler = text('two')
  assert.equal(seen(await learn()), '200 two')
  a.crash()
  clock.advance(120_000)
  const cut = serve({ bytes: Buffer.alloc(99), knowsRange: false, cutAt: 0, ending: 'close' })
  for (upstream.handler of [answer(429), answer(500), answer(503), (request) => request.socket.destroy(), cut] satisfies Handler[])
    assert.equal(seen(await b.ask('/u/f')), '200 two (stale)')
  const { headers } = await b.ask('/u/f', { method: 'GET' })
  assert.deepEqual([headers.warning, headers.age], ['299 - "the upstream u does not answer: this is its answer of 2 min ago"', '120'])
  assert.deepEqual([b.logCodes[0], a.logCodes], ['cache-stale', []])
  upstream.handler = answer(503)
  clock.advance(STALE_MS)
  assert.equal(seen(await b.ask('/u/f')), '503')
})

for (const [size, maxTellingMembers] of Object.entries({ small: 100, large: 2 }))
  test(`when the only seed of a ${size} cluster is lost, and only seeds reach the upstream, all members have the last answers`, async (t) => {
    const [cluster, server] = [await clusterFor(t), await serverFor(t)]
    const beds: CacheBed[] = []
    for (const name of 'seed a b c d e f g h'.split(' '))
      beds.push(await cacheFor(t, { u: server.url('/') }, {}, { cluster, name, viaSeeds: ['u'], maxTellingMembers }))
    const [seed, reader, early, ...others] = beds as [CacheBed, CacheBed, CacheBed, ...CacheBed[]]
    const paths = ['/1', '/2', '/3', '/4']
    for (const path of paths) server.on(path, text(path))
    const answersAt = (bed: CacheBed): Promise<string[]> => Promise.all(paths.map(async (path) => seen(await bed.ask(`/u${path}`))))
    await answersAt(reader)
    for (const bed of [reader, seed]) await bed.told()
    const toStandbys = cluster.nodes.calls.filter((call) => /^\w+>\w cache.tell/.test(call))
    assert.deepEqual([...new Set(toStandbys.map((call) => call.split('>')[0]))], [size === 'small' ? 'a' : 'seed'])
    const expected = paths.map((path) => `200 ${path} (stale)`)
    cluster.nodes.crash([...cluster.nodes.nodes.values()].find(({ name }) => name === 'seed')!)
    assert.deepEqual(await answersAt(early), expected, 'while the seed still counts as alive')
    cluster.nodes.setStatus('seed', 'dead')
    reader.crash()
    for (const bed of others) assert.deepEqual(await answersAt(bed), expected)
  })

test('a member waits for a slow replica only if it has no answer of its own', async (t) => {
  const { upstream, nodes, a, b, clock, learn } = await bedOf(t, text('one'))
  await learn()
  upstream.handler = answer(503)
  const { handlers } = [...nodes.nodes.values()].find(({ name }) => name === 'seed')!
  const [handle, [resumed, resume]] = [handlers.get('cache.last')!, gate()]
  handlers.set('cache.last', (...call) => resumed.then(() => handle(...call)))
  const without = b.ask('/u/f')
  await until(() => nodes.calls.includes('b>seed cache.last'))
  let own: Got | undefined
  void a.ask('/u/f', { method: 'HEAD' }).then((got) => (own = got))
  await until(() => nodes.calls.includes('a>seed cache.last'))
  clock.advance(5000)
  await until(() => own !== undefined)
  resume()
  assert.deepEqual([seen(own!), seen(await without)], ['200  (stale)', '200 one (stale)'])
})

test('a last answer heeds conditions, ranges and HEAD, and a 304 renews it', async (t) => {
  const { upstream, b, clock, learn } = await bedOf(t, text('letters'))
  await learn()
  clock.advance(STALE_MS)
  const known = { headers: { 'if-none-match': '"letters"' } }
  assert.equal((await learn('/u/f', known)).status, 304)
  upstream.handler = answer(503)
  assert.equal(seen(await b.ask('/u/f', known)), '304  (stale)')
  assert.equal(seen(await b.ask('/u/f', { headers: { range: 'bytes=1-3' } })), '206 ett (stale)')
  assert.equal(seen(await b.ask('/u/f', { headers: { range: 'bytes=1-3', 'if-range': '"other"' } })), '200 letters (stale)')
  assert.equal((await b.ask('/u/f', { method: 'HEAD' })).headers['content-length'], '7')
})

test("the upstream's Age counts, and stale-if-error limits a last answer", async (t) => {
  const { upstream, b, clock, learn } = await bedOf(t, text('one', { age: '590', 'cache-control': 'max-age=600, stale-if-error=60' }))
  await learn()
  upstream.handler = answer(503)
  clock.advance(60_000)
  assert.equal((await b.ask('/u/f')).headers.age, '650')
  assert.equal(seen(await b.ask('/u/f', { headers: { 'cache-control': 'stale-if-error=0' } })), '503')
  clock.advance(11_000)
  assert.equal(seen(await b.ask('/u/f')), '503')
})

test('a client that resumes another version gets no part of the last answer', async (t) => {
  const { upstream, b, learn } = await bedOf(t, text('letters'))
  await learn()
  upstream.handler = answer(503)
  const resumed = async (condition: object): Promise<string> => seen(await b.ask('/u/f', { headers: { range: 'bytes=1-3', ...condition } }))
  assert.equal(await resumed({ 'if-match': '"other", "letters"' }), '206 ett (stale)')
  for (const condition of [{ 'if-match': '"other"' }, { 'if-unmodified-since': new Date(0).toUTCString() }])
    assert.equal(await resumed(condition), '503')
})

test('Maven gets last answers, although it sends no-store with every request', async (t) => {
  const { upstream, b, learn } = await bedOf(t, text('jar'))
  const asMaven = { headers: { 'cache-control': 'no-cache, no-store', 'user-agent': 'Apache-Maven/3.9.9 (Java 21)' } }
  await learn('/u/f', asMaven)
  upstream.handler = answer(503)
  assert.equal(seen(await b.ask('/u/f', asMaven)), '200 jar (stale)')
})

test("s-maxage and a request's no-cache forbid a last answer, except to package managers and with stale-if-error", async (t) => {
  const { upstream, b, clock, learn } = await bedOf(t, text('one', { 'cache-control': 'max-age=0, s-maxage=60' }))
  await learn()
  upstream.handler = answer(503)
  const ask = async (headers: Record<string, string>): Promise<string> => seen(await b.ask('/u/f', { headers }))
  assert.deepEqual([await ask({}), await ask({ 'cache-control': 'no-cache' })], ['200 one (stale)', '503'])
  clock.advance(61_000)
  assert.deepEqual([await ask({}), await ask({ 'cache-control': 'no-cache, stale-if-error=60' })], ['503', '200 one (stale)'])
  for (const agent of ['Apache-Maven/3.8.7 (Java 17)', 'pip/23.0.1 {}', 'Debian APT-HTTP/1.3 (2.6.1)', 'libdnf (Rocky Linux 9)'])
    assert.equal(await ask({ 'cache-control': 'no-cache', 'user-agent': agent }), '200 one (stale)', agent)
})

test('a 401, 403, 404 or 451 does not count as an outage, and the answer before it is not served again', async (t) => {
  const { upstream, a, b, learn } = await bedOf(t, text('one'))
  for (const status of [401, 403, 404, 451]) {
    upstream.handler = text('one')
    await learn()
    await b.ask('/u/f')
    upstream.handler = answer(status)
    assert.equal(seen(await learn()), String(status))
    upstream.handler = answer(503)
    for (const member of [a, b]) assert.equal(seen(await member.ask('/u/f')), `${status}  (stale)`)
  }
})

test('last answers respect no-store, private and Vary', async (t) => {
  const { upstream, a, b, learn } = await bedOf(t, text('one'))
  for (const headers of [{ 'cache-control': 'no-store' }, { 'cache-control': 'private' }, { vary: '*' }]) {
    upstream.handler = text('one')
    await learn()
    upstream.handler = text('hidden', headers)
    await learn()
    upstream.handler = answer(503)
    for (const member of [a, b]) assert.equal(seen(await member.ask('/u/f')), '503')
    for (const name of await readdir(a.answers)) assert.ok(!(await readFile(join(a.answers, name))).includes('hidden'))
  }
  upstream.handler = text('de', { vary: 'Accept-Language' })
  await learn('/u/f', { headers: { 'accept-language': 'de' } })
  upstream.handler = answer(503)
  assert.equal(seen(await b.ask('/u/f', { headers: { 'accept-language': 'de' } })), '200 de (stale)')
  assert.equal(seen(await b.ask('/u/f', { headers: { 'accept-language': 'fr' } })), '503')
  assert.equal(seen(await b.ask('/u/f', { headers: { 'accept-language': 'de', 'cache-control': 'no-store' } })), '503')
})

test('an answer that needed credentials stays on its node, and goes only to those credentials', async (t) => {
  const { upstream, server, a, b, learn, told } = await bedOf(t, text('secret', { 'cache-control': 'public' }))
  const own = { headers: { authorization: 'own' } }
  server.on('/f?token=1', text('signed'))
  await learn('/u/f', own)
  await learn('/u/f?token=1')
  upstream.handler = answer(503)
  assert.equal(seen(await a.ask('/u/f', own)), '200 secret (stale)')
  for (const got of [a.ask('/u/f'), a.ask('/u/f', { headers: { authorization: 'other' } }), b.ask('/u/f', own)])
    assert.equal(seen(await got), '503')
  assert.equal(told(), 0)
  upstream.handler = text('for all')
  await learn()
  upstream.handler = answer(503)
  assert.equal(seen(await b.ask('/u/f', own)), '200 for all (stale)')
})

test('a header of any unknown name counts as a credential, and the ids of requests, builds and traces do not', async (t) => {
  const { upstream, a, b, learn, told } = await bedOf(t, answer(503))
  for (const name of ['x-jwt', 'cf-access-jwt-assertion', 'x-signature', 'npm-otp']) {
    const own = { headers: { [name]: 'own' } }
    upstream.handler = text('secret')
    await learn('/u/f', own)
    upstream.handler = answer(503)
    assert.equal(seen(await a.ask('/u/f', own)), '200 secret (stale)')
    for (const got of [a.ask('/u/f'), a.ask('/u/f', { headers: { [name]: 'other' } }), b.ask('/u/f', own)])
      assert.equal(seen(await got), '503', name)
  }
  assert.equal(told(), 0)
  upstream.handler = text('for all')
  await learn('/u/f', { headers: { 'npm-session': '1', 'x-request-id': '2', 'x-amzn-trace-id': '3', traceparent: '4', 'x-build-id': '5' } })
  upstream.handler = answer(503)
  assert.equal(seen(await b.ask('/u/f')), '200 for all (stale)')
})

test('in an outage an index links to the cache that serves it, and its files come from the cluster, even via a lock file', async (t) => {
  const files = await serverFor(t)
  const document = JSON.stringify({ readme: randomBytes(600_000).toString('hex'), dist: { tarball: files.url('/a.tgz').href } })
  const headers = { 'content-type': 'application/json', 'content-encoding': 'gzip' }
  const { upstream, seed, a, b, learn, supplies } = await bedOf(t, serve({ bytes: gzipSync(document), headers }))
  files.on('/a.tgz', serve({ bytes: LARGE, etag: '"1"', writeBytes: 65_536 }))
  const linkIn = ({ body }: Got): string => (JSON.parse(String(body)) as { dist: { tarball: string } }).dist.tarball
  const path = linkIn(await learn('/u/f', INDEX)).slice(a.origin.length)
  await learn(path)
  upstream.handler = answer(502)
  await files.close()
  assert.equal(linkIn(await b.ask('/u/f', INDEX)), b.origin + path)
  for (const member of [b, seed]) {
    const got = await member.ask(path)
    assert.ok(got.body.equals(LARGE) && got.headers.warning !== undefined && member.supply.orders[0]!.source === undefined)
  }
  assert.ok((await b.ask(path, { headers: { range: 'bytes=600000-' } })).body.equals(LARGE.subarray(600_000)))
  for (const supply of supplies) supply.blobs.clear()
  const lost = await b.ask(path)
  assert.deepEqual([lost.status, lost.headers.warning], [502, undefined])
})

test('a large file that is no blob stays on the nodes that read it, and hides the older answer elsewhere', async (t) => {
  const small = LARGE.subarray(0, MAX_SMALL_BYTES)
  const { upstream, nodes, seed, a, b, clock, learn } = await bedOf(t, serve({ bytes: small }))
  await learn()
  upstream.handler = answer(503)
  assert.ok((await b.ask('/u/f')).body.equals(small))
  nodes.calls.length = 0
  upstream.handler = serve({ bytes: LARGE })
  await learn()
  upstream.handler = answer(503)
  for (const member of [seed, b]) assert.equal(seen(await member.ask('/u/f')), '503')
  upstream.handler = serve({ bytes: LARGE })
  clock.advance(1000)
  await b.ask('/u/f')
  await b.told()
  upstream.handler = answer(503)
  for (const member of [a, b]) assert.ok((await member.ask('/u/f')).body.equals(LARGE))
  assert.ok(!nodes.calls.some((call) => call.endsWith('cache.body')))
})

test("the hub's files are given at their branch and at their commit", async (t) => {
  const [cluster, hub] = [await clusterFor(t), await MockHub.start()]
  t.after(() => hub.close())
  const commit = hub.commit('o/m', { 'w.bin': LARGE })
  const start = (name: string): Promise<CacheBed> => cacheFor(t, { hf: hub.endpoint }, {}, { cluster, name })
  const [a, b] = [await start('a'), await start('b')]
  const [atMain, atCommit] = ['main', commit].map((revision) => `/hf/o/m/resolve/${revision}/w.bin`) as [string, string]
  await a.ask(atMain)
  await a.told()
  hub.fault = () => ({ status: 503 })
  assert.equal((await b.ask(atMain, { method: 'HEAD' })).headers.location, atCommit)
  assert.equal((await b.ask(atCommit, { method: 'HEAD' })).headers['x-repo-commit'], commit)
  for (let time = 0; time < 2; time++) {
    const { body, headers } = await b.ask(atCommit)
    assert.ok(body.equals(LARGE) && headers.warning !== undefined)
  }
})

test('when an upstream is only slow, requests wait for it; when it is silent, only the first request waits', async (t) => {
  const { upstream, server, a, clock, learn } = await bedOf(t, text('one'), PATIENT_SOURCE)
  const timeOutProbe = holdProbeTimeouts(t)
  await learn()
  const waiting: (() => void)[] = []
  upstream.handler = (...given) => void waiting.push(() => text('two')(...given))
  const askAndDoubt = async (probe: Handler): Promise<{ got: Promise<Got> }> => {
    const [got, probes] = [a.ask('/u/f'), [] as unknown[]]
    server.on('/', (...given) => void probes.push(probe(...given)))
    await until(() => waiting.length > 0)
    clock.advance(5000)
    await until(() => probes.length > 0)
    return { got }
  }
  const slow = await askAndDoubt(answer(404))
  waiting.pop()!()
  assert.equal(seen(await slow.got), '200 two')
  const silent = await askAndDoubt(() => undefined)
  await timeOutProbe(server, 2)
  assert.equal(seen(await silent.got), '200 two (stale)')
  assert.equal(seen(await a.ask('/u/f')), '200 two (stale)')
  await until(() => waiting.length === 2)
  assert.equal(seen(await a.ask('/u/f')), '200 two (stale)')
  assert.equal(waiting.length, 2, 'the first request, and its refresh')
})

test('when only the probe stays unanswered, a request in the background refreshes the last answer and ends the outage', async (t) => {
  const { upstream, server, a, b, clock, learn, told } = await bedOf(t, text('one'), PATIENT_SOURCE)
  const timeOutProbe = holdProbeTimeouts(t)
  await learn()
  server.on('/', () => undefined)
  upstream.handler = () => undefined
  const first = a.ask('/u/f')
  await until(() => server.requestsFor('/f').length === 2)
  upstream.handler = text('two')
  const toldBefore = told()
  clock.advance(500)
  await timeOutProbe(server, 1)
  assert.equal(seen(await first), '200 one (stale)')
  await until(() => told() > toldBefore)
  await a.told()
  upstream.handler = answer(503)
  assert.equal(seen(await b.ask('/u/f')), '200 two (stale)')
  upstream.handler = text('three')
  clock.advance(60_000)
  assert.equal(seen(await a.ask('/u/f')), '200 three')
})

test('when the disk is full only the last answer is lost, and with stale-tags 0 nothing is kept', async (t) => {
  const { upstream, server, a, learn } = await bedOf(t, text('one'))
  const without = await cacheFor(t, { u: server.url('/') }, {}, { staleMs: 0 })
  await Promise.all([learn(), without.ask('/u/f')])
  a.disk.freeForAnswers = 0
  upstream.handler = text('two')
  assert.equal(seen(await learn()), '200 two')
  assert.deepEqual([a.logCodes, await readdir(a.answers)], [['cache-answer-not-kept'], []])
  await assert.rejects(readdir(without.answers), { code: 'ENOENT' })
})

test('a request gets the last answer for one of its types, but none for another type', async (t) => {
  const { upstream, b, learn } = await bedOf(t, text('whole'))
  await learn('/u/f', { headers: { accept: 'application/json' } })
  upstream.handler = answer(503)
  const ask = async (accept: string): Promise<string> => seen(await b.ask('/u/f', { headers: { accept } }))
  assert.equal(await ask('application/vnd.npm.install-v1+json; q=1.0, application/json; q=0.8, */*'), '200 whole (stale)')
  assert.equal(await ask('text/html, text/plain'), '503')
})
