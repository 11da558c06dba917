/**
 * Keeps a watched source from being delivered onto itself. Such a delivery would cause the next one, and would overwrite newly saved files
 * with an older version.
 */
import { basename, dirname, join, resolve } from 'node:path'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import type { Member } from '../../../agent/cluster/membership/member.ts'
import { isWithin } from '../../../system/files/directory.ts'
import { realPath } from '../../../system/files/native-path.ts'
import { failure } from '../../client/failure.ts'
import type { AgentInfo } from '../../../agent/api/http/schemas/schemas.ts'

/** Leaves this machine out of the order if its destination is the source itself. Errors: usage, selector-invalid. */
export async function sparingSource(order: SendOrder, agent: AgentInfo): Promise<SendOrder> {
  const { isHereOf, isReceiver, parseSelector } = await import('../../../agent/cluster/membership/selector.ts')
  const selector = parseSelector(order.selector)
  // A selector looks at name and tags, and at whether the member has a port for deliveries.
  const self: Member = { ...agent, address: '', gossipPort: 0, swarmPort: 1, status: 'alive', incarnation: 0, protocol: 0 }
  if (!isHereOf(order) || !isReceiver(selector, self, agent.name, true)) return order
  const { wantedPath } = await import('../../../agent/deliveries/orders/receiving/wanted-path.ts')
  const { dest = '', name = basename(order.source) } = order
  const wanted = resolve(agent.destRoots[0] ?? '/', wantedPath({ dest, name }))
  const [source, target] = await Promise.all([realAsFarAsThere(order.source), realAsFarAsThere(wanted)])
  if (!isWithin(source, target)) return order
  const isNamed = isReceiver(selector, self, agent.name)
  if (source === target && !isNamed) return { ...order, here: false }
  const remedy = isNamed ? `Take ${agent.name} out of --to` : 'Add --no-here'
  throw await failure('usage', {
    reason: `This machine would write each delivery to ${target}, which --watch would take for the next change. ${remedy}, or give another --dest.`,
  })
}

/** The path without links, also where its last names do not exist yet. */
function realAsFarAsThere(path: string): Promise<string> {
  return realPath(path).catch(async () => (path === '/' ? path : join(await realAsFarAsThere(dirname(path)), basename(path))))
}
