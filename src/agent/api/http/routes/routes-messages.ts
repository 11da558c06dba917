/** Routes of the messages that go by gossip: events, queries, the state of each node. */
import { z } from 'zod'
import { noLiveMember, parseSelector, stoppedOf } from '../../../cluster/membership/selector.ts'
import { fail, serialiseError } from '../../../../system/errors.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { askMembers } from '../../../cluster/gossip/events/ask-members.ts'
import { failedOf } from '../../../cluster/gossip/events/failed-members.ts'
import { MEMBER_KINDS, matchesEvent, parseEventFilter } from '../../../cluster/gossip/handlers/event-filter.ts'
import type { EventFilter } from '../../../cluster/gossip/handlers/event-filter.ts'
import type { QueryOptions, Signer } from '../../../cluster/gossip/gossip.ts'
import { queryFilters } from '../../../cluster/gossip/events/query-filter.ts'
import { RollCall, type QueryReply } from '../../../cluster/gossip/events/roll-call.ts'
import { EventStream } from '../event-stream.ts'
import type {
  ClusterEvent,
  EventSent,
  NodeState,
  QueryAnswer,
  QueryEvent,
  QueryOrder,
  QueryResult,
  StateEvent,
} from '../schemas/schemas-gossip.ts'
import { MAX_EVENT_BODY_BYTES } from '../../../../system/serving/request-body.ts'
import { bytesOf, shownBytes } from '../payload.ts'
import { json, lines, routesOf, DONE, ok } from '../route.ts'
import type { ApiParts, RouteReply, RouteRequest } from '../route.ts'
import { checkMeant, requiresAllOf, withForgotten } from './meant-members.ts'
import { done } from '../schemas/schemas.ts'
import {
  clusterEvent,
  eventOrder,
  eventSent,
  nodeState,
  queryEvent,
  queryOrder,
  queryResult,
  stateEvent,
  stateOrder,
} from '../schemas/schemas-gossip.ts'

const limit = z
  .string()
  .regex(/^[1-9]\d{0,8}$/)
  .optional()
  .describe('end after this many lines, not counting the first; by default it goes on')
const eventsQuery = z.strictObject({
  filter: z
    .string()
    .max(4096)
    .optional()
    .describe('which events, as in the option event-handler: member-failed,user:deploy; by default all'),
  limit,
})
const watchQuery = z.strictObject({
  watch: z.enum(['', 'true']).optional().describe('optional: this route always watches'),
  prefix: z.string().max(1024).optional().describe('only keys with this prefix'),
  limit,
})
const queryQuery = z.strictObject({
  reply: z
    .enum(['stream', 'end'])
    .default('stream')
    .describe('stream: JSON lines as answers come; end: one JSON document when the time is over'),
})

const route = routesOf('messages')

/** The rows for events, queries and state. */
export const MESSAGE_ROUTES = [
  route({
    method: 'POST',
    path: '/v1/events',
    operationId: 'sendEvent',
    role: 'admin',
    needsMembers: true,
    summary: 'Send an event to all members, or to some',
    description:
      'Answers once it is on its way; with `to` or `requireAll` when all nodes have sent a receipt or are known not to, and with `report` when their handlers have ended. `failed` names the members at which it has not succeeded. A payload that is too long for an event (64 KiB) goes through the swarm. In a secured cluster an event for other members needs a seed, an admin token, or the option `events-from: members`. With that option the answer has a report if some members refuse the event.',
    body: eventOrder,
    maxBodyBytes: MAX_EVENT_BODY_BYTES,
    responses: { 200: json('It is sent.', eventSent) },
    errors: [
      'selector-invalid',
      'selector-empty',
      'selector-unmatched',
      'absent-members',
      'order-refused',
      'overloaded',
      'no-space',
      'quota-exceeded',
    ],
    handle: async ({ parts, body, caller }) => ok(await sendEvent(parts, body, caller.signer)),
  }),
  route({
    method: 'GET',
    path: '/v1/events',
    operationId: 'followEvents',
    role: 'read',
    summary: 'The events of the cluster, as they happen',
    description: 'One JSON object per line: changes of members, user events, and the queries that this node is asked.',
    query: eventsQuery,
    responses: { 200: lines('The events, until the client closes the connection.', clusterEvent) },
    handle: (request) => followEvents(request, readFilter(request.query.filter ?? '*')),
  }),
  route({
    method: 'POST',
    path: '/v1/queries',
    operationId: 'query',
    role: 'admin',
    needsMembers: true,
    summary: 'Ask members, and gather their answers',
    description: 'Closing the connection ends the query. In a secured cluster it needs the same rights as an event.',
    query: queryQuery,
    body: queryOrder,
    responses: { 200: lines('Acknowledgements and answers as they come; with reply=end all of them.', queryEvent, queryResult) },
    errors: ['selector-invalid', 'selector-empty', 'selector-unmatched', 'absent-members', 'order-refused'],
    handle: ask,
  }),
  route({
    method: 'GET',
    path: '/v1/state',
    operationId: 'watchState',
    role: 'read',
    summary: 'Changes of the state of all nodes, as they happen',
    query: watchQuery,
    responses: { 200: lines('A line for each change, until the client closes the connection.', stateEvent) },
    handle: watchState,
  }),
  route({
    method: 'GET',
    path: '/v1/state/{name}',
    operationId: 'showState',
    role: 'read',
    summary: 'The state of a node',
    pathParams: { name: 'the name of a node' },
    responses: { 200: json('Its keys, in order.', nodeState) },
    errors: ['member-not-found'],
    async handle({ parts, path }) {
      const node = path.name
      const state = await parts.gossip.state(node)
      if (state.size === 0 && !parts.gossip.members().some(({ name }) => name === node)) {
        throw fail('member-not-found', { name: node.slice(0, 200) })
      }
      const entries = [...state].map(([key, value]) => ({ key, ...shownBytes(value) })).toSorted((a, b) => (a.key < b.key ? -1 : 1))
      return ok({ node, entries } satisfies NodeState)
    },
  }),
  route({
    method: 'PUT',
    path: '/v1/state/{name}',
    operationId: 'setState',
    role: 'admin',
    summary: "Set a key of this node's own state",
    description: 'All nodes see it shortly after.',
    pathParams: { name: "a key of this node's state" },
    body: stateOrder,
    responses: { 200: json('It is set.', done) },
    async handle({ parts, path, body }) {
      await parts.gossip.setState(path.name, bytesOf(body), body.ttlMs)
      return DONE
    },
  }),
  route({
    method: 'DELETE',
    path: '/v1/state/{name}',
    operationId: 'removeState',
    role: 'admin',
    summary: "Remove a key of this node's own state",
    description: 'One that is not there is removed already.',
    pathParams: { name: "a key of this node's state" },
    responses: { 200: json('It is gone here, and shortly after on all nodes.', done) },
    async handle({ parts, path }) {
      await parts.gossip.removeState(path.name)
      return DONE
    },
  }),
]

async function sendEvent(parts: ApiParts, body: z.output<typeof eventOrder>, signer: Signer | undefined): Promise<EventSent> {
  const requiresAll = requiresAllOf(body)
  const selector = parseSelector(body.to ?? 'all')
  const isAimed = body.to !== undefined || requiresAll === true
  // A plain event asks no seed.
  const isChecked = isAimed || body.report === true || parts.deliveries.inventory.isHere
  const forgotten = isChecked ? await checkMeant(parts, selector, body) : []
  const report = await parts.gossip.event(body.name, bytesOf(body), {
    canCoalesce: body.coalesce === true,
    wantsReport: body.report === true,
    signer,
    to: isAimed ? selector : undefined,
    requiresAll,
    reportMs: body.timeoutMs,
  })
  const sent = (stopped: readonly string[], failed: string[]): EventSent => ({
    isSent: true,
    stopped: stopped.length > 0 ? stopped : undefined,
    failed: failed.length > 0 ? failed : undefined,
  })
  if (report === undefined) {
    // Nobody confirms the event, but the members that are down are known to miss it.
    const all = parts.gossip.members()
    const down = all.flatMap(({ name, status, isStopped }) => (requiresAll !== false && (status === 'dead' || isStopped) ? name : []))
    return sent(stoppedOf(selector, all), [...down, ...forgotten])
  }
  const members = withForgotten(report.members ?? [], forgotten)
  const missing = [...report.missing, ...members.slice(report.members?.length).map(({ name }) => name)]
  const of = report.of + missing.length - report.missing.length
  return {
    ...sent(report.stopped ?? [], failedOf(members, selector.terms.size > 0)),
    report: { reached: report.reached, of, missing, members },
  }
}

function readFilter(text: string): EventFilter {
  const filter = parseEventFilter(text)
  if (typeof filter === 'string') throw fail('bad-request', { reason: filter })
  return filter
}

async function followEvents(request: RouteRequest<z.output<typeof eventsQuery>>, filter: EventFilter): Promise<RouteReply> {
  const { gossip } = request.parts
  const follow = new Follow<ClusterEvent>(request, request.query.limit)
  return follow.run([
    gossip.onMemberEvent(({ change, member, verdict }) => {
      const kind = MEMBER_KINDS[change]
      if (!matchesEvent(filter, { type: 'member', kind })) return
      follow.write({ event: 'member', at: Date.now(), kind, member, verdict })
    }),
    gossip.onEvent(({ name, payload, time, canCoalesce }) => {
      if (matchesEvent(filter, { type: 'user', name }))
        follow.write({ event: 'user', at: Date.now(), name, time, canCoalesce, ...shownBytes(payload) })
    }),
    gossip.onLostEvent(({ name, time, from, bytes, error }) => {
      if (matchesEvent(filter, { type: 'user', name }))
        follow.write({ event: 'user-lost', at: Date.now(), name, time, from, bytes, error: serialiseError(error) })
    }),
    gossip.onQuery(({ name, payload, time, from }) => {
      if (matchesEvent(filter, { type: 'query', name }))
        follow.write({ event: 'query', at: Date.now(), name, time, from, ...shownBytes(payload) })
    }),
  ])
}

function watchState(request: RouteRequest<z.output<typeof watchQuery>>): Promise<RouteReply> {
  const { prefix = '' } = request.query
  const follow = new Follow<StateEvent>(request, request.query.limit)
  return follow.run([
    request.parts.gossip.onState(({ value, ...change }) => {
      if (!change.key.startsWith(prefix)) return
      follow.write(value === undefined ? { event: 'removed', ...change } : { event: 'set', ...change, ...shownBytes(value) })
    }),
  ])
}

/** A streamed answer that continues until the client disconnects or has received the number of lines that it asked for. */
class Follow<Event extends { event: string }> {
  readonly #stream: EventStream
  #left: number

  constructor(request: RouteRequest<unknown>, most: string | undefined) {
    this.#stream = new EventStream(request.response, request.closed)
    this.#left = most === undefined ? Infinity : Number(most)
    this.#stream.write({ event: 'started', at: Date.now() } as { event: string })
  }

  write(event: Event): void {
    if (this.#left <= 0) return
    this.#left--
    this.#stream.write(event)
    if (this.#left <= 0) this.#stream.end()
  }

  async run(ends: readonly (() => void)[]): Promise<undefined> {
    await this.#stream.closed
    for (const end of ends) end()
    return undefined
  }
}

async function ask(request: RouteRequest<z.output<typeof queryQuery>, QueryOrder>): Promise<RouteReply> {
  const { parts, body, caller, closed } = request
  const selector = parseSelector(body.to ?? 'all')
  const wantsAck = body.ack !== false
  const requiresAll = requiresAllOf(body)
  if (requiresAll === true && !wantsAck) throw fail('usage', { reason: '--require-all cannot be combined with --no-ack.' })
  const forgotten = await checkMeant(parts, selector, body)
  const members = parts.gossip.members()
  const roll = new RollCall(selector, members, { requiresAll })
  if (roll.isEmpty) throw noLiveMember(selector, members)
  const { of } = roll
  const called = (): Pick<QueryResult, 'members' | 'stopped' | 'failed'> => {
    const outcomes = wantsAck ? withForgotten(roll.members, forgotten) : []
    const failed = failedOf(outcomes, true)
    return { members: wantsAck ? outcomes : undefined, ...roll.stopped, failed: failed.length > 0 ? failed : undefined }
  }
  const options: QueryOptions = {
    filters: queryFilters(selector),
    wantsAck,
    wantsOutcome: wantsAck,
    signer: caller.signer,
    relayFactor: body.relayFactor,
    timeoutMs: body.timeoutMs,
  }
  const question = { name: body.name, payload: bytesOf(body), options }
  const run = (onReply: (reply: QueryReply) => void): Promise<{ acks: number; responses: number }> =>
    askMembers({ gossip: parts.gossip, clock: systemClock }, question, roll, onReply, closed)
  if (request.query.reply === 'end') return ok({ ...(await gather(run, of)), ...called() })

  // The stream opens with its first line, so that a refused query is answered with an error status.
  let stream: EventStream | undefined
  const write = (event: QueryEvent): void => {
    stream ??= new EventStream(request.response, closed)
    stream.write(event)
  }
  try {
    const { acks, responses } = await run((reply) => {
      if (reply.type === 'ack') write({ event: 'ack', from: reply.from })
      else if (reply.type === 'response') write({ event: 'response', from: reply.from, ...shownBytes(reply.payload) })
    })
    write({ event: 'done', acks, responses, of, ...called() })
  } catch (error) {
    if (stream === undefined) throw error
    write({ event: 'error', error: serialiseError(error) })
  }
  stream?.end()
  return undefined
}

async function gather(
  run: (onReply: (reply: QueryReply) => void) => Promise<{ acks: number; responses: number }>,
  of: number,
): Promise<QueryResult> {
  const acknowledgedBy: string[] = []
  const answers: QueryAnswer[] = []
  const { acks, responses } = await run((reply) => {
    if (reply.type === 'ack') acknowledgedBy.push(reply.from)
    else if (reply.type === 'response') answers.push({ from: reply.from, ...shownBytes(reply.payload) })
  })
  return { acks, responses, of, acknowledgedBy, answers }
}
