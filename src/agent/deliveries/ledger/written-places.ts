/** The writes of orders on this node, by sender and path, with the latest at the end. Two indexes make searches by path fast. */
import { dirname } from 'node:path'
import type { WrittenRecord } from './write-order.ts'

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

function* directoriesOf(path: string): Generator<string> {
  for (let directory = dirname(path), last = path; directory !== last; last = directory, directory = dirname(directory)) yield directory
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
