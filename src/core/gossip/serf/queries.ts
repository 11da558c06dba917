/**
 * Queries: one member asks all members that match its filters. They acknowledge and answer directly to the endpoint that the query names.
 * docs/specs/04-gossip.md §7.4.
 *
 * This file has both sides. The asker gathers acks and responses, one of each per member, until the timeout. A receiver deduplicates the
 * query, passes it on, acknowledges it if that is wanted, and answers once. With a relay factor it also sends the answer through some other
 * members, in case the direct path loses packets.
 */
import { compileExpression } from './expression.ts'
import { copyBytes, toHex, utf8Encode } from '../../lib/bytes.ts'
import { remember } from '../../lib/remember.ts'
import { isEndpoint } from '../swim/endpoint.ts'
import { MAX_NAME_BYTES } from '../codec/memberlist-codec.ts'
import { encodeSerfMessage, MAX_FILTERS } from '../codec/serf-codec.ts'
import { QUERY_FLAGS, type Query, type QueryFilter, type QueryResponse, type Relay } from '../codec/serf-messages.ts'
import { SeenRing } from './event-buffer.ts'
import { isLamportTime } from './lamport.ts'
import { ReplyParts, withProof } from './reply-parts.ts'
import type { SerfState } from './serf-state.ts'
import type { ReplyProof, SerfInput } from './serf-types.ts'

/** Callbacks for the replies to one of this member's queries. */
export interface Gatherer {
  ack(from: string, proof?: ReplyProof): void
  response(from: string, payload: Uint8Array, proof?: ReplyProof): void
  outcome?(from: string, payload: Uint8Array, proof?: ReplyProof): void
  done(acks: number, responses: number, now: number): void
}

interface Gathering {
  readonly id: number
  readonly endsAt: number
  readonly gatherer: Gatherer
  readonly acks: Set<string>
  readonly responses: Set<string>
  readonly outcomes: Set<string>
  readonly wantsOutcome: boolean
  readonly parts: ReplyParts
}

interface Request {
  readonly query: Query
  readonly deadlineAt: number
  /** An answered request is kept if the asker wants outcomes: one handler may fail after another has answered. */
  isAnswered: boolean
}

/** A response that is to be sent again. */
interface Repeat {
  readonly at: number
  readonly query: Query
  readonly flags: number
  readonly payload: Uint8Array
  readonly proof: Uint8Array | undefined
}

type QueryInput = Omit<Extract<SerfInput, { type: 'query' }>, 'type' | 'query'>

/** The lowest version of Serf's protocol in which a member can relay. */
const RELAY_DELEGATE = 5
/** The delays after which a response is repeated. Each is jittered by half, so that the repeats of many members do not arrive together. */
const REPEATS_MS = [200, 600, 1200]
/** The upper limit for the timeout of this member's queries. */
const MAX_TIMEOUT_MS = 24 * 3600 * 1000
/** Two proofs differ within this many bytes. */
const PROOF_HEAD_BYTES = 32

/** Tells a query from earlier ones with the same content. */
export function serialOf({ time, id }: Pick<Query, 'time' | 'id'>): string {
  return `${time} ${id}`
}

export class Queries {
  readonly #state: SerfState
  /** The ids of the queries that were seen. */
  readonly ring: SeenRing<number>
  readonly #deliver: (request: number, query: Query, deadlineAt: number) => void
  /** This member's open queries by their Lamport time, which is unique among them. */
  readonly #gatherings: Map<number, Gathering> = new Map()
  /** The incoming queries that are still open, oldest first. */
  readonly #requests: Map<number, Request> = new Map()
  readonly #repeats: Set<Repeat> = new Set()
  #nextRequest = 1
  strayResponses = 0
  droppedRequests = 0

  /** `deliver` is called with each query that is meant for this member. */
  constructor(state: SerfState, deliver: (request: number, query: Query, deadlineAt: number) => void) {
    this.#state = state
    this.#deliver = deliver
    this.ring = new SeenRing<number>(state.queryClock, {
      length: state.limits.eventBuffer,
      maxAtOnce: state.limits.maxEventsAtOnce,
      maxBytes: Infinity,
      bytesOf: () => 0,
      isSame: (a, b) => a === b,
    })
  }

  nextDeadline(): number {
    let earliest = Infinity
    for (const { endsAt } of this.#gatherings.values()) earliest = Math.min(earliest, endsAt)
    for (const { at } of this.#repeats) earliest = Math.min(earliest, at)
    return earliest
  }

  handleTimeout(now: number): void {
    for (const repeat of this.#repeats) {
      if (repeat.at > now) continue
      this.#repeats.delete(repeat)
      this.#send({ ...repeat.query, relayFactor: 0 }, repeat.flags, repeat.payload, repeat.proof)
    }
    for (const [time, { endsAt, gatherer, acks, responses }] of this.#gatherings) {
      if (endsAt > now) continue
      this.#gatherings.delete(time)
      gatherer.done(acks.size, responses.size, now)
    }
  }

  /** The default timeout of a query. It grows with the number of members that must hear it. */
  #defaultTimeoutMs(): number {
    const { times, options, members } = this.#state
    let count = 0
    for (const { status } of members.values()) if (status === 'alive' || status === 'leaving') count++
    return options.profile.gossipIntervalMs * times.queryTimeoutMult * Math.max(1, Math.ceil(Math.log10(count + 1)))
  }

  // ---- asking ----

  /** Sends a query. Returns the reason why it was not sent, or undefined. */
  ask(
    { name, payload, filters, wantsAck, wantsOutcome, relayFactor, timeoutMs, proof, wantsProofs }: QueryInput,
    gatherer: Gatherer,
    now: number,
  ): string | undefined {
    const { limits, self, queryClock, random } = this.#state
    const { address, port } = self
    const lastsMs = Math.min(timeoutMs !== undefined && timeoutMs > 0 ? timeoutMs : this.#defaultTimeoutMs(), MAX_TIMEOUT_MS)
    const size = utf8Encode(name).length + payload.length + filters.reduce((sum, filter) => sum + filterBytes(filter), 0)
    const tooLarge = `a query may have ${limits.maxQueryBytes} bytes with all its fields`
    if (size > limits.maxQueryBytes || filters.length > MAX_FILTERS) return tooLarge
    const isName = (node: string): boolean => utf8Encode(node).length <= MAX_NAME_BYTES
    if (filters.some((filter) => filter.type === 'nodes' && !filter.nodes.every(isName))) return 'a filter has an invalid member name'
    if (this.#gatherings.size >= limits.maxOpenQueries) return `${limits.maxOpenQueries} queries are open already`
    const bare: Query = {
      type: 'query',
      time: queryClock.time,
      id: random.below(0x80000000),
      address,
      port,
      sourceNode: self.name,
      filters,
      flags:
        (wantsAck ? QUERY_FLAGS.ack : 0) |
        (wantsOutcome === true ? QUERY_FLAGS.outcome : 0) |
        (wantsProofs === true ? QUERY_FLAGS.proof : 0),
      relayFactor: Math.max(0, Math.min(Math.trunc(relayFactor) || 0, 255)),
      timeoutNs: Math.round(lastsMs * 1e6),
      name,
      payload: copyBytes(payload),
    }
    const bareBytes = encodeSerfMessage(bare)
    if (bareBytes.length > limits.maxQueryBytes) return tooLarge
    const query = proof === undefined ? bare : { ...bare, proof }
    const bytes = proof === undefined ? bareBytes : encodeSerfMessage(query)
    const replies = { acks: new Set<string>(), responses: new Set<string>(), outcomes: new Set<string>(), parts: new ReplyParts() }
    this.#gatherings.set(query.time, { id: query.id, endsAt: now + lastsMs, gatherer, wantsOutcome: wantsOutcome === true, ...replies })
    this.#state.emit({ type: 'spread', bytes })
    this.received(query, bytes, false, now)
    return undefined
  }

  /** Handles a reply if `to` is this member, and otherwise sends it to `to`. */
  pass(to: string, response: QueryResponse): void {
    const asker = this.#state.members.get(to)
    if (asker === this.#state.self) this.handleResponse(response)
    else if (asker !== undefined) this.#state.sendUser({ address: asker.address, port: asker.port }, to, encodeSerfMessage(response))
  }

  handleResponse(response: QueryResponse): void {
    const { time, id, from, flags } = response
    const { outboundHooks } = this.#state.options
    const gathering = this.#gatherings.get(time)
    if (gathering?.id !== id && outboundHooks?.responded(response) === true) return
    const isAck = (flags & QUERY_FLAGS.ack) !== 0
    const isOutcome = (flags & QUERY_FLAGS.outcome) !== 0
    const known = isAck ? gathering?.acks : isOutcome ? gathering?.outcomes : gathering?.responses
    // If outcomes are wanted, members repeat their outcomes and answers, so those duplicates are expected.
    const stray = (): void => void (this.strayResponses += !isOutcome && gathering?.wantsOutcome !== true ? 1 : 0)
    if (gathering === undefined || known === undefined || gathering.id !== id) return stray()
    // Honest replies cannot outnumber the members. The margin is for members that have just joined.
    const maxReplies = 2 * (this.#state.members.size + (outboundHooks?.count() ?? 0)) + 64
    const whole = gathering.parts.take(response, maxReplies)
    if (whole === undefined) return
    const { payload, proof: signed } = whole
    // The caller checks proofs. A forged reply that comes first must not make the true one look like a duplicate.
    const key = signed === undefined ? from : `${from}\n${toHex(signed.subarray(0, PROOF_HEAD_BYTES))}`
    if (known.has(key)) return stray()
    if (known.size >= maxReplies) return void this.strayResponses++
    known.add(key)
    const proof = signed && { serial: serialOf(response), bytes: copyBytes(signed) }
    if (isAck) gathering.gatherer.ack(from, proof)
    else if (isOutcome) gathering.gatherer.outcome?.(from, copyBytes(payload), proof)
    else gathering.gatherer.response(from, copyBytes(payload), proof)
  }

  // ---- being asked ----

  /** Handles a query that came by gossip, by the trees, or from this member itself. */
  received(query: Query, bytes: Uint8Array, isGossip: boolean, now: number): void {
    const { self, queues, limits } = this.#state
    if (!isLamportTime(query.time)) this.#state.refusedMessages++
    if (this.ring.admit(query.time, query.id) !== 'new') return
    this.#state.emit({ type: 'snapshot', line: `query-clock: ${query.time}` })
    this.#state.options.outboundHooks?.queried(query, now)
    // Internal queries are always gossiped. A member in a name conflict may be in no tree, since trees are made of names. And a change of
    // keys must not wait for a tree's repair, which would be encrypted with the next key.
    const isToSpread =
      (query.flags & QUERY_FLAGS.noBroadcast) === 0 && (isGossip || query.name.startsWith(INTERNAL_PREFIX) || this.#state.hasForeigners())
    const gossiped = isToSpread ? this.#state.gossipedForm(query, bytes) : undefined
    if (gossiped !== undefined) queues.queries.add(undefined, { type: 'user', bytes: gossiped })
    if (!query.filters.every((filter) => matches(filter, self.name, self.tags))) return
    if (!this.needsProofs(query)) this.#acknowledge(query)
    const deadlineAt = now + Math.max(query.timeoutNs, 0) / 1e6
    const request = this.#nextRequest++
    const kept: Query = { ...query, payload: copyBytes(query.payload) }
    remember(this.#requests, request, { query: kept, deadlineAt, isAnswered: false }, limits.maxOpenRequests, ({ isAnswered }) => {
      if (!isAnswered) this.droppedRequests++
    })
    this.#deliver(request, kept, deadlineAt)
  }

  /** Whether the replies to a query are to be signed. The caller then sends them all. */
  needsProofs({ flags }: Query): boolean {
    return this.#state.options.provesReplies === true && (flags & QUERY_FLAGS.proof) !== 0
  }

  /** Sends the signed acknowledgement of a query, if the asker wants one. */
  acknowledge(request: number, proof: Uint8Array): void {
    const known = this.#requests.get(request)
    if (known !== undefined) this.#acknowledge(known.query, proof)
  }

  #acknowledge(query: Query, proof?: Uint8Array): void {
    if ((query.flags & QUERY_FLAGS.ack) !== 0) this.#send(query, QUERY_FLAGS.ack, new Uint8Array(0), proof)
  }

  /** Answers a query. Returns the reason why it was not answered, or undefined. */
  respond(request: number, payload: Uint8Array, now: number, proof?: Uint8Array): string | undefined {
    const known = this.#requests.get(request)
    if (known === undefined || known.isAnswered) return 'it was answered before, or there was no such query'
    if (now > known.deadlineAt) {
      this.#requests.delete(request)
      return 'its time is over'
    }
    const problem = this.#send(known.query, 0, payload, proof)
    if (problem !== undefined) return problem
    known.isAnswered = true
    if ((known.query.flags & QUERY_FLAGS.outcome) === 0) this.#requests.delete(request)
    else this.#repeat(known.query, 0, payload, now, proof)
    return undefined
  }

  /**
   * Sends the outcome of a query, if the asker wants outcomes. The query can still be answered afterwards. An outcome is never relayed,
   * since a command's error output is meant only for the asker.
   *
   * @returns the reason why it was not sent, or undefined.
   */
  explain(request: number, payload: Uint8Array, now: number, proof?: Uint8Array): string | undefined {
    const known = this.#requests.get(request)
    if (known === undefined || now > known.deadlineAt || (known.query.flags & QUERY_FLAGS.outcome) === 0) return undefined
    const { query } = known
    const problem = this.#send({ ...query, relayFactor: 0 }, QUERY_FLAGS.outcome, payload, proof)
    if (problem === undefined) this.#repeat(query, QUERY_FLAGS.outcome, payload, now, proof)
    return problem
  }

  /**
   * Schedules repeats of a response, because an asker that wants outcomes would take a lost response for silence. The asker counts it once.
   */
  #repeat(query: Query, flags: number, payload: Uint8Array, now: number, proof: Uint8Array | undefined): void {
    const { random, limits } = this.#state
    if (this.#state.isOwnEndpoint({ address: query.address, port: query.port })) return
    for (const ms of REPEATS_MS) {
      if (this.#repeats.size >= REPEATS_MS.length * limits.maxOpenRequests) return
      this.#repeats.add({ at: now + ms * (0.5 + random.below(1000) / 1000), query, flags, payload: copyBytes(payload), proof })
    }
  }

  /** Drops a request that will not be answered. */
  ignore(request: number): void {
    this.#requests.delete(request)
  }

  /** The largest payload of a response to this query. */
  payloadRoom({ time, id }: Query): number {
    const empty = encodeSerfMessage({ type: 'query-response', time, id, from: this.#state.self.name, flags: 0, payload: new Uint8Array(0) })
    // A payload of this size has a header of three bytes, where the empty one has one.
    return this.#state.limits.maxQueryBytes - empty.length - 2
  }

  #send(
    { time, id, address, port, sourceNode, relayFactor }: Query,
    flags: number,
    payload: Uint8Array,
    proof?: Uint8Array,
  ): string | undefined {
    const { self, limits } = this.#state
    const to = { address, port }
    if (!isEndpoint(to)) return 'the query does not say where answers go'
    if (payload.length > limits.maxQueryBytes) return `a response may have ${limits.maxQueryBytes} bytes with all its fields`
    const bare: QueryResponse = { type: 'query-response', time, id, from: self.name, flags, payload }
    const bareBytes = encodeSerfMessage(bare)
    if (bareBytes.length > limits.maxQueryBytes)
      return `a response may have ${limits.maxQueryBytes} bytes with all its fields, it has ${bareBytes.length}`
    const relayOf = (message: Uint8Array): Relay => ({ type: 'relay', address, port, zone: '', node: sourceNode, message })
    const fits = (whole: QueryResponse): boolean => {
      const bytes = encodeSerfMessage(whole)
      return this.#state.fitsPacket(bytes) && (relayFactor === 0 || encodeSerfMessage(relayOf(bytes)).length <= limits.maxQueryBytes)
    }
    // The endpoint alone does not show that this member is the asker: an outbound member may have the same private address as the asker.
    const isAsker = this.#state.isOwnEndpoint(to) && (sourceNode === '' || sourceNode === self.name)
    for (const response of proof === undefined ? [bare] : withProof(bare, proof, fits)) {
      if (isAsker) this.handleResponse(response)
      else {
        const bytes = response === bare ? bareBytes : encodeSerfMessage(response)
        this.#state.sendUser(to, sourceNode === '' ? undefined : sourceNode, bytes)
        if (relayFactor > 0) this.#relay(relayFactor, relayOf(bytes))
      }
    }
    return undefined
  }

  /** Sends a response through `relayFactor` other members, if the cluster has more than that many. */
  #relay(relayFactor: number, relay: Relay): void {
    const { members, self, random, limits } = this.#state
    if (members.size < relayFactor + 1) return
    const bytes = encodeSerfMessage(relay)
    if (bytes.length > limits.maxQueryBytes) return
    const able = [...members.values()].filter(
      (entry) => entry !== self && entry.status === 'alive' && entry.name !== relay.node && (entry.versions?.[4] ?? 0) >= RELAY_DELEGATE,
    )
    for (const { address, port, name } of random.shuffle(able).slice(0, relayFactor)) this.#state.sendUser({ address, port }, name, bytes)
  }

  /** Passes on a relayed response. Other messages are refused, since a relay hides the sender. */
  handleRelay({ address, port, node, message }: Relay, isResponse: boolean): void {
    const to = { address, port }
    if (!isResponse || !isEndpoint(to) || message.length > this.#state.limits.maxQueryBytes) return void this.#state.refusedMessages++
    this.#state.sendUser(to, node === '' ? undefined : node, copyBytes(message))
  }
}

/** The approximate size of a filter; never less than its text. */
function filterBytes(filter: QueryFilter): number {
  switch (filter.type) {
    case 'nodes':
      return filter.nodes.reduce((sum, node) => sum + 1 + node.length, 2)
    case 'tag':
      return 12 + filter.tag.length + filter.expression.length
    case 'unknown':
      return filter.bytes.length
  }
}

/** Whether a filter accepts a member; an expression that does not compile accepts nobody. */
export function matches(filter: QueryFilter, name: string, tags: ReadonlyMap<string, string>): boolean {
  switch (filter.type) {
    case 'nodes':
      return filter.nodes.includes(name)
    case 'tag': {
      const expression = compileExpression(filter.expression)
      return typeof expression !== 'string' && expression.matches(tags.get(filter.tag) ?? '')
    }
    case 'unknown':
      return false
  }
}

export const INTERNAL_PREFIX = '_serf_'
