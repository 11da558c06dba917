/** The credentials of clients and of the agent stay with those that they belong to. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { answer, serve } from '../../transfer/sources/testing/unruly-server.ts'
import { cacheFor, clusterFor, serverFor } from './testing/cache-bed.ts'

const LOGIN = { headers: { authorization: 'Basic c2VjcmV0', cookie: 'a=secret' } }

test('a login goes only to an upstream that is marked, or whose login it evidently is', async (t) => {
  const server = await serverFor(t)
  const upstreams = { own: server.url('/own'), open: server.url('/open'), hf: server.url('/hf') }
  const bed = await cacheFor(t, upstreams, {}, { credentialsTo: ['own'] })
  const passed = async (target: string, headers: Record<string, string> = LOGIN.headers): Promise<unknown[]> => {
    await bed.ask(target, { headers })
    const { authorization, cookie } = server.requests.at(-1)!.headers
    return [authorization, cookie].filter((value) => value !== undefined)
  }
  assert.deepEqual(await passed('/own/a'), Object.values(LOGIN.headers))
  assert.deepEqual(await passed(server.url('/open/a').href), Object.values(LOGIN.headers))
  assert.deepEqual([await passed('/open/a'), await passed('/hf/a')], [[], []])
  const token = { authorization: 'Bearer hf_a' }
  assert.deepEqual([await passed('/open/a', token), await passed('/hf/a', token)], [[], ['Bearer hf_a']])
  server.on('/open/locked', answer(401))
  assert.equal((await bed.ask('/open/locked')).status, 401)
  assert.match(String((await bed.ask('/open/locked', LOGIN)).body), /cache-credentials does not name the upstream open/)
})

test('a token in the query reaches no seed', async (t) => {
  const [server, cluster] = [await serverFor(t), await clusterFor(t)]
  const join = (name: string) => cacheFor(t, { u: server.url('/') }, {}, { cluster, name, viaSeeds: ['*'] })
  const [, member] = [await join('seed'), await join('a')]
  for (const path of ['/a', '/a?author=ann']) server.on(path, answer(200))
  assert.deepEqual([(await member.ask('/u/a?private_token=secret')).status, server.requests.length], [403, 0])
  assert.equal((await member.ask('/u/a?author=ann')).status, 200)
})

test("another user gets public files, but neither uses nor sees the token in an upstream's path", async (t) => {
  const server = await serverFor(t)
  for (const path of ['/Zq3exampleTok9xW/a', '/maven2/a']) server.on(path, answer(200))
  const upstreams = { paid: server.url('/Zq3exampleTok9xW'), open: server.url('/maven2') }
  const [own, other] = [await cacheFor(t, upstreams), await cacheFor(t, upstreams, {}, { isOfOtherUser: true })]
  assert.deepEqual([(await own.ask('/paid/a')).status, (await other.ask('/open/a')).status], [200, 200])
  for (const path of ['/paid/a', '/paid/..%2fa']) {
    const { status, body } = await other.ask(path)
    assert.deepEqual([status, String(body).includes('Zq3')], [403, false])
  }
})

test('another user gets a stored file only from an upstream that has its bytes, and not just its digest', async (t) => {
  const [server, gated] = [await serverFor(t), randomBytes(300_000)]
  const digest = createHash('sha256').update(gated).digest('hex')
  const bed = await cacheFor(t, { hf: server.url('/') }, {}, { isOfOtherUser: true })
  bed.supply.blobs.set(`sha256:${digest}`, gated)
  for (const [name, bytes] of Object.entries({ claimed: randomBytes(gated.length), real: gated })) {
    const described = { 'x-repo-commit': 'c'.repeat(40), 'x-linked-etag': `"${digest}"`, 'x-linked-size': String(gated.length) }
    server.on(`/o/m/resolve/main/${name}`, answer(302, { ...described, location: `/cdn/${name}` }))
    server.on(`/cdn/${name}`, serve({ bytes }))
  }
  assert.ok(!(await bed.ask('/hf/o/m/resolve/main/claimed')).body.includes(gated.subarray(0, 32)))
  assert.ok((await bed.ask('/hf/o/m/resolve/main/real')).body.equals(gated))
  assert.equal(bed.given['disk'], gated.length)
})
