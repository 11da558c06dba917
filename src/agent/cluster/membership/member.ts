/**
 * The record that every node keeps of every member, and the rules for tags.
 *
 * `core/gossip` decides how records travel and which of two wins.
 */

import { POLYCAST_TAG } from '../../../core/gossip/polycast-tag.ts'
import { outboundAddress } from '../../../core/lib/outbound-address.ts'
import { formatAddress } from '../../../system/network/addresses.ts'
import type { ErrorBody } from '../../../system/errors.ts'
import { siteOf, zoneOf } from '../../../core/lib/site.ts'

/**
 * A `suspect` member is silent, but may still refute the suspicion. A `dead` member was suspect for too long. A member that has `left` was
 * stopped or retired.
 */
export type MemberStatus = 'alive' | 'suspect' | 'dead' | 'left'

/** A node as the membership sees it. */
export interface Member {
  readonly name: string
  /** IP address that it listens on for gossip and swarm. */
  readonly address: string
  readonly gossipPort: number
  readonly swarmPort: number
  readonly status: MemberStatus
  /** The member has left only until its next start, and is still expected. */
  readonly isStopped?: true
  readonly tags: Readonly<Record<string, string>>
  /** Grows whenever the node refutes a claim about itself. The higher one wins. */
  readonly incarnation: number
  /** See `isSeedBy`. */
  readonly isSeed: boolean
  /** Its protocol number (`protocol.ts`). */
  readonly protocol: number
  /** Set if the member only connects outwards. Its `address` is then valid only within its own site. */
  readonly outbound?: { readonly seed: string; readonly site: string; readonly seenAddress: string; readonly isLimited?: true }
  /** Set for a dead member that cannot come back, such as a host whose ssh has failed. */
  readonly loss?: ErrorBody
  /** Set for a dead member that will soon either join or get a `loss`, such as a host whose ssh is still connecting. */
  readonly isAwaited?: true
  /** The member takes no deliveries, like the operator's machine of a command over ssh. */
  readonly isSenderOnly?: true
}

/** The address by which the data plane finds a member. */
export function swarmAddressOf({ name, address, swarmPort, outbound }: Member): string {
  return outbound === undefined ? formatAddress(address, swarmPort) : outboundAddress(name)
}

/**
 * Whether a member may keep copies or read a source for all others. An outbound member may not, because it has a slow line and is often
 * off.
 */
export function canServeAll({ outbound }: Member): boolean {
  return outbound === undefined
}

/** Two members are at the same site if this gives the same for both. */
export function siteOfMember(member: Member): string {
  return siteOf(swarmAddressOf(member), zoneOf(member.name, member.tags['zone'] ?? '', member.outbound))
}

/** Whether a member only receives. Other members ask it for nothing that they would have to believe. */
export function isLimited(member: Member | undefined): boolean {
  return member?.outbound?.isLimited === true
}

/** Whether these tags announce a seed: by role=seed, or by seed=yes beside another role. Agents of all versions read seeds this way. */
export function isSeedBy(tags: Readonly<Record<string, string>>): boolean {
  return tags['role'] === 'seed' || tags['seed'] === 'yes'
}

/** The tags that a node announces. A seed gets one of the two marks of `isSeedBy`, and any other node loses both. */
export function withSeedMark(tags: Readonly<Record<string, string>>, isSeed: boolean): Readonly<Record<string, string>> {
  if (!isSeed) return Object.fromEntries(Object.entries(tags).filter(([key, value]) => !isSeedBy({ [key]: value })))
  return isSeedBy(tags) ? tags : { ...tags, ...(tags['role'] === undefined ? { role: 'seed' } : { seed: 'yes' }) }
}

/** A change of a node's tags. A tag that is both removed and set ends up set. */
export interface TagsChange {
  readonly set?: Readonly<Record<string, string>>
  readonly remove?: readonly string[]
}

/** All tags after a change. */
export function changedTags(tags: Readonly<Record<string, string>>, { set = {}, remove = [] }: TagsChange): Record<string, string> {
  const kept = Object.entries(tags).filter(([key]) => !remove.includes(key))
  return { ...Object.fromEntries(kept), ...set }
}

/**
 * A member with only those of its tags that its certificate does not contradict. A tag of the certificate alone does not count either,
 * because a limited member may show an old certificate after a seed has changed its tags.
 */
export function withProvenTags(member: Member, fixed: Readonly<Record<string, string>> = {}): Member {
  const proven = Object.entries(member.tags).filter(([key, value]) => !Object.hasOwn(fixed, key) || fixed[key] === value)
  return { ...member, tags: Object.fromEntries(proven) }
}

/** The most bytes of all tags of a node together. It is memberlist's limit. */
export const MAX_TAGS_BYTES = 512

const TAG_KEY = /^[A-Za-z0-9_.-]{1,64}$/
const TAG_VALUE = /^[^\s,=!\p{Cc}]{1,256}$/u

/** Why a set of tags is refused, or undefined when it is fine. */
export function tagsProblem(tags: Readonly<Record<string, string>>): string | undefined {
  // Counted as Serf encodes them: a map of short strings, each with at most two bytes of header. Polycast's own tag counts too.
  let bytes = 4 + POLYCAST_TAG.length + '65535'.length + 4
  for (const [key, value] of Object.entries(tags)) {
    if (!TAG_KEY.test(key)) return `"${key}" is not a valid tag key: use 1 to 64 letters, digits, dots, hyphens and underscores`
    if (key === POLYCAST_TAG) return `${POLYCAST_TAG} is reserved: it tells Polycast agents from Serf agents`
    if (key === 'name') return 'name is reserved: selectors use it for the name of the node'
    if (!TAG_VALUE.test(value))
      return `"${value}" is not a valid tag value: use 1 to 256 characters without spaces, commas, equals signs and exclamation marks`
    bytes += Buffer.byteLength(key) + Buffer.byteLength(value) + 4
  }
  return bytes > MAX_TAGS_BYTES ? `all tags together take ${bytes} bytes, and ${MAX_TAGS_BYTES} is the most` : undefined
}
