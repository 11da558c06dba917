/** Decides what `polycast status` reports as wrong. A `problem` changes its exit code, and a `warning` does not. */
import { version } from '../package-version.ts'
import { count, formatDuration, formatTime } from '../terminal/formatting.ts'
import { namesText } from '../terminal/outcome-view.ts'
import type { Answers, Status } from './status-report.ts'

/** A certificate is renewed when it has 20 days left. If it has less than this margin left, renewal has been failing for a long time. */
const CERTIFICATE_MARGIN_MS = 7 * 86_400_000
/** Log lines older than this are not shown. Among the recent lines, only the latest `MAX_LOG_CODES` codes are explained. */
const RECENT_MS = 15 * 60_000
const MAX_LOG_CODES = 3
/** These log codes are skipped, because `status` reports their cause as a separate problem for as long as it lasts. */
const SAID_OTHERWISE: ReadonlySet<string> = new Set([
  'member-dead',
  'machine-retired',
  'join-unanswered',
  'standing-link-down',
  'not-reached',
  'store-damaged',
])

type Problem = Status['problems'][number]

/** The problems of an agent that answers, and then its warnings. */
export async function problemsOf(answers: Answers, cluster: NonNullable<Status['cluster']>, now: number): Promise<Problem[]> {
  const [{ seedFindings }, { diskFindings }, { damagedAgoMs, damageFindings }, { diskFaultFindings }] = await Promise.all([
    import('../../agent/operations/doctor/seed-findings.ts'),
    import('../../agent/operations/doctor/full-disks.ts'),
    import('../../agent/operations/doctor/damaged-stores.ts'),
    import('../../agent/operations/doctor/write-probe.ts'),
  ])
  const { info, members, own } = answers
  // A machine that is shut out lists all others as silent or dead, which says nothing about the cluster.
  if (own.refusal !== undefined) return [problem(own.refusal.code, own.refusal.message, own.refusal.advice)]
  const isSecured = members.some(({ name, certificateExpiresAt }) => name === info.name && certificateExpiresAt !== undefined)
  const seesCluster = info.isRetired !== true && info.linkProblem === undefined
  const findings = [
    ...diskFindings(info.name, own.fullDisk),
    ...diskFaultFindings(info.name, own.diskFault),
    ...damageFindings(info.name, damagedAgoMs(own.logCodes ?? [])),
    ...(isSecured && seesCluster ? seedFindings(members) : []),
  ]
  const all: Problem[] = [
    ...agentProblems(answers, isSecured, now),
    ...memberProblems(answers, cluster, isSecured),
    ...findings.map(({ code, severity, sentence, advice }) =>
      problem(code, sentence, advice, severity === 'problem' || code === 'no-seed'),
    ),
    ...(await logWarnings(answers)),
  ]
  return all.toSorted((a, b) => Number(a.severity === 'warning') - Number(b.severity === 'warning'))
}

/** The problem of an agent that does not answer. `machine` is undefined if the agent is on another machine. */
export function silenceProblem(api: string, machine: Status['machine']): Problem {
  if (machine === undefined)
    return problem(
      'agent-silent',
      `No agent answers at ${api}.`,
      'Run polycast status on its machine, without --api. Give --data if its data directory is not the usual one.',
    )
  if (machine.pid !== undefined) {
    const advice = 'It may be starting or stopping. If its API is elsewhere, give --api. If it hangs, run polycast restart.'
    return problem('agent-silent', `The agent runs as process ${machine.pid}, and does not answer at ${api}.`, advice)
  }
  if (machine.isRetired === true)
    return problem('agent-down', 'This machine is retired, and its agent is not running.', returnAdvice(machine.isSecured === true))
  const isUpEnough = machine.isSecured === true || machine.name === undefined
  const command = isUpEnough ? 'polycast up' : machine.isService ? 'polycast restart' : 'polycast agent, and the flags that it had'
  return problem('agent-down', 'The agent is not running.', `Start it with ${command}.`)
}

function* agentProblems({ info, own, members }: Answers, isSecured: boolean, now: number): Generator<Problem> {
  if (own.readiness.status === 'not-ready')
    yield problem('not-ready', `The agent takes no orders: ${own.readiness.reason}`, 'If this lasts, read its log.')
  if (info.isRetired === true) yield problem('retired', 'This machine is retired, and stays out of the cluster.', returnAdvice(isSecured))
  else if (info.linkProblem !== undefined)
    yield problem('no-standing-link', `This outbound member has no link to a seed: ${info.linkProblem}.`, 'Run: polycast doctor')
  if (own.reachProblem !== undefined) yield problem(own.reachProblem.code, own.reachProblem.message, own.reachProblem.advice)
  const end = members.find(({ name }) => name === info.name)?.certificateExpiresAt ?? Infinity
  if (end - now < CERTIFICATE_MARGIN_MS) {
    const advice = 'The agent renews it at a seed, so check that it reaches one: polycast doctor'
    yield problem('certificate-ending', `Its certificate ${end < now ? 'has ended' : 'ends'} at ${formatTime(end)}.`, advice)
  }
  if (info.version !== version()) {
    const advice =
      'If you have installed a version here, polycast restart starts it. polycast upgrade changes only the agent, not this command.'
    yield problem('other-version', `The agent runs version ${info.version}, and this command is of ${version()}.`, advice, false)
  }
}

function* memberProblems(
  { info }: Answers,
  { alive, suspect, dead, stopped }: NonNullable<Status['cluster']>,
  isSecured: boolean,
): Generator<Problem> {
  const subject = (names: readonly string[]): string => `${namesText(names)} ${names.length === 1 ? 'is' : 'are'}`
  if (dead.length > 0)
    yield problem(
      'members-dead',
      `${subject(dead)} dead.`,
      'polycast doctor says why. Retire one that is gone for good with polycast forget NAME.',
    )
  if (suspect.length > 0) yield problem('members-suspect', `${subject(suspect)} not answering.`, 'polycast doctor says why.', false)
  if (stopped.length > 0) {
    const advice = 'A delivery for a stopped member fails, unless it stands. Retire one for good with polycast forget NAME.'
    yield problem('members-stopped', `${subject(stopped)} stopped, and still expected.`, advice, false)
  }
  if (alive.length + suspect.length + dead.length + stopped.length > 1 || info.isRetired === true || info.outbound) return
  const isFirst = info.isSeed || !isSecured
  const advice =
    isFirst && isSecured
      ? 'To add machines, run polycast token create.'
      : 'If it should have, run polycast doctor ADDRESS with that of a seed.'
  yield problem('alone', 'The agent has met no other member.', advice, !isFirst)
}

async function logWarnings({ own }: Answers): Promise<Problem[]> {
  const { LOG_CODES } = await import('../../agent/monitoring/log-code-table.ts')
  const rows: Readonly<Record<string, { readonly meaning: string } | undefined>> = LOG_CODES
  const recent = (own.logCodes ?? []).filter(({ code, ageMs }) => ageMs < RECENT_MS && !SAID_OTHERWISE.has(code))
  recent.sort((a, b) => a.ageMs - b.ageMs)
  const warnings = recent.slice(0, MAX_LOG_CODES).map(({ code, lines, ageMs }) => {
    const advice = `${count(lines, 'line')} in its log, the last ${formatDuration(Math.round(ageMs))} ago. See polycast explain ${code}`
    return problem(code, rows[code]?.meaning ?? `The log has the code ${code}.`, advice, false)
  })
  const more = recent.slice(MAX_LOG_CODES).map(({ code }) => code)
  if (more.length === 0) return warnings
  return [...warnings, problem('more-log-codes', `Its log also has ${more.join(', ')}.`, 'See polycast explain CODE', false)]
}

function returnAdvice(isSecured: boolean): string {
  return `To bring it back, ${isSecured ? 'run polycast up' : 'start its agent and run polycast join ADDRESS'}.`
}

function problem(code: string, message: string, advice: string, isProblem: boolean = true): Problem {
  return { code, severity: isProblem ? 'problem' : 'warning', message, advice }
}
