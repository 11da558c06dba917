/**
 * Orders the writes of deliveries on this node. Orders for one destination write one after the other, and the one that was given last wins,
 * however long each takes and whenever it arrives. Nested destinations count as one. A newer order for a directory wins over an older one
 * for a path inside it. An older order for the directory is written, but spares the paths that newer orders wrote inside.
 *
 * Two orders of one sender are compared by its own numbers, which survive its restarts. Different senders have no common clock. Each order
 * therefore carries its age, which gives it a steady time on this node that neither side's clock can move. An order of an earlier version
 * has no number and no age, and counts as given when it arrived. After a shutdown of unknown length, every new arrival counts as newer than
 * the earlier writes of other senders. docs/specs/03-deliveries.md §4.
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

/** An offer may take this long to arrive, so the time of an order is uncertain by this much. */
const CONTESTED_MS = 60_000

interface Turn {
  readonly path: string
  readonly ended: Promise<void>
}

/** Decides the order of writes to paths outside of the store. */
export class WriteOrder {
  readonly #catalog: Catalog
  readonly #time: SteadyTime
  readonly #turns = new Set<Turn>()
  #writes = 0

  constructor(catalog: Catalog, time: SteadyTime) {
    this.#catalog = catalog
    this.#time = time
  }

  /**
   * Waits for all earlier writers of the path, of paths inside it and of its parents. The returned function ends the turn. Errors:
   * cancelled.
   */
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

  /** Finds a newer order's write to the path or to one of its parents. */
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

  /** Whether another sender's order of about the same time has written there. The caller then needs a more exact time for its order. */
  isContested(path: string, order: GivenOrder): boolean {
    const isRival = ({ from, givenAt }: WrittenRecord): boolean => from !== order.from && Math.abs(givenAt - order.givenAt) < CONTESTED_MS
    const { written } = this.#catalog
    return [...written.around(path)].some(isRival) || [...written.inside(path)].some(isRival)
  }

  /** How many orders have written something in the life of this process. */
  get writes(): number {
    return this.#writes
  }

  /** Records an order's write. */
  wrote(path: string, contentId: string, order: GivenOrder): Promise<void> {
    this.#writes++
    return this.#catalog.record({ t: 'written', written: { ...order, path, contentId } })
  }

  /** The error for an order that a newer one has superseded. */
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
