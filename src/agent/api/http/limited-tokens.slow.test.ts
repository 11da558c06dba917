/** The contents, topics and streams that a token with limits can reach through the API. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test, { type TestContext } from 'node:test'
import { temporaryDirectory } from '../../../outputs/testing/sample-source.ts'
import { fail } from '../../../system/errors.ts'
import type { DeliveryInfo } from '../../deliveries/orders/delivery-info.ts'
import { URL_A } from '../../deliveries/orders/testing/test-bed.ts'
import { AgentAccess } from '../../security/access/agent-access.ts'
import { BroughtContents } from '../../security/access/brought-contents.ts'
import { TrustFixture } from '../../security/access/testing/trust-fixture.ts'
import type { Identity } from '../../credentials/certificates/material.ts'
import type { ContentList, ErrorReply } from './schemas/schemas.ts'
import { TestApi, type Answer } from './testing/test-api.ts'
import type { TopicList } from '../../live/topics/topic-schemas.ts'

type Owner = Omit<Identity, 'serial'>
type Ask = (method: string, path: string, body?: unknown) => Promise<Answer>

const CI: Owner = { name: 'ci', role: 'deliver', to: 'name=web' }

async function secured(t: TestContext): Promise<{ api: TestApi; as: (owner: Owner) => Ask; tokenOf: (owner: Owner) => string }> {
  const trust = new TrustFixture(Date.now())
  const access = new AgentAccess(temporaryDirectory(t), trust.material('n1', 'seed'), { now: Date.now, takesFromMembers: () => false })
  const api = await TestApi.open(t, ['n1', 'web', 'db'], access, { signsOrders: true })
  const as = (owner: Owner): Ask => {
    const headers = { authorization: `Bearer ${trust.token(owner)}` }
    return (method, path, body) => api.ask(method, path, { body, headers })
  }
  return { api, as, tokenOf: (owner) => trust.token(owner) }
}

function codeOf(answer: Answer): string {
  return answer.status < 400 ? 'ok' : (answer.json() as ErrorReply).error.code
}

function send(ask: Ask, source: string, more: object = {}): Promise<Answer> {
  return ask('POST', '/v1/deliveries?reply=end', { source, selector: 'name=web', dest: 'f', ...more })
}

test('a limited token lists and delivers only the contents that it has brought or was allowed', async (t) => {
  const { api, as } = await secured(t)
  const [admin, ci] = [as({ name: 'boss', role: 'admin' }), as(CI)]
  const idOf = async (answer: Promise<Answer>): Promise<string> => ((await answer).json() as DeliveryInfo).contentId!
  const listed = async (ask: Ask): Promise<string[]> =>
    ((await ask('GET', '/v1/contents')).json() as ContentList).contents.map(({ id }) => id)
  const secret = await idOf(send(admin, await api.bed.file('secret', randomBytes(99)), { selector: 'name=db' }))
  assert.equal(codeOf(await admin('PUT', '/v1/names/db:conf', { content: secret })), 'ok')

  assert.deepEqual(await listed(ci), [])
  assert.deepEqual((await ci('GET', '/v1/names')).json(), { names: [] })
  for (const path of [`/v1/contents/${secret}`, '/v1/names/db:conf']) assert.equal(codeOf(await ci('GET', path)), 'token-limited')
  for (const source of [secret, secret.slice(0, 8), secret.toUpperCase(), 'name:db:conf', 'f'.repeat(64)])
    for (const more of [{}, { dryRun: true }, { id: 'mine' }]) assert.equal(codeOf(await send(ci, source, more)), 'token-limited', source)

  const allowed = as({ ...CI, name: 'other', contents: ['db:*'] })
  assert.equal(await idOf(send(allowed, 'name:db:conf')), secret)
  assert.equal(codeOf(await send(as({ name: 'wide', role: 'deliver' }), secret)), 'ok')

  const own = await idOf(send(ci, await api.bed.file('build', randomBytes(99))))
  const successor = as(CI)
  assert.deepEqual(await listed(successor), [own])
  const again = (await send(successor, own.slice(0, 8))).json() as DeliveryInfo
  assert.deepEqual([again.state, again.source, again.orderedBy], ['done', own, 'ci'])
  assert.equal(codeOf(await send(as({ ...CI, name: 'other' }), own)), 'token-limited')
})

test("a limited token is not served from somebody else's reading of a signed URL, and sees no signature", async (t) => {
  const { api, as } = await secured(t)
  const [admin, ci] = [as({ name: 'boss', role: 'admin' }), as(CI)]
  const [signed, guessed] = [`${URL_A}?X-Amz-Signature=right`, `${URL_A}?X-Amz-Signature=wrong`]
  api.bed.cluster.source(signed, randomBytes(99))
  api.bed.cluster.source(guessed, randomBytes(99)).failure = fail('source-failed', { url: URL_A, reason: 'connection refused' })
  const { id } = (await send(admin, signed, { selector: 'name=db' })).json() as DeliveryInfo
  api.bed.clock.advance(1)
  for (const more of [{}, { sourceKey: URL_A }]) assert.equal(codeOf(await send(ci, guessed, more)), 'source-failed')
  for (const path of ['/v1/deliveries', `/v1/deliveries/${id}`, `/v1/deliveries/${id}/events`]) {
    assert.match(String((await admin('GET', path)).bytes), /a\.bin\?…/)
    assert.doesNotMatch(String((await ci('GET', path)).bytes), /Signature=right/)
  }
  assert.doesNotMatch(String((await send(ci, guessed, { id })).bytes), /Signature=right/)
})

test('a limited token sees no order of others, and no figure that tells what a machine had', async (t) => {
  const { api, as } = await secured(t)
  const [admin, ci] = [as({ name: 'boss', role: 'admin' }), as(CI)]
  const source = await api.bed.file('secret-source', randomBytes(99))
  await send(admin, source, { id: 'theirs' })
  for (const path of ['/v1/deliveries', '/v1/deliveries?scope=cluster', '/v1/deliveries/theirs', '/v1/deliveries/theirs/events'])
    assert.doesNotMatch(String((await ci('GET', path)).bytes), /secret-source/, path)
  assert.match(String((await send(ci, URL_A, { id: 'theirs' })).bytes), /the id theirs belongs to another delivery\./)
  for (const path of ['/v1/board', '/v1/why', '/v1/gets', '/v1/images', '/v1/image-pulls', '/metrics'])
    assert.equal(codeOf(await ci('GET', path)), 'token-limited', path)

  const receivedBy = (answer: Answer): unknown => (answer.json() as DeliveryInfo).members[0]!.receipt!.receivedBytes
  assert.equal(receivedBy(await send(ci, source, { id: 'guess', dest: 'g' })), 99)
  assert.equal(receivedBy(await admin('GET', '/v1/deliveries/guess')), 0)
})

test("where the kernel names no users, a deliver token does not send the agent's files", async (t) => {
  const { api, as } = await secured(t)
  const source = await api.bed.file('of-the-agent', randomBytes(99))
  t.mock.property(process, 'platform', 'darwin')
  assert.equal(codeOf(await send(as({ name: 'ci', role: 'deliver' }), source)), 'request-refused')
})

test('a token with the role live reaches only its topics and streams', async (t) => {
  const { as } = await secured(t)
  const admin = as({ name: 'boss', role: 'admin' })
  const limits = { publish: ['metrics/**'], subscribe: ['news/*'], sendStreams: ['gate-*'], playStreams: ['lobby'] }
  const sensor = as({ name: 'sensor', role: 'live', ...limits })
  for (const topic of ['news/a', 'salaries']) await admin('POST', `/v1/topics/${topic}`, 1)
  assert.equal(codeOf(await sensor('POST', '/v1/topics/metrics/cpu', 1)), 'ok')
  assert.equal((await sensor('HEAD', '/v1/topics/news/*')).status, 200)
  assert.equal(codeOf(await sensor('GET', '/live/lobby.ts')), 'stream-not-found')
  assert.notEqual(codeOf(await sensor('PUT', '/v1/streams/gate-1')), 'token-limited')
  const refused = [
    ...['news/a', 'metricsx'].map((topic) => `POST /v1/topics/${topic}`),
    ...['metrics/cpu', '**', 'news/**', '*/a', 'news/a?also=salaries'].map((pattern) => `GET /v1/topics/${pattern}`),
    ...['gate-1.ts', 'gate-1.m3u8', 'gate-1~3.ts'].map((file) => `GET /live/${file}`),
    'PUT /v1/streams/lobby',
  ]
  for (const line of refused) assert.equal(codeOf(await sensor(...(line.split(' ') as [string, string]))), 'token-limited', line)
  const { topics } = (await sensor('GET', '/v1/topics')).json() as TopicList
  assert.deepEqual(topics.map(({ name }) => name).toSorted(), ['metrics/cpu', 'news/a'])
})

test('a token with the role live has named subscriptions of its own', async (t) => {
  const { api, as, tokenOf } = await secured(t)
  const sensor: Owner = { name: 'sensor', role: 'live', subscribe: ['news'] }
  const boss: Owner = { name: 'boss', role: 'admin' }
  const namesOf = async (owner: Owner): Promise<string[]> =>
    ((await as(owner)('GET', '/v1/topics')).json() as TopicList).subscriptions.map(({ name }) => name)
  for (const owner of [boss, sensor]) {
    const answer = await fetch(`http://127.0.0.1:${api.port}/v1/topics/news?as=reader`, {
      headers: { authorization: `Bearer ${tokenOf(owner)}` },
    })
    assert.equal(answer.status, 200)
    await answer.body?.cancel()
  }
  assert.deepEqual(await namesOf(sensor), ['reader'])
  assert.equal(codeOf(await as({ ...sensor, name: 'other' })('DELETE', '/v1/subscriptions/reader')), 'subscription-not-found')
  assert.equal(codeOf(await as(sensor)('DELETE', '/v1/subscriptions/reader')), 'ok')
  assert.deepEqual([await namesOf(sensor), await namesOf(boss)], [[], ['reader']])
})

test('the contents that a holder has brought outlast a restart, and the oldest is forgotten at the limit', async (t) => {
  const directory = temporaryDirectory(t)
  const identity = { ...CI, serial: '1' }
  const ids = ['a', 'b', 'c'].map((digit) => digit.repeat(64))
  for (const id of ids) await new BroughtContents(directory, 2).note({ signer: { identity } as never }, id)
  const brought = new BroughtContents(directory)
  const kept = await brought.of({ ...identity, serial: '2' })
  assert.deepEqual([kept.length, kept.includes(ids[2]!)], [2, true])
  for (const other of [{ name: 'other' }, { to: 'name=db' }]) assert.deepEqual(await brought.of({ ...identity, ...other }), [])
})
