/** Finds the calls between members that the built modules export, with the schemas of their parameters. */
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import type { NodeCall } from '#src/agent/cluster/calls/node-call.js'

export async function declaredCalls(): Promise<Map<string, NodeCall<unknown, unknown>>> {
  const root = path.dirname(fileURLToPath(import.meta.resolve('#src/agent/agent.js')))
  const files = readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.js') && !file.includes('.test.'))
    .map((file) => path.join(root, file))
    .filter((file) => /^export const \w+ = nodeCall\(/m.test(readFileSync(file, 'utf8')))
  const exported = (await Promise.all(files.map((file) => import(file)))).flatMap((module) =>
    Object.values<NodeCall<unknown, unknown>>(module),
  )
  return new Map(exported.filter((one) => one.params !== undefined).map((call) => [call.name, call]))
}
