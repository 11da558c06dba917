/**
 * The side of a question's keeper: of all nodes that want to know the same of a registry, one is sent to ask it, and its answer is given to the others.
 *
 * An answer is given to those alone who were waiting when its errand was handed out: what a registry says afterwards is newer than their question, so that
 * nobody gets a tag as it was before he asked. Those who come meanwhile share the next errand, unless the answer holds for ever. Where many come one after
 * the other, errands are spaced.
 */
import type { Clock } from '../clock.ts'
import { fail } from '../errors.ts'

/** An answer, or the number of an errand: whoever gets that one asks the registry and tells the answer by this number. */
export type Turn<Answer> = { readonly answer: Answer } | { readonly errand: number }

interface Waiting<Answer> {
  readonly resolve: (turn: Turn<Answer>) => void
}

interface Question<Answer> {
  /** The errand under way, and who waits for its answer. */
  errand: { readonly number: number; readonly waiting: Waiting<Answer>[]; readonly cancelLease: () => void } | undefined
  /** Who came since. */
  waiting: Waiting<Answer>[]
  /** When the last errands were handed out. */
  readonly handedOutAt: number[]
  cancelTimer: () => void
}

/** Whoever has not told an answer by then is gone, or gets none, ms: those who wait get what is known without it, or another one tries. */
const LEASE_MS = 10_000
/** No more errands of one question than this are handed out within this time, ms: the next one serves all who come meanwhile. */
const MAX_ERRANDS = 3
const SPACING_MS = 1000
/** Questions that are under way at once; whoever comes with another one asks for himself. */
const MAX_QUESTIONS = 10_000

export class Errands<Answer> {
  readonly #clock: Clock
  readonly #questions: Map<string, Question<Answer>> = new Map()
  readonly #known: (key: string) => Answer | undefined
  #next = 1

  /** `known` gives what is known of a question where no answer comes. */
  constructor(clock: Clock, known: (key: string) => Answer | undefined = () => undefined) {
    this.#clock = clock
    this.#known = known
  }

  /** Errors: overloaded. */
  take(key: string): Promise<Turn<Answer>> {
    const question = this.#questions.get(key) ?? { errand: undefined, waiting: [], handedOutAt: [], cancelTimer: () => undefined }
    if (!this.#questions.has(key)) {
      if (this.#questions.size >= MAX_QUESTIONS)
        return Promise.reject(fail('overloaded', { reason: 'too much is being asked of registries' }))
      this.#questions.set(key, question)
    }
    return new Promise((resolve) => {
      question.waiting.push({ resolve })
      this.#handOut(key, question)
    })
  }

  /** Tells the answer of an errand; undefined is none, so that another one has to go. One that `isLasting` is for those as well who came meanwhile. */
  tell(key: string, number: number, answer: Answer | undefined, isLasting: boolean = false): void {
    const question = this.#questions.get(key)
    if (question?.errand?.number !== number) return
    const { waiting, cancelLease } = question.errand
    cancelLease()
    question.errand = undefined
    if (answer === undefined) question.waiting.unshift(...waiting)
    else for (const { resolve } of isLasting ? [...waiting, ...question.waiting.splice(0)] : waiting) resolve({ answer })
    this.#handOut(key, question)
  }

  #handOut(key: string, question: Question<Answer>): void {
    question.cancelTimer()
    if (question.errand !== undefined) return
    const now = this.#clock.now()
    const { handedOutAt } = question
    while (handedOutAt[0] !== undefined && handedOutAt[0] <= now - SPACING_MS) handedOutAt.shift()
    const isSpaced = handedOutAt.length >= MAX_ERRANDS
    if (isSpaced || (question.waiting.length === 0 && handedOutAt.length > 0)) {
      question.cancelTimer = this.#clock.schedule(handedOutAt.at(isSpaced ? -MAX_ERRANDS : -1)! + SPACING_MS - now, () =>
        this.#handOut(key, question),
      )
      return
    }
    const [first, ...others] = question.waiting
    if (first === undefined) return void this.#questions.delete(key)
    const number = this.#next++
    const cancelLease = this.#clock.schedule(LEASE_MS, () => this.tell(key, number, this.#known(key)))
    question.errand = { number, waiting: others, cancelLease }
    question.waiting = []
    handedOutAt.push(now)
    first.resolve({ errand: number })
  }
}
