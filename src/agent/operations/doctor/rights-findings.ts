/** Names the outbound members that can do more than receive. */
import type { Finding } from '../../cluster/gossip/examination/findings.ts'
import { isLimited, type Member } from '../../cluster/membership/member.ts'

const MAX_NAMED = 10

export function rightsFindings(members: readonly Member[]): Finding[] {
  const expected = members.filter(({ status, isStopped }) => status !== 'left' || isStopped)
  const full = expected.filter((one) => one.outbound !== undefined && !isLimited(one))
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
