/**
 * Chooses the last messages of a topic over all its publishers (docs/specs/16-chains.md §7).
 *
 * The publishers' wall clocks give the order, so all nodes find the same one. A clock that is plainly wrong is replaced by the age of the
 * message, which comes from steady time.
 */

/** A wall clock is trusted while it is this close to the time that the message's age gives. */
const MAX_SKEW_MS = 1000

/** Consecutive messages of one publisher that were written together. */
export interface Stamped {
  readonly epoch: string
  readonly firstSeq: number
  readonly count: number
  /** See `stampOf`. */
  readonly stamp: number
  /** They were written after the subscriber began. It gets them in any case, and they do not count. */
  readonly isNew: boolean
}

/**
 * The time by which a message is ranked, from its publisher's wall clock, its age, and this node's wall clock. The message may be up to
 * `slackMs` older than `ageMs`, because the answer that told its age was on the way for some time.
 */
export function stampOf(at: number, ageMs: number, now: number, slackMs: number = 0): number {
  const latest = now - ageMs
  return at <= latest + MAX_SKEW_MS && at >= latest - slackMs - MAX_SKEW_MS ? at : latest - slackMs / 2
}

/**
 * The newest `count` messages and all new ones, the oldest first. `logs` has a list for each publisher, in the order of its log. That order
 * is kept, so the result has an unbroken end of each list. Old messages that are not younger than `after` are left out.
 */
export function newestOf<T extends Stamped>(logs: readonly (readonly T[])[], count: number, after: number = -Infinity): T[] {
  const rests = logs.map((log) => [...log])
  const chosen: T[] = []
  for (let left = count; ;) {
    const isWanted = ({ isNew, stamp }: T): boolean => isNew || (left > 0 && stamp > after)
    const open = rests.filter((rest) => rest.length > 0 && isWanted(rest.at(-1)!))
    if (open.length === 0) return chosen.reverse()
    const run = open.reduce((a, b) => (isLater(b.at(-1)!, a.at(-1)!) ? b : a)).pop()!
    const taken = run.isNew ? run.count : Math.min(left, run.count)
    if (!run.isNew) left -= taken
    chosen.push({ ...run, firstSeq: run.firstSeq + run.count - taken, count: taken })
  }
}

function isLater(a: Stamped, b: Stamped): boolean {
  return a.stamp === b.stamp ? a.epoch > b.epoch : a.stamp > b.stamp
}
