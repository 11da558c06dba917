/**
 * The membership as the rest of the agent sees it: the members, their states, and a callback for every change.
 *
 * `agent/cluster/gossip` implements it.
 */

import type { PolycastError } from '../../../system/errors.ts'
import type { Member } from './member.ts'

export type { Member } from './member.ts'

/** The view that one node has of the cluster. */
export interface MemberView {
  /** This node itself, as the others are told. */
  readonly self: Member
  /** Every member known, this node included, dead and left ones until they are forgotten; sorted by name. */
  members(): Member[]
  /** Whether `members` has this name. The last change of a member is reported after it is forgotten. */
  isListed?(name: string): boolean
  /** If a dead member failed some time before this node reported it, returns how long ago. Otherwise it counts as having just failed. */
  goneForMs?(name: string): number
  /** The version of Polycast that a member runs, if it has announced one and this node has received the announcement. */
  agentVersion?(name: string): string | undefined
  /** Calls back with the new record of each member that changes in any way. The returned function unsubscribes. */
  onChange(listener: (member: Member) => void): () => void
}

/** A node's view of the cluster, together with the means to join and leave it. */
export interface Membership extends MemberView {
  /** Calls back when a live agent elsewhere claims this node's name (`name-conflict`). The returned function unsubscribes. */
  onConflict(listener: (error: PolycastError) => void): () => void
  /**
   * Joins the agents at these gossip addresses (`host` or `host:port`), and retries those that do not answer until `leave` or `close`.
   * Resolves with the number that answered, once the whole list of members is learned from them. This node's own address does not count.
   * Rejects with `join-failed` if no other agent answered, or with `name-conflict` if this node's name belongs to a live agent.
   * With `isKept`, later starts join the DNS names among them too.
   */
  join(addresses: readonly string[], options?: { readonly isKept?: boolean }): Promise<number>
  /** Tells the members that this node leaves, waits for that to be sent, and closes. */
  leave(): Promise<void>
  /** Listens. Rejects with `address-in-use` or `address-unusable`. */
  start(): Promise<{ gossipPort: number }>
  /** Stops at once, without announcing it. The other members detect the failure by themselves. */
  close(): Promise<void>
}
