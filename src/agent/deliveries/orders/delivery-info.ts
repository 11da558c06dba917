/**
 * Deliveries and gets as the HTTP API and the CLI describe them. This is plain data without credentials, so it is safe to show.
 * Only the API loads the schemas. All other code imports the types.
 */
import { z } from 'zod'
import type { Inferred } from '../../schemas/inferred.ts'
import { byteCount as bytes, errorBody, milliseconds, priority } from '../../cluster/calls/call-fields.ts'
import { deliveryMember, memberState, receipt, windowAt } from './receipt-fields.ts'
import { yielding, yieldingMembers } from './yielding-fields.ts'
import { sourceRights } from '../contents/source-rights.ts'

export type { DeliveryMember, Receipt } from './receipt-fields.ts'

const optional = z.optional
const text = z.string()
const time = z.number().describe('milliseconds since 1970')
const notice = text.describe('a sentence for a person: why it is waiting, or that it has no copy')
const getNotice = text.describe('a sentence for a person: what it waits for, while it makes no progress')

/** How far a rolling delivery has come. */
export type RolloutInfo = Inferred<typeof rolloutInfo>
export const rolloutInfo = z.object({
  batches: z.array(text).readonly().describe('their sizes; the last one repeats'),
  maxFailed: text,
  begun: z.int().describe('batches that were begun'),
  pausedBy: optional(z.enum(['failures', 'operator'])),
  skipsAbsent: optional(z.boolean().describe('members that are off do not count as failed')),
})

/** One order to bring a content to the members of a selector. */
export type DeliveryInfo = Inferred<typeof deliveryInfo>
export const deliveryInfo = z.object({
  id: text,
  /**
   * `partial`: ended, and at least one member has it and one doesn't; `failed`: ended, and none has it. `paused`: a rolling delivery
   * begins no further batch. `standing`: all members have a receipt, and it goes on for those that come later.
   */
  state: z
    .enum(['running', 'paused', 'standing', 'done', 'partial', 'failed', 'cancelled'])
    .describe('`paused` only with batches; `standing` only for a standing order whose first members all have receipts'),
  origin: optional(text.describe('the node that it was ordered at')),
  orderedBy: optional(text.describe('the name of the token that ordered it; left out if the operator of that node did')),
  driver: optional(text.describe('the node that coordinates it, if that is another one')),
  notice: optional(notice),
  yielding: optional(yieldingMembers),
  isDryRun: optional(z.boolean().describe("nothing is written; sizes are those of the source's fingerprints")),
  isImage: optional(z.boolean().describe('an image pull; `source` is the image with its digest, and `dest` is empty')),
  images: optional(z.array(text).readonly().describe('the full names of the images that it sends; `dest` is empty')),
  isRelease: optional(z.boolean()),
  hook: optional(text.describe('the command that each member runs')),
  window: optional(text.describe('the hours of their local time in which members switch')),
  upgradesTo: optional(text.describe('for an upgrade of the agents: the new version')),
  undoes: optional(text.describe('the delivery that this one takes back')),
  returnsTo: optional(text.describe('for an undo: the release that the members return to')),
  rollout: optional(rolloutInfo),
  isStanding: optional(z.boolean()),
  validUntil: optional(time.describe('for a standing order whose signature nobody renews: later members accept it until then')),
  lapse: optional(text.describe('for a standing order: why later members do not get it')),
  /** As it was ordered: a path, a URL or a content id. */
  source: text,
  name: text,
  contentId: optional(text),
  totalBytes: optional(bytes),
  selector: text,
  dest: text,
  sentBytes: bytes.describe('bytes that this node sent for it'),
  createdAt: time,
  endedAt: optional(time),
  timeoutMs: milliseconds.describe('0 is no limit'),
  rateBytesPerSec: optional(
    z.number().describe('the most that any machine sends for it, bytes per second; left out where there is no limit'),
  ),
  priority: optional(priority.describe("left out where each machine's option applies")),
  requiresAll: optional(z.boolean().describe('it was ordered with `requireAll`')),
  leftOut: optional(text.describe('the node that the order was given to, if the selector matches it and the order leaves it out')),
  owed: optional(z.array(text).readonly().describe('for a standing order: machines that are off, and get it when they return')),
  skipped: optional(z.array(text).readonly().describe('machines that were left out because they were off, as `allow` permits')),
  warnings: optional(
    z.array(text).readonly().describe('parts of the source that were left out, or that its last known content was taken, with the reasons'),
  ),
  error: optional(errorBody),
  members: z.array(deliveryMember),
})

/** A standing order that later members refuse, because its signer no longer counts. */
export type LapsedOrder = Required<Pick<DeliveryInfo, 'id' | 'name' | 'selector' | 'dest' | 'lapse'>>

/** A content that goes to or from other nodes at the moment. */
export type TransferInfo = Inferred<typeof transferInfo>
export const transferInfo = z.object({
  kind: z
    .enum(['send', 'receive', 'get', 'relay'])
    .describe(
      '`send`: for a delivery ordered here; `receive`: for one ordered elsewhere; `get`: somebody here wants it; `relay`: others get it from here',
    ),
  id: optional(text).describe('of the delivery'),
  from: optional(text).describe('the node that ordered it, if that was another one'),
  name: text,
  contentId: text,
  haveBytes: bytes.describe('bytes of it on this node'),
  totalBytes: optional(bytes),
  sentBytesPerSec: bytes.describe('over the last seconds'),
  receivedBytesPerSec: bytes.describe('over the last seconds'),
  priority: optional(priority),
  yielding: optional(yielding.describe('set while this node holds it back')),
  leftMs: optional(z.number().min(0)).describe('until this node has it, or until the slowest one that gets it from here does'),
})

/** An event of a delivery: one line of the stream. `done` or `error` is the last. */
export type DeliveryEvent = Inferred<typeof deliveryEvent>
export const deliveryEvent = z.discriminatedUnion('event', [
  z.object({ event: z.literal('started'), delivery: deliveryInfo }),
  z.object({
    event: z.literal('progress'),
    id: text,
    totalBytes: optional(bytes),
    sentBytes: bytes,
    rollout: optional(rolloutInfo),
    notice: optional(notice),
    yielding: optional(yieldingMembers),
    members: z.array(z.object({ name: text, state: memberState, haveBytes: bytes, windowAt })).describe('those that changed'),
    output: optional(z.object({ member: text, lines: z.array(text) }).describe("with `hookOutput`: the next lines of a member's hook")),
  }),
  z.object({ event: z.literal('receipt'), id: text, receipt }),
  z.object({ event: z.literal('done'), delivery: deliveryInfo }),
  z.object({ event: z.literal('error'), error: errorBody, delivery: deliveryInfo }),
])

/** The result of a get. */
export type GetResult = Inferred<typeof getResult>
export const getResult = z.object({
  contentId: text,
  name: text,
  mediaType: text,
  totalBytes: bytes,
  receivedBytes: bytes,
  wireBytes: receipt.shape.wireBytes,
  reusedBytes: bytes,
  from: z.enum(['store', 'source', 'cluster']).describe('it was here; this node read the source; other nodes gave it'),
  warnings: optional(
    z
      .array(text)
      .readonly()
      .describe('parts of the source that were left out, or that this is the last known content of a source that could not be fetched'),
  ),
  rights: optional(sourceRights.describe('for a content id whose source was not open to all users')),
  path: optional(text),
  method: optional(text.describe('reflink, move or copy')),
  durationMs: milliseconds,
})

/** One order to bring a content to this node. */
export type GetInfo = Inferred<typeof getInfo>
export const getInfo = z.object({
  id: text,
  state: z.enum(['running', 'done', 'failed', 'cancelled']),
  source: text,
  output: optional(text),
  digest: optional(text),
  priority: optional(priority.describe("left out where the agent's option applies")),
  createdAt: time,
  endedAt: optional(time),
  haveBytes: bytes,
  totalBytes: optional(bytes),
  notice: optional(getNotice),
  yielding: optional(yieldingMembers),
  result: optional(getResult),
  error: optional(errorBody),
})

/** An event of a get: one line of the stream. `done` or `error` is the last. */
export type GetEvent = Inferred<typeof getEvent>
export const getEvent = z.discriminatedUnion('event', [
  z.object({ event: z.literal('started'), get: getInfo }),
  z.object({
    event: z.literal('progress'),
    id: text,
    arrivingId: optional(
      text.describe(
        'the id by which the content can be read while it arrives; it changes if the get moves to another reading of the source',
      ),
    ),
    haveBytes: bytes,
    totalBytes: optional(bytes),
    receivedBytes: bytes,
    reusedBytes: bytes,
    peers: z.int(),
    yielding: optional(yieldingMembers),
    notice: optional(getNotice),
  }),
  z.object({ event: z.literal('done'), get: getInfo, result: getResult }),
  z.object({ event: z.literal('error'), error: errorBody, get: getInfo }),
])
