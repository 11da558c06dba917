/**
 * The rights of a limited member: a machine that only receives (docs/specs/22-outbound.md §7). Its join token sets them, and its
 * certificate holds them.
 */
import { hash } from 'node:crypto'
import type { StandingInput } from '../../../core/gossip/outbound/outbound-types.ts'
import { CHAIN_DIGITS } from '../../../core/live/position.ts'
import { covers } from '../../../core/live/topic-names.ts'
import { fail, type PolycastError } from '../../../system/errors.ts'

/** The services of the seeds that a token can open to its machines. */
export const SERVICES = ['images', 'cache'] as const

export type Service = (typeof SERVICES)[number]

/** Patterns of topics and streams. Undefined allows none. */
export interface LiveLimits {
  readonly publish?: readonly string[]
  readonly subscribe?: readonly string[]
  readonly sendStreams?: readonly string[]
  readonly playStreams?: readonly string[]
}

export type LiveAction = keyof LiveLimits

export interface MemberLimits extends LiveLimits {
  readonly services?: readonly Service[]
}

/** A limited member as its seed knows it. */
export interface LimitedMember {
  readonly tags: Readonly<Record<string, string>>
  readonly limits: MemberLimits
  /** When its certificate was issued, ms since 1970. */
  readonly certifiedAt: number
}

/** An event of a standing link, in the form that threads exchange. */
export type StandingEvent = StandingInput<LimitedMember>

/** A topic or a stream. */
interface Chain {
  readonly kind: 'topic' | 'stream'
  readonly name: string
}

/** The words for each action in errors, and the flag of `token create` that allows it. */
export const LIVE_WORDS: Readonly<Record<LiveAction, { readonly doing: string; readonly flag: string }>> = {
  publish: { doing: 'publish on', flag: '--publish' },
  subscribe: { doing: 'subscribe to', flag: '--subscribe' },
  sendStreams: { doing: 'send the stream', flag: '--send-stream' },
  playStreams: { doing: 'play the stream', flag: '--play-stream' },
}

/** Whether limits allow an action on a topic, a pattern of topics, or a stream. */
export function allowsLive(limits: LiveLimits, action: LiveAction, name: string): boolean {
  const isMatch = action === 'publish' || action === 'subscribe' ? covers : isNamedBy
  return limits[action]?.some((pattern) => isMatch(pattern, name)) === true
}

export function mayRead(limits: LiveLimits, { kind, name }: Chain): boolean {
  return allowsLive(limits, kind === 'topic' ? 'subscribe' : 'playStreams', name)
}

/** Whether a member may announce a chain under this epoch. With another node's epoch it could add messages to that node's chain. */
export function mayWrite(limits: LiveLimits, member: string, { kind, name, epoch }: Chain & { readonly epoch: string }): boolean {
  return allowsLive(limits, kind === 'topic' ? 'publish' : 'sendStreams', name) && epoch.startsWith(chainId(member, `${kind}/${name}`))
}

/** The first digits of all epochs of a publisher's chain. `key` is `topic/NAME` or `stream/NAME`. */
export function chainId(publisher: string, key: string): string {
  return hash('sha256', `${publisher}\n${key}`).slice(0, CHAIN_DIGITS)
}

/** A `*` at the end of the pattern stands for any text. */
export function isNamedBy(pattern: string, name: string): boolean {
  return pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern
}

/** The error for something that the limited member `name` has tried. `flag` is that of a token which would allow it. */
export function beyondLimits(name: string, doing: string, flag?: string): PolycastError {
  return fail('member-limited', { name, doing, ...(flag !== undefined && { variant: 'token', flag }) })
}
