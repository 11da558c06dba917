/** The claims of a worker thread on the budget of memory. The main thread keeps them, and ends them when the thread is gone. */
import { unlessAborted } from '../waiting.ts'
import type { Budget, Claim, Urgency } from './memory-budget.ts'

/** The main thread's end. The worker numbers its claims. */
export class ThreadClaims {
  readonly #budget: Budget
  readonly #claims: Map<number, Claim> = new Map()
  #isClosed = false

  constructor(budget: Budget) {
    this.#budget = budget
  }

  /** See `Claim`. With `mayWait` it is `waitFor`, and otherwise `tryHold`. */
  async hold(id: number, bytes: number, { mayWait, urgency }: HoldOptions): Promise<boolean> {
    if (this.#isClosed) return false
    const claim = this.#claims.get(id) ?? this.#budget.claim(urgency)
    this.#claims.set(id, claim)
    return mayWait ? claim.waitFor(bytes).then(() => true) : claim.tryHold(bytes)
  }

  release(id: number): void {
    this.#claims.get(id)?.release()
    this.#claims.delete(id)
  }

  /** Gives back all memory of the thread. Requests that arrive afterwards are refused. */
  close(): void {
    this.#isClosed = true
    for (const id of this.#claims.keys()) this.release(id)
  }
}

interface HoldOptions {
  readonly mayWait: boolean
  readonly urgency: Urgency
}

/** The worker's end. `main` makes the calls to its `ThreadClaims`. A claim that never holds memory costs no message. */
export function budgetThrough(main: Pick<ThreadClaims, 'hold' | 'release'>): Budget {
  let claims = 0
  return {
    claim(urgency = 'normal') {
      const id = claims++
      let isKnown = false
      const hold = (bytes: number, mayWait: boolean): Promise<boolean> => {
        isKnown = true
        return main.hold(id, bytes, { mayWait, urgency })
      }
      const release = (): void => void (isKnown && main.release(id))
      return {
        tryHold: (bytes) => hold(bytes, false),
        async waitFor(bytes, signal) {
          await unlessAborted(hold(bytes, true), signal).catch((error: unknown) => {
            release()
            throw error
          })
        },
        release,
      }
    },
  }
}
