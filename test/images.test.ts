/** Images through real agents: each layer leaves its registry once for the whole cluster, even if the agent that reads it fails. */
import assert from 'node:assert/strict'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { gzipSync } from 'node:zlib'
import type { AgentInfo } from '#src/agent/http/api.js'
import type { ImageList } from '#src/agent/images/image-info.js'
import { tarOf } from '#src/core/layers/testing/tar-fixture.js'
import { Random } from '#src/core/lib/random.js'
import { basic, digestOf, MockRegistry, refuse, sendBytes, type Fault } from '#src/agent/images/testing/mock-registry.js'
import { gate } from '#src/agent/base/testing/test-time.js'
import { Cluster, eventsOf, MIB, sampleBytes, until, type Agent } from './cluster.ts'

/** The mirrors of agents, and a registry that they are asked for. */
interface Mirrors {
  readonly cluster: Cluster
  readonly registry: MockRegistry
  readonly agents: readonly Agent[]
  /** The body that an agent's mirror answers with. */
  readonly get: (agent: Agent, path: string) => Promise<Buffer>
}

async function mirrors(t: TestContext, count: number, flags: Readonly<Record<string, readonly string[]>> = {}): Promise<Mirrors> {
  const registry = await MockRegistry.start(t)
  const cluster = await Cluster.open(t)
  const names = Array.from({ length: count }, (_, index) => `n${index + 1}`)
  const agents = await cluster.startAll(names, (name) => ({ flags: ['--mirror-registry', registry.host, ...(flags[name] ?? [])] }))
  const addresses = new Map<Agent, string>()
  for (const agent of agents) {
    const { addresses: known } = await agent.api<AgentInfo>('GET', '/v1/agent')
    assert.ok(known.mirror !== undefined)
    addresses.set(agent, known.mirror)
  }
  return {
    cluster,
    registry,
    agents,
    async get(agent, path) {
      const answer = await fetch(`http://${addresses.get(agent)}${path}`)
      const body = Buffer.from(await answer.arrayBuffer())
      assert.equal(answer.status, 200, `${agent.name} ${path}: ${body.toString('latin1').slice(0, 500)}`)
      return body
    },
  }
}

/** Changes one byte of a layer on an agent's disk. */
async function damage(agent: Agent, layer: Buffer, at: number): Promise<void> {
  const contents = path.join(agent.dataDirectory, 'contents')
  let damaged = 0
  for (const id of await readdir(contents)) {
    const file = path.join(contents, id, 'data')
    const bytes = await readFile(file).catch(() => undefined)
    if (bytes?.equals(layer) !== true) continue
    bytes[at]! ^= 1
    await writeFile(file, bytes)
    damaged++
  }
  assert.equal(damaged, 1)
}

test('nodes that pull at once take each layer from the registry once', async (t) => {
  const { registry, agents, get } = await mirrors(t, 4)
  const layers = [sampleBytes('one', 5 * MIB), sampleBytes('two', MIB), Buffer.from('small'), Buffer.alloc(0)]
  const image = registry.push('team/app', 'v1', layers)
  await Promise.all(
    agents.map(async (agent) => {
      assert.deepEqual(await get(agent, '/v2/team/app/manifests/v1'), image.bytes)
      const bodies = await Promise.all(layers.map((layer) => get(agent, `/v2/team/app/blobs/${digestOf(layer)}`)))
      for (const [index, body] of bodies.entries()) assert.ok(body.equals(layers[index]!), `${agent.name} layer ${index}`)
    }),
  )
  for (const layer of layers) assert.equal(registry.count('GET', `/v2/team/app/blobs/${digestOf(layer)}`), 1)
  const { images } = await agents[0]!.api<ImageList>('GET', '/v1/images')
  assert.deepEqual(
    images.map(({ name }) => name),
    [`${registry.host}/team/app:v1`],
  )
  // The node notices, and gets it anew.
  const [first] = agents
  await damage(first!, layers[0]!, 3 * MIB)
  assert.ok((await get(first!, `/v2/team/app/blobs/${digestOf(layers[0]!)}`)).equals(layers[0]!))
  assert.equal(await first!.metric('polycast_store_damaged_chunks_total'), 1)

  // A new build that is no gzip comes as it is.
  const next = sampleBytes('one, built again', 5 * MIB)
  registry.push('team/app', 'v2', [next, ...layers.slice(1)])
  for (const agent of agents.slice(0, 2)) {
    await get(agent, '/v2/team/app/manifests/v2')
    assert.ok((await get(agent, `/v2/team/app/blobs/${digestOf(next)}`)).equals(next), agent.name)
  }

  const why = await agents[0]!.cli('image', 'why', digestOf(layers[0]!))
  assert.equal(why.code, 0, why.stderr)
  assert.match(why.stdout, /registry|other nodes/)
})

test('an image is brought to all members, over a restart of the agent that it was ordered at', async (t) => {
  const { registry, agents, get } = await mirrors(t, 3)
  const layer = sampleBytes('three', 2 * MIB)
  const image = registry.push('team/app', 'v1', [layer])
  const blob = `/v2/team/app/blobs/${digestOf(layer)}`
  // The first request is never answered.
  registry.faults.set(blob, (request, response, count) => {
    if (count > 1) sendBytes(request, response, layer)
  })
  const [first] = agents
  const pull = first!.startCli('image', 'pull', `${registry.host}/team/app:v1`, '--to', 'all', '--json')
  await until('the layer is asked for', () => registry.count('GET', blob) > 0)
  await first!.end('SIGTERM')
  await first!.start()
  const { code, stdout, stderr } = await pull.result
  assert.equal(code, 0, stderr)
  const last = eventsOf({ code, signal: null, stdout, stderr }).at(-1)
  assert.ok(last?.event === 'done')
  assert.deepEqual(
    new Map(last.delivery.members.map(({ name, receipt }) => [name, receipt?.status])),
    new Map(agents.map(({ name }) => [name, 'done'])),
  )
  await registry.close()
  for (const agent of agents) {
    assert.deepEqual(await get(agent, '/v2/team/app/manifests/v1'), image.bytes)
    assert.ok((await get(agent, blob)).equals(layer))
  }
  const none = await first!.cli('image', 'pull', `${registry.host}/team/none:v1`, '--to', 'all')
  assert.equal(none.code, 1, none.stdout)
  assert.match(none.stderr, /registry/)
})

test('a registry that is busy, cuts and redirects gives its layer all the same, also to a node that has no room for it', async (t) => {
  const other = await MockRegistry.start(t)
  const { registry, agents, get } = await mirrors(t, 2, { n2: ['--quota', '1MiB'] })
  const layer = sampleBytes('four', 6 * MIB)
  const blob = `/v2/team/app/blobs/${digestOf(layer)}`
  registry.push('team/app', 'v1', [layer])
  const faults: Fault[] = [
    (_request, response) => refuse(response, 503, 'UNAVAILABLE'),
    (_request, response) => {
      response.setHeader('retry-after', '1')
      refuse(response, 429, 'TOOMANYREQUESTS')
    },
    (_request, response) => {
      response.writeHead(200, { 'content-length': layer.length })
      response.write(layer.subarray(0, 3 * MIB), () => response.destroy())
    },
    (_request, response) => void response.writeHead(307, { location: `http://${other.host}/storage?signature=x` }).end(),
  ]
  registry.faults.set(blob, (request, response, count) => faults[Math.min(count, faults.length) - 1]!(request, response, count))
  // It ignores ranges.
  other.faults.set('/storage', (_request, response) => void response.writeHead(200, { 'content-length': layer.length }).end(layer))
  for (const agent of agents) {
    await get(agent, '/v2/team/app/manifests/v1')
    assert.ok((await get(agent, blob)).equals(layer), agent.name)
  }
  assert.equal(registry.seen.filter(({ authorization }) => authorization !== undefined).length, 0)
})

/** A layer as `docker build` makes it: many files in one compressed stream. Each build has some new files, and new times on all. */
function buildOf(files: number, build: number, level: number): Buffer {
  const all = Array.from({ length: files }, (_, file) => {
    const isEdited = file % 50 === build % 50
    const bytes = sampleText(isEdited ? `${file} of ${build}` : String(file), 12_000 + ((file * 977) % 9000))
    return { name: `app/lib/file${file}.js`, bytes, time: 1_700_000_000 + build }
  })
  return gzipSync(tarOf(all), { level })
}

function sampleText(seed: string, bytes: number): Buffer {
  const random = new Random(seed)
  const words: string[] = []
  for (let length = 0; length < bytes; length += words.at(-1)!.length + 1) words.push(random.below(1_000_000).toString(36).padStart(3, 'x'))
  return Buffer.from(words.join(' ')).subarray(0, bytes)
}

test('a rebuilt layer comes as its difference to the last one, whole and bit for bit', async (t) => {
  const { registry, agents, get } = await mirrors(t, 3)
  const builds = [1, 2, 3, 4, 5, 6, 7, 8].map((build) => buildOf(400, build, 6))
  const digests = builds.map((layer, at) => registry.push('team/app', `v${at + 1}`, [layer]).digest)
  const pull = async (agent: Agent, build: number): Promise<void> => {
    const layer = builds[build - 1]!
    // One of the nodes never hears of a tag.
    await get(agent, `/v2/team/app/manifests/${agent === agents[1] ? digests[build - 1] : `v${build}`}`)
    assert.ok((await get(agent, `/v2/team/app/blobs/${digestOf(layer)}`)).equals(layer), `${agent.name} build ${build}`)
  }
  for (const agent of agents) await pull(agent, 1)
  const received = async (agent: Agent): Promise<number> => agent.metric('polycast_swarm_received_bytes_total')
  const [first, second, third] = agents as [Agent, Agent, Agent]
  /** Pulls a build at the first node, and waits until later nodes get the difference at once. */
  const pullFirst = async (build: number): Promise<void> => {
    await pull(first, build)
    const name = `difference to ${digestOf(builds[build - 1]!)}`
    await until(name, async () => (await first.contents()).some((content) => content.name === name && content.state === 'complete'))
  }
  // On a machine that is too busy to answer soon, a layer comes as it is: then the next build is tried.
  const shares: number[] = []
  let build = 1
  while ((shares.at(-1) ?? 1) > 0.15) {
    assert.ok(++build < builds.length - 2, `of the layers came ${shares.join(', ')}`)
    await pullFirst(build)
    const before = await received(second)
    await pull(second, build)
    shares.push(((await received(second)) - before) / builds[build - 1]!.length)
  }
  const given = async (): Promise<number> => second.metric('polycast_mirror_bytes_total{from="difference"}')
  assert.ok((await given()) > 0)
  await until('the rebuild is counted', async () => (await second.metric('polycast_mirror_rebuilds_total{outcome="done"}')) > 0)
  // More than one build behind.
  await pullFirst(++build)
  await pull(third, build)
  // The older build that it is made from is damaged on the disk.
  await damage(third, builds[build - 1]!, 2 * MIB)
  await pullFirst(++build)
  await pull(third, build)
  // Its older build is removed while the rest of the new one is still at the registry.
  const layer = builds[build++]!
  const [removed, goOn] = gate()
  registry.faults.set(`/v2/team/app/blobs/${digestOf(layer)}`, (_request, response) => {
    response.writeHead(200, { 'content-length': layer.length }).write(layer.subarray(0, -MIB))
    void removed.then(() => response.end(layer.subarray(-MIB)))
  })
  const older = await third.contents()
  const reading = pull(first, build)
  await until('the layer is asked for', () => registry.count('GET', `/v2/team/app/blobs/${digestOf(layer)}`) > 0)
  const rebuilding = pull(third, build)
  await until('the layer has begun to come', async () => (await third.contents()).length > older.length)
  for (const { id } of older) await third.api('DELETE', `/v1/contents/${id}?force=true`)
  goOn()
  await Promise.all([reading, rebuilding])
  for (const layer of builds.slice(0, build)) assert.equal(registry.count('GET', `/v2/team/app/blobs/${digestOf(layer)}`), 1)
})

test('a private image is brought to members by the login of the node that orders it', async (t) => {
  const { cluster, registry, agents } = await mirrors(t, 3)
  const layers = [sampleBytes('five', 2 * MIB), sampleBytes('six', 100)]
  const user = { user: 'alice', password: 'correct-horse-battery' }
  registry.push('private/app', 'v1', layers)
  registry.gates.set('private/app', { scheme: 'bearer', ...user })
  const auth = { auths: { [registry.host]: { auth: basic(user).slice('Basic '.length) } } }
  const file = await cluster.file('auth.json', Buffer.from(JSON.stringify(auth)))
  const [first, second] = agents
  const pull = await first!.cli('image', 'pull', `${registry.host}/private/app:v1`, '--to', 'all', '--json', '--authfile', file)
  const last = eventsOf(pull).at(-1)
  assert.ok(last?.event === 'done', `${pull.stdout}${pull.stderr}`)
  assert.equal(last.delivery.members.length, agents.length)
  for (const layer of layers) {
    const path = `/v2/private/app/blobs/${digestOf(layer)}`
    assert.equal(registry.seen.filter((one) => one.path === path && one.method === 'GET').length, 1)
  }
  const { images } = await second!.api<ImageList>('GET', '/v1/images')
  assert.deepEqual(
    images.map(({ haveBytes, totalBytes }) => haveBytes === totalBytes),
    [true],
  )
  assert.match((await second!.cli('image', 'why', `${registry.host}/private/app:v1`)).stdout, /2\.0 MiB +(?:other nodes|registry) /)
  for (const agent of agents) assert.deepEqual(agent.logged(user.password), [])
})
