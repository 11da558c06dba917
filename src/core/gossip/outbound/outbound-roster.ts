/**
 * The outbound members as a node that gossips knows them (docs/specs/22-outbound.md §3).
 *
 * Nobody can probe an outbound member. Its seed writes its record into its state, which reaches every node, and this class reads those
 * records.
 * A lost seed writes nothing more. So each node lists that seed's members as failed by itself, unless they appear at another seed in time.
 */
import type { SerfMember } from '../serf/serf-types.ts'
import { changeOf, decodeVouched, encodeVouched, isUp, type Listing } from './listing.ts'
import { GRACE_MS, type OutboundHost } from './outbound-types.ts'

export interface RosterTimes {
  /** How long a failed or stopped member stays listed. `tombstoneTimeoutMs` is the same for a retired member. */
  readonly reconnectTimeoutMs: number
  readonly tombstoneTimeoutMs: number
}

interface Entry {
  readonly written: Listing
  readonly learnedAt: number
  /** The record is from an earlier run of this node, and is dropped unless the cluster confirms it. */
  readonly isRecalled: boolean
  /** When the member's status has to be evaluated again. */
  dueAt: number
}

export class Roster {
  readonly #host: OutboundHost
  readonly #times: RosterTimes
  readonly #entries: Map<string, Entry> = new Map()
  /** The members as they were last reported. */
  readonly #listed: Map<string, SerfMember> = new Map()
  /**
   * The seeds that the records name, each with the time at which it was lost. The time is kept here because gossip forgets it when a seed
   * is retired.
   */
  readonly #seeds: Map<string, number | undefined> = new Map()
  /** Caches the encoded records. All records are saved again a few seconds after any change, although few of them are new. */
  readonly #saved: WeakMap<SerfMember, Uint8Array> = new WeakMap()
  #dueAt = Infinity

  constructor(host: OutboundHost, times: RosterTimes) {
    this.#host = host
    this.#times = times
  }

  get size(): number {
    return this.#listed.size
  }

  members(): SerfMember[] {
    return [...this.#listed.values()]
  }

  member(name: string): SerfMember | undefined {
    return this.#listed.get(name)
  }

  /** A member's record as its seed has written it. */
  written(name: string): Listing | undefined {
    return this.#entries.get(name)?.written
  }

  /** The records of the listed members, for the next run. */
  saved(): [name: string, value: Uint8Array][] {
    return this.members().map((member) => {
      const value = this.#saved.get(member) ?? encodeVouched(member, this.#host.wallOffsetMs).slice()
      this.#saved.set(member, value)
      return [member.name, value]
    })
  }

  nextDeadline(): number {
    return this.#dueAt
  }

  handleTimeout(now: number): void {
    if (now < this.#dueAt) return
    this.#dueAt = Infinity
    for (const [name, { dueAt }] of [...this.#entries]) {
      if (dueAt <= now) this.#judge(name, now)
      else this.#dueAt = Math.min(this.#dueAt, dueAt)
    }
  }

  /** Handles a change of the record in a node's state. `value` is undefined if the record was removed. */
  note(name: string, value: Uint8Array | undefined, now: number, isRecalled: boolean = false): void {
    const written = value && name !== this.#host.name ? decodeVouched(name, value, this.#host.wallOffsetMs, now) : undefined
    if (written === undefined) this.#entries.delete(name)
    else this.#entries.set(name, { written, learnedAt: now, isRecalled, dueAt: Infinity })
    if (written !== undefined) this.#noteSeed(written.outbound!.seed, undefined)
    this.#judge(name, now)
  }

  /** A member that gossips has changed. It may be a seed, or a machine that was or will be an outbound member. */
  gossipChanged(name: string, now: number): void {
    if (this.#entries.has(name)) this.#judge(name, now)
    if (!this.#seeds.has(name)) return
    this.#noteSeed(name, now)
    for (const [other, { written }] of [...this.#entries]) if (written.outbound!.seed === name) this.#judge(other, now)
  }

  /** Notes whether a seed is lost, and since when. If gossip does not know the seed, `forgottenAt` is taken as the time of the loss. */
  #noteSeed(name: string, forgottenAt: number | undefined): void {
    const seed = this.#host.serf.member(name)
    this.#seeds.set(name, seed !== undefined && isUp(seed) ? undefined : (this.#seeds.get(name) ?? seed?.changedAt ?? forgottenAt))
  }

  #judge(name: string, now: number): void {
    const { serf, state } = this.#host
    const [entry, before, gossiping] = [this.#entries.get(name), this.#listed.get(name), serf.member(name)]
    if (entry !== undefined) entry.dueAt = Infinity
    // If a live member of this name gossips, gossip reports on it, so it leaves the roster without an event.
    if (gossiping !== undefined && isUp(gossiping)) return void this.#listed.delete(name)
    const member = entry && this.#present(entry, now)
    const isOver = entry === undefined || this.#isPast(entry, this.#endOf(entry, member!), now)
    if (isOver || member!.isPruned === true) {
      if (this.#listed.delete(name)) this.#host.report('reaped', member ?? before!)
      if (isOver && this.#entries.delete(name) && !entry!.isRecalled) state.handle({ type: 'member-forgotten', node: name }, now)
      return
    }
    const change = changeOf(before, member!)
    if (change === undefined) return
    const listed = before !== undefined && isUp(before) && isUp(member!) ? { ...member!, changedAt: before.changedAt } : member!
    this.#listed.set(name, listed)
    this.#host.report(change, listed)
  }

  /** Returns the record as the seed wrote it, but with the status `failed` if that seed has been gone for longer than the grace period. */
  #present(entry: Entry, now: number): Listing {
    const { written, learnedAt } = entry
    const seed = this.#host.serf.member(written.outbound!.seed)
    if (!isUp(written) || (seed !== undefined && isUp(seed))) return written
    const failedAt = (this.#seeds.get(written.outbound!.seed) ?? seed?.changedAt ?? learnedAt) + GRACE_MS
    return this.#isPast(entry, failedAt, now) ? { ...written, status: 'failed', changedAt: failedAt } : written
  }

  /** When a record is dropped. A pruned one stays for a moment, so that it reaches the other nodes. */
  #endOf({ isRecalled, learnedAt }: Entry, member: Listing): number {
    if (isRecalled) return learnedAt + GRACE_MS
    if (isUp(member)) return Infinity
    const { reconnectTimeoutMs, tombstoneTimeoutMs } = this.#times
    const isExpected = member.status === 'failed' || member.isStopped
    return member.changedAt + (member.isPruned === true ? 2 * GRACE_MS : isExpected ? reconnectTimeoutMs : tombstoneTimeoutMs)
  }

  /** Returns whether `time` has come. If not, schedules the entry to be evaluated again at that time. */
  #isPast(entry: Entry, time: number, now: number): boolean {
    if (time <= now) return true
    entry.dueAt = Math.min(entry.dueAt, time)
    this.#dueAt = Math.min(this.#dueAt, time)
    return false
  }
}
