/**
 * Tracks the members of an earlier run that are absent now, so that missing members are still known after a restart.
 * docs/specs/04-gossip.md §7.6.
 *
 * The snapshot names them, but it may be out of date: some may have left or been pruned while this member was off. The other members know.
 * Each push/pull brings a time for every member that the sender knows, failed ones included, and a list of those that left. From that:
 *
 * - A member that another knows, and that is not alive, has failed.
 * - A member that has retired is dropped. One that has stopped is listed as such.
 * - A member is also dropped if some sender did not know it and no other did. A sender that has never been in a cluster does not count.
 * - If there is no member to ask, all count as missing until one says otherwise.
 *
 * The others may have restarted too, as after a power failure. So a member that is only remembered is reported with the time 0, which means
 * "never". Such a report neither confirms a member nor drops it.
 *
 * The members that had stopped are listed at once, with the time of their intent, so any later intent outranks the snapshot. They too are
 * dropped if some sender did not know them and no other did. Serf agents forget them at a restart, and so do not count.
 *
 * A member without a snapshot learns of the missing ones when it joins. It takes that list only in its first seconds: later, a member that
 * returns from a partition could bring back one that was pruned meanwhile.
 */
import type { FailedMember, SerfState as ToldState } from '../codec/serf-messages.ts'
import { isPolycast } from '../polycast-tag.ts'
import { FIRST_LAMPORT_TIME } from './lamport.ts'
import type { MemberRules } from './member-rules.ts'
import { hasStopped, type SerfState } from './serf-state.ts'
import type { SerfMember } from './serf-types.ts'
import { formerMemberLines, type FormerMember, type Snapshot } from './snapshot.ts'

/**
 * A restarted member waits `ALONE_MS` for a first push/pull before it counts the others as missing. After the first push/pull, it waits
 * `TOLD_MS` for further ones.
 */
const ALONE_MS = 2500
const TOLD_MS = 10_000
/** A join lists at most this many failed members, and as many stopped ones. The most recent come first. */
const MAX_LISTED = 10_000

export class Remembered {
  readonly #state: SerfState
  readonly #rules: MemberRules
  /** The remembered members whose status is still open. */
  readonly #open: Map<string, FormerMember>
  /** The stopped members that no push/pull has listed yet. */
  readonly #unconfirmed: Set<string> = new Set()
  /** The members that some push/pull did not list. */
  readonly #unknown: Set<string> = new Set()
  #isTold = false
  /** Until this time, this member adopts the failed members that others list. */
  #newUntil = Infinity
  #dueAt: number

  constructor(state: SerfState, rules: MemberRules, { members, stopped }: Snapshot, now: number) {
    this.#state = state
    this.#rules = rules
    this.#open = new Map([...members].filter(([name]) => name !== state.self.name))
    this.#dueAt = now + ALONE_MS
    for (const [name, { downSince, ...member }] of stopped) {
      if (name === state.self.name || members.has(name)) continue
      rules.recall({ name, ...member, isStopped: true, since: this.#since(downSince, now) }, now)
      this.#unconfirmed.add(name)
    }
  }

  nextDeadline(): number {
    return this.#open.size + this.#unconfirmed.size === 0 ? Infinity : this.#dueAt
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
    return this.#listed(({ status, statusTime }) => status === 'failed' && statusTime > 0, now)
  }

  /** The stopped members, for a join; undefined if there are none. */
  stopped(now: number): FailedMember[] | undefined {
    return this.#listed(hasStopped, now)
  }

  #listed(isWanted: (member: SerfMember) => boolean, now: number): FailedMember[] | undefined {
    const members = [...this.#state.members.values()].filter(isWanted)
    if (members.length === 0) return undefined
    return members
      .map(({ name, address, port, tags, changedAt }) => ({ name, address, port, tags, downMs: Math.max(0, Math.round(now - changedAt)) }))
      .sort((a, b) => a.downMs - b.downMs)
      .slice(0, MAX_LISTED)
  }

  /** Takes the status times and the absent members from another member's push/pull. The rest of it must have been merged already. */
  told({ time, statusTimes, failedMembers = [], stoppedMembers = [], retiredMembers }: ToldState, now: number): void {
    if (!this.#isTold) this.#dueAt = this.#newUntil = now + TOLD_MS
    this.#isTold = true
    if (now < this.#newUntil) {
      for (const member of failedMembers) this.#learn(member, false, statusTimes, now)
      for (const member of stoppedMembers) this.#learn(member, true, statusTimes, now)
    }
    for (const name of this.#unconfirmed) {
      if (statusTimes.has(name)) this.#unconfirmed.delete(name)
      else if (time !== FIRST_LAMPORT_TIME && retiredMembers !== undefined) this.#unknown.add(name)
    }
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
    if (!this.#isTold) return
    for (const name of this.#unconfirmed) {
      const entry = this.#state.members.get(name)
      if (this.#unknown.has(name) && entry !== undefined && hasStopped(entry)) this.#drop(name)
    }
    this.#open.clear()
    this.#unconfirmed.clear()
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

  #learn({ name, address, port, tags, downMs }: FailedMember, isStopped: boolean, times: ToldState['statusTimes'], now: number): void {
    const known = this.#state.members.get(name)
    const word = this.#rules.wordOf(name)
    const since = now - downMs
    if (known !== undefined) {
      // A member that is listed here as stopped may have started again and failed since. In that case the sender's status time is the later
      // one, and the merge has adopted it.
      if (isStopped || !hasStopped(known) || known.statusTime !== times.get(name)) return
      this.#rules.relist(known, false, since)
    } else {
      if (name === '' || address.length === 0 || (word?.type === 'leave' && (!isStopped || word.isStop === false))) return
      this.#rules.recall({ name, endpoint: { address, port }, tags, isStopped, since, statusTime: 1 }, now)
    }
    this.#noteDown(name)
  }

  #noteDown(name: string): void {
    const entry = this.#state.members.get(name)
    if (entry !== undefined) this.#state.noteDown(entry)
  }

  #since(downSince: number | undefined, now: number): number {
    return downSince === undefined ? now : Math.min(now, this.#state.fromWall(downSince) ?? now)
  }

  /** Settles a member's status if it is known by now. */
  #find(name: string, member: FormerMember, now: number): void {
    const entry = this.#state.members.get(name)
    const word = this.#rules.wordOf(name)
    if (entry !== undefined && (entry.status !== 'failed' || entry.statusTime > 0)) {
      this.#open.delete(name)
      if (entry.status === 'failed') this.#state.noteDown(entry)
    } else if (word?.type === 'leave') {
      this.#drop(name)
      if (!(word.isStop ?? isPolycast(member))) return
      this.#rules.recall({ name, ...member, isStopped: true, since: this.#since(member.downSince, now), statusTime: 1 }, now)
      this.#noteDown(name)
    } else if (word !== undefined && word.time > 0) {
      this.#open.delete(name)
      this.#recall(name, member, now)
    }
  }

  #recall(name: string, member: FormerMember, now: number): void {
    const { endpoint, tags, downSince } = member
    const since = this.#since(downSince, now)
    // The time stays 0 if no other member was asked. Time 1 says that this member knows of the failure.
    this.#rules.recall({ name, endpoint, tags, isStopped: false, since, statusTime: this.#isTold ? 1 : 0 }, now)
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
