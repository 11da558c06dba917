/**
 * Keeps an order from agents that would ignore one of its flags (docs/specs/03-deliveries.md §2).
 *
 * An offer or a copy names the protocol number that its flags need, in the field `needs`, which then also holds its id. So the member
 * itself refuses the order, also if its sender has not yet heard that it was downgraded.
 */
import { z } from 'zod'
import { defined } from '../../../core/lib/json/optional-fields.ts'
import { OLDEST_PROTOCOL, PROTOCOL, protocolFor, type Feature } from '../../cluster/membership/protocol.ts'
import { STICKY } from '../../../outputs/disk/permissions.ts'
import { CHECK_FIELDS, type FileAttributes, type Placing } from '../../../outputs/placing.ts'
import type { Steps } from './rolling/steps.ts'

interface Flagged {
  readonly placing?: Placing
  readonly steps?: Steps
  readonly attributes?: FileAttributes
}

/** The fields of `placing` and `steps` that every agent of the cluster knows, or may ignore. */
const COMMON_FLAGS = [
  ...(['replace', 'mode', 'owner', 'group', 'times', 'delete', 'spare', 'maxDelete', 'dryRun', 'isUnprivileged', ...CHECK_FIELDS] as const),
  ...(['isRelease', 'keep', 'hook', 'isBatched', 'undoes', 'before', 'shared', 'isForced', 'once', 'check', 'showsOutput'] as const),
  ...(['images', 'load', 'window', 'program'] as const),
]

/** The flags of an order that need a protocol number. This does not compile if a new flag has no row in protocol.ts. */
export function featuresOf(order: Flagged): Feature[] {
  const own = Object.keys(defined({ ...order.placing, ...order.steps })).filter((flag) => !COMMON_FLAGS.some((common) => common === flag))
  const flags: Feature[] = own as Exclude<keyof Placing | keyof Steps, (typeof COMMON_FLAGS)[number]>[]
  if (((order.attributes?.mode ?? 0) & STICKY) !== 0) flags.push('sticky-directories')
  return order.placing?.replace === true && order.placing.spare !== undefined ? [...flags, 'replace-spares'] : flags
}

/** An offer or a copy as it travels. It keeps its type, because `readingNeeds` gives the id back. */
export function withNeeds<Message extends Flagged & { readonly id: string }>(message: Message): Message {
  const protocol = protocolFor(featuresOf(message))
  if (protocol === OLDEST_PROTOCOL) return message
  const { id, ...rest } = message
  return { ...rest, needs: { protocol, id } } as unknown as Message
}

/** Makes a schema read the messages of `withNeeds`. It refuses one that needs a higher number than this agent has. */
export function readingNeeds<Schema extends z.ZodType>(schema: Schema) {
  return z.preprocess((message, context) => {
    const { needs } = Object(message) as { needs?: { protocol?: unknown; id?: unknown } | null }
    if (needs === undefined) return message
    const isMet = typeof needs?.protocol === 'number' && needs.protocol <= PROTOCOL
    if (!isMet) context.addIssue({ code: 'custom', path: ['needs'], message: 'this agent is too old for a flag of the order' })
    return { ...(message as object), id: needs?.id }
  }, schema)
}
