/**
 * A thread's use of the CPU, and its waits for it, as totals.
 *
 * Linux tells them in /proc/thread-self/schedstat (Documentation/scheduler/sched-stats.rst) and in the file cpu.stat of the control group.
 * Elsewhere the event loop's active time stands for the use, and no waits are known.
 */
import { groupFolders, readSystemFile as read } from '../../../../system/memory/process-limits.ts'
import { schedulerTimes } from '../../../../system/threads/cpu-wait.ts'
import type { CpuFacts, ThreadTimes } from './transfer-facts.ts'

/** The times of the calling thread. */
export function cpuTimes(): CpuFacts {
  // The group is looked up each time, because a running process may be moved to another one.
  let stat = ''
  for (const folder of groupFolders('cpu', read('/proc/thread-self/cgroup'))) stat ||= read(`${folder}/cpu.stat`)
  return { ...threadTimes('/proc/thread-self', performance), throttledMs: throttledMsOf(stat) }
}

/** The times of any thread of this process, by its folder in /proc and its event loop. The thread is not woken. */
export function threadTimes(folder: string | undefined, loop: { eventLoopUtilization(): { active: number } }): ThreadTimes {
  const { runMs = 0, queuedMs = 0 } = folder === undefined ? {} : schedulerTimes(folder)
  return { runMs: runMs > 0 ? runMs : loop.eventLoopUtilization().active, queuedMs }
}

/** Reads cpu.stat: version 2 of control groups counts microseconds, and version 1 nanoseconds. */
export function throttledMsOf(stat: string): number {
  const [, unit, value = 0] = /^throttled_(usec|time) (\d+)$/m.exec(stat) ?? []
  return Number(value) / (unit === 'usec' ? 1e3 : 1e6)
}
