/** Several sources for an agent before 0.6.0, which knows them only as their directory with rules that exclude its other entries. */
import { stat } from 'node:fs/promises'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import { nativePath } from '../../../outputs/native-path.ts'
import type { Context } from '../../client/context.ts'
import { failure } from '../../client/failure.ts'

/** Whether the order has several sources, and the agent would refuse that field. */
export async function isTooOldFor({ api, interrupted: signal }: Context, { sources }: SendOrder): Promise<boolean> {
  if (sources === undefined) return false
  const { protocol = 0 } = await api.json('GET /v1/agent', { signal })
  const { hasFeature } = await import('../../../agent/cluster/membership/protocol.ts')
  return !hasFeature(protocol, 'several-sources')
}

/** The order as such an agent takes it. The user is warned. */
export function asOneDirectory(context: Context, { sources: _sources, ...order }: SendOrder): SendOrder {
  const danger = 'so members may change the mode, owner and time of the directory that gets several sources'
  context.note(`polycast: the agent is an older version, ${danger}; upgrade it, or send each source by itself\n`)
  return order
}

/** As `asOneDirectory`, for an agent that reads the sources itself. It would pass on the mode of a directory like /tmp. Errors: usage. */
export async function asAgentsDirectory(context: Context, order: SendOrder): Promise<SendOrder> {
  const { mode } = await stat(nativePath(order.source))
  if ((mode & 0o002) === 0) return asOneDirectory(context, order)
  const danger = `The agent is an older version, and would let all users write to --dest, as they may to ${order.source}`
  throw await failure('usage', { reason: `${danger}. Upgrade it, or send each source by itself.` })
}
