import { crc32 } from 'node:zlib'
import type { Paths } from './path-column.ts'

/** How many of the next paths are compared before the table is made. */
const MAX_TRIES = 16

/** Finds the indexes of paths in a list. Two versions of a directory have most paths in the same order, and those need no table. */
export class PathIndexes {
  readonly #paths: Paths
  /** A hash table with open addressing. A slot has a path's checksum and its index plus one, or zeros. */
  #table: Uint32Array | undefined
  #next = 0

  constructor(paths: Paths) {
    this.#paths = paths
  }

  find(path: string): number | undefined {
    const end = Math.min(this.#paths.count, this.#next + (this.#table === undefined ? MAX_TRIES : 1))
    let index: number | undefined = this.#next
    while (index < end && this.#paths.pathAt(index) !== path) index++
    if (index >= end) index = this.#lookUp(path)
    if (index !== undefined) this.#next = index + 1
    return index
  }

  #lookUp(path: string): number | undefined {
    const table = (this.#table ??= tableOf(this.#paths))
    const sum = crc32(path)
    for (let at = (2 * sum) % table.length; table[at + 1] !== 0; at = (at + 2) % table.length)
      if (table[at] === sum && this.#paths.pathAt(table[at + 1]! - 1) === path) return table[at + 1]! - 1
    return undefined
  }
}

function tableOf(paths: Paths): Uint32Array {
  const table = new Uint32Array(2 * (Math.ceil(1.5 * paths.count) + 1))
  for (let index = 0; index < paths.count; index++) {
    const sum = crc32(paths.pathAt(index))
    let at = (2 * sum) % table.length
    while (table[at + 1] !== 0) at = (at + 2) % table.length
    table[at] = sum
    table[at + 1] = index + 1
  }
  return table
}
