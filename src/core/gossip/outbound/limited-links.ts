/** The rules of a limited member's standing link: its tags, and the messages that it gets and sends (docs/specs/22-outbound.md §7). */
import { isWireError } from '../../wire/wire-error.ts'
import { decodeSerfMessage } from '../codec/serf-codec.ts'
import { POLYCAST_TAG } from '../polycast-tag.ts'
import { isKeyQuery } from '../serf/internal-queries.ts'
import { matches } from '../serf/queries.ts'
import type { SerfMember } from '../serf/serf-types.ts'
import { EXTENSION, type LinkRights } from './outbound-types.ts'

/** Whether a member announces exactly the tags that it was given. */
export function hasGivenTags({ tags }: SerfMember, rights: LinkRights): boolean {
  const given = Object.entries(rights.tags)
  return tags.size - Number(tags.has(POLYCAST_TAG)) === given.length && given.every(([key, value]) => tags.get(key) === value)
}

/**
 * Returns a test of whether a limited member gets a payload of the trees. Other members get every query and filter it themselves. A limited
 * one gets only the queries that select it, and none about keys.
 */
export function hearingOf(payload: Uint8Array): (member: SerfMember, rights: LinkRights) => boolean {
  if (payload[0] === EXTENSION) return (_member, rights) => rights.hears(payload.subarray(1))
  const message = decodeSerfMessage(payload)
  if (isWireError(message) || message.type !== 'query') return () => !isWireError(message)
  return ({ name, tags }) => !isKeyQuery(message) && message.filters.every((filter) => matches(filter, name, tags))
}

/** A limited member sends no event and no query, and only the notices of its own topics. */
export function maySpread(payload: Uint8Array, rights: LinkRights): boolean {
  return payload[0] === EXTENSION && rights.mayNotify(payload.subarray(1))
}
