/** The two sides of a trial in the process of an agent: the old program that runs it, and the new one that undergoes it. */
import type { Agent } from './agent.ts'
import { asPolycastError, fail, type PolycastError } from '../system/errors.ts'
import type { Logger } from './monitoring/log.ts'
import { awakeClock } from '../system/time/clock.ts'
import { pause } from '../system/waiting.ts'
import { noteGoodRun, noteReady, STABLE_MS } from './deliveries/upgrades/crash-count.ts'
import type { OwnProgram } from './deliveries/upgrades/own-program.ts'
import type { Trial } from './deliveries/upgrades/program-folder.ts'
import { clusterPing, soak, superviseTrial, type Supervision } from './deliveries/upgrades/program-trial.ts'
import type { AgentConfig } from './operations/config/options.ts'
import { turnInto } from './operations/startup/hand-over.ts'
import type { ServiceManager } from './operations/startup/service-manager.ts'

export interface UpgradeParts extends Supervision {
  readonly program: OwnProgram
  readonly log: Logger
  readonly manager: ServiceManager
  /** The variables with which this process was started, those of the service manager included. */
  readonly environment: NodeJS.ProcessEnv
}

/** A release runs up to three hooks, and one more if it goes back. */
const HOOKS_PER_SWITCH = 4
const PLACING_MS = 60_000
const MAX_SWITCHES_MS = 3_600_000
const POLL_MS = 100

/** How long a restart waits for the hooks and switches that are running. */
export function switchesMsOf({ hookTimeoutMs }: Pick<AgentConfig, 'hookTimeoutMs'>): number {
  return Math.min(MAX_SWITCHES_MS, HOOKS_PER_SWITCH * (hookTimeoutMs || Infinity) + PLACING_MS)
}

/** Before a restart: lets no further switch begin, and waits for the running ones. One that outlasts `waitMs` resumes after the restart. */
export async function awaitSwitches(agent: Agent, waitMs: number, log: Logger, signal?: AbortSignal): Promise<void> {
  const { inbounds } = agent.services.deliveries
  inbounds.hold()
  if (inbounds.switching.length === 0) return
  log.info({ deliveries: inbounds.switching, waitMs }, 'the restart waits for deliveries that are switching')
  for (const endsAt = performance.now() + waitMs; inbounds.switching.length > 0 && signal?.aborted !== true;) {
    if (performance.now() > endsAt)
      return log.warn({ logCode: 'restart-interrupts', deliveries: inbounds.switching }, 'a switch takes too long; restarting anyway')
    await pause(awakeClock, POLL_MS, signal)
  }
}

/** Runs a trial while this process's agent is stopped. Never returns if it passes, and otherwise whether the old agent starts again. */
export async function runTrial(parts: UpgradeParts, trial: Trial): Promise<boolean> {
  const { program, log, manager, environment } = parts
  const { folder } = program
  const { version } = trial.program
  log.info({ version, delivery: trial.deliveryId }, 'trying a new program')
  const result = await superviseTrial(folder, trial, parts)
  if (result === 'passed') {
    // A process has no handler for SIGHUP right after `execve`. systemd holds a reload back until the new program reports that it is ready.
    manager.reloading()
    await manager.sent()
    turnInto(folder, trial.program, environment)
  }
  if (typeof result === 'string') return false
  log.warn(
    { logCode: 'upgrade-rolled-back', version, reason: `it ${result.failure}` },
    'the new program has failed; the old one starts again',
  )
  // Without this record the receipt says that the trial was interrupted.
  await folder.noteTrial(result).catch(() => undefined)
  return true
}

/** In a trial: makes this program the current one once it has passed. Resolves with the reason for the process to end. */
export async function passTrial({ folder }: OwnProgram, trial: Trial, agent: Agent): Promise<'trial' | PolycastError> {
  const { version, installedVersion: running } = trial.program
  try {
    const hasPassed = await soak(trial, {
      ping: trial.needsAnswer ? clusterPing(agent.services.node.calls) : async () => true,
      clock: awakeClock,
      ageMs: () => performance.now(),
      onConnected: () => folder.noteTrial({ hasConnected: true }),
    })
    if (!hasPassed) return fail('upgrade-failed', { version, problem: 'kept no seed', running })
    await folder.write({ current: trial.program, unproven: { starts: 1, previous: folder.read().current }, trial })
    return 'trial'
  } catch (error) {
    return asPolycastError(error)
  }
}

/** Notes that an upgraded program is ready, and later that it has kept running. Never rejects. */
export async function noteStart({ folder, delivered }: OwnProgram): Promise<void> {
  if (delivered === undefined) return
  // At a later start, the executable of the next upgrade may be waiting in the folder. A file that stays is removed by that upgrade.
  const { unproven } = folder.read()
  if (unproven !== undefined && unproven.bootId === undefined) await folder.tidy().catch(() => undefined)
  await noteReady(folder)
  setTimeout(() => void noteGoodRun(folder), STABLE_MS).unref()
}

/** Notes that somebody has stopped the agent. Never rejects: the worst result of a lost note is one more trial. */
export async function noteStop({ folder, trial }: OwnProgram): Promise<void> {
  await (trial === undefined ? noteGoodRun(folder) : folder.noteTrial({ isStopped: true }).catch(() => undefined))
}
