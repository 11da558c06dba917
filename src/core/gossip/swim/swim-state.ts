/**
 * The state that the parts of a `SwimMachine` share: the members, the queue of broadcasts, the suspicions, the awareness, and the outputs.
 * It makes no decisions. It does assemble packets, because every packet carries broadcasts along.
 */
import { defined } from '../../lib/json/optional-fields.ts'
import type { Random } from '../../lib/random.ts'
import { equalBytes } from '../../lib/bytes.ts'
import { Awareness } from './awareness.ts'
import { BroadcastQueue } from './broadcast-queue.ts'
import { JoinWave } from './join-wave.ts'
import { MemberTable, type Member, newMember } from './member-table.ts'
import { sameEndpoint } from './endpoint.ts'
import type { Endpoint, MemberRecord, PacketMessage, PingSource } from '../codec/memberlist-messages.ts'
import { reducedRetransmitLimit, retransmitLimit, type GossipProfile } from './profile.ts'
import { SharedBytes } from './shared-bytes.ts'
import { Slowdown } from './slowdown.ts'
import { Suspicions } from './suspicion.ts'
import { DEFAULT_SWIM_LIMITS, type SwimLimits, type SwimOptions, type SwimOutput } from './swim-types.ts'

export class SwimState {
  readonly options: SwimOptions
  readonly limits: SwimLimits
  readonly profile: GossipProfile
  readonly table: MemberTable
  readonly awareness: Awareness
  readonly slowdown: Slowdown
  readonly wave: JoinWave = new JoinWave()
  readonly broadcasts: BroadcastQueue<PacketMessage>
  readonly suspicions: Suspicions = new Suspicions()
  /** Interns the members' meta. */
  readonly metas: SharedBytes = new SharedBytes()
  /** Staggers the start of the timers. */
  readonly random: Random
  /** The source fields of this member's pings, which say where to answer. */
  source: Required<PingSource>
  /** Whether the others already know this member as it is, so that it need not announce itself. */
  readonly isKnown: boolean
  isLeaving = false
  /** Whether a queued broadcast should go out before the next regular gossip. */
  isUrgent = false
  /** True during a slowdown or a wave of joins. Fewer copies of each broadcast are sent then. */
  isUnderLoad = false
  refusedMessages = 0
  refusedRelays = 0
  failedSends = 0
  skippedProbes = 0
  #sequence = 0
  #stream = 0
  readonly #outputs: SwimOutput[] = []

  constructor(options: SwimOptions, now: number) {
    const { node, endpoint, meta, versions, profile, random } = options
    this.options = options
    this.limits = { ...DEFAULT_SWIM_LIMITS, ...defined(options.limits) }
    this.profile = profile
    this.random = random.fork('times')
    this.awareness = new Awareness(profile.awarenessMaxMultiplier)
    this.slowdown = new Slowdown(profile, now)
    this.broadcasts = new BroadcastQueue(options.messageBytes, this.limits.maxBroadcasts)
    this.source = { sourceAddress: endpoint.address, sourcePort: endpoint.port, sourceNode: node }
    const before = options.members?.records[options.members.indexOf(node) ?? -1]
    this.isKnown = before !== undefined && isAs(before, options)
    const incarnation = before === undefined ? 1 : before.incarnation + (this.isKnown ? 0 : 1)
    const self = newMember({ node, ...endpoint, meta, versions, instance: options.instance, incarnation, state: 'alive' }, now)
    this.table = new MemberTable(self, random.fork('members'), options.members)
  }

  get self(): Member {
    return this.table.self
  }

  /** Whether this member, or the layer above, has anything to spread. */
  get hasBroadcasts(): boolean {
    return this.broadcasts.length > 0 || this.options.layer?.hasBroadcasts() === true
  }

  emit(output: SwimOutput): void {
    this.#outputs.push(output)
  }

  drain(): SwimOutput[] {
    return this.#outputs.splice(0)
  }

  /** The next sequence number for a ping; 32 bits, never 0. */
  nextSequence(): number {
    this.#sequence = this.#sequence === 0xffffffff ? 1 : this.#sequence + 1
    return this.#sequence
  }

  nextStream(): number {
    return ++this.#stream
  }

  /** Sends messages, and with them as many broadcasts as fit. */
  send(to: Endpoint, node: string | undefined, messages: readonly PacketMessage[]): void {
    let free = this.options.packetBytes
    for (const message of messages) free -= this.options.messageBytes(message)
    this.emit({ type: 'send', to, node, messages: [...messages, ...this.#takeBroadcasts(free)] })
  }

  /**
   * Sends a packet of broadcasts only, and returns whether there were any. A dead member does not get those of the layer above. They are
   * sent only a few times, and if several members died at once, they might reach no live one.
   */
  sendBroadcasts(member: Member): boolean {
    const room = this.options.packetBytes
    const messages = member.state === 'dead' ? this.broadcasts.take(room, this.#sendLimit()) : this.#takeBroadcasts(room)
    if (messages.length > 0) this.emit({ type: 'send', to: member.endpoint, node: member.node, messages })
    return messages.length > 0
  }

  #sendLimit(): number {
    return (this.isUnderLoad ? reducedRetransmitLimit : retransmitLimit)(this.profile, this.table.size)
  }

  #takeBroadcasts(freeBytes: number): PacketMessage[] {
    const sendLimit = this.#sendLimit()
    const messages = this.broadcasts.take(freeBytes, sendLimit)
    const { layer, messageBytes } = this.options
    if (layer === undefined) return messages
    let free = freeBytes
    for (const message of messages) free -= messageBytes(message)
    return free > 0 ? [...messages, ...layer.broadcasts(free, sendLimit)] : messages
  }
}

/** Whether a record matches this member's own options. */
function isAs({ address, port, meta, state, versions }: MemberRecord, now: SwimOptions): boolean {
  if (state !== 'alive' || !sameEndpoint({ address, port }, now.endpoint) || !equalBytes(meta, now.meta)) return false
  return versions !== undefined && versions.every((version, index) => version === now.versions[index])
}
