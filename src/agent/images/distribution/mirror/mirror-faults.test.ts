/** The mirror with registries that are away, busy or broken. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { pass, until } from '../../../../system/testing/test-time.ts'
import { ImageBed } from '../testing/image-bed.ts'
import { digestOf, refuse, sendEndlessHeaders, type Fault } from '../testing/mock-registry.ts'

const LAYER = randomBytes(3000)
const QUICK = { 'source-idle-timeout': '200ms', 'source-connect-timeout': '1s' }
const TAG = '/v2/team/app/manifests/v1'

const LIMITED: Fault = (_request, response) => {
  response.setHeader('retry-after', '300')
  refuse(response, 429, 'TOOMANYREQUESTS')
}
const SILENT: Record<string, Fault> = {
  'says 503': (_request, response) => refuse(response, 503, 'UNAVAILABLE'),
  'hangs up': (_request, response) => void response.destroy(),
  'does not answer': () => undefined,
  'redirects in a circle': (request, response) => void response.writeHead(307, { location: request.url }).end(),
  'has endless headers': sendEndlessHeaders,
}

for (const [what, fault] of Object.entries(SILENT)) {
  test(`a registry that ${what}: its last answer counts, for a time`, async (t) => {
    const bed = await ImageBed.open(t)
    const image = bed.registry.push('team/app', 'v1', [LAYER])
    const node = await bed.start('n1', { ...QUICK, 'stale-tags': '1h' })
    assert.equal((await node.ask(TAG)).status, 200)
    for (const path of [TAG, `/v2/team/app/manifests/${image.digest}`]) bed.registry.faults.set(path, fault)
    bed.clock.advance(600_000)
    const stale = await node.ask(TAG)
    assert.deepEqual(
      [stale.status, stale.headers['docker-content-digest'], node.figures.stale],
      [200, image.digest, 1],
      stale.body.toString(),
    )
    assert.match(String(stale.headers.warning), /^299 - ".*10 min ago"$/)
    assert.ok(bed.logged.some((line) => line.includes('its last answer is given')))
    assert.equal((await node.ask(`/v2/team/app/manifests/${image.digest}`)).status, 200)
    assert.deepEqual((await node.ask(`/v2/team/app/blobs/${digestOf(LAYER)}`)).body, LAYER)
    bed.clock.advance(3_600_000)
    const old = await node.ask(TAG)
    assert.ok(old.status >= 500, `${old.status}`)
  })
}

test("at the registry's limit for anonymous requests, an engine is sent on to the registry, and not given the last image", async (t) => {
  const bed = await ImageBed.open(t)
  const image = bed.registry.push('team/app', 'v1', [LAYER])
  const node = await bed.start('n1', QUICK)
  assert.equal((await node.ask(TAG)).status, 200)
  for (const path of [TAG, `/v2/team/app/manifests/${image.digest}`]) bed.registry.faults.set(path, LIMITED)
  bed.clock.advance(600_000)
  const { status, code, headers } = await node.ask(TAG)
  // An engine would wait as long as Retry-After says, though its own login may have no limit.
  assert.deepEqual([status, code, headers['retry-after']], [502, 'TOOMANYREQUESTS', undefined])
  assert.equal((await node.ask(`/v2/team/app/manifests/${image.digest}`)).status, 200, 'a digest cannot be out of date')
})

test('with stale-tags 0 no last answer counts', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const node = await bed.start('n1', { ...QUICK, 'stale-tags': '0' })
  assert.equal((await node.ask(TAG)).status, 200)
  bed.registry.faults.set(TAG, SILENT['says 503']!)
  assert.equal((await node.ask(TAG)).status, 503)
})

test('while the registry is down, a restarted node serves the public tags that it knew', async (t) => {
  const bed = await ImageBed.open(t)
  const image = bed.registry.push('team/app', 'v1', [LAYER])
  bed.registry.push('private/app', 'v1', [LAYER])
  bed.registry.gates.set('private/app', { scheme: 'basic', user: 'u', password: 'p' })
  const secret = { headers: { authorization: `Basic ${Buffer.from('u:p').toString('base64')}` } }
  const first = await bed.start('n1', QUICK)
  assert.equal((await first.ask(TAG)).status, 200)
  assert.equal((await first.ask('/v2/private/app/manifests/v1', secret)).status, 200)
  for (const path of [
    TAG,
    `/v2/team/app/manifests/${image.digest}`,
    '/v2/private/app/manifests/v1',
    `/v2/private/app/manifests/${image.digest}`,
  ])
    bed.registry.faults.set(path, SILENT['hangs up']!)
  // n1 was alone, so it is the coordinator of all questions.
  await first.service.close(0)
  bed.cluster.crash(first.node)
  const again = await bed.start('n1', QUICK)
  assert.equal((await again.ask(TAG)).status, 200, 'it has it written down')
  assert.equal((await again.ask('/v2/private/app/manifests/v1')).status, 401, 'what is private stays so')
  assert.equal((await again.ask(`/v2/private/app/manifests/${image.digest}`)).status, 401)
})

test('a manifest with other bytes than its digest, or without an end, is no manifest', async (t) => {
  const bed = await ImageBed.open(t)
  const image = bed.registry.push('team/app', 'v1', [LAYER])
  const node = await bed.start('n1', QUICK)
  const path = `/v2/team/app/manifests/${image.digest}`
  const normal = bed.registry.faults
  const answers: Fault[] = [
    (_request, response) => void response.writeHead(200, { 'content-type': image.mediaType }).end('{"other":true}'),
    (_request, response) => {
      response.writeHead(200, { 'content-type': image.mediaType })
      const more = (error?: Error | null): void => {
        if (!error && response.socket?.destroyed === false) response.write(Buffer.alloc(1024 * 1024, 0x20), more)
      }
      more()
    },
    (_request, response) => {
      response.writeHead(200, { 'content-type': image.mediaType, 'content-length': image.bytes.length + 1 })
      response.write(image.bytes)
      setTimeout(() => response.destroy(), 10)
    },
  ]
  for (const answer of answers) {
    normal.set(path, answer)
    bed.clock.advance(1000)
    const given = await node.ask(TAG)
    assert.deepEqual([given.status, given.code], [502, 'UNAVAILABLE'])
  }
  normal.delete(path)
  bed.clock.advance(1000)
  assert.equal((await node.ask(TAG)).status, 200)
})

test('a registry that answers no HEAD, or says no digest, is read', async (t) => {
  const bed = await ImageBed.open(t)
  const image = bed.registry.push('team/app', 'v1', [LAYER])
  const node = await bed.start('n1', QUICK)
  const faults: Fault[] = [
    (request, response) =>
      request.method === 'HEAD'
        ? refuse(response, 405, 'UNSUPPORTED')
        : void response.writeHead(200, { 'content-type': image.mediaType }).end(image.bytes),
    (_request, response) => void response.writeHead(200, { 'content-type': image.mediaType }).end(image.bytes),
  ]
  for (const fault of faults) {
    bed.registry.faults.set(TAG, fault)
    const head = await node.ask(TAG, { method: 'HEAD' })
    assert.deepEqual(
      [head.status, head.headers['docker-content-digest'], head.headers['content-length']],
      [200, image.digest, String(image.bytes.length)],
    )
  }
})

test('a blob that its registry cuts, pads or changes never completes', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const node = await bed.start('n1', { ...QUICK, 'source-retries': '0' })
  assert.equal((await node.ask(TAG)).status, 200)
  const path = `/v2/team/app/blobs/${digestOf(LAYER)}`
  const wrong = Buffer.from(LAYER)
  wrong[2999]! ^= 1
  bed.registry.faults.set(path, (_request, response) => void response.writeHead(200, { 'content-length': 3000 }).end(wrong))
  const answer = await node.ask(path)
  assert.deepEqual([answer.status, answer.code], [422, 'UNAVAILABLE'])
  bed.registry.faults.set(path, (_request, response) => refuse(response, 404, 'BLOB_UNKNOWN'))
  assert.deepEqual([(await node.ask(path)).status, (await node.ask(path)).code], [404, 'BLOB_UNKNOWN'])
})

test('a registry that is too busy for minutes says so to the client', async (t) => {
  const bed = await ImageBed.open(t)
  bed.registry.push('team/app', 'v1', [LAYER])
  const node = await bed.start('n1', QUICK)
  assert.equal((await node.ask(TAG)).status, 200)
  const path = `/v2/team/app/blobs/${digestOf(LAYER)}`
  node.supply.isWaiting = true
  const asked = node.ask(path)
  await until(() => node.supply.orders.length > 0)
  await pass(bed.clock, 31_000)
  await until(() => bed.registry.count('GET', path) === 1)
  bed.registry.faults.set(path, LIMITED)
  await pass(bed.clock, 31_000)
  const { status, code, headers } = await asked
  assert.deepEqual([status, code, headers['retry-after']], [429, 'TOOMANYREQUESTS', '300'])
  assert.equal(node.supply.readers, 0)
})
