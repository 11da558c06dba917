/** A thread's use of the processors, as Linux tells it (Documentation/scheduler/sched-stats.rst). */
import { readSystemFile } from '../memory/process-limits.ts'

/** The time that a thread has run, and has waited for a processor, by its folder in /proc. Both are 0 where the system does not tell. */
export function schedulerTimes(folder: string): { readonly runMs: number; readonly queuedMs: number } {
  const [runNs = 0, queuedNs = 0] = readSystemFile(`${folder}/schedstat`).split(' ').map(Number)
  return { runMs: runNs / 1e6, queuedMs: queuedNs / 1e6 }
}

/** The time that the calling thread has waited for a processor so far. */
export function cpuWaitMs(): number {
  return schedulerTimes('/proc/thread-self').queuedMs
}
