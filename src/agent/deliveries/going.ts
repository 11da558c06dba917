/** What is being transferred on this node, and what for: joins what the data plane sees with the orders that are known here. */
import type { SwarmUnderWay } from '../data-plane/data-plane.ts'
import type { InboundRecord, OrderRecord } from './ledger/catalog.ts'
import type { TransferInfo } from './delivery-info.ts'

/** The orders of this node that run, those that came to it, and whether somebody here wants a content of that swarm id. */
export interface RunningOrders {
  readonly orders: readonly OrderRecord[]
  readonly inbounds: readonly InboundRecord[]
  readonly isWanted: (swarmId: string) => boolean
}

/** Each content once: what this node was ordered comes before what it does for others. */
export function transfersOf(swarms: readonly SwarmUnderWay[], { orders, inbounds, isWanted }: RunningOrders): TransferInfo[] {
  return swarms.map(({ swarmId, ...swarm }): TransferInfo => {
    const order = orders.find(({ ticket, contentId }) => ticket.swarmId === swarmId || contentId === swarmId)
    if (order !== undefined) {
      // What is read from this machine's disk is received from nobody.
      const read = order.source.kind === 'path' ? { receivedBytesPerSec: 0 } : {}
      return { kind: 'send', id: order.id, contentId: swarmId, ...swarm, ...read, name: order.name }
    }
    // Of several, the one that still runs; one that has ended is passed on for the others.
    const received = inbounds.filter(({ ticket }) => ticket.swarmId === swarmId)
    const inbound = received.find(({ receipt }) => receipt === undefined) ?? received.at(-1)
    if (inbound !== undefined) {
      const { id, origin, receipt, name } = inbound
      return { kind: receipt === undefined ? 'receive' : 'relay', id, from: origin.name, contentId: swarmId, ...swarm, name }
    }
    return { kind: isWanted(swarmId) ? 'get' : 'relay', contentId: swarmId, ...swarm }
  })
}
