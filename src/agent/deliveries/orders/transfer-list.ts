/** Lists this node's transfers with their purposes, by matching the data plane's swarms with the orders that are known here. */
import type { SwarmUnderWay } from '../../transfer/data-plane/data-plane.ts'
import type { TransferInfo } from './delivery-info.ts'
import type { InboundRecord, OrderRecord } from './ledger/ledger-records.ts'

/** This node's running orders, the orders that it has received, and a test of whether a local client wants a swarm's content. */
export interface RunningOrders {
  readonly orders: readonly OrderRecord[]
  readonly inbounds: readonly InboundRecord[]
  readonly isWanted: (swarmId: string) => boolean
}

/** Lists each content once. This node's own order takes precedence over work for others. */
export function transfersOf(swarms: readonly SwarmUnderWay[], { orders, inbounds, isWanted }: RunningOrders): TransferInfo[] {
  return swarms.map(({ swarmId, isForImages: _isForImages, ...swarm }): TransferInfo => {
    const order = orders.find(({ ticket, contentId }) => ticket.swarmId === swarmId || contentId === swarmId)
    if (order !== undefined) {
      // Bytes read from this machine's disk do not count as received.
      const read = order.source.kind === 'path' ? { receivedBytesPerSec: 0 } : {}
      return { kind: 'send', id: order.id, contentId: swarmId, ...swarm, ...read, name: order.name }
    }
    // A running delivery is preferred. If all have ended here, this node only relays the content.
    const received = inbounds.filter(({ ticket }) => ticket.swarmId === swarmId)
    const inbound = received.find(({ receipt }) => receipt === undefined) ?? received.at(-1)
    if (inbound !== undefined) {
      const { id, origin, receipt, name } = inbound
      return { kind: receipt === undefined ? 'receive' : 'relay', id, from: origin.name, contentId: swarmId, ...swarm, name }
    }
    return { kind: isWanted(swarmId) ? 'get' : 'relay', contentId: swarmId, ...swarm }
  })
}
