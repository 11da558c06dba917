/** Converts the members of gossip's state machine to the forms that the rest of the agent uses. */
import { POLYCAST_TAG } from '../../../core/gossip/polycast-tag.ts'
import type { SerfMember } from '../../../core/gossip/serf/serf-types.ts'
import { isSeedBy } from '../membership/member.ts'
import type { Member } from '../membership/member.ts'
import { splitVersions } from './protocol-versions.ts'
import { ipText } from '../../../system/network/ip-bytes.ts'
import type { GossipMember } from './gossip-schemas.ts'

/** A member of the machine, with the time of its last change in ms since 1970. */
export function memberOf(member: SerfMember, changedAt: number): GossipMember {
  const { name, address, port, tags, status, isSuspect, incarnation, versions = [], lastRttMs, outbound } = member
  const isPolycast = tags.has(POLYCAST_TAG)
  return {
    name,
    address: ipText(address),
    port,
    tags: Object.fromEntries(tags),
    status,
    isSuspect,
    isStopped: status === 'left' && member.isStopped ? true : undefined,
    incarnation,
    ...(isPolycast ? splitVersions(versions) : { versions: [...versions], protocol: 0 }),
    isPolycast,
    changedAt: Math.round(changedAt),
    lastRttMs,
    outbound: outbound && {
      seed: outbound.seed,
      site: outbound.site,
      seenAddress: outbound.seenAddress,
      isLimited: outbound.isLimited,
    },
  }
}

/** The most distinct sets of tags, and of versions, that are cached. */
const MAX_VALUES = 512

/**
 * Deduplicates the members that the main thread keeps. Each message from the worker is a deep copy, but most members have the same tags and
 * versions, so these are stored once.
 */
export class MemberCopies {
  readonly #tags: Map<string, GossipMember['tags']> = new Map()
  readonly #versions: Map<string, GossipMember['versions']> = new Map()

  keep(member: GossipMember): GossipMember {
    const tags = once(this.#tags, JSON.stringify(member.tags), member.tags)
    const versions = once(this.#versions, member.versions.join(), member.versions)
    return { ...member, tags, versions }
  }
}

function once<T>(values: Map<string, T>, key: string, value: T): T {
  const known = values.get(key)
  if (known !== undefined) return known
  if (values.size >= MAX_VALUES) values.clear()
  values.set(key, value)
  return value
}

/** A member as selectors, deliveries and `polycast members` see it: without the tag that Polycast sets itself. */
export function asMember({
  name,
  address,
  port,
  tags,
  status,
  isSuspect,
  isStopped,
  incarnation,
  protocol,
  outbound,
}: GossipMember): Member {
  const own = ownTags(tags)
  return {
    name,
    address,
    gossipPort: port,
    swarmPort: portOf(tags[POLYCAST_TAG]),
    status: status === 'failed' ? 'dead' : status === 'left' ? 'left' : isSuspect ? 'suspect' : 'alive',
    isStopped,
    tags: own,
    incarnation,
    // An outbound member chooses its own tags, and can never be a seed.
    isSeed: outbound === undefined && isSeedBy(own),
    protocol,
    outbound,
  }
}

/** Caches the tags without Polycast's own, by the full tags, which many members share. */
const OWN_TAGS: WeakMap<GossipMember['tags'], Member['tags']> = new WeakMap()

function ownTags(tags: GossipMember['tags']): Member['tags'] {
  let own = OWN_TAGS.get(tags)
  if (own === undefined) {
    const { [POLYCAST_TAG]: _swarmPort, ...others } = tags
    own = others
    OWN_TAGS.set(tags, own)
  }
  return own
}

/** Returns 0 for a member without a valid swarm port, such as a Serf agent. */
function portOf(text: string | undefined): number {
  const port = Number(text)
  return Number.isInteger(port) && port > 0 && port < 65_536 ? port : 0
}
