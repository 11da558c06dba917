/**
 * The doctor's part for outbound members. Nobody can probe their ports, so they are judged by their links to the seeds: from the cluster's
 * side by a call through the seed, and on the member by the state of its own link.
 */
import { formatDuration, formatOffset } from '../../../core/lib/quantities.ts'
import { formatAddress } from '../../../system/network/addresses.ts'
import { isLive } from '../../cluster/calls/member-calls.ts'
import type { Examination, Finding } from '../../cluster/gossip/examination/findings.ts'
import type { GossipClient } from '../../cluster/gossip/gossip-client.ts'
import type { Member } from '../../cluster/membership/member.ts'
import type { PortAnswer } from '../../transfer/data-plane/data-plane.ts'

/** The most members that are examined through seeds for one report. Dead members come first. */
const MAX_EXAMINED = 64
/** The size of a large test call, which is enough to fill packets of any usual MTU. */
const LARGE_CALL_BYTES = 10_000

export type OutboundGossip = Pick<GossipClient, 'self' | 'members' | 'goneForMs' | 'linkProblem'>

/**
 * Examines the members that are reached through seeds: the outbound ones, or on an outbound member the seeds. If `target` is given, only
 * that member is examined. `call` makes a test call to a member, with `bytes` of padding in both directions.
 */
export async function examineThroughSeeds(
  gossip: OutboundGossip,
  target: Member | undefined,
  call: (member: Member, bytes?: number) => Promise<PortAnswer>,
): Promise<{ examined: Examination[]; skipped: number }> {
  const { self, linkProblem } = gossip
  const isMeant = ({ name, status, outbound, isSeed }: Member): boolean =>
    name !== self.name && status !== 'left' && (self.outbound === undefined ? outbound !== undefined : isSeed && linkProblem === undefined)
  const meant = (target === undefined ? gossip.members().filter(isMeant) : [target]).toSorted(
    (a, b) => Number(isLive(a)) - Number(isLive(b)),
  )
  const examine = async (member: Member): Promise<Examination> => {
    const { name, address, gossipPort, status } = member
    const answer = isLive(member) && linkProblem === undefined ? await call(member) : undefined
    const large = answer?.result === 'answered' ? await call(member, LARGE_CALL_BYTES) : undefined
    const isWell = large?.result === 'answered' || (status === 'left' && member.isStopped !== true)
    const findings = isWell ? [] : [large === undefined ? unlinked(gossip, member, answer) : largeCallLost(member, large)]
    return {
      name,
      address: formatAddress(address, gossipPort),
      status: isLive(member) ? 'alive' : status === 'left' ? 'left' : 'failed',
      findings,
    }
  }
  return { examined: await Promise.all(meant.slice(0, MAX_EXAMINED).map(examine)), skipped: Math.max(0, meant.length - MAX_EXAMINED) }
}

export interface ReportedClock {
  readonly name: string
  readonly clockAheadMs?: number
}

/** Adds the wrong clocks that outbound members have reported. Nobody can ask one that refuses the seeds' certificates for that reason. */
export function withClocks(examined: readonly Examination[], clocks: readonly ReportedClock[]): Examination[] {
  const offsets = new Map(clocks.map(({ name, clockAheadMs }) => [name, clockAheadMs]))
  return examined.map((one) => {
    const aheadMs = offsets.get(one.name)
    if (aheadMs === undefined) return one
    const finding: Finding = {
      code: 'clock-wrong',
      severity: 'warning',
      sentence: `The clock of ${one.name} was ${formatOffset(aheadMs)} at its last report.`,
      evidence: [],
      advice: `Certificates and windows need the right time. On ${one.name}, run timedatectl set-ntp true, and restart the agent.`,
    }
    return { ...one, findings: [finding, ...one.findings] }
  })
}

/** An outbound member's examination of itself. */
export function examineOwnLink({ self, linkProblem }: OutboundGossip): Examination {
  const findings = linkProblem === undefined ? [] : [ownLinkMissing(self, linkProblem)]
  return { name: self.name, address: formatAddress(self.address, self.gossipPort), status: 'self', findings }
}

function ownLinkMissing({ name }: Member, problem: string): Finding {
  return {
    code: 'outbound-unlinked',
    severity: 'problem',
    sentence: `${name} is an outbound member, and has no link to a seed.`,
    evidence: [problem],
    advice:
      "Let it connect to a seed's swarm port, directly or through HTTPS_PROXY. To give it another address: polycast up --join HOST:PORT",
  }
}

function largeCallLost({ name }: Member, { reason }: PortAnswer): Finding {
  return {
    code: 'large-packets-lost',
    severity: 'problem',
    sentence: `${name} answers a small call, but not a large one. Its line is congested, or the MTU of something between is too small.`,
    evidence: [`a call of ${LARGE_CALL_BYTES} bytes: ${reason}`],
    advice: "If that lasts, have the site's router clamp the TCP MSS, or lower the MTU of the site's machines.",
  }
}

function unlinked(gossip: OutboundGossip, member: Member, answer: PortAnswer | undefined): Finding {
  if (gossip.linkProblem !== undefined) return ownLinkMissing(gossip.self, gossip.linkProblem)
  const { name, outbound } = member
  if (member.isStopped === true)
    return {
      code: 'outbound-unlinked',
      severity: 'warning',
      sentence: `${name} was stopped ${formatDuration(gossip.goneForMs(name))} ago, and gets no delivery until it starts again.`,
      evidence: [],
      advice: `Start it with polycast up. If it is gone for good: polycast forget ${name}`,
    }
  const state = answer === undefined ? `it has been listed as dead for ${formatDuration(gossip.goneForMs(name))}` : answer.reason
  if (outbound === undefined)
    return {
      code: 'outbound-unlinked',
      severity: 'problem',
      sentence: `${name} cannot be reached through this member's seed, ${gossip.self.outbound!.seed}.`,
      evidence: [state],
      advice: `On that seed, run: polycast doctor ${name}`,
    }
  const others = gossip.members().filter((one) => one.outbound?.site === outbound.site && one.name !== name && one.status !== 'left')
  const alive = others.filter(isLive).length
  const cause =
    others.length === 0 ? 'It is off, or its line is down.' : alive > 0 ? "Its site's line works." : "Its site's line or power may be down."
  return {
    code: 'outbound-unlinked',
    severity: 'problem',
    sentence: `${name} is an outbound member, and no seed has a link with it. ${cause}`,
    evidence: [
      state,
      `its last link went from ${outbound.seenAddress} to the seed ${outbound.seed}`,
      ...(others.length === 0 ? [] : [`alive at its site: ${alive} of ${others.length} other members`]),
    ],
    advice: `If it runs, polycast doctor there says why it has no link. If it is gone for good: polycast forget ${name}`,
  }
}
