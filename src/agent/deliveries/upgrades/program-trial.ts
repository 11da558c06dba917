/**
 * The trial of a new program (docs/specs/26-upgrades.md §2). The old process stops its agent, and runs the new one as its child. That makes
 * itself the current program once it has kept a seed for the trial's time, and exits. The old process then turns into the new program. In
 * every other case it starts its own agent again, so the way back never depends on the new code.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { z } from 'zod'
import { formatDuration } from '../../../core/lib/quantities.ts'
import { explainError } from '../../../system/errno.ts'
import { awakeClock, type Clock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'
import type { ProgramFolder, Trial } from './program-folder.ts'

const LINK_PING = nodeCall('link.ping', z.unknown(), z.unknown())
const PING_MS = 5000
const PAUSE_MS = 500
/** A longer time between two answers does not count towards the trial. */
const MAX_GAP_MS = 10_000
/** A new agent that has passed its trial has this long to stop. */
const STOPPING_MS = 45_000

export interface Supervision {
  /** Stops the new agent when it resolves. */
  readonly ended: Promise<unknown>
  /** How long the new agent may wait for running switches before it stops. */
  readonly switchesMs: number
  /** Is given the function that makes the new agent reload its configuration. */
  readonly onStarted: (reload: () => void) => void
}

/**
 * Runs the new program with this process's arguments, and resolves when it has ended. The result is `stopped` if somebody has stopped the
 * new agent, and otherwise says why it failed, unless it has `passed`.
 */
export async function superviseTrial(
  folder: ProgramFolder,
  { program, trialMs, reachMs }: Trial,
  { ended, switchesMs, onStarted }: Supervision,
): Promise<'passed' | 'stopped' | Pick<Trial, 'failure' | 'isSilent'>> {
  const hasPassed = (): boolean => folder.read().current?.sha256 === program.sha256
  const hasConnected = (): boolean => folder.read().trial?.hasConnected === true
  const startedAt = performance.now()
  const child = spawn(folder.fileOf(program), process.argv.slice(2), { stdio: ['ignore', 'inherit', 'inherit'] })
  let [isLate, isStopped] = [false, false]
  void ended.then(() => (isStopped = child.kill('SIGTERM')))
  // A process that is still starting would die of the signal.
  onStarted(() => hasConnected() && child.kill('SIGHUP'))
  const exited = new AbortController()
  const watch = async (): Promise<void> => {
    await pause(awakeClock, reachMs, exited.signal)
    if (hasConnected()) await pause(awakeClock, 2 * trialMs + MAX_GAP_MS, exited.signal)
    if (hasPassed()) await pause(awakeClock, switchesMs + STOPPING_MS, exited.signal)
    isLate = !exited.signal.aborted && child.kill('SIGKILL')
  }
  void watch()
  const end = await once(child, 'exit').then(
    ([code, signal]) => (signal === null ? `exited with ${String(code)}` : `was ended by ${String(signal)}`),
    (error: unknown) => `could not be started (${explainError(error)})`,
  )
  exited.abort()
  if (isStopped || folder.read().trial?.isStopped === true) return 'stopped'
  if (hasPassed()) return 'passed'
  if (isLate)
    return {
      failure: hasConnected() ? 'lost its seed during its trial' : `reached no seed within ${formatDuration(reachMs)}`,
      isSilent: true,
    }
  const when = hasConnected() ? `${formatDuration(performance.now() - startedAt)} into its trial` : 'before it reached a seed'
  return { failure: `${end} ${when}` }
}

/** The new agent's surroundings. */
export interface Soaking {
  /** Resolves with whether the cluster answers. */
  readonly ping: () => Promise<boolean>
  readonly clock: Pick<Clock, 'schedule'>
  /** The time since the start of the process, ms. */
  readonly ageMs: () => number
  readonly onConnected: () => Promise<void>
}

/** In the new agent: resolves when the cluster has answered for the trial's time. Returns false if the time runs out first. */
export async function soak(
  { trialMs, reachMs }: Pick<Trial, 'trialMs' | 'reachMs'>,
  { ping, clock, ageMs, onConnected }: Soaking,
): Promise<boolean> {
  let answeredAt: number | undefined
  // The old process normally ends this one sooner, but it may have been killed.
  for (let keptMs = 0; ageMs() < reachMs + 2 * trialMs + STOPPING_MS; await pause(clock, PAUSE_MS)) {
    if (!(await ping())) continue
    if (answeredAt === undefined) await onConnected()
    else if (ageMs() - answeredAt <= MAX_GAP_MS) keptMs += ageMs() - answeredAt
    answeredAt = ageMs()
    if (keptMs >= trialMs) return true
  }
  return false
}

/** Returns a function that calls a seed, or for a seed any other member. It keeps to a member for as long as that answers. */
export function clusterPing(calls: Calls): () => Promise<boolean> {
  let last: string | undefined
  return async () => {
    const others = calls.live().filter(({ isSeed, swarmPort }) => swarmPort > 0 && (isSeed || calls.self.isSeed))
    const other = others.find(({ name }) => name === last) ?? others[Math.floor(Math.random() * others.length)]
    last = await (other && calls.call(other, LINK_PING, {}, { timeoutMs: PING_MS }))?.then(
      () => other?.name,
      () => undefined,
    )
    return last !== undefined
  }
}

/** In the old agent, after a trial without answers: resolves with whether it reaches the cluster itself within a time. */
export async function reachesCluster(calls: Calls, withinMs: number, signal: AbortSignal): Promise<boolean> {
  const ping = clusterPing(calls)
  for (
    const endsAt = performance.now() + withinMs;
    performance.now() < endsAt && !signal.aborted;
    await pause(awakeClock, PAUSE_MS, signal)
  )
    if (await ping()) return true
  return false
}
