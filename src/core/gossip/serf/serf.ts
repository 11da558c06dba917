/**
 * The machine of a Serf member. It talks to HashiCorp's Serf agents as one of them. docs/specs/04-gossip.md §7.
 *
 * It owns a `SwimMachine`, which finds out which members are alive, and adds these things to it:
 *
 * - Tags. They travel as the member's meta.
 * - Clean leaving (`member-rules.ts`, `leaving.ts`). A member announces its intent to join or leave, so that all can tell a leave from a
 *   crash.
 * - Events (`events.ts`), which every member delivers once.
 * - Queries (`queries.ts`), which matching members answer directly. Internal queries manage the keys (`internal-queries.ts`) and settle
 *   name conflicts (`name-vote.ts`).
 * - Recovery. Failed members are retried, so that partitions heal (`reconnects.ts`). A snapshot lets a restarted member find its cluster
 *   again (`snapshot.ts`, `remembered.ts`).
 * - A coordinate, from which round trips can be estimated (`vivaldi.ts`).
 *
 * The layer sends few packets of its own. Intents, queries and events ride on membership's packets, and the coordinate on its acks. Lamport
 * clocks order these messages, so that each takes effect once. The layer's state rides on each push/pull (`user-state.ts`), which repairs
 * the losses of gossip.
 *
 * This file only hands inputs, and the outputs of membership, to the parts.
 */
import { assert } from '../../lib/assert.ts'
import { concatBytes, copyBytes, utf8Decode, utf8Encode } from '../../lib/bytes.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { endpointKey, sameEndpoint } from '../swim/endpoint.ts'
import { MAX_META_BYTES, MAX_NAME_BYTES } from '../codec/memberlist-codec.ts'
import type { Endpoint } from '../codec/memberlist-messages.ts'
import { decodeCoordinate, decodeSerfMessage, encodeCoordinate, encodeTags, SERF_TYPES } from '../codec/serf-codec.ts'
import type { Coordinate } from '../codec/serf-messages.ts'
import { SwimMachine } from '../swim/swim.ts'
import type { SwimOutput, SwimStatus } from '../swim/swim-types.ts'
import type { Verdict } from '../swim/verdict.ts'
import { Events } from './events.ts'
import { answerInternal, OWN_PREFIX } from './internal-queries.ts'
import { Leaving } from './leaving.ts'
import { MemberRules } from './member-rules.ts'
import { NameVote, type ClaimSource } from './name-vote.ts'
import { Queries, INTERNAL_PREFIX, type Gatherer } from './queries.ts'
import { Reconnects } from './reconnects.ts'
import { Remembered } from './remembered.ts'
import { memberOf, SerfState, type Entry } from './serf-state.ts'
import type { SerfInput, SerfMember, SerfOptions, SerfOutput, SerfStats } from './serf-types.ts'
import { aliveLine, isLineSafe, memberLine, readSnapshot, type Snapshot } from './snapshot.ts'
import { encodeUserState, mergeUserState } from './user-state.ts'
import { Vivaldi } from './vivaldi.ts'

/** The first byte of a message of the layer above. Serf agents know no such type, and ignore it. */
const EXTENSION_TYPE = 0x50
const MAX_TAGS = 256
/** Below this relative error a coordinate counts as settled. The error starts at 1.5. */
const SURE_ERROR = 0.3
const PROBES_PER_COORDINATE = 10
/** After a move, this member does a push/pull with this many others. */
const MOVE_EXCHANGES = 3

export class SerfMachine {
  readonly #state: SerfState
  readonly #swim: SwimMachine
  readonly #rules: MemberRules
  readonly #events: Events
  readonly #queries: Queries
  readonly #vote: NameVote
  readonly #remembered: Remembered
  readonly #reconnects: Reconnects
  readonly #leaving: Leaving
  readonly #vivaldi: Vivaldi
  /** The last coordinate that each other member sent. */
  readonly #coordinates: Map<string, Coordinate> = new Map()
  /** Joins under way by endpoint, each with whether it ignores old events. */
  readonly #joins: Map<string, boolean> = new Map()
  readonly #rejoinEndpoints: readonly Endpoint[]
  #probes = 0
  #notedTime = 1
  #noteAt = Infinity
  /** The time of the last call to this machine. */
  #now: number
  #claimSource: ClaimSource = 'packet'
  /** Another claimant of this member's name, until the vote starts. */
  #claim: Endpoint | undefined

  constructor(options: SerfOptions, now: number) {
    const state = new SerfState(options, now)
    this.#state = state
    this.#rules = new MemberRules(
      state,
      { forgotten: (member) => this.#forget(member), returned: (failedAt, at) => this.#reconnects.returned(failedAt, at) },
      now,
    )
    this.#events = new Events(state)
    this.#queries = new Queries(state, (request, query, deadlineAt) => {
      if (query.name.startsWith(INTERNAL_PREFIX) && !query.name.startsWith(OWN_PREFIX))
        return answerInternal(state, this.#queries, request, query, deadlineAt, this.#now)
      state.emit({ type: 'query', request, query, deadlineAt })
    })
    this.#vote = new NameVote(
      state,
      this.#queries,
      {
        check: (endpoints, at) => this.#swim.handle({ type: 'check-claimants', endpoints }, at),
        announce: (at) => this.#announce(at),
      },
      now,
    )
    this.#reconnects = new Reconnects(
      state,
      (endpoint, node, at) => this.#swim.handle({ type: 'join', endpoints: [endpoint], node }, at),
      now,
    )
    this.#vivaldi = new Vivaldi(options.random.fork('vivaldi'))
    this.#now = now
    const snapshot = readSnapshot(options.snapshot ?? [], options.rejoinsAfterLeave ?? false)
    this.#remembered = new Remembered(state, this.#rules, snapshot, now)
    this.#rejoinEndpoints = this.#restore(snapshot)
    assert(tagsProblem(options.tags) === undefined, 'no more tags than the others take')
    this.#swim = new SwimMachine(
      {
        ...options,
        meta: encodeTags(options.tags),
        reclaimAfterMs: options.reclaimAfterMs ?? 0,
        isPeer: (name) => state.isPeer(name),
        layer: {
          broadcasts: (freeBytes, sendLimit) => state.queues.take(freeBytes, sendLimit),
          hasBroadcasts: () => !state.queues.isEmpty,
          ackPayload: () => encodeCoordinate(this.#vivaldi.own),
          wantsPayload: () => this.#wantsCoordinate(),
          localState: (isJoin, at) => encodeUserState(state, this.#events, this.#remembered, isJoin, at),
        },
      },
      now,
    )
    this.#leaving = new Leaving(state, this.#rules, this.#swim)
    state.self.incarnation = this.#swim.status().incarnation
    state.changed('joined', state.self)
  }

  // ---- lookups ----

  /** All members, including those that failed or left recently. */
  members(): SerfMember[] {
    return [...this.#state.members.values()].map(memberOf)
  }

  /** Whether the member of this name, or any member at one of these endpoints, is alive. */
  isAlive(name: string, endpoints: readonly Endpoint[]): boolean {
    const { members } = this.#state
    if (members.get(name)?.status === 'alive') return true
    if (endpoints.length === 0) return false
    for (const member of members.values()) {
      if (member.status === 'alive' && endpoints.some((endpoint) => sameEndpoint(member, endpoint))) return true
    }
    return false
  }

  member(name: string): SerfMember | undefined {
    const entry = this.#state.members.get(name)
    return entry && memberOf(entry)
  }

  /** A member's protocol versions. This is asked for each packet, so it does not copy the member. */
  versionsOf(name: string): SerfMember['versions'] {
    return this.#state.members.get(name)?.versions
  }

  /** The protocol versions of the member at an endpoint. Of several members, one that is up counts, or else the last to change. */
  versionsAt(endpoint: Endpoint): SerfMember['versions'] {
    let found: Entry | undefined
    for (const member of this.#state.members.values()) {
      if (!sameEndpoint(member, endpoint)) continue
      if (member.status === 'alive' || member.status === 'leaving') return member.versions
      if (found === undefined || member.changedAt > found.changedAt) found = member
    }
    return found?.versions
  }

  self(): SerfMember {
    return memberOf(this.#state.self)
  }

  /** Why a member is thought to be gone; undefined if it is not, or is unknown. */
  verdict(name: string): Verdict | undefined {
    return this.#swim.verdict(name) ?? this.#state.members.get(name)?.verdict
  }

  /** A member's last known coordinate; this member's own by default. */
  coordinate(name: string = this.#state.self.name): Coordinate | undefined {
    return name === this.#state.self.name ? this.#vivaldi.own : this.#coordinates.get(name)
  }

  /** The members of an earlier run that are not listed yet, but may turn out to have failed. After some seconds there are none. */
  undecided(): Pick<SerfMember, 'name' | 'tags'>[] {
    return this.#remembered.undecided()
  }

  /** The endpoints at which to look for the cluster after a restart, in random order. */
  rejoinEndpoints(): readonly Endpoint[] {
    return this.#rejoinEndpoints
  }

  /** The present state as lines of a snapshot, for compacting a file that has grown long. */
  snapshotLines(): string[] {
    const { members, self, memberClock, eventClock, queryClock, isLeaving } = this.#state
    const others = [...members.values()].filter((entry) => entry !== self && isLineSafe(entry.name))
    const remembered = new Set(this.#remembered.names())
    return [
      ...others.flatMap((entry) => {
        if (entry.status === 'alive' || (entry.status === 'leaving' && entry.isStopped))
          return [aliveLine(entry.name, entry), memberLine(entry.name, entry.tags)]
        return remembered.has(entry.name) ? [] : (this.#state.downLine(entry) ?? [])
      }),
      ...this.#remembered.lines(),
      `clock: ${memberClock.time - 1}`,
      `event-clock: ${eventClock.time - 1}`,
      `query-clock: ${queryClock.time - 1}`,
      ...(isLeaving && !self.isStopped ? ['leave'] : []),
    ]
  }

  /** The last Lamport times of events and queries. */
  clocks(): { readonly eventTime: number; readonly queryTime: number } {
    return { eventTime: this.#state.eventClock.time - 1, queryTime: this.#state.queryClock.time - 1 }
  }

  /** The status of the membership machine alone. */
  status(): SwimStatus {
    return this.#swim.status()
  }

  /** As `SwimMachine.slowdown`. */
  get slowdown(): number {
    return this.#swim.slowdown
  }

  /** The lengths of this layer's gossip queues. */
  get queues(): { readonly intents: number; readonly events: number; readonly queries: number } {
    const { intents, events, queries } = this.#state.queues
    return { intents: intents.length, events: events.length, queries: queries.length }
  }

  stats(): SerfStats {
    const { members, queues, memberClock, eventClock, queryClock, options, refusedMessages } = this.#state
    const statuses = [...members.values()].map(({ status }) => status)
    return {
      members: statuses.length,
      failed: statuses.filter((status) => status === 'failed').length,
      left: statuses.filter((status) => status === 'left').length,
      memberTime: memberClock.time,
      eventTime: eventClock.time,
      queryTime: queryClock.time,
      intentQueue: queues.intents.length,
      eventQueue: queues.events.length,
      queryQueue: queues.queries.length,
      droppedIntents: queues.intents.droppedCount,
      droppedEvents: queues.events.droppedCount,
      droppedQueries: queues.queries.droppedCount,
      refusedMessages,
      staleMessages: this.#events.ring.staleCount + this.#queries.ring.staleCount,
      strayResponses: this.#queries.strayResponses,
      droppedRequests: this.#queries.droppedRequests,
      healthScore: this.#swim.status().healthScore,
      isEncrypted: options.keyring !== undefined,
      coordinateResets: this.#vivaldi.resetCount,
      failedReconnects: this.#reconnects.failedCount,
    }
  }

  // ---- the machine ----

  /** Takes the pending outputs; the caller owns the list. */
  drain(): SerfOutput[] {
    return this.#state.drain()
  }

  /** When to call `handleTimeout`, ms; Infinity for never. */
  nextDeadline(): number {
    return Math.min(
      this.#swim.nextDeadline(),
      this.#rules.nextDeadline(),
      this.#remembered.nextDeadline(),
      this.#queries.nextDeadline(),
      this.#reconnects.nextDeadline(),
      this.#leaving.nextDeadline(),
      this.#vote.nextDeadline(),
      this.#noteAt,
    )
  }

  handle(input: SerfInput, now: number): void {
    this.#now = now
    this.#claimSource = input.type === 'stream-answered' ? 'answer' : input.type === 'stream-opened' ? 'request' : 'packet'
    const problem = this.#input(input, now)
    if (problem !== undefined) {
      this.#state.emit({ type: 'rejected', input: input.type, reason: problem, query: input.type === 'query' ? input.query : undefined })
    }
    this.#settle(now)
  }

  handleTimeout(now: number): void {
    this.#now = now
    this.#swim.handleTimeout(now)
    this.#settle(now)
    this.#rules.handleTimeout(now)
    this.#remembered.handleTimeout(now)
    this.#queries.handleTimeout(now)
    this.#reconnects.handleTimeout(this.slowdown, now)
    this.#leaving.handleTimeout(now)
    this.#vote.handleTimeout(now)
    if (now >= this.#noteAt) this.#noteTime()
    this.#settle(now)
  }

  /** @returns the reason why the input was not carried out, or undefined. */
  #input(input: SerfInput, now: number): string | undefined {
    switch (input.type) {
      case 'packet':
      case 'send-failed':
      case 'stream-opened':
      case 'stream-answered':
      case 'stream-failed':
        this.#swim.handle(input, now)
        return undefined
      case 'join':
        for (const endpoint of input.endpoints) this.#joins.set(endpointKey(endpoint), input.ignoreOldEvents)
        this.#swim.handle({ type: 'join', endpoints: input.endpoints, node: input.node }, now)
        return undefined
      case 'leave':
        this.#leaving.start(input.isStop === true, now)
        return undefined
      case 'tags':
        return this.#setTags(input.tags, now)
      case 'move':
        return this.#move(input.endpoint, now)
      case 'event':
        return this.#events.publish(input)
      case 'query':
        return this.#ask(input, now)
      case 'respond':
        return input.isOutcome === true
          ? this.#queries.explain(input.request, input.payload, now, input.proof)
          : this.#queries.respond(input.request, input.payload, now, input.proof)
      case 'acknowledge':
        this.#queries.acknowledge(input.request, input.proof)
        return undefined
      case 'force-leave':
        if (input.node === this.#state.self.name) return 'a member cannot force itself to leave: use leave'
        if (input.node === '' || utf8Encode(input.node).length > MAX_NAME_BYTES) return 'invalid member name'
        this.#rules.forceLeave(input.node, input.isPrune, now)
        return undefined
      case 'spread':
        return this.#spread(input.bytes, now)
      case 'pass-response':
        this.#queries.pass(input.to, input.response)
        return undefined
      case 'witness':
        this.#witness(input.eventTime, input.queryTime, input.ignoresOlder)
        return undefined
      case 'send-extension':
        return this.#sendExtension(input.to, input.bytes)
    }
  }

  #ask(input: Extract<SerfInput, { type: 'query' }>, now: number): string | undefined {
    const { query } = input
    const gatherer: Gatherer = {
      ack: (from, proof) => this.#state.emit({ type: 'query-ack', query, from, ...(proof && { proof }) }),
      response: (from, payload, proof) => this.#state.emit({ type: 'query-response', query, from, payload, ...(proof && { proof }) }),
      outcome: (from, payload, proof) => this.#state.emit({ type: 'query-outcome', query, from, payload, ...(proof && { proof }) }),
      done: (acks, responses) => this.#state.emit({ type: 'query-done', query, acks, responses }),
    }
    return this.#queries.ask(input, gatherer, now)
  }

  #setTags(tags: ReadonlyMap<string, string>, now: number): string | undefined {
    const problem = tagsProblem(tags)
    if (problem !== undefined) return problem
    const { self } = this.#state
    self.tags = new Map(tags)
    this.#announce(now)
    this.#state.changed('updated', self)
    return undefined
  }

  /** Announces the new endpoint, and does a push/pull with some members to catch up: others may have moved meanwhile too. */
  #move(endpoint: Endpoint, now: number): undefined {
    const { self, members, random } = this.#state
    self.address = endpoint.address
    self.port = endpoint.port
    this.#swim.handle({ type: 'move', endpoint }, now)
    self.incarnation = this.#swim.member(self.name)?.incarnation ?? self.incarnation
    this.#state.changed('updated', self)
    const others = random.shuffle([...members.values()].filter((entry) => entry !== self && entry.status !== 'left'))
    const endpoints = others.slice(0, MOVE_EXCHANGES).map(({ address, port }) => ({ address, port }))
    this.#swim.handle({ type: 'join', endpoints }, now)
  }

  /** Announces this member with a new incarnation. */
  #announce(now: number): void {
    const { self } = this.#state
    this.#swim.handle({ type: 'meta', meta: encodeTags(self.tags) }, now)
    self.incarnation = this.#swim.member(self.name)?.incarnation ?? self.incarnation
  }

  #sendExtension(to: string, bytes: Uint8Array): string | undefined {
    const entry = this.#state.members.get(to)
    if (entry === undefined) return `no member is known by the name ${to}`
    const name = utf8Encode(this.#state.self.name)
    if (name.length > 0xff) return 'the name of this member is longer than 255 bytes'
    const { address, port } = entry
    const message = concatBytes([Uint8Array.of(EXTENSION_TYPE, name.length), name, bytes])
    this.#state.sendUser({ address, port }, to, message)
    return undefined
  }

  // ---- outputs of membership ----

  #settle(now: number): void {
    for (let outputs = this.#swim.drain(); outputs.length > 0; outputs = this.#swim.drain()) {
      for (const output of outputs) this.#swimOutput(output, now)
    }
    // A vote on a name conflict starts only after all outputs are handled, because the rest of a push/pull brings the members to ask and
    // the Lamport time that the query needs.
    const claim = this.#claim
    this.#claim = undefined
    if (claim !== undefined) this.#vote.start(claim, this.#claimSource, now)
    if (this.#leaving.goOn(now)) return this.#settle(now)
    if (this.#noteAt === Infinity && this.#state.memberClock.time !== this.#notedTime) {
      this.#noteAt = now + this.#state.times.snapshotClockIntervalMs
    }
  }

  #swimOutput(output: SwimOutput, now: number): void {
    switch (output.type) {
      case 'send':
      case 'open-stream':
      case 'close-stream':
      case 'answer':
      case 'refuse':
      case 'packets-lost':
        return this.#state.emit(output)
      case 'held-up':
        // Membership may have raised the incarnation without any accusation.
        this.#state.self.incarnation = this.#swim.member(this.#state.self.name)?.incarnation ?? this.#state.self.incarnation
        return this.#state.emit(output)
      case 'refuted':
        this.#state.self.incarnation = output.incarnation
        return this.#state.emit(output)
      case 'joined':
        return this.#rules.joined(output.member, now)
      case 'updated':
        return this.#rules.updated(output.member)
      case 'suspected':
        return this.#rules.suspected(output.member, true, output.verdict)
      case 'cleared':
        return this.#rules.suspected(output.member, false, undefined)
      case 'failed':
      case 'left':
        return this.#rules.gone(output.member, output.type === 'left', output.verdict, now)
      case 'forgotten':
        // Membership has forgotten the member, but this layer remembers members for longer.
        return
      case 'conflict':
        this.#state.emit(output)
        if (output.member.node === this.#state.self.name) this.#claim = output.other
        return
      case 'claimants-checked':
        return this.#vote.checked(output.answering, now)
      case 'probed':
        return this.#probed(output.node, output.rttMs, output.payload)
      case 'exchanged':
        return this.#exchanged(output, now)
      case 'user':
        return this.#user(output.bytes, now)
      case 'user-state': {
        const ignoresOldEvents = output.isJoin && this.#joins.get(endpointKey(output.from)) === true
        return mergeUserState(this.#state, this.#rules, this.#events, this.#remembered, output.bytes, ignoresOldEvents, now)
      }
      case 'departed':
        return this.#leaving.departed(output.isTold, now)
    }
  }

  #exchanged(output: Extract<SwimOutput, { type: 'exchanged' }>, now: number): void {
    const key = endpointKey(output.to)
    if (output.isJoin && this.#joins.delete(key)) {
      if (output.error === undefined && !this.#state.isLeaving) this.#rules.announceJoin(now)
    } else if (output.isJoin && this.#reconnects.ended(output.to, output.error) && output.error !== undefined) return
    this.#state.emit(output)
  }

  #probed(node: string, rttMs: number | undefined, payload: Uint8Array | undefined): void {
    const entry = this.#state.members.get(node)
    if (entry === undefined) return
    entry.lastRttMs = rttMs ?? entry.lastRttMs
    if (payload === undefined || payload.length === 0 || rttMs === undefined) return
    const coordinate = decodeCoordinate(payload)
    if (isWireError(coordinate)) return void this.#state.refusedMessages++
    if (this.#vivaldi.update(node, coordinate, rttMs)) this.#coordinates.set(node, coordinate)
  }

  /**
   * Until this member's coordinate has settled, every probe asks for a coordinate in its ack. After that only some probes do, because
   * coordinates would otherwise be most of the idle traffic.
   */
  #wantsCoordinate(): boolean {
    this.#probes++
    return this.#vivaldi.own.error > SURE_ERROR || this.#probes % PROBES_PER_COORDINATE === 0
  }

  /** Handles a message of this layer that came by packet or stream. */
  #user(bytes: Uint8Array, now: number): void {
    if (bytes[0] === EXTENSION_TYPE) return this.#extension(bytes)
    const message = decodeSerfMessage(bytes)
    if (isWireError(message)) return void this.#state.refusedMessages++
    switch (message.type) {
      case 'join':
        if (this.#rules.join(message, now)) this.#state.spreadIntent(message.node, message)
        return
      case 'leave':
        if (this.#rules.gossipedLeave(message, now)) this.#state.spreadIntent(message.node, message)
        return
      case 'user-event':
        return this.#events.received(message, bytes, true)
      case 'query':
        return this.#queries.received(message, bytes, true, now)
      case 'query-response':
        return this.#queries.handleResponse(message)
      case 'relay':
        return this.#queries.handleRelay(message, message.message[0] === SERF_TYPES.queryResponse)
      case 'push-pull':
      case 'conflict-response':
      case 'key-request':
      case 'key-response':
        return void this.#state.refusedMessages++
    }
  }

  #extension(bytes: Uint8Array): void {
    const end = 2 + (bytes[1] ?? 0)
    const from = bytes.length >= Math.max(end, 2) ? utf8Decode(bytes.subarray(2, end)) : undefined
    if (from === undefined || from === '') return void this.#state.refusedMessages++
    this.#state.emit({ type: 'extension', from, bytes: copyBytes(bytes.subarray(end)) })
  }

  #spread(bytes: Uint8Array, now: number): string | undefined {
    const message = decodeSerfMessage(bytes)
    if (isWireError(message)) return message.message
    if (message.type === 'user-event') this.#events.received(message, bytes, false)
    else if (message.type === 'query') this.#queries.received(message, bytes, false, now)
    else return `a message of type ${message.type} is not spread`
    return undefined
  }

  // ---- keeping and forgetting ----

  #forget(member: Entry): void {
    const { name } = member
    this.#remembered.forgotten(member)
    this.#coordinates.delete(name)
    this.#vivaldi.forget(name)
  }

  #noteTime(): void {
    const { time } = this.#state.memberClock
    this.#noteAt = Infinity
    this.#notedTime = time
    this.#state.emit({ type: 'snapshot', line: `clock: ${time - 1}` })
  }

  #witness(eventTime: number, queryTime: number, ignoresOlder: boolean): void {
    this.#state.eventClock.witness(eventTime)
    this.#state.queryClock.witness(queryTime)
    if (ignoresOlder && eventTime > 0) this.#events.ring.raiseMinTime(eventTime + 1)
    if (ignoresOlder && queryTime > 0) this.#queries.ring.raiseMinTime(queryTime + 1)
  }

  /** Restores the clocks of an earlier run, so that this run's messages do not look old to others. Returns the endpoints for rejoining. */
  #restore({ alive, memberTime, eventTime, queryTime }: Snapshot): Endpoint[] {
    const { memberClock, random, self } = this.#state
    memberClock.witness(memberTime)
    this.#witness(eventTime, queryTime, true)
    return random.shuffle([...alive].flatMap(([name, endpoint]) => (name === self.name ? [] : [endpoint])))
  }
}

/** The reason why these tags do not fit into a member's meta, or undefined. */
function tagsProblem(tags: ReadonlyMap<string, string>): string | undefined {
  const tooLarge = `the tags of a member may have ${MAX_META_BYTES} bytes`
  if (tags.size > MAX_TAGS) return tooLarge
  let bytes = 0
  for (const [name, value] of tags) bytes += utf8Encode(name).length + utf8Encode(value).length
  return bytes > MAX_META_BYTES || encodeTags(tags).length > MAX_META_BYTES ? tooLarge : undefined
}
