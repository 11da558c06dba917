/** The proofs of the events that this node has taken. They are kept on the disk, so that a restart lets no member repeat an event. */
import { DurableTable } from '../../../system/files/durable-table.ts'

interface UsedProof {
  readonly id: string
  /** When it was signed, and when it is too old to be taken anyway; ms since 1970. */
  readonly at: number
  readonly until: number
}

/** Beyond this number the oldest proof is dropped. All that were signed before it then count as used. */
const MAX_USED = 32_768

export class UsedProofs {
  readonly #now: () => number
  /** Oldest first. */
  readonly #used: Map<string, UsedProof> = new Map()
  readonly #table: DurableTable<UsedProof>
  #loading: Promise<void> | undefined

  constructor(path: string, now: () => number) {
    this.#now = now
    this.#table = new DurableTable(path, { apply: (proof) => this.#add(proof), records: () => this.#used.values() })
  }

  /** Marks a proof as used, and returns whether it was new. Events must still run on a failing disk, so its errors are ignored. */
  async take(id: string, at: number, until: number): Promise<boolean> {
    await (this.#loading ??= this.#table.load().catch(() => undefined))
    const [oldest] = this.#used.values()
    if (this.#used.has(id) || (this.#used.size >= MAX_USED && at < oldest!.at)) return false
    this.#table.change({ id, at, until }).catch(() => undefined)
    return true
  }

  close(): Promise<void> {
    return this.#table.close()
  }

  #add(proof: UsedProof): void {
    this.#used.set(proof.id, proof)
    for (const { id, until } of this.#used.values()) {
      if (this.#used.size <= MAX_USED && until >= this.#now()) return
      this.#used.delete(id)
    }
  }
}
