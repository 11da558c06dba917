/**
 * Derives a member's status (alive, leaving, left, failed) from membership and from intents. docs/specs/04-gossip.md §7.2.
 *
 * If membership hears late that a member is gone, it cannot tell a leave from a crash. So a member first announces its leave as an intent
 * with a Lamport time. Each push/pull also lists the members that have left, with their times.
 *
 * Of two intents about a member, the later one wins. An intent about an unknown member is kept until the member is known. A member that
 * hears of its own leave without having left joins again with a later time.
 *
 * Two rules go beyond Serf. A member's own leave message to membership counts as a leave even if its intent was lost. And a member that is
 * pruned while it is leaving is forgotten only once it has gone.
 *
 * A Polycast member that has left has either stopped or retired, as its intent says. A stopped one is still expected, and is kept like a
 * failed one. Serf does not pass that field on. Without it the member counts as stopped: it is better to name a retired
 * machine once too often than to overlook one that reboots.
 */
import { sameEndpoint } from '../swim/endpoint.ts'
import type { Endpoint, MemberRecord } from '../codec/memberlist-messages.ts'
import type { JoinIntent, LeaveIntent } from '../codec/serf-messages.ts'
import { DEFAULT_SWIM_LIMITS } from '../swim/swim-types.ts'
import type { Verdict } from '../swim/verdict.ts'
import { isLamportTime } from './lamport.ts'
import { memberOf, newEntry, takeRecord, type Entry, type SerfState } from './serf-state.ts'
import { remember } from '../../lib/remember.ts'

interface RecentIntent {
  readonly type: 'join' | 'leave'
  readonly time: number
  readonly at: number
  readonly isStop: boolean | undefined
}

/** A missing member from an earlier run of this node. */
interface RecalledMember {
  readonly name: string
  readonly endpoint: Endpoint
  readonly tags: ReadonlyMap<string, string>
  /** True if the member has stopped, false if it has failed. */
  readonly isStopped: boolean
  /** When the member stopped or failed, ms. */
  readonly since: number
  /** The lowest Lamport time with which it is reported to others. */
  readonly statusTime: number
}

const NO_META = new Uint8Array(0)

/** Callbacks to the other parts of the machine. */
export interface MemberHooks {
  /** A member was taken out of the table. */
  forgotten(member: Entry): void
  /** A failed member is back. */
  returned(failedAt: number, now: number): void
}

export class MemberRules {
  readonly #state: SerfState
  readonly #hooks: MemberHooks
  /** Intents about unknown members, oldest first. */
  readonly #recent: Map<string, RecentIntent> = new Map()
  #reapAt: number

  constructor(state: SerfState, hooks: MemberHooks, now: number) {
    this.#state = state
    this.#hooks = hooks
    this.#reapAt = now + state.times.reapIntervalMs
  }

  nextDeadline(): number {
    return this.#reapAt
  }

  handleTimeout(now: number): void {
    if (now < this.#reapAt) return
    const { times, members } = this.#state
    for (const [name, { at }] of this.#recent) {
      if (now - at <= times.recentIntentTimeoutMs) break
      this.#recent.delete(name)
    }
    for (const entry of members.values()) {
      const keptMs = entry.status === 'failed' || entry.isStopped ? times.reconnectTimeoutMs : times.tombstoneTimeoutMs
      if (isGone(entry) && entry !== this.#state.self && (now - entry.changedAt > keptMs || now >= entry.pruneAt)) this.#erase(entry)
    }
    this.#reapAt = now + times.reapIntervalMs
    for (const { pruneAt } of members.values()) if (pruneAt > now) this.#reapAt = Math.min(this.#reapAt, pruneAt)
  }

  // ---- members of an earlier run ----

  /** The last intent about an unknown member. */
  wordOf(name: string): Omit<RecentIntent, 'at'> | undefined {
    return this.#recent.get(name)
  }

  /** Adds a member that failed or stopped some time ago, without reporting a change. It is skipped if it would have been reaped by now. */
  recall({ name, endpoint, tags, isStopped, since, statusTime }: RecalledMember, now: number): void {
    const known = this.#state.members.get(name)
    if (known !== undefined) known.statusTime = Math.max(known.statusTime, statusTime)
    if (known !== undefined || now - since > this.#state.times.reconnectTimeoutMs) return
    const record = { node: name, ...endpoint, incarnation: 0, versions: undefined, meta: NO_META, state: 'dead' } as const
    const entry = this.#take(record, now)
    entry.tags = tags
    entry.statusTime = Math.max(entry.statusTime, statusTime)
    this.#state.memberClock.witness(isStopped ? statusTime : 0)
    this.relist(entry, isStopped, since)
  }

  /** Lists a member as stopped or failed since some time, without reporting a change. */
  relist(entry: Entry, isStopped: boolean, since: number): void {
    entry.status = isStopped ? 'left' : 'failed'
    entry.isStopped = isStopped
    entry.changedAt = since
    this.#state.emit({ type: 'recalled', member: memberOf(entry) })
  }

  /** A member of an earlier run is not missing after all: it has retired, or was forgotten. */
  unrecall(name: string): void {
    const entry = this.#state.members.get(name)
    if (entry !== undefined) this.#erase(entry)
    else this.#state.noteGone(name)
  }

  // ---- this member's own intents ----

  /** Spreads a join intent with the present time. This follows a join, and refutes a false leave intent. */
  announceJoin(now: number): void {
    const { memberClock, self } = this.#state
    const intent: JoinIntent = { type: 'join', time: memberClock.time, node: self.name }
    this.join(intent, now)
    this.#state.spreadIntent(self.name, intent)
  }

  /** Spreads this member's leave intent. Returns whether there is any member to tell. */
  announceLeave(isStop: boolean, now: number): boolean {
    const { memberClock, self } = this.#state
    const intent: LeaveIntent = {
      type: 'leave',
      time: memberClock.next(),
      node: self.name,
      isPrune: false,
      isStop: isStop || this.#retiring,
    }
    this.leave(intent, now)
    const isHeard = this.#state.hasAliveOthers()
    if (isHeard) this.#state.spreadIntent(self.name, intent)
    return isHeard
  }

  /** Retires another member, a failed or stopped one. */
  forceLeave(node: string, isPrune: boolean, now: number): void {
    const intent: LeaveIntent = { type: 'leave', time: this.#state.memberClock.next(), node, isPrune, isStop: this.#retiring }
    this.leave(intent, now)
    if (this.#state.hasAliveOthers()) this.#state.spreadIntent(node, intent)
  }

  /** The field `isStop` of an intent that retires a member. A plain member of Serf leaves it out, as Serf's agents do. */
  get #retiring(): false | undefined {
    return this.#state.isPeer(this.#state.self.name) ? false : undefined
  }

  // ---- intents ----

  /** @returns whether the intent is new and should be passed on. */
  join({ time, node }: JoinIntent, now: number): boolean {
    const entry = this.#admit('join', time, node, now)
    if (typeof entry === 'boolean') return entry
    entry.statusTime = time
    entry.pruneAt = Infinity
    if (entry.status === 'leaving' && !(entry === this.#state.self && this.#state.isLeaving)) {
      entry.isStopped = false
      this.#set('updated', entry, 'alive', now)
    }
    return true
  }

  /**
   * Handles a leave intent that came by gossip. If it is about a failed member and has no `isStop`, it is a forced leave from Serf, and so
   * retires the member.
   */
  gossipedLeave(intent: LeaveIntent, now: number): boolean {
    const isForced = intent.isStop === undefined && this.#state.members.get(intent.node)?.status === 'failed'
    return this.leave(isForced ? { ...intent, isStop: false } : intent, now)
  }

  /** @returns whether the intent is new and should be passed on. */
  leave({ time, node, isPrune, isStop: told }: LeaveIntent, now: number): boolean {
    const isStop = isPrune ? false : told
    const entry = this.#admit('leave', time, node, now, isStop)
    if (entry === false) return isStop === false && this.#retireAt(time, node)
    if (entry === true) return true
    if (entry === this.#state.self && !this.#state.isLeaving) {
      this.announceJoin(now)
      return false
    }
    entry.statusTime = time
    const isFirst = entry.status === 'alive' || entry.status === 'failed'
    this.#setStopped(entry, isStop ?? (isFirst ? this.#state.isPeer(node) : entry.isStopped))
    if (entry.status === 'alive') this.#set('leaving', entry, 'leaving', now)
    else if (entry.status === 'failed') this.#set('left', entry, 'left', entry.changedAt)
    if (isPrune && entry !== this.#state.self) this.#prune(entry, now)
    return true
  }

  /**
   * A Serf agent passes a retirement on without `isStop`, so the member may first be listed as stopped. When a complete copy of the same
   * intent arrives, this retires the member. Returns whether the copy was news.
   */
  #retireAt(time: number, node: string): boolean {
    const word = this.#recent.get(node)
    if (word?.type === 'leave' && word.time === time) this.#recent.set(node, { ...word, isStop: false })
    const entry = this.#state.members.get(node)
    if (entry === undefined || entry === this.#state.self || !entry.isStopped || entry.statusTime !== time) return false
    this.#setStopped(entry, false)
    return true
  }

  /** Marks a member as stopped or retired. Serf knows only that a member has left, so a later change between the two raises no event. */
  #setStopped(entry: Entry, isStopped: boolean): void {
    if (entry.isStopped === isStopped) return
    entry.isStopped = isStopped
    if (entry.status !== 'left') return
    this.#state.emit({ type: 'recalled', member: memberOf(entry) })
    this.#state.noteDown(entry)
  }

  /** Returns the member's entry if the intent is newer than its status. Otherwise returns whether to pass the intent on. */
  #admit(type: 'join' | 'leave', time: number, node: string, now: number, isStop?: boolean): Entry | boolean {
    if (!isLamportTime(time) || node.length === 0) {
      this.#state.refusedMessages++
      return false
    }
    this.#state.memberClock.witness(time)
    const entry = this.#state.members.get(node)
    if (entry !== undefined) return time > entry.statusTime && entry
    const last = this.#recent.get(node)
    if (last !== undefined && time <= last.time) return false
    remember(this.#recent, node, { type, time, at: now, isStop }, this.#state.limits.maxIntents)
    return true
  }

  // ---- membership ----

  joined(record: MemberRecord, now: number): void {
    const known = this.#state.members.get(record.node)
    const entry = known ?? this.#take(record, now)
    if (known !== undefined) takeRecord(entry, record)
    entry.isSuspect = false
    entry.pruneAt = Infinity
    if (known !== undefined) entry.isStopped = false
    if (known?.status === 'failed') this.#hooks.returned(known.changedAt, now)
    if (known !== undefined) entry.status = 'alive'
    entry.changedAt = now
    this.#state.changed('joined', entry)
  }

  updated(record: MemberRecord): void {
    const entry = this.#state.members.get(record.node)
    if (entry === undefined) return
    const hasMoved = !sameEndpoint(entry, record)
    takeRecord(entry, record)
    this.#state.changed('updated', entry)
    if (hasMoved) this.#state.noteAlive(entry)
  }

  suspected(record: MemberRecord, isSuspect: boolean, verdict: Verdict | undefined): void {
    const entry = this.#state.members.get(record.node)
    if (entry === undefined) return
    entry.incarnation = record.incarnation
    entry.isSuspect = isSuspect
    this.#state.changed(isSuspect ? 'suspected' : 'cleared', entry, verdict)
  }

  /** Membership reports the member as dead, or as having left. */
  gone(record: MemberRecord, hasLeft: boolean, verdict: Verdict, now: number): void {
    const entry = this.#state.members.get(record.node)
    if (entry === undefined || isGone(entry)) return
    entry.isSuspect = false
    entry.incarnation = record.incarnation
    const status = hasLeft || entry.status === 'leaving' ? 'left' : 'failed'
    // If the member is still listed as alive, no intent has said why it leaves. A Polycast member that has left then counts as stopped.
    if (entry.status === 'alive') entry.isStopped = hasLeft && this.#state.isPeer(entry.name)
    if ((status === 'failed' || entry.isStopped) && entry.statusTime === 0) {
      // The member went before its join intent arrived. Time 0 would mean "only remembered", so use 1. A forced leave then gets a later
      // time.
      entry.statusTime = 1
      this.#state.memberClock.witness(1)
    }
    this.#set(status, entry, status, now, verdict)
  }

  #take(record: MemberRecord, now: number): Entry {
    const { members, options } = this.#state
    const intent = this.#recent.get(record.node)
    this.#recent.delete(record.node)
    if (members.size >= (options.limits?.maxMembers ?? DEFAULT_SWIM_LIMITS.maxMembers)) this.#eraseOldest()
    const entry = newEntry(record, now)
    entry.status = intent?.type === 'leave' ? 'leaving' : 'alive'
    entry.statusTime = intent?.time ?? 0
    members.set(entry.name, entry)
    takeRecord(entry, record)
    entry.isStopped = intent?.type === 'leave' && (intent.isStop ?? this.#state.isPeer(entry.name))
    return entry
  }

  #set(change: 'updated' | 'leaving' | 'left' | 'failed', entry: Entry, status: Entry['status'], at: number, verdict?: Verdict): void {
    entry.status = status
    entry.changedAt = at
    this.#state.changed(change, entry, verdict)
  }

  // ---- forgetting ----

  /** Forgets a member that is gone. One that is still leaving first gets the time to finish. */
  #prune(entry: Entry, now: number): void {
    if (isGone(entry)) return this.#erase(entry)
    const { broadcastTimeoutMs, leavePropagateDelayMs } = this.#state.times
    entry.pruneAt = now + broadcastTimeoutMs + leavePropagateDelayMs
    this.#reapAt = Math.min(this.#reapAt, entry.pruneAt)
  }

  #erase(entry: Entry): void {
    this.#state.members.delete(entry.name)
    this.#state.changed('reaped', entry)
    this.#hooks.forgotten(entry)
  }

  #eraseOldest(): void {
    let oldest: Entry | undefined
    for (const entry of this.#state.members.values()) {
      if (isGone(entry) && (oldest === undefined || entry.changedAt < oldest.changedAt)) oldest = entry
    }
    if (oldest !== undefined && oldest !== this.#state.self) this.#erase(oldest)
  }
}

function isGone({ status }: Entry): boolean {
  return status === 'left' || status === 'failed'
}
