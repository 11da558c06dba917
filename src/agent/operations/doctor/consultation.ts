/**
 * The question and the reply of the doctor's query about deliveries (docs/specs/04-gossip.md §7.4). Both are JSON, short enough for a Serf
 * query. They come from other nodes, so unreadable ones are ignored.
 */
import { utf8Encode } from '../../../core/lib/bytes.ts'
import { lazySchema, type Accepted } from '../../schemas/lazy-schema.ts'

/** A Serf response has room for 1024 bytes with all its fields. A reply and the reason in it are cut to these limits. */
const MAX_REPLY_BYTES = 640
const MAX_REASON = 200
const MAX_PATH = 60
const MAX_ERRNO = 20
/** A third of a reply may be names of outpaced receivers. */
const MAX_OUTPACED_BYTES = 200

/** The payload of the query. */
export type Question = Accepted<typeof question>
const question = lazySchema((z) =>
  z.object({
    /** Asks the member to connect to the asker's port for deliveries. */
    port: z.optional(z.boolean()),
    /** Asks how fast the member's links carried its last transfers: all (`true`), or only if one leads to the named member. */
    links: z.optional(z.union([z.literal(true), z.string().max(255)])),
    /** Asks whether the member hears what `source` is sending to a group. */
    hear: z.optional(z.object({ group: z.string().max(45), source: z.string().max(45), port: z.int().min(1).max(65_535) })),
  }),
)

/** The rate of a link's last transfer, and how long ago that was. */
export type ToldRate = NonNullable<Reply['links']>[number]

export type FullDisk = NonNullable<Reply['disk']>

/** The payload of a response. */
export type Reply = Accepted<typeof reply>
const reply = lazySchema((z) => {
  const amount = z.number().min(0).max(Number.MAX_SAFE_INTEGER)
  return z.object({
    port: z.optional(
      z.object({ result: z.enum(['answered', 'refused', 'unreachable', 'silent', 'closed']), reason: z.string().max(MAX_REASON) }),
    ),
    links: z.optional(
      z.array(z.object({ member: z.string().min(1).max(255), bytesPerSec: amount, bytes: amount, agoMs: amount })).max(MAX_REPLY_BYTES),
    ),
    /** The receivers that could not keep up with the member's last multicast. */
    outpaced: z.optional(z.array(z.string().min(1).max(255)).max(MAX_OUTPACED_BYTES)),
    /** The time since the end of the member's last transfer that yielded. */
    yieldedAgoMs: z.optional(amount),
    /** The reason why the member's thread for transfers cannot start. It comes in the place of `port`. */
    down: z.optional(z.string().max(MAX_REASON)),
    /** A directory of the member whose disk is full. */
    disk: z.optional(z.object({ path: z.string().max(MAX_PATH), freeBytes: amount, lacksInodes: z.optional(z.boolean()) })),
    /** The errno of a write to the member's data directory, if its disk is read-only or fails. */
    diskFault: z.optional(z.string().max(MAX_ERRNO)),
    /** The time since the member's store last found damage. */
    damagedAgoMs: z.optional(amount),
    heard: z.optional(z.boolean()),
  })
})

export function encodeQuestion(asked: Question): Uint8Array {
  return utf8Encode(JSON.stringify(asked))
}

/** Returns undefined for an unreadable question. */
export function decodeQuestion(payload: Uint8Array): Question | undefined {
  return question.acceptJson(payload)
}

/** Encodes a reply. Names and links that do not fit are dropped from the end. */
export function encodeReply({ port, links = [], outpaced = [], down, disk, ...short }: Reply): Uint8Array {
  const told: { -readonly [Key in keyof Reply]: Reply[Key] } & { links: ToldRate[] } = { ...short, links: [] }
  const names = outpaced.filter((_, at) => utf8Encode(JSON.stringify(outpaced.slice(0, at + 1))).length <= MAX_OUTPACED_BYTES)
  if (names.length > 0) told.outpaced = names
  if (port !== undefined) told.port = { result: port.result, reason: port.reason.slice(0, MAX_REASON) }
  if (down !== undefined) told.down = down.slice(0, MAX_REASON)
  if (disk !== undefined) told.disk = { ...disk, path: disk.path.slice(0, MAX_PATH) }
  let bytes = utf8Encode(JSON.stringify(told)).length
  for (const link of links) {
    bytes += utf8Encode(JSON.stringify(link)).length + 1
    if (bytes > MAX_REPLY_BYTES) break
    told.links.push(link)
  }
  return utf8Encode(JSON.stringify(told))
}

/** Returns an empty reply for a member that does not understand the question. */
export function decodeReply(payload: Uint8Array): Reply {
  return reply.acceptJson(payload) ?? {}
}
