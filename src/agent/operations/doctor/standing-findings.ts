/**
 * Finds the causes that shut a machine out of a secured cluster: a refused certificate, a wrong clock, NAT. These are pure functions.
 *
 * Each of them makes keys look wrong and ports look closed, so its finding replaces those symptoms. If this node is the one that is shut
 * out, its view of the others is worthless, and the report has only this node.
 */
import { formatOffset } from '../../../core/lib/quantities.ts'
import type { PolycastError } from '../../../system/errors.ts'
import type { Finding, FindingCode } from '../../cluster/gossip/examination/findings.ts'
import { natAdvice } from '../../cluster/gossip/examination/silent-host.ts'
import { CLOCK_TOLERANCE_MS } from '../../credentials/certificates/certificates.ts'
import type { Introduction } from '../../credentials/certificates/join-client.ts'
import type { FullExamination, FullReport } from './report.ts'
import type { Standing } from './introductions.ts'

/** The most members that a finding's evidence names. */
const MAX_NAMED = 3
const SET_CLOCK = 'timedatectl set-ntp true'

/** In a secured cluster the seeds hand out the gossip key, so the advice to set one by hand does not apply. */
const KEY_FINDINGS: readonly FindingCode[] = ['encrypted-there', 'plain-there', 'unreadable-senders', 'wrong-key']
const KEY_ADVICE = `Run polycast doctor on that machine: it may be revoked, belong to another cluster, or reach no seed. To admit it, ${joinAgain('NAME')}.`

export function withStanding(report: FullReport, standing: Standing): FullReport {
  const { node, examined } = report
  // A machine that this node does not accept is no witness.
  const witnesses = standing.introductions.filter(({ itsFault }) => itsFault === undefined || isDated(itsFault))
  const clock = ownClock(node, witnesses)
  const isRefused = examined.some(({ deliveries }) => deliveries?.to.result === 'closed')
  const cause = ownRefusal(node, witnesses) ?? (isRefused ? clock : undefined) ?? ownNat(report, witnesses, standing.addresses)
  const self = examined.find(({ status }) => status === 'self')
  if (cause !== undefined && self !== undefined)
    return { ...report, examined: [{ ...self, findings: [cause] }], skipped: 0, multicast: undefined, links: [], receivers: [] }
  const judge = (one: FullExamination): readonly Finding[] => {
    const findings = one.findings.map((finding) => (KEY_FINDINGS.includes(finding.code) ? { ...finding, advice: KEY_ADVICE } : finding))
    if (one === self) return clock === undefined ? findings : [clock, ...findings]
    const revokedAt = findings[0]?.code === 'name-unknown' ? standing.revokedNames.get(one.name) : undefined
    if (revokedAt !== undefined)
      return [revoked(one.name, [`it was revoked at ${new Date(revokedAt).toISOString()}, and is no member now`])]
    const met = standing.introductions.find(({ name }) => name === one.name)
    if (met === undefined) return findings
    if (met.itsFault !== undefined && !isDated(met.itsFault)) return [refusal(one.name, met.itsFault, [`${node} refuses its certificate`])]
    if (isOff(met)) return clock === undefined ? [itsClock(node, met, witnesses), ...findings.filter(isNoClosedPort)] : findings
    return met.itsFault === undefined ? findings : [refusal(one.name, met.itsFault, ['the two clocks agree'])]
  }
  return { ...report, examined: examined.map((one) => ({ ...one, findings: judge(one) })) }
}

/** One member that knows of a revocation is enough. Other refusals count only if no member accepts the certificate. */
function ownRefusal(node: string, witnesses: readonly Introduction[]): Finding | undefined {
  const revoking = witnesses.filter(({ ownFault }) => ownFault?.code === 'certificate-revoked' || ownFault?.code === 'certificate-replaced')
  const timely = witnesses.filter((one) => !isOff(one))
  const refusing = revoking.length > 0 ? revoking : timely.every(({ ownFault }) => ownFault !== undefined) ? timely : []
  const evidence = refusing.slice(0, MAX_NAMED).map(({ name }) => `${name} refuses its certificate`)
  return refusing[0] && refusal(node, refusing[0].ownFault!, evidence)
}

/** This node's clock is the wrong one if most members, and at least two, agree with each other against it. */
function ownClock(node: string, witnesses: readonly Introduction[]): Finding | undefined {
  const middle = witnesses.toSorted((a, b) => a.aheadMs - b.aheadMs)[Math.floor(witnesses.length / 2)]
  if (middle === undefined || !isOff(middle)) return undefined
  const agreeing = witnesses.filter((one) => isOff(one) && Math.abs(one.aheadMs - middle.aheadMs) <= CLOCK_TOLERANCE_MS)
  if (agreeing.length < 2 || agreeing.length <= witnesses.length / 2) return undefined
  return wrongClock(
    node,
    -middle.aheadMs,
    agreeing.map(({ name }) => name),
  )
}

function itsClock(node: string, { name, aheadMs }: Introduction, witnesses: readonly Introduction[]): Finding {
  const agreeing = witnesses.filter((one) => !isOff(one)).map((one) => one.name)
  if (agreeing.length > 0) return wrongClock(name, aheadMs, [node, ...agreeing])
  return {
    code: 'clock-wrong',
    severity: 'problem',
    sentence: `The clock of ${name} or of ${node} is wrong: that of ${name} is ${formatOffset(aheadMs)}.`,
    evidence: ['no third member confirms either clock'],
    advice: `Certificates need the right time. Compare both with date -u, and set the wrong one with: ${SET_CLOCK}`,
  }
}

function wrongClock(name: string, aheadMs: number, agreeing: readonly string[]): Finding {
  return {
    code: 'clock-wrong',
    severity: 'problem',
    sentence: `The clock of ${name} is wrong: it is ${formatOffset(aheadMs)}.`,
    evidence: [`the clocks of ${agreeing.slice(0, MAX_NAMED).join(', ')} agree with each other`],
    advice: `Certificates need the right time. On ${name}, run: ${SET_CLOCK}`,
  }
}

/** A translated address is harmless as long as members can connect back. */
function ownNat({ node, examined }: FullReport, witnesses: readonly Introduction[], addresses: readonly string[]): Finding | undefined {
  const seen = witnesses.flatMap(({ name, seenAddress }) => (seenAddress === undefined ? [] : [{ name, address: seenAddress }]))
  const [first] = seen
  if (first === undefined || seen.some(({ address }) => addresses.includes(address.replace(/%.*/, '')))) return undefined
  if (examined.some(({ deliveries }) => deliveries?.from.result === 'answered')) return undefined
  const isFailing = ({ deliveries, findings }: FullExamination): boolean =>
    (deliveries !== undefined && deliveries.from.result !== 'unknown') || findings.some(({ code }) => code.startsWith('udp-blocked'))
  if (!examined.some(isFailing)) return undefined
  return {
    code: 'behind-nat',
    severity: 'problem',
    sentence: `${node} is behind NAT: members see it at ${first.address}, and none reaches the address that it advertises.`,
    evidence: seen.slice(0, MAX_NAMED).map(({ name, address }) => `${name} sees its connections come from ${address}`),
    advice: natAdvice(node, first.address),
  }
}

function refusal(name: string, { code, message, advice }: PolycastError, evidence: readonly string[]): Finding {
  if (code === 'certificate-revoked') return revoked(name, evidence)
  return { code: 'certificate-refused', severity: 'problem', sentence: message, evidence, advice }
}

/** A token for the name gives a machine the limits and fixed tags that it had. */
function joinAgain(name: string): string {
  return `run polycast token create --name ${name} on a seed, then run the command it prints on that machine`
}

function revoked(name: string, evidence: readonly string[]): Finding {
  const advice = `If that was meant, stop its agent. To readmit it, ${joinAgain(name)}.`
  return { code: 'revoked', severity: 'problem', sentence: `${name} was revoked: the cluster shuts it out.`, evidence, advice }
}

function isOff({ aheadMs }: Introduction): boolean {
  return Math.abs(aheadMs) > CLOCK_TOLERANCE_MS
}

function isDated({ code }: PolycastError): boolean {
  return code === 'certificate-early' || code === 'certificate-expired'
}

function isNoClosedPort({ code }: Finding): boolean {
  return !code.startsWith('deliveries-blocked')
}
