/**
 * `polycast down` and `polycast restart`: stop this machine's agent in order, and start it again. The service is left to systemd. Any other
 * agent gets SIGTERM, which every version takes as a stop, and only after it was found to hold its data directory.
 * It is treated as systemd treats a service: SIGCONT follows for a frozen agent, and SIGKILL for one that outlasts its timeouts.
 */
import { existsSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { errnoOf } from '../../../system/errno.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { awakeClock } from '../../../system/time/clock.ts'
import { pause } from '../../../system/waiting.ts'
import { certifiedName } from '../../credentials/certificates/certified-name.ts'
import { ProgramFolder } from '../../deliveries/upgrades/program-folder.ts'
import { SYSTEM_CONFIG } from '../config/config-path.ts'
import { OPTIONS } from '../config/options.ts'
import { lastOwner } from '../startup/copied-directory.ts'
import { readRetirement } from '../startup/retirement.ts'
import { findAgentHolder, isRunning, isStartedWith, restartObstacle, startOf, type AgentHolder } from './agent-holder.ts'
import { configOf, type AgentSettings } from './agent-settings.ts'
import { logFileIn, logSince } from '../startup/background-log.ts'
import { MAX_START_MS, startInBackground } from './background-agent.ts'
import { whileLocked } from './local-agent.ts'
import { checkFitness, checkOwner, examineMachine, hasOwnSettings } from './machine-state.ts'
import type { Operator, UpWish } from './operator.ts'
import { findService, startService, stopService, type Service } from './systemd-unit.ts'
import type { AgentInfo } from '../../api/http/schemas/schemas.ts'

const POLL_MS = 100
/** A stop may take this much longer than the agent's own timeouts allow. */
const STOP_MARGIN_MS = 30_000
/** A killed process that takes longer than this to end hangs in the kernel. */
const KILL_MS = 10_000
/** The operator is told about a stop that takes longer than this. */
const SLOW_STOP_MS = 10_000

/** Says which agent is meant. */
export interface AgentWish extends Pick<UpWish, 'data' | 'config'> {
  /** Whether the operator has named an API. The agent that answers there is then meant. */
  readonly isApiNamed: boolean
  /** Asks the API about its agent. Undefined if nothing listens at an API that was not named. */
  readonly askApi: () => Promise<AgentInfo | undefined>
}

/** The agent of this machine, whether it runs or not. */
export interface OwnAgent {
  /** Undefined for a service whose configuration cannot be read. */
  readonly directory: string | undefined
  /** Set if the agent is the service. */
  readonly service?: Extract<Service, { state: 'installed' }>
  /** Set if an agent is running that is not the service. */
  readonly holder?: AgentHolder
}

/** The document of `--json`. */
export interface DownResult {
  /** `unchanged` means that no agent was running. `started` means that none was running before, and one is now. */
  readonly outcome: 'stopped' | 'unchanged' | 'restarted' | 'started'
  readonly isService: boolean
  readonly dataDirectory?: string
  /** After `down`: the service starts again with the machine. */
  readonly isEnabled?: boolean
  /** After `restart`: the machine is retired, and its agent stays out of the cluster. */
  readonly isRetired?: true
  /** The log of an agent that now runs in the background. */
  readonly log?: string
}

/**
 * Finds the agent that the flags refer to, without changing anything.
 * Errors: agent-not-stopped, data-dir-unusable, usage, those of the configuration and of the API.
 */
export async function findOwnAgent(wish: AgentWish): Promise<OwnAgent> {
  const found = await findService()
  const service = found.state === 'installed' ? found : undefined
  const described = (directory: string, holder?: AgentHolder): OwnAgent =>
    holder !== undefined && holder.pid === service?.pid ? { directory, service } : { directory, holder }
  const answering = async (info: AgentInfo): Promise<OwnAgent> => {
    const directory = info.dataDirectory
    const holder = findAgentHolder(directory, info.pid)
    if (holder?.pid === info.pid && ((await lastOwner(directory)) ?? info.name) === info.name) return described(directory, holder)
    const reason = `${info.name} answers at the API, but is not the agent of ${directory} on this machine`
    throw fail('agent-not-stopped', { reason, remedy: 'run the command on its machine or in its container, and as its user' })
  }
  if (wish.isApiNamed) return answering((await wish.askApi())!)
  const isUsual = !hasOwnSettings(wish)
  if (isUsual && service !== undefined && service.pid !== 0) {
    // A fault in the configuration must not keep the operator from stopping the service.
    const resolved = service.settings && (await configOf(service.settings).catch(() => undefined))
    return { directory: resolved?.config.dataDirectory, service }
  }
  const directory = wish.data === undefined ? await configuredDirectory(wish) : resolve(wish.data)
  const holder = await findHolderAcrossTrial(directory)
  if (holder !== undefined) return described(directory, holder)
  const info = await wish.askApi().catch((error: unknown) => (isUsual ? Promise.reject(error) : undefined))
  if (info !== undefined && (isUsual || info.dataDirectory === directory)) return answering(info)
  return { directory, service: isUsual && service ? service : undefined }
}

/** Nobody holds the data directory for a moment when an upgrade changes the program. The process of the trial lives on meanwhile. */
async function findHolderAcrossTrial(directory: string): Promise<AgentHolder | undefined> {
  for (const endsAt = performance.now() + MAX_START_MS; ; await pause(awakeClock, POLL_MS)) {
    const holder = findAgentHolder(directory)
    const pid = holder === undefined ? new ProgramFolder(directory).read().trial?.pid : undefined
    if (pid === undefined || !isRunning({ pid, args: [] }) || performance.now() > endsAt) return holder
  }
}

/** Resolves when the agent has ended. Errors: service-failed, and those of `findOwnAgent`. */
export async function bringDown(wish: AgentWish, operator: Operator): Promise<DownResult> {
  const { directory, service, holder } = await findOwnAgent(wish)
  const place = directory === undefined ? {} : { dataDirectory: directory }
  if (holder !== undefined) await stopHolder(holder, operator)
  // The service is stopped even if it has no process, because systemd may be about to start it again.
  else if (service !== undefined) await stopService()
  if (holder === undefined && directory !== undefined) await mustBeFree(directory)
  const outcome = holder !== undefined || (service?.pid ?? 0) !== 0 ? 'stopped' : 'unchanged'
  return { outcome, isService: service !== undefined, ...place, isEnabled: service && service.isEnabled }
}

/**
 * Restarts the agent, and resolves when it is ready. If the new agent would refuse the configuration, the old agent is left running.
 * Errors: agent-not-restarted, agent-not-started, and those of `bringDown`.
 */
export async function restart(wish: AgentWish, operator: Operator): Promise<DownResult> {
  const { directory, service, holder } = await findOwnAgent(wish)
  const isRetired = async (): Promise<boolean> => directory !== undefined && (await readRetirement(directory)) !== undefined
  if (service === undefined) await restartInBackground(directory!, holder, wish, operator)
  else {
    if (service.settings !== undefined) await configOf(service.settings)
    await startService(false)
  }
  return {
    outcome: holder !== undefined || (service?.pid ?? 0) !== 0 ? 'restarted' : 'started',
    isService: service !== undefined,
    dataDirectory: directory,
    isRetired: (await isRetired()) ? true : undefined,
    log: service === undefined ? logFileIn(directory!) : undefined,
  }
}

/**
 * Returns the data directory of the configuration. A file that names none yields the default directory, where an agent that was started
 * with another file may be running. That case is refused.
 */
async function configuredDirectory(wish: AgentWish): Promise<string> {
  const { config, origins, file } = await examineMachine(wish)
  const directory = config.dataDirectory
  if (file === undefined || file === SYSTEM_CONFIG || origins.dataDirectory.source !== 'default') return directory
  const holder = findAgentHolder(directory)
  if (holder === undefined || isStartedWith(holder, file)) return directory
  const reason = `${file} names no data directory, and the agent of ${directory} was not started with that file. Name the agent with --data.`
  throw fail('usage', { reason })
}

async function restartInBackground(directory: string, holder: AgentHolder | undefined, wish: AgentWish, operator: Operator): Promise<void> {
  const settings = holder === undefined ? await usualSettings(directory, wish) : await presentSettings(directory, holder)
  await (holder === undefined ? mustBeFree(directory) : stopHolder(holder, operator))
  const log = logFileIn(directory)
  const start = statSync(log, { throwIfNoEntry: false })?.size ?? 0
  // The agent's API may be at any port, so this waits for the `ready` line in its log instead.
  await startInBackground(settings, directory, async (ended) => {
    for (const endsAt = performance.now() + MAX_START_MS; performance.now() < endsAt; await pause(awakeClock, POLL_MS, ended)) {
      ended.throwIfAborted()
      if (/^ready name=/m.test(await logSince(log, start))) return
    }
    throw fail('agent-not-started', { reason: 'it does not get ready', log })
  })
}

async function presentSettings(directory: string, holder: AgentHolder): Promise<AgentSettings> {
  const obstacle = restartObstacle(holder)
  if (obstacle !== undefined) throw fail('agent-not-restarted', obstacle)
  const start = await startOf(holder)
  const remedy = 'run polycast down, and then start it with polycast up or polycast agent'
  if (start === undefined) throw fail('agent-not-restarted', { reason: 'the flags that it was started with cannot be read', remedy })
  const { dataDirectory } = start.config
  if (statSync(dataDirectory, { throwIfNoEntry: false })?.ino !== statSync(directory).ino)
    throw fail('agent-not-restarted', { reason: `its configuration now names another data directory, ${dataDirectory}`, remedy })
  return start.settings
}

/** The settings with which `polycast up` would start a member. The flags of any other agent are not known once it has ended. */
async function usualSettings(directory: string, wish: AgentWish): Promise<AgentSettings> {
  if (certifiedName(directory) === undefined)
    throw fail('agent-not-restarted', { reason: `none runs in ${directory}`, remedy: 'start one with polycast up or polycast agent' })
  const machine = await examineMachine(wish)
  checkFitness(machine, {})
  checkOwner(directory)
  return machine.settings
}

async function stopHolder(holder: AgentHolder, { tell, signal }: Operator): Promise<void> {
  const { pid } = holder
  // A fault in the configuration must not keep the operator from stopping the agent.
  const config = (await startOf(holder).catch(() => undefined))?.config
  const limitMs = (config?.drainTimeoutMs ?? 0) + (config?.shutdownTimeoutMs ?? OPTIONS.shutdownTimeoutMs.default) + STOP_MARGIN_MS
  signal.throwIfAborted()
  sendSignal(holder, 'SIGTERM')
  sendSignal(holder, 'SIGCONT')
  if (await endsWithin(holder, SLOW_STOP_MS, signal)) return
  tell('The agent is still stopping. It waits for transfers for as long as drain-timeout says.')
  if (await endsWithin(holder, limitMs - SLOW_STOP_MS, signal)) return
  // If the agent's timeouts are unknown, it is not killed: it may be waiting for transfers rather than hanging.
  if (config === undefined)
    throw fail('agent-not-stopped', { reason: `its process ${pid} has not ended after SIGTERM`, remedy: `run: kill -9 ${pid}` })
  tell(`The agent has not ended in time, so its process ${pid} is killed.`)
  await killAgent(holder, signal)
}

/** Kills an agent, and resolves when it has ended. Errors: agent-not-stopped. */
export async function killAgent(holder: AgentHolder, signal?: AbortSignal): Promise<void> {
  sendSignal(holder, 'SIGKILL')
  if (await endsWithin(holder, KILL_MS, signal)) return
  const remedy = 'bring back the disk that it waits for, thaw its control group, or reboot'
  throw fail('agent-not-stopped', { reason: `its process ${holder.pid} has not ended after SIGKILL`, remedy })
}

function sendSignal(holder: AgentHolder, name: NodeJS.Signals): void {
  try {
    if (isRunning(holder)) process.kill(holder.pid, name)
  } catch (error) {
    if (errnoOf(error) === 'ESRCH') return // It has ended just now.
    const reason = `its process ${holder.pid} belongs to another user`
    throw fail('agent-not-stopped', { reason, remedy: 'run the command with sudo' }, error)
  }
}

async function endsWithin(holder: AgentHolder, ms: number, signal?: AbortSignal): Promise<boolean> {
  for (const endsAt = performance.now() + ms; isRunning(holder); await pause(awakeClock, POLL_MS, signal)) {
    signal?.throwIfAborted()
    if (performance.now() > endsAt) return false
  }
  return true
}

/**
 * Fails if the data directory is locked. The lock is the only sign of an agent in another container, or on another machine that shares the
 * disk.
 */
async function mustBeFree(directory: string): Promise<void> {
  if (!existsSync(join(directory, 'lock'))) return
  await whileLocked(directory, () => Promise.resolve()).catch((error: unknown) => {
    if (!isPolycastError(error, 'data-dir-locked')) throw error
    const reason = `${directory} is in use by another command, or by an agent in another container or on another machine`
    throw fail('agent-not-stopped', { reason, remedy: 'run the command where that agent runs' }, error)
  })
}
