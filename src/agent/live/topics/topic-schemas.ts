/** The shapes of topics in the HTTP API. All other code imports only the types. */
import { z } from 'zod'
import { optional, text } from '../../schemas/api-fields.ts'
import { answer, register, request } from '../../schemas/named-objects.ts'
import type { Inferred } from '../../schemas/inferred.ts'
import { errorBody } from '../../cluster/calls/call-fields.ts'
import type { Cleared, Missed, Published, Source, Waiting } from './topic-api.ts'
import { chainInfo } from '../chains/chain-info.ts'

const whole = z.int().min(0)

const copies = z.object({
  stored: whole,
  of: whole.describe('the copies that are due: two, or one for each other node that is up if those are fewer'),
  failures: z
    .array(z.object({ node: text, reason: text }))
    .describe('the nodes that have not stored one; others may have taken their place'),
})

const report = z.object({
  reached: whole,
  of: whole.describe('the other nodes that listen'),
  missing: z.array(text),
  copies: optional(copies.describe('the copies of the retained values on other nodes')),
})

const source = {
  topic: text,
  publisher: text.describe('the node'),
  epoch: text.describe('another one once the publisher has lost messages'),
}

export const published: z.ZodType<Published> = answer('Published', 'Messages that were written.', {
  ...source,
  firstSeq: whole,
  count: whole,
  report: optional(report),
})

export const cleared: z.ZodType<Cleared> = answer('Cleared', 'The publishers whose retained values were cleared.', {
  topic: text,
  publishers: z.array(
    z.object({ publisher: text, isPending: z.boolean().describe('it could not be reached, and gets the clear when it is back') }),
  ),
})

type Line<Type> = Extract<Inferred<typeof topicLine>, { type: Type }>
export const topicLine = register(
  'TopicLine',
  'One line of a subscription. The first is `ready`; an `error` is the last.',
  z.discriminatedUnion('type', [
    z.object({
      type: z.literal('ready'),
      position: text,
      worker: optional(text.describe('with `as`: show it when you acknowledge, and when you connect again')),
      mayRepeat: optional(z.literal(true).describe('the bookmark of the given position is lost, so messages may come again')),
    }),
    // It comes only where many chains have moved or ended.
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
    }) satisfies z.ZodType<Missed>,
    z.object({ type: z.literal('waiting'), ...source, error: errorBody }) satisfies z.ZodType<Waiting>,
    z.object({ type: z.literal('error'), error: errorBody }),
  ]),
)

/** The first line of a subscription. Every later message is either delivered or reported as missed. */
export type Ready = Line<'ready'>
export type MessageLine = Line<'message'>
/** A line of a subscription that is no message. */
export type Notice = Line<'ready' | 'position' | 'error'> | Missed | Waiting

/** The lifetime of messages that expire. The clocks of publisher and client may differ, so it has an age and not a deadline. */
interface Expiry {
  ttlMs: number
  /** Their age when the frame was sent. */
  ageMs: number
  /** When the frame was sent, by a steady clock of the agent that has no fixed origin. */
  sentAt: number
}

/** The head of a frame in the binary form. Records follow a head of the type `records`. */
export type FrameHead =
  | Notice
  | { type: 'alive' }
  | (Source & { type: 'records'; firstSeq: number; count: number; at: number; expiry?: Expiry })

export type TopicList = Inferred<typeof topicList>
export const topicList = answer(
  'TopicList',
  'The topics of the cluster, the nodes that listen, and the named subscriptions of this node.',
  {
    topics: z.array(chainInfo),
    listeners: z.array(z.object({ node: text, patterns: z.array(text) })),
    subscriptions: z.array(z.object({ name: text, position: text, isConnected: z.boolean() })),
  },
)

export const acknowledgement = request('Acknowledgement', 'How far a named subscription has read.', {
  after: text.describe('EPOCH:SEQ of the last message; several with commas between them'),
  worker: optional(text.describe('from `ready`; refused once another subscriber has taken the name')),
})
