/** The shapes of gossip that the HTTP API shows too. Gossip's thread loads no zod, and imports only the types. */
import { z } from 'zod'
import { maybe, milliseconds, optional, text, time } from '../../schemas/api-fields.ts'
import type { Inferred } from '../../schemas/inferred.ts'

export const protocol = z.int().describe("Polycast's protocol number; 0 for an agent of Serf")

export const isStopped = optional(z.literal(true).describe('it has left only until its next start, and is still expected'))

export const outbound = optional(
  z
    .object({
      seed: text.describe('the seed through which it is reached, or was last; empty before its first link'),
      site: text.describe('the same for all members behind one router'),
      seenAddress: text.describe('the address that its link comes from'),
      isLimited: optional(z.literal(true).describe('it is a limited member, which only receives')),
    })
    .describe('it only connects outwards, and its address counts only at its own site'),
)

/** A member as Serf describes it, plus the fields that only gossip knows. Its tags include those that Polycast sets. */
export type GossipMember = Inferred<typeof gossipMember>
export const gossipMember = z.object({
  name: text,
  address: text,
  port: z.int(),
  tags: z.record(text, text),
  status: z.enum(['alive', 'leaving', 'left', 'failed']),
  isSuspect: z.boolean(),
  isStopped,
  incarnation: z.int(),
  versions: z.array(z.int()).describe("least, greatest and spoken version of memberlist's protocol, then of Serf's"),
  isPolycast: z.boolean(),
  protocol,
  changedAt: time,
  lastRttMs: maybe(milliseconds),
  outbound,
})

/** The outcome of a query or an event at one member. */
export type MemberOutcome = Inferred<typeof memberOutcome>
export const memberOutcome = z.object({
  name: text,
  outcome: z
    .enum([
      'answered',
      'done',
      'received',
      'no-handler',
      'running',
      'lost',
      'failed',
      'silent',
      'no-answer',
      'unable',
      'dead',
      'unknown',
      'stopped',
    ])
    .describe(
      'answered; done: its handlers ended well; received: it has it; no-handler: it has none for it; running: a handler had not ended in time; lost: the payload of the event did not come, or the answer to the question; failed; silent: it has it and cannot say more, as an agent of Serf; no-answer; unable: events for some members alone are not known there; dead; unknown: no member has that name; stopped: it is expected back',
    ),
  reason: optional(text.describe('how it failed')),
  exitCode: optional(z.int().describe('of the handler that failed')),
  complaint: optional(text.describe('the first line that it wrote to its standard error')),
})

/** The members' answers to a change or a listing of keys. */
export type KeyReport = Inferred<typeof keyReport>
export const keyReport = z.object({
  /** Members that were asked, that answered, and that answered with an error. */
  members: z.int(),
  responses: z.int(),
  errors: z.int(),
  absent: z.array(text).describe('members that are down and did not answer: they come back with the keys that they had'),
  messages: z.record(text, text).describe('the error message of each member that failed'),
  keys: z.record(text, z.int()).describe('by key, in base64: how many members have it'),
  primaryKeys: z.record(text, z.int()).describe('by key, in base64: on how many members it is the one that is sent with'),
})
