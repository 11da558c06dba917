/** What threads hand to each other of a secured cluster, as plain values, and what a certificate says of its owner. */

export interface TrustMaterial {
  /** PEM, the newest first. */
  readonly authorities: readonly string[]
  /** PEM of this node's certificate, and of those that lead from it to earlier authorities; and of its key. */
  readonly certificate: string
  readonly key: string
  /** Serial numbers, hex, lower case. */
  readonly revoked: readonly string[]
  /** By name, ms since 1970: certificates that were issued until then count no more. */
  readonly revokedNames?: ReadonlyMap<string, number>
}

/** What the holder of a certificate may do: be a member, also issue certificates, order everything, order some deliveries, look. */
export const ROLES = ['node', 'seed', 'admin', 'deliver', 'read'] as const

export type Role = (typeof ROLES)[number]

/** What a certificate says of its owner. */
export interface Identity {
  readonly name: string
  readonly role: Role
  readonly serial: string
  /** For role `deliver`: to whom and below which destinations; undefined for all. */
  readonly to?: string
  readonly destinations?: readonly string[]
}
