/**
 * Push/pull: two members exchange their whole tables on a stream. A member joins this way, and it repairs the losses of gossip.
 * docs/specs/04-gossip.md §6, §7.
 *
 * The other side's table is merged by the usual rules, not copied. An alive record is applied like an alive message, and a member that has
 * left has left. But a member that the other side considers dead is only suspected here, so that it can refute. Nothing is merged unless
 * the protocol versions of all live members on both sides are compatible.
 *
 * If the other side's table accuses this member, it sends its refutation straight to that side, besides gossiping it. Otherwise two halves
 * of a cluster that consider each other dead would need a second exchange to merge, since neither gossips to the dead.
 *
 * A newcomer does not gossip the members that its first answer brings, since they all know each other. memberlist does, which makes a join
 * cost as many messages as the cluster has members. With several seeds, it gossips only where their answers differ.
 *
 * Polycast members put the hash of their table into some acks. While the hashes agree, most of the periodic exchanges are skipped. If a
 * member's hash differs and the local table then stays unchanged, an exchange with that member follows soon.
 */
import { aliveMessage, type Member } from './member-table.ts'
import type { MembershipRules } from './membership-rules.ts'
import type { Endpoint, MemberRecord, Ping, PushPull, StreamMessage } from '../codec/memberlist-messages.ts'
import { pushPullIntervalMs } from './profile.ts'
import type { SwimState } from './swim-state.ts'

/** News reaches all members within this many gossip intervals. */
const SETTLE_GOSSIPS = 10
/** The least time between two repairing exchanges, as a share of the push/pull interval. */
const REPAIR_SHARE = 0.1

interface Exchange {
  readonly to: Endpoint
  readonly node: string | undefined
  readonly isJoin: boolean
  readonly endsAt: number
  /** Whether this member knew no other one when it sent its table. */
  readonly wasAlone: boolean
  /** The sequence number of the ping that precedes the exchange; undefined for the exchange itself. */
  readonly ping?: number
}

export class PushPullExchanges {
  readonly #state: SwimState
  readonly #rules: MembershipRules
  /** By stream, in the order of their timeouts. */
  readonly #exchanges: Map<number, Exchange> = new Map()
  #nextAt: number
  /** A member whose table differs from this one, since when, and when to check on it. */
  #differing: { readonly member: Member; readonly since: number; readonly dueAt: number } | undefined
  /** Whether the last compared table was the same as this one. */
  #isAgreed = false
  /** Exchanges left out since the last one. */
  #skipped: number
  /** The earliest time for the next repairing exchange. */
  #repairAt = -Infinity

  constructor(state: SwimState, rules: MembershipRules, now: number) {
    this.#state = state
    this.#rules = rules
    this.#nextAt = now + state.random.float() * pushPullIntervalMs(state.profile, state.table.size)
    this.#skipped = state.random.below(state.profile.agreedExchangeEvery)
  }

  nextDeadline(): number {
    const dueAt = Math.min(this.#nextAt, this.#differing?.dueAt ?? Infinity)
    for (const { endsAt } of this.#exchanges.values()) return Math.min(endsAt, dueAt)
    return dueAt
  }

  handleTimeout(now: number): void {
    for (const [stream, { endsAt }] of this.#exchanges) {
      if (endsAt > now) break
      this.#state.emit({ type: 'close-stream', stream })
      this.#ended(stream, 'no answer came in time')
    }
    if (this.#differing !== undefined && now >= this.#differing.dueAt) this.#repair(this.#differing, now)
    if (now < this.#nextAt) return
    const { table, profile, slowdown, self, options } = this.#state
    this.#nextAt = now + pushPullIntervalMs(profile, table.size) * slowdown.factor
    const [partner] = table.pick(1, (member) => member !== self && member.state === 'alive')
    if (partner === undefined) return
    if (this.#isAgreed && options.isPeer?.(partner.node) === true && this.#skipped + 1 < profile.agreedExchangeEvery) {
      this.#skipped++
      return
    }
    this.#skipped = 0
    this.#open(partner.endpoint, partner.node, false, now)
  }

  /** A member has sent the hash of its table. A difference may be news that is still spreading, so it is checked again later. */
  compare(member: Member, tableHash: number, now: number): void {
    const { table, profile, slowdown } = this.#state
    this.#isAgreed = tableHash === table.hash
    if (this.#isAgreed) {
      if (this.#differing?.member === member) this.#differing = undefined
    } else if (this.#differing === undefined && this.#nextAt < Infinity) {
      const settledAt = now + SETTLE_GOSSIPS * profile.gossipIntervalMs * slowdown.factor
      this.#differing = { member, since: now, dueAt: Math.max(settledAt, this.#repairAt) }
    }
  }

  /** Exchanges with the differing member, unless news has changed the local table in the meantime. */
  #repair({ member, since }: { member: Member; since: number }, now: number): void {
    const { table, profile, slowdown } = this.#state
    this.#differing = undefined
    if (table.hashChangedAt > since || member.state !== 'alive') return
    this.#repairAt = now + REPAIR_SHARE * pushPullIntervalMs(profile, table.size) * slowdown.factor
    this.#open(member.endpoint, member.node, false, now)
  }

  /** Stops this member's own exchanges, because it leaves. */
  stop(): void {
    this.#nextAt = Infinity
    this.#differing = undefined
  }

  /**
   * Joins through these endpoints. If `node` is given, it joins only where a member of that name answers a ping. A member that was away for
   * long may have lost its address to a node of another cluster, and a push/pull with that node would merge the two clusters.
   */
  join(endpoints: readonly Endpoint[], node: string | undefined, now: number): void {
    for (const endpoint of endpoints) {
      if (node === undefined) this.#open(endpoint, undefined, true, now)
      else this.#open(endpoint, node, true, now, this.#state.nextSequence())
    }
  }

  /** Answers another member's push/pull with the table as it was before the merge. */
  requested(request: number, from: Endpoint, message: PushPull, now: number): void {
    this.#state.emit({ type: 'answer', request, message: this.#local(message.isJoin, now) })
    this.#merge(message, from, true, now)
  }

  /** Returns whether the stream belongs to an exchange. */
  answered(stream: number, message: StreamMessage, now: number): boolean {
    const exchange = this.#exchanges.get(stream)
    if (exchange === undefined) return false
    if (exchange.ping !== undefined && message.type === 'ack' && message.sequence === exchange.ping) {
      this.#exchanges.delete(stream)
      this.#open(exchange.to, exchange.node, true, now)
      return true
    }
    this.#ended(stream, message.type === 'push-pull' ? this.#take(message, exchange, now) : whyNot(message))
    return true
  }

  failed(stream: number, reason: string): boolean {
    return this.#ended(stream, reason)
  }

  #open(to: Endpoint, node: string | undefined, isJoin: boolean, now: number, ping?: number): void {
    if (this.#exchanges.size >= this.#state.limits.maxExchanges) {
      return this.#state.emit({ type: 'exchanged', to, node, isJoin, error: 'too many exchanges are under way' })
    }
    const stream = this.#state.nextStream()
    const exchange = { to, node, isJoin, endsAt: now + this.#state.profile.streamTimeoutMs, wasAlone: this.#state.table.size === 1 }
    this.#exchanges.set(stream, ping === undefined ? exchange : { ...exchange, ping })
    const message: Ping | PushPull =
      ping === undefined ? this.#local(isJoin, now) : { type: 'ping', sequence: ping, node: node ?? '', ...this.#state.source }
    this.#state.emit({ type: 'open-stream', stream, to, node, message })
  }

  #ended(stream: number, error: string | undefined): boolean {
    const exchange = this.#exchanges.get(stream)
    if (exchange === undefined) return false
    this.#exchanges.delete(stream)
    const { to, node, isJoin } = exchange
    this.#state.emit({ type: 'exchanged', to, node, isJoin, error })
    return true
  }

  /** Merges an answer. If that made this member refute, the other side is told directly. */
  #take(message: PushPull, { to, node, wasAlone }: Exchange, now: number): string | undefined {
    const { self, table, profile } = this.#state
    const isNews = profile.gossipsFirstTable || table.size > 1
    const lastIncarnation = self.incarnation
    const problem = this.#merge(message, to, isNews, now)
    if (problem === undefined && wasAlone && isNews && !profile.gossipsFirstTable) this.#spreadUnlisted(message)
    if (self.incarnation !== lastIncarnation) this.#state.send(to, node, [aliveMessage(self)])
    return problem
  }

  /** Gossips the members that an answer lacks. Two seeds may belong to clusters that have not met yet. */
  #spreadUnlisted({ members }: PushPull): void {
    const { table, broadcasts } = this.#state
    const listed = new Set(members.map(({ node }) => node))
    for (const { node, state } of table.records()) {
      if (state === 'alive' && !listed.has(node)) broadcasts.add(node, aliveMessage(table.get(node)!))
    }
  }

  #local(isJoin: boolean, now: number): PushPull {
    const { table, options } = this.#state
    return { type: 'push-pull', isJoin, members: table.records(), userState: options.layer?.localState(isJoin, now) ?? new Uint8Array(0) }
  }

  /** @returns the reason why nothing was merged, or undefined on success. */
  #merge({ members, isJoin, userState }: PushPull, from: Endpoint, isNews: boolean, now: number): string | undefined {
    const { table } = this.#state
    const problem = versionProblem(members, table.records())
    if (problem !== undefined) return problem
    for (const [index, record] of members.entries()) if (!table.isUntouched(record, index)) this.#mergeMember(record, isNews, now)
    if (userState.length > 0) this.#state.emit({ type: 'user-state', from, isJoin, bytes: userState })
    return undefined
  }

  #mergeMember(record: MemberRecord, isNews: boolean, now: number): void {
    const { node, incarnation, state } = record
    switch (state) {
      case 'alive':
        // The spread comes last: V8 adds fields after a leading spread slowly, and such objects slow down all code that reads them.
        return this.#rules.alive({ type: 'alive', ...record }, now, isNews)
      case 'left':
        return this.#rules.dead({ type: 'dead', incarnation, node, from: node }, 'push-pull', now)
      case 'dead':
      case 'suspect':
        // A suspect is still a member. memberlist skips an unknown one, and never lists it if it fails.
        if (state === 'suspect' && this.#state.table.get(node) === undefined) this.#rules.alive({ type: 'alive', ...record }, now, false)
        return this.#rules.suspect({ type: 'suspect', incarnation, node, from: this.#state.self.node }, 'push-pull', now)
    }
  }
}

function whyNot(message: StreamMessage): string {
  return message.type === 'error' ? `refused: ${message.reason}` : `answered by a message of type ${message.type}`
}

/** The fields of a member that matter for the check of versions. */
type Speaker = Pick<MemberRecord, 'node' | 'state' | 'versions'>

/**
 * Explains why two sets of members cannot form one cluster, or returns undefined if they can. They cannot if a live member speaks a version
 * that not all others understand, of the membership protocol or of the layer above.
 */
export function versionProblem(theirs: readonly Speaker[], ours: readonly Speaker[]): string | undefined {
  const speakers = [...theirs, ...ours].filter(({ state, versions }) => state === 'alive' && versions !== undefined)
  for (const [what, low, high, current] of [
    ['the membership protocol', 0, 1, 2],
    ['the protocol above it', 3, 4, 5],
  ] as const) {
    const [first] = speakers
    if (first === undefined) return undefined
    let newest = first
    let oldest = first
    for (const speaker of speakers) {
      if (speaker.versions![low] > newest.versions![low]) newest = speaker
      if (speaker.versions![high] < oldest.versions![high]) oldest = speaker
    }
    const least = newest.versions![low]
    const most = oldest.versions![high]
    if (least > most) {
      return `no version of ${what} is understood by all live members: ${newest.node} begins at ${least}, ${oldest.node} ends at ${most}`
    }
    const odd = speakers.find(({ versions }) => versions![current] < least || versions![current] > most)
    if (odd === undefined) continue
    return `${odd.node} speaks version ${odd.versions![current]} of ${what}; all live members together understand ${least} to ${most}`
  }
  return undefined
}
