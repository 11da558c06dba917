/** The calls and the keys of the node state that subscriptions need (docs/specs/16-chains.md §7). */
import { z } from 'zod'
import type { Ending } from '../../../core/live/losses.ts'
import { topicProblem } from '../../../core/live/topic-names.ts'
import { bytes as whole } from '../../cluster/calls/call-fields.ts'
import { nodeCall, type NodeCall } from '../../cluster/calls/node-call.ts'
import { epoch } from '../chains/chain-messages.ts'

/** A publisher's word that an epoch of a topic is over. */
export interface Removal extends Omit<Ending, 'earlier'> {
  readonly topic: string
}

/** The publisher's removals from a time on, ordered by `at`. */
export interface RemovalPage {
  readonly removals: readonly Removal[]
  /** The `since` of the next page. */
  readonly next?: number
  /** The publisher no longer remembers some removals whose `at` is up to this. */
  readonly droppedAt?: number
}

/** The publisher still has the epoch, has removed it in order, or knows nothing of it. */
export type Fate = 'kept' | Removal | 'unknown'

const optional = z.exactOptional

const removal = z.object({
  topic: z.string().refine((topic) => topicProblem(topic) === undefined),
  epoch,
  at: whole,
  lastSeq: optional(whole),
  isExpired: optional(z.boolean()),
})

/** A removal in the node state. The numbers of one run of an agent are consecutive, and begin at 0 if it has no others to tell. */
export const toldRemoval: z.ZodType<Removal & { number: number }> = removal.extend({ number: whole })

export const TOPIC_REMOVALS: NodeCall<{ since: number }, RemovalPage> = nodeCall(
  'topic.removals',
  z.object({ since: whole }),
  z.object({ removals: z.array(removal), next: optional(whole), droppedAt: optional(whole) }),
)

export const TOPIC_FATE: NodeCall<{ epoch: string }, { fate: Fate }> = nodeCall(
  'topic.fate',
  z.object({ epoch }),
  z.object({ fate: z.union([z.enum(['kept', 'unknown']), removal]) }),
)

export const TOPIC_BOOKMARK = nodeCall(
  'topic.bookmark',
  z.object({ bookmark: z.string().max(64) }),
  z.object({ text: z.string(), isExact: z.boolean() }),
)
