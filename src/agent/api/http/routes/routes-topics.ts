/** Routes of topics: publishing, subscribing, and the positions of named subscriptions. */
import { z } from 'zod'
import { RECORDS_TYPE, WORKER_RECORDS_TYPE } from '../../../../core/live/message-records.ts'
import { fail } from '../../../../system/errors.ts'
import type { Writer } from '../../../live/topics/writers.ts'
import type { ApiCaller } from '../../../security/access/api-access.ts'
import { holderOf, mayDo } from '../../../security/access/token-limits.ts'
import { requireLive } from '../live-rights.ts'
import { requireOpen } from '../play-listener.ts'
import { json, lines, routesOf, DONE, ok } from '../route.ts'
import type { RouteRequest } from '../route.ts'
import { done } from '../schemas/schemas.ts'
import { readRecords } from '../topic-body.ts'
import { openOutlet } from '../topic-outlet.ts'
import { agoOf, durationOf } from '../query-times.ts'
import type { TopicList } from '../../../live/topics/topic-schemas.ts'
import { acknowledgement, cleared, published, topicLine, topicList } from '../../../live/topics/topic-schemas.ts'

const optional = z.optional
const digits = z.string().regex(/^\d{1,15}$/, 'it takes a whole number')
const yes = z.enum(['true', 'false'])
const TOPIC = { topic: 'levels with / between them' }
const NAME = { name: 'as it was given by `as`' }

const publishQuery = z.strictObject({
  key: optional(z.string().describe('the last value of each key is kept')),
  lines: optional(yes.describe('each line of the body that is not empty is a message')),
  ttl: optional(z.string().describe('do not hand them out once they are older, such as 30s')),
  report: optional(yes.describe('wait for the nodes that listen and for the copies of retained values, and say which are missing')),
})

const subscribeQuery = z.strictObject({
  also: optional(z.string().describe('another topic or pattern; may be repeated')),
  last: optional(digits.describe('begin with this many of the last messages of each topic, over all its publishers')),
  'last-per-key': optional(yes.describe('begin with the last value of each key, the newest over all publishers')),
  from: optional(digits.describe('begin at this sequence number; 0 is the oldest that is kept')),
  since: optional(z.string().describe('begin this long ago, such as 10m, or at a time as in RFC 3339')),
  after: optional(
    z.string().describe('resume from a position: that of `ready`, then EPOCH:SEQ of the last messages, with commas between them'),
  ),
  slow: optional(
    z.enum(['wait', 'newest', 'keys']).describe('for a subscriber that is a second behind; by default it reads on at its own pace'),
  ),
  as: optional(
    z
      .string()
      .regex(/^\w[\w.@:-]{0,127}$/, 'it takes up to 128 letters, digits and ._@:-')
      .describe('the node remembers the position under this name'),
  ),
  worker: optional(
    z
      .string()
      .regex(/^[0-9a-f]{16}$/, 'it takes the `worker` of `ready`')
      .describe('resume `as` only if nobody has taken the name since'),
  ),
  'publisher-timeout': optional(z.string().describe('how long to wait for a publisher that is down; 1h with `as`, else 30s')),
})

const route = routesOf('topics')

/** The rows for `/v1/topics` and `/v1/subscriptions`. */
export const TOPIC_ROUTES = [
  route({
    method: 'GET',
    path: '/v1/topics',
    operationId: 'listTopics',
    role: 'read',
    isOpenToLive: true,
    summary: 'The topics of the cluster, with their publishers and listeners',
    query: z.strictObject({ pattern: optional(z.string().describe('only the topics that match it')) }),
    responses: { 200: json('By name.', topicList) },
    errors: ['topic-invalid'],
    handle: async ({ parts, query, caller }) => ok(shownTo(caller, await (await parts.live()).topics.list(query.pattern ?? '**'))),
  }),
  route({
    method: 'POST',
    path: '/v1/topics/{topic}',
    hasSlashes: true,
    operationId: 'publish',
    role: 'admin',
    isOpenToLive: true,
    summary: 'Publish messages',
    description:
      'The body is one message of up to 16 MiB. As application/x-ndjson it is many: each line is an object with `payload` or `payloadBase64`, and perhaps `key`. All are written or none. The answer waits for no subscriber.',
    pathParams: TOPIC,
    query: publishQuery,
    headers: {
      'polycast-writer': 'ID:N, a random id of the client and the number of its request. A repeated request is written only once',
    },
    bodyTypes: ['application/octet-stream', 'application/x-ndjson', RECORDS_TYPE],
    responses: { 200: json('They are written.', published) },
    errors: ['topic-invalid', 'message-too-long', 'too-many-topics', 'no-space', 'quota-exceeded'],
    handle: async ({ parts, path, query, raw, caller }) => {
      requireLive({ parts, caller }, 'publish', path.topic)
      const options = { ttlMs: query.ttl === undefined ? 0 : durationOf('ttl', query.ttl), wantsReport: query.report === 'true' }
      const writer = writerOf(raw.headers['polycast-writer'])
      const records = await readRecords(raw, { key: query.key ?? '', lines: query.lines === 'true' })
      return ok(await (await parts.live()).topics.publish(path.topic, records, { ...options, writer }))
    },
  }),
  route({
    method: 'GET',
    path: '/v1/topics/{topic}',
    hasSlashes: true,
    operationId: 'subscribe',
    role: 'read',
    isOpenToLive: true,
    isForPlayers: true,
    summary: 'Subscribe to topics',
    description:
      'The messages of each publisher on a topic come in order, each once. A range that does not come is named. With `Accept: text/event-stream` the same objects come as server-sent events, and with an upgrade to WebSocket one in each frame.',
    pathParams: { topic: 'a topic, or a pattern: * is one level, ** at the end any number of levels' },
    query: subscribeQuery,
    headers: { 'last-event-id': 'the same as `after`, as EventSource sends it' },
    responses: { 200: lines('Until the client goes.', topicLine) },
    errors: ['topic-invalid', 'not-open', 'no-space', 'subscription-taken', 'subscription-not-found'],
    handle: subscribe,
  }),
  route({
    method: 'DELETE',
    path: '/v1/topics/{topic}',
    hasSlashes: true,
    operationId: 'removeTopic',
    role: 'admin',
    summary: 'Remove all that this node has published on a topic',
    pathParams: TOPIC,
    responses: { 200: json('It is gone.', done) },
    errors: ['topic-not-found'],
    handle: async ({ parts, path }) => (await parts.live()).topics.remove(path.topic).then(() => DONE),
  }),
  route({
    method: 'DELETE',
    path: '/v1/retained/{topic}',
    hasSlashes: true,
    operationId: 'clearTopic',
    role: 'admin',
    beyondLimits: 'clear retained values',
    summary: 'Clear the retained values of a topic, whichever nodes have published them',
    description: 'Subscribers with `last` or `last-per-key` no longer begin with them. The history stays.',
    pathParams: TOPIC,
    query: z.strictObject({ key: optional(z.string().describe('only the value of this key')) }),
    responses: { 200: json('They are cleared.', cleared) },
    errors: ['topic-invalid', 'topic-unknown', 'too-many-clears', 'no-space'],
    handle: async ({ parts, path, query }) => ok(await (await parts.live()).topics.clear(path.topic, query.key)),
  }),
  route({
    method: 'PUT',
    path: '/v1/subscriptions/{name}',
    operationId: 'acknowledge',
    role: 'admin',
    isOpenToLive: true,
    summary: 'Note how far a named subscription has read',
    pathParams: NAME,
    body: acknowledgement,
    responses: { 200: json('Its next connection resumes from there.', done) },
    errors: ['subscription-not-found', 'subscription-taken', 'no-space'],
    handle: async ({ parts, path, body, caller }) =>
      (await parts.live()).topics.acknowledge(prefixOf(caller) + path.name, body.after, body.worker).then(() => DONE),
  }),
  route({
    method: 'DELETE',
    path: '/v1/subscriptions/{name}',
    operationId: 'forgetSubscription',
    role: 'admin',
    isOpenToLive: true,
    summary: 'Forget a named subscription',
    pathParams: NAME,
    responses: { 200: json('It is gone.', done) },
    errors: ['subscription-not-found'],
    handle: async ({ parts, path, caller }) => (await parts.live()).topics.forget(prefixOf(caller) + path.name).then(() => DONE),
  }),
]

async function subscribe({
  parts,
  path,
  query,
  raw,
  response,
  caller,
  play,
}: RouteRequest<z.output<typeof subscribeQuery>, undefined, 'topic'>): Promise<undefined> {
  const { last, from, since, after, slow = 'wait', as } = query
  const patterns = [path.topic, ...new URL(raw.url!, 'http://localhost').searchParams.getAll('also')]
  for (const pattern of patterns) {
    requireOpen(play, 'topics', pattern)
    requireLive({ parts, caller }, 'subscribe', pattern)
  }
  const isLastPerKey = query['last-per-key'] === 'true'
  if ([last, from, since].filter((one) => one !== undefined).length + Number(isLastPerKey) > 1)
    throw fail('bad-request', { reason: 'give one of last, last-per-key, from and since' })
  if (as !== undefined && play !== undefined)
    throw fail('bad-request', { reason: 'this address remembers no subscriptions; resume with after' })
  if (as !== undefined && caller.role !== 'admin' && caller.role !== 'live')
    throw fail('role-too-small', { name: caller.signer?.identity.name ?? '', role: caller.role, needed: 'admin' })
  const lastId = String(raw.headers['last-event-id'] ?? '')
  const sinceAt = Date.now() - (since === undefined ? 0 : agoOf('since', since, after !== undefined || lastId !== ''))
  const { topics } = await parts.live()
  const subscription = await topics.subscribe({
    patterns,
    slow,
    isLastPerKey,
    as: raw.method === 'HEAD' || as === undefined ? undefined : prefixOf(caller) + as,
    last: last === undefined ? undefined : Number(last),
    from: from === undefined ? undefined : Number(from),
    since: sinceAt,
    // An id with a bookmark is a whole position. The older entries of `after` would replace those of the bookmark.
    after: lastId.includes(',b') ? lastId : [after, lastId].filter(Boolean).join(','),
    worker: query.worker,
    isReturning: lastId !== '',
    isStrict: raw.headers.accept?.includes(WORKER_RECORDS_TYPE) === true,
    patienceMs: query['publisher-timeout'] === undefined ? undefined : durationOf('publisher-timeout', query['publisher-timeout']),
  })
  const outlet = await openOutlet(raw, response)
  if (outlet === undefined) subscription.end()
  else subscription.start(outlet)
  return undefined
}

/** Errors: bad-request. */
function writerOf(header: string | string[] | undefined): Writer | undefined {
  if (header === undefined) return undefined
  const [, id, request] = /^([\w-]{1,64}):(\d{1,15})$/.exec(String(header)) ?? []
  if (id === undefined) throw fail('bad-request', { reason: 'its header polycast-writer is not ID:N' })
  return { id, request: Number(request) }
}

/** A token with the role live has named subscriptions of its own, so that it cannot move or end those of others. */
function prefixOf({ signer }: ApiCaller): string {
  return signer?.identity.role === 'live' ? `${signer.identity.name}@${holderOf(signer.identity).slice(0, 8)}:` : ''
}

/** The part of the list that concerns the caller's topics and subscriptions. */
function shownTo(caller: ApiCaller, list: TopicList): TopicList {
  if (caller.role !== 'live') return list
  const [identity, prefix] = [caller.signer?.identity, prefixOf(caller)]
  const isOwn = (topic: string): boolean => mayDo(identity, 'publish', topic) || mayDo(identity, 'subscribe', topic)
  return {
    topics: list.topics.filter(({ name }) => isOwn(name)),
    listeners: list.listeners
      .map(({ node, patterns }) => ({ node, patterns: patterns.filter(isOwn) }))
      .filter(({ patterns }) => patterns.length > 0),
    subscriptions: list.subscriptions
      .filter(({ name }) => name.startsWith(prefix))
      .map((one) => ({ ...one, name: one.name.slice(prefix.length) })),
  }
}
