/** Sets up an agent as an outbound member, as a member that may have to become one, or as their seed (docs/specs/22-outbound.md). */
import type { AgentContext } from './agent-context.ts'
import type { AgentTrust } from './agent-trust.ts'
import type { TrustMaterial } from './credentials/certificates/material.ts'
import { readOutboundMark } from './credentials/certificates/outbound-mark.ts'
import { hasSeedRole, ownLimits } from './credentials/certificates/peer-check.ts'
import { fail } from '../system/errors.ts'
import type { ReachWatch } from './operations/setup/reach-watch.ts'
import type { GossipClient } from './cluster/gossip/gossip-client.ts'
import { TagGate } from './security/trust/tag-gate.ts'
import type { AgentDataPlane } from './transfer/data-plane/data-plane-client.ts'
import type { OutboundSettings } from './transfer/data-plane/data-plane-protocol.ts'
import { NO_PROXIES } from './transfer/sources/proxies/proxy.ts'

/**
 * Returns the settings of an outbound member, or undefined if this node is not outbound.
 * Errors: outbound-impossible, data-dir-unusable.
 */
export async function outboundSettings(
  { config, temporary }: AgentContext,
  material: TrustMaterial | undefined,
): Promise<OutboundSettings | undefined> {
  if (temporary?.host !== undefined) return { ...temporary.host, proxies: NO_PROXIES }
  if (material === undefined || hasSeedRole(material)) {
    if (config.outbound !== 'on') return undefined
    throw fail('outbound-impossible', { reason: material === undefined ? 'it is in no secured cluster' : 'it is a seed' })
  }
  const mark = await readOutboundMark(config.dataDirectory)
  const isChosen = config.outbound === 'on' || (config.outbound === 'auto' && mark !== undefined)
  // A limited member has no key of gossip, so it has no other way.
  if (!isChosen && ownLimits(material) === undefined) return undefined
  const { openWayOut, proxiesOfAgent } = await import('./operations/setup/way-out.ts')
  const { proxies } = openWayOut(proxiesOfAgent(config, mark, process.env), config.caFile)
  return { proxies, site: config.outboundSite }
}

/** Starts to watch whether seeds can dial this member of a secured cluster. With `outbound: auto`, the watch may restart the agent. */
export async function watchReach({ config, log, closing, onRestart }: AgentContext, gossip: GossipClient): Promise<ReachWatch> {
  const { startReachWatch } = await import('./operations/setup/start-reach-watch.ts')
  return startReachWatch({ config, gossip, log: log('agent'), closing, restart: config.outbound === 'auto' ? onRestart : undefined })
}

/** Connects gossip, which decides about standing links, with the data plane, which has their connections. */
export function connectStandingLinks(
  { log }: AgentContext,
  dataPlane: AgentDataPlane,
  gossip: GossipClient,
  trust: () => AgentTrust | undefined,
): void {
  const gate = new TagGate({
    givenTags: async (name, member) => trust()?.givenTags(name, member) ?? Promise.reject(fail('overloaded', { reason: 'it is starting' })),
    pass: (event) => gossip.tellStanding(event),
    close: (link, reason) => dataPlane.tellStanding({ type: 'standing-close', link, reason }),
  })
  dataPlane.standing.add((event) => gate.take(event))
  gossip.standing.add((output) => {
    if (output.type === 'standing-close' && output.clone !== undefined) {
      const { name: member, address, otherAddress } = output.clone
      const fields = { logCode: 'clone-refused', member, address, otherAddress } as const
      log('gossip').warn(fields, 'an agent with the certificate of a live member was refused; it is probably a clone')
    }
    if (output.type === 'standing-retagged') trust()?.renewer.renewSoon()
    else if (output.type !== 'standing') dataPlane.tellStanding(output)
    else if (output.problem === undefined) log('gossip').info({ ...gossip.self.outbound }, 'this outbound member has a link to a seed')
    else
      log('gossip').warn({ logCode: 'standing-link-down', reason: output.problem }, 'this outbound member has no link to a seed; retrying')
  })
}
