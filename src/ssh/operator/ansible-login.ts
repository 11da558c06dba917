/**
 * Turns a host's variables into the login that Ansible's ssh plugin would make. All values that choose the machine or the user apply, or
 * are an error. The others are named if a login fails: many inventories have `-tt` or `StrictHostKeyChecking=no`, which
 * would break or weaken a session.
 */
import { parseArgs } from 'node:util'
import { fail } from '../../system/errors.ts'
import { allows, type Allowing } from '../../core/lib/hazards/hazard-table.ts'
import { asRecord } from '../../core/lib/unknown-values.ts'
import type { ListedHost } from '../shared/host-list.ts'

export type Variables = Readonly<Record<string, unknown>>

/** The command's own flags, which win over Ansible's configuration. */
export interface LoginFlags extends Allowing {
  readonly sshCommand?: string
  readonly sudo?: boolean
  readonly sudoUser?: string
  readonly askPassword?: boolean
  readonly passwordFile?: string
}

/** The variables of each setting. The first one that is set counts. */
const NAMES = {
  connection: ['ansible_connection'],
  host: ['ansible_ssh_host', 'ansible_host'],
  user: ['ansible_ssh_user', 'ansible_user'],
  port: ['ansible_ssh_port', 'ansible_port'],
  args: ['ansible_ssh_args'],
  commonArgs: ['ansible_ssh_common_args'],
  extraArgs: ['ansible_ssh_extra_args'],
}
const SSH_CONNECTION = /(?:^|\.)(?:ssh|smart|paramiko(?:_ssh)?|libssh)$/
/** The flags of ssh that take a value, as in ssh(1). */
const SSH_FLAGS = Object.fromEntries('BbcDEeFIiJLlmOoPpQRSWw'.split('').map((letter) => [letter, { type: 'string' } as const]))
/** ssh refuses a second -J, but takes the first of two options. */
const AS_OPTION: Readonly<Record<string, string>> = { J: 'ProxyJump', l: 'User', p: 'Port' }
const APPLIED = /^(?:-[46BbFP]|User|Port|Host(?:Name|KeyAlias)|Proxy\w+|Canonical\w+|Bind\w+|AddressFamily|Tag)$/i
/** Options that only tune a connection, and need no note. */
const TUNING = /^(?:-[Cqtv]|Control\w+|ServerAlive\w+|Compression|ConnectTimeout|LogLevel)$/i
const WORD = /(?:"(?:\\.|[^"\\])*"|'[^']*'|\\.|[^\s"'\\])+/gs

/** The variables of a login whose values only Ansible can give: templates and encrypted ones. */
export function unevaluated(variables: Variables): string[] {
  const needsAnsible = (value: unknown): boolean =>
    typeof value === 'string' ? /\{[{%#]/.test(value) : '__ansible_vault' in asRecord(value)
  return Object.values(NAMES)
    .flatMap((names) => setOne(names, variables) ?? [])
    .filter((name) => needsAnsible(variables[name]))
}

/** `configured` are the settings of ansible.cfg, as variables. Errors: usage, inventory-ignored. */
export function loginOf(
  { name, where, variables: own }: { name: string; where: string; variables: Variables },
  configured: Variables,
  flags: LoginFlags,
  note: (sentence: string) => void,
): ListedHost {
  const variables = { ...configured, ...Object.fromEntries(Object.entries(own).filter(([, value]) => value !== null)) }
  const refuse = (problem: string): Error => fail('usage', { reason: `${where} ${problem}` })
  const { sshCommand = '' } = flags
  const lost = unevaluated(variables)
  const valueOf = (names: string[]): string | undefined => {
    const key = setOne(names, variables)
    if (key === undefined) return undefined
    const text = lost.includes(key) ? undefined : textOf(variables[key])
    if (text !== undefined) return text
    if (!lost.includes(key)) throw refuse(`has a value in ${key} that is neither a text nor a number.`)
    // The command's own jump host would win over the inventory's anyway.
    if (!key.endsWith('_args') || (mayChooseLogin(variables[key]) && !/\s-J|Proxy(?:Jump|Command)/i.test(sshCommand)))
      throw refuse(`has a template or an encrypted value in ${key}. Give --ssh the inventory itself, so that Ansible can evaluate it.`)
    note(`${key} has no effect here, since only Ansible can evaluate it.`)
    return undefined
  }
  const connection = valueOf(NAMES.connection) ?? 'ssh'
  if (!SSH_CONNECTION.test(connection))
    throw refuse(`is reached by ${connection}, not by ssh. Leave it out with --ssh-except or --ssh-group.`)
  const [first = [], ...later] = [NAMES.args, NAMES.commonArgs, NAMES.extraArgs].map((names) => {
    const options = optionsIn(valueOf(names) ?? '')
    if (options === undefined) throw refuse(`has an open quote or a stray word in ${names[0]}.`)
    for (const { key } of options)
      if (!APPLIED.test(key) && !TUNING.test(key)) note(`${key} in ${names[0]} has no effect here; ~/.ssh/config can set it.`)
    // ssh takes the last -F, and that of --ssh-command has to win.
    return options.filter(({ key }) => APPLIED.test(key) && !(key === '-F' && /\s-F/.test(sshCommand)))
  })
  // ssh takes the first value of an option. Ansible puts ssh_args before the host's user and port, and the other arguments behind them.
  const [user, port] = (['user', 'port'] as const).map((setting) => {
    const value = valueOf(NAMES[setting]) || undefined
    const earlier = first.find(({ key }) => key.toLowerCase() === setting)?.value
    if (setOne(NAMES[setting], own) !== undefined) return earlier?.replaceAll('"', '') ?? value
    // A value of ansible.cfg stays out of the entry, so that --ssh-command wins over it, as Ansible's own flags do.
    if (value !== undefined) first.push({ key: setting, value: `"${value}"` })
    return undefined
  })
  const isRoot = (user ?? /\s-l ?(\S+)/.exec(sshCommand)?.[1] ?? valueOf(NAMES.user)) === 'root'
  if (needsSudo(variables, isRoot) && flags.sudo !== true && flags.sudoUser === undefined && !allows(flags, 'inventory-ignored'))
    throw fail('inventory-ignored', { where, variable: 'ansible_become', variant: 'become' })
  noteUnused(variables, flags, note)
  const host = valueOf(NAMES.host) ?? name
  const place = port === undefined ? host : `${host.includes(':') ? `[${host}]` : host}:${port}`
  const sshArguments = [first, ...later]
    .flat()
    .flatMap(({ key, value }) => (key.startsWith('-') ? [key, value ?? []].flat() : ['-o', `${key}=${value}`]))
  return { entry: user === undefined ? place : `${user}@${place}`, where, name, sshArguments }
}

/** Ansible wraps the texts that come from plugins. */
export function textOf(value: unknown): string | undefined {
  const plain = asRecord(value)['__ansible_unsafe'] ?? value
  return typeof plain === 'string' || typeof plain === 'number' ? String(plain) : undefined
}

function setOne(names: readonly string[], variables: Variables): string | undefined {
  return names.find((name) => (variables[name] ?? undefined) !== undefined)
}

/** Whether arguments with templates may choose the machine or the user. A template in the place of an option may be any option. */
function mayChooseLogin(args: unknown): boolean {
  const options = typeof args === 'string' ? optionsIn(args.replaceAll(/\{\{.*?\}\}/gs, 'ProxyJump')) : undefined
  return options?.some(({ key }) => APPLIED.test(key)) ?? true
}

/** Splits arguments of ssh as Python's shlex does. A key is an option's name, or a flag. Undefined if they are malformed. */
function optionsIn(text: string): { key: string; value: string | undefined }[] | undefined {
  if (text.replaceAll(WORD, '').trim() !== '') return undefined
  const unquoted = (_: string, double?: string, single?: string, escaped?: string): string =>
    double?.replaceAll(/\\(["\\])/g, '$1') ?? single ?? escaped!
  const args = (text.match(WORD) ?? []).map((word) => word.replaceAll(/"((?:\\.|[^"\\])*)"|'([^']*)'|\\(.)/gs, unquoted))
  const { tokens } = parseArgs({ args, options: SSH_FLAGS, strict: false, tokens: true })
  const flags = tokens.filter((token) => token.kind === 'option')
  if (flags.length < tokens.length || flags.some(({ name, value }) => name in SSH_FLAGS && value === undefined)) return undefined
  return flags.map(({ name, value }) => {
    const [, key, rest] = (name === 'o' && /^\s*(\w+)[\s=]*(.*)$/s.exec(value!)) || []
    return { key: key ?? AS_OPTION[name] ?? `-${name}`, value: rest ?? value }
  })
}

function noteUnused(variables: Variables, flags: LoginFlags, note: (sentence: string) => void): void {
  if (flags.sshCommand === undefined && !/^(?:\/usr\/bin\/)?ssh$/.test(textOf(variables['ansible_ssh_executable']) ?? 'ssh'))
    note('ansible_ssh_executable has no effect here, so the ssh on the PATH logs in; see --ssh-command.')
  const key = setOne(['ansible_ssh_private_key_file', 'ansible_private_key_file'], variables)
  if (key !== undefined && !/\s-i|IdentityFile/i.test(flags.sshCommand ?? ''))
    note(`${key} has no effect here; ssh takes a key from its agent, from ~/.ssh/config, or from -i in its command.`)
  const password = setOne(['ansible_ssh_password', 'ansible_ssh_pass', 'ansible_password'], variables)
  if (password !== undefined && flags.askPassword !== true && flags.passwordFile === undefined)
    note(`${password} has no effect here; see --ask-password and --password-file.`)
}

/** Whether Ansible would change its user after the login. */
function needsSudo(variables: Variables, isRoot: boolean): boolean {
  const become = variables['ansible_become'] ?? false
  if (/^(?:false|f|no|n|off|0)$/i.test(textOf(become) ?? JSON.stringify(become))) return false
  return !isRoot || (textOf(variables['ansible_become_user']) ?? 'root') !== 'root'
}
