/** Turns `--ssh`, `--ssh-group` and `--ssh-except` into the hosts of a command. */
import { stat } from 'node:fs/promises'
import { isIP } from 'node:net'
import { allows } from '../../core/lib/hazards/hazard-table.ts'
import { hostsMatching, type HostNames } from '../../ssh/operator/host-patterns.ts'
import { targetsOf, type ListedHost, type SshTarget } from '../../ssh/shared/host-list.ts'
import { entriesOf, withoutComments } from '../arguments/saved-list.ts'
import { failure } from '../client/failure.ts'
import type { Inventory } from '../../ssh/operator/ansible-inventory.ts'
import { pathIn, readHosts, type Reading } from './host-source.ts'
import type { SshFlags } from './ssh-flags.ts'

/** A host that is left out, and the place that names it. */
type Exception = Pick<SshTarget, 'host'> & Partial<SshTarget> & { readonly where: string }

/** `HOSTS:PATH`, as scp takes it. A URL has two slashes there, and a relative path needs one, since it could be a port. */
const SCP_TARGET = /^((?:ssh:\/\/|\[[^\]]*\]|:\d+(?=[,:\s])|[^/:[])+):(?!\/\/)(?:[/.~].*|[^:,/]*\/.*|)$/s
const URL_WITH_PORT = /ssh:\/\/[^,/]*:\d+\//
/** A wildcard or an operator of Ansible's patterns, or a single colon that no port follows. */
const PATTERN = /[*?~!&]|^[\w.-]+:(?!\d+$)[\w.-]+(?::[\w.-]+)*$/

/** `note` gets the possible causes of a failed login. Errors: usage, exception-unmatched, inventory-ignored, path-…. */
export async function listedTargets(flags: SshFlags, note: Reading['note']): Promise<SshTarget[]> {
  const { ssh = [], sshGroup = [], sshExcept = [] } = flags
  const isInventory = sshGroup.length > 0 && ssh.length === 1
  const lists = await Promise.all(ssh.map((value) => listedIn(value, { flag: '--ssh', isInventory, flags, note })))
  const empty = ssh.find((_, index) => !Array.isArray(lists[index]) && lists[index]!.hosts.length === 0)
  if (empty !== undefined) throw await failure('usage', { reason: `The inventory ${empty} has no hosts.` })
  const inventories = lists.flatMap((list) => (Array.isArray(list) ? [] : list))
  const names = namesOf(inventories, [])
  const chosen = chosenBy(sshGroup, names)
  const plain = targetsOf(lists.flatMap((list) => (Array.isArray(list) ? list : [])))
  const allNames = namesOf(inventories, plain)
  const exceptions = (await Promise.all(sshExcept.map((value) => exceptionsIn(value, allNames, flags, note)))).flat()
  const leftOut = new Set(exceptions.map(({ host }) => host))
  const wantedOf = (one: Inventory): string[] => (chosen ?? one.hosts).filter((name) => one.has(name) && !leftOut.has(name))
  const listed = await Promise.all(lists.map(async (list) => (Array.isArray(list) ? list : list.loginsOf(wantedOf(list), flags, note))))
  const targets = targetsOf(listed.flat())
  // A slip in an exception would deliver to the very host that was to be spared.
  const idle = exceptions.filter((exception) => !names.has(exception.host) && !targets.some((one) => isMeant(exception, one)))
  const typed = idle.find(({ where }) => where === '--ssh-except')
  if (typed !== undefined) throw await failure('usage', { reason: notAmongHosts(typed.host) })
  if (idle.length > 0 && !allows(flags, 'exception-unmatched'))
    throw await failure('exception-unmatched', { where: idle[0]!.where, host: idle[0]!.host })
  const kept = targets.filter((one) => !exceptions.some((exception) => isMeant(exception, one)))
  if (kept.length === 0) throw await failure('usage', { reason: 'No host is left of --ssh.' })
  return kept
}

/** Takes the destination out of `--ssh HOSTS:PATH`. Errors: usage. */
export async function withScpDest<Flags extends SshFlags & { readonly dest?: string }>(flags: Flags): Promise<Flags> {
  const parts = await Promise.all((flags.ssh ?? []).map(async (value) => (await scpTargetOf(value)) ?? { hosts: value, dest: undefined }))
  const bare = parts.find(({ dest }) => dest === '' && flags.dest === undefined)
  if (bare !== undefined) {
    const advice = `For the home directory, write ${bare.hosts}:~/`
    throw await failure('usage', { reason: `The path behind ${bare.hosts}: is empty, perhaps because a variable is not set. ${advice}` })
  }
  const [dest, other] = new Set([flags.dest, ...parts.map((part) => part.dest)].filter((one) => one !== undefined && one !== ''))
  if (other !== undefined)
    throw await failure('usage', { reason: `A command has one destination, and this one names ${dest} and ${other}.` })
  return { ...flags, ssh: parts.map(({ hosts }) => hosts), ...(dest !== undefined && { dest }) }
}

/**
 * The value of `--ssh` for an argument that names a destination as scp does. Undefined for a source: a path that exists, a URL or a name.
 * A number behind the colon is not taken for a path either, because it is more likely meant as a port.
 */
export async function scpArgumentOf(argument: string): Promise<string | undefined> {
  const [, hosts, path] = /^((?:\[[^\]]*\]|[^/:[])+):(?!\/\/|\d+$)(.*)$/s.exec(argument) ?? []
  if (hosts === undefined || hosts === 'name' || (await stat(argument).catch(() => undefined)) !== undefined) return undefined
  return SCP_TARGET.test(argument) ? argument : `${hosts}:./${path}`
}

/** A colon in a comment begins no path, and neither does one in the name of a file that exists. */
async function scpTargetOf(value: string): Promise<{ hosts: string; dest: string } | undefined> {
  const end = SCP_TARGET.exec(withoutComments(value))?.[1]?.length
  if (end === undefined || URL_WITH_PORT.test(value) || (await stat(pathIn(value)).catch(() => undefined)) !== undefined) return undefined
  return { hosts: value.slice(0, end), dest: value.slice(end + 1) }
}

async function listedIn(value: string, reading: Reading): Promise<ListedHost[] | Inventory> {
  const { flag } = reading
  const scp = await scpTargetOf(value)
  // In a pattern, a tilde behind a colon begins a regular expression.
  if (scp === undefined || (flag === '--ssh-except' && scp.dest.startsWith('~'))) return readHosts(value, reading)
  throw await failure('usage', { reason: `In this command, ${flag} takes no path. Write: ${flag} ${scp.hosts}` })
}

/** Within one inventory, a group wins over a host of the same name. */
function namesOf(inventories: readonly Inventory[], plain: readonly SshTarget[]): HostNames {
  const names = new Map(plain.map(({ host }) => [host, [host]]))
  for (const { hosts, groups } of inventories)
    for (const [name, members] of new Map<string, Iterable<string>>([...hosts.map((host) => [host, [host]] as const), ...groups]))
      names.set(name, [...(names.get(name) ?? []), ...members])
  return names
}

/** The hosts of `--ssh-group`; undefined without that flag. */
function chosenBy(values: readonly string[], names: HostNames): string[] | undefined {
  if (values.length === 0) return undefined
  const patterns = values.flatMap((value) => entriesOf(value, true))
  return [...hostsMatching(patterns.length === 0 ? [''] : patterns, names, (term) => `--ssh names no inventory with a group "${term}".`)]
}

async function exceptionsIn(value: string, names: HostNames, flags: SshFlags, note: Reading['note']): Promise<Exception[]> {
  const list = await listedIn(value, { flag: '--ssh-except', isInventory: false, flags, note })
  const listed = Array.isArray(list) ? list : await list.loginsOf(list.hosts, { ...flags, allow: ['inventory-ignored'] }, () => undefined)
  const isPattern = ({ entry }: ListedHost): boolean => names.has(entry) || (PATTERN.test(entry) && isIP(entry) === 0)
  const patterns = listed.filter(isPattern).map(({ entry }) => entry)
  const matched = patterns.length === 0 ? [] : [...hostsMatching(patterns, names, notAmongHosts)]
  return [
    ...matched.map((host) => ({ host, where: '--ssh-except' })),
    ...listed.flatMap((one) => (isPattern(one) ? [] : targetsOf([one]).map((target) => ({ ...target, where: one.where })))),
  ]
}

function isMeant({ host, user, port }: Exception, target: SshTarget): boolean {
  const isNamed = [target.host, target.name].some((name) => name.toLowerCase() === host.toLowerCase())
  return isNamed && (user === undefined || user === target.user) && (port === undefined || port === (target.port ?? 22))
}

function notAmongHosts(name: string): string {
  return `--ssh-except names ${name}, which is not among the hosts.`
}
