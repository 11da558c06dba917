/** `polycast agent`: a node as a process of its own, from its configuration to its exit code. */
import { setTimeout as delay } from 'node:timers/promises'
import { isatty } from 'node:tty'
import type { Worker } from 'node:worker_threads'
import { changesOf } from './operations/config/changes.ts'
import type { RawValue } from './operations/config/option-kinds.ts'
import { configFileOf, loadConfig } from './operations/config/load.ts'
import type { ResolvedConfig } from './operations/config/resolve.ts'
import { asPolycastError, isPolycastError } from '../system/errors.ts'
import { explainError } from '../system/errno.ts'
import type { PolycastError } from '../system/errors.ts'
import { limitGarbage } from '../system/threads/garbage-limit.ts'
import { collectAtRest } from '../system/threads/rest-collector.ts'
import type { Agent } from './agent.ts'
import { startGossipThread } from './cluster/gossip/gossip-thread.ts'
import type { SupportData } from './api/http/schemas/schemas.ts'
import { LogOutput } from './monitoring/log-output.ts'
import { LogTally } from './monitoring/log-tally.ts'
import { createLogger, setLogLevel } from './monitoring/log.ts'
import type { Logger } from './monitoring/log.ts'
import { RecentLines } from './monitoring/recent-lines.ts'
import { LogRing } from './cluster/serf-rpc/log-tap.ts'
import { logFileIn, logRotation } from './operations/startup/background-log.ts'
import { ServiceManager } from './operations/startup/service-manager.ts'
import { awaitSwitches, noteStart, noteStop, passTrial, runTrial, switchesMsOf } from './agent-upgrade.ts'
import { noteHinderedStart } from './deliveries/upgrades/crash-count.ts'
import { OwnProgram } from './deliveries/upgrades/own-program.ts'
import type { Trial } from './deliveries/upgrades/program-folder.ts'
import { forceExit } from './operations/startup/forced-exit.ts'
import { isWaitingForDisk } from '../system/mounts/hung-disks.ts'

/** The inputs from the command line. */
export interface RunOptions {
  /** The values of the flags by name, as `readOptionFlags` returns them. */
  readonly flags: Readonly<Record<string, RawValue>>
  readonly configFile: string | undefined
  /** Print the configuration and end. */
  readonly isPrintConfig: boolean
  /** The package's version. */
  readonly version: string
  /** Called once the node takes orders. */
  readonly onReady: () => void
}

/**
 * Runs a node until SIGTERM, Ctrl-C or a failure, and returns the exit code. Prints one line `ready` with its addresses once it takes
 * orders. SIGHUP reopens the log and reloads the configuration. Errors: those of the configuration and of `startAgent`.
 */
export async function runAgent(options: RunOptions): Promise<number> {
  return run(options).catch(async (error: unknown) => {
    if (isPolycastError(error) && (error.exitCode === USAGE_EXIT_CODE || HINDRANCES.has(error.code))) await noteHinderedStart()
    throw error
  })
}

/** These errors of a start are no fault of the program, and neither is a faulty configuration. */
const HINDRANCES: ReadonlySet<string> = new Set(['data-dir-locked', 'address-in-use'])
const USAGE_EXIT_CODE = 2

async function run(options: RunOptions): Promise<number> {
  const environment = { ...process.env }
  const inputs = { file: options.configFile, flags: options.flags, environment: process.env }
  const load = (): Promise<ResolvedConfig> => loadConfig(inputs)
  const ended = endOfProcess()
  const hangups = watchHangups(() => ended.end('SIGHUP'))
  const resolved = await load()
  if (options.isPrintConfig) {
    const { printConfig } = await import('./operations/config/print.ts')
    process.stdout.write(printConfig(resolved))
    return 0
  }
  const { config } = resolved
  const gossipThread = startGossipThread()
  const { startAgent } = await import('./agent.ts')
  const logRing = new LogRing()
  const logTally = new LogTally()
  const recentLines = new RecentLines()
  const output = new LogOutput((lines) => log.warn({ logCode: 'log-lines-lost', lines }, 'lines of this log could not be written'))
  let rotate = logRotation(logFileIn(config.dataDirectory), output.descriptor)
  const log = createLogger({
    level: config.logLevel,
    format: config.logFormat,
    node: config.name,
    destination: {
      write(line) {
        rotate()
        output.write(line)
      },
    },
    tally: logTally,
    onLine: (json) => {
      recentLines.add(json)
      // Only Serf's monitor reads the ring, so lines are kept there only if Serf's RPC is on.
      if (config.serfRpc !== '') logRing.onJson(json)
    },
  })
  const manager = new ServiceManager({
    environment: process.env,
    onFailure: (reason) =>
      log.warn({ logCode: 'service-manager-unreachable', reason }, 'the service manager cannot be notified of the status of this agent'),
  })
  if (resolved.origins.name.source === 'default' && config.name === 'localhost')
    log.warn({ logCode: 'name-is-localhost' }, 'this node is called localhost, which is unlikely to be unique; set the option name')
  let running = resolved
  let restart = (_trial?: Trial): void => undefined
  const program = new OwnProgram(config.dataDirectory, options.version, (trial) => void isReady.then(() => restart(trial)))
  const { promise: isReady, resolve: becomeReady } = Promise.withResolvers<void>()
  const start = (thread: Worker): Promise<Agent> =>
    startAgent({
      config: running.config,
      gossipThread: thread,
      isAddressGiven: resolved.origins.advertise.source !== 'default',
      version: options.version,
      log,
      logRing,
      logTally,
      support: () => supportData(running, recentLines.all),
      onFatal: ended.end,
      onLeave: () => ended.end('leave'),
      onRestart: () => restart(),
      program,
    })
  let agent = await start(gossipThread)
  // The restart stays within this process, so it works with any service manager and with none. Reloads and the end wait for it.
  let restarted: Promise<void> = Promise.resolve()
  const ending = new AbortController()
  restart = (trial) => {
    const again = async (): Promise<void> => {
      const switchesMs = switchesMsOf(running.config)
      await awaitSwitches(agent, switchesMs, log, ending.signal)
      // The trial has not begun, so it must not count as interrupted.
      if (ending.signal.aborted) return trial && program.folder.noteTrial({ isStopped: true })
      await agent.stop({ isBrief: trial !== undefined })
      const parts = { program, log, manager, environment, switchesMs, ended: ended.promise, onStarted: hangups.forward }
      if (trial !== undefined && !(await runTrial(parts, trial))) return ended.end('trial')
      agent = await start(startGossipThread())
      log.info({ ...agent.info.addresses }, 'ready again')
    }
    restarted = restarted.then(again).catch((error: unknown) => ended.end(asPolycastError(error)))
  }
  await noteStart(program)
  becomeReady()
  if (program.trial !== undefined) void passTrial(program, program.trial, agent).then(ended.end)
  const { gossip, swarm, http } = agent.info.addresses
  process.stdout.write(`ready name=${config.name} gossip=${gossip} swarm=${swarm} http=http://${http}\n`)
  log.info({ ...agent.info.addresses, data: config.dataDirectory, config: configFileOf(inputs), version: options.version }, 'ready')
  manager.ready()
  manager.keepAlive()
  collectAtRest()
  limitGarbage()
  options.onReady()
  hangups.follow(async () => {
    await restarted
    manager.reloading()
    reopen(output, log)
    rotate = logRotation(logFileIn(config.dataDirectory), output.descriptor)
    running = await reload(running, load, agent, log)
    manager.ready()
  })
  const why = await ended.promise
  manager.stopping()
  restart = () => undefined
  ending.abort()
  await restarted
  if (typeof why === 'string' && why !== 'trial') await noteStop(program)
  if (why === 'trial' && program.trial !== undefined) await awaitSwitches(agent, switchesMsOf(running.config), log)
  if (why === 'SIGTERM' && program.trial === undefined) await drain(agent, running.config, manager, log)
  if (typeof why === 'string') log.info({ reason: why }, 'stopping')
  else log.fatal({ logCode: 'agent-failed', err: why }, 'stopping: the node cannot continue')
  // Nobody has chosen to stop an agent that fails, so orders must not go on without it.
  await agent.stop({ isForGood: why === 'leave', isBrief: why === 'trial' || typeof why !== 'string' })
  if (why === 'SIGHUP') endByHangup()
  if (typeof why !== 'string') process.stderr.write(`polycast: ${why.message}\n  ${why.advice}\n`)
  const code = typeof why === 'string' ? 0 : why.exitCode
  return agent.isStopUnfinished || isWaitingForDisk() ? forceExit(code) : code
}

async function supportData(resolved: ResolvedConfig, lines: readonly string[]): Promise<SupportData> {
  const [{ safeConfig }, { safeLog }] = await Promise.all([
    import('./operations/support/safe-config.ts'),
    import('./operations/support/safe-log.ts'),
  ])
  return { config: safeConfig(resolved), log: safeLog(lines).split('\n').slice(0, -1) }
}

const DRAIN_POLL_MS = 100
/** The service manager is asked for this much more time than the agent can take to stop, ms. */
const STOP_MARGIN_MS = 30_000

/** Waits until the agent has no transfers, for at most the option drain-timeout. */
async function drain(agent: Agent, config: ResolvedConfig['config'], manager: ServiceManager, log: Logger): Promise<void> {
  const timeoutMs = config.drainTimeoutMs
  if (timeoutMs === 0 || agent.countTransfers() === 0) return
  log.info({ transfers: agent.countTransfers(), timeoutMs }, 'waiting for transfers to end; a second signal stops the agent at once')
  manager.extendTimeout(timeoutMs + config.shutdownTimeoutMs + STOP_MARGIN_MS)
  const deadline = performance.now() + timeoutMs
  while (agent.countTransfers() > 0 && performance.now() < deadline) await delay(DRAIN_POLL_MS)
  const transfers = agent.countTransfers()
  if (transfers > 0) log.warn({ logCode: 'drain-timed-out', transfers }, 'transfers take longer than drain-timeout; stopping anyway')
}

function reopen(output: LogOutput, log: Logger): void {
  try {
    output.reopen()
  } catch (error) {
    log.warn(
      { logCode: 'log-not-reopened', reason: explainError(error) },
      'the log file cannot be reopened; logging continues in the old one',
    )
  }
}

/** Reloads the configuration and returns the one that is now in effect. A faulty configuration changes nothing. */
async function reload(running: ResolvedConfig, load: () => Promise<ResolvedConfig>, agent: Agent, log: Logger): Promise<ResolvedConfig> {
  try {
    const { next, changed, atRestart } = changesOf(running, await load())
    await agent.reload(next.config)
    setLogLevel(log, next.config.logLevel)
    log.info({ changed }, 'the configuration was reloaded')
    if (atRestart.length > 0)
      log.warn({ logCode: 'restart-needed', options: atRestart }, 'some changed options take effect only after a restart')
    return next
  } catch (raw) {
    const error = asPolycastError(raw)
    log.error(
      { logCode: 'reload-failed', code: error.code, reason: error.message, advice: error.advice },
      'the reloaded configuration is invalid: nothing was changed',
    )
    return running
  }
}

/** The reason for the end of the process. `trial` is the end of a new program's trial. */
type Reason = NodeJS.Signals | 'leave' | 'trial' | PolycastError

/** Waits for the signal, the order to leave or the failure that ends the process. A second signal ends it at once. */
function endOfProcess(): { promise: Promise<Reason>; end: (why: Reason) => void } {
  const { promise, resolve: end } = Promise.withResolvers<Reason>()
  let isEnding = false
  for (const signal of ['SIGTERM', 'SIGINT'] as const) {
    process.on(signal, () => {
      if (isEnding) forceExit(1)
      isEnding = true
      end(signal)
    })
  }
  return { promise, end }
}

/** Dies of SIGHUP, like a program without a handler. At a normal exit Node would abort when it resets the closed terminal. */
function endByHangup(): void {
  process.removeAllListeners('SIGHUP')
  process.kill(process.pid, 'SIGHUP')
}

const STANDARD_ERROR = 2

/**
 * Handles SIGHUP. If the agent's terminal was closed, it calls `onClosed`. Otherwise it runs the callback given to `follow`, one run at a
 * time. The callback given to `forward` is called at once.
 */
function watchHangups(onClosed: () => void): { follow: (react: () => Promise<void>) => void; forward: (tell: () => void) => void } {
  let forwarded: (() => void) | undefined
  const isInTerminal = isatty(STANDARD_ERROR)
  let react: (() => Promise<void>) | undefined
  let isWanted = false
  let isReacting = false
  const next = async (): Promise<void> => {
    if (react === undefined || isReacting) return
    isReacting = true
    while (isWanted) {
      isWanted = false
      await react()
    }
    isReacting = false
  }
  const ask = (): void => {
    isWanted = true
    forwarded?.()
    void next()
  }
  process.on('SIGHUP', () => {
    if (isInTerminal && !isatty(STANDARD_ERROR)) onClosed()
    else ask()
  })
  // Other programs reopen their logs on these signals. Without handlers, SIGUSR1 would open Node's debugger to every user of the machine,
  // and SIGUSR2 would end the process.
  process.on('SIGUSR1', ask)
  process.on('SIGUSR2', ask)
  return {
    forward: (tell) => (forwarded = tell),
    follow(given) {
      react = given
      void next()
    },
  }
}
