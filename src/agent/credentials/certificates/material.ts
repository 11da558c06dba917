/** A node's certificates and key as plain values that threads can exchange, and the identity that a certificate states. */
import type { LiveLimits, MemberLimits } from '../rights/member-limits.ts'

export interface TrustMaterial {
  /** PEM, the newest first. */
  readonly authorities: readonly string[]
  /** PEM: this node's certificate followed by the bridges to earlier authorities, and its private key. */
  readonly certificate: string
  readonly key: string
  /** The serial numbers of revoked certificates, in lower-case hex. */
  readonly revoked: readonly string[]
  /** By name, ms since 1970: certificates issued up to that time are revoked. */
  readonly revokedNames?: ReadonlyMap<string, number>
  /** By name, ms since 1970: members' certificates issued up to that time belong to an earlier holder of the name. */
  readonly replacedNames?: ReadonlyMap<string, number>
  /** The cluster lives for one command. Each member has its only authority from the start, so no handshake has to show it. */
  readonly isTemporary?: boolean
}

/**
 * The roles. Their holders may, in this order: be a member, also issue certificates, order everything, order some deliveries, read, and use
 * some topics and streams.
 */
export const ROLES = ['node', 'seed', 'admin', 'deliver', 'read', 'live'] as const

export type Role = (typeof ROLES)[number]

/** The owner of a certificate. */
export interface Identity extends TokenLimits {
  readonly name: string
  readonly role: Role
  readonly serial: string
  /** For a member: the tags that its join token has set. The member cannot change them. */
  readonly tags?: Readonly<Record<string, string>>
  /** Set for a limited member. It has no other tags than those above. */
  readonly memberLimits?: MemberLimits
}

/** The limits of an access token. Its certificate holds them. Those of topics and streams are for the role `live`. */
export interface TokenLimits extends LiveLimits {
  /** For the role `deliver`: the allowed receivers (a selector) and destination directories. Undefined allows all. */
  readonly to?: string
  readonly destinations?: readonly string[]
  /** For a token with one of these two: the users and groups that it may give files to, and the catalog's names that it may deliver. */
  readonly owners?: readonly string[]
  readonly contents?: readonly string[]
}

/** The roles that have limits, with their fields. `limited` stands for a limited member, whose role is `node`. */
export const LIMITS_OF_ROLE = {
  deliver: ['to', 'destinations', 'owners', 'contents'],
  live: ['publish', 'subscribe', 'sendStreams', 'playStreams'],
  limited: ['services', 'publish', 'subscribe', 'sendStreams', 'playStreams'],
} as const
