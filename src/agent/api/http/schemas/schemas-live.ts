/** The shapes of topics and streams, as zod schemas; see schemas.ts for how they are held to their types. */
import { z } from 'zod'
import type { ChainInfo } from '../../../live/chains/overview.ts'
import { parseDuration } from '../../../operations/config/units.ts'
import { fail } from '../../../base/errors.ts'
import type { SentStream, StreamList } from '../../../live/streams/streams.ts'
import type { Cleared, MessageLine, Notice, Published, TopicList } from '../../../live/topics/topic-api.ts'
import { errorBody } from './schemas.ts'
import { answer, named, request } from '../../../base/named-objects.ts'

const text = z.string()
const whole = z.int().min(0)
const optional = z.exactOptional
const source = {
  topic: text,
  publisher: text.describe('the node'),
  epoch: text.describe('another one once the publisher has lost messages'),
}

const MAX_DURATION_MS = 100 * 365 * 86_400_000
/** A time that is at most this far in the future counts as now, because the client's clock may be ahead. */
const MAX_AHEAD_MS = 60_000

/** Milliseconds from a part of a query, such as `30s`. Errors: bad-request. */
export function durationOf(name: string, given: string): number {
  const ms = parseDuration(given)
  if (typeof ms === 'string') throw fail('bad-request', { reason: `${name}: ${ms}` })
  return Math.min(MAX_DURATION_MS, Math.ceil(ms))
}

/**
 * How long ago a part of a query is, ms. It is a duration, or a time as in RFC 3339. A time in the future is refused, unless the request
 * only resumes an earlier one. Errors: bad-request.
 */
export function agoOf(name: string, given: string, isResumed = false): number {
  const at = /^\d{4}-\d\d-\d\d/.test(given) ? Date.parse(given) : Number.NaN
  if (at > Date.now() + MAX_AHEAD_MS && !isResumed)
    throw fail('bad-request', { reason: `${name} is in the future; the agent's time is ${new Date().toISOString()}` })
  return Number.isNaN(at) ? durationOf(name, given) : Math.max(0, Date.now() - at)
}

const chainInfo: z.ZodType<ChainInfo> = answer(
  'ChainInfo',
  "One publisher's topic, or a stream. Figures are left out where their node did not answer, or more than 256 nodes are involved.",
  {
    name: text,
    publisher: text,
    epoch: text,
    state: z.enum(['quiet', 'busy', 'live', 'silent', 'standby', 'ended', 'down']),
    lastSeq: optional(whole),
    bytesPerSec: optional(whole),
    listeners: z.array(
      z.object({
        node: text,
        readers: optional(whole.describe('subscribers or players there')),
        delayMs: optional(whole.describe('from the publisher to that node, of the last batch')),
        skipped: optional(whole.describe('messages that subscribers have missed, or times that players have skipped')),
        trouble: optional(text.describe('why that node cannot ask the publisher, which is up')),
      }),
    ),
  },
)

export const published: z.ZodType<Published> = answer('Published', 'Messages that were written.', {
  ...source,
  firstSeq: whole,
  count: whole,
  report: optional(
    z.object({
      reached: whole,
      of: whole.describe('the other nodes that listen'),
      missing: z.array(text),
      copies: optional(
        z
          .object({
            stored: whole,
            of: whole.describe('the copies that are due: two, or one for each other node that is up if those are fewer'),
            failures: z
              .array(z.object({ node: text, reason: text }))
              .describe('the nodes that have not stored one; others may have taken their place'),
          })
          .describe('the copies of the retained values on other nodes'),
      ),
    }),
  ),
})

export const cleared: z.ZodType<Cleared> = answer('Cleared', 'The publishers whose retained values were cleared.', {
  topic: text,
  publishers: z.array(
    z.object({ publisher: text, isPending: z.boolean().describe('it could not be reached, and gets the clear when it is back') }),
  ),
})

export const topicLine = named<MessageLine | Notice>()(
  'TopicLine',
  'One line of a subscription. The first is `ready`; an `error` is the last.',
  z.discriminatedUnion('type', [
    z.object({
      type: z.literal('ready'),
      position: text,
      worker: optional(text.describe('with `as`: show it when you acknowledge, and when you connect again')),
      mayRepeat: optional(z.literal(true).describe('the bookmark of the given position is lost, so messages may come again')),
    }),
    z.object({ type: z.literal('position'), position: text.describe('stands for all lines so far') }),
    z.object({
      type: z.literal('message'),
      ...source,
      seq: whole,
      at: whole.describe("by the publisher's clock, milliseconds since 1970"),
      key: optional(text),
      payload: optional(text.describe('where it is UTF-8')),
      payloadBase64: optional(text.describe('where it is not')),
    }),
    z.object({
      type: z.literal('missed'),
      ...source,
      from: whole,
      to: optional(whole),
      reason: z.enum(['slow', 'expired', 'gone', 'reset']),
    }),
    z.object({ type: z.literal('waiting'), ...source, error: errorBody }),
    z.object({ type: z.literal('error'), error: errorBody }),
  ]),
)

export const topicList: z.ZodType<TopicList> = answer(
  'TopicList',
  'The topics of the cluster, the nodes that listen, and the named subscriptions of this node.',
  {
    topics: z.array(chainInfo),
    listeners: z.array(z.object({ node: text, patterns: z.array(text) })),
    subscriptions: z.array(z.object({ name: text, position: text, isConnected: z.boolean() })),
  },
)

export const acknowledgement: z.ZodType<{ after: string; worker?: string }> = request(
  'Acknowledgement',
  'How far a named subscription has read.',
  {
    after: text.describe('EPOCH:SEQ of the last message; several with commas between them'),
    worker: optional(text.describe('from `ready`; refused once another subscriber has taken the name')),
  },
)

export const streamList: z.ZodType<StreamList> = answer('StreamList', 'The streams of the cluster.', { streams: z.array(chainInfo) })

export const sentStream: z.ZodType<SentStream> = answer('SentStream', 'A stream whose source has ended.', {
  name: text,
  bytes: whole,
  durationMs: whole,
})
