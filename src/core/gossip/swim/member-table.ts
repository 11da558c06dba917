/**
 * One member's table of all members, and the orders in which it picks them. Probing follows a shuffled round, so each member is probed once
 * per round and a failure is found in bounded time (SWIM §4.3). All other picks are random.
 *
 * The snapshot is not copied. One of its members gets its own entry only when it is first looked up. Until then it costs just the four
 * bytes of its place in the round. This lets the simulator hold ten thousand tables of ten thousand members.
 */
import type { Random } from '../../lib/random.ts'
import { memberHash, type MemberSnapshot } from './member-snapshot.ts'
import type { Alive, Endpoint, MemberRecord, MemberState, ProtocolVersions } from '../codec/memberlist-messages.ts'
import { hashUnits } from '../../lib/text-hash.ts'
import type { Verdict } from './verdict.ts'
import { firstAfter } from '../../lib/bisect.ts'

export interface Member {
  readonly node: string
  endpoint: Endpoint
  meta: Uint8Array
  versions: ProtocolVersions | undefined
  /** As in `Alive`; undefined if unknown. */
  instance: number | undefined
  /**
   * Orders the messages about the member. Only the member itself raises it. This field and the next two are changed by `MemberTable.set`.
   */
  readonly incarnation: number
  readonly state: MemberState
  /** When the state last changed, ms. */
  readonly changedAt: number
  /** Why it is in this state; undefined when it is alive. */
  verdict: Verdict | undefined
  /** The last round trip to it, ms. */
  lastRttMs: number | undefined
}

const NOBODY: readonly MemberRecord[] = []

export class MemberTable {
  readonly self: Member
  readonly #random: Random
  readonly #snapshot: MemberSnapshot | undefined
  readonly #known: readonly MemberRecord[]
  /** The `changedAt` of the snapshot's members. */
  readonly #knownSince: number
  /** The members that have their own entry. */
  readonly #byNode: Map<string, Member> = new Map()
  /** Members of the snapshot that were removed from the table. They can join again like any other. */
  readonly #forgotten: Set<string> = new Set()
  /** The members that are not in the snapshot. */
  #added: Member[]
  /** The order of this round of probing. A number indexes the snapshot, or `#added` if it lies beyond the snapshot's end. */
  #order: Uint32Array
  #size: number
  #probeIndex = 0
  /** The cached successor on the ring of names; undefined if it must be looked up again, null if there is none. */
  #next: Member | null | undefined = undefined
  readonly #counts: Record<MemberState, number>
  #hash: number
  /** When the hash last changed; −Infinity if it never has. */
  hashChangedAt: number = -Infinity

  /** The snapshot's members get the same `changedAt` as `self`. */
  constructor(self: Member, random: Random, snapshot?: MemberSnapshot) {
    this.self = self
    this.#random = random
    this.#snapshot = snapshot
    this.#known = snapshot?.records ?? NOBODY
    this.#knownSince = self.changedAt
    this.#byNode.set(self.node, self)
    const index = snapshot?.indexOf(self.node)
    const isKnown = index !== undefined
    this.#hash = (snapshot?.hash ?? 0) ^ (isKnown ? memberHash(this.#known[index]!) : 0) ^ memberHash(self)
    this.#counts = { alive: 0, suspect: 0, dead: 0, left: 0, ...snapshot?.counts }
    if (isKnown) this.#counts[this.#known[index]!.state]--
    this.#counts[self.state]++
    this.#added = isKnown ? [] : [self]
    this.#size = this.#known.length + this.#added.length
    this.#order = new Uint32Array(this.#size)
    for (let i = 0; i < this.#size; i++) this.#order[i] = i
    if (snapshot !== undefined) this.#shuffle()
  }

  /** The number of known members, including this one and those that died recently. */
  get size(): number {
    return this.#size
  }

  get(node: string): Member | undefined {
    const member = this.#byNode.get(node)
    if (member !== undefined || this.#snapshot === undefined || this.#forgotten.has(node)) return member
    const index = this.#snapshot.indexOf(node)
    return index === undefined ? undefined : this.#open(this.#known[index]!)
  }

  /** Whether the record is the snapshot's own object and the member is unchanged since. Then the record holds no news. */
  isUntouched(record: MemberRecord, index: number): boolean {
    if (this.#known[index] !== record && this.#known[this.#snapshot?.indexOf(record.node) ?? -1] !== record) return false
    return !this.#byNode.has(record.node) && !this.#forgotten.has(record.node)
  }

  /** All members as records for other nodes. Those of the snapshot come first, in its order. */
  records(): MemberRecord[] {
    const records: MemberRecord[] = []
    for (const record of this.#known) {
      const member = this.#byNode.get(record.node)
      if (member !== undefined) records.push(recordOf(member))
      else if (!this.#forgotten.has(record.node)) records.push(record)
    }
    for (const member of this.#added) if (this.#snapshot?.indexOf(member.node) === undefined) records.push(recordOf(member))
    return records
  }

  /** How many are in each state. */
  counts(): Record<MemberState, number> {
    return { ...this.#counts }
  }

  /** Adds a member at a random place in the round. At the end, the newest members would always be probed last. */
  add(member: Member): void {
    this.#byNode.set(member.node, member)
    this.#added.push(member)
    this.#counts[member.state]++
    if (!isGone(member)) this.#offerAsNext(member)
    this.#hash ^= memberHash(member)
    if (this.#size === this.#order.length) {
      const longer = new Uint32Array(2 * this.#size + 8)
      longer.set(this.#order)
      this.#order = longer
    }
    const place = this.#random.below(this.#size + 1)
    this.#order[this.#size] = this.#order[place]!
    this.#order[place] = this.#known.length + this.#added.length - 1
    this.#size++
  }

  /**
   * The next member to probe, or undefined if there is none. At the end of a round, members that have been gone for longer than
   * `forgetAfterMs` are removed and passed to `forget`, and the rest are shuffled.
   */
  nextToProbe(now: number, forgetAfterMs: number, forget: (member: Member) => void): Member | undefined {
    for (let looked = 0; looked < 2 * this.#size; looked++) {
      if (this.#probeIndex >= this.#size) this.#startRound(now, forgetAfterMs, forget)
      const member = this.#at(this.#probeIndex++)
      if (member !== this.self && !isGone(member)) return member
    }
    return undefined
  }

  /**
   * A hash of the names and incarnations of all members that are not gone. Tables that agree on these have the same hash; others hardly
   * ever do.
   */
  get hash(): number {
    return this.#hash >>> 0
  }

  /** Sets a member's incarnation and state. */
  set(member: Member, incarnation: number, state: MemberState, now: number): void {
    const changed: { -readonly [Key in 'incarnation' | 'state' | 'changedAt']: Member[Key] } = member
    const before = memberHash(member)
    if (isGone(member) && !isGone({ state })) this.#offerAsNext(member)
    this.#counts[member.state]--
    this.#counts[state]++
    if (member.state !== state) changed.changedAt = now
    changed.incarnation = incarnation
    changed.state = state
    const difference = before ^ memberHash(member)
    if (difference === 0) return
    this.#hash ^= difference
    this.hashChangedAt = now
  }

  /**
   * The member that this one watches: its successor on the ring of hashed names, among those that are not gone. If all nodes know the same
   * members, each is watched by exactly one.
   */
  nextOnRing(): Member | undefined {
    if (this.#next === undefined || (this.#next !== null && isGone(this.#next))) this.#next = this.#findNext() ?? null
    return this.#next ?? undefined
  }

  /** A member is new or back. It replaces the cached successor if it is nearer, so that a join needs no search. */
  #offerAsNext(member: Member): void {
    if (this.#next === undefined || member === this.self) return
    const own = hashUnits(this.self.node)
    const distance = ({ node }: Member): number => ringDistance(own, hashUnits(node))
    if (this.#next === null || distance(member) < distance(this.#next)) this.#next = member
  }

  #findNext(): Member | undefined {
    const own = hashUnits(this.self.node)
    let best: Member | undefined
    let leastDistance = Infinity
    for (const member of this.#added) {
      if (member === this.self || isGone(member)) continue
      const distance = ringDistance(own, hashUnits(member.node))
      if (distance >= leastDistance) continue
      best = member
      leastDistance = distance
    }
    if (this.#snapshot === undefined) return best
    const { indices, hashes } = this.#snapshot.ring
    const start = firstAfter(hashes.length, (index) => hashes[index]! <= own)
    for (let i = 0; i < indices.length; i++) {
      const place = (start + i) % indices.length
      const record = this.#known[indices[place]!]!
      if (ringDistance(own, hashes[place]!) >= leastDistance) break
      if (record.node === this.self.node || this.#forgotten.has(record.node)) continue
      const member = this.#byNode.get(record.node)
      if (isGone(member ?? record)) continue
      return member ?? this.#open(record)
    }
    return best
  }

  /** Picks up to `count` distinct members that `accept` allows. The choice is uniform as long as most members are allowed. */
  pick(count: number, accept: (member: Member) => boolean): Member[] {
    const found: Member[] = []
    const size = this.#size
    for (let tries = 0; tries < 4 * count && found.length < count; tries++) {
      const member = this.#at(this.#random.below(size))
      if (accept(member) && !found.includes(member)) found.push(member)
    }
    if (found.length === count) return found
    // Few members are allowed, so scan all of them from a random start.
    const start = this.#random.below(size)
    for (let i = 0; i < size && found.length < count; i++) {
      const member = this.#at((start + i) % size)
      if (accept(member) && !found.includes(member)) found.push(member)
    }
    return found
  }

  /** The member at a place in the round. */
  #at(place: number): Member {
    const number = this.#order[place]!
    const record = this.#known[number]
    if (record === undefined) return this.#added[number - this.#known.length]!
    return this.#byNode.get(record.node) ?? this.#open(record)
  }

  /** Gives a member of the snapshot an entry of its own. */
  #open(record: MemberRecord): Member {
    const member = newMember(record, this.#knownSince)
    this.#byNode.set(record.node, member)
    return member
  }

  #startRound(now: number, forgetAfterMs: number, forget: (member: Member) => void): void {
    const forgotten = new Set<Member>()
    for (const member of this.#byNode.values()) {
      if (member !== this.self && isGone(member) && now - member.changedAt > forgetAfterMs) forgotten.add(member)
    }
    if (forgotten.size > 0) this.#drop(forgotten)
    this.#shuffle()
    this.#probeIndex = 0
    for (const member of forgotten) forget(member)
  }

  #drop(members: ReadonlySet<Member>): void {
    const known = this.#known.length
    const places = new Map<Member, number>()
    const kept = this.#added.filter((member) => !members.has(member))
    for (const [index, member] of kept.entries()) places.set(member, known + index)
    let size = 0
    for (let place = 0; place < this.#size; place++) {
      const number = this.#order[place]!
      const member = number < known ? this.#byNode.get(this.#known[number]!.node) : this.#added[number - known]
      if (member !== undefined && members.has(member)) continue
      this.#order[size++] = number < known ? number : places.get(member!)!
    }
    this.#size = size
    this.#added = kept
    for (const { node, state } of members) {
      this.#counts[state]--
      this.#byNode.delete(node)
      if (this.#snapshot?.indexOf(node) !== undefined) this.#forgotten.add(node)
    }
  }

  #shuffle(): void {
    const order = this.#order
    for (let i = this.#size - 1; i > 0; i--) {
      const j = this.#random.below(i + 1)
      const swapped = order[i]!
      order[i] = order[j]!
      order[j] = swapped
    }
  }
}

/** The entry for a member that is new to a table. */
export function newMember(record: Omit<MemberRecord, 'instance'> & { readonly instance?: number | undefined }, changedAt: number): Member {
  const { node, address, port, meta, versions, instance, incarnation, state } = record
  const endpoint = { address, port }
  return { node, endpoint, meta, versions, instance, incarnation, state, changedAt, verdict: undefined, lastRttMs: undefined }
}

/** Dead or left. */
export function isGone(member: { readonly state: MemberState }): boolean {
  return member.state === 'dead' || member.state === 'left'
}

/** The highest protocol that a member speaks; 0 if it did not say. */
export function highestProtocol(member: Member): number {
  return member.versions?.[1] ?? 0
}

/** A copy of a member's entry, in the form that is sent to others. */
export function recordOf({ node, endpoint, meta, incarnation, state, versions, instance }: Member): MemberRecord {
  const record = { node, address: endpoint.address, port: endpoint.port, meta, incarnation, state, versions }
  return instance === undefined ? record : Object.assign(record, { instance })
}

/** The alive message of a member, as it would send it itself. */
export function aliveMessage({ node, endpoint, meta, incarnation, versions, instance }: Member): Alive {
  const message = { type: 'alive', incarnation, node, address: endpoint.address, port: endpoint.port, meta, versions } as const
  return instance === undefined ? message : Object.assign(message, { instance })
}

/** The upward distance between two places on the ring. From a place to itself it is a whole round. */
function ringDistance(from: number, to: number): number {
  const distance = (to - from) >>> 0
  return distance === 0 ? 0x1_0000_0000 : distance
}
