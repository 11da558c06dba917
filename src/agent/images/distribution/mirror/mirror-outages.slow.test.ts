/** The mirror tells registries that are down from slow ones and from its own faults, and serves what the cluster holds meanwhile. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import test, { type TestContext } from 'node:test'
import { createServer as createTlsServer } from 'node:tls'
import { fail } from '../../../../system/errors.ts'
import { pass, passUntil, until } from '../../../../system/testing/test-time.ts'
import { CERTIFICATE, PRIVATE_KEY } from '../../../transfer/sources/testing/certificate.ts'
import { ImageBed, type Ask, type ImageNode, type MirrorAnswer } from '../testing/image-bed.ts'
import { basic, digestOf, refuse, type Fault } from '../testing/mock-registry.ts'

const LAYER = randomBytes(3000)
const TAG = '/v2/team/app/manifests/v1'
const BLOB = `/v2/team/app/blobs/${digestOf(LAYER)}`
const ALICE = { user: 'alice', password: 'correct-horse-battery' }
const RIGHT = { headers: { authorization: basic(ALICE) } }
const WRONG = { headers: { authorization: basic({ ...ALICE, password: 'wrong' }) } }
const BROKEN: Fault = (_request, response) => refuse(response, 503, 'UNAVAILABLE')

/** Asks a mirror, and lets time pass until it has answered. */
async function askInTime(bed: ImageBed, node: ImageNode, path: string, ask?: Ask): Promise<MirrorAnswer> {
  let isAnswered = false
  const answer = node.ask(path, ask).finally(() => (isAnswered = true))
  await passUntil(bed.clock, () => isAnswered)
  return answer
}

/** Listens on loopback until the test ends. Returns the address. */
async function listening(t: TestContext, server: Server): Promise<string> {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket.on('error', () => undefined)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function restart(bed: ImageBed, node: ImageNode): Promise<ImageNode> {
  await node.service.close(0)
  bed.cluster.crash(node.node)
  return bed.start(node.node.name)
}

function failuresOf({ logged }: ImageBed): string[] {
  return logged.filter((line) => line.includes('mirror-request-failed'))
}

test('a silent registry is waited for once, and asked again when it is back', async (t) => {
  const bed = await ImageBed.open(t)
  const { registry } = bed
  const image = registry.push('team/app', 'v1', [LAYER])
  registry.gates.set('team/app', 'token')
  const node = await bed.start('n1', { 'source-connect-timeout': '1s' })
  for (const path of [TAG, BLOB]) assert.equal((await node.ask(path)).status, 200)
  registry.outage = () => undefined
  bed.clock.advance(600_000)
  assert.equal((await askInTime(bed, node, TAG)).headers['docker-content-digest'], image.digest)

  const requests = (): number => registry.seen.filter(({ path }) => path !== '/v2/').length
  const before = requests()
  assert.deepEqual((await askInTime(bed, node, BLOB)).body, LAYER, 'the token has expired, and none is needed')
  assert.equal((await askInTime(bed, node, '/v2/team/other/manifests/v1')).status, 502)
  assert.equal(requests(), before)

  const next = registry.push('team/app', 'v1', [randomBytes(10)])
  registry.outage = undefined
  for (let tries = 0; (await askInTime(bed, node, TAG)).headers['docker-content-digest'] !== next.digest; tries++) {
    assert.ok(tries < 5000, 'its return is not noticed')
    await pass(bed.clock, 1000)
  }
})

test('a registry that was never reached is left to the engine long before the timeout', async (t) => {
  const bed = await ImageBed.open(t)
  const proxy = await listening(t, createServer())
  const node = await bed.start('n1', { 'https-proxy': `http://${proxy}`, 'no-proxy': 'none.test', 'source-connect-timeout': '10m' })
  assert.equal((await askInTime(bed, node, `${TAG}?ns=registry.test`)).status, 502)
  const later = await askInTime(bed, node, `${BLOB}?ns=registry.test`)
  assert.match(later.body.toString(), /could not be connected to within 2 s/)
})

test('a slow registry is waited for, and no node gets an old tag meanwhile', async (t) => {
  const bed = await ImageBed.open(t)
  const { registry } = bed
  registry.push('team/app', 'v1', [LAYER])
  const nodes = await Promise.all(['n1', 'n2'].map((name) => bed.start(name)))
  for (const node of nodes) assert.equal((await node.ask(TAG)).status, 200)
  const { digest, mediaType, bytes } = registry.push('team/app', 'v1', [randomBytes(10)])
  const waiting: ServerResponse[] = []
  registry.faults.set(TAG, (_request, response) => void waiting.push(response))
  const answers = Promise.all(nodes.map((node) => node.ask(TAG)))
  await passUntil(bed.clock, () => waiting.length === 2 && registry.count('GET', '/v2/') >= 3)
  for (const response of waiting)
    response.writeHead(200, { 'content-type': mediaType, 'content-length': bytes.length, 'docker-content-digest': digest }).end()
  for (const { headers } of await answers) assert.equal(headers['docker-content-digest'], digest)
})

test('a slow blob is given when it comes, though the question about it is still open', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const node = await bed.start('n1')
  assert.equal((await node.ask(TAG)).status, 200)
  const waiting: ServerResponse[] = []
  bed.registry.faults.set(BLOB, (_request, response) => void waiting.push(response))
  const answer = node.ask(BLOB)
  await until(() => waiting.length === 1)
  await passUntil(bed.clock, () => waiting.length === 2)
  waiting[0]!.end(LAYER)
  assert.deepEqual((await answer).body, LAYER)
})

test('a fault of a certificate or of the proxy gives no old tag, and one line a minute in the log', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const untrusted = await listening(t, createTlsServer({ cert: CERTIFICATE, key: PRIVATE_KEY }))
  let isResetting = false
  const refusing = createServer((socket) => {
    socket.once('data', () => (isResetting ? socket.resetAndDestroy() : socket.end('HTTP/1.1 407 Who\r\n\r\n')))
  })
  const flags = { 'https-proxy': `http://${await listening(t, refusing)}`, 'no-proxy': '127.0.0.1' }
  const node = await bed.start('n1', flags)
  assert.equal((await node.ask(TAG)).status, 200)
  const failsAt = async (host: string, cause: RegExp): Promise<void> => {
    bed.registry.faults.set(TAG, (_request, response) => void response.writeHead(307, { location: `https://${host}${TAG}` }).end())
    bed.clock.advance(61_000)
    const before = failuresOf(bed).length
    for (const _ of [1, 2]) assert.equal((await node.ask(TAG)).status, 502)
    assert.equal(failuresOf(bed).length, before + 1)
    assert.match(failuresOf(bed).at(-1)!, cause)
  }
  await failsAt(untrusted, /certificate.*"leftOut":0/)
  await failsAt(untrusted, /certificate.*"leftOut":1/)
  await failsAt('registry.test', /proxy.*407/)
  isResetting = true
  await failsAt('registry.test', /proxy.*ECONNRESET/)
  refusing.close()
  await failsAt('registry.test', /proxy.*ECONNREFUSED/)
  assert.equal(node.figures.stale, 0)
})

test('a node that has never pulled a public image gives it while the registry is down, by tag and by digest', async (t) => {
  const bed = await ImageBed.open(t)
  const { digest, bytes } = bed.registry.push('team/app', 'v1', [LAYER])
  const [n1, n2, n3] = [await bed.start('n1'), await bed.start('n2'), await bed.start('n3')]
  for (const path of [TAG, BLOB]) assert.equal((await n1.ask(path)).status, 200)
  bed.registry.outage = BROKEN
  bed.clock.advance(600_000)
  for (const [node, reference] of [[n2, digest] as const, [n3, 'v1'] as const]) {
    node.supply.others = [n1.supply]
    assert.deepEqual((await node.ask(`/v2/team/app/manifests/${reference}`)).body, bytes)
    assert.deepEqual((await node.ask(BLOB)).body, LAYER)
  }
})

test('a password opens its private image while the registry is down, also after a restart, until it is refused or too old', async (t) => {
  const bed = await ImageBed.open(t)
  const { registry } = bed
  registry.push('team/app', 'v1', [LAYER])
  registry.gates.set('team/app', { scheme: 'basic', ...ALICE })
  const first = await bed.start('n1')
  assert.equal((await first.ask(TAG)).status, 401)
  assert.equal((await first.ask(TAG, RIGHT)).status, 200)
  registry.outage = BROKEN
  const node = await restart(bed, first)
  const asked = await node.ask(TAG)
  assert.deepEqual([asked.status, asked.headers['www-authenticate']], [401, 'Basic realm="mock"'])
  assert.deepEqual([(await node.ask(TAG, WRONG)).status, (await node.ask(TAG, RIGHT)).status], [503, 200])

  bed.clock.advance(86_400_000)
  assert.deepEqual([(await node.ask(TAG)).status, (await node.ask(TAG, RIGHT)).status], [503, 503])
  registry.outage = undefined
  assert.equal((await node.ask(TAG, RIGHT)).status, 200)
  registry.gates.set('team/app', { scheme: 'basic', ...ALICE, password: 'changed' })
  assert.equal((await node.ask(TAG, RIGHT)).status, 401)
  registry.outage = BROKEN
  assert.equal((await node.ask(TAG, RIGHT)).status, 503)
})

test('the login of an order opens that image at its members, and no other, while a registry with tokens is down', async (t) => {
  const bed = await ImageBed.open(t)
  bed.secure()
  const { registry } = bed
  const bob = { user: 'bob', password: 'another-secret' }
  registry.push('team/app', 'v1', [LAYER])
  const other = registry.push('team/app', 'v2', [randomBytes(10)])
  const [n1, n2] = [await bed.start('n1'), await bed.start('n2')]
  n2.supply.others = [n1.supply]
  for (const [tag, credential] of [['v1', ALICE] as const, ['v2', bob] as const]) {
    registry.gates.set('team/app', { scheme: 'bearer', ...credential })
    bed.clock.advance(1000)
    const order = await (await n1.service.images()).pulls.order({ image: `team/app:${tag}`, selector: 'all', credential })
    await passUntil(bed.clock, () => order.info().state !== 'running')
    assert.equal(order.info().state, 'done')
  }
  registry.outage = BROKEN
  bed.clock.advance(600_000)
  assert.equal((await n2.ask(TAG)).headers['www-authenticate'], 'Basic realm="polycast"')
  for (const path of [TAG, BLOB])
    assert.deepEqual([(await n2.ask(path, WRONG)).status >= 500, (await n2.ask(path, RIGHT)).status], [true, 200])
  for (const reference of ['v2', other.digest]) assert.ok((await n2.ask(`/v2/team/app/manifests/${reference}`, RIGHT)).status >= 500)

  registry.outage = undefined
  registry.gates.set('team/app', { scheme: 'bearer', ...ALICE })
  assert.equal((await n2.ask(TAG, RIGHT)).status, 200, 'a pull that began in the outage goes on')
})

test('a token that is refused in the middle of a blob is renewed', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  bed.registry.gates.set('team/app', 'token')
  const node = await bed.start('n1')
  assert.equal((await node.ask(TAG)).status, 200)
  node.supply.blobs.set(digestOf(LAYER), LAYER)
  node.supply.cuts.push(1000)
  node.supply.cause = fail('source-forbidden', { url: BLOB, status: 401 })
  bed.registry.faults.set(BLOB, (_request, response) => {
    bed.registry.faults.delete(BLOB)
    response.setHeader('www-authenticate', `Bearer realm="http://${bed.registry.host}/token"`)
    refuse(response, 401, 'UNAUTHORIZED')
  })
  assert.deepEqual((await node.ask(BLOB)).body, LAYER)
  const source = node.supply.orders[0]!.source!
  const tokens = [source, await source.locate!(node.supply.cause)].map(({ headers }) => headers['authorization'])
  assert.deepEqual(tokens, ['Bearer team/app~1', 'Bearer team/app~2'])
})

test('a 403 for the anonymous token gives the challenge, so that the client shows its secret', async (t) => {
  const bed = await ImageBed.open(t)
  const challenge = `Bearer realm="http://${bed.registry.host}/token"`
  bed.registry.faults.set(TAG, ({ headers }, response) =>
    refuse(response.setHeader('www-authenticate', challenge), headers.authorization === undefined ? 401 : 403, 'DENIED'),
  )
  const { status, headers } = await (await bed.start('n1')).ask(TAG)
  assert.deepEqual([status, headers['www-authenticate']], [401, challenge])
})

test('a deleted image is not given by digest after some minutes, and a missing tag is named', async (t) => {
  const bed = await ImageBed.open(t)
  const { host } = bed.registry
  const path = `/v2/team/app/manifests/${bed.registry.push('team/app', 'old', [LAYER]).digest}`
  bed.registry.push('team/app', 'v1', [randomBytes(10)])
  const node = await bed.start('n1')
  assert.equal((await node.ask(path)).status, 200)
  bed.registry.faults.set(path, (_request, response) => refuse(response, 404, 'MANIFEST_UNKNOWN'))
  bed.clock.advance(301_000)
  assert.deepEqual([(await node.ask(TAG)).status, (await node.ask(path)).status], [200, 404])
  const missing = await node.ask(`/v2/team/app/manifests/v9?ns=${host}`)
  assert.ok(missing.body.includes(`${host}/team/app:v9`))
  assert.equal(missing.headers['oci-namespace'], host)
})
