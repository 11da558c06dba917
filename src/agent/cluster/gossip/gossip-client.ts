/**
 * The main thread's end of gossip. It starts the worker and implements the `Gossip` interface with its messages. It keeps a copy of the
 * members, so that they can be read synchronously.
 */
import type { Worker } from 'node:worker_threads'
import type { LogFunction } from '../../monitoring/coded-log.ts'
import { systemClock } from '../../../system/time/clock.ts'
import { asPolycastError, fail, type PolycastError } from '../../../system/errors.ts'
import { Listeners } from '../../../system/listeners.ts'
import type { Member, TagsChange } from '../membership/member.ts'
import { changedTags, tagsProblem } from '../membership/member.ts'
import type { ArgumentsOf, MethodName, ResultOf } from '../../../system/threads/thread-port.ts'
import { POLYCAST_TAG } from '../../../core/gossip/polycast-tag.ts'
import { matches, parseSelector } from '../membership/selector.ts'
import { pause } from '../../../system/waiting.ts'
import { hasFeature, PROTOCOL } from '../membership/protocol.ts'
import { isKey } from '../../../core/gossip/codec/keyring.ts'
import { DEFAULT_BROADCAST_SETTINGS } from '../../../core/gossip/broadcast/broadcast-types.ts'
import { OWN_PREFIX, type KeyOperation } from '../../../core/gossip/serf/internal-queries.ts'
import { INTERNAL_PREFIX } from '../../../core/gossip/serf/queries.ts'
import { DEFAULT_SERF_LIMITS } from '../../../core/gossip/serf/serf-types.ts'
import type { ReachEntry } from '../../../core/multicast/reach/reach-types.ts'
import { WorkerThread } from '../../../system/threads/worker-thread.ts'
import type { QueryReply } from './events/roll-call.ts'
import type { GossipNode } from './gossip-node.ts'
import type {
  EventOptions,
  EventReport,
  Gossip,
  IncomingQuery,
  LostEvent,
  MemberEvent,
  QueryOptions,
  StateChange,
  UserEventRecord,
} from './gossip.ts'
import { CERTIFICATE_KEY, ofUsers, PublishedValues, requireUsers, VERSION_KEY } from './published-values.ts'
import { ChainGossip } from './chain-gossip.ts'
import { DOCTOR_QUERY } from './examination/doctor-query.ts'
import { asMember, MemberCopies } from './gossip-member.ts'
import { decodeOutcome, encodeOutcome, type HandlerOutcome } from './events/handler-outcome.ts'
import { Joiner } from './joining/joiner.ts'
import { changeKeys } from './key-changes.ts'
import { EventGate, type Admission, type EventSignatures } from './events/event-gate.ts'
import { queryFilters } from './events/query-filter.ts'
import type { EventKey } from './handlers/event-filter.ts'
import { LargeEvents, PAYLOAD_EVENT, RESERVED_PREFIX, type PayloadCarrier } from './events/large-events.ts'
import { ReplyProofs } from './events/reply-proofs.ts'
import { signedAgain, type OpenQuery } from './events/resent-queries.ts'
import { ReportedEvents } from './events/reported-events.ts'
import type {
  ArrivedEvent,
  ArrivedQuery,
  ArrivedReply,
  FormerMember,
  GossipOwner,
  GossipWorkerEvent,
  GossipWorkerOptions,
  JoinOutcome,
} from './gossip-protocol.ts'
import { Queues } from '../../../system/queues.ts'
import { Forwarder } from '../../../system/threads/forwarder.ts'
import type { GossipMember, KeyReport } from './gossip-schemas.ts'
import { beyondLimits, type StandingEvent } from '../../credentials/rights/member-limits.ts'
import type { StandingOutput } from '../../../core/gossip/outbound/outbound-types.ts'

const DECIDED_POLL_MS = 100

export interface StartGossipOptions {
  /** The thread from `startGossipThread`. */
  readonly thread: Worker
  readonly worker: GossipWorkerOptions
  /** The version of Polycast, which is published to the other members. */
  readonly version: string
  /** Stores all tags for the next start. It is called before a change takes effect, and returns the tags to announce. */
  readonly keepTags: (tags: Readonly<Record<string, string>>) => Promise<Readonly<Record<string, string>>>
  readonly retryMinMs: number
  readonly retryMaxMs: number
  readonly log: LogFunction
  /** Called if the worker ends by itself. Gossip no longer works after that. */
  readonly onCrash: (error: PolycastError) => void
  /** Called when a retired node becomes a member again. */
  readonly onReturn: () => unknown
  /** Whether a name has ever been revoked, in a secured cluster. */
  readonly wasRevoked?: (name: string) => boolean
  /** Set in a secured cluster. */
  readonly signatures?: EventSignatures
}

/** The most bytes of an encoded event beside its name, payload, sender and proof. */
const EVENT_FRAME_BYTES = 80
const RECHECK_MS = 30_000
/** The most former members that are tried in one retry. */
const MAX_REJOINS = 16

/** The methods of the worker that other code may call as they are. */
type Direct = Pick<
  GossipNode,
  'explain' | 'coordinate' | 'doctor' | 'gossipStats' | 'tryPorts' | 'reachWanted' | 'ringKeys' | 'replaceKeys' | 'retag'
>

/** One node's gossip, as its main thread sees it. */
export class GossipClient extends Forwarder<Direct> implements Gossip {
  readonly chains: ChainGossip = new ChainGossip({
    set: (key, value) => (value === undefined ? this.#call('removeState', key) : this.#call('setState', key, value)),
    notify: (bytes) => this.#call('notice', bytes),
  })
  /** Emits gossip's requests about standing links. On an outbound member, it also emits the state of the member's own link. */
  readonly standing: Listeners<StandingOutput> = new Listeners()
  /** Whether one of this node's handlers matches. The agent sets this when it starts them. */
  hasHandler: (key: EventKey) => boolean = () => false
  /** The seeds' records of the machines, which gossip cannot forge. The agent sets this before the start. */
  inventory:
    | { retire(name: string): Promise<void>; retireSelf(): Promise<boolean>; isSerfAgent(name: string): Promise<boolean> }
    | undefined
  readonly #options: StartGossipOptions
  readonly #gate: EventGate | undefined
  readonly #replyProofs: ReplyProofs | undefined
  /** On an outbound member: its signed queries that are open, and the seed of its latest standing link. */
  readonly #openQueries: Set<OpenQuery> = new Set()
  #seed = ''
  readonly #members: Map<string, GossipMember> = new Map()
  readonly #copies: MemberCopies = new MemberCopies()
  readonly #memberEvents: Listeners<MemberEvent> = new Listeners()
  readonly #changes: Listeners<Member> = new Listeners()
  readonly #conflicts: Listeners<PolycastError> = new Listeners()
  readonly #userEvents: Listeners<UserEventRecord> = new Listeners()
  readonly #lostEvents: Listeners<LostEvent> = new Listeners()
  readonly #queries: Listeners<IncomingQuery> = new Listeners()
  readonly #consultations: Listeners<IncomingQuery> = new Listeners()
  readonly #states: Listeners<StateChange> = new Listeners()
  readonly #prunes: Listeners<string> = new Listeners()
  readonly #moves: Listeners<string> = new Listeners()
  readonly #reachChanges: Listeners<ReadonlyMap<string, readonly ReachEntry[]>> = new Listeners()
  #reach: ReadonlyMap<string, readonly ReachEntry[]> = new Map()
  readonly #versions: PublishedValues = new PublishedValues(VERSION_KEY)
  readonly #certificates: PublishedValues = new PublishedValues(CERTIFICATE_KEY)
  readonly #joiner: Joiner
  /** Undefined before the start. */
  #thread: WorkerThread<GossipNode> | undefined
  #largeEvents: LargeEvents | undefined
  #carrier: { readonly carrier: PayloadCarrier; readonly maxBytes: number } | undefined
  readonly #reported: ReportedEvents
  #manageKeys: Parameters<GossipClient['manageKeys']>[0] | undefined
  #cancelRejoin: () => void = () => undefined
  /** The members of the previous run, with their addresses. */
  #before: readonly FormerMember[] = []
  #areAllDecided = false
  #hasLeft = false
  #hasReturned = false
  #isStopping = false
  #linkProblem: string | undefined = 'it has not reached a seed yet'
  /** Changes of tags run one at a time. */
  readonly #queues = new Queues()

  constructor(options: StartGossipOptions) {
    super((method, ...args) => this.#call(method, ...args))
    this.#options = options
    const { name, bind, advertise, port, tags } = options.worker
    this.#members.set(name, {
      name,
      address: advertise ?? bind,
      port,
      tags: { ...tags, [POLYCAST_TAG]: String(options.worker.swarmPort) },
      status: 'alive',
      isSuspect: false,
      incarnation: 1,
      versions: [],
      isPolycast: true,
      protocol: PROTOCOL,
      changedAt: Date.now(),
      lastRttMs: undefined,
      outbound:
        options.worker.isOutbound === true
          ? { seed: '', site: '', seenAddress: '', isLimited: options.worker.isLimited || undefined }
          : undefined,
    })
    this.#gate = options.signatures && new EventGate(options.signatures, name, options.log)
    this.#replyProofs = options.signatures && new ReplyProofs(options.signatures, (member) => this.#isUnableToSign(member))
    this.#reported = new ReportedEvents({
      hasHandler: (event) => this.hasHandler({ type: 'user', name: event }),
      isWanted: (event) => this.#isWanted(event),
      clock: systemClock,
      gossip: this,
      deliver: (event) => this.#userEvents.call(event),
      carrier: () => this.#carrier,
      log: options.log,
    })
    this.#joiner = new Joiner({
      clock: systemClock,
      random: Math.random,
      retryMinMs: options.retryMinMs,
      retryMaxMs: options.retryMaxMs,
      recheckMs: RECHECK_MS,
      countMembers: () => [...this.#members.values()].filter(({ status }) => status === 'alive').length,
      attempt: (address, onlyMissing) => this.#attempt(address, onlyMissing),
      onFailure: ({ address, error }) => this.#options.log('debug', 'an address to join does not answer', { address, reason: error }),
    })
  }

  // ---- membership ----

  get self(): Member {
    return asMember(this.#members.get(this.#options.worker.name)!)
  }

  /** Whether this node was retired in an earlier run, and still stays away. */
  get isRetired(): boolean {
    return this.#options.worker.retirement !== undefined && !this.#hasReturned
  }

  /** On an outbound member: the reason why it has no standing link; undefined while it has one. */
  get linkProblem(): string | undefined {
    return this.#options.worker.isOutbound === true ? this.#linkProblem : undefined
  }

  /** Passes an event of a standing link to the worker. A link that opens before gossip has started is closed. */
  tellStanding(input: StandingEvent): void {
    if (input.type === 'standing-opened' && this.#options.worker.isOutbound === true) this.#seed = input.name
    if (this.#thread !== undefined) this.#thread.remote.tell('standing', input)
    else if (input.type === 'standing-opened') this.standing.call({ type: 'standing-close', link: input.link, reason: 'it is starting' })
  }

  members(): Member[] {
    return this.gossipMembers().map((member) => this.#asMember(member))
  }

  gossipMembers(): GossipMember[] {
    return [...this.#members.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  isListed(name: string): boolean {
    return this.#members.has(name)
  }

  goneForMs(name: string): number {
    return Math.max(0, Date.now() - (this.#members.get(name)?.changedAt ?? Date.now()))
  }

  onChange(listener: (member: Member) => void): () => void {
    return this.#changes.add(listener)
  }

  onConflict(listener: (error: PolycastError) => void): () => void {
    return this.#conflicts.add(listener)
  }

  onMemberEvent(listener: (event: MemberEvent) => void): () => void {
    return this.#memberEvents.add(listener)
  }

  /** Calls back when a command at this node prunes a name. Unlike a member event, that cannot be forged. */
  onPrune(listener: (name: string) => void): () => void {
    return this.#prunes.add(listener)
  }

  /** Calls back with this node's advertised address when it changes, or when it is first known. */
  onMoved(listener: (address: string) => void): () => void {
    return this.#moves.add(listener)
  }

  /**
   * Starts the worker. `hasBefore` says that members of a previous run are known; the node rejoins them by itself. The caller joins the
   * addresses in `given`, which earlier runs have kept.
   */
  async start(): Promise<{ gossipPort: number; hasBefore: boolean; given: readonly string[] }> {
    this.#thread = new WorkerThread<GossipNode>(this.#options.thread, {
      name: 'gossip',
      settings: this.#options.worker,
      owner: { receive: (events) => events.forEach((event) => this.#receive(event)) } satisfies GossipOwner,
      onCrash: (error) => this.#crashed(error),
    })
    const { port, self, rejoin, given } = await this.#thread.ready
    this.#members.set(self.name, self)
    await this.#call('setState', VERSION_KEY, Buffer.from(this.#options.version))
    this.#before = rejoin
    if (rejoin.length > 0) void this.#rejoin()
    return { gossipPort: port, hasBefore: rejoin.length > 0, given }
  }

  /**
   * Resolves once another member is present, along with all members that it knows, or when `isOver` resolves. Members remembered as dead do
   * not count.
   */
  async met(isOver: Promise<unknown>): Promise<void> {
    let unwatch = (): void => undefined
    const first = new Promise<void>((resolve) => {
      const look = (): void => {
        if (this.#others().length > 0) resolve()
      }
      unwatch = this.#changes.add(look)
      look()
    })
    await Promise.race([first, isOver])
    unwatch()
    // The answer to this call comes after all member events that the worker has sent so far.
    await this.gossipStats().catch(() => undefined)
  }

  /**
   * Resolves when each member of an earlier run that a selector matches is listed or dropped, which takes up to 10 s after a start.
   * Errors: selector-invalid, shutting-down.
   */
  async decided(selector: string): Promise<void> {
    while (!this.#areAllDecided) {
      const undecided = await this.#call('undecided')
      this.#areAllDecided = undecided.length === 0
      const meant = parseSelector(selector)
      if (!undecided.some((member) => matches(meant, member))) return
      await pause(systemClock, DECIDED_POLL_MS)
    }
  }

  async join(addresses: readonly string[], { isKept = false }: { readonly isKept?: boolean } = {}): Promise<number> {
    if (this.isRetired) await this.#call('endRetirement')
    if (isKept) await this.#call('keepAddresses', addresses)
    const outcomes = await this.#joiner.join(addresses)
    const joined = outcomes.filter(({ error, isSelf }) => error === undefined && !isSelf).length
    const failures = outcomes.filter(({ error }) => error !== undefined)
    if (joined === 0 && failures.length > 0) {
      throw fail('join-failed', { reason: failures.map(({ address, error }) => `${address}: ${error ?? ''}`).join('; ') })
    }
    return joined
  }

  /** Stops joining these addresses. Members that were found through them stay. */
  forgetAddresses(addresses: readonly string[]): void {
    this.#joiner.forget(addresses)
  }

  /**
   * Notes that the agent is stopping. Its handlers end some seconds before it leaves the cluster, so from now on senders are told that
   * their event or query was not handled.
   */
  noteStopping(): void {
    this.#isStopping = true
  }

  /** Leaves the cluster. Unless it is for good, the next start finds the members again without any address. */
  async leave({ isForGood = true }: { readonly isForGood?: boolean } = {}): Promise<void> {
    this.#joiner.stop()
    if (this.#thread?.isRunning === true && !this.#hasLeft) {
      this.#hasLeft = true
      if (isForGood && (await this.inventory?.retireSelf()) === false)
        this.#options.log('warn', 'no seed has recorded that this machine leaves', { logCode: 'retirement-not-recorded' })
      await this.#call('leave', isForGood)
    }
    await this.close()
  }

  async close(): Promise<void> {
    this.#joiner.stop()
    this.#cancelRejoin()
    this.#largeEvents?.close()
    this.#reported.close()
    await this.#thread?.close()
  }

  /** Changes run one at a time, each on the result of the previous one. */
  changeTags(change: TagsChange): Promise<Readonly<Record<string, string>>> {
    return this.replaceTags(async () => {
      const tags = changedTags(this.self.tags, change)
      const problem = tagsProblem(tags)
      if (problem !== undefined) throw fail('bad-request', { reason: problem })
      return this.#options.keepTags(tags)
    })
  }

  /** Replaces all tags of this node. `make` is called once all earlier changes are done. */
  replaceTags(make: () => Promise<Readonly<Record<string, string>>>): Promise<Readonly<Record<string, string>>> {
    return this.#queues.run('tags', async () => {
      const tags = await make()
      await this.#call('setTags', tags)
      return tags
    })
  }

  async forget(name: string, { isPrune }: { isPrune: boolean }): Promise<void> {
    const isOther = name !== this.self.name
    if (isOther) this.#requireSeed(isPrune ? 'prune members' : 'retire members')
    // A prune is sent even for a member that is already forgotten here, since others may have missed it.
    if (!isPrune && !this.#members.has(name)) throw fail('member-not-found', { name })
    if (isOther) await this.inventory?.retire(name)
    if (isPrune) this.#prunes.call(name)
    await this.#call('forget', name, isPrune)
  }

  // ---- events and queries ----

  /** Sets the carrier for payloads of up to `maxBytes` that are too large for an event. It is used only if all members understand it. */
  carryPayloads(carrier: PayloadCarrier, maxBytes: number): void {
    this.#carrier = { carrier, maxBytes }
    this.#largeEvents = new LargeEvents({
      carrier,
      clock: systemClock,
      maxBytes,
      self: this.#options.worker.name,
      receivers: () => this.#others().flatMap(({ name, isPolycast }) => (isPolycast ? [name] : [])),
      send: (name, payload, options) => this.#sendEvent(name, payload, options, this.#gate?.sign({ name, payload }, options.signer)),
      deliver: (event) => this.#userEvents.call(event),
      lose: (event) => this.#lostEvents.call(event),
      log: this.#options.log,
    })
  }

  async event(name: string, payload: Uint8Array, options: EventOptions = {}): Promise<EventReport | undefined> {
    if (name.startsWith(RESERVED_PREFIX))
      throw fail('bad-request', { reason: `names that begin with ${RESERVED_PREFIX} are Polycast's own` })
    this.#checkSender(options.signer, options.to === undefined ? [] : queryFilters(options.to))
    if (options.to !== undefined) return this.#reported.send(name, payload, options.to, options)
    const report = await this.#sendToAll(name, payload, options)
    if (report !== undefined) return this.#reported.complete(name, report, options)
    return this.#gate?.mayBeRefused(options.signer) === true ? this.#reported.refusals(name, options) : undefined
  }

  async #sendToAll(name: string, payload: Uint8Array, options: EventOptions): Promise<EventReport | undefined> {
    const bytes = Buffer.byteLength(name) + payload.length
    const proof = bytes > DEFAULT_SERF_LIMITS.maxSpreadEventBytes ? undefined : this.#gate?.sign({ name, payload }, options.signer)
    const signedBytes = proof === undefined ? 0 : bytes + proof.length + Buffer.byteLength(this.self.name) + EVENT_FRAME_BYTES
    const isLarge = bytes > DEFAULT_SERF_LIMITS.maxSpreadEventBytes || signedBytes > DEFAULT_BROADCAST_SETTINGS.maxPayloadBytes
    // A Serf agent could not fetch the payload. If there is one, the event is refused like any other that is too large for it.
    if (isLarge && this.#largeEvents !== undefined && this.#others().every(({ isPolycast }) => isPolycast)) {
      return this.#largeEvents.send(name, payload, options)
    }
    return this.#sendEvent(name, payload, options, proof)
  }

  #sendEvent(name: string, payload: Uint8Array, options: EventOptions, proof: Uint8Array | undefined): Promise<EventReport | undefined> {
    const { canCoalesce = false, wantsReport = false } = options
    return this.#call('event', { name, payload, canCoalesce, wantsReport, proof })
  }

  /** A limited member is left to the worker, which refuses it with the right reason. Errors: order-refused. */
  #checkSender(...sender: Parameters<EventGate['checkSender']>): void {
    if (this.#options.worker.isLimited !== true) this.#gate?.checkSender(...sender)
  }

  /** The address at which the answers to this node's queries arrive. An outbound member gets them through its seed. */
  get #replyTo(): string {
    const { address, port } = this.#members.get(this.#seed) ?? this.#members.get(this.#options.worker.name)!
    return `${address} ${port}`
  }

  /** In a secured cluster, an event that nothing here waits for is dropped without the cost of checking its signer. */
  async #eventArrived(arrived: ArrivedEvent): Promise<void> {
    const { proof: _proof, isRepeat, ...event } = arrived
    const note = (outcome: HandlerOutcome): void => this.noteOutcome({ ...event, sender: undefined }, Promise.resolve(outcome))
    if (this.#gate === undefined) return isRepeat ? undefined : this.#deliver(event)
    if (event.name !== PAYLOAD_EVENT && !this.#isWanted(event.name)) return note({ result: 'no-handler' })
    const admission = await this.#gate.admit(arrived)
    if (admission.isAdmitted) return this.#deliver({ ...event, sender: admission.sender })
    if (admission.outcome === undefined) return
    this.#largeEvents?.decline(event)
    note(admission.outcome)
  }

  /** Whether a handler or a program waits for the events of this name. The event handlers are one of the listeners. */
  #isWanted(name: string): boolean {
    return this.#userEvents.count > 1 || this.hasHandler({ type: 'user', name })
  }

  #deliver(event: UserEventRecord): void {
    if (this.#largeEvents?.take(event) !== true) this.#userEvents.call(event)
  }

  async #queryArrived(arrived: ArrivedQuery): Promise<void> {
    const { filters: _filters, proof: _proof, replyTo, serial, internal, ...query } = arrived
    if (serial !== undefined) this.#replyProofs?.noteQuery(query.id, arrived, serial)
    const ackProof = this.#replyProofs?.sign(query.id, 'ack', new Uint8Array(0))
    if (ackProof !== undefined) this.#thread?.remote.tell('acknowledge', query.id, ackProof)
    // An answer fails only if it comes too late.
    if (internal !== undefined) return internal.answer && this.respond(query.id, internal.answer).catch(() => undefined)
    // Reporting the outcome fails only if the worker has ended. The sender then gets no answer.
    const explain = (outcome: HandlerOutcome): Promise<void> => this.explainOutcome(query.id, outcome).catch(() => undefined)
    const admit = async (): Promise<Admission> =>
      this.#gate?.admit({ ...arrived, replyTo: query.from === this.#options.worker.name ? this.#replyTo : replyTo }) ?? {
        isAdmitted: true,
        sender: query.from,
      }
    if (this.#isStopping) return explain({ result: 'stopped' })
    if (this.#reported.take(query, admit)) return
    if (query.name === DOCTOR_QUERY) return this.#consultations.call(query)
    const isFollowed = this.#queries.count > 1
    if (!isFollowed && !this.hasHandler({ type: 'query', name: query.name })) return explain({ result: 'no-handler' })
    const admission = await admit()
    if (!admission.isAdmitted) return admission.outcome && explain(admission.outcome)
    this.#queries.call({ ...query, isFollowed, ...(admission.sender === undefined ? { isUnproven: true } : { from: admission.sender }) })
  }

  noteOutcome(event: UserEventRecord, outcome: Promise<HandlerOutcome>): void {
    this.#reported.note(event, outcome)
  }

  onEvent(listener: (event: UserEventRecord) => void): () => void {
    return this.#userEvents.add(listener)
  }

  onLostEvent(listener: (event: LostEvent) => void): () => void {
    return this.#lostEvents.add(listener)
  }

  async query(
    name: string,
    payload: Uint8Array,
    { filters = [], wantsAck = false, wantsOutcome = false, relayFactor = 0, timeoutMs, signer }: QueryOptions,
    onReply: (reply: QueryReply) => void,
    signal?: AbortSignal,
  ): Promise<{ acks: number; responses: number }> {
    // The doctor's queries and Serf's own run no handler, so every member may send them.
    const isForHandlers = name !== DOCTOR_QUERY && (!name.startsWith(INTERNAL_PREFIX) || name.startsWith(OWN_PREFIX))
    if (isForHandlers) this.#checkSender(signer, filters)
    const signed = { name, payload, filters, from: this.self.name, replyTo: this.#replyTo }
    const proof = isForHandlers ? this.#gate?.sign(signed, signer) : undefined
    const counts = { acks: 0, responses: 0 }
    const count = ({ type, from, payload: bytes }: ArrivedReply): void => {
      if (type === 'outcome') {
        const outcome = decodeOutcome(bytes)
        return outcome && onReply({ type, from, outcome })
      }
      counts[type === 'ack' ? 'acks' : 'responses']++
      onReply(type === 'ack' ? { type, from } : { type, from, payload: bytes })
    }
    const filter = this.#replyProofs?.filter(signed, count)
    const open = proof && { proof, signAgain: () => this.#gate!.sign({ ...signed, replyTo: this.#replyTo }, signer, proof) }
    if (open !== undefined && this.#options.worker.isOutbound === true) this.#openQueries.add(open)
    const query = { name, payload, filters, wantsAck, wantsOutcome, relayFactor, timeoutMs, proof, wantsProofs: filter !== undefined }
    await this.#call('query', query, filter?.take ?? count, signal).finally(() => open && this.#openQueries.delete(open))
    await filter?.settled()
    return counts
  }

  get isCheckingReplies(): boolean {
    return this.#replyProofs?.isChecking === true
  }

  /** Gossip only says which members are worth asking. An older agent confirms its age over a link, and a seed vouches for a Serf agent. */
  async #isUnableToSign(name: string): Promise<boolean> {
    const member = this.#members.get(name)
    if (member === undefined || hasFeature(member.protocol, 'signed-replies')) return false
    return (await (member.isPolycast ? this.#options.signatures?.askIsOld(name) : this.inventory?.isSerfAgent(name))) === true
  }

  onQuery(listener: (query: IncomingQuery) => void): () => void {
    return this.#queries.add(listener)
  }

  /** Calls back with each question about deliveries from another node's doctor. These queries go to no other listener. */
  onConsultation(listener: (query: IncomingQuery) => void): () => void {
    return this.#consultations.add(listener)
  }

  respond(id: number, payload: Uint8Array): Promise<void> {
    return this.#call('respond', id, payload, false, this.#replyProofs?.sign(id, 'response', payload))
  }

  explainOutcome(id: number, outcome: HandlerOutcome): Promise<void> {
    const payload = encodeOutcome(outcome)
    return this.#call('respond', id, payload, true, this.#replyProofs?.sign(id, 'outcome', payload))
  }

  async keys(operation: 'install' | 'use' | 'remove' | 'list', key?: Uint8Array): Promise<KeyReport> {
    if (this.#options.worker.isLimited === true) throw beyondLimits(this.self.name, 'see or change the keys of gossip')
    if (this.#options.worker.keyFile === undefined) throw fail('gossip-not-encrypted', {})
    if (operation !== 'list') this.#requireSeed('change the keys of gossip')
    if (operation !== 'list' && key !== undefined && isKey(key)) await this.#manageKeys?.(operation, key)
    const members = this.gossipMembers().filter(({ status, outbound }) => status !== 'left' && outbound?.isLimited !== true)
    return changeKeys(operation, key, members, (name, payload, onReply, signal) => this.query(name, payload, {}, onReply, signal))
  }

  /** Sets the function that changes the keys of a secured cluster. The query of `keys` then only confirms that, and tells Serf agents. */
  manageKeys(change: (operation: KeyOperation, key: Uint8Array) => Promise<void>): void {
    this.#manageKeys = change
  }

  /** Errors: seed-needed. */
  #requireSeed(doing: string): void {
    const { name, isSeed } = this.self
    if (this.#options.worker.isSecured && !isSeed) throw fail('seed-needed', { name, doing })
  }

  // ---- state ----

  async state(node: string): Promise<ReadonlyMap<string, Uint8Array>> {
    return ofUsers(await this.#call('state', node))
  }

  agentVersion(node: string): string | undefined {
    return this.#versions.of(node)
  }

  certificateExpiresAt(node: string): number | undefined {
    const text = this.#certificates.of(node) ?? ''
    return /^\d{1,15}$/.test(text) ? Number(text) : undefined
  }

  /** Tells all members when this node's certificate ends. */
  async publishCertificate(expiresAt: number): Promise<void> {
    if (expiresAt !== this.certificateExpiresAt(this.#options.worker.name))
      await this.#call('setState', CERTIFICATE_KEY, Buffer.from(String(expiresAt)))
  }

  async setState(key: string, value: Uint8Array, ttlMs?: number): Promise<void> {
    requireUsers(key)
    return this.#call('setState', key, value, ttlMs)
  }

  async removeState(key: string): Promise<void> {
    requireUsers(key)
    return this.#call('removeState', key)
  }

  onState(listener: (change: StateChange) => void): () => void {
    return this.#states.add(listener)
  }

  // ---- multicast ----

  /** By member: how multicast and broadcast from this node reach it, one entry per link. Members of which nothing is known are absent. */
  reach(): ReadonlyMap<string, readonly ReachEntry[]> {
    return this.#reach
  }

  /** Calls back with the whole table after each change. */
  onReach(listener: (reach: ReadonlyMap<string, readonly ReachEntry[]>) => void): () => void {
    return this.#reachChanges.add(listener)
  }

  // ---- the worker ----

  async #attempt(address: string, onlyMissing: boolean, node?: string): Promise<JoinOutcome> {
    try {
      return await this.#call('join', address, onlyMissing, node)
    } catch (error) {
      return { address, error: asPolycastError(error).message, isSelf: false }
    }
  }

  #call<Name extends MethodName<GossipNode>>(method: Name, ...args: ArgumentsOf<GossipNode[Name]>): Promise<ResultOf<GossipNode[Name]>> {
    return this.#thread === undefined ? Promise.reject(fail('shutting-down', {})) : this.#thread.remote.call(method, ...args)
  }

  #receive(message: GossipWorkerEvent): void {
    switch (message.type) {
      case 'self':
        this.#members.set(message.self.name, message.self)
        return
      case 'moved':
        this.#moves.call(message.address)
        // Retry the addresses that were unreachable from the old address, or without one.
        this.#joiner.retry()
        if (this.#others().length === 0 && this.#before.length > 0) void this.#rejoin()
        return
      case 'returned':
        this.#hasReturned = true
        return void this.#options.onReturn()
      case 'member':
        return this.#memberChanged(message.event)
      case 'recalled': {
        const member = this.#copies.keep(message.member)
        this.#replyProofs?.noteChange(member.name)
        this.#members.set(member.name, member)
        return this.#changes.call(this.#asMember(member))
      }
      case 'user-event':
        return void this.#eventArrived(message.event)
      case 'query':
        return void this.#queryArrived(message.query)
      case 'state':
        if ([this.#versions, this.#certificates, this.chains].some((part) => part.take(message.change))) return
        return this.#states.call(message.change)
      case 'notice':
        return this.chains.notices.call(message.bytes)
      case 'reach':
        return this.#reachChanged(message.entries)
      case 'conflict-lost':
        // Do not announce a leave: the others would apply it to the node that keeps the name.
        this.#hasLeft = true
        return this.#conflicts.call(fail('name-conflict', { name: this.#options.worker.name, address: message.address }))
      case 'standing':
        this.#linkProblem = message.problem
        return this.standing.call(message)
      case 'standing-send':
        return this.standing.call({ ...message, bytes: signedAgain(message.bytes, this.#openQueries) })
      case 'standing-close':
      case 'standing-dial':
      case 'standing-retagged':
        return this.standing.call(message)
      case 'log':
        return this.#options.log(...message.entry)
    }
  }

  /**
   * Rejoins the members in the snapshot; one answer is enough. If none answers, all may have been switched off together, so they are
   * retried until some member is present.
   */
  async #rejoin(failures: number = 0): Promise<void> {
    const { log, retryMinMs, retryMaxMs } = this.#options
    this.#cancelRejoin()
    const former = failures === 0 ? this.#before : this.#before.toSorted(() => Math.random() - 0.5).slice(0, MAX_REJOINS)
    const outcomes = await Promise.all(former.map(({ name, address }) => this.#attempt(address, false, name)))
    const answered = outcomes.filter(({ error, isSelf }) => error === undefined && !isSelf).length
    if (answered > 0) return log('info', 'went back to the members that were there before', { asked: former.length, answered })
    if (failures === 0) log('info', 'none of the previously known members answers; still trying', { asked: former.length })
    const pauseMs = Math.min(retryMaxMs, retryMinMs * 2 ** Math.min(failures, 20)) * (0.75 + Math.random() / 2)
    this.#cancelRejoin = systemClock.schedule(pauseMs, () => {
      if (this.#thread?.isRunning === true && !this.#hasLeft && this.#others().length === 0) void this.#rejoin(failures + 1)
    })
  }

  #reachChanged(entries: readonly ReachEntry[]): void {
    const reach = new Map<string, ReachEntry[]>()
    for (const entry of entries) reach.set(entry.member, [...(reach.get(entry.member) ?? []), entry])
    this.#reach = reach
    this.#reachChanges.call(reach)
  }

  #memberChanged(event: MemberEvent): void {
    const { change } = event
    const member = this.#copies.keep(event.member)
    this.#replyProofs?.noteChange(member.name)
    if (change === 'reaped') {
      this.#members.delete(member.name)
      this.#versions.forget(member.name)
      this.#certificates.forget(member.name)
      this.chains.forget(member.name)
    } else this.#members.set(member.name, member)
    this.#changes.call(this.#asMember(member))
    this.#memberEvents.call({ ...event, member })
  }

  /** A revoked machine is made to leave and can no longer be reached, so it counts as gone without the wait for its goodbye. */
  #asMember(member: GossipMember): Member {
    const { wasRevoked, worker } = this.#options
    const isShutOut = member.status === 'leaving' && member.name !== worker.name && wasRevoked?.(member.name) === true
    return asMember(isShutOut ? { ...member, status: 'left' } : member)
  }

  /** The other members that are alive or leaving. */
  #others(): GossipMember[] {
    const { name: self } = this.#options.worker
    return [...this.#members.values()].filter(({ name, status }) => name !== self && (status === 'alive' || status === 'leaving'))
  }

  #crashed(error: PolycastError): void {
    this.#joiner.stop()
    this.#options.onCrash(error)
  }
}
