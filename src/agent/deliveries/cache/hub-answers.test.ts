/** The hub's protocol through the cache, against the mock hub. The real client is tried in test/interop. */
import assert from 'node:assert/strict'
import { hash, randomBytes } from 'node:crypto'
import { test, type TestContext } from 'node:test'
import { encodeTree, TREE_MEDIA_TYPE } from '../../../core/content/tree.ts'
import { fail } from '../../../system/errors.ts'
import { MockHub, type RepositoryOptions } from '../../transfer/sources/testing/mock-hub.ts'
import { answer } from '../../transfer/sources/testing/unruly-server.ts'
import { keyRanges } from '../contents/blobs/blob-key.ts'
import { cacheFor, serverFor } from './testing/cache-bed.ts'

const WEIGHTS = randomBytes(600_000)
const DIGEST = hash('sha256', WEIGHTS)
const AT_MAIN = '/hf/o/m/resolve/main/dir/w.bin'
const HEAD = { method: 'HEAD' }

async function bedOf(t: TestContext, options?: RepositoryOptions) {
  const hub = await MockHub.start()
  t.after(() => hub.close())
  hub.repository('o/m', options)
  const commit = hub.commit('o/m', { 'dir/w.bin': WEIGHTS, 'config.json': '{ "a": 1 }' })
  const routes = (): string[] => hub.requests.map(({ route }) => route)
  return { hub, commit, routes, atCommit: `/hf/o/m/resolve/${commit}/dir/w.bin`, ...(await cacheFor(t, { hf: hub.endpoint })) }
}

test('a HEAD redirects to the commit and describes the file without Xet; HEAD and GET together cost one hub request', async (t) => {
  const bed = await bedOf(t)
  const moved = await bed.ask(AT_MAIN, HEAD)
  assert.deepEqual([moved.status, moved.headers.location], [307, bed.atCommit])
  bed.hub.commit('o/m', { 'dir/w.bin': randomBytes(WEIGHTS.length) })
  const { status, headers } = await bed.ask(bed.atCommit, HEAD)
  assert.deepEqual(
    [status, headers['x-repo-commit'], headers['x-linked-etag'], headers['content-length'], headers.location],
    [200, bed.commit, `"${DIGEST}"`, '600000', undefined],
  )
  assert.doesNotMatch(JSON.stringify([moved.headers, headers]), /xet/i)
  bed.supply.blobs.set(`sha256:${DIGEST}`, WEIGHTS)
  assert.ok((await bed.ask(bed.atCommit)).body.equals(WEIGHTS))
  assert.deepEqual(bed.routes(), ['resolve'])
})

test('a small file follows relative redirects, and a short range keeps the headers of the hub', async (t) => {
  const bed = await bedOf(t)
  const { location = '' } = (await bed.ask('/hf/o/m/resolve/main/config.json', HEAD)).headers
  assert.match(location, /^\/hf\/api\/resolve-cache\//)
  assert.equal(String((await bed.ask(location, { headers: { accept: 'application/json' } })).body), '{ "a": 1 }')
  const { status, headers } = await bed.ask(AT_MAIN, { headers: { range: 'bytes=0-0' } })
  assert.deepEqual(
    [status, headers['x-repo-commit'], headers['content-range'], bed.supply.orders],
    [206, bed.commit, 'bytes 0-0/600000', []],
  )
  const missing = await bed.ask('/hf/o/m/resolve/main/none', HEAD)
  assert.deepEqual([missing.status, missing.headers['x-error-code'], missing.headers['x-repo-commit']], [404, 'EntryNotFound', bed.commit])
})

test('a gated file that the cluster has goes only to a client whose token the hub accepts', async (t) => {
  const bed = await bedOf(t, { access: 'gated', readers: ['good'] })
  bed.hub.tokens.add('other')
  bed.supply.blobs.set(`sha256:${DIGEST}`, WEIGHTS)
  const good = { headers: { authorization: 'Bearer good' } }
  await bed.ask(bed.atCommit, { ...good, ...HEAD })
  for (const headers of [{}, { authorization: 'Bearer other' }] as Record<string, string>[])
    assert.equal((await bed.ask(bed.atCommit, { headers })).headers['x-error-code'], 'GatedRepo')
  assert.ok((await bed.ask(bed.atCommit, good)).body.equals(WEIGHTS))
  assert.equal(bed.supply.orders[0]!.isPublic, false)
  await bed.ask(bed.atCommit, { ...good, ...HEAD })
  bed.hub.repository('o/m', { access: 'gated', readers: [] })
  bed.clock.advance(10_000)
  assert.equal((await bed.ask(bed.atCommit, good)).headers['x-error-code'], 'GatedRepo')
})

function directoryOf(...files: Buffer[]): { bytes: Buffer; mediaType: string } {
  const tree = encodeTree(files.map(({ length }, index) => ({ kind: 'file', path: `f${index}`, mode: 0o644, bytes: length })))
  return { bytes: Buffer.concat([tree, ...files]), mediaType: TREE_MEDIA_TYPE }
}

test('a file of a delivered directory is served from there, whole and in ranges', async (t) => {
  const bed = await bedOf(t)
  bed.contents.set('model', directoryOf(Buffer.from('{}'), randomBytes(WEIGHTS.length), WEIGHTS))
  assert.ok((await bed.ask(bed.atCommit)).body.equals(WEIGHTS))
  assert.ok((await bed.ask(bed.atCommit, { headers: { range: 'bytes=1000-' } })).body.equals(WEIGHTS.subarray(1000)))
  assert.deepEqual([bed.supply.orders, bed.given['disk']! >= WEIGHTS.length, bed.given['upstream']], [[], true, undefined])
})

test('when a delivered file has the same key as the requested file but different bytes, none of it is served', async (t) => {
  const bed = await bedOf(t)
  const secret = randomBytes(WEIGHTS.length)
  for (const { offset, end } of keyRanges(`sha256:${DIGEST}`, WEIGHTS.length)) WEIGHTS.copy(secret, offset, offset, end)
  bed.contents.set('secret', { bytes: secret, mediaType: 'application/octet-stream' })
  assert.ok((await bed.ask(bed.atCommit)).body.equals(WEIGHTS))
  assert.deepEqual(bed.given, { upstream: WEIGHTS.length })
})

test('the links between the pages of a list point to the cache, and nothing points to Xet', async (t) => {
  const bed = await bedOf(t)
  bed.hub.pageEntries = 1
  const pages: string[] = []
  for (let next: string | undefined = `${bed.origin}/hf/api/models/o/m/tree/main?recursive=true`; next !== undefined;) {
    assert.ok(next.startsWith(`${bed.origin}/hf/`), next)
    const { body, headers } = await bed.ask(next)
    pages.push(String(body))
    next = /<(.*)>; rel="next"/.exec(String(headers['link']))?.[1]
  }
  assert.equal(pages.length, 3)
  const info = await bed.ask('/hf/api/models/o/m/paths-info/main', {
    method: 'POST',
    headers: { 'content-type': 'application/x-www-form-urlencoded' },
    body: Buffer.from('paths=dir/w.bin'),
  })
  for (const listed of [pages.join(), String(info.body)]) assert.ok(listed.includes(DIGEST) && !listed.includes('xetHash'), listed)
  assert.equal((await bed.ask('/hf/api/models/o/m/xet-read-token/main')).status, 403)
  assert.equal(bed.hub.xetCalls, 0)
})

test("when the upstream is a mirror that links to the hub's own address, the next page still points to the cache", async (t) => {
  const bed = await bedOf(t)
  bed.hub.fault = () => ({
    status: 200,
    json: [],
    headers: { link: '<https://hub.invalid/api/models/o/m/tree/main?cursor=2>; rel="next"' },
  })
  const { headers } = await bed.ask('/hf/api/models/o/m/tree/main')
  assert.equal(headers['link'], `<${bed.origin}/hf/api/models/o/m/tree/main?cursor=2>; rel="next"`)
  const repeated = await bed.ask('/hf/api/models/o/m/tree/main?cursor=2')
  assert.match(String(repeated.headers['link']), /^<https:\/\/hub.invalid\//, 'a mirror that ignores the cursor is left')
})

test('the login and the query of a bucket reach the hub, and a repository that it hides counts as not found', async (t) => {
  const server = await serverFor(t)
  for (const route of ['device', 'token']) server.on(`/oauth/${route}`, answer(200))
  server.on('/api/buckets/o/b/paths-info', answer(200))
  server.on('/api/models/o/m', answer(401))
  server.on('/api/models/o/n', answer(401, { 'x-error-message': 'Invalid credentials in Authorization header' }))
  const cache = await cacheFor(t, { hf: server.url('/') })
  const post = async (path: string): Promise<number> => (await cache.ask(path, { method: 'POST', body: Buffer.from('a=b') })).status
  assert.deepEqual([await post('/hf/oauth/device'), await post('/hf/oauth/token'), await post('/hf/api/repos/create')], [200, 200, 403])
  assert.deepEqual([await post('/hf/api/buckets/o/b/paths-info'), await post('/hf/api/buckets/o/b/batch')], [200, 403])
  const codeOf = async (name: string): Promise<unknown> => (await cache.ask(`/hf/api/models/o/${name}`)).headers['x-error-code']
  assert.deepEqual([await codeOf('m'), await codeOf('n')], ['RepoNotFound', undefined])
})

test('an upstream that redirects to the hub gives the same description of a large file', async (t) => {
  const [bed, mirror] = [await bedOf(t), await serverFor(t)]
  const path = bed.atCommit.slice('/hf'.length)
  mirror.on(path, answer(308, { location: bed.hub.endpoint + path }))
  const cache = await cacheFor(t, { hf: mirror.url('/') })
  const { headers } = await cache.ask(bed.atCommit, HEAD)
  assert.deepEqual([headers['x-repo-commit'], headers.etag], [bed.commit, `"${DIGEST}"`])
  assert.ok((await cache.ask(bed.atCommit)).body.equals(WEIGHTS))
  assert.equal(cache.supply.orders[0]!.digest, `sha256:${DIGEST}`)
})

test('wrong bytes never arrive whole, with or without the cluster, and the client cannot resume after them', async (t) => {
  const bed = await bedOf(t)
  bed.hub.fault = ({ route }) => (route === 'cdn' ? { isCorrupt: true } : undefined)
  const refused = await bed.ask(AT_MAIN)
  assert.equal(refused.status, 502)
  assert.match(String(refused.body), /have the digest/)
  bed.supply.failures.push(fail('overloaded', { reason: 'test' }))
  assert.equal((await bed.ask(AT_MAIN)).isWhole, false)
  bed.hub.fault = () => undefined
  const resumed = await bed.ask(AT_MAIN, { headers: { range: 'bytes=1000-' } })
  assert.ok(resumed.status === 200 && resumed.body.equals(WEIGHTS))
})
