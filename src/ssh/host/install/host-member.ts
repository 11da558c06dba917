/** The permanent agent of a host, as one user sees it. The installed program's own `up`, `down` and `restart` do the work. */
import { randomUUID } from 'node:crypto'
import { existsSync, readdirSync } from 'node:fs'
import { mkdir, readFile, readlink, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { checkTrustFiles } from '../../../agent/credentials/certificates/check-trust-files.ts'
import { authorityHash } from '../../../agent/credentials/certificates/join-token.ts'
import { hasSeedRole } from '../../../agent/credentials/certificates/peer-check.ts'
import { readMaterial } from '../../../agent/credentials/certificates/read-material.ts'
import { deserialiseError, fail, isPolycastError } from '../../../system/errors.ts'
import { readSystemFile } from '../../../system/memory/process-limits.ts'
import { SYSTEM_DATA_DIRECTORY } from '../../../agent/operations/config/config-path.ts'
import { apiOf, hostFacts } from '../../../agent/operations/config/load.ts'
import { findAgentHolder, findOrphan } from '../../../agent/operations/setup/agent-holder.ts'
import { killAgent } from '../../../agent/operations/setup/bring-down.ts'
import { isWaitingService, type UpResult } from '../../../agent/operations/setup/bring-up.ts'
import { findAgent, whileLocked, type LocalAgent } from '../../../agent/operations/setup/local-agent.ts'
import { checkFitness, examineMachine, tagsIn, type Machine } from '../../../agent/operations/setup/machine-state.ts'
import type { UpWish } from '../../../agent/operations/setup/operator.ts'
import { installService, stopService, UNIT_FILE } from '../../../agent/operations/setup/systemd-unit.ts'
import { isFromOtherMachine } from '../../../agent/operations/startup/copied-directory.ts'
import { isRootInOthers } from '../../../agent/operations/startup/directory-checks.ts'
import { type HostFacts } from '../../shared/install-plan.ts'
import { findProgram, HOST_KEY, installProgram, IS_ROOT, isOutdated, LAUNCHER, PROGRAMS, requireClosed } from './installed-program.ts'
import { notSetUp } from '../../shared/not-set-up.ts'
import { mustRun, runOnHost } from './run-on-host.ts'
import { isOlder } from '../../../agent/deliveries/upgrades/versions.ts'

export const HAS_SYSTEMD: boolean = existsSync('/run/systemd/system')

export interface Login {
  /** The host's name in the list. */
  readonly listedAs: string
  readonly groups: readonly number[]
  readonly path: string
}

export type MemberWish = { readonly [Flag in Exclude<keyof UpWish, 'data' | 'config'>]?: UpWish[Flag] | undefined } & {
  readonly isUpgrading?: boolean
}

export type Change = 'installed' | 'upgraded' | 'service-installed' | 'tagged' | Exclude<UpResult['outcome'], 'unchanged'>

export interface MemberState extends Pick<UpResult, 'agent' | 'problem'> {
  readonly changes: readonly Change[]
  /** The version of the running agent. */
  readonly version: string | undefined
  readonly isOutdated: boolean
  /** The command by which the login user runs Polycast on the host. */
  readonly command: string
  readonly notes: readonly string[]
}

/** Errors: those of the configuration, data-dir-unusable. */
export async function inspectMember({ listedAs }: Login): Promise<HostFacts> {
  if (!IS_ROOT) await chooseDataDirectory()
  const { config, origins } = await examineMachine({})
  await checkTrustFiles(config.dataDirectory, { isAgent: false })
  const [material, record] = [await readMaterial(config.dataDirectory), await readRecord()]
  return {
    machine: `${readSystemFile('/proc/sys/kernel/random/boot_id') || randomUUID()} ${await linkOf('/proc/self/ns/net')}`,
    name: config.name,
    isNamed: origins.name.source !== 'default',
    // A cloned machine has a copy of the record, but is listed under another name. It must not take the name of the original.
    formerName: record.listedAs === listedAs ? record.name : undefined,
    addresses: hostFacts(process.env).interfaceAddresses,
    authorities: material?.authorities.map(authorityHash) ?? [],
    isSeed: material !== undefined && hasSeedRole(material),
  }
}

/** Adds the missing parts, and runs `up`. `own` is the version of this process. Errors: host-not-set-up, those of `up` and `restart`. */
export async function bringUpMember(own: string, login: Login, { isUpgrading, ...wish }: MemberWish): Promise<MemberState> {
  process.umask(0o022)
  if (!IS_ROOT) await claimDataDirectory()
  const [machine, record] = [await examineMachine({}), await readRecord()]
  const { config } = machine
  const isMember = (await readMaterial(config.dataDirectory)) !== undefined
  const before = await findOwnAgent(machine, isMember)
  const changes: Change[] = []

  let program = await findProgram(login.groups)
  if (IS_ROOT && program.owner === undefined) requireClosed([LAUNCHER, PROGRAMS], login.groups)
  const isMissing = program.version === undefined
  if (isMissing && program.owner !== undefined)
    throw notSetUp(`${program.path} does not run, and belongs to ${program.owner}`, 'Repair or remove it')
  const last = before?.version ?? record.version ?? own
  if (isMissing && isMember && isOlder(own, last))
    throw notSetUp(`its program of the later version ${last} is gone`, 'Upgrade this machine')
  if (isMissing || ((isUpgrading === true || !isMember) && isOutdated(program, own))) {
    program = await installProgram(own, program)
    changes.push(isMissing ? 'installed' : 'upgraded')
  }
  const { path, owner, build, version = own } = program

  const service = await prepareService(machine, path, { isMember, pid: before?.pid, wish: wish.service })
  if (service.isNew) changes.push('service-installed')
  if (isMember && before !== undefined && service.isWanted && service.pid !== before.pid) await polycast(path, 'down')
  else if (isMember && before !== undefined && isUpgrading === true) await polycast(path, 'restart')
  if (isUpgrading === true && before !== undefined && !changes.includes('upgraded')) changes.push('upgraded')

  const tags = Object.entries(tagsIn({ tag: wish.tag ?? [] }))
  const isTagged = isMember && tags.every(([key, value]) => before?.tags[key] === value)
  // Without `--service`, `up` starts an existing service but does not enable it, so a service that the operator has disabled stays
  // disabled.
  const isToEnable = service.isWanted && (service.isNew || !isMember || wish.service === true)
  const flags = { ...wish, tag: isTagged ? [] : wish.tag, service: isToEnable || (service.isWanted && undefined) }
  const { outcome, agent, problem } = await polycast(path, 'up', flags)
  if (isToEnable) await mustRun('systemctl', 'enable', 'polycast.service')
  if (outcome !== 'unchanged') changes.push(outcome)
  else if (!isTagged && problem === undefined) changes.push('tagged')

  const after = (await findAgent(config))?.info
  if (after !== undefined) await writeChanged(await recordFile(), `${login.listedAs} ${after.name} ${after.version}`)
  const running = readSystemFile(`/proc/${after?.pid}/cmdline`)
  // An earlier run, or another host with this home, may have replaced the program under the agent.
  const isStale = running.includes('/libexec/polycast/') ? !running.includes(`/${build}/`) : isOlder(after?.version ?? version, version)
  const isOnPath = login.path.split(':').includes(dirname(path))
  const notes = [
    !isOnPath && `${path} is not on the PATH, so commands typed there need that path`,
    owner !== undefined && `${path} belongs to ${owner}, and ${isOlder(version, own) ? `is not upgraded to ${own}` : 'stays as it is'}`,
    isOlder(own, version) && `not downgraded to ${own}`,
    process.env['POLYCAST_DATA'] !== undefined && `its data is in ${config.dataDirectory}`,
    agent?.isService === true && !isToEnable && !service.isEnabled && 'the service is disabled, and --service enables it',
  ]
  return {
    agent,
    problem,
    changes,
    version: after?.version,
    isOutdated: owner === undefined && (isStale || isOutdated(program, own)),
    command: isOnPath ? 'polycast' : path,
    notes: notes.filter((note) => note !== false),
  }
}

/** Decides whether the agent is to be the service, and writes its unit if that is missing. `pid` is that of the running agent. */
async function prepareService(
  { config: { dataDirectory } }: Machine,
  program: string,
  { isMember, pid, wish }: { isMember: boolean; pid: number | undefined; wish: boolean | undefined },
): Promise<{ isWanted: boolean; isNew?: boolean; isEnabled?: boolean; pid?: number }> {
  if (!IS_ROOT || !HAS_SYSTEMD) return { isWanted: false }
  const shown = await mustRun('systemctl', 'show', 'polycast.service', '--property=FragmentPath,MainPID,UnitFileState')
  const unit = Object.fromEntries(shown.split('\n').map((line) => line.split('='))) as Record<string, string>
  const [hasUnit, unitPid] = [existsSync(unit['FragmentPath'] ?? ''), Number(unit['MainPID'])]
  const delivered = join(dataDirectory, 'files')
  const wasService = isRootInOthers(dataDirectory)
  const isPossible =
    dataDirectory === SYSTEM_DATA_DIRECTORY && (wasService || !existsSync(delivered) || readdirSync(delivered).length === 0)
  const isWanted = wish ?? (hasUnit ? pid === undefined || pid === unitPid : isPossible && (wasService || !isMember))
  if (isWanted && !hasUnit) {
    const reason = `it would give ${dataDirectory} to the user polycast, or not use it; run polycast up on a terminal of the host`
    if (!isPossible) throw fail('service-impossible', { reason })
    await installService([program])
  }
  // If `up` was run on the host itself, the unit that it wrote points into the folder of one build. It is changed to start `program`
  // instead.
  const text = await readFile(UNIT_FILE, 'utf8').catch(() => '')
  if (text.includes(`"${PROGRAMS}/`) && (await writeChanged(UNIT_FILE, text.replace(/^ExecStart=.*?(?= agent)/m, `ExecStart=${program}`))))
    await mustRun('systemctl', 'daemon-reload')
  return { isWanted, isNew: isWanted && !hasUnit, isEnabled: unit['UnitFileState'] === 'enabled', pid: unitPid }
}

/**
 * Returns the host's running agent, if any. If `up` would refuse that agent, this fails early, before the installed program is touched.
 * An agent whose data directory was removed is stopped, because it still holds its ports but takes no orders.
 * Errors: agent-runs, agent-not-stopped, those of `checkFitness`.
 */
async function findOwnAgent(machine: Machine, isMember: boolean): Promise<LocalAgent['info']> {
  const { config, service } = machine
  if (!isMember) checkFitness(machine, {})
  const orphan = isMember ? undefined : findOrphan(config.dataDirectory)
  if (orphan !== undefined) await killAgent(orphan)
  const agent = await findAgent(config)
  if (agent === undefined) return undefined
  if (agent.isSecured ? agent.info?.dataDirectory === config.dataDirectory : isWaitingService(agent, machine)) return agent.info
  if (agent.isSecured && !isMember && service.state === 'installed' && service.pid !== 0) return stopService().then(() => undefined)
  const reason = agent.isSecured ? 'it has another user or data directory' : 'it is not secured'
  throw fail('agent-runs', { api: apiOf(config), reason, process: '' })
}

/** Runs a command of the installed program. The token goes to its standard input. */
async function polycast(program: string, command: string, { token, ...wish }: MemberWish = {}): Promise<UpResult> {
  const flags = Object.entries({ ...wish, token: token && '-' }).flatMap(([flag, value]) =>
    typeof value === 'boolean'
      ? `--${value ? '' : 'no-'}${flag.replace(/[A-Z]/, '-$&').toLowerCase()}`
      : [value ?? []].flat().map((one) => `--${flag}=${one}`),
  )
  const { output, complaint } = await runOnHost([program, command, '--json', ...flags], token)
  if (!/^\{.*\}$/.test(output)) throw notSetUp(complaint ?? `${program} ${command} has printed no result`)
  const result = JSON.parse(output) as UpResult & { error?: unknown }
  if (result.error !== undefined) throw deserialiseError(result.error)
  return result
}

/**
 * When several hosts share a home directory, the first one gets the usual data directory, and this link records which host that is. Each of
 * the others gets a data directory of its own.
 */
const CLAIM = join(PROGRAMS, 'first-host')

async function chooseDataDirectory(): Promise<void> {
  const { config, origins } = await examineMachine({})
  if (origins.dataDirectory.source !== 'default') return
  const [usual, key, first] = [config.dataDirectory, await hostKey(), await linkOf(CLAIM)]
  const isOthers = async (): Promise<boolean> => {
    if (first === key) return false
    // The agent that answers on this host need not be the directory's holder: it may have lost a data directory of its own.
    if (findAgentHolder(usual) !== undefined) return (await findAgent(config))?.info?.dataDirectory !== usual
    if (first !== undefined || (await isFromOtherMachine(usual))) return true
    return existsSync(usual) && whileLocked(usual, () => Promise.resolve(false)).catch((error) => isPolycastError(error, 'data-dir-locked'))
  }
  if (existsSync(`${usual}-${key}`) || (await isOthers())) process.env['POLYCAST_DATA'] = `${usual}-${key}`
}

async function claimDataDirectory(): Promise<void> {
  await mkdir(PROGRAMS, { recursive: true })
  // Making a link is atomic on NFS too. It fails if this or another host has made it.
  if (process.env['POLYCAST_DATA'] === undefined) await symlink(await hostKey(), CLAIM).catch(chooseDataDirectory)
}

function hostKey(): Promise<string> {
  return mustRun('sh', '-c', `echo ${HOST_KEY}`)
}

/**
 * The file that records this host's member name and version. It is outside the data directory, so it survives the loss of that directory.
 */
async function recordFile(): Promise<string> {
  return join(PROGRAMS, `member-${await hostKey()}`)
}

async function readRecord(): Promise<Record<'listedAs' | 'name' | 'version', string | undefined>> {
  const [listedAs, name, version] = readSystemFile(await recordFile()).split(' ')
  return { listedAs, name, version }
}

async function writeChanged(file: string, text: string): Promise<boolean> {
  if (existsSync(file) && (await readFile(file, 'utf8')) === text) return false
  await mkdir(dirname(file), { recursive: true })
  await writeFile(file, text, { flush: true })
  return true
}

function linkOf(path: string): Promise<string | undefined> {
  // The link is missing, or belongs to another user.
  return readlink(path).catch(() => undefined)
}
