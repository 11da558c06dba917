/** `polycast join`, `leave`, `forget`, `tags`, `rtt`: this node in its cluster. */
import type { TagsChange } from '../../agent/cluster/membership/member.ts'
import { tagsChangeOf } from '../arguments/tag-pairs.ts'
import type { Context } from '../client/context.ts'
import { failure } from '../client/failure.ts'
import { formatRtt, printable, formatLines } from '../terminal/formatting.ts'

/** Runs `join`. */
export async function join(
  context: Context,
  addresses: string[],
  options: { readonly data?: string; readonly name?: string },
): Promise<void> {
  if (options.data !== undefined || options.name !== undefined)
    throw await failure('usage', { reason: '--data and --name prepare a machine for a secured cluster, and need --token.' })
  const result = await context.api.json('POST /v1/join', { body: { addresses } })
  context.report(result, () => `${result.joined} of ${addresses.length} answered\n`)
}

/** Runs `leave`. */
export async function leave(context: Context): Promise<void> {
  const result = await context.api.json('POST /v1/leave')
  context.report(result, () => 'the node is leaving the cluster, and its agent will stop\n')
}

/** Runs `forget`. */
export async function forget(context: Context, name: string, options: { readonly prune?: boolean }): Promise<void> {
  const { api } = context
  const { prune } = options
  // With --prune any name is accepted, because gossip may have dropped a machine whose name is still taken.
  const isUnlisted = prune === true && (await api.json('GET /v1/members')).members.every((member) => member.name !== name)
  const result = await api.json('POST /v1/members/{name}/forget', { path: { name }, body: { prune } })
  if (isUnlisted)
    context.note(`polycast: ${printable(name)} was not among the members. Check the spelling, unless it has been gone for long.\n`)
  context.report(result, () => `${printable(name)} ${prune === true ? 'is forgotten' : 'is marked as having left'}\n`)
}

/** The flags of `polycast tags`. */
export interface TagsOptions {
  readonly set?: readonly string[]
  readonly delete?: readonly string[]
  readonly member?: string
}

/** Runs `tags`: prints them all, after the change if there is one. */
export async function tags(context: Context, options: TagsOptions): Promise<void> {
  const body = await changeOf(options)
  const { member: name } = options
  if (name !== undefined && body === undefined)
    throw await failure('usage', { reason: '--member needs --set or --delete. polycast members shows the tags of all.' })
  const result = await (body === undefined
    ? context.api.json('GET /v1/tags')
    : name === undefined
      ? context.api.json('PUT /v1/tags', { body })
      : context.api.json('PUT /v1/members/{name}/tags', { path: { name }, body }))
  context.report(result, () => formatLines(Object.entries(result.tags).map(([key, value]) => `${key}=${value}`)))
}

async function changeOf(options: TagsOptions): Promise<TagsChange | undefined> {
  if (options.set === undefined && options.delete === undefined) return undefined
  return tagsChangeOf(options.set ?? [], options.delete ?? [])
}

/** Runs `rtt`. */
export async function rtt(context: Context, member: string, other: string | undefined): Promise<void> {
  const query = other === undefined ? { to: member } : { from: member, to: other }
  const result = await context.api.json('GET /v1/rtt', { query })
  context.report(result, () => `${printable(result.from)} to ${printable(result.to)}: about ${formatRtt(result.rttMs)}\n`)
}
