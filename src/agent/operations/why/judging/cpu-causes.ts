/** Finds a member whose CPU was the limit. A transfer is as fast as its busiest thread: the data thread, or one of its lanes. */
import type { ThreadTimes } from '../../../transfer/data-plane/meters/transfer-facts.ts'
import type { Verdict } from '../why-report.ts'
import { busyDataThread, busyLane, type Explanation } from './busy-threads.ts'
import type { Witness } from './evidence.ts'
import { involved, type Scene } from './scene.ts'
import { timeShare } from './shares.ts'

/** The share of the time that a CPU quota or a stop has to account for. It is low, because a throttled thread certainly had work to do. */
const MIN_THROTTLED_SHARE = 0.5
/** The same for a thread that runs or waits for a processor. On a busy machine a thread waits much without holding anything up. */
const MIN_CROWDED_SHARE = 0.8
/** From this share on the thread almost never slept. Its waits for a source or a disk were then waits for a processor. */
const MIN_SLEEPLESS_SHARE = 0.97

/** An agent that has used up its quota or its cores, or a thread that has used up its core. */
export function starvedCpu(scene: Scene): Verdict | undefined {
  const witness = involved(scene).find((one) => {
    const ms = spanOf(one, scene)
    const isRunning = threadsOf(one).some(({ runMs }) => runMs >= MIN_CROWDED_SHARE * ms)
    return isRunning || one.cpu.throttledMs >= MIN_THROTTLED_SHARE * ms || usesAllCores(one, ms)
  })
  return witness && cpuVerdict(witness, scene)
}

/** A receiver whose agent was stopped. This is tried after the disk, because a thread that waits for its disk does not run either. */
export function frozenAgent({ name, receiver, ms }: Scene): Verdict | undefined {
  const frozenMs = receiver?.frozenMs ?? 0
  if (frozenMs < MIN_THROTTLED_SHARE * ms) return undefined
  return {
    cause: 'cpu',
    member: name,
    sentence: `The agent of ${name} limited it: it did not run for a while.`,
    evidence: [`its data thread stood still for ${timeShare(frozenMs, ms)}`],
    figures: { frozenMs, totalMs: ms },
    advice: `Look on ${name} for a stopped process, a paused container or virtual machine, or swapping.`,
  }
}

/** A thread that shares the processors with much other work. This is tried only when no limit fits. */
export function crowdedCpu(scene: Scene): Verdict | undefined {
  const shareOf = (one: Witness): number => cpuMs(one) / spanOf(one, scene)
  const [witness] = involved(scene).toSorted((a, b) => shareOf(b) - shareOf(a))
  return witness !== undefined && isCrowded(witness, scene) ? cpuVerdict(witness, scene) : undefined
}

export function isCrowded(witness: Witness, scene: Scene): boolean {
  return cpuMs(witness) >= MIN_CROWDED_SHARE * spanOf(witness, scene)
}

/** The time in which the busiest thread ran or wanted to. Depending on the kernel, a throttled thread also counts as queued. */
export function cpuMs(witness: Witness): number {
  return Math.max(...threadsOf(witness).map(({ runMs, queuedMs }) => runMs + Math.max(queuedMs, witness.cpu.throttledMs)))
}

/** `ms` is the time in question. The thread's times may cover less or more. */
export function isSleepless(witness: Witness, ms: number): boolean {
  return cpuMs(witness) >= MIN_SLEEPLESS_SHARE * Math.max(witness.activeMs, ms)
}

/** The time that a member's use of the CPU is compared with. A member that was busy only briefly cannot explain a long transfer. */
function spanOf({ activeMs }: Witness, { ms }: Scene): number {
  return Math.max(activeMs, ms)
}

function threadsOf({ cpu, lanes }: Witness): ThreadTimes[] {
  return [cpu, ...(lanes?.times ?? [])]
}

/** Threads that fill all cores wait for each other, and not for other processes. */
function usesAllCores(witness: Witness, ms: number): boolean {
  const { lanes } = witness
  const totalMs = threadsOf(witness).reduce((sum, { runMs }) => sum + runMs, 0)
  return lanes !== undefined && lanes.times.length > 0 && totalMs >= MIN_CROWDED_SHARE * lanes.cores * ms
}

/** A thread that has used up its core comes first. Otherwise the waits for a processor count too. */
function busiestOf<Times extends ThreadTimes>(threads: readonly Times[], ms: number): Times | undefined {
  const weight = ({ runMs, queuedMs }: Times): number => runMs + (runMs >= MIN_CROWDED_SHARE * ms ? ms : queuedMs)
  return threads.toSorted((a, b) => weight(b) - weight(a))[0]
}

function cpuVerdict(witness: Witness, scene: Scene): Verdict {
  const { name, activeMs, lanes } = witness
  const { runMs, queuedMs, throttledMs } = witness.cpu
  const [reason, advice] = explain(witness, scene)
  const lane = busiestOf(lanes?.times ?? [], activeMs)
  const ofLanes = lanes &&
    lane && {
      evidence: [
        `its busiest lane ran for ${timeShare(lane.runMs, activeMs)}, and waited for a processor for ${timeShare(lane.queuedMs, activeMs)}`,
        `lanes used: ${lanes.times.length}; allowed by the option threads: ${lanes.threads}; usable cores: ${lanes.cores}`,
      ],
      figures: {
        laneRunMs: lane.runMs,
        laneQueuedMs: lane.queuedMs,
        lanes: lanes.times.length,
        threads: lanes.threads,
        cores: lanes.cores,
      },
    }
  return {
    cause: 'cpu',
    member: name,
    sentence: `The CPU of ${name} limited it: ${reason}.`,
    evidence: [
      `its data thread ran for ${timeShare(runMs, activeMs)}`,
      `it waited for a processor for ${timeShare(queuedMs, activeMs)}`,
      ...(ofLanes?.evidence ?? []),
      ...(throttledMs > 0 ? [`its control group was throttled for ${timeShare(throttledMs, activeMs)}`] : []),
    ],
    figures: { runMs, queuedMs, throttledMs, totalMs: activeMs, ...ofLanes?.figures },
    advice,
  }
}

function explain(witness: Witness, scene: Scene): Explanation {
  const { name, activeMs, cpu, lanes } = witness
  const busiest = busiestOf(threadsOf(witness), activeMs)!
  if (cpu.throttledMs > Math.max(busiest.runMs, busiest.queuedMs / 2))
    return ['its CPU quota was used up', `Raise the agent's CPU limit on ${name}: CPUQuota of its unit, or the limit of its container.`]
  if (usesAllCores(witness, activeMs))
    return ['all cores that the agent may use were busy', `Give the agent on ${name} more cores, or fewer transfers at a time.`]
  if (busiest.queuedMs > busiest.runMs)
    return ['other processes had the processors', `Give ${name} more cores or less other work, or raise the agent's CPU weight.`]
  return busiest === cpu || lanes === undefined ? busyDataThread(witness, scene) : busyLane(witness, lanes)
}
