/**
 * Orders the writes of deliveries on this node. Orders for one destination write one after the other, and the one that was given last wins,
 * however long each takes and whenever it arrives. Nested destinations count as one. A newer order for a directory wins over an older one
 * for a path inside it. An older order for the directory is written, but spares the paths that newer orders wrote inside.
 * An order of several sources counts as one write for each of them.
 *
 * Orders are compared by their ranks, so all members decide alike. An order has no rank if it was stored without one, or if its rank is
 * too far ahead to be believed. Within one sender such orders are compared by its numbers, and otherwise by their ages, which each member
 * can only estimate. An order without an age counts as given when it arrived. After a shutdown of unknown length, every new arrival counts
 * as newer than the earlier writes of other senders.
 * docs/specs/03-deliveries.md §4.
 */
import { rankOf } from '../order.ts'
import type { GivenOrder, WrittenPlaces, WrittenRecord } from './written-places.ts'

/** An offer may take this long to arrive, so the time of an order is uncertain by this much. */
const CONTESTED_MS = 60_000
/** Ages are only as exact as a call is fast. Releases that are closer than this are compared by their senders' wall clocks. */
const CLOSE_MS = 10_000

/** Decides the order of writes to paths outside of the store. */
export class WriteOrder {
  readonly #written: WrittenPlaces
  readonly #reliableFromMs: number
  /** The path of each run that writes or waits to write, in the order of their arrival. */
  readonly #queue: Map<number, string> = new Map()

  /** Says that a write does not keep an older order out after all. */
  isWaived: (written: WrittenRecord, order: GivenOrder) => boolean = () => false

  constructor(written: WrittenPlaces, reliableFromMs: number) {
    this.#written = written
    this.#reliableFromMs = reliableFromMs
  }

  enqueue(run: number, path: string): void {
    this.#queue.set(run, path)
  }

  leave(run: number): void {
    this.#queue.delete(run)
  }

  /** Whether all earlier writers of the run's path, of paths inside it and of its parents have left. */
  mayWrite(run: number): boolean {
    return this.firstFor(run) === run
  }

  /** The first run in the queue that competes with this one, or this one itself. Undefined if it is not in the queue. */
  firstFor(run: number): number | undefined {
    const path = this.#queue.get(run)
    if (path === undefined) return undefined
    for (const [other, taken] of this.#queue) if (isWithin(taken, path) || isWithin(path, taken)) return other
    return undefined
  }

  /** Whether any order has written to the path or to one of its parents. */
  isWritten(path: string): boolean {
    return this.#written.around(path).next().done !== true
  }

  /** Finds the last write of a newer order to the path or to one of its parents. */
  newerAt(path: string, order: GivenOrder): WrittenRecord | undefined {
    let last: WrittenRecord | undefined
    for (const written of this.#written.around(path)) {
      const isLater = this.isNewer(written, order) && (last === undefined || this.isNewer(written, last))
      if (isLater && !this.isWaived(written, order)) last = written
    }
    return last
  }

  /**
   * Finds a newer write if each of an order's places has one. `isSame` says that they all have brought the order's own content to these
   * very places.
   */
  newerAtAll(places: readonly string[], order: GivenOrder, contentId?: string): { by: WrittenRecord; isSame: boolean } | undefined {
    const newer = places.map((place) => this.newerAt(place, order))
    if (!newer.every((written) => written !== undefined)) return undefined
    const other = newer.find((written, index) => written.path !== places[index] || written.contentId !== contentId)
    return { by: other ?? newer[0]!, isSame: other === undefined }
  }

  /** Paths below the given one, relative to it, that newer orders have written. */
  newerInside(path: string, order: GivenOrder): string[] {
    const inside = new Set<string>()
    for (const written of this.#written.inside(path)) if (this.isNewer(written, order)) inside.add(written.path.slice(path.length + 1))
    return [...inside]
  }

  /** Whether a write there is close in time, and must be compared by age. The caller then needs a more exact time for its order. */
  isContested(path: string, order: GivenOrder): boolean {
    const isRival = (written: GivenOrder): boolean =>
      written.from !== order.from && byRank(written, order) === undefined && Math.abs(written.givenAt - order.givenAt) < CONTESTED_MS
    return [...this.#written.around(path), ...this.#written.inside(path)].some(isRival)
  }

  /** Whether the first order was given after the second. */
  isNewer(written: GivenOrder, order: GivenOrder): boolean {
    if (written.id === order.id && written.from === order.from) return false
    const isHigher = byRank(written, order)
    if (isHigher !== undefined) return isHigher
    if (written.from === order.from && written.series !== undefined && written.series === order.series)
      return (written.number ?? 0) > (order.number ?? 0)
    if (written.arrivedAt < this.#reliableFromMs && order.arrivedAt >= this.#reliableFromMs) return false
    if (written.rank === undefined || order.rank === undefined || Math.abs(written.givenAt - order.givenAt) >= CLOSE_MS)
      return written.givenAt > order.givenAt
    return written.rank === order.rank ? written.id > order.id : written.rank > order.rank
  }
}

/** Whether the first order ranks higher; undefined if one has no rank. */
function byRank(one: GivenOrder, other: GivenOrder): boolean | undefined {
  const [a, b] = [rankOf(one), rankOf(other)]
  if (a === undefined || b === undefined) return undefined
  return a.rank === b.rank ? one.id > other.id : a.rank > b.rank
}

/** Whether a path is the other one or below it. */
function isWithin(path: string, other: string): boolean {
  return path === other || path.startsWith(other.endsWith('/') ? other : `${other}/`)
}
