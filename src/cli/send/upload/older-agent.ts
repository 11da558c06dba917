/** Fits an order to an agent of 0.6.0. */
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import type { Context } from '../../client/context.ts'

/** The order without `typedSource` if the agent would refuse that field. */
export async function withKnownFields({ api, interrupted: signal }: Context, order: SendOrder): Promise<SendOrder> {
  const { typedSource, ...known } = order
  if (typedSource === undefined) return order
  const { protocol } = await api.json('GET /v1/agent', { signal })
  return (await import('../../../agent/cluster/membership/protocol.ts')).hasFeature(protocol, 'plan-hazards') ? order : known
}
