/**
 * What became of the last events here, for those who ask: a question may come before the event does, and before its handlers have ended.
 */
import type { UserEventRecord } from '../gossip.ts'
import type { HandlerOutcome } from './handler-outcome.ts'

/** Events that are remembered; then the oldest is forgotten. */
export const MAX_REMEMBERED: number = 1024

/** Which event it is. */
export type EventId = Pick<UserEventRecord, 'name' | 'time' | 'isAimed'>

interface Entry {
  readonly id: EventId
  readonly outcome: Promise<HandlerOutcome>
  readonly settle: (outcome: Promise<HandlerOutcome>) => void
  isSettled: boolean
}

export class EventOutcomes {
  readonly #entries = new Map<string, Entry>()

  /** Resolves when the handlers of the event have ended here; never where it does not come. */
  of(id: EventId): Promise<HandlerOutcome> {
    return this.#entry(id).outcome
  }

  /** An event is here. Where it may be coalesced, others of its name from before, which handlers have not been called for, went into it. */
  note(id: EventId & Partial<Pick<UserEventRecord, 'canCoalesce'>>, outcome: Promise<HandlerOutcome>): void {
    const own = this.#entry(id)
    const { isAimed: isOwnAimed } = own.id
    for (const entry of this.#entries.values()) {
      const { name, time, isAimed } = entry.id
      if (entry !== own && (id.canCoalesce !== true || entry.isSettled || name !== id.name || isAimed !== isOwnAimed || time > id.time))
        continue
      entry.isSettled = true
      entry.settle(outcome)
    }
  }

  #entry({ name, time, isAimed = false }: EventId): Entry {
    const key = `${isAimed ? 'aimed' : 'all'} ${time} ${name}`
    const known = this.#entries.get(key)
    if (known !== undefined) return known
    let settle: Entry['settle'] = () => undefined
    const outcome = new Promise<HandlerOutcome>((resolve) => (settle = resolve))
    const entry: Entry = { id: { name, time, isAimed }, outcome, settle, isSettled: false }
    this.#entries.set(key, entry)
    for (const oldest of this.#entries.keys()) {
      if (this.#entries.size <= MAX_REMEMBERED) break
      this.#entries.delete(oldest)
    }
    return entry
  }
}
