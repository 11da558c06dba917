/** Counts the disk that the files of retained values take against the node's quota, beside the contents of the store. */
import { Queues } from '../../../system/queues.ts'
import type { LivePlane } from '../../transfer/data-plane/live/live-plane.ts'
import { blocksOf } from '../../transfer/store/space/garbage.ts'

type Counter = Pick<LivePlane, 'countValues'>

export class ValueSpace {
  readonly #counter: Counter
  /** By path, in whole blocks of the disk. */
  readonly #bytes: Map<string, number> = new Map()
  readonly #queues = new Queues()
  #totalBytes = 0

  constructor(counter: Counter) {
    this.#counter = counter
  }

  bytesOf(path: string): number {
    return this.#bytes.get(path) ?? 0
  }

  /** Makes room for a file to grow to a size. Errors: quota-exceeded. */
  reserve(path: string, bytes: number): Promise<void> {
    return this.#queues.run('', () => this.#set([[path, Math.max(bytes, this.bytesOf(path))]], true))
  }

  /** Notes the sizes that files have, also beyond the quota. A removed file has 0. */
  count(sizes: readonly (readonly [path: string, bytes: number])[]): Promise<void> {
    return this.#queues.run('', () => this.#set(sizes, false))
  }

  async #set(sizes: readonly (readonly [string, number])[], isReserving: boolean): Promise<void> {
    const totalBytes = sizes.reduce((sum, [path, bytes]) => sum + blocksOf(bytes) - this.bytesOf(path), this.#totalBytes)
    if (totalBytes !== this.#totalBytes) await this.#counter.countValues(totalBytes, isReserving)
    this.#totalBytes = totalBytes
    for (const [path, bytes] of sizes)
      if (bytes === 0) this.#bytes.delete(path)
      else this.#bytes.set(path, blocksOf(bytes))
  }
}
