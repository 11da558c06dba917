/** A member's side of `polycast up`'s check: it tries the ports of the machine that asks, at the address in its own list of members. */
import { swarmAddressOf } from '../../cluster/membership/member.ts'
import { fail } from '../../../system/errors.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import type { GossipClient } from '../../cluster/gossip/gossip-client.ts'
import type { AgentDataPlane } from '../../transfer/data-plane/data-plane-client.ts'
import type { ClosedPort, ReachQuestion, ReachTrial } from '../../credentials/certificates/join-protocol.ts'
import { TRUST_TRY_REACH } from './trust-messages.ts'

/** The timeout for trying the ports. The trial has to end before the asker's conversation times out. */
const TRY_MS = 3000

type TrialGossip = Pick<GossipClient, 'self' | 'members' | 'tryPorts'>
type TrialDataPlane = Pick<AgentDataPlane, 'tryPort'>

/** Answers the calls of this node's data plane, which has checked the asker's certificate. */
export function serveReachTrials(calls: Pick<Calls, 'handle' | 'selfName'>, gossip: TrialGossip, dataPlane: TrialDataPlane): void {
  calls.handle(TRUST_TRY_REACH, (question, { name }) => {
    if (name !== calls.selfName) throw fail('bad-request', { reason: 'a member may request a check of its own ports only' })
    return tryReach(gossip, dataPlane, question)
  })
}

/** Tries the asker's ports. The address comes from this node's list of members, so the asker cannot make it connect anywhere else. */
async function tryReach(gossip: TrialGossip, dataPlane: TrialDataPlane, { name, isNameOnly }: ReachQuestion): Promise<ReachTrial> {
  const member = name === gossip.self.name ? gossip.self : gossip.members().find((one) => one.name === name)
  if (member === undefined || member.status === 'left') return { closed: [] }
  const { address, gossipPort, swarmPort } = member
  const listed = { address, gossipPort, swarmPort, isLive: member.status !== 'dead' }
  if (name === gossip.self.name) return { listed, closed: [] }
  const [swarm, { udp, tcp }] = await Promise.all([
    dataPlane.tryPort(swarmAddressOf(member), name, TRY_MS),
    isNameOnly || member.outbound !== undefined ? { udp: true, tcp: true } : gossip.tryPorts(name),
  ])
  const closed: ClosedPort[] = []
  if (swarm.result !== 'answered') closed.push('swarm')
  if (!tcp) closed.push('gossip-tcp')
  if (!udp) closed.push('gossip-udp')
  return { listed, closed }
}
