/**
 * User events: one member sends an event, and every member delivers it once. docs/specs/04-gossip.md §7.3.
 *
 * An event is gossiped as long as some live member has no other way to get it. If all live members use the trees, it goes only by those,
 * and may be larger. Events that gossip misses arrive with the ring of events in a push/pull, as far back as the ring reaches.
 *
 * Serf agents and older versions drop an event's proof from their rings, and any member can replace it. This layer cannot tell which proof
 * is true, so it delivers a known event again if that comes with a new proof.
 */
import { copyBytes, equalBytes, utf8Encode } from '../../lib/bytes.ts'
import { encodeSerfMessage } from '../codec/serf-codec.ts'
import type { EventsAt, UserEvent } from '../codec/serf-messages.ts'
import { SeenRing, type Admission } from './event-buffer.ts'
import { isLamportTime } from './lamport.ts'
import type { SerfState } from './serf-state.ts'
import { SERF_EVENT_CAP_BYTES, type SerfInput } from './serf-types.ts'

interface SeenEvent {
  readonly name: string
  readonly payload: Uint8Array
  readonly proof: Uint8Array | undefined
  /** When a push/pull first carried it. */
  toldAt?: number
}

/** The approximate memory that an event takes beyond its name and payload. */
const OVERHEAD_BYTES = 64
/** The most bytes of events in one push/pull. The oldest are left out. */
const MAX_TOLD_BYTES = 2 * 1024 * 1024
/** Push/pulls carry a proof for this long. Receivers refuse an older one, and it is larger than most events. */
const PROOF_TOLD_MS = 15 * 60_000

export class Events {
  readonly #state: SerfState
  /** The events that were seen. */
  readonly ring: SeenRing<SeenEvent>

  constructor(state: SerfState) {
    const { eventBuffer, maxEventsAtOnce, maxEventBufferBytes } = state.limits
    this.#state = state
    this.ring = new SeenRing<SeenEvent>(state.eventClock, {
      length: eventBuffer,
      maxAtOnce: maxEventsAtOnce,
      maxBytes: maxEventBufferBytes,
      bytesOf: bytesOfEvent,
      isSame: (known, { proof, ...event }) =>
        isSameEvent(known, event) && (proof === undefined || (known.proof !== undefined && equalBytes(known.proof, proof))),
    })
  }

  /** Sends an event of this member. Returns the reason why it was not sent, or undefined. */
  publish({ name, payload, canCoalesce, sender, proof }: Extract<SerfInput, { type: 'event' }>): string | undefined {
    const problem = this.#problem(name, payload)
    if (problem !== undefined) return problem
    const event: UserEvent = {
      type: 'user-event',
      time: this.#state.eventClock.next(),
      name,
      payload: copyBytes(payload),
      canCoalesce,
      ...(sender !== undefined && { sender }),
      ...(proof !== undefined && { proof }),
    }
    const bytes = encodeSerfMessage(event)
    this.#admit(event)
    this.#state.emit({ type: 'spread', bytes })
    if (this.#state.hasForeigners()) this.#queue(event, bytes)
    return undefined
  }

  /** Handles an event that came by gossip or by the trees. */
  received(event: UserEvent, bytes: Uint8Array, isGossip: boolean): void {
    if (this.#admit({ ...event, payload: copyBytes(event.payload) }) !== 'new') return
    if (isGossip || this.#state.hasForeigners()) this.#queue(event, bytes)
  }

  /** Merges the ring of another member. */
  merge(slots: readonly (EventsAt | undefined)[]): void {
    // Oldest first, or the newer events would advance the clock and make the older ones stale.
    const known = slots.filter((slot) => slot !== undefined).toSorted((a, b) => a.time - b.time)
    for (const { time, events } of known) {
      for (const event of events) this.#admit({ type: 'user-event', time, ...event, payload: copyBytes(event.payload), canCoalesce: false })
    }
  }

  /** The ring, as it is sent in a push/pull. */
  told(now: number): (EventsAt | undefined)[] {
    const slots = this.ring.slots()
    const toldOf = (seen: SeenEvent): SeenEvent => (now - (seen.toldAt ??= now) < PROOF_TOLD_MS ? seen : { ...seen, proof: undefined })
    const told: (EventsAt | undefined)[] = slots.map((slot) => slot && { time: slot.time, events: slot.items.map(toldOf) })
    let bytes = 0
    for (const slot of told.filter((one) => one !== undefined).toSorted((a, b) => b.time - a.time)) {
      for (const event of slot.events) bytes += bytesOfEvent(event)
      if (bytes > MAX_TOLD_BYTES) told[slot.time % slots.length] = undefined
    }
    return told
  }

  #admit(event: UserEvent): Admission {
    if (!isLamportTime(event.time)) this.#state.refusedMessages++
    const { time, name, payload, proof } = event
    const admission = this.ring.admit(time, { name, payload, proof })
    if (admission === 'new') {
      const isRepeat = this.ring.itemsAt(time).filter((seen) => isSameEvent(seen, event)).length > 1
      this.#state.emit({ type: 'event', event, ...(isRepeat && { isRepeat }) })
      this.#state.emit({ type: 'snapshot', line: `event-clock: ${event.time}` })
    }
    return admission
  }

  /** Queues an event for gossip. One that does not fit into a packet spreads only by push/pull. */
  #queue(event: UserEvent, whole: Uint8Array): void {
    const bytes = this.#state.gossipedForm(event, whole)
    if (bytes !== undefined) this.#state.queues.events.add(undefined, { type: 'user', bytes })
  }

  #problem(name: string, payload: Uint8Array): string | undefined {
    const { maxEventBytes, maxSpreadEventBytes } = this.#state.limits
    const nameBytes = utf8Encode(name).length
    const size = nameBytes + payload.length
    const most = this.#state.hasForeigners() ? Math.min(maxEventBytes, SERF_EVENT_CAP_BYTES) : maxSpreadEventBytes
    if (nameBytes > SERF_EVENT_CAP_BYTES / 4) return `the name of an event has ${nameBytes} bytes`
    return size > most ? `name and payload of an event have ${size} bytes; the limit in this cluster is ${most}` : undefined
  }
}

function isSameEvent(a: SeenEvent, b: Pick<SeenEvent, 'name' | 'payload'>): boolean {
  return a.name === b.name && equalBytes(a.payload, b.payload)
}

function bytesOfEvent({ name, payload, proof }: EventsAt['events'][number]): number {
  return OVERHEAD_BYTES + name.length + payload.length + (proof?.length ?? 0)
}
