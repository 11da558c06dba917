/**
 * Coalesces bursts before handlers see them, as Serf's agent does. Many members that join within a second cause one call of a handler. Of
 * several user events that can be coalesced, only the last is passed on.
 *
 * It departs from Serf in two ways. An update that follows a join in the same burst does not hide the join, or a handler for joins would
 * never hear of the member. And Polycast's own kinds (suspicion, leaving) are coalesced separately, so that they hide none of Serf's.
 */
import type { Clock } from '../../../../system/time/clock.ts'
import { MEMBER_KINDS } from './event-filter.ts'
import type { MemberEvent, UserEventRecord } from '../gossip.ts'
import { QuietWindow } from './quiet-window.ts'
import type { GossipMember } from '../gossip-schemas.ts'

/** The members of one kind of event in a burst. */
export interface MemberBurst {
  /** Serf's name for the kind, such as `member-join`. */
  readonly kind: string
  readonly members: readonly GossipMember[]
}

/** Coalesces the changes of members. */
export class MemberCoalescer {
  readonly #onBurst: (burst: MemberBurst) => void
  readonly #window: QuietWindow
  /** The latest change, by lane (Serf's kinds or Polycast's) and member. */
  #latest = new Map<string, { readonly kind: string; readonly member: GossipMember }>()
  /** By member: the last of Serf's kinds that was passed on, so that it is not repeated. Reaped members are removed. */
  readonly #told = new Map<string, string>()

  constructor(clock: Clock, onBurst: (burst: MemberBurst) => void) {
    this.#onBurst = onBurst
    this.#window = new QuietWindow(clock, () => this.#flush())
  }

  add({ change, member }: MemberEvent): void {
    const key = `${OWN_CHANGES.has(change) ? 'polycast' : 'serf'} ${member.name}`
    const kind = MEMBER_KINDS[change]
    const before = this.#latest.get(key)?.kind
    const isJoinStill = change === 'updated' && before === MEMBER_KINDS.joined
    this.#latest.set(key, { kind: isJoinStill ? before : kind, member })
    this.#window.touch()
  }

  /** A change of this member goes to no handler, so its next one is not a repetition. */
  forget(name: string): void {
    this.#told.delete(name)
  }

  close(): void {
    this.#window.close()
    this.#latest.clear()
  }

  #flush(): void {
    const latest = this.#latest
    this.#latest = new Map()
    const bursts = new Map<string, GossipMember[]>()
    for (const { kind, member } of latest.values()) {
      if (this.#isTold(kind, member.name)) continue
      const burst = bursts.get(kind)
      if (burst === undefined) bursts.set(kind, [member])
      else burst.push(member)
    }
    for (const [kind, members] of bursts) this.#onBurst({ kind, members })
  }

  /** Whether handlers have already been told this. If not, it is noted as told. */
  #isTold(kind: string, name: string): boolean {
    if (OWN_KINDS.has(kind)) return false
    if (this.#told.get(name) === kind && kind !== MEMBER_KINDS.updated) return true
    if (kind === MEMBER_KINDS.reaped) this.#told.delete(name)
    else this.#told.set(name, kind)
    return false
  }
}

/** The changes that only Polycast reports. */
const OWN_CHANGES: ReadonlySet<MemberEvent['change']> = new Set(['suspected', 'cleared', 'leaving'])
const OWN_KINDS: ReadonlySet<string> = new Set([...OWN_CHANGES].map((change) => MEMBER_KINDS[change]))

/** The most user events in one burst. A longer burst ends early. */
export const MAX_GATHERED: number = 4096

/** Coalesces user events. It must only be given events that can be coalesced. */
export class UserEventCoalescer {
  readonly #onEvent: (event: UserEventRecord) => void
  readonly #window: QuietWindow
  /** By name: the events with the highest Lamport time. */
  #latest = new Map<string, UserEventRecord[]>()
  #gathered = 0

  constructor(clock: Clock, onEvent: (event: UserEventRecord) => void) {
    this.#onEvent = onEvent
    this.#window = new QuietWindow(clock, () => this.#flush())
  }

  add(event: UserEventRecord): void {
    // Aimed events and events for all use different clocks.
    const key = `${event.isAimed === true ? 'aimed' : 'all'} ${event.name}`
    const known = this.#latest.get(key)
    const time = known?.[0]?.time ?? -1
    // Events with the same time are concurrent, so all of them are kept.
    if (known !== undefined && event.time === time) known.push(event)
    else if (event.time > time) this.#latest.set(key, [event])
    this.#window.touch()
    if (++this.#gathered < MAX_GATHERED) return
    this.#window.close()
    this.#flush()
  }

  close(): void {
    this.#window.close()
    this.#latest.clear()
  }

  #flush(): void {
    const latest = this.#latest
    this.#latest = new Map()
    this.#gathered = 0
    for (const events of latest.values()) for (const event of events) this.#onEvent(event)
  }
}
