/**
 * A Lamport clock: a counter that orders the messages of a cluster without wall clocks (Lamport, CACM 21/7, 1978). docs/specs/04-gossip.md
 * §7.2.
 *
 * Serf has three: for the intents of members, for events, and for queries. A time beyond any that honest members reach is not adopted. It
 * would spread to all members and leave no room to count on.
 */

/** Higher times are invalid. Exact counting ends at 2^53. */
export const MAX_LAMPORT_TIME: number = 2 ** 52

/** Zero means "never". */
export const FIRST_LAMPORT_TIME = 1

export class LamportClock {
  #time = FIRST_LAMPORT_TIME

  get time(): number {
    return this.#time
  }

  /** Returns the time for a new message, and advances the clock. */
  next(): number {
    return this.#time++
  }

  /** Advances the clock past a time seen in a message. */
  witness(time: number): void {
    if (time >= this.#time && isLamportTime(time)) this.#time = time + 1
  }
}

export function isLamportTime(time: number): boolean {
  return time >= 0 && time <= MAX_LAMPORT_TIME
}
