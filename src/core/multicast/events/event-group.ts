/**
 * Sends gossip events through the beacons' group. It chooses the links on which an event goes out, builds the datagram, and drops
 * duplicates among those that arrive. docs/specs/06-broadcast.md §11.
 *
 * It has no sockets. `core/gossip/broadcast` decides which members get an event by multicast, and serves the others.
 */
import { defined } from '../../lib/json/optional-fields.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { clusterHash, type BeaconCipher } from '../reach/group-datagram.ts'
import { nodeOf } from '../reach/reach-machine.ts'
import type { ReachEntry } from '../reach/reach-types.ts'
import { SequenceWindow } from '../reach/sequence-window.ts'
import { decodeEventDatagram, encodeEventDatagram, eventOverheadBytes } from './event-datagram.ts'
import { remember } from '../../lib/remember.ts'

export interface EventGroupOptions {
  /** This node's name. */
  readonly name: string
  /** Its cluster's name. Events of other clusters are dropped unread. */
  readonly cluster: string
  /** Grows with each start of the node: the time in ms. */
  readonly run: number
  readonly cipher: BeaconCipher
  readonly limits?: Partial<EventGroupLimits>
}

export interface EventGroupLimits {
  /** Limit for the senders whose sequences are remembered. Beyond it, the one that has been silent longest is forgotten. */
  readonly maxSenders: number
  /** A member that only gets datagrams smaller than this does not count as reached. One small port must not make all events small. */
  readonly minBytes: number
  /** A member that loses more than this share does not count as reached. The tree is more reliable for it. */
  readonly maxLossShare: number
  /** A link is used only if it reaches at least this many more members. */
  readonly minMembersPerLink: number
}

export const EVENT_GROUP_LIMITS: EventGroupLimits = { maxSenders: 4096, minBytes: 1200, maxLossShare: 0.5, minMembersPerLink: 2 }

/** The members that events reach, and up to which size. */
export interface ReachedMembers {
  readonly names: ReadonlySet<string>
  /** The largest content of an event, bytes; 0 if no member is reached. */
  readonly maxBytes: number
}

export interface EventGroupCounters {
  /** Datagrams that were malformed or not sealed by a key of this cluster. */
  unreadable: number
  /** Datagrams that came before, on another link or as a replay, or that are too old to tell. */
  repeated: number
}

interface Sender {
  readonly run: number
  readonly window: SequenceWindow
}

export class EventGroup {
  readonly counters: EventGroupCounters = { unreadable: 0, repeated: 0 }
  readonly #options: EventGroupOptions
  readonly #limits: EventGroupLimits
  readonly #cluster: number
  readonly #node: number
  #links: readonly string[] = []
  #sequence = 0
  /** By node, in the order of their last datagrams. */
  readonly #senders: Map<number, Sender> = new Map()

  constructor(options: EventGroupOptions) {
    this.#options = options
    this.#limits = { ...EVENT_GROUP_LIMITS, ...defined(options.limits) }
    this.#cluster = clusterHash(options.cluster)
    this.#node = nodeOf(options.name)
  }

  /** The links that an event goes out on. */
  get links(): readonly string[] {
    return this.#links
  }

  /** Chooses links from the reach table, greedily: always the link that reaches the most remaining members. */
  follow(table: readonly ReachEntry[]): ReachedMembers {
    const { minBytes, maxLossShare, minMembersPerLink } = this.#limits
    const open = new Map<string, Map<string, number>>()
    for (const { link, member, multicastBytes, lossShare } of table) {
      if (multicastBytes < minBytes || lossShare > maxLossShare) continue
      const members = open.get(link)
      if (members === undefined) open.set(link, new Map([[member, multicastBytes]]))
      else members.set(member, multicastBytes)
    }
    const links: string[] = []
    const names = new Set<string>()
    let datagramBytes = Infinity
    for (;;) {
      const [link, members] = [...open].reduce<readonly [string, ReadonlyMap<string, number>]>(
        (best, one) => (one[1].size > best[1].size ? one : best),
        ['', new Map()],
      )
      if (members.size < minMembersPerLink) break
      links.push(link)
      for (const [member, bytes] of members) {
        names.add(member)
        datagramBytes = Math.min(datagramBytes, bytes)
      }
      for (const others of open.values()) for (const member of names) others.delete(member)
    }
    this.#links = links
    return { names, maxBytes: names.size === 0 ? 0 : datagramBytes - eventOverheadBytes(this.#options.cipher) }
  }

  /** The datagram for one of this node's events. It is the same for all links. */
  seal(content: Uint8Array): Uint8Array {
    const { run, cipher } = this.#options
    const sequence = this.#sequence
    this.#sequence = (sequence + 1) >>> 0
    return encodeEventDatagram({ node: this.#node, run, sequence, content }, this.#cluster, cipher)
  }

  /** The content of a datagram; undefined if it is a duplicate, unreadable, or this node's own. */
  open(datagram: Uint8Array): Uint8Array | undefined {
    const event = decodeEventDatagram(datagram, this.#cluster, this.#options.cipher)
    if (isWireError(event)) {
      this.counters.unreadable++
      return undefined
    }
    if (event.node === this.#node) return undefined
    if (this.#isNew(event.node, event.run, event.sequence)) return event.content
    this.counters.repeated++
    return undefined
  }

  #isNew(node: number, run: number, sequence: number): boolean {
    let sender = this.#senders.get(node)
    if (sender !== undefined && run < sender.run) return false
    if (sender === undefined || run > sender.run) sender = { run, window: new SequenceWindow() }
    remember(this.#senders, node, sender, this.#limits.maxSenders)
    return sender.window.accept(sequence)
  }
}
