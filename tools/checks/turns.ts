/** Limits how many programs the checks run at a time. All parts share the limit, so no core idles while any part has work left. */
import { availableParallelism } from 'node:os'
import { runChild, type ChildOptions, type ChildResult } from './child.ts'
import type { Context } from './part.ts'

/** Runs a limited number of jobs at once. The longest waiting job begins first, so that no core idles at the end. */
export class Turns {
  readonly #maxAtOnce: number
  readonly #waiting: { readonly expectedMs: number; readonly places: number; readonly begin: () => void }[] = []
  #running = 0

  constructor(maxAtOnce: number) {
    this.#maxAtOnce = maxAtOnce
  }

  /** Runs a job once there is room for it. Jobs of the same length begin in the order of the calls. A job that is alone goes first. */
  async run<T>(givenMs: number, job: () => Promise<T>, isAlone: boolean = false): Promise<T> {
    const [expectedMs, places] = isAlone ? [Infinity, this.#maxAtOnce] : [givenMs, 1]
    await new Promise<void>((begin) => {
      const shorter = this.#waiting.findIndex((other) => other.expectedMs < expectedMs)
      this.#waiting.splice(shorter < 0 ? this.#waiting.length : shorter, 0, { expectedMs, places, begin })
      // The other parts of a stage add their jobs before the first one begins.
      setImmediate(() => this.#fill())
    })
    try {
      return await job()
    } finally {
      this.#running -= places
      this.#fill()
    }
  }

  #fill(): void {
    while (this.#running + (this.#waiting[0]?.places ?? Infinity) <= this.#maxAtOnce) {
      const { places, begin } = this.#waiting.shift()!
      this.#running += places
      begin()
    }
  }
}

/** Tests wait much, so it takes four programs to keep two cores busy. More would slow each test and save no time. */
const FOREGROUND: Turns = new Turns(Math.min(4, 2 * availableParallelism()))

/** For programs that only compute, at the lowest priority: they use the time in which the other tests wait. */
const BACKGROUND: Turns = new Turns(Math.min(2, availableParallelism()))

/** The turns that a part's programs take. */
export function turnsOf({ priority }: Context): Turns {
  return priority === 'lowest' ? BACKGROUND : FOREGROUND
}

/**
 * Runs a tool of the checks. Tools begin before all tests, because their complaints are the quickest to fix. They may get little of the
 * CPU, so only the deadline of all checks limits them.
 */
export function runInTurn(context: Context, command: string, args: readonly string[], env: ChildOptions['env'] = {}): Promise<ChildResult> {
  const { root, deadline, priority } = context
  return turnsOf(context).run(Infinity, () =>
    runChild(command, args, { cwd: root, env, limitMs: Math.max(1, deadline - performance.now()), priority }),
  )
}
