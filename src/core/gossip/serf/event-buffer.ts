/**
 * Deduplicates events and queries. docs/specs/04-gossip.md §7.3.
 *
 * It is a ring of `length` slots, indexed by Lamport time. An item that lies more than `length` behind the clock may or may not have been
 * seen, and is dropped. Within one time, events differ by name and payload, and queries by their id.
 *
 * Every path by which an item can arrive (gossip, push/pull, the trees) ends here, so each item is delivered once.
 */
import type { LamportClock } from './lamport.ts'
import { isLamportTime } from './lamport.ts'

interface Slot<Item> {
  readonly time: number
  readonly items: Item[]
}

/** The verdict on an item. `stale` means that it is too old to tell, or that its time has too many items. */
export type Admission = 'new' | 'seen' | 'stale'

export interface SeenRingOptions<Item> {
  readonly length: number
  /** The most items of one time. Further ones are dropped. */
  readonly maxAtOnce: number
  /** The limit for the whole ring. */
  readonly maxBytes: number
  readonly bytesOf: (item: Item) => number
  readonly isSame: (a: Item, b: Item) => boolean
}

export class SeenRing<Item> {
  readonly #clock: LamportClock
  readonly #options: SeenRingOptions<Item>
  readonly #slots: (Slot<Item> | undefined)[]
  #bytes = 0
  #minTime = 0
  staleCount = 0

  constructor(clock: LamportClock, options: SeenRingOptions<Item>) {
    this.#clock = clock
    this.#options = options
    this.#slots = Array.from({ length: options.length })
  }

  /** From now on, items before this time are dropped. */
  raiseMinTime(time: number): void {
    if (isLamportTime(time)) this.#minTime = Math.max(this.#minTime, time)
  }

  admit(time: number, item: Item): Admission {
    const { length, maxAtOnce, isSame, bytesOf } = this.#options
    if (!isLamportTime(time)) return this.#refuse()
    this.#clock.witness(time)
    const last = this.#clock.time
    if (time < this.#minTime || (last > length && time < last - length)) return this.#refuse()
    const index = time % length
    let slot = this.#slots[index]
    if (slot !== undefined && slot.time > time) return this.#refuse()
    if (slot === undefined || slot.time !== time) {
      if (slot !== undefined) this.#clear(index)
      slot = { time, items: [] }
      this.#slots[index] = slot
    }
    if (slot.items.some((other) => isSame(other, item))) return 'seen'
    if (slot.items.length >= maxAtOnce) return this.#refuse()
    slot.items.push(item)
    this.#bytes += bytesOf(item)
    while (this.#bytes > this.#options.maxBytes && this.#forgetOldest(time));
    return 'new'
  }

  /** The items of a time that has just been admitted. */
  itemsAt(time: number): readonly Item[] {
    return this.#slots[time % this.#options.length]?.items ?? []
  }

  /** The slots, for a push/pull. */
  slots(): readonly (Readonly<Slot<Item>> | undefined)[] {
    return this.#slots
  }

  #refuse(): Admission {
    this.staleCount++
    return 'stale'
  }

  #clear(index: number): void {
    for (const item of this.#slots[index]?.items ?? []) this.#bytes -= this.#options.bytesOf(item)
    this.#slots[index] = undefined
  }

  /** Evicts the oldest slot if it lies before `time`. Returns whether it did. */
  #forgetOldest(time: number): boolean {
    let oldest: Slot<Item> | undefined
    for (const slot of this.#slots) if (slot !== undefined && (oldest === undefined || slot.time < oldest.time)) oldest = slot
    if (oldest === undefined || oldest.time >= time) return false
    this.#clear(oldest.time % this.#options.length)
    this.raiseMinTime(oldest.time + 1)
    return true
  }
}
