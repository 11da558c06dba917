/** The shapes of the gossip routes. Those of gossip-schemas.ts get their names here, in the order of the document. */
import { z } from 'zod'
import { MAX_SELECTOR_CHARACTERS } from '../../../cluster/membership/selector.ts'
import type { Accusation, ProbeEvidence, ProbePath, Verdict } from '../../../../core/gossip/swim/verdict.ts'
import type { TagsChange } from '../../../cluster/membership/member.ts'
import { MAX_EVENT_BODY_BYTES } from '../../../../system/serving/request-body.ts'
import { answer, register, request } from '../../../schemas/named-objects.ts'
import type { Inferred } from '../../../schemas/inferred.ts'
import { maybe, milliseconds, optional, text, time } from '../../../schemas/api-fields.ts'
import { gossipMember, isStopped, outbound, keyReport, memberOutcome, protocol } from '../../../cluster/gossip/gossip-schemas.ts'
import { inventoryMachine } from '../../../cluster/inventory/inventory.ts'
import { allow } from '../../../deliveries/orders/order-requests.ts'
import { errorBody } from '../../../cluster/calls/call-fields.ts'

/** Longer than anything that gossip takes, so that gossip refuses an overlong text with its own message. */
const MAX_TEXT = 512 * 1024
const tagMap = z.record(text.max(256), text.max(1024))
const name = text.min(1).max(256)

/** A member in the list: its membership record, plus details from gossip. */
export type ListedMember = Inferred<typeof listedMember>
const listedMember = answer('Member', 'A node as this node sees it.', {
  name: text,
  address: text,
  gossipPort: z.int(),
  swarmPort: z.int(),
  status: z.enum(['alive', 'suspect', 'dead', 'left']),
  isStopped,
  tags: z.record(text, text),
  incarnation: z.int(),
  isSeed: z.boolean(),
  protocol,
  outbound,
  isSuspect: optional(z.boolean().describe('it does not answer, and has some time left to show that it lives')),
  isPolycast: optional(z.boolean().describe('another Polycast node, not just an agent of Serf')),
  /** The time of the member's last change, in ms since 1970. */
  changedAt: optional(time),
  lastRttMs: optional(milliseconds.describe('the last round trip to it that was measured here')),
  version: optional(text.describe('its version of Polycast; absent if the member does not tell it')),
  /** In a secured cluster, the time at which the member's certificate expires, in ms since 1970. */
  certificateExpiresAt: optional(time.describe('the end of its certificate, ms since 1970; absent if the member does not tell it')),
})

export type MemberList = Inferred<typeof memberList>
export const memberList = answer('MemberList', 'All members, this node included.', {
  members: z.array(listedMember),
})

register('GossipMember', 'A member as gossip tells it.', gossipMember)

const probePath: z.ZodType<ProbePath> = answer('ProbePath', 'One way by which a probe tried to reach its target.', {
  kind: z.enum(['direct', 'indirect', 'stream']),
  via: text,
  sentAt: time,
  outcome: z.enum(['ack', 'nack', 'failed', 'refused', 'silent']),
  afterMs: maybe(milliseconds),
  reason: maybe(text),
})

const probeEvidence: z.ZodType<ProbeEvidence> = answer('ProbeEvidence', 'A probe, with all its paths and their results.', {
  by: text,
  about: text,
  startedAt: time,
  endedAt: time,
  healthScore: z.int().describe("the prober's own: above 0, it waited longer because it doubted itself"),
  lastRttMs: maybe(milliseconds),
  paths: z.array(probePath),
})

const accusation: z.ZodType<Accusation> = answer('Accusation', 'A member that suspects another, and when that was heard here.', {
  by: text,
  at: time,
})

const verdict: z.ZodType<Verdict> = answer('Verdict', 'Why a member is not alive, as this node knows it.', {
  about: text,
  state: z.enum(['suspect', 'dead', 'left']),
  incarnation: z.int(),
  from: text.describe('the member that says so; the member itself when it left'),
  source: z.enum(['probe', 'time-out', 'packet', 'push-pull']),
  at: time,
  accusers: z.array(accusation),
  grounds: maybe(
    z.enum(['gone', 'silent']).describe("gone: its process has ended, according to its host's answer; silent: it did not answer"),
  ),
  timeoutMs: maybe(milliseconds.describe('how long it had to refute')),
  probe: maybe(probeEvidence),
})

export type MemberVerdict = Inferred<typeof memberVerdict>
export const memberVerdict = answer('MemberVerdict', "A member's status, and the evidence if it is not well.", {
  name: text,
  status: z.enum(['alive', 'leaving', 'left', 'failed']),
  isSuspect: z.boolean(),
  isStopped,
  changedAt: time,
  verdict: optional(verdict),
})

export const joinOrder = request('JoinOrder', 'Agents to join.', {
  addresses: z.array(text.min(1).max(512)).min(1).max(1000).describe('HOST or HOST:PORT, at their gossip port'),
})

export const joinResult = answer('JoinResult', 'How many agents answered.', { joined: z.int() })

export const forgetOrder = request('ForgetOrder', 'How a dead or stopped member is retired.', {
  prune: optional(z.boolean().describe('forget it at once, instead of keeping it as one that left')),
})

export const tagsChange: z.ZodType<TagsChange> = request('TagsChange', 'Tags of this node to set and to remove.', {
  set: optional(tagMap),
  remove: optional(z.array(text.max(256)).max(256)),
})

export const tagSet = answer('TagSet', 'The tags of this node.', { tags: z.record(text, text) })

const givenUpTo = (most: number) => ({
  payload: optional(z.base64().max(most).describe('bytes, in base64')),
  text: optional(text.max(most).describe('or a text, which is sent as UTF-8')),
})
/** A payload to send. If neither field is set, the payload is empty. */
export type GivenBytes = Inferred<z.ZodObject<typeof given>>
const given = givenUpTo(MAX_TEXT)
/** A payload that was received. */
export type ShownBytes = Inferred<z.ZodObject<typeof shown>>
const shown = {
  payload: z.base64().describe('the bytes, in base64'),
  text: optional(text.describe('the same as text, where they are UTF-8')),
}

register('MemberOutcome', 'The outcome of a query or an event at one member.', memberOutcome)

const requireAll = optional(
  z
    .boolean()
    .describe('true: members that are stopped, dead or unknown are waited for, 30 s by default; false: stopped members are left out'),
)
const stopped = optional(z.array(text).readonly().describe('the members that it was for, and that are stopped'))
const failed = optional(
  z
    .array(text)
    .describe('the members that it was for, and that have not got it or whose handlers have not succeeded; absent if all is well'),
)

export const eventOrder = request('EventOrder', 'An event to send to all members, or to some.', {
  name,
  ...givenUpTo(MAX_EVENT_BODY_BYTES),
  coalesce: optional(z.boolean().describe('of several events with this name in quick succession, handlers need only the last')),
  report: optional(z.boolean().describe('wait for the receipts of all nodes, and for their handlers')),
  to: optional(
    text
      .min(1)
      .max(MAX_SELECTOR_CHARACTERS)
      .describe('only these members are told: tags and names, role=web,zone=eu; there is always a report then'),
  ),
  timeoutMs: optional(z.int().min(1).max(86_400_000).describe('how long a report waits for handlers; 10 minutes by default')),
  requireAll,
  allow: optional(allow),
})

export type EventSent = Inferred<typeof eventSent>
export const eventSent = answer('EventSent', 'The event is on its way; a report lists the members that have got it.', {
  isSent: z.literal(true),
  stopped,
  failed,
  /** With `report` or `to`: which members got the event, and its outcome at each member that it was for. */
  report: optional(
    z.object({
      reached: z.int(),
      of: z.int(),
      missing: z.array(text),
      members: optional(z.array(memberOutcome).describe('all members that it was for, including this node and those that are down')),
    }),
  ),
})

/** One line of the stream of cluster events. */
export type ClusterEvent = Inferred<typeof clusterEvent>
export const clusterEvent = register(
  'ClusterEvent',
  'An event of the cluster: one line of the stream. `started` is the first: nothing after it is missed.',
  z.discriminatedUnion('event', [
    z.object({ event: z.literal('started'), at: time }),
    z.object({
      event: z.literal('member'),
      at: time,
      /** The kind of event as Serf's handlers name it, such as `member-join`. */
      kind: text,
      member: gossipMember,
      verdict: optional(verdict),
    }),
    z.object({ event: z.literal('user'), at: time, name: text, time: z.number(), canCoalesce: z.boolean(), ...shown }),
    /** A user event whose payload was announced by its sender and could not be fetched. */
    z.object({
      event: z.literal('user-lost').describe('a user event whose payload could not be fetched'),
      at: time,
      name: text,
      time: z.number(),
      from: text,
      bytes: z.int().describe('of its payload'),
      error: errorBody,
    }),
    z.object({ event: z.literal('query'), at: time, name: text, time: z.number(), from: text, ...shown }),
  ]),
)

export type QueryOrder = Inferred<typeof queryOrder>
export const queryOrder = request('QueryOrder', 'A question to the members of a selector.', {
  name,
  ...given,
  /** A selector; `all` by default. */
  to: optional(text.min(1).max(MAX_SELECTOR_CHARACTERS).describe('all, or tags and names: role=web,zone=eu')),
  ack: optional(z.boolean().describe('every member that it is for acknowledges it; true by default')),
  relayFactor: optional(z.int().min(0).max(255).describe('answers come by way of this many other members as well')),
  timeoutMs: optional(z.int().min(1).max(86_400_000).describe('the default depends on the size of the cluster')),
  requireAll,
  allow: optional(allow),
})

export type QueryAnswer = Inferred<typeof queryAnswer>
const queryAnswer = answer('QueryAnswer', 'The answer of one member.', { from: text, ...shown })

const queryCounts = {
  acks: z.int(),
  responses: z.int(),
  /** The members are counted as this node saw them when the query began. */
  of: z.int().describe('live members that it was for'),
  members: optional(z.array(memberOutcome).describe('with acknowledgements: all members that it was for, including those that are down')),
  stopped,
  failed,
}

export type QueryResult = Inferred<typeof queryResult>
export const queryResult = answer('QueryResult', 'A query that has ended.', {
  ...queryCounts,
  acknowledgedBy: z.array(text),
  answers: z.array(queryAnswer),
})

/** One line of the stream of a query. */
export type QueryEvent = Inferred<typeof queryEvent>
export const queryEvent = register(
  'QueryEvent',
  'A reply to a query: one line of the stream. `done` or `error` is the last.',
  z.discriminatedUnion('event', [
    z.object({ event: z.literal('ack'), from: text }),
    z.object({ event: z.literal('response'), from: text, ...shown }),
    z.object({ event: z.literal('done'), ...queryCounts }),
    z.object({ event: z.literal('error'), error: errorBody }),
  ]),
)

const stateEntry = answer('StateEntry', 'A key of the state of a node.', { key: text, ...shown })

export type NodeState = Inferred<typeof nodeState>
export const nodeState = answer('NodeState', 'The state that a node keeps for all to see.', {
  node: text,
  /** The entries are sorted by key. */
  entries: z.array(stateEntry),
})

export const stateOrder = request('StateOrder', "A value for a key of this node's state.", {
  ...given,
  ttlMs: optional(z.int().min(1).describe('milliseconds after which the key expires')),
})

const change = { node: text, key: text, generation: z.number(), version: z.number() }

/** One line of the stream of changes of state. */
export type StateEvent = Inferred<typeof stateEvent>
export const stateEvent = register(
  'StateEvent',
  "A change of a node's state: one line of the stream. `started` is the first: nothing after it is missed.",
  z.discriminatedUnion('event', [
    z.object({ event: z.literal('started'), at: time }),
    z.object({ event: z.literal('set'), ...change, ...shown }),
    z.object({ event: z.literal('removed'), ...change }),
  ]),
)

export type KeyOrder = Inferred<typeof keyOrder>
export const keyOrder = request('KeyOrder', 'A change of the keys of gossip, on all members.', {
  operation: z.enum(['install', 'use', 'remove']),
  key: z.base64().max(64).describe('16, 24 or 32 bytes, in base64'),
})

register('KeyReport', 'The answers of the members.', keyReport)

export const rttEstimate = answer('RttEstimate', 'The round-trip time between two members, estimated from where they are among all.', {
  from: text,
  to: text,
  rttMs: milliseconds,
})

export const doctorOrder = request('DoctorOrder', 'The target of an examination. Without one, this node and all members are examined.', {
  target: optional(text.min(1).max(512).describe('the name of a member, or HOST:PORT')),
})

export const inventoryList = answer('Inventory', 'All machines that are expected, however long they have been off.', {
  machines: z.array(register('InventoryMachine', 'A machine that is expected in the cluster.', inventoryMachine)),
})
