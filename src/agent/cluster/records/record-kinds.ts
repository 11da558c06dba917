/** The table of the kinds of records: the room of each kind, and its access rights in a secured cluster. */

const MIB = 1024 * 1024

export interface Kind {
  /**
   * Above this size the oldest unpinned subjects are dropped. Above twice the size new subjects are refused, above three times all growth.
   */
  readonly maxBytes: number
  /** The subjects without a pin that are kept, however small they are. */
  readonly maxUnpinned?: number
  /**
   * Its subjects lose their pins in the end. So a pinned copy below the floor may come from a node that has missed the end, and a replica
   * that lacks the subject does not take it.
   */
  readonly hasPinsThatEnd?: true
  /**
   * Seeds may do everything. `read`: other members may read what `Narrowing` leaves them. `own`: a member may read and write the subjects
   * that name it as their owner.
   */
  readonly forMembers: 'nothing' | 'read' | 'own'
}

export type KindName = 'delivery' | 'destination' | 'inventory' | 'machine' | 'name' | 'source' | 'token' | 'use'

const KINDS: Readonly<Record<KindName, Kind>> = {
  /** An order with its receipts, by the id of the delivery. */
  delivery: { maxBytes: 64 * MIB, maxUnpinned: 500, hasPinsThatEnd: true, forMembers: 'own' },
  /** The history of the releases at one destination. */
  destination: { maxBytes: 64 * MIB, forMembers: 'read' },
  /** When a machine was last heard, and the releases that it runs. */
  inventory: { maxBytes: 64 * MIB, forMembers: 'read' },
  /** The content that a moved name stands for. */
  name: { maxBytes: 16 * MIB, forMembers: 'read' },
  /** The content that a URL stood for, with the source's version of it. */
  source: { maxBytes: 64 * MIB, forMembers: 'nothing' },
  /** A token of a secured cluster with its uses, by the hash of its secret. */
  token: { maxBytes: 64 * MIB, forMembers: 'nothing' },
  /** The last use of an access token, by its serial number. */
  use: { maxBytes: 4 * MIB, forMembers: 'nothing' },
  /** The machines that were given a name. */
  machine: { maxBytes: 64 * MIB, forMembers: 'nothing' },
}

/** Kinds of a later version are kept and passed on, too. */
const UNKNOWN: Kind = { maxBytes: 16 * MIB, forMembers: 'nothing' }

/** The key of the record whose value is the name of a subject's owner. */
export const OWNER_KEY = 'owner'

/** The key of the record that says that a subject's owner was a seed. Other members cannot add it. */
export const SEED_KEY = 'seed'

/** The name of a subject's kind; empty for one that this version does not know. */
export function kindNameOf(subject: string): string {
  const name = subject.slice(0, Math.max(0, subject.indexOf('/')))
  return Object.hasOwn(KINDS, name) ? name : ''
}

/** The record that names the owner comes first: a replica takes no page of a member's subject before it knows that. */
export function ownerFirst<T extends { readonly key: string }>(records: Iterable<T>): T[] {
  return [...records].toSorted((a, b) => Number(b.key === OWNER_KEY) - Number(a.key === OWNER_KEY))
}

export function kindNamed(name: string): Kind {
  return Object.hasOwn(KINDS, name) ? KINDS[name as KindName] : UNKNOWN
}
