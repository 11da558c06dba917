/** Gives the contents that bring a blob the highest priority among its readers, who may come and go while it arrives. */
import { PRIORITIES, type Priority } from '../../../../core/lib/priority.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { BlobOrder } from './blob-supply.ts'

type Parts = Pick<Node, 'dataPlane' | 'defaultPriority'>

/**
 * The priority of an order. A preload has the node's option by default. A blob that a client is waiting for is one step higher, up to
 * `high`.
 */
export function priorityOf({ preload }: BlobOrder, option: Priority): Priority {
  if (preload !== undefined) return preload.priority ?? option
  return option === 'low' ? 'normal' : 'high'
}

export class BlobPriority {
  readonly #parts: Parts
  readonly #contents: Set<{ readonly swarmId: string; end: () => void }> = new Set()
  #priority: Priority = 'normal'

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Recomputes the priority from the current readers. If there are none, it stays as it is. */
  update(readers: Iterable<BlobOrder>): void {
    const { dataPlane, defaultPriority } = this.#parts
    const wanted = Array.from(readers, (order) => priorityOf(order, defaultPriority()))
    const highest = PRIORITIES.findLast((priority) => wanted.includes(priority))
    if (highest === undefined || highest === this.#priority) return
    this.#priority = highest
    for (const content of this.#contents) {
      const { swarmId, end } = content
      content.end = dataPlane.prioritise(swarmId, highest)
      end()
    }
  }

  /** A content follows the blob's priority until the returned function is called. */
  applyTo(swarmId: string): () => void {
    const content = { swarmId, end: this.#parts.dataPlane.prioritise(swarmId, this.#priority) }
    this.#contents.add(content)
    return () => {
      this.#contents.delete(content)
      content.end()
    }
  }
}
