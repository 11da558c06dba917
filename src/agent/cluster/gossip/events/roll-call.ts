/**
 * Lists the members that a query or an event was meant for, with the outcome at each. It combines the replies with the list of members that
 * should have replied.
 *
 * Members that are dead or stopped and unknown names are included from the start, so every intended receiver gets a line.
 */
import { matches, namesOf, stoppedOf } from '../../membership/selector.ts'
import type { Selector } from '../../membership/selector.ts'
import type { Member } from '../../membership/member.ts'
import type { HandlerOutcome } from './handler-outcome.ts'
import type { MemberOutcome } from '../gossip-schemas.ts'

/** The replies of one member so far. */
interface Entry {
  /** The outcome if no reply comes. */
  expected: 'no-answer' | 'unable' | 'dead' | 'unknown' | 'stopped'
  isAcknowledged: boolean
  hasAnswered: boolean
  outcome: HandlerOutcome | undefined
}

const WENT_DOWN: HandlerOutcome = { result: 'failed', reason: 'the member went down before it reported' }

export interface RollOptions {
  /** No reply is expected from a member for which this function returns false. */
  readonly canTake?: (member: Member) => boolean
  /** With true, members that are dead, stopped or unknown are awaited too. With false, stopped ones are left out. */
  readonly requiresAll?: boolean
}

export class RollCall {
  readonly requiresAll: boolean
  readonly #skipsStopped: boolean
  readonly #selector: Selector
  readonly #canTake: (member: Member) => boolean
  readonly #stopped: Set<string>
  readonly #entries = new Map<string, Entry>()
  /** The members from which a reply is still expected. */
  readonly #awaited = new Set<string>()
  /** The number of selected members that were alive at the start. */
  readonly of: number

  constructor(selector: Selector, members: readonly Member[], { canTake = () => true, requiresAll }: RollOptions = {}) {
    this.requiresAll = requiresAll === true
    this.#skipsStopped = requiresAll === false
    this.#selector = selector
    this.#canTake = canTake
    this.#stopped = new Set(stoppedOf(selector, members))
    const meant = members.filter((member) => member.status !== 'left' && matches(selector, member))
    for (const member of meant) this.#add(member.name, member.status === 'dead' ? 'dead' : canTake(member) ? 'no-answer' : 'unable')
    this.of = meant.filter(({ status }) => status === 'alive').length
    // Check names against all members: the selector's tags may have ruled out a known one.
    const known = new Set(members.flatMap(({ name, status }) => (status === 'left' ? [] : [name])))
    for (const name of namesOf(selector)) if (!known.has(name)) this.#add(name, 'unknown')
    if (!this.#skipsStopped) for (const name of this.#stopped) this.#add(name, 'stopped')
  }

  /** Whether the selector means no member at all. */
  get isEmpty(): boolean {
    return this.#entries.size === 0
  }

  /** Whether all awaited members have reported an outcome, and all answers that they mention have arrived. */
  get isComplete(): boolean {
    return this.#awaited.size === 0
  }

  /** The outcomes, sorted by name. */
  get members(): MemberOutcome[] {
    return [...this.#entries].map(([name, entry]) => ({ name, ...outcomeOf(entry) })).toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** The selected members that are stopped, as a field of a report. */
  get stopped(): { stopped?: string[] } {
    return this.#stopped.size === 0 ? {} : { stopped: [...this.#stopped].toSorted() }
  }

  get awaited(): string[] {
    return [...this.#awaited]
  }

  isAwaited(name: string): boolean {
    return this.#awaited.has(name)
  }

  /** Whether a member is present, and has not replied yet. */
  isSilent(name: string): boolean {
    const entry = this.#entries.get(name)
    return entry?.expected === 'no-answer' && !entry.isAcknowledged && !entry.hasAnswered && entry.outcome === undefined
  }

  /**
   * Stops waiting for those of these members that have not acknowledged, or that never report an outcome: Serf agents and early versions.
   * The others are running their handlers.
   */
  giveUp(names: Iterable<string>, members: readonly Member[]): void {
    const mute = new Set(members.flatMap(({ name, protocol }) => (protocol === 0 ? name : [])))
    for (const name of names) if (mute.has(name) || this.#entries.get(name)?.isAcknowledged !== true) this.#awaited.delete(name)
  }

  /** Updates the awaited members from the current list of members. Returns those that were away and are alive now. */
  takeReturned(members: readonly Member[]): string[] {
    const returned: string[] = []
    for (const member of members) {
      const { name, status, isStopped } = member
      const entry = this.#entries.get(name)
      if (entry === undefined || !this.#awaited.has(name) || entry.hasAnswered) continue
      if (entry.isAcknowledged) {
        // A member that acknowledged the query and then went down may have started its handler, so it is not asked again.
        if (status === 'dead' || status === 'left') this.note({ type: 'outcome', from: name, outcome: WENT_DOWN })
      } else if (status === 'dead') entry.expected = 'dead'
      else if (isStopped === true) this.#noteStopped(name)
      else if (status === 'alive' && entry.expected !== 'no-answer' && matches(this.#selector, member) && this.#canTake(member)) {
        entry.expected = 'no-answer'
        this.#stopped.delete(name)
        returned.push(name)
      }
    }
    return returned
  }

  note(reply: QueryReply): void {
    if (reply.type === 'outcome' && reply.outcome.result === 'stopped') return this.#noteStopped(reply.from)
    // The acknowledgement of a stopping member may come after its outcome.
    if (reply.type === 'ack' && this.#stopped.has(reply.from)) return
    this.#stopped.delete(reply.from)
    const entry = this.#entries.get(reply.from) ?? this.#add(reply.from, 'no-answer')
    if (reply.type === 'ack') entry.isAcknowledged = true
    else if (reply.type === 'response') entry.hasAnswered = true
    else entry.outcome = reply.outcome
    if (entry.outcome !== undefined && (entry.outcome.result !== 'answered' || entry.hasAnswered)) this.#awaited.delete(reply.from)
  }

  #noteStopped(name: string): void {
    this.#stopped.add(name)
    this.#awaited.delete(name)
    if (!this.#skipsStopped) this.#add(name, 'stopped')
    else if (this.#selector.terms.get('name')?.has(name) === true) this.#add(name, 'unknown')
    else this.#entries.delete(name)
  }

  #add(name: string, expected: Entry['expected']): Entry {
    const entry: Entry = { expected, isAcknowledged: false, hasAnswered: false, outcome: undefined }
    this.#entries.set(name, entry)
    if (expected === 'no-answer' || (this.requiresAll && expected !== 'unable')) this.#awaited.add(name)
    return entry
  }
}

/** An answer outranks the handlers' outcome unless one failed, since the answer may come from something other than a handler. */
function outcomeOf({ expected, isAcknowledged, hasAnswered, outcome }: Entry): Omit<MemberOutcome, 'name'> {
  if (hasAnswered && outcome?.result !== 'failed') return { outcome: 'answered' }
  if (outcome === undefined) return { outcome: isAcknowledged ? 'silent' : expected }
  const { result, ...more } = outcome
  return result === 'answered' ? { outcome: 'lost' } : { outcome: result, ...more }
}

export type QueryReply =
  | { readonly type: 'ack'; readonly from: string }
  | { readonly type: 'response'; readonly from: string; readonly payload: Uint8Array }
  | { readonly type: 'outcome'; readonly from: string; readonly outcome: HandlerOutcome }
