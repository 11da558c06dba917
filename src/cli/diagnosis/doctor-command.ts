/** `polycast doctor`: prints the faults of a member or the way to it, with evidence and advice. */
import type { FullExamination, FullReport } from '../../agent/operations/doctor/report.ts'
import type { Context } from '../client/context.ts'
import { count, formatBytes, formatDuration, formatLinkRate, printable } from '../terminal/formatting.ts'
import { multicastLines } from './multicast-view.ts'

/** Links or receivers that are shown; the JSON has more. */
const MAX_SPEEDS = 5
/** Some member has a problem. */
const EXIT_PROBLEM = 3

/** Runs the command; gives its exit code. */
export async function doctor(context: Context, target: string | undefined): Promise<number> {
  const report = await context.api.json('POST /v1/doctor', { body: { target } })
  context.report(report, () => reportText(report, target, context.isVerbose))
  const isWell = report.examined.every(({ findings }) => findings.every(({ severity }) => severity !== 'problem'))
  return isWell ? 0 : EXIT_PROBLEM
}

function reportText(report: FullReport, target: string | undefined, isVerbose: boolean): string {
  const { node, examined, skipped, multicast } = report
  const lines = examined.flatMap((one) => examinationLines(one))
  if (multicast !== undefined) {
    lines.push(...multicastLines(multicast, isVerbose))
    for (const finding of multicast.findings) lines.push(...findingLines(finding, '  '))
  }
  for (const finding of report.cluster ?? []) lines.push(...findingLines(finding, 'The cluster: '))
  lines.push(...speedLines(report, target))
  if (examined.length > 2) lines.push('The paths between other members were not tried. To try them, run polycast doctor on those.')
  const well = examined.filter(({ findings }) => findings.length === 0).length
  lines.push(`${printable(node)} examined ${examined.length}: ${well} well, ${examined.length - well} not`)
  if (skipped > 0) lines.push(`${count(skipped, 'member')} not examined, as there are so many: name one to examine it`)
  return lines.map((line) => `${line}\n`).join('')
}

function examinationLines({ name, address, status, findings, deliveries }: FullExamination): string[] {
  const where = name === address ? '' : ` (${printable(address)}${status === 'self' ? ', this node' : ''})`
  const head = `${printable(name)}${where}: `
  if (findings.length === 0) {
    const { from } = deliveries ?? {}
    // Only this direction may have gone untested.
    const untried =
      from?.result === 'unknown' ? `; whether it reaches this node for deliveries is not known: ${printable(from.reason)}` : ''
    return [`${head}well${untried}`]
  }
  return findings.flatMap((finding, at) => findingLines(finding, at === 0 ? head : '  '))
}

/** The slowest receivers of the last transfers. If a member was named, its links are shown instead. */
function speedLines({ links = [], receivers = [] }: Partial<FullReport>, target: string | undefined): string[] {
  const rows =
    target === undefined
      ? receivers.map((one) => ({ ...one, label: `to ${one.name}, from ${count(one.members, 'member')}` }))
      : links.map((one) => ({ ...one, label: `from ${one.from} to ${one.to}` }))
  if (rows.length === 0) return []
  const shown = rows.slice(0, MAX_SPEEDS).map((row) => ({ ...row, label: printable(row.label) }))
  const width = Math.max(...shown.map(({ label }) => label.length))
  return [
    rows.length > MAX_SPEEDS
      ? `The last transfers over links, the slowest ${MAX_SPEEDS} of ${rows.length}:`
      : 'The last transfers over links:',
    ...shown.map(({ label, bytesPerSec, bytes, at }) => {
      const ago = formatDuration(Math.max(0, Date.now() - at))
      return `  ${label.padEnd(width)}  ${formatLinkRate(bytesPerSec).padStart(11)}  ${formatBytes(bytes)}, ${ago} ago`
    }),
  ]
}

function findingLines({ code, severity, sentence, evidence, advice }: FullExamination['findings'][number], head: string): string[] {
  return [
    `${head}${severity}: ${printable(sentence)} [${code}]`,
    ...evidence.map((line) => `    ${printable(line)}`),
    `  What to do: ${printable(advice)}`,
  ]
}
