/**
 * Passes events from node to node, after Plumtree (Leitão, Pereira, Rodrigues, SRDS 2007). docs/specs/06-broadcast.md §5.
 *
 * A payload goes along the eager links at once. The other links get only its id, a little later and batched with others. A node that hears
 * an id and does not get the payload in time asks for it (graft). A duplicate payload shows that its link closes a cycle, so the link is
 * pruned. This implementation goes beyond the paper in four ways.
 *
 * Ids travel on every link in both directions, also along the tree, where they acknowledge the payload. A neighbour that has not confirmed
 * an event is told again a few times. If the payload is small and the link eager, the payload itself is resent, so a loss costs one round
 * trip.
 *
 * A graft is mainly a request for the payload, because one lost message is no reason to change the tree. It makes the link eager only if
 * the node asks its parent, has no parent, or had to ask for two events in a row.
 *
 * If multicast reaches enough members, the origin sends its event that way, and the tree serves only the rest (`shortcut.ts`, §11). A
 * parent sends the payload to the children that multicast does not reach. The others get the id soon, and ask at once if they lack the
 * event. Such an event neither teaches nor prunes the tree. Pulses keep the tree ready for the day when multicast stops working.
 *
 * If multicast loses nothing, ids on every link would wake each node a dozen times for an event that all have. So a node that got the event
 * by lossless multicast assumes that its covered neighbours have it. It tells only its children, later, and expects no answer. The origin,
 * and any node that had to ask, still tell all neighbours. So an event is no slower if multicast has stopped unnoticed.
 */
import { copyBytes } from '../../lib/bytes.ts'
import { encodeBroadcastMessage, MAX_IDS } from './broadcast-codec.ts'
import type { EventId, Gossip, Graft, Ihave } from './broadcast-messages.ts'
import { Quota, type BroadcastState } from './broadcast-state.ts'
import { eventKey, type LoggedEvent, type MessageLog } from './message-log.ts'
import { MissingEvents, type Question } from './missing-events.ts'
import type { Neighbour, Neighbourhood } from './active-view.ts'
import type { SeenEvents } from './seen-events.ts'
import type { Shortcut } from './shortcut.ts'
import type { Tree } from './broadcast-tree.ts'

/** How often a neighbour that has not confirmed an event is told again. Each wait is half as long again as the one before. */
const TELL_AGAIN = 6
const TELL_AGAIN_FACTOR = 1.5
/** The share of a report's remaining time that a child gets. The rest is for its receipts to travel back. */
const CHILD_SHARE = 0.85

/** An event before this node has begun to pass it on. */
type NewEvent = Omit<LoggedEvent, 'key' | 'at' | 'knownBy' | 'told' | 'tries' | 'retryAt'>

export interface DisseminationEvents {
  /** A new event has arrived. The nodes in `below` are expected to send their receipts here. */
  received(event: LoggedEvent, below: readonly string[], now: number): void
  /** The payload was sent to one more node. */
  passedOn(event: LoggedEvent, to: string): void
  /** A node has sent a payload that was already here. */
  duplicate(event: EventId, from: string, wantsReport: boolean, now: number): void
}

export class Dissemination {
  readonly #state: BroadcastState
  readonly #neighbourhood: Neighbourhood
  readonly #tree: Tree
  readonly #shortcut: Shortcut
  readonly #seen: SeenEvents
  readonly #log: MessageLog
  readonly #events: DisseminationEvents
  readonly #missing: MissingEvents
  readonly #grafts: Quota
  /** Events whose ids were not announced yet. */
  readonly #fresh: Set<LoggedEvent> = new Set()
  /** Multicast events whose ids have not been announced to the covered neighbours yet. */
  readonly #freshCovered: Set<LoggedEvent> = new Set()
  /** Events that came by lossless multicast, and whose ids have not been announced to the children yet. */
  #freshLossless: LoggedEvent[] = []
  /** Events that some neighbour has not confirmed. */
  readonly #unsettled: Set<LoggedEvent> = new Set()
  #announceAt = Infinity
  #announceCoveredAt = Infinity
  #announceLosslessAt = Infinity
  #tellAgainAt = Infinity
  /** The number of consecutive events that arrived only on request. */
  #asked = 0

  constructor(
    state: BroadcastState,
    neighbourhood: Neighbourhood,
    tree: Tree,
    shortcut: Shortcut,
    seen: SeenEvents,
    log: MessageLog,
    events: DisseminationEvents,
  ) {
    this.#state = state
    this.#neighbourhood = neighbourhood
    this.#tree = tree
    this.#shortcut = shortcut
    this.#seen = seen
    this.#log = log
    this.#events = events
    this.#missing = new MissingEvents(state)
    this.#grafts = new Quota(state.settings.maxGraftsPerSec)
  }

  get missingCount(): number {
    return this.#missing.size
  }

  nextDeadline(): number {
    return Math.min(this.#announceAt, this.#announceCoveredAt, this.#announceLosslessAt, this.#tellAgainAt, this.#missing.nextDeadline())
  }

  handleTimeout(now: number): void {
    if (now >= this.#announceCoveredAt) this.#announceCovered()
    if (now >= this.#announceLosslessAt) this.#announceLossless()
    if (now >= this.#announceAt) this.#announce()
    if (now >= this.#tellAgainAt) this.#tellAgain(now)
    for (const question of this.#missing.takeDue(now)) this.#graft(question)
  }

  /** Sends an event of this node. */
  publish(id: EventId, payload: Uint8Array, reportAt: number | undefined, now: number): void {
    this.#seen.add(id, now)
    const event = { ...id, originNode: this.#state.node, payload, hops: 0, from: undefined, reportTo: undefined, reportAt }
    // Multicast needs the tree, which serves the members that it does not reach.
    const bytes = this.#tree.isMade && this.#shortcut.takes(payload.length) ? this.#encode(event, true, false, now) : undefined
    if (bytes === undefined || !this.#shortcut.takes(bytes.length)) return this.#take({ ...event, coverage: 'tree' }, false, now)
    this.#state.counts.multicastsSent++
    this.#state.bytesSent.gossip += bytes.length
    this.#state.emit({ type: 'multicast', bytes })
    this.#take({ ...event, coverage: 'here' }, false, now)
  }

  /** A new neighbour has taken a slot. It learns of older events by anti-entropy, not by announcements. */
  linked({ slot }: Neighbour): void {
    for (const event of this.#unsettled) {
      event.knownBy |= 1 << slot
      event.told |= 1 << slot
    }
    for (const event of this.#log.values()) event.told |= 1 << slot
  }

  memberDown(node: string): void {
    this.#missing.memberDown(node)
  }

  /** Handles a payload from a member. `isShortcut` means that it came by multicast, straight from its origin. */
  handleGossip(from: string, neighbour: Neighbour | undefined, message: Gossip, isShortcut: boolean, now: number): void {
    const { counts, settings, dropped } = this.#state
    counts.payloadsReceived++
    if (message.payload.length > settings.maxPayloadBytes) {
      dropped.oversized++
      return this.#state.emit({ type: 'refused', from, reason: `an event of ${message.payload.length} bytes` })
    }
    const { wasAsked, isOverdue } = this.#missing.arrived(eventKey(message), from, message.isMulticast, now)
    if (!this.#seen.add(message, now)) return this.#duplicate(from, neighbour, message, isShortcut, now)
    if (!message.isMulticast) this.#asked = message.isRepair && wasAsked ? this.#asked + 1 : 0
    if (neighbour !== undefined && !message.isRepair) neighbour.isEager = true
    const { origin, sequence, originNode, hops } = message
    // Copy, because the message may lie in a large or reused buffer.
    const payload = copyBytes(message.payload)
    // Events from a former life of this node are not delivered.
    if (originNode !== this.#state.node) this.#state.emit({ type: 'deliver', origin: originNode, payload, hops: hops + 1 })
    const isHere = isShortcut || isOverdue || this.#shortcut.reaches(originNode)
    const coverage = message.isMulticast ? (isHere ? 'here' : 'elsewhere') : 'tree'
    // The origin of a multicast cannot take receipts from all receivers. So they go up the tree, and from its root to the origin.
    const reportTo = coverage === 'tree' ? from : (this.#tree.parent ?? originNode)
    const reportMs = message.reportMs === undefined ? undefined : message.reportMs * (isShortcut ? CHILD_SHARE ** this.#tree.hops : 1)
    const reportAt = reportMs === undefined ? undefined : now + reportMs
    const isLossless = isShortcut && this.#shortcut.isLossless && this.#tree.isMade
    this.#take({ origin, sequence, originNode, payload, hops: hops + 1, from, coverage, reportTo, reportAt }, isLossless, now)
  }

  handleIhave(from: string, neighbour: Neighbour | undefined, { ids, isAgain, isOverdue }: Ihave, now: number): void {
    this.#state.counts.ihavesReceived += ids.length
    for (const id of ids) {
      if (!this.#seen.has(id)) {
        this.#missing.announced(id, from, isAgain, isOverdue, now)
        continue
      }
      if (neighbour === undefined) continue
      const event = this.#log.get(id)
      if (event === undefined) {
        if (isAgain) this.#sendIds(from, [id], false, false)
        continue
      }
      event.knownBy |= 1 << neighbour.slot
      // The sender has missed the confirmation, so confirm again.
      if (isAgain) this.#confirmAgain(event, neighbour, now)
      if (this.#isSettled(event)) this.#unsettled.delete(event)
    }
  }

  handleGraft(from: string, neighbour: Neighbour | undefined, { isLink, ids }: Graft, now: number): void {
    this.#state.counts.graftsReceived++
    if (isLink && neighbour !== undefined) neighbour.isEager = true
    for (const id of ids) {
      const event = this.#log.get(id)
      if (event === undefined) continue
      if (!this.#grafts.take(from, now)) {
        this.#state.dropped.grafts++
        continue
      }
      this.#state.counts.repairs++
      if (neighbour !== undefined && event.coverage === 'here') neighbour.lossyUntil = now + this.#state.settings.lossMemoryMs
      this.#sendPayload(event, [from], true, now)
      if (neighbour !== undefined) event.told |= 1 << neighbour.slot
      if (event.coverage === 'tree') this.#events.passedOn(event, from)
    }
  }

  handlePrune(neighbour: Neighbour): void {
    this.#state.counts.prunesReceived++
    neighbour.isEager = false
    if (neighbour.pulse !== undefined) neighbour.pulse = { ...neighbour.pulse, isParent: false }
  }

  /** Notes events that a member has and this node lacks. They may still be on their way. */
  wanted(ids: readonly EventId[], from: string, isUrgent: boolean, now: number): void {
    for (const id of ids) this.#missing.announced(id, from, isUrgent, false, now)
  }

  /** Announces ids to one member at once. */
  tell(to: string, ids: readonly EventId[]): void {
    this.#sendIds(to, ids, false, false)
  }

  // ---- new payloads, received or published ----

  #take({ from, ...content }: NewEvent, isLossless: boolean, now: number): void {
    const sender = from === undefined ? undefined : this.#neighbourhood.get(from)
    const knownBy = sender === undefined ? 0 : 1 << sender.slot
    const event: LoggedEvent = { key: eventKey(content), from, at: now, knownBy, told: 0, tries: 0, retryAt: Infinity, ...content }
    const receivers: string[] = []
    for (const neighbour of this.#neighbourhood.values()) {
      if (neighbour.node === from || !this.#goesTo(event, neighbour)) continue
      receivers.push(neighbour.node)
      event.told |= 1 << neighbour.slot
    }
    this.#log.add(event)
    this.#sendPayload(event, receivers, false, now)
    if (from === undefined && event.coverage === 'here') this.#feedRoot(event, now)
    if (isLossless) this.#presume(event, now)
    if (!isLossless || (this.#neighbourhood.slots & ~(event.told & event.knownBy)) !== 0) this.#announceSoon(event, now)
    this.#events.received(event, event.coverage === 'tree' ? receivers : this.#below(event), now)
  }

  /**
   * Assumes that the covered neighbours have the event and need no announcement. This excludes the origin, which waits for a confirmation,
   * and lossy neighbours.
   */
  #presume(event: LoggedEvent, now: number): void {
    let isAnyTold = false
    for (const neighbour of this.#neighbourhood.values()) {
      if (!this.#isPresumed(event, neighbour)) continue
      event.knownBy |= 1 << neighbour.slot
      event.told |= 1 << neighbour.slot
      isAnyTold ||= this.#looksAfter(neighbour)
    }
    if (!isAnyTold) return
    this.#freshLossless.push(event)
    this.#announceLosslessAt = Math.min(this.#announceLosslessAt, now + this.#state.settings.losslessAnnounceDelayMs)
  }

  #isPresumed(event: LoggedEvent, { node, lossyUntil }: Neighbour): boolean {
    return node !== event.from && event.at >= lossyUntil && this.#shortcut.covers(event, node)
  }

  /** Whether this node announces lossless events to the neighbour. Each node hears from its parent, and the root from its children. */
  #looksAfter({ node, isEager }: Neighbour): boolean {
    const { parent, root } = this.#tree
    return isEager && (node !== parent || node === root)
  }

  #announceSoon(event: LoggedEvent, now: number): void {
    const { announceDelayMs, multicastAnnounceDelayMs } = this.#state.settings
    this.#fresh.add(event)
    this.#announceBy(now + announceDelayMs)
    this.#unsettled.add(event)
    this.#tellAgainBy(event, now)
    if (event.coverage !== 'here') return
    this.#freshCovered.add(event)
    this.#announceCoveredAt = Math.min(this.#announceCoveredAt, now + multicastAnnounceDelayMs)
  }

  /** Whether the payload is pushed over a link. A multicast event only goes down the tree, since the nodes above have their own parents. */
  #goesTo(event: LoggedEvent, neighbour: Neighbour): boolean {
    const { isMade, parent } = this.#tree
    if (event.coverage === 'tree') return neighbour.isEager || !isMade
    return neighbour.isEager && neighbour.node !== parent && !this.#shortcut.covers(event, neighbour.node)
  }

  /** Sends the payload to the root if multicast does not reach it. The root has no parent that would do so. */
  #feedRoot(event: LoggedEvent, now: number): void {
    const { root } = this.#tree
    if (root === undefined || root === this.#state.node || this.#shortcut.reaches(root) || !this.#state.members.has(root)) return
    const neighbour = this.#neighbourhood.get(root)
    if (neighbour !== undefined) {
      if ((event.told & (1 << neighbour.slot)) !== 0) return
      event.told |= 1 << neighbour.slot
    }
    this.#sendPayload(event, [root], true, now)
  }

  /** The nodes that send their receipts for a multicast event here: the children in the tree and, at the origin, the root. */
  #below({ originNode, from }: LoggedEvent): string[] {
    const below: string[] = []
    for (const neighbour of this.#neighbourhood.values()) {
      if (this.#tree.isChild(neighbour) && neighbour.node !== originNode) below.push(neighbour.node)
    }
    const { root } = this.#tree
    if (from === undefined && root !== undefined && root !== this.#state.node) below.push(root)
    return below
  }

  /** A duplicate shows that the link closes a cycle. The link is pruned at both ends, unless the copy was a repair. */
  #duplicate(from: string, neighbour: Neighbour | undefined, message: Gossip, isShortcut: boolean, now: number): void {
    this.#state.counts.duplicates++
    const event = this.#log.get(message)
    if (!isShortcut) this.#events.duplicate(message, from, message.reportMs !== undefined, now)
    if (neighbour === undefined) return
    if (event !== undefined) event.knownBy |= 1 << neighbour.slot
    if (message.isRepair) {
      // The sender does not seem to know that this node has the event, so confirm again.
      if (event !== undefined) this.#confirmAgain(event, neighbour, event.at)
      return
    }
    if (!this.#tree.isMade || message.isMulticast) return
    // Never prune a link that the pulses have chosen. Prune the other link, a leftover; if there is none, the network has duplicated the
    // message.
    const first = event?.from === undefined ? undefined : this.#neighbourhood.get(event.from)
    const pruned = this.#tree.holds(neighbour) ? first : neighbour
    if (pruned === undefined || this.#tree.holds(pruned)) return
    pruned.isEager = false
    this.#state.counts.prunesSent++
    this.#state.send(pruned.node, { type: 'prune' })
  }

  #confirmAgain(event: LoggedEvent, { slot }: Neighbour, at: number): void {
    event.told &= ~(1 << slot)
    this.#fresh.add(event)
    this.#announceBy(at)
  }

  #sendPayload(event: LoggedEvent, to: readonly string[], isRepair: boolean, now: number): void {
    if (to.length === 0) return
    const bytes = this.#encode(event, event.coverage !== 'tree', isRepair, now)
    for (const node of to) {
      this.#state.counts.payloadsSent++
      this.#state.sendBytes(node, 'gossip', bytes)
    }
  }

  #encode(event: Omit<NewEvent, 'coverage'>, isMulticast: boolean, isRepair: boolean, now: number): Uint8Array {
    const { origin, sequence, hops, originNode, payload, reportAt } = event
    const reportMs = reportAt === undefined ? undefined : Math.max(0, Math.floor(CHILD_SHARE * (reportAt - now)))
    return encodeBroadcastMessage({ type: 'gossip', origin, sequence, hops, isRepair, isMulticast, reportMs, originNode, payload })
  }

  // ---- announcing ----

  /**
   * Announces multicast events early to the covered neighbours. One that lacks an event can ask at once, since nothing else will bring it.
   */
  #announceCovered(): void {
    this.#announceCoveredAt = Infinity
    const fresh = [...this.#freshCovered]
    this.#freshCovered.clear()
    for (const neighbour of this.#neighbourhood.values()) {
      const bit = 1 << neighbour.slot
      const ids = fresh.filter((event) => (event.told & bit) === 0 && this.#shortcut.covers(event, neighbour.node))
      for (const event of ids) event.told |= bit
      this.#sendIds(neighbour.node, ids, false, true)
    }
  }

  #announceLossless(): void {
    this.#announceLosslessAt = Infinity
    const fresh = this.#freshLossless
    this.#freshLossless = []
    for (const neighbour of this.#neighbourhood.values()) {
      if (!this.#looksAfter(neighbour)) continue
      const ids = fresh.filter((event) => this.#isPresumed(event, neighbour))
      this.#sendIds(neighbour.node, ids, false, true)
    }
  }

  /** Sends each neighbour the ids that it was not told yet. This includes events that it sent or announced itself, as a confirmation. */
  #announce(): void {
    this.#announceAt = Infinity
    const fresh = [...this.#fresh]
    this.#fresh.clear()
    for (const neighbour of this.#neighbourhood.values()) {
      const bit = 1 << neighbour.slot
      const ids = fresh.filter(({ told }) => (told & bit) === 0)
      for (const event of ids) event.told |= bit
      this.#sendIds(neighbour.node, ids, false, false)
    }
  }

  #tellAgain(now: number): void {
    this.#tellAgainAt = Infinity
    const again = { plain: new Map<Neighbour, LoggedEvent[]>(), overdue: new Map<Neighbour, LoggedEvent[]>() }
    for (const event of this.#unsettled) {
      if (now < event.retryAt) {
        this.#tellAgainAt = Math.min(this.#tellAgainAt, event.retryAt)
        continue
      }
      if (this.#isSettled(event) || event.tries >= TELL_AGAIN) {
        this.#unsettled.delete(event)
        continue
      }
      event.tries++
      this.#tellAgainBy(event, now)
      const isSmall = event.payload.length <= this.#state.settings.resendBytes
      for (const neighbour of this.#neighbourhood.values()) {
        if ((event.knownBy & (1 << neighbour.slot)) !== 0) continue
        if (isSmall && neighbour.isEager && (event.coverage === 'tree' || this.#goesTo(event, neighbour))) {
          this.#state.counts.repairs++
          this.#sendPayload(event, [neighbour.node], true, now)
        } else {
          const told = this.#shortcut.covers(event, neighbour.node) ? again.overdue : again.plain
          const ids = told.get(neighbour)
          if (ids === undefined) told.set(neighbour, [event])
          else ids.push(event)
        }
      }
    }
    for (const [{ node }, ids] of again.plain) this.#sendIds(node, ids, true, false)
    for (const [{ node }, ids] of again.overdue) this.#sendIds(node, ids, true, true)
  }

  #isSettled(event: LoggedEvent): boolean {
    return (this.#neighbourhood.slots & ~event.knownBy) === 0
  }

  #sendIds(to: string, ids: readonly EventId[], isAgain: boolean, isOverdue: boolean): void {
    this.#state.counts.ihavesSent += ids.length
    for (let at = 0; at < ids.length; at += MAX_IDS)
      this.#state.send(to, { type: 'ihave', isAgain, isOverdue, ids: ids.slice(at, at + MAX_IDS) })
  }

  #announceBy(at: number): void {
    this.#announceAt = Math.min(this.#announceAt, at)
  }

  #tellAgainBy(event: LoggedEvent, now: number): void {
    const waitMs = this.#state.settings.announceDelayMs + this.#state.answerMs
    event.retryAt = now + waitMs * TELL_AGAIN_FACTOR ** event.tries
    this.#tellAgainAt = Math.min(this.#tellAgainAt, event.retryAt)
  }

  // ---- asking ----

  #graft({ to, ids, isOverdue }: Question): void {
    const neighbour = this.#neighbourhood.get(to)
    const { parent } = this.#tree
    const isLink = neighbour !== undefined && !isOverdue && (to === parent || parent === undefined || this.#asked >= 2)
    if (isLink) neighbour.isEager = true
    this.#state.counts.graftsSent++
    this.#state.send(to, { type: 'graft', isLink, ids })
  }
}
