/** The remaining types of the HTTP API for the trust of a cluster. Plain data. */
import type { LapsedOrder } from '../../deliveries/orders/delivery-info.ts'

/** Part of the answer to each change that may end a signer. */
export interface Lapses {
  /** The standing orders that later members refuse now. Left out if there are none. */
  lapsedOrders?: LapsedOrder[]
}
