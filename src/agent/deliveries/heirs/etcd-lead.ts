/**
 * The driver of a rolling delivery in etcd (docs/specs/17-records.md §8). One key holds term, driver and the last step, and each change is
 * a compare-and-swap. The key is there from the order to its end, so a node with an old copy cannot take up a delivery that is over.
 */
import { z } from 'zod'
import { nodeName } from '../../calls/call-fields.ts'
import { fail } from '../../base/errors.ts'
import type { Decisions } from '../../etcd/decisions.ts'
import type { Rollout } from '../rolling/batches.ts'
import { rollout } from './order-records.ts'
import type { LedOrder } from './order-records.ts'

interface Entry {
  readonly term: number
  readonly driver: string
  readonly rollout: Rollout
}

const entry: z.ZodType<Entry> = z.object({ term: z.int().min(1), driver: nodeName, rollout })

/** All methods have the errors of `Decisions`. */
export class EtcdLead {
  readonly #decisions: Decisions

  constructor(decisions: Decisions) {
    this.#decisions = decisions
  }

  /** Writes the first step of a new order. */
  async begin(order: LedOrder): Promise<void> {
    // An order with the same id may have ended while etcd was down, and left its key.
    const { revision } = await this.#read(order.id)
    if (!(await this.#write(order.id, revision, entryOf(order)))) throw fail('delivery-moved', { id: order.id, driver: 'another node' })
  }

  /** Writes the present step of an order. Errors: delivery-moved, where this node drives it no more. */
  async decide(order: LedOrder): Promise<void> {
    const { id, lead } = order
    const next = entryOf(order)
    const { revision, known } = await this.#read(id)
    const isDriver = known?.term === lead.term && known.driver === lead.driver
    if (!isDriver || !(await this.#write(id, revision, next))) throw fail('delivery-moved', { id, driver: known?.driver ?? 'another node' })
  }

  /** Makes a node the driver, in a term above the one given. Errors: delivery-moved, where it has ended or another node was quicker. */
  async claim(id: string, driver: string, above: { term: number; by: string }): Promise<Entry> {
    const { revision, known } = await this.#read(id)
    const next = known && { ...known, driver, term: Math.max(known.term, above.term) + 1 }
    if (next === undefined || !(await this.#write(id, revision, next)))
      throw fail('delivery-moved', { id, driver: known?.driver ?? above.by })
    return next
  }

  async end({ id, lead }: LedOrder): Promise<void> {
    const { revision, known } = await this.#read(id)
    if (known?.term === lead.term) await this.#write(id, revision, undefined)
  }

  async #read(id: string): Promise<{ revision: number; known?: Entry | undefined }> {
    const found = await this.#decisions.get(keyOf(id))
    if (found === undefined) return { revision: 0 }
    try {
      return { revision: found.revision, known: entry.parse(JSON.parse(found.value)) }
    } catch {
      return { revision: found.revision } // The entry was edited by hand, and names no driver.
    }
  }

  #write(id: string, revision: number, value: Entry | undefined): Promise<boolean> {
    return this.#decisions.swap(keyOf(id), revision, value && JSON.stringify(value))
  }
}

function entryOf({ lead, rollout: step }: LedOrder): Entry {
  return { term: lead.term, driver: lead.driver, rollout: step! }
}

function keyOf(id: string): string {
  return `deliveries/${id}`
}
