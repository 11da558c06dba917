/**
 * Asks the members of a selector, in as many queries as their names need, until all have reported an outcome. If all members are required,
 * each one that comes back in time gets a query of its own.
 */
import { encodeSerfMessage } from '../../../../core/gossip/codec/serf-codec.ts'
import type { QueryFilter } from '../../../../core/gossip/codec/serf-messages.ts'
import { DEFAULT_SERF_LIMITS } from '../../../../core/gossip/serf/serf-types.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { pause } from '../../../../system/waiting.ts'
import type { Gossip, QueryOptions } from '../gossip.ts'
import { splitFilters } from './query-filter.ts'
import type { RollCall, QueryReply } from './roll-call.ts'

export interface Question {
  readonly name: string
  readonly payload: Uint8Array
  readonly options: QueryOptions
  /** Members that have acknowledged within the timeout of the options get this much more time to report. */
  readonly handlersMs?: number
}

/** The default timeout if all members are required. A delivery waits as long for a member that is away. */
export const REQUIRED_MS = 30_000
/** The interval at which to check for members that have come back or gone down. */
const RETURN_MS = 500
/**
 * A member that was asked as it went down may still get that query when it is back. It has this long to acknowledge, and is then sent
 * another query.
 */
const CATCH_UP_MS = 6000
/** The most queries for one list of names that are open at once. Members drop a query once 512 later ones have overtaken it. */
const MAX_OPEN = 256

/** Resolves at the timeout, when `signal` aborts, or when the roll is complete. Errors: bad-request, as `query`. */
export async function askMembers(
  { gossip, clock }: { readonly gossip: Pick<Gossip, 'self' | 'members' | 'query' | 'isCheckingReplies'>; readonly clock: Clock },
  { name, payload, options, handlersMs = 0 }: Question,
  roll: RollCall,
  onReply: (reply: QueryReply) => void,
  signal: AbortSignal,
): Promise<{ acks: number; responses: number }> {
  if (roll.isComplete) return { acks: 0, responses: 0 }
  const { filters = [] } = options
  const fits = (part: readonly QueryFilter[]): boolean =>
    // The lengths are checked first, because the encoder refuses a list or a payload that is far too long.
    namesIn(part).join('').length + payload.length <= DEFAULT_SERF_LIMITS.maxQueryBytes &&
    queryBytes(gossip.self.name, name, payload, part) <= DEFAULT_SERF_LIMITS.maxQueryBytes
  const complete = new AbortController()
  const over = AbortSignal.any([signal, complete.signal])
  const counts = { acks: 0, responses: 0 }
  /** With `isQueued` the query ends once its own members have reported, to make room for the next one. */
  const askPart = async (part: QueryOptions, isQueued: boolean): Promise<void> => {
    const reported = new AbortController()
    const nodes = namesIn(part.filters ?? [])
    const check = (): void => {
      if (roll.isComplete) complete.abort()
      else if (isQueued && !nodes.some((node) => roll.isAwaited(node))) reported.abort()
    }
    const hear = (reply: QueryReply): void => {
      roll.note(reply)
      onReply(reply)
      check()
    }
    const { timeoutMs = 0 } = part
    let cancel = (): void => undefined
    // The query stays open for the handlers, so it must not wait for members that have never got it or have gone down.
    const review = (): void => {
      const members = gossip.members()
      // A member's acknowledgement may have come in time, and still wait for its check.
      if (gossip.isCheckingReplies !== true) roll.giveUp(nodes.length > 0 ? nodes : roll.awaited, members)
      roll.takeReturned(members)
      cancel = clock.schedule(RETURN_MS, review)
      check()
    }
    if (handlersMs > 0) cancel = clock.schedule(timeoutMs, review)
    const timed = handlersMs > 0 ? { ...part, timeoutMs: timeoutMs + handlersMs } : part
    const { acks, responses } = await gossip
      .query(name, payload, timed, hear, AbortSignal.any([over, reported.signal]))
      .finally(() => cancel())
    counts.acks += acks
    counts.responses += responses
  }
  const ask = async (wanted: readonly QueryFilter[], timing: Pick<QueryOptions, 'timeoutMs'>): Promise<void> => {
    // When the names do not fit into one query, those of absent members are dropped, so that fewer queries are needed.
    const present = fits(wanted)
      ? wanted
      : wanted.map((one) => (one.type === 'nodes' ? { ...one, nodes: one.nodes.filter((node) => roll.isSilent(node)) } : one))
    // If no split makes the query fit, send it whole, so that gossip refuses it with its own error.
    const parts = splitFilters(present, fits) ?? [present]
    const queue = parts.values()
    const take = async (): Promise<void> => {
      for (const part of queue) if (!over.aborted) await askPart({ ...options, ...timing, filters: part }, parts.length > MAX_OPEN)
    }
    await Promise.all(parts.slice(0, MAX_OPEN).map(take))
  }
  if (!roll.requiresAll) return ask(filters, {}).then(() => counts)

  const { timeoutMs = REQUIRED_MS } = options
  const rounds: Promise<void>[] = []
  const asked = new Set<string>()
  const begin = (nodes: readonly string[], leftMs: number, isByName: boolean = true): void => {
    if (nodes.length === 0) return
    for (const node of nodes) asked.add(node)
    const round = ask(isByName ? [...filters.filter(({ type }) => type !== 'nodes'), { type: 'nodes', nodes }] : filters, {
      timeoutMs: leftMs,
    })
    // The failure is thrown below, once the wait has ended.
    round.catch(() => complete.abort())
    rounds.push(round)
  }
  // A node that starts also receives the queries of the last few seconds. Absent members get a query of their own when they return, so the
  // first query must not match them.
  const { awaited } = roll
  const present = awaited.filter((node) => roll.isSilent(node))
  begin(present, timeoutMs, present.length < awaited.length)
  /** For each member that has come back, the value of `leftMs` at which to ask it. */
  const due = new Map<string, number>()
  for (let leftMs = timeoutMs; leftMs > 0 && !over.aborted; leftMs -= RETURN_MS) {
    for (const node of roll.takeReturned(gossip.members())) due.set(node, leftMs - (asked.has(node) ? CATCH_UP_MS : 0))
    const nodes = [...due].flatMap(([node, dueMs]) => (leftMs <= dueMs ? node : []))
    for (const node of nodes) due.delete(node)
    begin(
      nodes.filter((node) => roll.isSilent(node)),
      leftMs,
    )
    if (roll.isComplete) complete.abort()
    await pause(clock, Math.min(RETURN_MS, leftMs), over)
  }
  while (gossip.isCheckingReplies === true && !over.aborted) await pause(clock, RETURN_MS, over)
  roll.giveUp(roll.awaited, gossip.members())
  if (handlersMs > 0 && roll.isComplete) complete.abort()
  await Promise.all(rounds)
  return counts
}

function namesIn(filters: readonly QueryFilter[]): string[] {
  return filters.flatMap((filter) => (filter.type === 'nodes' ? filter.nodes : []))
}

/** An upper bound for the size of a query of this node, with all its numbers at their largest. */
function queryBytes(sourceNode: string, name: string, payload: Uint8Array, filters: readonly QueryFilter[]): number {
  const most = 0xffff_ffff
  return encodeSerfMessage({
    type: 'query',
    time: most,
    id: most,
    address: new Uint8Array(16),
    port: 0xffff,
    sourceNode,
    filters,
    flags: most,
    relayFactor: 2,
    timeoutNs: most * 1000,
    name,
    payload,
  }).length
}
