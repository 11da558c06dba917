/**
 * A folder with one file for each chain, which holds a description and the values of its keys. A file is replaced as a whole.
 *
 *     file = record(JSON description) record(batch)*          records as in file-framing.ts
 */
import { mkdir, readdir, readFile, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { encodeBatch } from '../../../core/live/batch.ts'
import { batchesOfValue, type LastValues, type Value, type ValuesState } from '../../../core/live/last-values.ts'
import { CHAIN_DIGITS, chainOf } from '../../../core/live/position.ts'
import { errnoOf, fromErrno, rethrow } from '../../../system/errno.ts'
import { decodeRecords, encodeRecord } from '../../../system/files/file-framing.ts'
import { Queues } from '../../../system/queues.ts'
import { replaceFile } from '../../transfer/store/disk/files.ts'
import { batchesOf } from './chain-messages.ts'
import type { ValueSpace } from './value-space.ts'

/** The size of one write. Other work runs between two of them. */
const PIECE_BYTES = 256 * 1024

/** Methods take any epoch of the chain. Errors of all: no-space, data-dir-unusable. */
export class ValueFiles<About> {
  readonly #folder: string
  readonly #space: ValueSpace
  readonly #queues = new Queues()

  constructor(folder: string, space: ValueSpace) {
    this.#folder = folder
    this.#space = space
  }

  /**
   * Counts the files of an earlier run, and removes unfinished ones. Call it before the first save.
   * Returns the names of the files, which methods take in the place of an epoch.
   */
  async open(): Promise<string[]> {
    const names = (await readdir(this.#folder).catch((error: unknown) => this.#unlessMissing(error))) ?? []
    const sizes: [string, number][] = []
    for (const name of names) {
      const path = join(this.#folder, name)
      if (name.length === CHAIN_DIGITS) sizes.push([path, (await stat(path).catch(rethrow('data-dir', path))).size])
      else if (name.startsWith('.new', CHAIN_DIGITS)) await rm(path, { force: true }).catch(rethrow('data-dir', path))
    }
    await this.#space.count(sizes)
    return names.filter((name) => name.length === CHAIN_DIGITS)
  }

  /** The disk that a file takes, or has reserved. */
  bytesOf(epoch: string): number {
    return this.#space.bytesOf(this.#pathOf(epoch))
  }

  /** Makes room within the node's quota for the next save. Errors: quota-exceeded. */
  reserve(epoch: string, bytes: number): Promise<void> {
    return this.#space.reserve(this.#pathOf(epoch), bytes)
  }

  /** Fills an empty table, and returns the description; undefined where there is none. Values that a damaged file lacks count as lost. */
  async load(epoch: string, values: LastValues): Promise<About | undefined> {
    const bytes = await readFile(this.#pathOf(epoch)).catch((error: unknown) => this.#unlessMissing(error))
    const [first, ...rest] = decodeRecords(bytes ?? new Uint8Array(0)).bodies
    if (first === undefined) return undefined
    const { about, state, size } = JSON.parse(first.toString()) as { about: About; state: ValuesState; size: number }
    const batches = batchesOf(rest)
    for (const batch of batches) values.add(batch)
    values.adopt(state)
    if (batches.filter(({ count }) => count > 0).length < size) values.lostBelow = state.upTo
    return about
  }

  /** Saves the table as it is at the call. The file survives a power loss once this resolves. */
  save(epoch: string, about: About, values: LastValues): Promise<void> {
    const all = values.all()
    const first = Buffer.from(JSON.stringify({ about, state: values.state, size: all.length }))
    return this.#inTurn(epoch, async (path) => {
      await mkdir(this.#folder, { recursive: true, mode: 0o700 })
      await replaceFile(path, pieces(first, all))
      await this.#space.count([[path, (await stat(path)).size]])
    })
  }

  remove(epoch: string): Promise<void> {
    return this.#inTurn(epoch, async (path) => {
      await rm(path, { force: true })
      await this.#space.count([[path, 0]])
    })
  }

  /** Resolves when all writes so far have ended. */
  ended(): Promise<void> {
    return this.#queues.ended()
  }

  #pathOf(epoch: string): string {
    return join(this.#folder, chainOf(epoch))
  }

  async #inTurn(epoch: string, work: (path: string) => Promise<void>): Promise<void> {
    const path = this.#pathOf(epoch)
    try {
      await this.#queues.run(path, () => work(path))
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path })
    }
  }

  #unlessMissing(error: unknown): undefined {
    if (errnoOf(error) !== 'ENOENT') throw fromErrno(error, { doing: 'data-dir', path: this.#folder })
  }
}

function* pieces(first: Uint8Array, values: readonly Value[]): Generator<Buffer> {
  const records = [encodeRecord(first)]
  let bytes = 0
  for (const value of values) {
    for (const batch of batchesOfValue(value)) records.push(encodeRecord(encodeBatch(batch)))
    bytes += value.record.length
    if (bytes < PIECE_BYTES) continue
    yield Buffer.concat(records.splice(0))
    bytes = 0
  }
  yield Buffer.concat(records)
}
