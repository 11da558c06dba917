/**
 * Lists the members that a query or an event was meant for, with the outcome at each. It combines the replies with the list of members that
 * should have replied.
 *
 * Members that are down and unknown names are included from the start, so every intended receiver gets a line.
 */
import { matches, namesOf } from '../../membership/selector.ts'
import type { Selector } from '../../membership/selector.ts'
import type { Member } from '../../membership/member.ts'
import type { HandlerOutcome } from './handler-outcome.ts'
import type { MemberOutcome } from '../gossip-schemas.ts'

/** The replies of one member so far. */
interface Entry {
  /** The outcome if no reply comes. */
  readonly expected: 'no-answer' | 'unable' | 'dead' | 'unknown'
  isAcknowledged: boolean
  hasAnswered: boolean
  outcome: HandlerOutcome | undefined
}

export class RollCall {
  readonly #entries = new Map<string, Entry>()
  /** The members from which a reply is still expected. */
  readonly #awaited = new Set<string>()
  /** The number of selected members that were alive at the start. */
  readonly of: number

  /** No reply is expected from members that `canTake` rejects. */
  constructor(selector: Selector, members: readonly Member[], canTake: (member: Member) => boolean = () => true) {
    const meant = members.filter((member) => member.status !== 'left' && matches(selector, member))
    for (const member of meant) this.#add(member.name, member.status === 'dead' ? 'dead' : canTake(member) ? 'no-answer' : 'unable')
    this.of = meant.filter(({ status }) => status === 'alive').length
    // Check names against all members: the selector's tags may have ruled out a known one.
    const known = new Set(members.flatMap(({ name, status }) => (status === 'left' ? [] : [name])))
    for (const name of namesOf(selector)) if (!known.has(name)) this.#add(name, 'unknown')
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
