/**
 * Remembers the outcomes of recent events at this node, for senders that ask. The question may arrive before the event, or before its
 * handlers have ended.
 */
import type { UserEventRecord } from '../gossip.ts'
import type { HandlerOutcome } from './handler-outcome.ts'
import { remember } from '../../../../core/lib/remember.ts'

/** The most events that are remembered. The oldest is forgotten. */
export const MAX_REMEMBERED: number = 1024

/** Identifies an event. */
export type EventId = Pick<UserEventRecord, 'name' | 'time' | 'isAimed'>

interface Entry {
  readonly id: EventId
  readonly outcome: Promise<HandlerOutcome>
  readonly settle: (outcome: Promise<HandlerOutcome>) => void
  isSettled: boolean
  /** The sender of the event whose handlers gave the outcome, if it is known. */
  sender?: string
}

export class EventOutcomes {
  readonly #entries = new Map<string, Entry>()

  /**
   * Resolves when the event's handlers have ended here. It never resolves if the event does not arrive. If the event has a known sender,
   * only that `asker` gets the handler's standard error.
   */
  async of(id: EventId, asker?: string): Promise<HandlerOutcome> {
    const entry = this.#entry(id)
    const outcome = await entry.outcome
    if (entry.sender === undefined || entry.sender === asker) return outcome
    const { complaint: _complaint, ...told } = outcome
    return told
  }

  /**
   * Notes an event's outcome. If the event can be coalesced, it also settles the open earlier events of its name, which were merged into
   * it.
   */
  note(id: EventId & Partial<Pick<UserEventRecord, 'canCoalesce' | 'sender'>>, outcome: Promise<HandlerOutcome>): void {
    const own = this.#entry(id)
    const { isAimed: isOwnAimed } = own.id
    for (const entry of id.canCoalesce === true ? this.#entries.values() : [own]) {
      const { name, time, isAimed } = entry.id
      if (entry !== own && (entry.isSettled || name !== id.name || isAimed !== isOwnAimed || time > id.time)) continue
      if (!entry.isSettled) entry.sender = id.sender
      entry.isSettled = true
      entry.settle(outcome)
    }
  }

  #entry({ name, time, isAimed = false }: EventId): Entry {
    const key = `${isAimed ? 'aimed' : 'all'} ${time} ${name}`
    const known = this.#entries.get(key)
    if (known !== undefined) return known
    const { promise: outcome, resolve: settle } = Promise.withResolvers<HandlerOutcome>()
    const entry: Entry = { id: { name, time, isAimed }, outcome, settle, isSettled: false }
    remember(this.#entries, key, entry, MAX_REMEMBERED)
    return entry
  }
}
