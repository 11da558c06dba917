/** The writes of orders on this node, by sender and path, with the latest at the end. Two indexes make searches by path fast. */

/** An order as its receivers compare it with others. */
export interface GivenOrder {
  readonly id: string
  /** The node that gave it. */
  readonly from: string
  /** The sender's number of the order, and the series that it counts in; a sender that has lost its data begins another. */
  readonly series?: string
  readonly number?: number
  /** As in `Order`. */
  readonly rank?: number
  readonly isRanked?: true
  /** Steady times of the receiver: when it was given, by its age, and when it arrived. They count only where an order has no rank. */
  readonly givenAt: number
  readonly arrivedAt: number
}

/** The last order of a sender that wrote to a path. */
export interface WrittenRecord extends GivenOrder {
  readonly path: string
  readonly contentId: string
}

export class WrittenPlaces extends Map<string, WrittenRecord> {
  /** For each path, the writes at it and the writes anywhere below it. */
  readonly #at: Map<string, Set<WrittenRecord>> = new Map()
  readonly #below: Map<string, Set<WrittenRecord>> = new Map()

  override set(key: string, record: WrittenRecord): this {
    this.delete(key)
    add(this.#at, record.path, record)
    for (const directory of directoriesOf(record.path)) add(this.#below, directory, record)
    return super.set(key, record)
  }

  override delete(key: string): boolean {
    const record = this.get(key)
    if (record === undefined) return false
    remove(this.#at, record.path, record)
    for (const directory of directoriesOf(record.path)) remove(this.#below, directory, record)
    return super.delete(key)
  }

  /** The writes to a path or to one of its parents. */
  *around(path: string): Generator<WrittenRecord> {
    yield* this.#at.get(path) ?? []
    for (const directory of directoriesOf(path)) yield* this.#at.get(directory) ?? []
  }

  /** The writes below a path. */
  inside(path: string): Iterable<WrittenRecord> {
    return this.#below.get(path) ?? []
  }
}

/** The parents of an absolute path, the nearest first. */
function* directoriesOf(path: string): Generator<string> {
  for (let end = path.lastIndexOf('/'); end > 0; end = path.lastIndexOf('/', end - 1)) yield path.slice(0, end)
  if (path !== '/') yield '/'
}

function add(index: Map<string, Set<WrittenRecord>>, path: string, record: WrittenRecord): void {
  const known = index.get(path)
  if (known === undefined) index.set(path, new Set([record]))
  else known.add(record)
}

function remove(index: Map<string, Set<WrittenRecord>>, path: string, record: WrittenRecord): void {
  const known = index.get(path)
  known?.delete(record)
  if (known?.size === 0) index.delete(path)
}
