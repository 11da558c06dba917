/**
 * Private images in a secured cluster, with real agents. Their bytes go only to clients that the registry allows, or members that an order
 * names.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { basic, digestOf, MockRegistry, refuse, sendBytes } from '#src/agent/images/distribution/testing/mock-registry.js'
import { Cluster, eventsOf, KIB, MIB, sampleBytes, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import type { AgentInfo } from '#src/agent/api/http/schemas/schemas.js'

const ALICE = { user: 'alice', password: 'correct-horse-battery' }
const AS_ALICE = { authorization: basic(ALICE) }

/** A seed and three other nodes, and a registry whose repository `private/app` is for Alice. */
async function securedMirrors(t: TestContext): Promise<{ cluster: Cluster; registry: MockRegistry; agents: [Agent, Agent, Agent, Agent] }> {
  const registry = await MockRegistry.start(t)
  registry.gates.set('private/app', { scheme: 'basic', ...ALICE })
  const cluster = await Cluster.open(t)
  const secured = new SecuredCluster(cluster)
  const names = ['s', 'n1', 'n2', 'n3']
  for (const name of names) await secured.directory(name, name === 's' ? 'seed' : 'node')
  const agents = await cluster.startAll(names, () => ({ flags: ['--mirror-registry', registry.host, '--log-level', 'debug'] }))
  return { cluster, registry, agents: agents as [Agent, Agent, Agent, Agent] }
}

/** The body that an agent's mirror gives; undefined where it gives none, or not all of it. */
async function pull(agent: Agent, path: string, headers: Record<string, string> = {}): Promise<Buffer | undefined> {
  const { addresses } = await agent.api<AgentInfo>('GET', '/v1/agent')
  const answer = await fetch(`http://${addresses.mirror}/v2/${path}`, { headers })
  const body = await answer.arrayBuffer().catch(() => undefined)
  return answer.ok && body !== undefined ? Buffer.from(body) : undefined
}

/** The ranges in which a registry is asked for a layer of a repository from now on; `all` for a request without one. */
function rangesOf(registry: MockRegistry, repository: string, layer: Buffer): string[] {
  const ranges: string[] = []
  registry.faults.set(`/v2/${repository}/blobs/${digestOf(layer)}`, (request, response) => {
    if (registry.gates.has(repository) && request.headers.authorization !== AS_ALICE.authorization)
      return refuse(response, 401, 'UNAUTHORIZED')
    ranges.push(request.headers.range ?? 'all')
    sendBytes(request, response, layer)
  })
  return ranges
}

test('a private layer leaves its registry once, and nobody gets it by its digest or its id, also after a restart', async (t) => {
  const { registry, agents } = await securedMirrors(t)
  const [, n1, n2, n3] = agents
  const [layer, base] = [sampleBytes('private', 6 * MIB), sampleBytes('public', MIB)]
  const image = registry.push('private/app', 'v1', [base, layer])
  registry.push('open/base', 'v1', [base])
  const ranges = { layer: rangesOf(registry, 'private/app', layer), base: rangesOf(registry, 'open/base', base) }
  const pullAll = async (agent: Agent, repository: string, layers: Buffer[], headers = {}): Promise<void> => {
    assert.ok(await pull(agent, `${repository}/manifests/v1`, headers))
    for (const one of layers) assert.ok((await pull(agent, `${repository}/blobs/${digestOf(one)}`, headers))?.equals(one), agent.name)
  }
  await Promise.all([n1, n3].map((agent) => pullAll(agent, 'open/base', [base])))
  await Promise.all([n1, n2].map((agent) => pullAll(agent, 'private/app', [base, layer], AS_ALICE)))
  assert.deepEqual(ranges.base, ['all'])
  assert.equal(registry.count('GET', `/v2/private/app/blobs/${digestOf(base)}`), 0, 'a public layer needs no proof')
  assert.equal(ranges.layer.filter((range) => range === 'all').length, 1)
  const { id } = (await n1.contents()).find(({ totalBytes }) => totalBytes === layer.length)!

  // This registry says that it has the manifest and the layer, and has only their digests.
  const own = await MockRegistry.start(t)
  own.pushManifest('app', 'v1', image.mediaType, { ...(JSON.parse(image.bytes.toString()) as object), annotations: {} })
  own.faults.set(`/v2/app/blobs/${digestOf(layer)}`, (request, response) => sendBytes(request, response, Buffer.alloc(layer.length)))
  own.faults.set(`/v2/app/manifests/${image.digest}`, (_request, response) => {
    response.writeHead(200, { 'content-type': image.mediaType, 'content-length': image.bytes.length }).end(Buffer.alloc(image.bytes.length))
  })
  const assertKept = async (agent: Agent): Promise<void> => {
    assert.ok(await pull(agent, `app/manifests/v1?ns=${own.host}`))
    const piece = await pull(agent, `app/blobs/${digestOf(layer)}?ns=${own.host}`, { range: `bytes=0-${64 * KIB - 1}` })
    assert.ok(piece?.equals(layer.subarray(0, 64 * KIB)) !== true, `${agent.name} gives the layer`)
    assert.equal(await pull(agent, `app/manifests/${image.digest}?ns=${own.host}`), undefined, `${agent.name} gives the manifest`)
  }
  for (const isRestarted of [false, true]) {
    if (isRestarted) await Promise.all([n1, n2].map((agent) => agent.end('SIGKILL').then(() => agent.start())))
    await Promise.all([n1, n3].map(assertKept))
    assert.equal((await n3.get(id)).error?.code, 'content-not-found')
  }
  assert.ok(!(await n3.contents()).some((content) => content.id === id))
})

test('a private image that is ordered goes to the members that the order names, with a registry that ignores ranges', async (t) => {
  const { cluster, registry, agents } = await securedMirrors(t)
  const [seed, n1, n2, n3] = agents
  const layers = [sampleBytes('ordered', 5 * MIB), sampleBytes('small', 100)]
  const image = registry.push('private/app', 'v1', layers)
  const large = `private/app/blobs/${digestOf(layers[0]!)}`
  registry.faults.set(`/v2/${large}`, ({ headers }, response) => {
    if (headers.authorization !== AS_ALICE.authorization) return refuse(response, 401, 'UNAUTHORIZED')
    response.writeHead(200, { 'content-length': layers[0]!.length }).end(layers[0])
  })
  const auth = { auths: { [registry.host]: { auth: basic(ALICE).slice('Basic '.length) } } }
  const file = await cluster.file('auth.json', Buffer.from(JSON.stringify(auth)))
  const name = `${registry.host}/private/app:v1`
  const ordered = await seed.cli('image', 'pull', name, '--to', 'name=n1,name=n2', '--json', '--authfile', file)
  assert.equal(eventsOf(ordered).at(-1)?.event, 'done', `${ordered.stdout}${ordered.stderr}`)
  const has = async (agent: Agent): Promise<boolean> => (await agent.contents()).some(({ haveBytes }) => haveBytes === layers[0]!.length)
  assert.deepEqual(await Promise.all([n1, n2, n3].map(has)), [true, true, false])
  assert.equal(await pull(n1, large), undefined, 'an engine still shows its secret')
  assert.ok((await pull(n3, large, AS_ALICE))?.equals(layers[0]!))

  assert.ok(await pull(n1, 'private/app/manifests/v1', AS_ALICE))
  await registry.close()
  assert.deepEqual(await pull(n1, 'private/app/manifests/v1', AS_ALICE), image.bytes)
  for (const layer of layers) assert.ok((await pull(n1, `private/app/blobs/${digestOf(layer)}`, AS_ALICE))?.equals(layer))
  for (const agent of agents)
    for (const secret of [ALICE.password, auth.auths[registry.host]!.auth]) assert.deepEqual(agent.logged(secret), [])
})
