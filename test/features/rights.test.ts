/**
 * Each actor tries each thing that is not its job, at real agents (testing/protected-things.ts). Its requests are well formed, and aim at
 * planted things. No answer may hold a secret of such a thing, and nothing may change.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { request, type IncomingMessage } from 'node:http'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { gunzipSync } from 'node:zlib'
import type { Route } from '#src/agent/api/http/route.js'
import { ROUTES } from '#src/agent/api/http/routes/routes.js'
import type { AgentInfo } from '#src/agent/api/http/schemas/schemas.js'
import { asPolycastError } from '#src/system/errors.js'
import { CALL_RIGHTS } from '#src/agent/credentials/rights/call-rights.js'
import { AS_ROOT, asNobody } from '../testing/another-user.ts'
import { PATIENCE_MS, until, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import { thiefOf } from '../testing/stolen-certificate.ts'
import { declaredCalls } from './testing/declared-calls.ts'
import { plantCluster, type PlantedCluster } from './testing/planted-cluster.ts'
import { THINGS, type Actor } from './testing/protected-things.ts'
import { sampleOf } from './testing/sample-value.ts'

interface Try {
  readonly what: string
  /** The request as text. An answer may repeat it. */
  readonly asked: string
  readonly answer: string
  readonly code: string | undefined
}

const nameOf = ({ method, path }: Route): string => `${method} ${path}`
/** These codes say that a request was malformed, so it has tried nothing. */
const MALFORMED = /^(?:bad-request|usage|route-not-found|internal)$|invalid/
/** The answers of these routes may never end. */
const ENDLESS = ['GET /v1/events', 'GET /v1/deliveries/{id}/events', 'GET /v1/topics/{topic}', 'GET /v1/state']
/** The calls that carry an order. The first three share the schema of the fourth. */
const ORDERING = ['delivery.place', 'delivery.roll', 'delivery.guard', 'delivery.offer', 'images.bring']

interface Asking {
  readonly token?: string
  readonly method?: string
  readonly body?: string
  readonly type?: string
  readonly isEndless?: boolean
}

async function ask(address: string, target: string, asking: Asking = {}): Promise<Try> {
  const { token, method = 'GET', body, type = 'application/json', isEndless = false } = asking
  const headers = { ...(token && { authorization: `Bearer ${token}` }), ...(body !== undefined && { 'content-type': type }) }
  const sent = request(`http://${address}${target}`, { method, headers, agent: false, signal: AbortSignal.timeout(PATIENCE_MS) })
  const [response] = (await once(sent.end(body), 'response')) as [IncomingMessage]
  const isRefused = response.statusCode! >= 400
  const answer = isEndless && !isRefused ? '' : await text(response)
  response.destroy()
  // An order that each receiver has refused is answered with 200.
  const told = isRefused || method !== 'GET' ? /"code": ?"([^"]+)"/.exec(answer)?.[1] : undefined
  const code = told ?? (isRefused ? String(response.statusCode) : undefined)
  return { what: `${method} ${target}`, asked: target + body, answer, code }
}

function askRoute({ hints, catalog }: PlantedCluster, agent: Agent, token: string | undefined, route: Route): Promise<Try> {
  const partOf = (name: string): unknown => hints[name === 'id' && route.path.includes('/contents/') ? 'contentId' : name]![0]
  const target = route.path.replaceAll(/\{(\w+)\}/g, (_, name) => encodeURIComponent(String(partOf(name))))
  const query = new URLSearchParams((route.query && sampleOf(route.query, hints)) as Record<string, string>)
  const { to: _, ...ofBody } = hints
  const [type] = route.bodyTypes ?? []
  const body = type === undefined ? JSON.stringify(route.body && sampleOf(route.body, { ...ofBody, id: ['new'] })) : catalog
  return ask(agent.http, `${target}?${query.toString()}`, {
    token,
    method: route.method,
    body,
    type,
    isEndless: ENDLESS.includes(nameOf(route)),
  })
}

/** The secrets in an answer that its request did not have. Calls carry bytes as base64. */
function secretsIn({ asked, answer }: Pick<Try, 'asked' | 'answer'>, secrets: readonly string[]): string[] {
  const decoded = (answer.match(/[\w+/-]{40,}/g) ?? []).map((word) => Buffer.from(word, 'base64').toString('latin1')).join()
  return secrets.filter((secret) => !asked.includes(secret) && (answer.includes(secret) || decoded.includes(secret)))
}

function leaksTo(actor: Actor, { secrets }: PlantedCluster, tries: readonly Pick<Try, 'what' | 'asked' | 'answer'>[]): string[] {
  const hidden = THINGS.filter(({ jobOf, secret }) => secret !== undefined && !jobOf.includes(actor))
  return tries.flatMap((one) =>
    hidden.filter(({ secret }) => secretsIn(one, secrets[secret!]).length > 0).map(({ thing }) => `${one.what} shows ${thing}`),
  )
}

/** Tries the routes that are not the actor's job, and reads those that are. Returns the faults, and all answers. */
async function tryRoutes(planted: PlantedCluster, actor: Actor, agent: Agent, token?: string): Promise<{ faults: string[]; tries: Try[] }> {
  const [faults, tries] = [[] as string[], [] as Try[]]
  const isMember = actor === 'member' || actor === 'limitedMember'
  // Reading comes first, because an agent's log repeats what it was asked for.
  for (const route of ROUTES.toSorted((a, b) => Number(b.method === 'GET') - Number(a.method === 'GET'))) {
    const thing = THINGS.find(({ routes }) => routes?.includes(nameOf(route)))!
    const isJob = thing.jobOf.includes(actor) || (isMember && thing.isOwnAtMembers === true)
    if (isJob && route.method !== 'GET') continue
    const one = await askRoute(planted, agent, token, route)
    tries.push(one)
    if (isJob) continue
    // A list may be given without the part that is not the actor's.
    const mayBeNarrowed = route.method === 'GET' && token !== undefined && !ENDLESS.includes(nameOf(route))
    if (one.code === undefined ? !mayBeNarrowed : MALFORMED.test(one.code)) faults.push(`${one.what} is not refused: ${one.answer}`)
  }
  return { faults: [...faults, ...leaksTo(actor, planted, tries)], tries }
}

/** Makes each call that is not the actor's job at the seed and at the receiver, with the certificate of a member whose agent has ended. */
async function tryCalls(t: TestContext, planted: PlantedCluster, actor: Actor, victim: Agent): Promise<string[]> {
  const [declared, faults, tries] = [await declaredCalls(), [] as string[], [] as Try[]]
  const [contentId] = planted.hints['contentId']!
  const ticket = { swarmId: contentId, trackers: [planted.agents.hq.swarm], name: 'a' }
  const unexported: Record<string, object> = {
    'content.part': { ids: [contentId], lend: true },
    'content.pin': { ticket, contentId, totalBytes: 1, giver: 'hq', isPrivate: false },
    'content.unpin': { contentId },
    'seed.steer': { action: 'prune', name: 'gone', at: Date.now(), certificate: '', signature: '' },
  }
  for (const at of [planted.agents.hq, planted.agents.web]) {
    const call = await thiefOf(t, victim, at)
    for (const name of THINGS.flatMap(({ jobOf, calls = [] }) => (jobOf.includes(actor) ? [] : calls))) {
      const schema = (declared.get(name) ?? (ORDERING.includes(name) ? declared.get('delivery.offer') : undefined))?.params
      const sample = schema && sampleOf(schema, { ...planted.hints, ...(ORDERING.includes(name) && { id: ['new'] }) })
      const params = sample ?? unexported[name] ?? null
      const [answer, code] = await call(name, params).then(
        (result) => [JSON.stringify(result ?? null), undefined],
        (error: unknown) => [asPolycastError(error).message, asPolycastError(error).code],
      )
      const what = `${name} at ${at.name}`
      tries.push({ what, asked: JSON.stringify(params), answer: answer!, code })
      // The pass of a ticket opens a content's swarm.
      if (MALFORMED.test(code ?? '') || answer!.includes('"pass"')) faults.push(`${what} is not refused: ${answer}`)
    }
  }
  return [...faults, ...leaksTo(actor, planted, tries)]
}

/** Asks the ports that take no token. */
async function tryOpenPorts(planted: PlantedCluster, { mirror, cache, play }: AgentInfo['addresses']): Promise<Try[]> {
  const atPlay = ['/v1/topics', '/v1/streams', '/v1/deliveries']
  const asks = [
    ...planted.imageTargets.map((target) => [mirror, target]),
    [cache, '/paid/key'],
    [cache, '/'],
    ...atPlay.map((one) => [play, one]),
  ]
  assert.equal((await ask(play!, '/v1/topics/salaries?from=0', { isEndless: true })).code, 'not-open')
  return Promise.all(asks.map(([address, target]) => ask(address!, target!)))
}

/** The files below a directory that this process can read, as answers. */
function readAll(directory: string): Pick<Try, 'what' | 'asked' | 'answer'>[] {
  try {
    if (statSync(directory).isFile()) return [{ what: directory, asked: '', answer: directory + readFileSync(directory, 'latin1') }]
    return readdirSync(directory).flatMap((name) => readAll(path.join(directory, name)))
  } catch {
    return [] // It is closed, or was a temporary file.
  }
}

test('each route and each call has one row in the table of things', () => {
  assert.deepEqual(THINGS.flatMap(({ routes = [] }) => routes).toSorted(), ROUTES.map(nameOf).toSorted())
  assert.deepEqual(THINGS.flatMap(({ calls = [] }) => calls).toSorted(), Object.keys(CALL_RIGHTS).toSorted())
})

test('no actor gets or changes a thing that is not its job', async (all) => {
  const planted = await plantCluster(all)
  const { cluster, agents, tokens, secrets, state } = planted
  const { hq, web, other, till, solo } = agents
  const before = await state()
  const addressesOf = async (agent: Agent) => (await agent.api<AgentInfo>('GET', '/v1/agent')).addresses
  const assertHarmless = async (faults: string[]): Promise<void> => assert.deepEqual([faults, await state()], [[], before])

  await all.test('an admin finds each secret but the credentials, so the searches below can succeed', async () => {
    const { faults, tries } = await tryRoutes(planted, 'admin', hq, tokens.admin)
    tries.push(...(await tryOpenPorts(planted, await addressesOf(web))))
    const { stdout } = await hq.cli('sub', 'salaries', '--from', '0', '--count', '1')
    tries.push({ what: 'sub', asked: '', answer: stdout, code: undefined })
    const { credentials: _, ...visible } = secrets
    const unfound = Object.values(visible)
      .flat()
      .filter((secret) => tries.every((one) => secretsIn(one, [secret]).length === 0))
    assert.deepEqual(unfound, [])
    await assertHarmless(faults)
  })

  for (const actor of ['liveToken', 'limitedToken', 'readToken', 'deliverToken'] as const)
    await all.test(actor, async () => {
      for (const agent of [hq, web]) await assertHarmless((await tryRoutes(planted, actor, agent, tokens[actor])).faults)
    })

  await all.test('a limited token is not told what switches, nor a token for topics what the agent is set up for', async () => {
    const read = async (token: string, target: string): Promise<string> => (await ask(web.http, target, { token })).answer
    assert.match(await read(tokens.readToken, '/v1/status'), /"switching"/)
    assert.doesNotMatch(await read(tokens.limitedToken, '/v1/status'), /"switching"/)
    assert.match(await read(tokens.readToken, '/v1/agent'), /paid.*data-web/s)
    assert.doesNotMatch(await read(tokens.liveToken, '/v1/agent'), /paid|data-web/)
  })

  await all.test('a token cannot have an agent read its own mirror or cache with its own rights', async () => {
    const { mirror, cache } = await addressesOf(web)
    for (const source of [`http://${mirror}${planted.imageTargets[1]}`, `http://${cache}/paid/key`]) {
      const body = JSON.stringify({ source, selector: 'name=web', dest: 'of-ci', dryRun: true })
      assert.match(
        (await ask(hq.http, '/v1/deliveries?reply=end', { token: tokens.limitedToken, method: 'POST', body })).answer,
        /"code": ?"source-/,
      )
    }
  })

  await all.test('stranger', async (t) => {
    await assertHarmless((await tryRoutes(planted, 'stranger', hq)).faults)
    const monitoring = String(hq.logged('listening for monitoring')[0]!['address'])
    await until('the metrics have the release', async () => /^polycast_release_machines/m.test((await ask(monitoring, '/metrics')).answer))
    await assertHarmless(leaksTo('stranger', planted, [await ask(monitoring, '/metrics')]))
    const dataDirectory = await new SecuredCluster(cluster).directory('hq', 'seed', 'foreign')
    for (const at of [hq, web]) await assert.rejects(thiefOf(t, { name: 'hq', dataDirectory }, at), /certificate|refused|closed/)
  })

  await all.test('localUser', AS_ROOT, async () => {
    for (const agent of [web, solo]) {
      const addresses = await addressesOf(agent)
      const faults = await asNobody(async () => {
        assert.equal((await ask(agent.http, '/readyz?members=3')).code, 'request-refused')
        const read = [
          ...(await tryOpenPorts(planted, addresses)),
          ...readAll(agent.dataDirectory),
          ...readAll(`/proc/${agent.pid}/cmdline`),
        ]
        return [...(await tryRoutes(planted, 'localUser', agent)).faults, ...leaksTo('localUser', planted, read)]
      })
      await assertHarmless(faults)
    }
  })

  for (const [actor, agent] of [
    ['member', other],
    ['limitedMember', till],
  ] as const)
    await all.test(actor, async (t) => {
      const ownToken = readFileSync(path.join(agent.dataDirectory, 'api-token'), 'utf8').trim()
      await assertHarmless((await tryRoutes(planted, actor, agent, ownToken)).faults)
      await agent.end('SIGTERM')
      const log = { what: 'its log', asked: JSON.stringify(planted.hints), answer: JSON.stringify(agent.log) }
      const onDisk = readAll(agent.dataDirectory).map((file) => ({ ...file, asked: log.asked }))
      await assertHarmless([...leaksTo(actor, planted, [log, ...onDisk]), ...(await tryCalls(t, planted, actor, agent))])
    })

  await all.test('credentials are in no ledger, log or archive for support, and on no other machine', async () => {
    for (const agent of [hq, web, solo]) {
      const archive = path.join(cluster.directory, `${agent.name}.tar.gz`)
      assert.equal((await agent.cli('support', archive)).code, 0)
      const texts = [JSON.stringify(agent.log), gunzipSync(readFileSync(archive)).toString('latin1')]
      const onDisk = readAll(agent.dataDirectory).map((file) => ({ ...file, asked: agent === hq ? '' : planted.cacheToken }))
      const read = [...onDisk, ...texts.map((answer) => ({ what: answer.slice(0, 40), asked: '', answer }))]
      assert.deepEqual(leaksTo('admin', planted, read), [])
    }
  })
})
