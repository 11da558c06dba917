/**
 * What a node asks others in the doctor's query about deliveries, and what they answer: JSON, as short as a query of Serf has to be. All of it
 * comes from other nodes: what cannot be read says nothing. docs/specs/04-gossip.md §7.4.
 */
import { utf8Encode } from '../../core/lib/bytes.ts'
import type { LinkRate, PortAnswer } from '../data-plane/data-plane.ts'
import { lazySchema, type LazySchema } from '../lazy-schema.ts'

/** What is asked. */
export interface Question {
  /** Connect to the port for deliveries of the node that asks. */
  readonly port?: boolean
  /** How fast did your links carry what you sent last: that to this member alone, or those that the asker would want to know of. */
  readonly links?: string | true
}

/** How fast a link carried something, and how long ago. */
export interface ToldRate extends Omit<LinkRate, 'at'> {
  readonly agoMs: number
}

/** What is answered. */
export interface Reply {
  readonly port?: PortAnswer
  readonly links?: readonly ToldRate[]
}

/** A response has room for 1024 bytes with all its fields; a reason is cut to this. */
const MAX_REPLY_BYTES = 640
const MAX_REASON = 200

const question: LazySchema<Question> = lazySchema((z) =>
  z.object({
    port: z.exactOptional(z.boolean()),
    links: z.exactOptional(z.union([z.literal(true), z.string().max(255)])),
  }),
)

const reply: LazySchema<Reply> = lazySchema((z) => {
  const amount = z.number().min(0).max(Number.MAX_SAFE_INTEGER)
  return z.object({
    port: z.exactOptional(
      z.object({ result: z.enum(['answered', 'refused', 'unreachable', 'silent', 'closed']), reason: z.string().max(MAX_REASON) }),
    ),
    links: z.exactOptional(
      z.array(z.object({ member: z.string().min(1).max(255), bytesPerSec: amount, bytes: amount, agoMs: amount })).max(MAX_REPLY_BYTES),
    ),
  })
})

export function encodeQuestion(asked: Question): Uint8Array {
  return utf8Encode(JSON.stringify(asked))
}

/** Undefined where it cannot be read. */
export function decodeQuestion(payload: Uint8Array): Question | undefined {
  return question.acceptJson(payload)
}

/** As many of the links as there is room for, the first ones first. */
export function encodeReply({ port, links = [] }: Reply): Uint8Array {
  const told: { port?: PortAnswer; links: ToldRate[] } = { links: [] }
  if (port !== undefined) told.port = { result: port.result, reason: port.reason.slice(0, MAX_REASON) }
  let bytes = utf8Encode(JSON.stringify(told)).length
  for (const link of links) {
    bytes += utf8Encode(JSON.stringify(link)).length + 1
    if (bytes > MAX_REPLY_BYTES) break
    told.links.push(link)
  }
  return utf8Encode(JSON.stringify(told))
}

/** Nothing for one who does not know the question. */
export function decodeReply(payload: Uint8Array): Reply {
  return reply.acceptJson(payload) ?? {}
}
