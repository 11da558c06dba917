/** The transfers into this node's store. All gets and deliveries that want the same swarm share one; the last to release it cancels it. */
import { isDeepStrictEqual } from 'node:util'
import type { DataPlane, FetchOptions, ProgressListener, Ticket, Transfer } from '../../transfer/data-plane/data-plane.ts'

/** The result of a transfer. */
export type TransferResult = Awaited<Transfer['done']>

/** One user's hold on a transfer. */
export interface TransferHold {
  readonly done: Promise<TransferResult>
  /** Releases the hold. The last release cancels the transfer. Does nothing after the end, or when called again. */
  release(): void
}

interface Shared {
  readonly ticket: Ticket
  readonly transfer: Transfer
  readonly isForImages: boolean
  holds: number
}

/** The running transfers of a node. */
export class Transfers {
  readonly #dataPlane: DataPlane
  readonly #running = new Map<string, Shared>()

  constructor(dataPlane: DataPlane) {
    this.#dataPlane = dataPlane
  }

  /** Joins the transfer of the ticket's swarm or begins it. */
  join(ticket: Ticket, onProgress: ProgressListener, options: FetchOptions = {}): TransferHold {
    const running = this.#running.get(ticket.swarmId)
    const isSameWay =
      running !== undefined && isDeepStrictEqual([running.ticket.trackers, running.ticket.pass], [ticket.trackers, ticket.pass])
    const joined = isSameWay ? running : this.#begin(ticket, options)
    joined.holds++
    const unwatch = joined.transfer.onProgress(onProgress)
    let isHeld = true
    return {
      done: joined.transfer.done,
      release: () => {
        if (!isHeld) return
        isHeld = false
        unwatch()
        if (--joined.holds > 0) return
        joined.transfer.cancel()
        this.#forget(joined)
      },
    }
  }

  /** The ticket of a running transfer whose swarm id has this prefix. Another node that asks for the id gets this ticket. */
  ticketOf(idPrefix: string): Ticket | undefined {
    for (const { ticket } of this.#running.values()) if (ticket.swarmId.startsWith(idPrefix)) return ticket
    return undefined
  }

  /** Whether the transfer of a swarm runs, for a container image. */
  isForImages(swarmId: string): boolean {
    return this.#running.get(swarmId)?.isForImages === true
  }

  #begin(ticket: Ticket, options: FetchOptions): Shared {
    const begun = { ticket, transfer: this.#dataPlane.fetch(ticket, options), isForImages: options.isForImages === true, holds: 0 }
    this.#running.set(ticket.swarmId, begun)
    const forget = (): void => this.#forget(begun)
    begun.transfer.done.then(forget, forget)
    return begun
  }

  #forget(shared: Shared): void {
    if (this.#running.get(shared.ticket.swarmId) === shared) this.#running.delete(shared.ticket.swarmId)
  }
}
