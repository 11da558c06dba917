/** Asks Ansible's own programs, because only they know its plugins, its vault, its templates and the order of its settings. */
import { execFile } from 'node:child_process'
import { mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { errnoOf, rethrow } from '../../system/errno.ts'
import { fail } from '../../system/errors.ts'
import { asRecord } from '../../core/lib/unknown-values.ts'

export interface InventorySource {
  /** For messages. */
  readonly name: string
  readonly path: string
  /** The text, if Ansible has to read a copy: a pipe can be read only once, and Ansible's INI parser knows no byte-order mark. */
  readonly copy?: string
}

const MAX_OUTPUT_BYTES = 256 * 1024 * 1024
const MAX_CAUSE_CHARACTERS = 300
const CAUSE = /(?:Failed to parse .*?(?=with \S+ plugin)|^\[?ERROR\S* (?!Completely))(.*)/
/** The words with which Ansible begins to quote a file or a template, and all that follows. */
const QUOTE = /,? (?:got:|these are the errors|The error appears|The offending line|Origin:).*|(?<=definition) '.*|\\n.*|",?$/
const ENVIRONMENT = {
  ANSIBLE_INVENTORY_UNPARSED_FAILED: 'true',
  ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED: 'true',
  ANSIBLE_FORCE_COLOR: 'false',
  ANSIBLE_ASK_PASS: 'false',
  ANSIBLE_BECOME_ASK_PASS: 'false',
  ANSIBLE_LOAD_CALLBACK_PLUGINS: 'false',
  ANSIBLE_NO_LOG: 'false',
}
/** The settings that `ansible-config dump` shows, and the variables that override them. */
const SETTINGS = new Map([
  ['DEFAULT_REMOTE_USER', 'ansible_user'],
  ['DEFAULT_REMOTE_PORT', 'ansible_port'],
  ['DEFAULT_TRANSPORT', 'ansible_connection'],
  ['DEFAULT_BECOME', 'ansible_become'],
  ['DEFAULT_PRIVATE_KEY_FILE', 'ansible_private_key_file'],
  ['ANSIBLE_SSH_ARGS', 'ansible_ssh_args'],
  ...['ssh_args', 'ssh_common_args', 'ssh_extra_args', 'ssh_executable'].map((name) => [name, `ansible_${name}`] as const),
])

/** The output of `ansible-inventory --list`. `problem` is the start of the error's message. Errors: usage. */
export function listInventory(source: InventorySource, problem: string): Promise<string> {
  const list = (inventory: string): Promise<string> =>
    run('ansible-inventory', [inventory, '--list']).catch(refuse('ansible-inventory', problem))
  return source.copy === undefined ? list(`--inventory=${source.path}`) : inFolder(source, list)
}

/**
 * Has Ansible decrypt these variables of each host, and fill in their templates. Its `debug` module does that without a login.
 * Errors: usage.
 */
export function evaluate(source: InventorySource, wanted: ReadonlyMap<string, string[]>): Promise<Map<string, Record<string, string>>> {
  const problem = `${source.name} has a template or an encrypted value in ${[...new Set([...wanted.values()].flat())].join(', ')}.`
  // The values come as base64 between two marks, so the form in which Ansible prints a result does not matter.
  const values = "{% for key in polycast_keys[inventory_hostname] %}:{{ lookup('vars', key) | string | b64encode }}{% endfor %}"
  const variables = {
    polycast_keys: Object.fromEntries(wanted),
    polycast_values: `polycast<{{ inventory_hostname | b64encode }}${values}>`,
  }
  return inFolder(source, async (inventory, folder) => {
    const hostsFile = join(folder, '.hosts')
    const variablesFile = join(folder, '.variables.json')
    await writeFile(hostsFile, [...wanted.keys()].join('\n')).catch(rethrow('write-dest', folder))
    await writeFile(variablesFile, JSON.stringify(variables)).catch(rethrow('write-dest', folder))
    const task = ['--module-name=debug', '--args=msg={{ polycast_values }}', `--extra-vars=@${variablesFile}`]
    const output = await run('ansible', ['all', inventory, `--limit=@${hostsFile}`, ...task]).catch(refuse('ansible', problem))
    const results = [...output.matchAll(/polycast<([\w+/=:]+)>/g)].map(([, result]) => result!.split(':').map(fromBase64))
    const named = (host: string, texts: string[]): [string, string][] => texts.map((text, index) => [wanted.get(host)![index]!, text])
    return new Map(results.map(([host, ...texts]) => [host!, Object.fromEntries(named(host!, texts))]))
  })
}

/** The settings of ansible.cfg and of the environment, as variables. There are none where Ansible is not installed. Errors: usage. */
export async function configuredVariables(): Promise<Record<string, string>> {
  const dump = (...args: string[]): Promise<string> =>
    run('ansible-config', ['dump', '--only-changed', ...args]).catch((error: unknown) => {
      // An old Ansible refuses --type with the exit code 2. It has the arguments of ssh among its general settings.
      const isAbsent = errnoOf(error) === 'ENOENT' || (args.length > 0 && asRecord(error)['code'] === 2)
      return isAbsent ? '' : refuse('ansible-config', "Ansible's configuration cannot be read.")(error)
    })
  const dumps = await Promise.all([dump(), dump('--type=connection', 'ssh')])
  const lines = [...dumps.join('\n').matchAll(/^(\w+)\(.*?\) = (.*(?:\n(?!\w+\(|$).*)*)/gm)]
  return Object.fromEntries(lines.flatMap(([, name, value]) => (SETTINGS.has(name!) ? [[SETTINGS.get(name!)!, value!]] : [])))
}

/** Calls `use` with the flag that names the inventory, and with a private folder that is removed afterwards. */
async function inFolder<T>({ path, copy }: InventorySource, use: (flag: string, folder: string) => Promise<T>): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'polycast-inventory-')).catch(rethrow('write-dest', tmpdir()))
  try {
    if (copy === undefined) return await use(`--inventory=${path}`, folder)
    const file = join(folder, basename(path))
    await writeFile(file, copy).catch(rethrow('write-dest', file))
    for (const name of path === '-' ? [] : ['group_vars', 'host_vars'])
      await symlink(resolve(path, '..', name), join(folder, name), 'junction').catch(rethrow('write-dest', folder))
    return await use(`--inventory=${file}`, folder)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

async function run(program: string, args: string[]): Promise<string> {
  // Ansible refuses to start in the locale C.
  const isAscii = /^(?:C|POSIX)$/.test(process.env['LC_ALL'] || process.env['LC_CTYPE'] || process.env['LANG'] || '')
  const locale = isAscii && { LC_ALL: process.platform === 'darwin' ? 'en_US.UTF-8' : 'C.UTF-8' }
  const running = promisify(execFile)(program, args, { env: { ...process.env, ...ENVIRONMENT, ...locale }, maxBuffer: MAX_OUTPUT_BYTES })
  running.child.stdin?.end()
  return (await running).stdout
}

function refuse(program: string, problem: string): (error: unknown) => never {
  return (error) => {
    const absent = 'is not installed. Install Ansible, or give --ssh the output of: ansible-inventory -i FILE --list'
    throw fail('usage', { reason: `${problem} ${program} ${errnoOf(error) === 'ENOENT' ? absent : `says: ${causeOf(error)}`}` })
  }
}

/** Ansible's errors, and each parser's reason. Its quotes of the file are cut off, because they may hold a password. */
function causeOf(error: unknown): string {
  const { stdout = '', stderr = '', code } = error as { stdout?: string; stderr?: string; code?: unknown }
  const messages = stderr.split(/^(?=\[[A-Z ]+\]: |ERROR)/m).map((message) => message.replaceAll(/\s+/g, ' ').trim())
  const failedTask = /^(\S+) \| FAILED![^]*?msg"?: "?(.*)/m.exec(stdout)?.slice(1).join(': ') ?? []
  const causes = messages.flatMap((message) => CAUSE.exec(message)?.[1] ?? []).concat(failedTask)
  const shown = causes.map((cause) => {
    const place = /appears to be( in '.*?': line \d+)/.exec(cause)?.[1] ?? ''
    return cause.replace(QUOTE, '').slice(0, MAX_CAUSE_CHARACTERS).replace(/\.$/, '') + place
  })
  return `${shown.join('; ') || messages.at(-1)?.slice(-MAX_CAUSE_CHARACTERS) || `it has ended with ${String(code)}`}.`
}

function fromBase64(text: string): string {
  return Buffer.from(text, 'base64').toString()
}
