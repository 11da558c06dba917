/**
 * Keeps an order from agents that would ignore one of its flags (docs/specs/03-deliveries.md §2).
 *
 * An offer or a copy names the protocol number that its flags need, in the field `needs`. Its id moves into that field. So an agent
 * that does not know the field finds no id and refuses the order, also if its sender has not yet heard that it was downgraded.
 */
import { z } from 'zod'
import { isUnnumbered } from '../../cluster/calls/compat/unnumbered-orders.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import { PROTOCOL, protocolFor, type Feature } from '../../cluster/membership/protocol.ts'
import { STICKY } from '../../../outputs/disk/permissions.ts'
import { CHECK_FIELDS, type FileAttributes, type Placing } from '../../../outputs/placing.ts'
import type { Steps } from './rolling/steps.ts'

interface Flagged {
  readonly placing?: Placing
  readonly steps?: Steps
  readonly attributes?: FileAttributes
}

/** The fields that an order has in its `placing` and its `steps`, without those that an older agent may ignore. */
export function flagsOf({ placing, steps }: Flagged) {
  const flags = Object.keys({ ...placing, ...steps }).filter((flag) => !CHECK_FIELDS.some((field) => field === flag))
  return flags as Exclude<keyof Placing | keyof Steps, 'isUnprivileged' | (typeof CHECK_FIELDS)[number]>[]
}

/** The flags of an order that need a protocol number. This does not compile if a new flag has no row in protocol.ts. */
export function featuresOf(order: Flagged): Feature[] {
  const flags: Feature[] = flagsOf(order).flatMap((flag) => (isUnnumbered(flag) ? [] : [flag]))
  if (((order.attributes?.mode ?? 0) & STICKY) !== 0) flags.push('sticky-directories')
  return order.placing?.replace === true && order.placing.spare !== undefined ? [...flags, 'replace-spares'] : flags
}

/**
 * Whether this node is outbound, and keeps an order from the standbys that know no outbound members, since they would take it for lost.
 * A rollout to such older agents is the exception. They cannot ask this node for their turn, so an older seed has to take it over.
 */
export function shunsOlderStandbys(calls: Calls, { rollout, members }: { readonly rollout?: unknown; readonly members: object }): boolean {
  const isOlder = (name: string): boolean => calls.isLive(name) && !calls.supports(name, 'outbound-members')
  if (calls.self.outbound === undefined) return false
  return rollout === undefined || !calls.seeds().some(({ name }) => isOlder(name)) || !Object.keys(members).some(isOlder)
}

/** An offer or a copy as it travels. It keeps its type, because `readingNeeds` gives the id back. */
export function withNeeds<Message extends Flagged & { readonly id: string }>(message: Message, further: readonly Feature[] = []): Message {
  const protocol = protocolFor([...featuresOf(message), ...further])
  if (protocol === 0) return message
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
