/** The API of an agent on another machine's loopback. curl reaches it for a small part of the CPU that a command of the CLI takes. */
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { runProgram } from '../../tools/packaging/run-program.ts'
import type { Agent } from './cluster.ts'

/** `launcher` must run a program in the agent's network. */
type DistantAgent = Pick<Agent, 'launcher' | 'http' | 'dataDirectory'>

/** The JSON of the answer to a request that has to succeed. */
export async function askDistantApi<T>(agent: DistantAgent, method: string, route: string, body?: unknown): Promise<T> {
  return JSON.parse(await distantText(agent, method, route, body)) as T
}

/** The same as text. */
export async function distantText(
  { launcher, http, dataDirectory }: DistantAgent,
  method: string,
  route: string,
  body?: unknown,
): Promise<string> {
  // Agents of older versions have a token only in a secured cluster.
  const token = await readFile(path.join(dataDirectory, 'api-token'), 'utf8').catch(() => '')
  const [program, ...args] = [
    ...launcher,
    ...['curl', '-sS', '--fail-with-body', '--noproxy', '*', '-X', method, `http://${http}${route}`],
    ...(token === '' ? [] : ['-H', `Authorization: Bearer ${token.trim()}`]),
    ...(body === undefined ? [] : ['-H', 'Content-Type: application/json', '--data-binary', JSON.stringify(body)]),
  ]
  return await runProgram(program!, args)
}
