/**
 * The members that a machine knows from its start, for example from an earlier run. A snapshot is immutable, so many machines in one
 * process can share it. Each member table then holds only its differences from the snapshot.
 */
import { assert } from '../../lib/assert.ts'
import type { MemberRecord, MemberState } from '../codec/memberlist-messages.ts'
import { hashUnits } from '../../lib/text-hash.ts'

/** The indices of the records, sorted by the hashes of their names, and those hashes. */
export interface Ring {
  readonly indices: Uint32Array
  readonly hashes: Uint32Array
}

export class MemberSnapshot {
  readonly records: readonly MemberRecord[]
  readonly #indices: Map<string, number> = new Map()
  #ring: Ring | undefined
  #hash: number | undefined
  readonly #counts: Record<MemberState, number> = { alive: 0, suspect: 0, dead: 0, left: 0 }

  /** Each name may occur only once, and no record may be suspect: a member that was suspected has to be probed anew. */
  constructor(records: readonly MemberRecord[]) {
    this.records = records
    for (const [index, { node, state }] of records.entries()) {
      assert(!this.#indices.has(node) && state !== 'suspect', 'each name once, and nobody suspected')
      this.#indices.set(node, index)
      this.#counts[state]++
    }
  }

  /** The records in ascending order on the ring of names. Computed on first use. */
  get ring(): Ring {
    if (this.#ring === undefined) {
      const hashes = this.records.map(({ node }) => hashUnits(node))
      const indices = Uint32Array.from(hashes.keys()).sort((a, b) => hashes[a]! - hashes[b]!)
      this.#ring = { indices, hashes: Uint32Array.from(indices, (index) => hashes[index]!) }
    }
    return this.#ring
  }

  /** As `MemberTable.hash`. Computed on first use. */
  get hash(): number {
    this.#hash ??= this.records.reduce((hash, record) => (hash ^ memberHash(record)) >>> 0, 0)
    return this.#hash
  }

  indexOf(node: string): number | undefined {
    return this.#indices.get(node)
  }

  /** How many are in each state. */
  get counts(): Readonly<Record<MemberState, number>> {
    return this.#counts
  }
}

/** A member's part in a table's hash. It is 0 for a member that is gone, since nodes forget those at different times. */
export function memberHash({ node, incarnation, state }: { node: string; incarnation: number; state: MemberState }): number {
  return state === 'dead' || state === 'left' ? 0 : hashUnits(node, incarnation)
}
