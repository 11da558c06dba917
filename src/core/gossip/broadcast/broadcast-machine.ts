/**
 * The broadcast machine brings an event to all members within a few link latencies, at about one copy per member.
 * docs/specs/06-broadcast.md.
 *
 * Plain gossip sends each event to each member many times. A spanning tree sends it once, but breaks when a node fails. This machine uses a
 * tree for the payloads, and cheap announcements on the remaining links to repair it. It has six parts:
 *
 * 1. Neighbours (`active-view.ts`, after HyParView). Membership says which members exist. Each node keeps links to a few of them.
 * 2. The tree (`broadcast-tree.ts`). Small pulses from a root lay a tree over these links before the first event needs it. The links in the
 *    tree are called eager, the others lazy.
 * 3. Dissemination (`dissemination.ts`, after Plumtree). Payloads travel on eager links, and their ids on all links. A node that hears an
 *    id but does not get the payload asks for it.
 * 4. Anti-entropy (`anti-entropy.ts`). Neighbours compare their seen events from time to time, which catches any remaining loss.
 * 5. Receipts (`receipts.ts`). If the origin wants a report, receipts are merged on the way back along the event's path.
 * 6. The shortcut (`shortcut.ts`). If multicast reaches enough members, an event goes out in one datagram, and the tree serves the rest.
 *
 * This file only hands inputs to the parts. Membership, sockets, encryption and the meaning of events are handled elsewhere.
 */
import { utf8Encode } from '../../lib/bytes.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { AntiEntropy } from './anti-entropy.ts'
import { decodeBroadcastMessage, MAX_EVENT_BYTES, MAX_NODE_BYTES } from './broadcast-codec.ts'
import type { BroadcastMessage } from './broadcast-messages.ts'
import { BroadcastState } from './broadcast-state.ts'
import type { BroadcastInput, BroadcastOptions, BroadcastOutput, BroadcastStats } from './broadcast-types.ts'
import { Dissemination } from './dissemination.ts'
import { MessageLog } from './message-log.ts'
import { Neighbourhood } from './active-view.ts'
import { ReceiptCollector } from './receipts.ts'
import { SeenEvents } from './seen-events.ts'
import { Shortcut } from './shortcut.ts'
import { Tree } from './broadcast-tree.ts'
import { assert } from '../../lib/assert.ts'

export class BroadcastMachine {
  readonly #state: BroadcastState
  readonly #neighbourhood: Neighbourhood
  readonly #tree: Tree
  readonly #shortcut: Shortcut
  readonly #seen: SeenEvents
  readonly #log: MessageLog
  readonly #dissemination: Dissemination
  readonly #antiEntropy: AntiEntropy
  readonly #receipts: ReceiptCollector
  /** The random id of this life of the node. It is part of the ids of its events. */
  readonly #origin: string
  #sequence = 0

  constructor(options: BroadcastOptions) {
    const state = new BroadcastState(options)
    assert(isName(options.node), 'a name that fits into a message')
    assert(state.settings.maxPayloadBytes <= MAX_EVENT_BYTES, 'no larger payloads than are decoded')
    this.#state = state
    const nonce = options.random.fork('origin')
    const high = nonce.uint32()
    const low = nonce.uint32()
    this.#origin = String.fromCharCode(high >>> 16, high & 0xffff, low >>> 16, low & 0xffff)
    this.#neighbourhood = new Neighbourhood(state, {
      linked: (neighbour, now) => {
        this.#dissemination.linked(neighbour)
        this.#tree.linked(neighbour)
        this.#antiEntropy.linked(neighbour, now)
      },
      unlinked: (neighbour, now) => this.#tree.unlinked(neighbour, now),
    })
    this.#tree = new Tree(state, this.#neighbourhood)
    this.#shortcut = new Shortcut(state)
    this.#seen = new SeenEvents(state)
    this.#log = new MessageLog(state)
    this.#receipts = new ReceiptCollector(state)
    this.#dissemination = new Dissemination(state, this.#neighbourhood, this.#tree, this.#shortcut, this.#seen, this.#log, {
      received: (event, below, now) => {
        this.#antiEntropy.noticeActivity(now)
        this.#receipts.received(event, below, now)
      },
      passedOn: (event, to) => this.#receipts.passedOn(event, to),
      duplicate: (id, from, wantsReport, now) => this.#receipts.handleDuplicate(id, from, wantsReport, now),
    })
    this.#antiEntropy = new AntiEntropy(state, this.#neighbourhood, this.#seen, this.#log, this.#dissemination)
  }

  /** Takes the pending outputs; the caller owns the list. */
  drain(): BroadcastOutput[] {
    return this.#state.drain()
  }

  /** When to call `handleTimeout`, ms; Infinity while there is nothing to wait for. */
  nextDeadline(): number {
    return Math.min(
      this.#neighbourhood.nextDeadline(),
      this.#tree.nextDeadline(),
      this.#dissemination.nextDeadline(),
      this.#antiEntropy.nextDeadline(),
      this.#receipts.nextDeadline(),
    )
  }

  handleTimeout(now: number): void {
    this.#neighbourhood.handleTimeout(now)
    this.#tree.handleTimeout(now)
    this.#dissemination.handleTimeout(now)
    this.#antiEntropy.handleTimeout(now)
    this.#receipts.handleTimeout(now)
  }

  handle(input: BroadcastInput, now: number): void {
    switch (input.type) {
      case 'message':
        return this.#bytes(input.from, input.bytes, now)
      case 'member-up':
        if (!isName(input.node)) return this.#state.emit({ type: 'refused', from: input.node, reason: 'a name that fits into no message' })
        if (!this.#state.members.add(input.node)) return
        this.#neighbourhood.memberUp(input.node, now)
        return this.#tree.noticeChange(now)
      case 'member-down':
        if (!this.#state.members.delete(input.node)) return
        this.#tree.memberDown(input.node)
        this.#neighbourhood.memberDown(input.node, now)
        this.#dissemination.memberDown(input.node)
        this.#receipts.memberDown(input.node, now)
        return this.#tree.noticeChange(now)
      case 'broadcast':
        return this.#broadcast(input.broadcast, input.payload, input.wantsReport, now)
      case 'multicast':
        return this.#multicast(input.bytes, now)
      case 'reached':
        return this.#shortcut.set(input.names, input.maxBytes, input.isLossless === true)
    }
  }

  /** The neighbours, and whether each gets payloads without asking. */
  neighbours(): { node: string; isEager: boolean }[] {
    return [...this.#neighbourhood.values()].map(({ node, isEager }) => ({ node, isEager }))
  }

  /** Whether an event can be sent with a report now. `maxReports` limits the reports under way. */
  get canReport(): boolean {
    return this.#receipts.canBegin
  }

  stats(): BroadcastStats {
    const { counts, bytesSent, bytesReceived, dropped, members } = this.#state
    let eagerNeighbours = 0
    for (const { isEager } of this.#neighbourhood.values()) if (isEager) eagerNeighbours++
    return {
      bytesSent: { ...bytesSent },
      bytesReceived: { ...bytesReceived },
      roundTripMs: this.#state.roundTripMs,
      members: members.size,
      reached: this.#shortcut.size,
      neighbours: this.#neighbourhood.size,
      eagerNeighbours,
      cachedMessages: this.#log.size,
      cachedBytes: this.#log.bytes,
      origins: this.#seen.originCount,
      missing: this.#dissemination.missingCount,
      dropped: { ...dropped },
      ...counts,
    }
  }

  #broadcast(broadcast: number, payload: Uint8Array, wantsReport: boolean, now: number): void {
    const { maxPayloadBytes } = this.#state.settings
    if (payload.length > maxPayloadBytes) {
      this.#state.dropped.oversized++
      const reason = `an event of ${payload.length} bytes, more than ${maxPayloadBytes}`
      return this.#state.emit({ type: 'refused', from: this.#state.node, reason })
    }
    const id = { origin: this.#origin, sequence: ++this.#sequence }
    let reportAt: number | undefined
    if (wantsReport) {
      reportAt = this.#receipts.begin(id, broadcast, now)
      if (reportAt === undefined) {
        const reason = `no report of broadcast ${broadcast}: too many are under way`
        this.#state.emit({ type: 'refused', from: this.#state.node, reason })
      }
    }
    this.#dissemination.publish(id, payload, reportAt, now)
  }

  #bytes(from: string, bytes: Uint8Array, now: number): void {
    const message = decodeBroadcastMessage(bytes)
    if (isWireError(message)) {
      this.#state.dropped.malformed++
      return this.#state.emit({ type: 'refused', from, reason: message.message })
    }
    this.#state.bytesReceived[message.type] += bytes.length
    if (this.#state.members.has(from)) return this.#message(from, message, now)
    // The sender may be a new member that is not known here yet. It will ask again.
    this.#state.dropped.strangers++
    if (message.type === 'neighbour') this.#state.send(from, { type: 'refuse' })
  }

  /** Multicast carries only events, and only straight from their origins. */
  #multicast(bytes: Uint8Array, now: number): void {
    const message = decodeBroadcastMessage(bytes)
    if (isWireError(message) || message.type !== 'gossip' || !message.isMulticast || message.isRepair || message.hops > 0) {
      this.#state.dropped.malformed++
      const reason = isWireError(message) ? message.message : `a message of type ${message.type} by multicast`
      return this.#state.emit({ type: 'refused', from: MULTICAST_SENDER, reason })
    }
    // Skip this node's own events: the network has looped them back, or they are from a former life.
    if (message.originNode === this.#state.node) return
    if (!this.#state.members.has(message.originNode)) {
      this.#state.dropped.strangers++
      return
    }
    this.#state.counts.multicastsReceived++
    this.#state.bytesReceived.gossip += bytes.length
    this.#dissemination.handleGossip(message.originNode, undefined, message, true, now)
  }

  #message(from: string, message: BroadcastMessage, now: number): void {
    switch (message.type) {
      case 'neighbour':
        return this.#neighbourhood.handleRequest(from, message.wish, now)
      case 'accept':
        return this.#neighbourhood.handleAccept(from, now)
      case 'refuse':
        return this.#neighbourhood.handleRefuse(from, now)
      case 'disconnect':
        return this.#neighbourhood.handleDisconnect(from, now)
      case 'pulse': {
        const neighbour = this.#neighbourhood.neighbourOf(from, now)
        if (neighbour !== undefined) this.#tree.handlePulse(neighbour, message, now)
        return
      }
      case 'gossip': {
        const neighbour = message.isRepair ? this.#neighbourhood.get(from) : this.#neighbourhood.neighbourOf(from, now)
        return this.#dissemination.handleGossip(from, neighbour, message, false, now)
      }
      case 'ihave':
        return this.#dissemination.handleIhave(from, this.#neighbourhood.neighbourOf(from, now), message, now)
      case 'graft':
        return this.#dissemination.handleGraft(from, this.#neighbourhood.get(from), message, now)
      case 'prune': {
        const neighbour = this.#neighbourhood.get(from)
        if (neighbour !== undefined) this.#dissemination.handlePrune(neighbour)
        return
      }
      case 'summary': {
        const neighbour = this.#neighbourhood.neighbourOf(from, now)
        if (neighbour === undefined) return
        this.#neighbourhood.noticeSummary(neighbour, now)
        return this.#antiEntropy.handleSummary(from, message, now)
      }
      case 'digest':
        return this.#antiEntropy.handleDigest(from, message, now)
      case 'receipts':
        return this.#receipts.handleReceipts(from, message, this.#seen.has(message), now)
      case 'receipts-ack':
        return this.#receipts.handleAcknowledgement(from, message, message.part, now)
      case 'ask':
        if (this.#seen.has(message)) return this.#receipts.handleAsk(from, message)
        return this.#dissemination.wanted([message], from, true, now)
    }
  }
}

/** The sender named in a refusal of a multicast datagram. An unreadable datagram does not tell its real sender. */
const MULTICAST_SENDER = 'multicast'

/** Whether a name fits into a message. A UTF-16 unit takes at most three bytes, so most names need not be encoded for the check. */
function isName(node: string): boolean {
  return 3 * node.length <= MAX_NODE_BYTES || utf8Encode(node).length <= MAX_NODE_BYTES
}
