/** Fits an order to an older agent, or refuses it. */
import type { Feature } from '../../../agent/cluster/membership/protocol.ts'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import type { Context } from '../../client/context.ts'
import { failure } from '../../client/failure.ts'

/** An agent before 0.6.0 would give the destination of several sources the mode, owner and time of their directory. Errors: usage. */
export async function refuseIfTooOld(context: Context, { sources }: SendOrder): Promise<void> {
  if (sources === undefined || (await agentHas(context, 'several-sources'))) return
  throw await failure('usage', { reason: 'The agent is too old for several sources. Upgrade it, or send each source by itself.' })
}

/** The order without `typedSource` for an agent of 0.6.0, which would refuse that field. */
export async function withKnownFields(context: Context, order: SendOrder): Promise<SendOrder> {
  const { typedSource, ...known } = order
  return typedSource === undefined || (await agentHas(context, 'plan-hazards')) ? order : known
}

async function agentHas({ api, interrupted: signal }: Context, feature: Feature): Promise<boolean> {
  const { protocol = 0 } = await api.json('GET /v1/agent', { signal })
  return (await import('../../../agent/cluster/membership/protocol.ts')).hasFeature(protocol, feature)
}
