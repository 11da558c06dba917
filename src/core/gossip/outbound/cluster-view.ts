/**
 * All that an outbound member knows of its cluster, as a table of rows: each member's listing and seed, and each key of its state
 * (docs/specs/22-outbound.md §4). A seed keeps the same table, and sends its changes.
 *
 * The rows lie in buckets, each with a hash of its content. So a member that comes back, at any seed, gets only the buckets that differ.
 * The seeds of members have buckets of their own, because a lost seed changes thousands of those and nothing else.
 */
import { equalBytes } from '../../lib/bytes.ts'
import { hashUnits } from '../../lib/text-hash.ts'

export interface Row {
  readonly node: string
  /** `LISTING_ROW`, `SEED_ROW`, or `STATE_ROW` followed by a key of the node's state. */
  readonly key: string
  /** Undefined removes the row. */
  readonly value: Uint8Array | undefined
  /** The generation of the node's state, in a state row. It is 0 in other rows. */
  readonly generation: number
  readonly version: number
}

export const LISTING_ROW = 'm'
export const SEED_ROW = 't'
export const STATE_ROW = 's'

export const BUCKETS = 128

export function idOf({ node, key }: Pick<Row, 'node' | 'key'>): string {
  return `${node}\0${key}`
}

export function bucketOf({ node, key }: Pick<Row, 'node' | 'key'>): number {
  return (hashUnits(node) % (BUCKETS / 2)) + (key === SEED_ROW ? BUCKETS / 2 : 0)
}

export class ClusterView {
  readonly hashes: number[] = new Array<number>(BUCKETS).fill(0)
  readonly #buckets: Map<string, Row>[] = Array.from({ length: BUCKETS }, () => new Map<string, Row>())

  get(node: string, key: string): Uint8Array | undefined {
    return this.#buckets[bucketOf({ node, key })]!.get(idOf({ node, key }))?.value
  }

  rowsOf(bucket: number): Row[] {
    return [...this.#buckets[bucket]!.values()]
  }

  rowsOfNode(node: string): Row[] {
    return [LISTING_ROW, SEED_ROW].flatMap((key) => this.rowsOf(bucketOf({ node, key }))).filter((row) => row.node === node)
  }

  /** A node's state. */
  stateOf(node: string): Map<string, Uint8Array> {
    const rows = this.rowsOf(bucketOf({ node, key: STATE_ROW })).filter((row) => row.node === node && row.key.startsWith(STATE_ROW))
    return new Map(rows.map(({ key, value }) => [key.slice(STATE_ROW.length), value!]))
  }

  /** Sets or removes a row. Returns whether its value has changed. */
  set(row: Row): boolean {
    const [bucket, id] = [bucketOf(row), idOf(row)]
    const rows = this.#buckets[bucket]!
    const before = rows.get(id)?.value
    if (before === undefined || row.value === undefined ? before === row.value : equalBytes(before, row.value)) return false
    if (row.value === undefined) rows.delete(id)
    else rows.set(id, row)
    this.hashes[bucket] = (this.hashes[bucket]! ^ hashOf(id, before) ^ hashOf(id, row.value)) >>> 0
    return true
  }
}

/** The hash of a bucket that has exactly these rows. */
export function hashOfRows(rows: readonly Row[]): number {
  return rows.reduce((sum, row) => (sum ^ hashOf(idOf(row), row.value)) >>> 0, 0)
}

function hashOf(id: string, value: Uint8Array | undefined): number {
  if (value === undefined) return 0
  let sum = value.length
  for (const byte of value) sum = Math.imul(sum ^ byte, 0x01000193)
  return hashUnits(id, sum)
}
