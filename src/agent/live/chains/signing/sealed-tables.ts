/**
 * Gives holders the pages of this node's own values, with a seal (docs/specs/16-chains.md §12). A seal fits a table at one moment. So a
 * table with several pages is frozen at the first page, and the others come from that snapshot.
 */
import type { LastValues } from '../../../../core/live/last-values.ts'
import type { ChainHost } from '../chain.ts'
import type { Listed } from '../chain-directory.ts'
import type { ValuesParams } from '../chain-messages.ts'
import { pageOf } from '../value-pages.ts'

/** A snapshot goes after this time without a call, or earlier if all together have more values than this. Its holder then begins anew. */
const IDLE_MS = 15_000
const MAX_VALUES = 2_000_000

export class SealedTables {
  readonly #host: Pick<ChainHost, 'proofs' | 'time'>
  /** By epoch and `upTo`, the oldest first. */
  readonly #frozen: Map<string, { readonly table: LastValues; usedAt: number }> = new Map()

  constructor(host: Pick<ChainHost, 'proofs' | 'time'>) {
    this.#host = host
  }

  page(chain: Listed, table: LastValues, params: ValuesParams): ReturnType<typeof pageOf> {
    const { proofs, time } = this.#host
    if (proofs === undefined || params.isSealed === undefined) return pageOf(table, params)
    const id = `${chain.head.epoch} ${params.end ?? table.upTo}`
    if (params.end !== undefined) {
      const frozen = this.#frozen.get(id)
      if (frozen !== undefined) frozen.usedAt = time.now()
      return pageOf(frozen?.table ?? table, params)
    }
    const first = pageOf(table, params)
    if (first.next !== undefined) this.#frozen.set(id, { table: table.clone(), usedAt: time.now() })
    this.sweep()
    return { ...first, state: { ...first.state, seal: proofs.seal(chain, table) } }
  }

  /** Called periodically. */
  sweep(): void {
    let values = 0
    for (const [id, { table, usedAt }] of [...this.#frozen].toReversed()) {
      values += table.size
      if (values > MAX_VALUES || this.#host.time.now() - usedAt > IDLE_MS) this.#frozen.delete(id)
    }
  }
}
