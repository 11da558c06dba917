/** `polycast why`: prints the cause that limited a delivery, with evidence and advice. */
import type { WhyQuestion, WhyReport } from '../../agent/operations/why/why-report.ts'
import type { Context } from '../client/context.ts'
import { Failure, failure } from '../client/failure.ts'
import { formatLines } from '../terminal/formatting.ts'

/** Runs the command; gives its exit code. */
export async function why(context: Context, subject: string | undefined, options: Pick<WhyQuestion, 'kind'>): Promise<void> {
  const query = new URLSearchParams({ ...(subject !== undefined && { subject }), ...(options.kind && { kind: options.kind }) })
  const report = await context.api.json<WhyReport>('GET', `/v1/why?${query.toString()}`).catch(async (error: unknown) => {
    if (!(error instanceof Failure && error.body.code === 'route-not-found')) throw error
    throw await failure('usage', {
      reason: 'This agent is an older version, which does not support polycast why. Ask a newer one with --api.',
    })
  })
  context.report(report, () => whyText(report))
}

function whyText({ summary, cause, sentence, evidence, bound, advice, notes }: WhyReport): string {
  const verdict = [`${sentence} [${cause}]`, ...evidence.map((line) => `    ${line}`), ...(bound ? [bound.sentence] : [])]
  return formatLines([summary, ...verdict, `What to change: ${advice}`, ...notes])
}
