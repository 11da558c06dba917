/**
 * The API of an agent on a host of a LAN. It listens on the host's loopback, which the test's process cannot reach. A shell on the host
 * carries each request, at a small part of the cost of a command of the CLI. It has no token, so the agent must be insecure.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { text } from 'node:stream/consumers'
import type { ContentList, MemberList } from '#src/agent/api/http/api.js'
import { until, type Agent } from '../../testing/cluster.ts'

const CARRY = 'exec 3<>"/dev/tcp/$0" && printf %s "$1" >&3 && exec cat <&3'

/** The JSON of the answer to a request that has to succeed. */
export async function ask<T>(agent: Agent, method: string, route: string, body?: unknown): Promise<T> {
  return JSON.parse(await request(agent, method, route, body === undefined ? '' : JSON.stringify(body))) as T
}

export async function membersOf(agent: Agent): Promise<MemberList['members']> {
  return (await ask<MemberList>(agent, 'GET', '/v1/members')).members
}

/** All metrics without labels. */
export async function metricsOf(agent: Agent): Promise<ReadonlyMap<string, number>> {
  const lines = (await request(agent, 'GET', '/metrics', '')).split('\n')
  return new Map(lines.map((line) => line.split(' ')).map(([name = '', value]) => [name, Number(value)]))
}

/** The bytes that an agent has of its contents that are not complete. */
export async function partialBytes(agent: Agent): Promise<number> {
  const { contents } = await ask<ContentList>(agent, 'GET', '/v1/contents')
  return contents.reduce((sum, { state, haveBytes }) => sum + (state === 'partial' ? haveBytes : 0), 0)
}

/** Sets an agent's upload rate, as `polycast rate` does; `0` is no limit. */
export async function limitUpload(agent: Agent, rate: string): Promise<void> {
  await ask(agent, 'PUT', '/v1/rates', { upload: rate })
}

/** Waits until each of these agents sees each other one alive. */
export async function allAlive(agents: readonly Agent[]): Promise<void> {
  for (const agent of agents) {
    await until(`${agent.name} sees ${agents.length} members alive`, async () => {
      const alive = (await membersOf(agent)).filter(({ status }) => status === 'alive').map(({ name }) => name)
      return agents.every(({ name }) => alive.includes(name))
    })
  }
}

/** By HTTP/1.0, whose answer is not chunked and ends with the connection. */
async function request({ name, http, launcher }: Agent, method: string, route: string, json: string): Promise<string> {
  const ofBody = json === '' ? [] : ['Content-Type: application/json', `Content-Length: ${Buffer.byteLength(json)}`]
  const message = [`${method} ${route} HTTP/1.0`, `Host: ${http}`, ...ofBody, '', json].join('\r\n')
  const [program, ...args] = [...launcher, 'bash', '-c', CARRY, http.replace(':', '/'), message]
  const answer = await text(spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] }).stdout)
  assert.match(answer, /^HTTP\/1\.\d 2/, `${method} ${route} at ${name}: ${answer}`)
  return answer.slice(answer.indexOf('\r\n\r\n') + 4)
}
