/** Reads one value of `--ssh` or `--ssh-except`. A text that parses as a list of hosts is one. Any other file is given to Ansible. */
import { readdir, stat } from 'node:fs/promises'
import { isIP } from 'node:net'
import { homedir } from 'node:os'
import { dirname } from 'node:path'
import { allows } from '../../core/lib/hazards/hazard-table.ts'
import { STICKY } from '../../outputs/disk/permissions.ts'
import { targetsOf, type ListedHost } from '../../ssh/shared/host-list.ts'
import { readInputFile } from '../arguments/input-file.ts'
import { entriesInList, listText } from '../arguments/saved-list.ts'
import { failure } from '../client/failure.ts'
import type { Inventory } from '../../ssh/operator/ansible-inventory.ts'
import type { InventorySource } from '../../ssh/operator/ansible-programs.ts'
import { findIgnoredVariable } from './ignored-variables.ts'
import type { SshFlags } from './ssh-flags.ts'

export interface Reading {
  readonly flag: '--ssh' | '--ssh-except'
  /** Whether the value has to be an inventory, since `--ssh-group` has no other to choose from. */
  readonly isInventory: boolean
  readonly flags: SshFlags
  /** Takes a possible cause of a failed login. */
  readonly note: (sentence: string) => void
}

/** A value that matches this pattern is treated as a file, even if the file does not exist. None of these endings is a top-level domain. */
const FILE_NAME = /^-$|^@|^(?!.*ssh:\/\/).*\/|\.(?:txt|csv|list|lst|ini|cfg|conf|ya?ml)$/i
/** The words that Open MPI's host files have behind a host. */
const MPI_WORDS = /[ \t]+(?:slots|max[_-]slots|cpu|count)[ \t]*=[ \t]*\d+/gi
/** A line of pssh's host files: a host, and then a user. */
const PSSH_LINE = /^([^\s@=]+)(?<!\w:)\s+([a-z_][\w.-]*)$/i
const INVENTORY_FILE = /^(?:hosts|inventory|group_vars|host_vars)$|\.(?:ini|ya?ml)$/

/** The file that a value would name. */
export function pathIn(value: string): string {
  return value.replace(/^@/, '').replace(/^~(?=\/)/, homedir)
}

/** Errors: usage, inventory-ignored, path-not-found, path-not-readable. */
export async function readHosts(value: string, reading: Reading): Promise<ListedHost[] | Inventory> {
  const { flag, isInventory, flags, note } = reading
  const path = pathIn(value)
  const found = await stat(path).catch(() => undefined)
  const isNamedFile = !value.includes('\n') && FILE_NAME.test(value)
  if (found?.isDirectory() === true) {
    // A local directory may have the same name as a host. Ansible would run the programs in it.
    const isLikely = !isNamedFile && flag === '--ssh' && (await nameIn(path, INVENTORY_FILE)) !== undefined
    if (isNamedFile || (isLikely && isInventory))
      return inventoryIn({ name: path, path }, '', `The directory ${path} is taken as an inventory.`)
    if (isLikely) note(`${value} is taken as a host. For the inventory in the directory of that name, write ${value}/.`)
  }
  if (!isNamedFile && found?.isDirectory() !== false) return listIn(await listText(Buffer.from(value), flag), undefined, reading)
  const name = path === '-' ? 'standard input' : path
  const bytes = await readInputFile(path)
  const wayOut = isNamedFile ? '' : ` For the host of that name, write ssh://${value}.`
  const text = await listText(bytes, name).catch(async (error: unknown) => {
    throw await failure('usage', { reason: (error as Error).message + wayOut })
  })
  const isPipe = found?.isFile() !== true || /^\/(?:dev\/(?:stdin|fd\/)|proc\/self\/)/.test(path)
  const source = { name, path, copy: isPipe || bytes.includes(0) || bytes[0] === 0xef ? text : undefined }
  if (!isPipe && text.startsWith('#!/') && (found.mode & 0o111) !== 0) {
    // As in a shell, a program in the working directory runs only if it is named by a path.
    if (!isNamedFile)
      throw await failure('usage', { reason: `${name} is a program. To run it as an inventory script, write ./${name}.${wayOut}` })
    return inventoryIn(source, '', `${name} is taken as an inventory script.`)
  }
  const listed = await listIn(text, name, reading).catch(async (error: unknown) => {
    // Ansible would take the other words of an MPI file, such as port=2222, for variables without an effect.
    if (/\sslots\s*=/.test(text) && !/ansible_|^\s*\[/m.test(text)) throw error
    // An inventory can run commands, and in a directory like /tmp any user can make one with the name of a host.
    if (!isNamedFile && ![0, process.getuid?.()].includes(found?.uid) && ((await stat('.')).mode & STICKY) !== 0)
      throw await failure('usage', { reason: `${name} is another user's file. To read it as an inventory, write ./${name}.${wayOut}` })
    // A line of JSON may hold all passwords of an inventory.
    const cause = text.trimStart().startsWith('{') ? '' : ` ${(error as Error).message}`
    return inventoryIn(source, text, `${name} is neither a list of hosts nor an inventory that can be read.${cause}${wayOut}`)
  })
  if (Array.isArray(listed) && listed.length === 0 && flag === '--ssh')
    throw await failure('usage', { reason: `The list ${name} has no hosts.` })
  if (Array.isArray(listed) && !isPipe && flag === '--ssh' && !allows(flags, 'inventory-ignored')) {
    const variable = await findIgnoredVariable(dirname(path), listed, flags.sudo === true || flags.sudoUser !== undefined)
    if (variable !== undefined) throw await failure('inventory-ignored', { where: name, variable })
  }
  return listed
}

/** `file` is undefined for a list that was typed. Errors: usage. */
async function listIn(text: string, file: string | undefined, { flag, note }: Reading): Promise<ListedHost[]> {
  const lines = await entriesInList(Buffer.from(text.replaceAll(MPI_WORDS, '')), file ?? flag)
  const written = lines.flatMap(({ entries, where }) => entries.map((entry) => ({ entry, where: file === undefined ? flag : where })))
  const listed = written.map(({ entry, where }) => ({ entry: entry.replace(PSSH_LINE, '$2@$1'), where }))
  if (file === undefined && listed.length === 0) throw await failure('usage', { reason: `${flag} has no hosts.` })
  // Each entry of a file is parsed here, because one that is no host makes the file something else than a list.
  if (file !== undefined) for (const one of listed) targetsOf([one])
  const [first = '', ...rest] = lines[0]?.entries ?? []
  // A line of /etc/hosts names one machine twice.
  const isOfEtcHosts = lines.length === 1 && !/[,;]/.test(text) && isIP(first) !== 0 && rest.every((entry) => isIP(entry) === 0)
  if (file !== undefined && isOfEtcHosts && rest.length > 0)
    throw await failure('usage', {
      reason: `${lines[0]!.where} looks like a line of /etc/hosts. Write each machine once, on a line of its own.`,
    })
  const withUser = written.find(({ entry }) => PSSH_LINE.test(entry))
  if (withUser !== undefined) note(`${withUser.where} has a second word, which is taken as the user, as in pssh.`)
  return listed
}

async function inventoryIn(source: InventorySource, text: string, problem: string): Promise<Inventory> {
  const { readInventory } = await import('../../ssh/operator/ansible-inventory.ts')
  return readInventory(source, text, problem)
}

async function nameIn(folder: string, pattern: RegExp): Promise<string | undefined> {
  // A folder that cannot be listed gives no hint of an inventory.
  const names = await readdir(folder).catch(() => [])
  return names.find((name) => pattern.test(name))
}
