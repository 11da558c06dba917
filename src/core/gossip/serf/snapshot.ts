/**
 * The snapshot holds all that a member needs to rejoin its cluster after a crash. It is an append-only file of lines in Serf's format.
 * docs/specs/04-gossip.md §7.6.
 *
 *   alive: NAME ADDRESS:PORT | not-alive: NAME | clock: N | event-clock: N | query-clock: N | leave | # remark
 *   # member: {"name", "tags", "downSince"}             after `alive`; downSince (ms since 1970) if it is missing and so are all others
 *   # member: {"name", "tags", "downSince", "address"}  after `not-alive`, for a failed member
 *   # stopped: {"name", "tags", "downSince", "address", "time"}  after `not-alive`, for a stopped member; time is that of its intent
 *
 * The remarks are Polycast's own. They let a restarted member know which members are missing.
 *
 * Members whose names contain a line break are left out. The last line on each subject wins. A clock is the last time that was seen.
 * Malformed lines are skipped, since the end of the file may be cut off.
 */
import ipaddr from 'ipaddr.js'
import { assert } from '../../lib/assert.ts'
import { isRecord, parseJson } from '../../lib/unknown-values.ts'
import type { Endpoint } from '../codec/memberlist-messages.ts'
import { isLamportTime } from './lamport.ts'

export interface Snapshot {
  /** Members that were alive or had failed, by name. */
  readonly members: ReadonlyMap<string, FormerMember>
  /** Members that had stopped, by name. */
  readonly stopped: ReadonlyMap<string, StoppedMember>
  /** Members that were alive, by name. */
  readonly alive: ReadonlyMap<string, Endpoint>
  readonly memberTime: number
  readonly eventTime: number
  readonly queryTime: number
}

/** A member of an earlier run. */
export interface FormerMember {
  readonly endpoint: Endpoint
  readonly tags: ReadonlyMap<string, string>
  /** When the member went missing, ms since 1970; undefined if it was present. */
  readonly downSince: number | undefined
  /** The member was alive when this node last saw other members, so a rejoin tries it. */
  readonly isAsked: boolean
}

/** A member that had stopped in an earlier run. */
export interface StoppedMember extends Omit<FormerMember, 'isAsked'> {
  /** The Lamport time of its leave. */
  readonly statusTime: number
}

/** At most this many members are read from a snapshot, because a rejoin would try each of them. */
const MAX_MEMBERS = 100_000
const MEMBER = '# member: '
const STOPPED = '# stopped: '
const NO_TAGS: ReadonlyMap<string, string> = new Map()
const LINE =
  /^(?:alive: (?<name>.+) (?<endpoint>\S+)|not-alive: (?<gone>.+)|(?<clock>clock|event-clock|query-clock): (?<time>\d{1,16})|(?<leave>leave))$/

/** @param rejoinsAfterLeave whether the lines before a `leave` still count */
export function readSnapshot(lines: readonly string[], rejoinsAfterLeave: boolean): Snapshot {
  const members = new Map<string, FormerMember>()
  const stopped = new Map<string, StoppedMember>()
  const times = { clock: 0, 'event-clock': 0, 'query-clock': 0 }
  for (const line of lines) {
    if (line.startsWith(MEMBER)) readMember(line.slice(MEMBER.length), members)
    if (line.startsWith(STOPPED)) readStopped(line.slice(STOPPED.length), stopped)
    const groups = LINE.exec(line)?.groups
    if (groups === undefined) continue
    const { name, endpoint, gone, clock, time, leave } = groups
    stopped.delete(name ?? gone ?? '')
    if (name !== undefined) {
      const parsed = parseEndpoint(endpoint!)
      const { tags = NO_TAGS } = members.get(name) ?? {}
      if (parsed !== undefined && members.size < MAX_MEMBERS)
        members.set(name, { endpoint: parsed, tags, downSince: undefined, isAsked: true })
    } else if (gone !== undefined) members.delete(gone)
    else if (clock !== undefined) times[clock as keyof typeof times] = Number(time)
    else if (leave !== undefined && !rejoinsAfterLeave) {
      members.clear()
      stopped.clear()
      times.clock = times['event-clock'] = times['query-clock'] = 0
    }
  }
  const alive = new Map([...members].flatMap(([name, { endpoint, isAsked }]) => (isAsked ? [[name, endpoint]] : [])))
  return { members, stopped, alive, memberTime: times.clock, eventTime: times['event-clock'], queryTime: times['query-clock'] }
}

function readMember(json: string, members: Map<string, FormerMember>): void {
  const remark = readRemark(json)
  if (remark === undefined) return
  const { name, tags, address, downSince } = remark
  const isAsked = address === undefined
  const endpoint = isAsked ? members.get(name)?.endpoint : parseEndpoint(address)
  if (endpoint === undefined || (!members.has(name) && members.size >= MAX_MEMBERS)) return
  members.set(name, { endpoint, tags, downSince, isAsked })
}

function readStopped(json: string, stopped: Map<string, StoppedMember>): void {
  const remark = readRemark(json)
  const endpoint = parseEndpoint(remark?.address ?? '')
  if (remark === undefined || endpoint === undefined || stopped.size >= MAX_MEMBERS) return
  stopped.set(remark.name, { endpoint, tags: remark.tags, downSince: remark.downSince, statusTime: remark.time })
}

interface Remark extends Pick<FormerMember, 'tags' | 'downSince'> {
  readonly name: string
  readonly address: string | undefined
  readonly time: number
}

/** Parses the JSON of a remark. Returns undefined if it is truncated, or was written by another program. */
function readRemark(json: string): Remark | undefined {
  const told = parseJson(json)
  const { name, tags, address, downSince, time } = isRecord(told) ? told : {}
  if (typeof name !== 'string' || !isRecord(tags)) return undefined
  return {
    name,
    tags: new Map(Object.entries(tags).filter((tag): tag is [string, string] => typeof tag[1] === 'string')),
    address: typeof address === 'string' ? address : undefined,
    downSince: typeof downSince === 'number' ? downSince : undefined,
    time: typeof time === 'number' && isLamportTime(time) ? time : 1,
  }
}

/** The remark for a stopped member. */
export function stoppedLine(name: string, { endpoint, tags, downSince, statusTime: time }: StoppedMember): string {
  return `${STOPPED}${JSON.stringify({ name, tags: Object.fromEntries(tags), downSince, address: formatEndpoint(endpoint), time })}`
}

/** The remark with a member's tags. For a failed member it also has the endpoint. */
export function memberLine(name: string, tags: ReadonlyMap<string, string>, downSince?: number, endpoint?: Endpoint): string {
  const address = endpoint === undefined ? undefined : formatEndpoint(endpoint)
  return `${MEMBER}${JSON.stringify({ name, tags: Object.fromEntries(tags), downSince, address })}`
}

/** The snapshot's lines for one member. */
export function formerMemberLines(name: string, { endpoint, tags, downSince, isAsked }: FormerMember): string[] {
  if (!isLineSafe(name)) return []
  return isAsked ? [aliveLine(name, endpoint), memberLine(name, tags, downSince)] : [memberLine(name, tags, downSince, endpoint)]
}

/** Whether a name is safe inside a line. Other members choose their own names, and could otherwise inject lines. */
export function isLineSafe(name: string): boolean {
  return !/[\r\n]/.test(name)
}

export function aliveLine(name: string, endpoint: Endpoint): string {
  return `alive: ${name} ${formatEndpoint(endpoint)}`
}

/** Formats an endpoint as Go does: `10.0.0.1:7946`, `[fe80:0:0:0:0:0:0:1]:7946`. */
export function formatEndpoint({ address, port }: Endpoint): string {
  assert(address.length === 4 || address.length === 16, 'an address of 4 or 16 bytes')
  if (address.length === 4) return `${address.join('.')}:${port}`
  return `[${new ipaddr.IPv6([...address]).toNormalizedString()}]:${port}`
}

export function parseEndpoint(text: string): Endpoint | undefined {
  const match = /^(?:\[(?<six>[0-9a-fA-F:.]+)\]|(?<four>[0-9.]+)):(?<port>\d{1,5})$/.exec(text)
  const { six, four, port } = match?.groups ?? {}
  const isValid = four === undefined ? six !== undefined && ipaddr.IPv6.isValid(six) : ipaddr.IPv4.isValidFourPartDecimal(four)
  const number = Number(port)
  if (!isValid || !(number > 0 && number < 65536)) return undefined
  return { address: Uint8Array.from(ipaddr.parse((four ?? six)!).toByteArray()), port: number }
}
