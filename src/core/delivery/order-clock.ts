/**
 * The clock that gives orders their ranks. docs/specs/03-deliveries.md §4.
 *
 * It runs with the node's steady time, and jumps forward to any later time that another node tells. So the clocks of a cluster stay level,
 * and never go back (Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System", 1978: physical clocks). The wall clock
 * only starts a clock that has never been told a time. A wrong start is harmless, because ranks are only compared with each other.
 */

/** The clock's time at one steady time. */
export interface OrderTime {
  readonly time: number
  readonly at: number
}

export class OrderClock {
  readonly #save: (last: OrderTime) => void
  #last: OrderTime | undefined

  /** Continues from the last value that `save` has got. After a power loss the steady time may be earlier than that. */
  constructor(last: OrderTime | undefined, now: number, save: (last: OrderTime) => void) {
    this.#last = last && { time: last.time, at: Math.min(last.at, now) }
    this.#save = save
  }

  /** Undefined until this node has been told a time, or has given a rank. */
  timeAt(now: number): number | undefined {
    return this.#last && this.#last.time + now - this.#last.at
  }

  /** Takes the time of another node, or a new rank. */
  observe(time: number, now: number): void {
    if (this.#last !== undefined && time <= this.#last.time) return
    this.#last = { time: Math.max(time, this.timeAt(now) ?? 0), at: now }
    this.#save(this.#last)
  }
}

/**
 * The rank of a new order. `times` are those of this node's clock when the order came, and of the nodes that it has asked then. The wait
 * for a silent node does not count, or the order could outrank one that came later.
 */
export function rankAfter(times: readonly (number | undefined)[], wallMs: number): number {
  const known = times.filter((time) => time !== undefined)
  return Math.floor(known.length === 0 ? wallMs : Math.max(...known)) + 1
}
