/**
 * The state machine replicates every node's own keys and values to all other nodes. It works like Cassandra's gossip, but for clusters and
 * values of any size (docs/specs/05-state.md).
 *
 * Each node owns one map, and only the owner writes to it, so there are no conflicts. Every change gets the map's next version, and a
 * removed key leaves a tombstone. Each start of the owner begins a new generation. A copy always holds everything up to some version. So a
 * generation and a version (a digest) say exactly how much a node knows, and any node that knows more can send the rest (`node-map.ts`,
 * `state-store.ts`).
 *
 * Changes spread in two ways:
 *
 * 1. Rumors (`rumors.ts`). A change is pushed at once to a few random nodes, which push it on. This is fast, but may miss a node.
 * 2. Rounds. From time to time a node sends one hash of all its digests to a random node. If the hashes are equal, nothing else is sent.
 *    Otherwise the two narrow the difference down (`digest-tree.ts`, `reconciler.ts`), and each fetches the versions that it lacks
 *    (`exchanges.ts`).
 *
 * This file only hands inputs to the parts. Membership (`../swim/swim.ts`), packets and streams are handled elsewhere.
 */
import { defined } from '../../lib/json/optional-fields.ts'
import { assert } from '../../lib/assert.ts'
import { equalBytes } from '../../lib/bytes.ts'
import type { Random } from '../../lib/random.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { MemberDirectory } from '../broadcast/member-directory.ts'
import { Exchanges } from './exchanges.ts'
import { Reconciler } from './reconciler.ts'
import { Rumors } from './rumors.ts'
import { decodeStateMessage, encodeStateMessage, sectionBytes } from './state-codec.ts'
import type { DeltaSection, NodeDigest, StateMessage, StateMessageType } from './state-messages.ts'
import { isTtl, StateStore, type TakeResult } from './state-store.ts'
import {
  DEFAULT_STATE_SETTINGS,
  type SentCount,
  type ForeignEntry,
  type StateInput,
  type StateOptions,
  type StateOutput,
  type StateSettings,
  type StateStats,
  type StateValue,
} from './state-types.ts'

export class StateMachine {
  readonly #settings: StateSettings
  readonly #random: Random
  readonly #store: StateStore
  readonly #reconciler: Reconciler
  readonly #rumors: Rumors
  readonly #exchanges: Exchanges
  /** Nodes that can be reached. */
  readonly #live: MemberDirectory
  readonly #slowdown: () => number
  readonly #sent: Record<StateMessageType, SentCount> = noneSent()
  readonly #outputs: StateOutput[] = []
  #refusedMessages = 0
  /** When this node last started a round. */
  #comparedAt: number
  #changedAt: number
  #pushedAt = -Infinity
  /** When a member last came up. */
  #upAt = -Infinity

  constructor(options: StateOptions, now: number) {
    const settings = { ...DEFAULT_STATE_SETTINGS, ...defined(options.settings) }
    this.#settings = settings
    this.#random = options.random
    this.#live = new MemberDirectory(options.node)
    this.#slowdown = options.slowdown ?? (() => 1)
    this.#store = new StateStore(options, settings, (output) => this.#outputs.push(output), now)
    this.#reconciler = new Reconciler(this.#store, settings)
    this.#rumors = new Rumors(settings.maxRumors)
    this.#exchanges = new Exchanges({
      settings,
      slowdown: this.#slowdown,
      send: (to, message) => this.#send(to, message),
      known: (node) => this.#store.get(node)?.digest ?? { node, generation: 0, version: 0, collectedTo: 0 },
      isBehind: (told, at) => this.#store.isBehind(told, at),
      // The peer may have more that did not fit into one answer.
      finished: (peer) => this.#send(peer, this.#reconciler.root()),
    })
    this.#comparedAt = now + (this.#random.float() - 1) * settings.roundIntervalMs
    this.#changedAt = now
  }

  /** A node's value for a key; undefined if none is known. It must not be changed. */
  get(node: string, key: string): Uint8Array | undefined {
    return this.#store.get(node)?.get(key)?.value
  }

  /** All keys and values of a node, in no order. */
  entries(node: string): StateValue[] {
    return [...(this.#store.get(node)?.values() ?? [])].map(({ key, value, version }) => ({ key, value, version }))
  }

  /** The digests of all nodes whose state is known, this one included. */
  nodes(): NodeDigest[] {
    return this.#store.all().map(({ digest }) => digest)
  }

  /** The generation of a node's state; 0 if none is known. */
  generationOf(node: string): number {
    return this.#store.get(node)?.generation ?? 0
  }

  /** A node's keys, or one of them, with the time that each has left. */
  foreignEntries(node: string, now: number, only?: string): ForeignEntry[] {
    const map = this.#store.get(node)
    return (only === undefined ? [...(map?.values() ?? [])] : [map?.get(only) ?? []].flat()).map(({ key, value, expiresAt }) => ({
      key,
      value,
      ttlMs: expiresAt === Infinity ? undefined : Math.max(1, Math.ceil(expiresAt - now)),
    }))
  }

  /**
   * Writes keys for a node that does not gossip (docs/specs/22-outbound.md §3). A later generation replaces all its keys. Only one node may
   * write in a generation. Returns false if a later generation is known, or there is no room.
   */
  writeFor(node: string, generation: number, written: readonly ForeignEntry[], now: number): boolean {
    const map = this.#store.get(node)
    const from = map?.generation === generation ? map.version : 0
    const entries = written.map((entry, at) => ({ ...entry, version: from + at + 1 }))
    const section = { node, generation, from, to: from + entries.length, collectedTo: 0, isLast: true, entries }
    if (node === this.#store.own.node || this.#store.take(section, now) !== 'applied') return false
    this.#changedAt = now
    this.#rumor(node, from, false)
    this.#push(now)
    return true
  }

  /** The size of this node's keys and values, as `maxNodeBytes` counts it. */
  ownBytes(): number {
    return this.#store.own.valueBytes
  }

  /** The reason why this node may not set this value; undefined if it may. */
  check(key: string, value: Uint8Array): string | undefined {
    return this.#store.check(key, value)
  }

  stats(): StateStats {
    const maps = this.#store.all()
    return {
      nodes: maps.length,
      keys: maps.reduce((keys, map) => keys + map.keys, 0),
      tombstones: maps.reduce((tombstones, map) => tombstones + map.tombstones, 0),
      bytesHeld: this.#store.bytesHeld,
      sent: copyOf(this.#sent),
      refusedMessages: this.#refusedMessages,
      overflowedNodes: this.#store.overflowedNodes,
      overflowedDeltas: this.#store.overflowedDeltas,
      droppedRumors: this.#rumors.droppedCount,
      droppedFetches: this.#exchanges.droppedCount,
      droppedQuarantines: this.#store.droppedQuarantines,
      unansweredFetches: this.#exchanges.unansweredCount,
      refutations: this.#store.refutations,
    }
  }

  /** Takes the pending outputs; the caller owns the list. */
  drain(): StateOutput[] {
    return this.#outputs.splice(0)
  }

  /** When to call `handleTimeout`, ms. It is never Infinity, because rounds never end. */
  nextDeadline(): number {
    return Math.min(this.#roundAt(), this.#pushDueAt(), this.#exchanges.nextDeadline(), this.#store.expiryAt, this.#store.collectAt)
  }

  handle(input: StateInput, now: number): void {
    this.#noticeOwnNews(() => this.#input(input, now))
    this.#push(now)
  }

  handleTimeout(now: number): void {
    this.#noticeOwnNews(() => {
      this.#store.expire(now)
      this.#store.collect(now)
    })
    this.#exchanges.handleTimeout(now)
    this.#push(now)
    if (now < this.#roundAt()) return
    this.#comparedAt = now
    const peer = this.#live.pick(this.#random)
    if (peer !== undefined) this.#send(peer, this.#reconciler.root())
  }

  /** Rounds are rare while nothing changes. A node that has missed a change is found by the faster rounds of those that got it. */
  #roundAt(): number {
    const { roundIntervalMs, calmRoundIntervalMs, calmAfterMs } = this.#settings
    const isCalm = this.#comparedAt - this.#changedAt > calmAfterMs
    return this.#comparedAt + (isCalm ? calmRoundIntervalMs : roundIntervalMs) * this.#slowdown()
  }

  #input(input: StateInput, now: number): void {
    if (input.type !== 'message') this.#changedAt = now
    switch (input.type) {
      case 'message':
        return this.#message(input.from, input.bytes, now)
      case 'member-up':
        if (input.node === this.#store.own.node) return
        this.#live.add(input.node)
        this.#upAt = now
        return this.#store.welcome(input.node)
      case 'member-down':
        this.#live.delete(input.node)
        return this.#exchanges.drop(input.node)
      case 'member-forgotten':
        this.#live.delete(input.node)
        this.#exchanges.drop(input.node)
        this.#exchanges.forget(input.node)
        this.#rumors.forget(input.node)
        return this.#store.forget(input.node, now)
      case 'set': {
        const refusal = this.#store.check(input.key, input.value)
        assert(refusal === undefined, refusal ?? '')
        assert(isTtl(input.ttlMs), 'a time to live in whole milliseconds')
        const before = this.get(this.#store.own.node, input.key)
        // Setting the same value again is a change only if a time to live is involved.
        const isSame = before !== undefined && equalBytes(before, input.value)
        if (isSame && input.ttlMs === undefined && !this.#store.own.hasExpiry(input.key)) return
        return this.#store.put(input.key, input.value, input.ttlMs, now)
      }
      case 'remove':
        if (this.get(this.#store.own.node, input.key) === undefined) return
        return this.#store.put(input.key, undefined, undefined, now)
    }
  }

  // ---- messages ----

  #message(from: string, bytes: Uint8Array, now: number): void {
    const message = decodeStateMessage(bytes)
    if (isWireError(message)) return this.#refuse(from, message.message)
    if (message.type !== 'root') this.#changedAt = now
    switch (message.type) {
      case 'root': {
        const answer = this.#reconciler.answerRoot(message.hash)
        if (answer.length > 0) this.#changedAt = now
        return this.#sendAll(from, answer)
      }
      case 'ranges':
        return this.#sendAll(from, this.#reconciler.answerRanges(message.ranges))
      case 'digests': {
        for (const { digests } of message.intervals) if (!this.#isCredible(from, digests, now)) return
        const { behind, answer } = this.#reconciler.compare(message.intervals, message.isAnswer, now)
        this.#sendAll(from, answer)
        return this.#exchanges.fetch(from, behind, false, now)
      }
      case 'want':
        return this.#want(from, message.sequence, message.digests, now)
      case 'delta': {
        const progressed = new Set<string>()
        for (const section of message.sections) if (this.#take(from, section, now) === 'applied') progressed.add(section.node)
        const first = new Set(message.sections.flatMap((section) => (section.from === 0 ? section.node : [])))
        for (const node of this.#exchanges.answered(from, message.sequence, progressed, now)) this.#rumor(node, undefined, first.has(node))
        return
      }
      case 'news':
        return this.#news(from, message.digests, message.sections, now)
    }
  }

  #want(from: string, sequence: number, digests: readonly NodeDigest[], now: number): void {
    const sections: DeltaSection[] = []
    let room = this.#settings.maxMessageBytes - 8
    for (const digest of digests) {
      const section = this.#store.get(digest.node)?.section(digest, room, sections.length === 0, now)
      if (section === undefined) continue
      sections.push(section)
      room -= sectionBytes(section)
    }
    this.#send(from, { type: 'delta', sequence, sections })
  }

  #news(from: string, digests: readonly NodeDigest[], sections: readonly DeltaSection[], now: number): void {
    if (!this.#isCredible(from, digests, now)) return
    const behind = digests.filter((digest) => this.#store.isBehind(digest, now))
    for (const section of sections) {
      const result = this.#take(from, section, now)
      if (result === 'applied') this.#rumor(section.node, section.from)
      if (result === 'stale') this.#rumors.heard(section.node)
      if (result !== 'gap') continue
      const told = { node: section.node, generation: section.generation, version: section.to, collectedTo: section.collectedTo }
      if (this.#store.isBehind(told, now)) behind.push(told)
    }
    this.#exchanges.fetch(from, behind, true, now)
  }

  #take(from: string, section: DeltaSection, now: number): TakeResult {
    const result = this.#store.take(section, now)
    if (typeof result === 'object') this.#refuse(from, result.refused)
    return result
  }

  #isCredible(from: string, digests: readonly NodeDigest[], now: number): boolean {
    for (const digest of digests) {
      const doubt = this.#store.doubt(digest, now)
      if (doubt === undefined) continue
      this.#refuse(from, doubt)
      return false
    }
    return true
  }

  #refuse(from: string, reason: string): void {
    this.#refusedMessages++
    this.#outputs.push({ type: 'refused', from, reason })
  }

  // ---- news ----

  /** Runs a step, and starts a rumor if it has changed this node's own map for any reason. */
  #noticeOwnNews(run: () => void): void {
    const { own } = this.#store
    const { generation, version } = own
    run()
    if (own.generation > generation) this.#rumor(own.node, 0)
    else if (own.version > version) this.#rumor(own.node, version)
  }

  #rumor(node: string, from: number | undefined, isFirst: boolean = from === 0): void {
    const { fanout } = this.#settings
    // After ln(n) + 4 pushes from each node, a given node is missed with probability e^-4 / n.
    const rounds = Math.ceil((Math.log(this.#live.size + 1) + 4) / fanout)
    this.#rumors.add(node, from, rounds, isFirst)
  }

  /**
   * Each member that joins brings its first state as news. While members keep joining, pushes are delayed so that several of those states
   * share one. Other news does not wait.
   */
  #pushDueAt(): number {
    const { joinPushIntervalMs, joinPushMinNodes } = this.#settings
    const mayWait = !this.#rumors.isUrgent && this.#live.size >= joinPushMinNodes && this.#upAt > this.#pushedAt - joinPushIntervalMs
    return mayWait ? Math.max(this.#pushAt(), this.#pushedAt + joinPushIntervalMs) : this.#pushAt()
  }

  #pushAt(): number {
    return this.#rumors.size === 0 || this.#live.size === 0 ? Infinity : this.#pushedAt + this.#settings.pushIntervalMs * this.#slowdown()
  }

  #push(now: number): void {
    if (now < this.#pushDueAt()) return
    this.#pushedAt = now
    const { fanout, maxMessageBytes, maxBurstMessages } = this.#settings
    const messages = this.#rumors.push((node) => this.#store.get(node), maxMessageBytes, maxBurstMessages, now)
    const targets = new Set<string>()
    while (targets.size < Math.min(fanout, this.#live.size)) targets.add(this.#live.pick(this.#random)!)
    for (const message of messages) {
      const bytes = encodeStateMessage(message)
      for (const to of targets) this.#sendBytes(to, message.type, bytes)
    }
  }

  // ---- sending ----

  #sendAll(to: string, messages: readonly StateMessage[]): void {
    for (const message of messages) this.#send(to, message)
  }

  #send(to: string, message: StateMessage): void {
    this.#sendBytes(to, message.type, encodeStateMessage(message))
  }

  #sendBytes(to: string, type: StateMessageType, bytes: Uint8Array): void {
    const count = this.#sent[type]
    count.messages++
    count.bytes += bytes.length
    this.#outputs.push({ type: 'send', to, bytes })
  }
}

function noneSent(): Record<StateMessageType, SentCount> {
  const none = (): SentCount => ({ messages: 0, bytes: 0 })
  return { root: none(), ranges: none(), digests: none(), want: none(), delta: none(), news: none() }
}

function copyOf(sent: Record<StateMessageType, SentCount>): Record<StateMessageType, SentCount> {
  const { root, ranges, digests, want, delta, news } = sent
  return { root: { ...root }, ranges: { ...ranges }, digests: { ...digests }, want: { ...want }, delta: { ...delta }, news: { ...news } }
}
