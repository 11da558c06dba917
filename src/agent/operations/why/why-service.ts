/** The part of `polycast why` that every agent runs. It loads the rest when a user or another node asks. */
import type { Asker } from '../../deliveries/orders/sight/viewers.ts'
import type { WhyParts } from './why-parts.ts'
import type { WhyQuestion, WhyReport } from './why-report.ts'

export class WhyService {
  readonly #parts: WhyParts

  constructor(parts: WhyParts) {
    this.#parts = parts
    parts.calls.handleOnceLoaded(['why.facts'], async () => {
      const [{ WHY_FACTS }, { ownFacts }] = await Promise.all([import('./why-calls.ts'), import('./own-facts.ts')])
      parts.calls.handle(WHY_FACTS, async (question, from) => ownFacts(parts, question, parts.deliveries.viewers.ofCall(from, question)))
    })
  }

  /** Errors: subject-not-found, member-unreachable. */
  async explain(question: WhyQuestion, signer?: Asker['signer']): Promise<WhyReport> {
    const [{ gather, sourcesOf }, { judge }] = await Promise.all([import('./gathering.ts'), import('./judging/judge.ts')])
    const report = judge(await gather(sourcesOf(this.#parts, signer), question))
    const notice = this.#parts.deliveries.viewers.noticeFor(signer)
    return notice === undefined ? report : { ...report, notes: [...report.notes, notice] }
  }
}
