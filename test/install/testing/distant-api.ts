/** The API of an agent on another machine's loopback. curl reaches it for a small part of the CPU that a command of the CLI takes. */
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { runProgram } from '../../../tools/packaging/run-program.ts'
import type { Agent } from '../../testing/cluster.ts'

/** The JSON of the answer to a request, whatever its status. `launcher` must run a program in the agent's network. */
export async function askDistantApi<T>(
  { launcher, http, dataDirectory }: Pick<Agent, 'launcher' | 'http' | 'dataDirectory'>,
  method: string,
  route: string,
  body?: unknown,
): Promise<T> {
  // Only the agents of a secured cluster have a token.
  const token = await readFile(path.join(dataDirectory, 'api-token'), 'utf8').catch(() => '')
  const [program, ...args] = [
    ...launcher,
    ...['curl', '-sS', '--noproxy', '*', '-X', method, `http://${http}${route}`],
    ...(token === '' ? [] : ['-H', `Authorization: Bearer ${token.trim()}`]),
    ...(body === undefined ? [] : ['-H', 'Content-Type: application/json', '--data-binary', JSON.stringify(body)]),
  ]
  return JSON.parse(await runProgram(program!, args)) as T
}
