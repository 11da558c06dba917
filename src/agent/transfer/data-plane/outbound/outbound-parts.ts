/** The parts of a data node that the code for outbound members shares. */
import type { LinkCalls } from '../links/link-calls.ts'
import type { LinkSeal } from '../links/link-seal.ts'
import type { Links } from '../links/links.ts'
import type { MemberPlaces } from '../links/member-places.ts'
import type { Caller } from '../plane-types.ts'
import type { StandingLinks } from './standing-links.ts'

export interface OutboundParts {
  readonly name: string
  readonly isOutbound: boolean
  /** Whether this node's certificate makes it a seed. */
  readonly isSeed: () => boolean
  readonly places: MemberPlaces
  readonly links: Links
  readonly seal: LinkSeal
  readonly standing: StandingLinks
  readonly calls: LinkCalls
  /** Answers a call that has come through a seed. */
  readonly serve: (method: string, params: unknown, from: Caller) => Promise<unknown>
}
