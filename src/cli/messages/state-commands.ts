/** `polycast state`: the keys that each node keeps for all to see. */
import type { Context } from '../client/context.ts'
import { milliseconds } from '../arguments/duration.ts'
import { failure } from '../client/failure.ts'
import { formatTable, printable } from '../terminal/formatting.ts'
import { givenBytes } from '../arguments/payload-input.ts'
import { followLines, valueText } from './event-commands.ts'

/** `state get`: all keys of a node, or the bytes of one as they are. */
export async function getState(context: Context, node: string | undefined, key: string | undefined): Promise<void> {
  const name = node ?? (await context.api.json('GET /v1/agent')).name
  const state = await context.api.json('GET /v1/state/{name}', { path: { name } })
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
  const body = { ...(await givenBytes(value)), ttlMs: await milliseconds('--ttl', options.ttl) }
  const result = await context.api.json('PUT /v1/state/{name}', { path: { name: key }, body })
  context.report(result, () => `${printable(key)} is set\n`)
}

/** `state rm`. */
export async function removeState(context: Context, key: string): Promise<void> {
  const result = await context.api.json('DELETE /v1/state/{name}', { path: { name: key } })
  context.report(result, () => `${printable(key)} is removed\n`)
}

/** `state watch`. */
export async function watchState(context: Context, prefix: string | undefined, options: { readonly count?: string }): Promise<number> {
  const follow = (limit?: number) =>
    context.api.lines('GET /v1/state', { query: { watch: true, prefix, limit }, signal: context.interrupted })
  return followLines(context, follow, options, (line) => {
    if (line.event === 'started') return ''
    const place = `${printable(line.node)} ${printable(line.key)}`
    return line.event === 'removed' ? `${place} is removed\n` : `${place} = ${valueText(line).replaceAll('\n', String.raw`\n`)}\n`
  })
}
