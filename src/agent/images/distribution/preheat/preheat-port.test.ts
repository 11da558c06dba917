/** Replays the requests of registries and of Harbor. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { pass, passUntil, until } from '../../../../system/testing/test-time.ts'
import { ImageBed, type ImageNode } from '../testing/image-bed.ts'
import { basic, digestOf, refuse } from '../testing/mock-registry.ts'

const LAYER = randomBytes(500)

interface JobAnswer {
  readonly id: number
  readonly state: string
  readonly created_at: string
  readonly result: {
    job_states: {
      error: string
      results: { success_tasks: { hostname: string }[]; failure_tasks: { hostname: string; description: string }[] }[]
    }[]
  }
}

interface Port {
  readonly bed: ImageBed
  readonly node: ImageNode
  readonly ask: (
    method: string,
    path: string,
    body?: object,
    headers?: Record<string, string>,
  ) => Promise<{ status: number; json: unknown }>
}

async function listening(
  t: { after: (clean: () => Promise<void>) => void },
  flags: Record<string, string> = {},
  more: readonly string[] = [],
): Promise<Port> {
  const bed = await ImageBed.open(t)
  const nodes = [await bed.start('n1', { 'preheat-bind': '127.0.0.1:0', ...flags })]
  for (const name of more) nodes.push(await bed.start(name))
  // Each node can get the blobs of the others.
  for (const node of nodes) node.supply.others = nodes.map(({ supply }) => supply)
  const address = /"address":"([^"]+)"/.exec(bed.logged.find((line) => line.includes('registries say')) ?? '')?.[1]
  return {
    bed,
    node: nodes[0]!,
    async ask(method, path, body, headers = {}) {
      const sent = body === undefined ? {} : { body: JSON.stringify(body), headers: { 'content-type': 'application/json', ...headers } }
      const answer = await fetch(`http://${address}${path}`, { method, headers, ...sent })
      return { status: answer.status, json: await answer.json() }
    },
  }
}

test("Harbor's orders: all nodes have a private image, and a node that fails is named", async (t) => {
  const { bed, ask } = await listening(t, {}, ['n2'])
  bed.registry.push('team/app', 'v1', [LAYER])
  const user = { user: 'robot', password: 'secret' }
  bed.registry.gates.set('team/app', { scheme: 'basic', ...user })
  assert.equal((await ask('GET', '/healthy')).status, 200)
  const url = `http://${bed.registry.host}/v2/team/app/manifests/v1`
  const order = {
    type: 'preheat',
    args: { type: 'image', url, tag: '', headers: { Authorization: basic(user) }, scope: '', timeout: 0 },
    scheduler_cluster_ids: null,
  }
  const begun = (await ask('POST', '/oapi/v1/jobs', order)).json as JobAnswer
  assert.equal(begun.state, 'PENDING')
  assert.ok(Number.isInteger(begun.id) && !Number.isNaN(Date.parse(begun.created_at)))
  let job = begun
  const end = bed.clock.now() + 3_600_000
  for (; job.state === 'PENDING'; job = (await ask('GET', `/oapi/v1/jobs/${begun.id}`)).json as JobAnswer) {
    assert.ok(bed.clock.now() < end, 'the job has no end')
    await pass(bed.clock, 200)
  }
  const { state, result } = job
  assert.equal(state, 'SUCCESS', JSON.stringify(result))
  assert.deepEqual(
    result.job_states[0]?.results[0]?.success_tasks.map(({ hostname }) => hostname),
    ['n1', 'n2'],
  )
  assert.ok(bed.registry.count('GET', `/v2/team/app/blobs/${digestOf(LAYER)}`) > 0)
  for (const refused of [{}, { ...order, type: 'sync_peers' }, { ...order, args: { ...order.args, url: 'http:///v2/x' } }])
    assert.equal((await ask('POST', '/oapi/v1/jobs', refused)).status, 400)
  assert.equal((await ask('GET', '/oapi/v1/jobs/7')).status, 404)
})

test('what a registry says was pushed is brought to members; all else is passed over', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'polycast-preheat-'))
  t.after(() => rm(folder, { recursive: true }))
  const key = join(folder, 'key')
  await writeFile(key, 'token of the registry\n')
  const { bed, ask } = await listening(t, { 'preheat-key-file': key })
  bed.registry.push('team/app', 'v1', [LAYER])
  const target = { repository: 'team/app', url: `http://${bed.registry.host}/v2/team/app/manifests/sha256:00`, tag: 'v1' }
  const events = [
    { action: 'push', target },
    { action: 'pull', target },
    { action: 'push', target: { ...target, tag: undefined } },
    { action: 'push', target: { mediaType: 'application/octet-stream' } },
  ]
  const path = '/registry/notifications'
  assert.equal((await ask('POST', path, { events })).status, 403)
  assert.equal((await ask('POST', path, { events }, { authorization: 'Bearer other' })).status, 403)
  const type = { 'content-type': 'application/vnd.docker.distribution.events.v1+json' }
  for (const authorization of ['Bearer token of the registry', basic({ user: 'x', password: 'token of the registry' })]) {
    const taken = await ask('POST', path, { events }, { ...type, authorization })
    assert.deepEqual([taken.status, taken.json], [200, { taken: [`${bed.registry.host}/team/app:v1`] }], authorization)
  }
  await until(() => bed.registry.count('GET', `/v2/team/app/blobs/${digestOf(LAYER)}`) > 0)
})

test('a notification brings the digest that it names, also if the registry has that only later, and the tag leads there', async (t) => {
  const { bed, node, ask } = await listening(t)
  bed.registry.push('team/app', 'v1', [randomBytes(10)])
  const { digest } = bed.registry.push('team/app', 'unwritten', [LAYER])
  const path = `/v2/team/app/manifests/${digest}`
  bed.registry.faults.set(path, (_request, response) => {
    bed.registry.faults.delete(path)
    refuse(response, 404, 'MANIFEST_UNKNOWN')
  })
  const target = { repository: 'team/app', url: `http://${bed.registry.host}${path}`, tag: 'v1', digest }
  const events = [{ ...target, repository: 'No Name' }, target].map((one) => ({ action: 'push', target: one }))
  assert.equal((await ask('POST', '/registry/notifications', { events })).status, 200)
  await passUntil(bed.clock, () => bed.logged.some((line) => line.includes('as was ordered')))
  assert.ok(node.supply.blobs.has(digestOf(LAYER)))
  await bed.registry.close()
  assert.equal((await node.ask('/v2/team/app/manifests/v1')).headers['docker-content-digest'], digest)
})

test('the orders of Harbor up to 2.11', async (t) => {
  const { bed, node, ask } = await listening(t)
  const { digest } = bed.registry.push('team/app', 'moved', [LAYER])
  assert.equal((await ask('GET', '/_ping')).status, 200)
  const ended = async (more: object): Promise<Record<string, string>> => {
    const order = { type: 'image', url: `http://${bed.registry.host}/v2/team/app/manifests/v1`, headers: {}, ...more }
    let job = (await ask('POST', '/preheats', order)).json as Record<string, string>
    assert.equal(typeof job['ID'], 'string')
    while (job['status'] === 'WAITING') {
      await pass(bed.clock, 200)
      job = (await ask('GET', `/preheats/${job['ID']}`)).json as Record<string, string>
    }
    return job
  }
  const failed = await ended({})
  assert.match(`${failed['status']} ${failed['errorMsg']}`, /^FAILED There is no image/)
  assert.equal((await ended({ digest }))['status'], 'SUCCESS')
  assert.ok(node.supply.blobs.has(digestOf(LAYER)))
})
