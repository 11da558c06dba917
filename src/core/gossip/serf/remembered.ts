/**
 * Tracks the members of an earlier run that are absent now, so that missing members are still known after a restart.
 * docs/specs/04-gossip.md §7.6.
 *
 * The snapshot names them, but it may be out of date: some may have left or been pruned while this member was off. The other members know.
 * Each push/pull brings a time for every member that the sender knows, failed ones included, and a list of those that left. From that:
 *
 * - A member that another knows, and that is not alive, has failed.
 * - A member that has left is dropped.
 * - A member is also dropped if some sender did not know it and no other did. A sender that has never been in a cluster does not count.
 * - If there is no member to ask, all count as missing until one says otherwise.
 *
 * The others may have restarted too, as after a power failure. So a member that is only remembered is reported with the time 0, which means
 * "never". Such a report neither confirms a member nor drops it.
 *
 * A member without a snapshot learns of the missing ones when it joins. It takes that list only in its first seconds: later, a member that
 * returns from a partition could bring back one that was pruned meanwhile.
 */
import type { FailedMember, SerfState as ToldState } from '../codec/serf-messages.ts'
import { FIRST_LAMPORT_TIME } from './lamport.ts'
import type { MemberRules } from './member-rules.ts'
import type { SerfState } from './serf-state.ts'
import type { SerfMember } from './serf-types.ts'
import { formerMemberLines, type FormerMember } from './snapshot.ts'

/** How long a restarted member waits for a first push/pull before it counts the others as missing, and then how long for further ones. */
const ALONE_MS = 2500
const TOLD_MS = 10_000
/** The most failed members that a join lists. Those that failed last come first. */
const MAX_LISTED = 10_000

export class Remembered {
  readonly #state: SerfState
  readonly #rules: MemberRules
  /** The remembered members whose status is still open. */
  readonly #open: Map<string, FormerMember>
  /** The members that some push/pull did not list. */
  readonly #unknown: Set<string> = new Set()
  #isTold = false
  /** Until then the failed members that others list are taken. */
  #newUntil = Infinity
  #dueAt: number

  constructor(state: SerfState, rules: MemberRules, members: ReadonlyMap<string, FormerMember>, now: number) {
    this.#state = state
    this.#rules = rules
    this.#open = new Map([...members].filter(([name]) => name !== state.self.name))
    this.#dueAt = now + ALONE_MS
  }

  nextDeadline(): number {
    return this.#open.size === 0 ? Infinity : this.#dueAt
  }

  /** The members that are known only from the snapshot so far. */
  names(): string[] {
    return [...this.#open.keys()].filter((name) => {
      const { status = 'failed' } = this.#state.members.get(name) ?? {}
      return status === 'failed' && this.#rules.wordOf(name)?.type !== 'leave'
    })
  }

  /** The members that are not in the table yet, but may still be listed as failed. */
  undecided(): { name: string; tags: FormerMember['tags'] }[] {
    if (this.#dueAt === Infinity) return []
    return this.names().flatMap((name) => (this.#state.members.has(name) ? [] : { name, tags: this.#open.get(name)!.tags }))
  }

  /** The failed members, for a join; undefined if there are none. Those that are only remembered are left out. */
  failed(now: number): FailedMember[] | undefined {
    const failed = [...this.#state.members.values()].filter(({ status, statusTime }) => status === 'failed' && statusTime > 0)
    if (failed.length === 0) return undefined
    return failed
      .map(({ name, address, port, tags, changedAt }) => ({ name, address, port, tags, downMs: Math.max(0, Math.round(now - changedAt)) }))
      .sort((a, b) => a.downMs - b.downMs)
      .slice(0, MAX_LISTED)
  }

  /** Takes the status times and the failed members from another member's push/pull. The rest of it must have been merged already. */
  told({ time, statusTimes, failedMembers: failed = [] }: ToldState, now: number): void {
    if (!this.#isTold) this.#dueAt = this.#newUntil = now + TOLD_MS
    this.#isTold = true
    if (now < this.#newUntil) for (const member of failed) this.#learn(member, now)
    if (time !== FIRST_LAMPORT_TIME) for (const name of this.#open.keys()) if (!statusTimes.has(name)) this.#unknown.add(name)
    for (const [name, member] of this.#open) this.#find(name, member, now)
  }

  handleTimeout(now: number): void {
    if (now < this.nextDeadline()) return
    this.#dueAt = Infinity
    for (const [name, member] of this.#open) {
      this.#find(name, member, now)
      if (!this.#open.has(name)) continue
      if (this.#unknown.has(name)) this.#drop(name)
      else this.#recall(name, member, now)
    }
    if (this.#isTold) this.#open.clear()
  }

  /** The snapshot's lines for the members whose status is still open. */
  lines(): string[] {
    return this.names().flatMap((name) => formerMemberLines(name, this.#open.get(name)!))
  }

  /** A member was removed from the table. Unless some other member has reported on it, the next start still looks for it. */
  forgotten({ name, statusTime }: SerfMember): void {
    const member = this.#open.get(name)
    if (statusTime > 0) this.#open.delete(name)
    else if (member !== undefined) this.#note(name, member)
  }

  #learn({ name, address, port, tags, downMs }: FailedMember, now: number): void {
    const { members } = this.#state
    if (name === '' || address.length === 0 || members.has(name) || this.#rules.wordOf(name)?.type === 'leave') return
    this.#rules.recall({ name, endpoint: { address, port }, tags, since: now - downMs, statusTime: 1 }, now)
    const entry = members.get(name)
    if (entry !== undefined) this.#state.noteFailed(entry)
  }

  /** Settles a member's status if it is known by now. */
  #find(name: string, member: FormerMember, now: number): void {
    const entry = this.#state.members.get(name)
    const word = this.#rules.wordOf(name)
    if (entry !== undefined && (entry.status !== 'failed' || entry.statusTime > 0)) {
      this.#open.delete(name)
      if (entry.status === 'failed') this.#state.noteFailed(entry)
    } else if (word?.type === 'leave') this.#drop(name)
    else if (word !== undefined && word.time > 0) {
      this.#open.delete(name)
      this.#recall(name, member, now)
    }
  }

  #recall(name: string, member: FormerMember, now: number): void {
    const { endpoint, tags, downSince } = member
    const since = downSince === undefined ? now : Math.min(now, this.#state.fromWall(downSince) ?? now)
    // The time stays 0 if no other member was asked. Time 1 says that this member knows of the failure.
    this.#rules.recall({ name, endpoint, tags, since, statusTime: this.#isTold ? 1 : 0 }, now)
    const missing = { endpoint, tags, downSince: this.#state.toWall(since), isAsked: member.isAsked && !this.#isTold }
    if (!this.#isTold) this.#open.set(name, missing)
    if (!missing.isAsked) this.#state.noteGone(name)
    if (missing.isAsked || this.#state.members.has(name)) this.#note(name, missing)
  }

  #note(name: string, member: FormerMember): void {
    for (const line of formerMemberLines(name, member)) this.#state.emit({ type: 'snapshot', line })
  }

  #drop(name: string): void {
    this.#open.delete(name)
    this.#rules.unrecall(name)
  }
}
