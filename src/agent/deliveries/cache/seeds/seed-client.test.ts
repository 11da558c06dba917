/** In a secured cluster a seed reads the files without a digest, also of upstreams that members reach themselves. */
import assert from 'node:assert/strict'
import { hash, randomBytes } from 'node:crypto'
import { test, type TestContext } from 'node:test'
import { until } from '../../../../system/testing/test-time.ts'
import { serve } from '../../../transfer/sources/testing/unruly-server.ts'
import { versionName } from '../../contents/digest.ts'
import { cacheFor, clusterFor, serverFor } from '../testing/cache-bed.ts'
import { CACHE_FETCH } from './via-seeds-calls.ts'

const LARGE = randomBytes(300_000)

async function bedOf(t: TestContext, { seedPath = '/', viaSeeds = [] as string[] } = {}) {
  const [cluster, server] = [await clusterFor(t, true), await serverFor(t)]
  server.on('/f', serve({ bytes: LARGE, etag: '"1"', writeBytes: 65_536 }))
  const start = (name: string, path = '/') => cacheFor(t, { u: server.url(path) }, {}, { cluster, name, viaSeeds, staleMs: 0 })
  const [seed, a, b] = [await start('seed', seedPath), await start('a'), await start('b')]
  const fetches = (): number => cluster.nodes.calls.filter((call) => call.endsWith('cache.fetch')).length
  const get = async (path = '/u/f', headers = {}, member = a): Promise<void> =>
    assert.ok((await member.ask(path, { headers })).body.equals(LARGE))
  return { ...cluster, server, seed, a, b, fetches, get }
}

test('a seed reads a file once for members that ask together', async (t) => {
  const { server, a, b, get } = await bedOf(t)
  await Promise.all([a, b].map((member) => get('/u/f', {}, member)))
  const ranges = server.requestsFor('/f').map((headers) => headers.range)
  assert.deepEqual(ranges, [...Array.from({ length: 3 }, () => 'bytes=0-262143'), undefined])
  assert.deepEqual([a.given['upstream'], b.given['upstream']], [undefined, undefined])
})

test('a member reads for itself if the seed lacks the upstream, or is down', async (t) => {
  for (const seedPath of ['/other/', '/']) {
    const { seed, a, get } = await bedOf(t, { seedPath })
    if (seedPath === '/') seed.crash()
    await get()
    assert.equal(a.given['upstream'], LARGE.length)
  }
})

test('no seed hears of a request with a credential in a header or in its URL', async (t) => {
  const { server, fetches, get } = await bedOf(t)
  server.on('/f?token=secret', serve({ bytes: LARGE, etag: '"1"', writeBytes: 65_536 }))
  await get('/u/f', { authorization: 'Bearer secret' })
  await get('/u/f?token=secret')
  assert.equal(fetches(), 0)
})

test('a member does not wait long for a seed that does not begin, and asks again only after a minute', async (t) => {
  const { clock, server, seed, fetches, get } = await bedOf(t)
  seed.supply.isWaiting = true
  const first = get()
  await until(() => seed.supply.orders.length > 0)
  clock.advance(8000)
  await first
  server.on('/g', serve({ bytes: LARGE, etag: '"2"', writeBytes: 65_536 }))
  await get('/u/g')
  assert.equal(fetches(), 1)
  seed.supply.isWaiting = false
  clock.advance(60_000)
  server.on('/h', serve({ bytes: LARGE, etag: '"3"', writeBytes: 65_536 }))
  await get('/u/h')
  assert.equal(fetches(), 2)
})

test('a member cannot have a seed keep a file under the name or the digest of another', async (t) => {
  const { server, seed, a } = await bedOf(t, { viaSeeds: ['u'] })
  await a.ask('/u/f')
  const { version } = a.supply.orders[0]!
  const request = { upstream: server.url('/').href, url: server.url('/f').href, isProxied: false, headers: {} }
  const plant = (digest: string): Promise<null> =>
    a.calls.call(
      { name: 'seed' },
      CACHE_FETCH,
      { ...request, file: { digest, version: version!, totalBytes: LARGE.length } },
      { timeoutMs: 60_000 },
    )
  await assert.rejects(plant(versionName(['another file'])), { code: 'source-changed' })
  await assert.rejects(plant(`sha256:${hash('sha256', 'another file')}`), { code: 'digest-mismatch' })
  assert.equal(seed.supply.blobs.size, 1)
})

test('a member that calls itself a seed is not asked in the place of an upstream', async (t) => {
  const { nodes, a } = await bedOf(t, { viaSeeds: ['u'] })
  nodes.seedRoles.clear()
  assert.match(String((await a.ask('/u/f')).body), /only seeds may reach it/)
})
