/** A block at the sender, until it leaves the window: its symbols, the runs sent, and the pending requests. */
import type { BlockLayout } from '../packets/block-layout.ts'
import { RepairRequests } from './repair-requests.ts'
import { hasSymbol } from '../packets/symbol-set.ts'

/** Packets of one block, sent one after the other without another block's between them. */
interface SentRun {
  /** Sequence of its first packet. */
  readonly first: number
  readonly indices: Uint8Array
}

/** The latest runs are remembered to recognise requests that are already answered. Older ones count as arrived or lost. */
const REMEMBERED_RUNS = 8

export class SenderBlock {
  readonly block: number
  readonly k: number
  readonly symbolBytes: number
  /** The source symbols, one after the other. */
  readonly symbols: Uint8Array
  readonly requests: RepairRequests
  /** Symbols that have been sent or are about to: all indices below it. */
  usedSymbols = 0
  /** Parity of the first run. */
  parityAhead = 0
  /** Runs after the first one. */
  repairs = 0
  /** When the gathered requests are answered; Infinity while there are none. */
  repairAt: number = Infinity
  /** The number of repair symbols announced to the group for the gathered requests. */
  announced = 0
  /** The time of the last request, or the end of the last run. */
  activeAt: number = -Infinity
  readonly #runs: SentRun[] = []

  constructor(block: number, layout: BlockLayout, symbols: Uint8Array, maxRequests: number) {
    this.block = block
    this.k = layout.k
    this.symbolBytes = layout.symbolBytes
    this.symbols = symbols
    this.requests = new RepairRequests(maxRequests)
  }

  beginRun(first: number, indices: Uint8Array): void {
    if (this.#runs.length === REMEMBERED_RUNS) this.#runs.shift()
    this.#runs.push({ first, indices })
  }

  /**
   * Counts the symbols useful to a receiver that were sent at or after `sequence`, or will be in the current run. They answer its request
   * without a further repair.
   */
  underWay(sequence: number, held: Uint8Array): number {
    let count = 0
    for (const { first, indices } of this.#runs) {
      if (first + indices.length <= sequence) continue
      for (let i = Math.max(0, sequence - first); i < indices.length; i++) if (!hasSymbol(held, indices[i]!)) count++
    }
    return count
  }
}
