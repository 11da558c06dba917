import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { passUntil } from '../../../../system/testing/test-time.ts'
import { createHttpSource } from '../../../transfer/sources/http-source.ts'
import { CERTIFICATE, PRIVATE_KEY } from '../../../transfer/sources/testing/certificate.ts'
import { ProxyServer } from '../../../transfer/sources/testing/proxy-server.ts'
import { readAll } from '../../../transfer/sources/testing/source-conformance.ts'
import { ImageBed, type ImageNode, type MirrorAnswer } from '../testing/image-bed.ts'
import { basic, digestOf, MockRegistry, refuse } from '../testing/mock-registry.ts'

const HOST = 'images.example'
const LAYER = Buffer.from('the layer')
const USER = { user: 'deploy', password: 'sesame' }

async function open(t: TestContext) {
  const bed = await ImageBed.open(t)
  const directory = mkdtempSync(join(tmpdir(), 'polycast-registries-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text)
    return join(directory, name)
  }
  const settings = (name: string, entry: object): string => write(`${name}.yaml`, JSON.stringify({ registries: { [HOST]: entry } }))
  const start = (name: string, entry: object): Promise<ImageNode> => bed.start(name, { 'registries-file': settings(name, entry) })
  return { bed, first: bed.registry, second: await MockRegistry.start(t), write, settings, start }
}

const at = ({ host }: MockRegistry, more: object = {}): object => ({ url: `http://${host}`, ...more })
const get = (node: ImageNode, path: string, authorization?: string): Promise<MirrorAnswer> =>
  node.ask(`/v2/app/${path}?ns=${HOST}`, { headers: authorization === undefined ? {} : { authorization } })
const digestAt = async (node: ImageNode, tag: string, authorization?: string): Promise<unknown> =>
  (await get(node, `manifests/${tag}`, authorization)).headers['docker-content-digest']
const shownTo = ({ seen }: MockRegistry): string[] => seen.flatMap(({ authorization }) => authorization ?? [])

test('upstreams are asked in order, for tags and for blobs, and one for digests only is never asked for a tag', async (t) => {
  const { first, second, start } = await open(t)
  const third = await MockRegistry.start(t)
  first.push('app', '1', [Buffer.from('not to be trusted with tags')])
  second.gates.set('hub/app', 'token')
  const vetted = second.push('hub/app', '1', [])
  third.push('app', '1', [Buffer.from('public')])
  const only = third.push('app', '2', [LAYER])
  const node = await start('n1', { upstreams: [at(first, { capabilities: ['pull'] }), at(second, { prefix: 'hub' }), at(third)] })
  assert.equal(await digestAt(node, '1'), vetted.digest)
  assert.equal(await digestAt(node, '2'), only.digest)
  assert.deepEqual((await get(node, `blobs/${digestOf(LAYER)}`)).body, LAYER)
  assert.equal((await get(node, 'manifests/3')).status, 404)
  assert.ok(first.seen.length > 0 && first.seen.every(({ path }) => path.includes('sha256:')))
  await second.close()
  assert.equal(await digestAt(node, '2'), only.digest)
})

test('an insecure registry is asked by plain HTTP if it speaks no TLS', async (t) => {
  const { first, start } = await open(t)
  const { digest } = first.push('app', '1', [LAYER])
  const node = await start('n1', { upstreams: [{ url: `https://${first.host}`, verify: false }, at(first)] })
  assert.equal(await digestAt(node, '1'), digest)
  assert.deepEqual((await get(node, `blobs/${digestOf(LAYER)}`)).body, LAYER)
})

test("an engine's requests go through its proxy", async (t) => {
  const { bed, first, write } = await open(t)
  const server = await ProxyServer.start()
  t.after(() => server.close())
  const { digest } = first.push('app', '1', [LAYER])
  const settings = {
    registries: { [HOST]: { upstreams: [at(first)] } },
    proxy: { http: `http://127.0.0.1:${server.port}`, exceptions: '<-loopback>' },
  }
  const node = await bed.start('n1', { 'engine-settings': dirname(write('containerd.json', JSON.stringify(settings))) })
  assert.equal(await digestAt(node, '1'), digest)
  assert.ok(server.asked.some(({ line }) => line.includes('/app/manifests/1')))
})

test('a tag is not taken from a later upstream if an earlier one refuses the agent', async (t) => {
  const { first, second, start } = await open(t)
  first.gates.set('app', { scheme: 'basic', ...USER })
  second.push('app', '1', [LAYER])
  const node = await start('n1', { upstreams: [at(first), at(second)] })
  const answer = await get(node, 'manifests/1', basic(USER))
  assert.deepEqual([answer.status, answer.headers['www-authenticate']], [401, undefined])
  assert.deepEqual([second.seen, shownTo(first)], [[], []])
})

test("a client's token goes only to the upstream whose challenge it answers", async (t) => {
  const { first, second, start } = await open(t)
  second.gates.set('app', { scheme: 'bearer', ...USER })
  const { digest } = second.push('app', '1', [LAYER])
  const node = await start('n1', { upstreams: [at(first, { credentials: true }), at(second, { credentials: true })] })
  assert.match((await get(node, 'manifests/1')).headers['www-authenticate'] ?? '', new RegExp(second.host))
  const token = 'Bearer app~deploy~1'
  assert.equal(await digestAt(node, '1', token), digest)
  assert.deepEqual((await get(node, `blobs/${digestOf(LAYER)}`, token)).body, LAYER)
  assert.deepEqual(shownTo(first), [])
})

test("the agent's login serves the clients of the nodes that have it, and of no other node", async (t) => {
  const { bed, first, start, write } = await open(t)
  bed.secure()
  first.gates.set('app', { scheme: 'bearer', ...USER })
  const { digest } = first.push('app', '1', [LAYER])
  const seed = await start('seed1', { upstreams: [at(first, { login: write('login', 'deploy:sesame\n') })] })
  const other = await start('n2', { upstreams: [at(first)] })
  assert.equal(await digestAt(seed, '1'), digest)
  assert.deepEqual((await get(seed, `blobs/${digestOf(LAYER)}`)).body, LAYER)
  for (const reference of ['1', digest]) assert.equal((await get(other, `manifests/${reference}`)).status, 401)
})

test('the last answer about a tag stands in only for nodes with the same upstreams, also after a reload', async (t) => {
  const { first, second, start, settings } = await open(t)
  const { digest } = first.push('app', '1', [LAYER])
  const seed = await start('seed1', { upstreams: [at(first)] })
  const same = await start('n2', { upstreams: [at(first)] })
  const other = await start('n3', { upstreams: [at(second)] })
  assert.equal(await digestAt(seed, '1'), digest)
  await Promise.all([first.close(), second.close()])
  assert.equal(await digestAt(same, '1'), digest)
  assert.equal(await digestAt(other, '1'), undefined)
  await assert.rejects(same.service.reread(settings('n2', { upstream: [] })), { code: 'config-invalid' })
  assert.equal(await digestAt(same, '1'), digest)
  ;(await same.service.reread(settings('n2', { upstreams: [at(second)] })))()
  assert.equal(await digestAt(same, '1'), undefined)
  ;(await seed.service.reread(settings('seed1', { blocked: true })))()
  for (const path of [`manifests/${digest}`, `blobs/${digestOf(LAYER)}`]) assert.equal((await get(seed, path)).code, 'DENIED')
})

test('authority, client certificate, headers and ns apply to manifests and to the source of a blob', async (t) => {
  const { first, start, write } = await open(t)
  const { digest } = first.push('app', '1', [LAYER])
  const tls = { cert: CERTIFICATE, key: PRIVATE_KEY, ca: CERTIFICATE, requestCert: true }
  const server = createServer(tls, (asked, answer) => {
    if (asked.headers['x-tenant'] !== 'blue' || !asked.url!.endsWith(`?ns=${HOST}`)) return refuse(answer, 403, 'DENIED')
    request(`http://${first.host}${asked.url}`, { method: asked.method }, (given) =>
      given.pipe(answer.writeHead(given.statusCode!, given.headers)),
    ).end()
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.after(() => server.close().closeAllConnections())
  const upstream = { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, headers: { 'X-Tenant': 'blue' }, ns: true }
  const ca = [write('ca.pem', CERTIFICATE)]
  const client = [{ cert: write('client.pem', `${CERTIFICATE}\n${PRIVATE_KEY}`) }]
  const node = await start('n1', { upstreams: [{ ...upstream, ca, client }] })
  assert.equal(await digestAt(node, '1'), digest)
  node.supply.blobs.set(digestOf(LAYER), LAYER)
  await get(node, `blobs/${digestOf(LAYER)}`)
  const { url, ...source } = node.supply.orders[0]!.source!
  assert.deepEqual(Buffer.from(await readAll(createHttpSource(new URL(url), source))), LAYER)
  assert.equal(await digestAt(await start('n2', { upstreams: [{ ...upstream, verify: false, client }] }), '1'), digest)
  assert.equal(await digestAt(await start('n3', { upstreams: [{ ...upstream, ca }] }), '1'), undefined)
  // The engine may know the authority, so the next upstream must not answer in its place.
  assert.equal(await digestAt(await start('n4', { upstreams: [{ ...upstream, client }, at(first)] }), '1'), undefined)
})

test('a name that redirects to a registry with tokens works, and a store of blobs learns no secret', async (t) => {
  const { first, second, start } = await open(t)
  second.gates.set('app', 'token')
  const { digest } = second.push('app', '1', [LAYER])
  const blob = `blobs/${digestOf(LAYER)}`
  const redirect = (from: MockRegistry, path: string): void =>
    void from.faults.set(`/v2/app/${path}`, ({ url }, answer) => answer.writeHead(307, { location: `http://${second.host}${url}` }).end())
  for (const path of ['manifests/1', `manifests/${digest}`, blob]) redirect(first, path)
  const node = await start('n1', { upstreams: [at(first)] })
  assert.equal(await digestAt(node, '1'), digest)
  assert.deepEqual((await get(node, blob)).body, LAYER)
  assert.deepEqual(shownTo(first), [])

  const third = await MockRegistry.start(t)
  third.gates.set('app', { scheme: 'basic', ...USER })
  third.push('app', '1', [LAYER])
  redirect(third, blob)
  const other = await start('n2', { upstreams: [at(third, { credentials: true })] })
  assert.deepEqual((await get(other, blob, basic(USER))).body, LAYER)
  assert.ok(!shownTo(second).includes(basic(USER)))
})

test('a member reaches a registry that is for seeds only through a seed with the same upstreams, and passes on no credential', async (t) => {
  const { first, second, start, write } = await open(t)
  const { digest } = first.push('app', '1', [LAYER])
  first.gates.set('app', { scheme: 'basic', ...USER })
  const entry = { via: 'seeds', upstreams: [at(first, { credentials: true })] }
  const member = await start('n2', entry)
  assert.match((await get(member, 'manifests/1')).body.toString(), /only seeds may reach it, and none is alive/)
  const seed = await start('seed1', { ...entry, upstreams: [at(first, { login: write('login', 'deploy:sesame') })] })
  member.supply.others = [seed.supply]
  assert.equal(await digestAt(member, '1', 'Bearer of-the-client'), digest)
  assert.deepEqual((await get(member, `blobs/${digestOf(LAYER)}`)).body, LAYER)
  assert.match((await get(member, 'tags/list')).body.toString(), /"tags":\["1"\]/)
  assert.deepEqual(
    [member.figures.registry, member.supply.orders.flatMap(({ source }) => source ?? []), new Set(shownTo(first))],
    [[], [], new Set([basic(USER)])],
  )
  const other = await start('n3', { via: 'seeds', upstreams: [at(second)] })
  assert.match((await get(other, 'manifests/1')).body.toString(), /seed1 says: .*the same upstreams/)
  assert.deepEqual(second.seen, [])
})

test('an image that one engine has pulled is not given to another whose upstream lacks it, even by digest', async (t) => {
  const { bed, first, second, write } = await open(t)
  const { digest } = first.push('app', '1', [LAYER])
  const vetted = second.push('app', '1', [LAYER, Buffer.from('a fix')])
  write('podman.json', JSON.stringify({ registries: { [HOST]: { upstreams: [at(first)] } } }))
  const file = write('containerd.json', JSON.stringify({ registries: { [HOST]: { upstreams: [at(second)] } } }))
  const node = await bed.start('n1', { 'engine-settings': dirname(file) })
  assert.equal((await node.ask(`/v2/${HOST}/app/manifests/1`)).headers['docker-content-digest'], digest)
  assert.equal(await digestAt(node, '1'), vetted.digest)
  assert.equal((await get(node, `manifests/${digest}`)).status, 404)
  assert.deepEqual((await get(node, `blobs/${digestOf(LAYER)}`)).body, LAYER)
})

test('an order reaches a member whose upstream is down, and its tag does not count for other upstreams', async (t) => {
  const { bed, first, second, start } = await open(t)
  const { digest } = first.push('app', '1', [LAYER])
  await second.close()
  const seed = await start('seed1', { upstreams: [at(first)] })
  const member = await start('n2', { upstreams: [at(second)] })
  member.supply.others = [seed.supply]
  const pull = await (await seed.service.images()).pulls.order({ image: `${HOST}/app:1`, selector: 'name=n2' })
  await passUntil(bed.clock, () => pull.info().endedAt !== undefined)
  assert.equal(pull.info().state, 'done')
  assert.deepEqual(member.supply.blobs.get(digestOf(LAYER)), LAYER)
  assert.notEqual(await digestAt(member, '1'), digest)
})
