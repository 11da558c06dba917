/**
 * The state that the parts of a `SerfMachine` share: the clocks, the table of members, the queues, and the outputs. It sends this layer's
 * messages, but makes no decisions about members.
 */
import { defined } from '../../lib/json/optional-fields.ts'
import { assert } from '../../lib/assert.ts'
import { copyBytes } from '../../lib/bytes.ts'
import type { Random } from '../../lib/random.ts'
import { decodeTags, encodeSerfMessage, MAX_EVENT_SLOTS } from '../codec/serf-codec.ts'
import type { Endpoint, MemberRecord, MemberState, User } from '../codec/memberlist-messages.ts'
import type { Query, SerfMessage, UserEvent } from '../codec/serf-messages.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { sameEndpoint } from '../swim/endpoint.ts'
import { LamportClock } from './lamport.ts'
import { SERF_TIMES, type SerfTimes } from './serf-profile.ts'
import { SerfQueues } from './serf-queues.ts'
import {
  DEFAULT_SERF_LIMITS,
  type MemberChange,
  type SerfLimits,
  type SerfMember,
  type SerfOptions,
  type SerfOutput,
  type SerfStatus,
} from './serf-types.ts'
import { aliveLine, isLineSafe, memberLine, stoppedLine } from './snapshot.ts'
import type { Verdict } from '../swim/verdict.ts'

/** A member in the table. */
export type Entry = { -readonly [Key in keyof SerfMember]: SerfMember[Key] } & {
  /** When the member is to be forgotten after a prune; Infinity for never. */
  pruneAt: number
  /** Why the member is thought to be gone. */
  verdict: Verdict | undefined
}

const NO_TAGS: ReadonlyMap<string, string> = new Map()

export class SerfState {
  readonly options: SerfOptions
  readonly limits: SerfLimits
  readonly times: SerfTimes
  readonly random: Random
  readonly memberClock: LamportClock = new LamportClock()
  readonly eventClock: LamportClock = new LamportClock()
  readonly queryClock: LamportClock = new LamportClock()
  readonly queues: SerfQueues
  readonly members: Map<string, Entry> = new Map()
  readonly self: Entry
  isLeaving = false
  refusedMessages = 0
  /** Caches whether some live member understands only gossip; undefined after a change. */
  #hasForeigners: boolean | undefined
  /** The offset from this machine's time to ms since 1970. */
  readonly #wallOffsetMs: number | undefined
  readonly #outputs: SerfOutput[] = []

  constructor(options: SerfOptions, now: number) {
    const { node, endpoint, tags, versions, random, messageBytes } = options
    this.options = options
    this.limits = { ...DEFAULT_SERF_LIMITS, ...defined(options.serfLimits) }
    assert(this.limits.eventBuffer <= MAX_EVENT_SLOTS && this.limits.maxEventsAtOnce <= 1024, 'no more events than others take of a state')
    this.times = { ...SERF_TIMES, ...options.times }
    this.random = random.fork('serf')
    this.#wallOffsetMs = options.wallClockMs === undefined ? undefined : options.wallClockMs - now
    this.queues = new SerfQueues(messageBytes, this.limits.maxQueued)
    this.self = { ...newEntry({ node, ...endpoint, incarnation: 1, versions }, now), tags }
    this.members.set(node, this.self)
    this.#know(options.members?.records ?? [], now)
  }

  /** Adds the members that are known from the start, without any output. */
  #know(records: readonly MemberRecord[], now: number): void {
    for (const record of records) {
      if (record.node === this.self.name) continue
      const entry = newEntry(record, now)
      entry.tags = readTags(record.meta)
      entry.status = KNOWN_STATUS[record.state]
      this.members.set(record.node, entry)
    }
  }

  emit(output: SerfOutput): void {
    this.#outputs.push(output)
  }

  drain(): SerfOutput[] {
    return this.#outputs.splice(0)
  }

  /** Reports a change of a member, notes it in the snapshot, and resets `#hasForeigners`. */
  changed(change: MemberChange, entry: Entry, verdict?: Verdict): void {
    this.#hasForeigners = undefined
    if (change === 'joined' || change === 'cleared') entry.verdict = undefined
    else entry.verdict = verdict ?? entry.verdict
    this.emit({ type: 'member', change, member: memberOf(entry), verdict })
    if (change === 'joined') this.noteAlive(entry)
    else if (change === 'failed' || change === 'left') this.noteDown(entry)
    else if (change === 'reaped') this.noteGone(entry.name)
    else if (change === 'updated' && entry.status === 'alive') this.#noteTags(entry)
  }

  /** Writes another member's endpoint and tags to the snapshot. */
  noteAlive(entry: Entry): void {
    if (entry === this.self || !isLineSafe(entry.name)) return
    this.emit({ type: 'snapshot', line: aliveLine(entry.name, entry) })
    this.#noteTags(entry)
  }

  #noteTags({ name, tags }: Entry): void {
    if (name !== this.self.name && isLineSafe(name)) this.emit({ type: 'snapshot', line: memberLine(name, tags) })
  }

  /** Writes to the snapshot that a member has failed, stopped or retired. */
  noteDown(entry: Entry): void {
    this.noteGone(entry.name)
    const line = this.downLine(entry)
    if (line !== undefined) this.emit({ type: 'snapshot', line })
  }

  noteGone(name: string): void {
    if (name !== this.self.name && isLineSafe(name)) this.emit({ type: 'snapshot', line: `not-alive: ${name}` })
  }

  /**
   * The snapshot's line for a failed or stopped member. It is undefined for any other member, and for a failed one if this node has no wall
   * clock.
   */
  downLine(entry: Entry): string | undefined {
    const { name, tags, address, port, status, statusTime, changedAt } = entry
    if (entry === this.self || !isLineSafe(name)) return undefined
    const [endpoint, downSince] = [{ address, port }, this.toWall(changedAt)]
    if (hasStopped(entry)) return stoppedLine(name, { endpoint, tags, downSince, statusTime })
    return status === 'failed' && downSince !== undefined ? memberLine(name, tags, downSince, endpoint) : undefined
  }

  /** Converts this machine's time to ms since 1970; `fromWall` is the inverse. Both return undefined without a wall clock. */
  toWall(time: number): number | undefined {
    return this.#wallOffsetMs === undefined ? undefined : Math.round(time + this.#wallOffsetMs)
  }

  fromWall(wallMs: number): number | undefined {
    return this.#wallOffsetMs === undefined ? undefined : wallMs - this.#wallOffsetMs
  }

  hasAliveOthers(): boolean {
    for (const entry of this.members.values()) if (entry !== this.self && entry.status === 'alive') return true
    return false
  }

  /** Whether some live member understands only gossip, and not the trees. */
  hasForeigners(): boolean {
    const { isPolycast } = this.options
    this.#hasForeigners ??= [...this.members.values()].some(
      (entry) => entry !== this.self && (entry.status === 'alive' || entry.status === 'leaving') && isPolycast?.(entry) !== true,
    )
    return this.#hasForeigners
  }

  /** Whether a member understands Polycast's extensions to Serf. */
  isPeer(name: string): boolean {
    const entry = this.members.get(name)
    return entry !== undefined && this.options.isPolycast?.(entry) === true
  }

  isOwnEndpoint(endpoint: Endpoint): boolean {
    return sameEndpoint(this.self, endpoint)
  }

  /** Whether a user message with these bytes fits into a packet. */
  fitsPacket(bytes: Uint8Array): boolean {
    return this.options.messageBytes({ type: 'user', bytes }) <= this.options.packetBytes
  }

  /**
   * A copy of an encoded event or query for gossip; undefined if it does not fit into a packet. Serf agents have no other way to get it
   * and read no proof, so for them a proof without room is left out.
   */
  gossipedForm(message: UserEvent | Query, bytes: Uint8Array): Uint8Array | undefined {
    if (this.fitsPacket(bytes)) return copyBytes(bytes)
    if (message.proof === undefined || !this.hasForeigners()) return undefined
    const bare = { ...message, proof: undefined }
    return this.gossipedForm(bare, encodeSerfMessage(bare))
  }

  /** Sends bytes of this layer to one member. */
  sendUser(to: Endpoint, node: string | undefined, bytes: Uint8Array): void {
    const message: User = { type: 'user', bytes }
    if (this.fitsPacket(bytes)) this.emit({ type: 'send', to, node, messages: [message] })
    else this.emit({ type: 'send-stream', to, node, message })
  }

  /** Queues an intent about a member for gossip. */
  spreadIntent(about: string, message: SerfMessage): void {
    this.queues.intents.add(about, { type: 'user', bytes: encodeSerfMessage(message) })
  }
}

/** Whether a member has left only until its next start. */
export function hasStopped({ status, isStopped }: SerfMember): boolean {
  return status === 'left' && isStopped
}

/** A copy of an entry without its internal fields. */
export function memberOf(entry: Entry): SerfMember {
  const { name, address, port, tags, status, isSuspect, isStopped, incarnation, versions, statusTime, changedAt, lastRttMs } = entry
  return { name, address, port, tags, status, isSuspect, isStopped, incarnation, versions, statusTime, changedAt, lastRttMs }
}

/** The status of a member from a `MemberSnapshot`, by its state there. */
const KNOWN_STATUS: Readonly<Record<MemberState, SerfStatus>> = { alive: 'alive', suspect: 'alive', dead: 'failed', left: 'left' }

/** The entry of a new member, still without tags and intents. */
export function newEntry({ node, address, port, incarnation, versions }: Omit<MemberRecord, 'meta' | 'state'>, now: number): Entry {
  return {
    name: node,
    address,
    port,
    tags: NO_TAGS,
    status: 'alive',
    isSuspect: false,
    isStopped: false,
    incarnation,
    versions,
    statusTime: 0,
    changedAt: now,
    lastRttMs: undefined,
    pruneAt: Infinity,
    verdict: undefined,
  }
}

/** Updates an entry from a record of the membership machine. Unreadable meta gives no tags. */
export function takeRecord(entry: Entry, { address, port, meta, incarnation, versions }: MemberRecord): void {
  entry.address = address
  entry.port = port
  entry.tags = readTags(meta)
  entry.incarnation = incarnation
  entry.versions = versions
}

/** Caches decoded tags by meta. The membership machine shares equal meta, so most members share their tags too. */
const TAGS_OF: WeakMap<Uint8Array, ReadonlyMap<string, string>> = new WeakMap()

function readTags(meta: Uint8Array): ReadonlyMap<string, string> {
  const known = TAGS_OF.get(meta)
  if (known !== undefined) return known
  const decoded = decodeTags(meta)
  const tags = isWireError(decoded) ? NO_TAGS : decoded
  TAGS_OF.set(meta, tags)
  return tags
}
