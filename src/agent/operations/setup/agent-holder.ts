/**
 * Finds the process that is the agent of a data directory, and the way in which it was started.
 *
 * The directory's lock names its holder by process id, start time and boot, so a later process with the same id is never taken for it.
 * Commands such as `polycast restore` hold the lock too, and are told from an agent by their command line.
 */
import { existsSync, readdirSync, readlinkSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { errnoOf, fromErrno } from '../../../system/errno.ts'
import { readSystemFile } from '../../../system/memory/process-limits.ts'
import { findHolder } from '../../transfer/store/lock.ts'
import { loadConfig } from '../config/load.ts'
import type { AgentConfig } from '../config/options.ts'
import { readArguments, type AgentSettings } from './agent-settings.ts'
import { logFileIn } from '../startup/background-log.ts'
import { ARGUMENTS_VARIABLE, revealedArguments } from '../../../core/lib/secrets/hidden-arguments.ts'

export interface AgentHolder {
  readonly pid: number
  /** The words after `polycast agent`. Undefined on a system without /proc. */
  readonly args: readonly string[] | undefined
}

/**
 * Finds the agent that holds a data directory, or returns undefined if this process can see none. `answeringPid` is the process id that the
 * agent's API has reported.
 * Errors: data-dir-unusable.
 */
export function findAgentHolder(directory: string, answeringPid?: number): AgentHolder | undefined {
  try {
    const pid = findHolder(directory)
    if (pid === undefined) return undefined
    const args = argumentsOf(pid)
    return args !== undefined || pid === answeringPid ? { pid, args } : undefined
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return undefined
    throw fromErrno(error, { doing: 'data-dir', path: directory })
  }
}

/**
 * Finds this host's background agent whose data directory was removed. No lock names it, and its API closes before its other ports do. So
 * it is recognised by its standard output, which is the deleted log file. An agent that has lost only its log still holds the lock.
 * Errors: data-dir-unusable.
 */
export function findOrphan(directory: string): AgentHolder | undefined {
  for (const pid of existsSync('/proc/self') ? readdirSync('/proc').map(Number) : []) {
    if (linkOf(pid, 'fd/1') !== `${logFileIn(directory)} (deleted)` || linkOf(pid, 'ns/net') !== linkOf(process.pid, 'ns/net')) continue
    const args = argumentsOf(pid)
    if (args !== undefined && findAgentHolder(directory)?.pid !== pid) return { pid, args }
  }
  return undefined
}

/** The words after `agent` in a command line; undefined if it runs another command. */
export function agentArguments(words: readonly string[]): string[] | undefined {
  const index = words.indexOf('agent')
  // The executable takes the command as its first word. Node takes its own flags and the script first.
  const isCommand =
    index === 1 || (index > 1 && words.slice(1, index - 1).every((word) => word.startsWith('-')) && /polycast|js$/.test(words[index - 1]!))
  return isCommand ? words.slice(index + 1) : undefined
}

/**
 * Whether the agent still runs. Its command line is checked where possible, because a zombie process still has an id but no command line.
 */
export function isRunning({ pid, args }: AgentHolder): boolean {
  if (args !== undefined) return agentArguments(wordsOf(pid, 'cmdline')) !== undefined
  try {
    return process.kill(pid, 0)
  } catch (error) {
    return errnoOf(error) !== 'ESRCH'
  }
}

/**
 * Returns the agent's arguments and variables and the configuration that they now yield, or undefined if they cannot be read. This process
 * changes to the agent's working directory, because the agent's relative paths start there.
 * Errors: those of `loadConfig`.
 */
export async function startOf({ pid, args }: AgentHolder): Promise<{ settings: AgentSettings; config: AgentConfig } | undefined> {
  const given = args && readArguments(args)
  const directory = linkOf(pid, 'cwd')
  if (args === undefined || given === undefined || directory === undefined) return undefined
  process.chdir(statSync(directory, { throwIfNoEntry: false })?.isDirectory() === true ? directory : '/')
  // The variables of this command must not reach the agent.
  const environment = {
    ...Object.fromEntries(Object.keys(process.env).map((name) => [name, undefined])),
    ...variablesOf(pid),
    [ARGUMENTS_VARIABLE]: undefined,
  }
  return { settings: { args, environment }, config: (await loadConfig({ ...given, environment })).config }
}

/** Whether the agent's --config or POLYCAST_CONFIG names this file. True if its arguments cannot be read. */
export function isStartedWith({ pid, args }: AgentHolder, file: string): boolean {
  const given = args && readArguments(args)
  if (given === undefined) return true
  const named = given.file ?? variablesOf(pid)['POLYCAST_CONFIG']
  if (!named) return false
  const [own, other] = [resolve(linkOf(pid, 'cwd') ?? '/', named), file].map((path) => statSync(path, { throwIfNoEntry: false }))
  return own !== undefined && own.dev === other?.dev && own.ino === other.ino
}

/** The reason why this command could not start the agent again as it runs now, with the remedy. */
export function restartObstacle({ pid }: AgentHolder): { reason: string; remedy: string } | undefined {
  const uid = statSync(`/proc/${pid}`, { throwIfNoEntry: false })?.uid
  if (uid !== undefined && uid !== process.getuid?.())
    return { reason: `it runs as the user ${uid}`, remedy: 'run the command as that user, or with sudo if the agent is the service' }
  if (pid === 1 || variablesOf(pid)['SYSTEMD_EXEC_PID'] === String(pid) || linkOf(pid, 'ns/net') !== linkOf(process.pid, 'ns/net'))
    return { reason: 'it runs in a container, or as another unit than polycast.service', remedy: 'restart that container or unit' }
  if (statOf(statOf(process.pid).group).parent === pid)
    return {
      reason: 'its stop would end this handler or hook, and the command with it',
      remedy: 'let the script end with: polycast restart &',
    }
  return undefined
}

function argumentsOf(pid: number): readonly string[] | undefined {
  const shown = agentArguments(wordsOf(pid, 'cmdline'))
  return shown && revealedArguments(shown, variablesOf(pid)[ARGUMENTS_VARIABLE])
}

function wordsOf(pid: number, file: 'cmdline' | 'environ'): string[] {
  return Buffer.from(readSystemFile(`/proc/${pid}/${file}`), 'latin1')
    .toString()
    .split('\0')
    .slice(0, -1)
}

function variablesOf(pid: number): Record<string, string> {
  return Object.fromEntries(wordsOf(pid, 'environ').map((word) => word.split(/=(.*)/s, 2)))
}

function linkOf(pid: number, name: string): string | undefined {
  try {
    return readlinkSync(`/proc/${pid}/${name}`)
  } catch {
    return undefined // The process is another user's, or the system has no /proc.
  }
}

/** Fields 4 and 5 of /proc/PID/stat. Field 2, in parentheses, may hold anything. */
function statOf(pid: number): { parent: number; group: number } {
  const text = readSystemFile(`/proc/${pid}/stat`)
  const [, parent, group] = text.slice(text.lastIndexOf(')') + 2).split(' ')
  return { parent: Number(parent), group: Number(group) }
}
