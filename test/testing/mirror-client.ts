/** A client of the mirrors of real agents, and a cluster whose mirrors share a mock registry. */
import assert from 'node:assert/strict'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import type { TestContext } from 'node:test'
import { MockRegistry } from '#src/agent/images/distribution/testing/mock-registry.js'
import { Cluster, type Agent } from './cluster.ts'
import type { AgentInfo } from '#src/agent/api/http/schemas/schemas.js'

export interface Mirrors {
  readonly cluster: Cluster
  readonly registry: MockRegistry
  readonly agents: readonly Agent[]
}

/** Starts the agents n1, n2, … with `flags` by name. Requests that name no registry go to the mock. */
export async function startMirrors(
  t: TestContext,
  count: number,
  flags: Readonly<Record<string, readonly string[]>> = {},
): Promise<Mirrors> {
  const registry = await MockRegistry.start(t)
  const cluster = await Cluster.open(t)
  const names = Array.from({ length: count }, (_, index) => `n${index + 1}`)
  const agents = await cluster.startAll(names, (name) => ({ flags: ['--mirror-registry', registry.host, ...(flags[name] ?? [])] }))
  return { cluster, registry, agents }
}

/** Sends a request to an agent's mirror. */
export async function askMirror(agent: Agent, target: string, headers: Record<string, string> = {}): Promise<Response> {
  const { addresses } = await agent.api<AgentInfo>('GET', '/v1/agent')
  assert.ok(addresses.mirror !== undefined, `${agent.name} has no mirror`)
  return fetch(`http://${addresses.mirror}${target}`, { headers })
}

/** The body of a request that has to succeed. */
export async function get(agent: Agent, target: string, headers: Record<string, string> = {}): Promise<Buffer> {
  const answer = await askMirror(agent, target, headers)
  const body = Buffer.from(await answer.arrayBuffer())
  assert.equal(answer.status, 200, `${agent.name} ${target}: ${body.toString('latin1', 0, 500)}`)
  return body
}

/** Flips one bit of the stored content that has these bytes. */
export async function damage(agent: Agent, content: Buffer, at: number): Promise<void> {
  const contents = path.join(agent.dataDirectory, 'contents')
  let damaged = 0
  for (const id of await readdir(contents)) {
    const file = path.join(contents, id, 'data')
    const bytes = await readFile(file).catch(() => undefined)
    if (bytes?.equals(content) !== true) continue
    bytes[at]! ^= 1
    await writeFile(file, bytes)
    damaged++
  }
  assert.equal(damaged, 1)
}
