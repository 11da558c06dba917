/** The service polycast.service: finds it, installs the deb's unit where there is none, and starts or stops it. It replaces no file. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { chmod, link, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import { errnoOf, explainError } from '../../../system/errno.ts'
import { asLines, fail } from '../../../system/errors.ts'
import { SYSTEM_CONFIG } from '../config/config-path.ts'
import { readArguments, type AgentSettings } from './agent-settings.ts'
import { ownCommand } from './own-command.ts'

const UNIT = 'polycast.service'
export const UNIT_FILE: string = `/etc/systemd/system/${UNIT}`
const NOBODY = 65_534
const SHOWN_LOG_LINES = 10
export const SERVICE_LOG = 'journalctl -u polycast'

export type Service =
  | { readonly state: 'impossible'; readonly reason: string }
  | { readonly state: 'absent'; readonly settings: AgentSettings }
  | {
      readonly state: 'installed'
      /** The agent's arguments and variables, or undefined if they cannot be worked out from the unit. */
      readonly settings: AgentSettings | undefined
      /** The process id, or 0 while the service is not running. */
      readonly pid: number
      readonly isEnabled: boolean
    }

/** Changes nothing, and never rejects. */
export async function findService(): Promise<Service> {
  // The test of sd_booted(3).
  if (!existsSync('/run/systemd/system')) return { state: 'impossible', reason: 'systemd does not run on this machine' }
  if (process.getuid?.() !== 0) return { state: 'impossible', reason: 'a service requires root' }
  const wanted = 'LoadState,UnitFileState,MainPID,ExecStart,Environment,EnvironmentFiles,User,WorkingDirectory'
  let shown: string
  try {
    shown = await run('systemctl', 'show', UNIT, `--property=${wanted}`)
  } catch (error) {
    return { state: 'impossible', reason: `systemctl fails: ${complaintOf(error)}` }
  }
  const property = (name: string): string => valueIn(shown, name)
  if (property('LoadState') === 'loaded')
    return {
      state: 'installed',
      settings: settingsOfUnit(shown),
      pid: Number(property('MainPID')),
      isEnabled: property('UnitFileState') === 'enabled',
    }
  if (property('LoadState') !== 'not-found') return { state: 'impossible', reason: `systemd has ${UNIT} as ${property('LoadState')}` }
  if (!(await canOthersRun()))
    return {
      state: 'impossible',
      reason: `the user of a service could not run ${ownCommand().join(' ')}; install Polycast where all users can`,
    }
  return { state: 'absent', settings: { args: [], environment: variablesIn(valueIn(await shipped(UNIT), 'Environment')) } }
}

/**
 * Reads the agent's settings from the output of `systemctl show`. Returns undefined if they are uncertain, because a wrong guess could
 * secure a data directory that the service does not use.
 */
export function settingsOfUnit(shown: string): AgentSettings | undefined {
  const words = /argv\[\]=(.*?) ; /.exec(valueIn(shown, 'ExecStart'))?.[1]?.split(' ') ?? []
  const args = words.slice(words.indexOf('agent') + 1)
  const given = words.includes('agent') && !args.some((word) => word.includes('$')) ? readArguments(args) : undefined
  const variables = valueIn(shown, 'Environment')
  const isElsewhere = ['EnvironmentFiles', 'WorkingDirectory'].some((name) => valueIn(shown, name) !== '')
  if (given === undefined || isElsewhere || /["']POLYCAST_/.test(variables)) return undefined
  const environment = variablesIn(variables)
  // The default of the data directory depends on the user.
  const isDataKnown = ['', 'root'].includes(valueIn(shown, 'User')) || 'data' in given.flags || 'POLYCAST_DATA' in environment
  return isDataKnown ? { args, environment } : undefined
}

/** Makes the user, the configuration and the unit, each unless it exists. Returns the new files. Errors: service-failed. */
export async function installService(command: readonly string[] = ownCommand()): Promise<string[]> {
  try {
    await run('systemd-sysusers', '--inline', 'u polycast - "Polycast agent" /var/lib/polycast')
    const written: string[] = []
    // The configuration may come to hold passwords, so only root and the service read it.
    if (await createFile(SYSTEM_CONFIG, await shipped('agent.yaml'), 'polycast')) written.push(SYSTEM_CONFIG)
    if (await createFile(UNIT_FILE, unitFor(await shipped(UNIT), command))) written.push(UNIT_FILE)
    await run('systemctl', 'daemon-reload')
    return written
  } catch (error) {
    throw fail('service-failed', { doing: 'installed', reason: complaintOf(error) }, error)
  }
}

/** The deb's unit, with another command in place of /usr/bin/polycast. Words are quoted as systemd.service(5) has it. */
export function unitFor(unit: string, command: readonly string[]): string {
  const quoted = command.map((word, index) => JSON.stringify(word).replaceAll(index === 0 ? /%/g : /[%$]/g, '$&$&'))
  return unit.replace(/^ExecStart=\S+/m, () => `ExecStart=${quoted.join(' ')}`)
}

/** Starts the service, or restarts it. Errors: service-failed, with the end of its log. */
export async function startService(isToEnable: boolean): Promise<void> {
  try {
    if (isToEnable) await run('systemctl', 'enable', UNIT)
    await run('systemctl', 'restart', UNIT)
  } catch (error) {
    const log = await serviceLogEnd()
    throw fail('service-failed', { doing: 'started', reason: complaintOf(error), lines: asLines(log) }, error)
  }
}

/** Resolves when the service has ended. Errors: service-failed. */
export async function stopService(): Promise<void> {
  await run('systemctl', 'stop', UNIT).catch((error: unknown) => {
    throw fail('service-failed', { doing: 'stopped', reason: complaintOf(error) }, error)
  })
}

/** The last lines of the service's log; none if they cannot be read. */
export function serviceLogEnd(): Promise<string> {
  return run('journalctl', '--unit', UNIT, '--lines', String(SHOWN_LOG_LINES), '--output', 'cat').catch(() => '') // They only add detail.
}

function shipped(name: string): Promise<string> {
  return readFile(new URL(`../../../../deploy/debian/${name}`, import.meta.url), 'utf8')
}

function valueIn(lines: string, name: string): string {
  return new RegExp(`^${name}=(.*)$`, 'm').exec(lines)?.[1] ?? ''
}

function variablesIn(assignments: string): Record<string, string> {
  return Object.fromEntries([...assignments.matchAll(/(?<=^| )(POLYCAST_\w+)=(\S*)/g)].map(([, name, value]) => [name!, value!]))
}

/** Whether other users can run this program. Node from nvm, or a git clone, is often in a home directory that they cannot enter. */
async function canOthersRun(): Promise<boolean> {
  const [program, ...args] = ownCommand()
  try {
    await promisify(execFile)(program, [...args, '--version'], { uid: NOBODY, gid: NOBODY, cwd: '/', env: {} })
    return true
  } catch {
    return false // The caller names the command.
  }
}

/**
 * Creates a file atomically, or returns false if it exists. Modes are set explicitly, so that the service can read it whatever the umask.
 * With a `group`, no other user can read it.
 */
async function createFile(file: string, text: string, group?: string): Promise<boolean> {
  if ((await mkdir(dirname(file), { recursive: true })) !== undefined) await chmod(dirname(file), 0o755)
  const draft = `${file}.${process.pid}.tmp`
  try {
    await writeFile(draft, text, { flush: true })
    if (group !== undefined) await run('chgrp', group, draft)
    await chmod(draft, group === undefined ? 0o644 : 0o640)
    await link(draft, file)
    return true
  } catch (error) {
    if (errnoOf(error) === 'EEXIST') return false
    throw error
  } finally {
    await rm(draft, { force: true })
  }
}

async function run(program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args)).stdout
}

function complaintOf(error: unknown): string {
  const { stderr = '', path } = error as { stderr?: string; path?: string }
  return stderr.trim().replaceAll('\n', ' ').replace(/\.$/, '') || `${path === undefined ? '' : `${path}: `}${explainError(error)}`
}
