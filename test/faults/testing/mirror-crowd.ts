/** Tests of many mirrors at once. They are parts of blobs.test.ts, which has the agents running already. */
import assert from 'node:assert/strict'
import {
  digestOf,
  sendBytes,
  sendEndlessHeaders,
  type Fault,
  type MockRegistry,
} from '#src/agent/images/distribution/testing/mock-registry.js'
import { AppBuilds, type Build } from '../../testing/app-builds.ts'
import { KIB, sampleBytes, type Agent } from '../../testing/cluster.ts'
import { askMirror, get } from '../../testing/mirror-client.ts'

/** The most that a node with an older build may receive, as a share of the layer. */
const MAX_SHARE = 0.025

/** All agents pull build 1 at once. Then all but the last two pull build 2, and these two pull build 4. */
export async function pullBuilds(registry: MockRegistry, agents: readonly Agent[]): Promise<void> {
  const app = new AppBuilds(registry)
  const [first, second, , fourth] = [app.push(), app.push(), app.push(), app.push()]
  await Promise.all(agents.map((agent) => app.pull(agent, first)))
  assert.equal(registry.count('GET', first.blob), 1)

  const pullByDifference = async (build: Build, [reader, ...others]: readonly Agent[]): Promise<void> => {
    const received = (): Promise<number[]> => Promise.all(others.map((agent) => agent.metric('polycast_swarm_received_bytes_total')))
    const before = await received()
    await app.pullTogether(build, [reader!, ...others])
    const shares = (await received()).map((bytes, at) => (bytes - before[at]!) / build.layer.length)
    const reasons = others.flatMap((agent) => agent.logged('the rebuild of a blob stopped').map(({ reason }) => reason))
    assert.ok(Math.max(...shares) <= MAX_SHARE, `of ${build.tag} came ${shares.join(', ')}; ${JSON.stringify(reasons)}`)
  }
  await pullByDifference(second, agents.slice(0, -2))
  await pullByDifference(fourth, agents.slice(-2))
}

/** Answers of a broken registry to a request for a layer, each with the words that a client has to get. */
const BROKEN: Readonly<Record<string, readonly [fault: (layer: Buffer) => Fault, words: RegExp]>> = {
  'a wrong length': [(layer) => (request, response) => sendBytes(request, response, layer.subarray(1)), /bytes there instead of/],
  'no bytes at all': [() => (request, response) => sendBytes(request, response, Buffer.alloc(0)), /0 bytes there instead of/],
  'a wrong digest': [(layer) => (request, response) => sendBytes(request, response, Buffer.alloc(layer.length)), /digest/],
  'redirects in a circle': [() => (request, response) => void response.writeHead(307, { location: request.url }).end(), /redirect/],
  'endless headers': [() => sendEndlessHeaders, /header/i],
}

/** Each agent gets an error in the form of the specification, which names the fault of the registry. */
export async function pullFromBrokenRegistry(registry: MockRegistry, agents: readonly Agent[]): Promise<void> {
  const ns = `?ns=${registry.host}`
  const refusal = async (agent: Agent, target: string): Promise<string> => {
    const answer = await askMirror(agent, `${target}${ns}`)
    assert.ok(answer.status >= 400, `${target}: ${answer.status}`)
    const { errors } = (await answer.json()) as { errors: { code: string; message: string }[] }
    return `${errors[0]?.code} ${errors[0]?.message}`
  }
  const tries = Object.entries(BROKEN).map(async ([what, [fault, words]], at) => {
    const layer = sampleBytes(what, 10 * KIB)
    const blob = `/v2/broken/app/blobs/${digestOf(layer)}`
    registry.push('broken/app', `v${at}`, [layer])
    registry.faults.set(blob, fault(layer))
    const refusals = agents.map(async (agent) => {
      await get(agent, `/v2/broken/app/manifests/v${at}${ns}`)
      return refusal(agent, blob)
    })
    for (const said of await Promise.all(refusals)) {
      assert.match(said, /^UNAVAILABLE /, what)
      assert.match(said, words, what)
    }
  })
  await Promise.all(tries)
  assert.match(await refusal(agents[0]!, '/v2/Broken/app/manifests/v1'), /^NAME_INVALID /)
  assert.match(await refusal(agents[0]!, '/v2/broken/app/blobs/sha256:0'), /^DIGEST_INVALID /)
}
