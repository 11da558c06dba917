/**
 * Who was meant by a question or an event, and what became of it at each: gathered from what comes back, and from who should have said something.
 *
 * Members that are down and names that nobody has are in it from the start: whoever is meant gets a line.
 */
import { matches, namesOf } from '../../membership/selector.ts'
import type { Selector } from '../../membership/selector.ts'
import type { Member } from '../../membership/member.ts'
import type { QueryReply } from '../gossip.ts'
import type { HandlerOutcome } from './handler-outcome.ts'

/** What became of it at one member. */
export interface MemberOutcome extends Omit<HandlerOutcome, 'result'> {
  name: string
  /**
   * `silent`: it has it, and says no more: an agent of Serf, or of an earlier version. `no-answer`: nothing came from it. `unable`: events for some
   * members alone are not known there. `dead`: it was not there. `unknown`: no member has that name. The others as its handlers ended.
   */
  outcome: HandlerOutcome['result'] | 'silent' | 'no-answer' | 'unable' | 'dead' | 'unknown'
}

/** What came from one member so far. */
interface Entry {
  /** Where nothing comes. */
  readonly expected: 'no-answer' | 'unable' | 'dead' | 'unknown'
  isAcknowledged: boolean
  hasAnswered: boolean
  outcome: HandlerOutcome | undefined
}

export class RollCall {
  readonly #entries = new Map<string, Entry>()
  /** Of whom something is still to come. */
  readonly #awaited = new Set<string>()
  /** Members that were alive at the start, and are meant. */
  readonly of: number

  /** Of members that cannot take it, nothing is awaited. */
  constructor(selector: Selector, members: readonly Member[], canTake: (member: Member) => boolean = () => true) {
    const meant = members.filter((member) => member.status !== 'left' && matches(selector, member))
    for (const member of meant) this.#add(member.name, member.status === 'dead' ? 'dead' : canTake(member) ? 'no-answer' : 'unable')
    this.of = meant.filter(({ status }) => status === 'alive').length
    // A name beside tags may be one that the tags rule out.
    const known = new Set(members.flatMap(({ name, status }) => (status === 'left' ? [] : [name])))
    for (const name of namesOf(selector)) if (!known.has(name)) this.#add(name, 'unknown')
  }

  /** Nobody is meant. */
  get isEmpty(): boolean {
    return this.#entries.size === 0
  }

  /** All that are there have said how it ended, and the answers that they speak of are here. */
  get isComplete(): boolean {
    return this.#awaited.size === 0
  }

  /** By name. */
  get members(): MemberOutcome[] {
    return [...this.#entries].map(([name, entry]) => ({ name, ...outcomeOf(entry) })).toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  note(reply: QueryReply): void {
    const entry = this.#entries.get(reply.from) ?? this.#add(reply.from, 'no-answer')
    if (reply.type === 'ack') entry.isAcknowledged = true
    else if (reply.type === 'response') entry.hasAnswered = true
    else entry.outcome = reply.outcome
    if (entry.outcome !== undefined && (entry.outcome.result !== 'answered' || entry.hasAnswered)) this.#awaited.delete(reply.from)
  }

  #add(name: string, expected: Entry['expected']): Entry {
    const entry: Entry = { expected, isAcknowledged: false, hasAnswered: false, outcome: undefined }
    this.#entries.set(name, entry)
    if (expected === 'no-answer') this.#awaited.add(name)
    return entry
  }
}

/** An answer says more than how the handlers ended, unless one failed; it may have come from somebody else than a handler. */
function outcomeOf({ expected, isAcknowledged, hasAnswered, outcome }: Entry): Omit<MemberOutcome, 'name'> {
  if (hasAnswered && outcome?.result !== 'failed') return { outcome: 'answered' }
  if (outcome === undefined) return { outcome: isAcknowledged ? 'silent' : expected }
  const { result, ...more } = outcome
  return result === 'answered' ? { outcome: 'lost' } : { outcome: result, ...more }
}
