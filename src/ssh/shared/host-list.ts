/**
 * Parses a list of hosts in the usual notations.
 *
 *     entry = ["ssh://"] [user "@"] host [":" port]      an IPv6 address needs brackets before a port
 *     range = "[" span *("," span) "]"                   anywhere in an entry, as in Slurm and pdsh
 *     span  = number [("-" | ":") number]                leading zeros set the width
 */
import { familyOf } from '../../system/network/addresses.ts'
import { fail } from '../../system/errors.ts'

/** Each host costs an ssh process and some descriptors here. Larger fleets are better served by agents. */
export const MAX_HOSTS = 1000

export interface SshTarget {
  /** Its name in receipts: the host, with the user and the port if another entry has the same host. */
  readonly name: string
  readonly host: string
  readonly user: string | undefined
  readonly port: number | undefined
  /** Arguments of ssh from an inventory, such as a jump host. They go last, so that `--ssh-command` wins over them. */
  readonly sshArguments?: readonly string[]
}

/** An entry of the list, and where it came from, such as "Line 3 of hosts.txt". */
export interface ListedHost {
  readonly entry: string
  readonly where: string
  /** The name that an inventory gives the host. */
  readonly name?: string
  readonly sshArguments?: readonly string[]
}

type Login = Omit<SshTarget, 'name'> & { readonly name?: string }

const ENTRY = /^(?:ssh:\/\/)?(?:(?<user>\w[\w.@\\+-]*)@)?(?<place>[^@]+)$/i
/** A host must not begin with a hyphen, because ssh would read it as an option. */
const PLACE = /^(?:(?<name>\w[\w.+-]*)|\[(?<address>[\w:.%-]+)\])(?::(?<port>\d{1,5}))?$/
const RANGE = /\[(\d{1,9}(?:[-:]\d{1,9})?(?:, ?\d{1,9}(?:[-:]\d{1,9})?)*)\]/
const MAX_ENTRY_CHARACTERS = 8192
/** A member's name has at most 128 characters. This limit leaves room for the number that `freeName` may append. */
const MAX_NAME_CHARACTERS = 120

/** The hosts in the order of the list, without repeats. Errors: usage. */
export function targetsOf(listed: readonly ListedHost[]): SshTarget[] {
  const logins = new Map<string, Login>()
  // One private address behind two jump hosts is two machines.
  const distinct = new Map(listed.map((one) => [[one.entry, ...(one.sshArguments ?? [])].join('\0'), one]))
  for (const { entry, where, name, sshArguments = [] } of distinct.values()) {
    if (entry.length > MAX_ENTRY_CHARACTERS) throw noHost(entry, where)
    for (const text of expanded(entry, where)) {
      const login = loginOf(text)
      if (login === undefined) throw noHost(entry, where)
      const key = `${login.user ?? ''}@${login.host.toLowerCase()} ${login.port} ${sshArguments.join('\0')}`
      if (!logins.has(key)) logins.set(key, { ...login, name, ...(sshArguments.length > 0 && { sshArguments }) })
      if (logins.size > MAX_HOSTS) throw tooMany()
    }
  }
  return named([...logins.values()])
}

/** `wish`, or `wish-2` and so on if that is taken. */
export function freeName(wish: string, taken: ReadonlySet<string>): string {
  let name = wish
  for (let number = 2; taken.has(name); number++) name = `${wish}-${number}`
  return name
}

function expanded(entry: string, where: string): string[] {
  // A lone range is more likely the heading of a section than a list of numeric addresses.
  if (entry.startsWith('[')) return [entry]
  let texts = ['']
  for (const [index, part] of entry.split(RANGE).entries()) {
    const endings = index % 2 === 0 ? [part] : part.split(',').flatMap((span) => numbersOf(span.trim(), where))
    if (texts.length * endings.length > MAX_HOSTS) throw tooMany()
    texts = texts.flatMap((text) => endings.map((ending) => text + ending))
  }
  return texts
}

function numbersOf(span: string, where: string): string[] {
  const [first = '', last = first] = span.split(/[-:]/)
  const length = Number(last) - Number(first) + 1
  if (length < 1) throw fail('usage', { reason: `${where} has the range ${span}, which ends before it begins.` })
  if (length > MAX_HOSTS) throw tooMany()
  return Array.from({ length }, (_, index) => String(Number(first) + index).padStart(first.length, '0'))
}

function loginOf(text: string): Login | undefined {
  const { user, place = '' } = ENTRY.exec(text)?.groups ?? {}
  if (familyOf(place) === 6) return { user, host: place, port: undefined }
  const { name, address = '', port } = PLACE.exec(place)?.groups ?? {}
  // known_hosts writes a host with a port as `[web1]:2222`, so that form is accepted. A plain `[web1]` is a section heading, and is
  // refused.
  const host = name ?? (familyOf(address) === 6 || (port !== undefined && /^\w[\w.-]*$/.test(address)) ? address : undefined)
  if (host === undefined || Number(port) === 0 || Number(port) > 65_535) return undefined
  return { user, host, port: port === undefined ? undefined : Number(port) }
}

function named(logins: readonly Login[]): SshTarget[] {
  const hosts = logins.map(({ host }) => host)
  const taken = new Set<string>()
  return logins.map((login) => {
    const { user, host, port } = login
    const parts = hosts.indexOf(host) === hosts.lastIndexOf(host) ? [host] : [user, host, port].filter((part) => part !== undefined)
    const wish = (login.name ?? parts.join('_')).replaceAll(/[^\w.-]/g, '-')
    const name = freeName(wish.slice(0, MAX_NAME_CHARACTERS), taken)
    taken.add(name)
    return { ...login, name }
  })
}

function noHost(entry: string, where: string): Error {
  // A password may stand before the host, or be the value of an inventory's variable.
  const shown = entry
    .replace(/^((?:ssh:\/\/)?[^:@]*:)(?!\/\/).*@/s, '$1…@')
    .replace(/(=|:[\s"']).+/s, '$1…')
    .slice(0, 200)
  return fail('usage', {
    reason: `${where} has "${shown}", which is not a host such as web1, deploy@web1:2222 or web[01-40].`,
  })
}

function tooMany(): Error {
  return fail('usage', { reason: `--ssh takes at most ${MAX_HOSTS} hosts. Split the list, or install agents with polycast up --ssh.` })
}

/** The name of the operator's machine among these hosts. */
export function operatorName(targets: readonly SshTarget[]): string {
  return freeName('operator', new Set(targets.map(({ name }) => name)))
}
