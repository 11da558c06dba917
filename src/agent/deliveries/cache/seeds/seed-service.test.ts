/** Members that reach no upstream themselves, and ask through the seeds. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test, type TestContext } from 'node:test'
import { until } from '../../../../system/testing/test-time.ts'
import { answer, serve } from '../../../transfer/sources/testing/unruly-server.ts'
import { MAX_NEAR_BYTES } from '../../contents/blobs/far-range.ts'
import { blobKey, keyRanges } from '../../contents/blobs/blob-key.ts'
import { cacheFor, clusterFor, serverFor } from '../testing/cache-bed.ts'
import { holdProbeTimeouts, PATIENT_SOURCE } from '../testing/probe-timeouts.ts'
import { CACHE_ASK } from './via-seeds-calls.ts'

const LARGE = randomBytes(1_300_000)
const FILE = { bytes: LARGE, writeBytes: 65_536 }

async function bedOf(t: TestContext, seedViaSeeds = ['u'], base = '/') {
  const [cluster, server] = [await clusterFor(t), await serverFor(t)]
  const upstreams = { u: server.url(base) }
  const seed = await cacheFor(t, upstreams, {}, { cluster, name: 'seed', viaSeeds: seedViaSeeds })
  const member = await cacheFor(t, upstreams, { allowAddress: () => false }, { cluster, viaSeeds: ['*'] })
  return { ...cluster, server, upstreams, cluster, seed, member }
}

test('a member gets indexes, linked files and answers to queries through a seed, which gets no credential', async (t) => {
  const [{ server, member }, files] = [await bedOf(t), await serverFor(t)]
  const page = Buffer.from(`<a href="${files.url('/a.whl').href}">a</a>`)
  server.on('/simple/a/', serve({ bytes: page, headers: { 'content-type': 'text/html' } }))
  server.on('/simple/A', answer(301, { location: '/simple/a/' }))
  server.on('/-/npm/v1/security/audits', (request, response) => void request.pipe(response))
  files.on('/a.whl', serve(FILE))
  assert.equal((await member.ask('/u/simple/A')).headers.location, '/u/simple/a/')
  const { body } = await member.ask('/u/simple/a/', { headers: { authorization: 'secret', 'x-own': 'secret' } })
  assert.ok((await member.ask(/href="(.*)"/.exec(String(body))![1]!)).body.equals(LARGE))
  assert.equal(String((await member.ask('/u/-/npm/v1/security/audits', { method: 'POST', body: Buffer.from('{}') })).body), '{}')
  assert.equal((await member.ask('/u/oauth/token', { method: 'POST', body: Buffer.from('secret') })).status, 403)
  assert.doesNotMatch(JSON.stringify(server.requests.map(({ headers }) => headers)), /secret/)
})

test('a seed reads a large file for the cluster, and passes on its key and the ranges that the cluster lacks', async (t) => {
  const { server, seed, member } = await bedOf(t)
  server.on('/f', serve({ ...FILE, etag: '"1"' }))
  const start = MAX_NEAR_BYTES + 1
  assert.ok((await member.ask('/u/f', { headers: { range: `bytes=${start}-` } })).body.equals(LARGE.subarray(start)))
  assert.equal(seed.supply.orders.length, 0)
  assert.ok((await member.ask('/u/f')).body.equals(LARGE))
  assert.deepEqual([seed.supply.blobs.size, member.supply.orders.filter(({ source }) => source !== undefined)], [1, []])
  const { digest, key } = member.supply.orders[0]!
  const pieces = keyRanges(digest, LARGE.length).map(({ offset, end }) => LARGE.subarray(offset, end))
  assert.equal(await key!(new AbortController().signal), blobKey(digest, LARGE.length, pieces))
})

test('when a seed is lost another one takes over, and when all are lost the last answer is served', async (t) => {
  const { server, seed, cluster, upstreams, member } = await bedOf(t)
  const second = await cacheFor(t, upstreams, {}, { cluster, name: 'seed2', viaSeeds: ['u'] })
  server.on('/f', serve({ bytes: Buffer.from('small') }))
  for (const lost of [seed, second]) {
    lost.crash()
    const { body, headers } = await member.ask('/u/f')
    assert.deepEqual([String(body), headers.warning !== undefined], ['small', lost === second])
  }
  assert.match(String((await member.ask('/u/other')).body), /only seeds may reach it/)
})

test('when the upstream appears to be down, a member without a last answer waits for it, and one with a last answer does not', async (t) => {
  const [cluster, server] = [await clusterFor(t), await serverFor(t)]
  const start = (name: string) => cacheFor(t, { u: server.url('/') }, PATIENT_SOURCE, { cluster, name, viaSeeds: ['u'] })
  const [, member] = [await start('seed'), await start('a')]
  const timeOutProbe = holdProbeTimeouts(t)
  const file = serve({ bytes: Buffer.from('small') })
  server.on('/known', file)
  await member.ask('/u/known')
  for (const path of ['/', '/known']) server.on(path, () => undefined)
  const known = member.ask('/u/known')
  await until(() => server.requestsFor('/known').length === 2)
  cluster.clock.advance(500)
  await timeOutProbe(server, 1)
  assert.notEqual((await known).headers.warning, undefined)
  server.on('/new', file)
  assert.equal(String((await member.ask('/u/new')).body), 'small')
})

test('a seed asks only the upstreams that are reserved for it, and only for downloads', async (t) => {
  const unwilling = await bedOf(t, [])
  assert.match(String((await unwilling.member.ask('/u/f')).body), /seed says: .*cache-via-seeds/)
  const [{ server, member }, other] = [await bedOf(t), await serverFor(t)]
  server.on('/index/', serve({ bytes: Buffer.from('no link'), headers: { 'content-type': 'text/html' } }))
  const request = {
    upstream: server.url('/').href,
    isProxied: false,
    headers: {},
    method: 'GET',
    endsAtHubFile: false,
    followsAll: false,
    mayGiveUp: true,
  } as const
  for (const wrong of [
    { url: other.url('/f').href },
    { url: other.url('/f').href, index: server.url('/index/').href },
    { url: other.url('/f').href, index: other.url('/index/').href },
    { url: server.url('/upload').href, method: 'POST' as const },
  ])
    await assert.rejects(member.calls.call({ name: 'seed' }, CACHE_ASK, { ...request, ...wrong }, { timeoutMs: 60_000 }), {
      code: 'cache-refused',
    })
  assert.deepEqual([other.requests, server.requests.length, unwilling.server.requests], [[], 1, []])
})

test("a seed confines a request and its index to the upstream's path, as its own cache does", async (t) => {
  const { server, member } = await bedOf(t, ['u'], '/base/')
  const at = (path: string): string => server.url(path).href
  const request = {
    upstream: at('/base/'),
    isProxied: false,
    headers: {},
    method: 'GET',
    endsAtHubFile: false,
    followsAll: false,
    mayGiveUp: true,
  } as const
  for (const wrong of [
    { url: at('/other') },
    { url: at('/base/..%2fother') },
    { url: at('/base/..%2fother'), isProxied: true },
    { url: at('/base/f').replace('//', '//user:password@') },
    { url: at('/f'), index: at('/other/') },
    { url: at('/f'), index: at('/other/'), isProxied: true },
    { url: at('/f'), index: at('/base/..%2fother/') },
  ])
    await assert.rejects(member.calls.call({ name: 'seed' }, CACHE_ASK, { ...request, ...wrong }, { timeoutMs: 60_000 }), {
      code: 'cache-refused',
    })
  assert.deepEqual(server.requests, [])
  assert.equal((await member.ask(at('/other'))).status, 404, "a proxy's client may ask for any path of the host")
})
