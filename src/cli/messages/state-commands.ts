/** `polycast state`: the keys that each node keeps for all to see. */
import type { AgentInfo } from '../../agent/api/http/api.ts'
import type { Done } from '../../agent/api/http/schemas/schemas.ts'
import type { NodeState, StateEvent, StateOrder } from '../../agent/api/http/schemas/schemas-gossip.ts'
import type { Context } from '../client/context.ts'
import { milliseconds } from '../arguments/duration.ts'
import { failure } from '../client/failure.ts'
import { formatTable, printable } from '../terminal/formatting.ts'
import { givenBytes } from '../arguments/payload-input.ts'
import { followLines, valueText } from './event-commands.ts'
import type { Body } from '../client/api-client.ts'

/** `state get`: all keys of a node, or the bytes of one as they are. */
export async function getState(context: Context, node: string | undefined, key: string | undefined): Promise<void> {
  const name = node ?? (await context.api.json<AgentInfo>('GET', '/v1/agent')).name
  const state = await context.api.json<NodeState>('GET', `/v1/state/${encodeURIComponent(name)}`)
  if (key === undefined) {
    const rows = state.entries.map((entry) => [entry.key, valueText(entry)])
    return context.report(state, () => formatTable(['KEY', 'VALUE'], rows))
  }
  const entry = state.entries.find((one) => one.key === key)
  if (entry === undefined) throw await failure('state-key-not-found', { node: name, key })
  if (context.isJson) context.printJson(entry)
  else process.stdout.write(Buffer.from(entry.payload, 'base64'))
}

/** `state set`. */
export async function setState(context: Context, key: string, value: string, options: { readonly ttl?: string }): Promise<void> {
  const body: Body<StateOrder> = { ...(await givenBytes(value)), ttlMs: await milliseconds('--ttl', options.ttl) }
  const result = await context.api.json<Done>('PUT', `/v1/state/${encodeURIComponent(key)}`, { body })
  context.report(result, () => `${printable(key)} is set\n`)
}

/** `state rm`. */
export async function removeState(context: Context, key: string): Promise<void> {
  const result = await context.api.json<Done>('DELETE', `/v1/state/${encodeURIComponent(key)}`)
  context.report(result, () => `${printable(key)} is removed\n`)
}

/** `state watch`. */
export async function watchState(context: Context, prefix: string | undefined, options: { readonly count?: string }): Promise<number> {
  const query = new URLSearchParams({ watch: 'true', ...(prefix === undefined ? {} : { prefix }) })
  return followLines<StateEvent>(context, `/v1/state?${query.toString()}`, options, (line) => {
    if (line.event === 'started') return ''
    const place = `${printable(line.node)} ${printable(line.key)}`
    return line.event === 'removed' ? `${place} is removed\n` : `${place} = ${valueText(line).replaceAll('\n', String.raw`\n`)}\n`
  })
}
