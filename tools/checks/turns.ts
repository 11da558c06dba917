/** Limits how many programs the checks run at a time. All parts share the limit, so no core idles while any part has work left. */
import { availableParallelism } from 'node:os'

/** Tests wait much, so three programs keep two cores busy. More would slow each test and save no time. */
const MAX_AT_ONCE = Math.min(3, availableParallelism() + 1)

const waiting: (() => void)[] = []
let running = 0

/** Runs a job once there is room for it. Jobs begin in the order of the calls. */
export async function inTurn<T>(job: () => Promise<T>): Promise<T> {
  if (running < MAX_AT_ONCE) running++
  else await new Promise<void>((resolve) => waiting.push(resolve))
  try {
    return await job()
  } finally {
    const next = waiting.shift()
    if (next === undefined) running--
    else next()
  }
}
