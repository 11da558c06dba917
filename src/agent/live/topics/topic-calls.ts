/** The calls and the keys of the node state that subscriptions need (docs/specs/16-chains.md §7). */
import { z } from 'zod'
import { topicProblem } from '../../../core/live/topic-names.ts'
import { bytes as whole } from '../../cluster/calls/call-fields.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'
import { epoch } from '../chains/chain-messages.ts'
import type { Inferred } from '../../schemas/inferred.ts'

/** The publisher still has the epoch, has removed it in order, or knows nothing of it. */
export type Fate = 'kept' | Removal | 'unknown'

const optional = z.optional

/** A publisher's word that an epoch of a topic is over. Its other fields are those of an `Ending`. */
export type Removal = Inferred<typeof removal>
const removal = z.object({
  topic: z.string().refine((topic) => topicProblem(topic) === undefined),
  epoch,
  at: whole,
  lastSeq: optional(whole),
  isExpired: optional(z.boolean()),
})

/** A removal in the node state. The numbers of one run of an agent are consecutive, and begin at 0 if it has no others to tell. */
export const toldRemoval = removal.extend({ number: whole })

/** The publisher's removals from a time on, ordered by `at`. */
export type RemovalPage = Inferred<typeof removalPage>
const removalPage = z.object({
  removals: z.array(removal),
  /** The `since` of the next page. */
  next: optional(whole),
  /** The publisher no longer remembers some removals whose `at` is up to this. */
  droppedAt: optional(whole),
})

export const TOPIC_REMOVALS = nodeCall('topic.removals', z.object({ since: whole }), removalPage)

export const TOPIC_FATE = nodeCall('topic.fate', z.object({ epoch }), z.object({ fate: z.union([z.enum(['kept', 'unknown']), removal]) }))

export const TOPIC_BOOKMARK = nodeCall(
  'topic.bookmark',
  z.object({ bookmark: z.string().max(64) }),
  z.object({ text: z.string(), isExact: z.boolean() }),
)
