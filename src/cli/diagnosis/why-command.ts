/** `polycast why`: prints the cause that limited a delivery, with evidence and advice. */
import type { WhyQuestion, WhyReport } from '../../agent/operations/why/why-report.ts'
import type { Context } from '../client/context.ts'
import { formatLines } from '../terminal/formatting.ts'

/** Runs the command; gives its exit code. */
export async function why(context: Context, subject: string | undefined, options: Pick<WhyQuestion, 'kind'>): Promise<void> {
  const report = await context.api.json('GET /v1/why', { query: { subject, kind: options.kind } })
  context.report(report, () => whyText(report))
}

function whyText({ summary, cause, sentence, evidence, bound, advice, notes }: WhyReport): string {
  const verdict = [`${sentence} [${cause}]`, ...evidence.map((line) => `    ${line}`), ...(bound ? [bound.sentence] : [])]
  return formatLines([summary, ...verdict, `What to change: ${advice}`, ...notes])
}
