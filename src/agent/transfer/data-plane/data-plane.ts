/**
 * The data plane as the main thread sees it: publishing, fetching, storing and writing out contents, and calls between nodes. The delivery
 * service chooses the receivers of a delivery. The swarm moves the bytes, and runs behind this interface in a worker thread.
 */

import type { Methods } from '../../../system/threads/forwarder.ts'
import type { AgentDataPlane } from './data-plane-client.ts'
import type { StoreOperations } from './store-operations.ts'

export type * from './plane-types.ts'

type PublishingMethods = 'publish' | 'publishIfChanged' | 'publishMade' | 'withPass'
type TransferMethods = 'fetch' | 'supply' | 'watchSwarm' | 'beginDelivery' | 'prioritise'
type CallMethods = 'swarmPort' | 'call' | 'onCall' | 'expectCalls' | 'awake'

/** Contents and transfers of this node, and calls to others: the part of the data plane that the fake of the tests has too. */
export interface DataPlane
  extends Methods<StoreOperations>, Pick<AgentDataPlane, PublishingMethods | TransferMethods | CallMethods | 'close'> {
  /** Counters and gauges by name, for the metrics. */
  stats(): Promise<Record<string, number>>
  /** The fake has no disk that could be damaged. */
  readonly damaged?: AgentDataPlane['damaged']
}
