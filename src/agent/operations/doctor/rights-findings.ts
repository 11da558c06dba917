/** Names the outbound members that can do more than receive, and the agents that would not keep limited members to their rights. */
import { isLive } from '../../cluster/calls/member-calls.ts'
import type { Finding } from '../../cluster/gossip/examination/findings.ts'
import { isLimited, type Member } from '../../cluster/membership/member.ts'
import { hasFeature } from '../../cluster/membership/protocol.ts'

const MAX_NAMED = 10

export function rightsFindings(members: readonly Member[]): Finding[] {
  const expected = members.filter(({ status, isStopped }) => status !== 'left' || isStopped)
  const full = expected.filter((one) => one.outbound !== undefined && !isLimited(one))
  const older = expected.filter((one) => isLive(one) && one.swarmPort > 0 && !hasFeature(one.protocol, 'limited-members'))
  const findings: Finding[] = []
  if (full.length > 0)
    findings.push({
      code: 'outbound-unlimited',
      severity: 'warning',
      sentence:
        'Some outbound members have the gossip key, see the whole cluster, and can run its event handlers. So can a thief who has one.',
      evidence: [`not limited: ${namesOf(full)}`],
      advice:
        'If such a machine only receives, revoke it, and join it again with a token from: polycast token create --name NAME --limited',
    })
  if (older.length > 0 && expected.some(isLimited))
    findings.push({
      code: 'limits-unknown',
      severity: 'warning',
      sentence: 'Agents before 0.5.0 take a limited member for a full one, and would answer all its calls.',
      evidence: [`older agents: ${namesOf(older)}`],
      advice: 'Upgrade them.',
    })
  return findings
}

function namesOf(members: readonly Member[]): string {
  const more = members.length - MAX_NAMED
  return (
    members
      .slice(0, MAX_NAMED)
      .map(({ name }) => name)
      .join(', ') + (more > 0 ? `, and ${more} more` : '')
  )
}
