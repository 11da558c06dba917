/**
 * The one budget of memory of the process (docs/decisions/0017-memory.md). Work that needs much memory claims it here, and waits if the
 * budget is spent. The main thread keeps the budget, and other threads claim through it (`thread-claims.ts`).
 *
 * No work waits while it holds memory. Work that outgrows its claim, and cannot have more at once, gives all back and begins again. So
 * every holder can finish, and waiting never deadlocks, on one node or across several.
 *
 * Claims are served in their order. A later one goes ahead only with memory that the first waiting one will not need.
 */
import type { Priority } from '../../core/lib/priority.ts'
import { spareMemoryBytes } from './process-limits.ts'
import { unlessAborted } from '../waiting.ts'

/** The memory of one piece of work. Each size is a new total that replaces the previous size. */
export interface Claim {
  /** Holds this many bytes if they are free now. Otherwise it resolves with false, and the claim stays as it is. */
  tryHold(bytes: number): Promise<boolean>
  /** Gives back all memory of this claim, and waits until it can hold `bytes`. Rejects with the signal's reason. */
  waitFor(bytes: number, signal?: AbortSignal): Promise<void>
  /** Ends the claim. If a `waitFor` is still pending, it never settles. */
  release(): void
}

/**
 * `finishing` work completes a delivery and so frees memory. It is served first, and `high` work next. `low` work waits in line with the
 * rest, so that it never starves.
 */
export type Urgency = Priority | 'finishing'

export interface Budget {
  claim(urgency?: Urgency): Claim
}

interface Entry {
  /** The claim with the lowest rank is served first. */
  readonly rank: number
  heldBytes: number
  wait?: { readonly bytes: number; readonly resolve: () => void }
}

/**
 * A claim counts as at most this share of the budget. That way even the largest claim can be served, and a slow transfer does not hold it
 * up.
 */
const MAX_SHARE = 7 / 8
/** The budget's share of the spare memory. The rest is for garbage, and for caches and lists that outlast their work. */
const BUDGET_SHARE = 3 / 4
const FIRST_RANKS: Readonly<Record<Urgency, number>> = { finishing: -(2 ** 50), high: -(2 ** 49), normal: 0, low: 0 }

export class MemoryBudget implements Budget {
  readonly #capacity: () => number
  /** The claims that hold memory or wait for it. */
  readonly #entries: Set<Entry> = new Set()
  #claims = 0

  /** The capacity may change at any time. */
  constructor(capacity: () => number) {
    this.#capacity = capacity
  }

  get capacityBytes(): number {
    return this.#capacity()
  }

  get reservedBytes(): number {
    return this.#heldAfter(-Infinity)
  }

  /** The number of claims that wait. */
  get waiting(): number {
    return this.#queue().length
  }

  claim(urgency: Urgency = 'normal'): Claim {
    const entry: Entry = { rank: this.#claims++ + FIRST_RANKS[urgency], heldBytes: 0 }
    return {
      tryHold: async (bytes) => {
        if (!this.#take(entry, bytes, this.#queue()[0])) return false
        this.#serve()
        return true
      },
      waitFor: (bytes, signal) => this.#waitFor(entry, bytes, signal),
      release: () => this.#release(entry),
    }
  }

  async #waitFor(entry: Entry, bytes: number, signal: AbortSignal | undefined): Promise<void> {
    const served = new Promise<void>((resolve) => (entry.wait = { bytes, resolve }))
    entry.heldBytes = 0
    this.#entries.add(entry)
    this.#serve()
    try {
      await unlessAborted(served, signal)
    } catch (error) {
      this.#release(entry)
      throw error
    }
  }

  #release(entry: Entry): void {
    entry.heldBytes = 0
    entry.wait = undefined
    if (this.#entries.delete(entry)) this.#serve()
  }

  #serve(): void {
    let first: Entry | undefined
    for (const entry of this.#queue()) {
      const { bytes, resolve } = entry.wait!
      if (this.#take(entry, bytes, first)) {
        entry.wait = undefined
        resolve()
      } else first ??= entry
    }
  }

  /** Lets a claim hold `bytes`, if they are free and taking them does not delay `first`, the first waiting claim. */
  #take(entry: Entry, bytes: number, first: Entry | undefined): boolean {
    const capacity = this.#capacity()
    const counted = (wanted: number): number => Math.min(wanted, Math.floor(MAX_SHARE * capacity))
    const moreBytes = counted(bytes) - entry.heldBytes
    if (moreBytes > 0) {
      if (this.reservedBytes + moreBytes > capacity) return false
      const isOvertaking = first !== undefined && first.rank < entry.rank
      if (isOvertaking && this.#heldAfter(first.rank) + moreBytes + counted(first.wait!.bytes) > capacity) return false
    }
    entry.heldBytes += moreBytes
    this.#entries.add(entry)
    return true
  }

  #queue(): Entry[] {
    return [...this.#entries].filter(({ wait }) => wait !== undefined).sort((a, b) => a.rank - b.rank)
  }

  #heldAfter(rank: number): number {
    let bytes = 0
    for (const entry of this.#entries) if (entry.rank > rank) bytes += entry.heldBytes
    return bytes
  }
}

/** The budget of this process. Only the main thread uses it directly. */
export const processBudget: MemoryBudget = new MemoryBudget(() => Math.floor(BUDGET_SHARE * spareMemoryBytes()))

/** Returns a clause for a message about a wait, which adds that memory may be the cause. It is empty if no claim is waiting. */
export function orForMemory(): string {
  return processBudget.waiting > 0 ? ', or for memory that other transfers have reserved' : ''
}
