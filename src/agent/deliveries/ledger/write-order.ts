/**
 * Who may write where on this node: orders for one destination write one after the other, and the last one that was given wins,
 * whatever takes longer and whenever it arrives. Destinations that contain each other count as one: a newer order for a directory
 * wins over an older one for something inside; an older order for the directory is written, but for what newer ones put inside.
 *
 * Two orders of one sender are compared by its own numbers, which survive its restarts. Between senders there is no common clock: each
 * order comes with its age, as a duration, and so has a time on this node's steady axis, which neither side's clock can move. An order
 * without number and age, of an earlier version, counts as given when it arrived. So does everything that comes after a boot of which
 * nobody knows how long the machine was off. docs/specs/03-deliveries.md §4.
 */
import { sep } from 'node:path'
import { fail } from '../../base/errors.ts'
import type { PolycastError } from '../../base/errors.ts'
import { orCancelled } from '../../contents/acquisitions.ts'
import type { Catalog } from './catalog.ts'
import type { SteadyTime } from '../../base/steady-time.ts'

/** An order as its receivers compare it with others. */
export interface GivenOrder {
  readonly id: string
  /** The node that gave it. */
  readonly from: string
  /** The sender's number of the order, and the series that it counts in; a sender that has lost its data begins another. */
  readonly series?: string
  readonly number?: number
  /** Steady times of the receiver: when it was given, and when it arrived. */
  readonly givenAt: number
  readonly arrivedAt: number
}

/** The last order of a sender that wrote to a path. */
export interface WrittenRecord extends GivenOrder {
  readonly path: string
  readonly contentId: string
}

/** An offer may take so long to arrive: the time that it tells is not more exact than that, ms. */
const CONTESTED_MS = 60_000

interface Turn {
  readonly path: string
  readonly ended: Promise<void>
}

/** The writing of deliveries, and of what gets bring, to places outside of the store. */
export class WriteOrder {
  readonly #catalog: Catalog
  readonly #time: SteadyTime
  readonly #turns = new Set<Turn>()
  #writes = 0

  constructor(catalog: Catalog, time: SteadyTime) {
    this.#catalog = catalog
    this.#time = time
  }

  /** Waits until nobody who came before writes to the path, into it or around it; the function returned lets the next ones go on. Errors: cancelled. */
  async take(path: string, signal: AbortSignal): Promise<() => void> {
    const before = [...this.#turns].filter((turn) => isWithin(turn.path, path) || isWithin(path, turn.path)).map((turn) => turn.ended)
    let end = (): void => undefined
    const turn: Turn = {
      path,
      ended: new Promise((resolve) => {
        end = resolve
      }),
    }
    this.#turns.add(turn)
    const release = (): void => {
      this.#turns.delete(turn)
      end()
    }
    try {
      await orCancelled(Promise.all(before), signal)
      return release
    } catch (error) {
      release()
      throw error
    }
  }

  /** What a newer order has written to the path, or to a directory around it. */
  newerAt(path: string, order: GivenOrder): WrittenRecord | undefined {
    for (const written of this.#catalog.written.around(path)) if (this.#isNewer(written, order)) return written
    return undefined
  }

  /** Paths below the given one, relative to it, that newer orders have written. */
  newerInside(path: string, order: GivenOrder): string[] {
    const inside = new Set<string>()
    for (const written of this.#catalog.written.inside(path))
      if (this.#isNewer(written, order)) inside.add(written.path.slice(path.length + 1))
    return [...inside]
  }

  /** Whether another sender's order was written there that was given at about the same time: then it is to be known which came first. */
  isContested(path: string, order: GivenOrder): boolean {
    const isRival = ({ from, givenAt }: WrittenRecord): boolean => from !== order.from && Math.abs(givenAt - order.givenAt) < CONTESTED_MS
    const { written } = this.#catalog
    return [...written.around(path)].some(isRival) || [...written.inside(path)].some(isRival)
  }

  /** How many orders have written something in the life of this process. */
  get writes(): number {
    return this.#writes
  }

  /** Remembers what an order has written. */
  wrote(path: string, contentId: string, order: GivenOrder): Promise<void> {
    this.#writes++
    return this.#catalog.record({ t: 'written', written: { ...order, path, contentId } })
  }

  /** Why an order is not written. */
  superseded({ id, from, givenAt, path }: WrittenRecord): PolycastError {
    return fail('delivery-superseded', { path, newer: id, from, time: new Date(this.#time.clockAt(givenAt)).toISOString() })
  }

  #isNewer(written: WrittenRecord, order: GivenOrder): boolean {
    if (written.id === order.id && written.from === order.from) return false
    if (written.from === order.from && written.series !== undefined && written.series === order.series)
      return (written.number ?? 0) > (order.number ?? 0)
    const { reliableFromMs } = this.#time
    if (written.arrivedAt < reliableFromMs && order.arrivedAt >= reliableFromMs) return false
    return written.givenAt > order.givenAt
  }
}

/** Whether a path is the other one or below it. */
function isWithin(path: string, other: string): boolean {
  return path === other || path.startsWith(other.endsWith(sep) ? other : `${other}${sep}`)
}
