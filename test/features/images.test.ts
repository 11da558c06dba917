/** Images through real agents: each layer leaves its registry once for the whole cluster, even if the agent that reads it fails. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gate } from '#src/system/testing/test-time.js'
import type { ImageList } from '#src/agent/images/distribution/image-schemas.js'
import { basic, digestOf, MockRegistry, refuse, sendBytes, type Fault } from '#src/agent/images/distribution/testing/mock-registry.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { eventsOf, MIB, sampleBytes, until } from '../testing/cluster.ts'
import { textsBelow } from '../testing/file-texts.ts'
import { askMirror, damage, get, startMirrors, type Mirrors } from '../testing/mirror-client.ts'

/** The fields that Harbor reads of a job. */
interface HarborJob {
  readonly id: number
  readonly state: string
  readonly result: {
    job_states: [{ results: [Record<'success_tasks' | 'failure_tasks', { hostname: string; description?: string }[]>] }]
  }
}

test('four agents', async (t) => {
  const mirrors = await startMirrors(t, 4)
  await t.test('nodes that pull at once take each layer from the registry once', () => pullAtOnce(mirrors))
  await t.test('a private image is brought to members by the login of the node that orders it', () => bringPrivateImage(mirrors))
  await t.test('image pull follows its order at another agent when its own is lost', () => loseOwnAgent(mirrors))
})

async function pullAtOnce({ registry, agents }: Mirrors): Promise<void> {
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
}

async function bringPrivateImage({ cluster, registry, agents }: Mirrors): Promise<void> {
  const layers = [sampleBytes('five', 2 * MIB), sampleBytes('six', 100)]
  const user = { user: 'alice', password: 'correct-horse-battery' }
  const image = registry.push('private/app', 'v1', layers)
  registry.gates.set('private/app', { scheme: 'bearer', ...user })
  const auth = { auths: { [registry.host]: { auth: basic(user).slice('Basic '.length) } } }
  const file = await cluster.file('auth.json', Buffer.from(JSON.stringify(auth)))
  const [first, second] = agents
  const pull = await first!.cli('image', 'pull', `${registry.host}/private/app:v1`, '--to', 'all', '--json', '--authfile', file)
  const last = eventsOf(pull).at(-1)
  assert.ok(last?.event === 'done', `${pull.stdout}${pull.stderr}`)
  assert.equal(last.delivery.members.length, agents.length)
  for (const layer of layers) {
    assert.equal(registry.count('GET', `/v2/private/app/blobs/${digestOf(layer)}`), 1)
  }
  const { images } = await second!.api<ImageList>('GET', '/v1/images')
  assert.deepEqual(
    images.filter(({ name }) => name.includes('/private/')).map(({ haveBytes, totalBytes }) => haveBytes === totalBytes),
    [true],
  )
  assert.match((await second!.cli('image', 'why', `${registry.host}/private/app:v1`)).stdout, /2\.0 MiB +(?:other nodes|registry) /)

  // The image is on the second node now, which has never seen a secret.
  const bob = { user: 'bob', password: 'of-another-repository' }
  registry.push('other/app', 'v1', [Buffer.from('of Bob')])
  registry.gates.set('other/app', { scheme: 'bearer', ...bob })
  const tokenFor = async (repository: string, login: typeof user): Promise<string> => {
    const answer = await fetch(`http://${registry.host}/token?scope=repository:${repository}:pull`, {
      headers: { authorization: basic(login) },
    })
    return `Bearer ${((await answer.json()) as { token: string }).token}`
  }
  const [ofAlice, ofBob] = [await tokenFor('private/app', user), await tokenFor('other/app', bob)]
  await get(second!, '/v2/other/app/manifests/v1', { authorization: ofBob })
  for (const target of ['manifests/v1', `manifests/${image.digest}`, `blobs/${digestOf(layers[0]!)}`]) {
    await get(second!, `/v2/private/app/${target}`, { authorization: ofAlice })
    for (const headers of [{}, { authorization: 'Bearer wrong' }, { authorization: ofBob }] as Record<string, string>[])
      assert.equal((await askMirror(second!, `/v2/private/app/${target}`, headers)).status, 401, target)
    if (target !== 'manifests/v1') assert.equal((await askMirror(second!, `/v2/other/app/${target}`, { authorization: ofBob })).status, 404)
  }

  const secrets = [user.password, basic(user), ofAlice, ofBob].map((secret) => secret.replace(/^\w+ /, ''))
  for (const agent of agents) {
    const files = await textsBelow(agent.dataDirectory)
    const written = [JSON.stringify(agent.log), await agent.metrics(), ...files.values()].join('\n')
    for (const secret of secrets) assert.ok(!written.includes(secret), `${agent.name} has written ${secret}`)
  }
}

async function loseOwnAgent({ registry, agents }: Mirrors): Promise<void> {
  const layer = sampleBytes('lost', MIB)
  registry.push('team/lost', 'v1', [layer])
  const [killed, isKilled] = gate()
  registry.faults.set(
    `/v2/team/lost/blobs/${digestOf(layer)}`,
    (request, response) => void killed.then(() => sendBytes(request, response, layer)),
  )
  // No other command has asked this one for other agents.
  const own = agents.at(-1)!
  const pull = own.startCli('image', 'pull', `${registry.host}/team/lost:v1`, '--to', 'name=n2,name=n3')
  await until('the command knows other agents', async () => (await own.metrics()).includes('route="/v1/deliveries/{id}/apis"'))
  await own.end('SIGKILL')
  isKilled()
  const { code, stdout, stderr } = await pull.result
  assert.equal(code, 0, stderr)
  assert.match(stderr, /following the delivery at /)
  assert.match(stdout, /2 of 2 members have/)
}

test(variation('an image is brought to all members, over a restart of the agent that it was ordered at'), async (t) => {
  const { registry, agents } = await startMirrors(t, 3)
  const layer = sampleBytes('three', 2 * MIB)
  const image = registry.push('team/app', 'v1', [layer])
  const blob = `/v2/team/app/blobs/${digestOf(layer)}`
  // The first request is never answered. It is cut after the restart, since its reader may be another agent.
  const [restarted, isRestarted] = gate()
  registry.faults.set(blob, (request, response, count) => {
    if (count > 1) sendBytes(request, response, layer)
    else void restarted.then(() => response.destroy())
  })
  const [first] = agents
  const pull = first!.startCli('image', 'pull', `${registry.host}/team/app:v1`, '--to', 'all', '--json')
  await until('the layer is asked for', () => registry.count('GET', blob) > 0)
  await first!.end('SIGTERM')
  await first!.start()
  isRestarted()
  const { code, stdout, stderr } = await pull.result
  assert.equal(code, 0, stderr)
  const last = eventsOf({ code, signal: null, stdout, stderr }).at(-1)
  assert.ok(last?.event === 'done')
  assert.deepEqual(
    new Map(last.delivery.members.map(({ name, receipt }) => [name, receipt?.status])),
    new Map(agents.map(({ name }) => [name, 'done'])),
  )
  // Removing an image frees its own layers and leaves the shared one. A pinned image outlasts a collection.
  const [own, foreign] = [sampleBytes('own', MIB), sampleBytes('foreign', 1000)]
  registry.faults.set('/foreign', (request, response) => sendBytes(request, response, foreign))
  const { bytes } = registry.push('team/app', 'v2', [layer, own, Buffer.alloc(0)])
  const v2 = JSON.parse(bytes.toString()) as { layers: object[] }
  v2.layers.push({ digest: digestOf(foreign), size: foreign.length, urls: [`http://${registry.host}/foreign`] })
  registry.pushManifest('team/app', 'v2', image.mediaType, v2)
  const everywhere = async (command: string, tag: string, expected = 0): Promise<string> => {
    const result = await first!.cli('image', command, `${registry.host}/team/app:${tag}`, '--to', 'all')
    assert.equal(result.code, expected, result.stdout + result.stderr)
    return result.stdout
  }
  await everywhere('pull', 'v2')
  assert.match(await everywhere('rm', 'v2'), /n2 +removed +1\.0 MiB[^]*removed on 3 of 3 members/)
  await everywhere('pin', 'v1')
  await everywhere('rm', 'v1', 3)
  for (const agent of agents) await agent.api('POST', '/v1/gc')
  assert.match((await first!.cli('image', 'ls')).stdout, /^IMAGE.*\n.*team\/app:v1 .* all, pinned .*\n$/)
  await registry.close()
  for (const agent of agents) {
    assert.deepEqual(await get(agent, '/v2/team/app/manifests/v1'), image.bytes)
    assert.ok((await get(agent, blob)).equals(layer))
  }
  const none = await first!.cli('image', 'pull', `${registry.host}/team/none:v1`, '--to', 'all')
  assert.equal(none.code, 1, none.stdout)
  assert.match(none.stderr, /registry/)
})

test(variation('three agents, of which one has no room for a layer'), async (t) => {
  const other = await MockRegistry.start(t)
  const { registry, agents } = await startMirrors(t, 3, { n1: ['--preheat-bind', '127.0.0.1:0'], n3: ['--quota', '1MiB'] })

  await t.test('a registry that is busy, cuts and redirects gives its layer to all of them', async () => {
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

  await t.test("Harbor's order: the full node is named, and the others serve the image with the registry stopped", async () => {
    const [small, large] = [sampleBytes('small', 1000), sampleBytes('large', 2 * MIB)]
    registry.push('team/app', 'small', [small])
    registry.push('team/app', 'large', [large])
    const jobs = `http://${String(agents[0]!.logged('registries say')[0]?.['address'])}/oapi/v1/jobs`
    const preheat = async (tag: string): Promise<{ state: string; done: string[]; failed: string[] }> => {
      const args = { type: 'image', url: `http://${registry.host}/v2/team/app/manifests/${tag}`, headers: {}, scope: 'all_peers' }
      const order = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ type: 'preheat', args }) }
      let job = (await (await fetch(jobs, order)).json()) as HarborJob
      await until('the job ends', async () => (job = (await (await fetch(`${jobs}/${job.id}`)).json()) as HarborJob).state !== 'PENDING')
      const { success_tasks: done, failure_tasks: failed } = job.result.job_states[0].results[0]
      return {
        state: job.state,
        done: done.map(({ hostname }) => hostname).toSorted(),
        failed: failed.map(({ hostname, description }) => `${hostname}: ${description}`),
      }
    }
    assert.deepEqual(await preheat('small'), { state: 'SUCCESS', done: ['n1', 'n2', 'n3'], failed: [] })
    const { state, done, failed } = await preheat('large')
    assert.deepEqual([state, done], ['FAILURE', ['n1', 'n2']])
    assert.match(failed.join(), /^n3: .*quota/)
    await registry.close()
    for (const [tag, layer, holders] of [
      ['small', small, agents],
      ['large', large, agents.slice(0, 2)],
    ] as const) {
      for (const agent of holders) {
        await get(agent, `/v2/team/app/manifests/${tag}`)
        assert.ok((await get(agent, `/v2/team/app/blobs/${digestOf(layer)}`)).equals(layer), agent.name)
      }
    }
  })
})
