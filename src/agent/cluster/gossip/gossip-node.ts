/**
 * The core of gossip's worker. It drives a `GossipMachine` with sockets, files and the clock, and turns its outputs into events for the
 * main thread. The main thread calls its public methods through `gossip-client.ts`.
 *
 * Around the machine it runs the things that need the real world: the snapshot and key files, this node's own address, discovery on the
 * LAN, the beacons of multicast, and the doctor. Rules of the protocol belong in the machine, not here.
 */
import { isSeedBy } from '../membership/member.ts'
import { randomBytes } from 'node:crypto'
import { isIP } from 'node:net'
import type { LogEntry } from '../../monitoring/coded-log.ts'
import { onListingFailure } from '../../../system/network/interfaces.ts'
import { GossipMachine, type GossipInput, type GossipOutput } from '../../../core/gossip/gossip-machine.ts'
import { isPolycast, POLYCAST_TAG } from '../../../core/gossip/polycast-tag.ts'
import { PROTOCOL } from '../membership/protocol.ts'
import { sameEndpoint } from '../../../core/gossip/swim/endpoint.ts'
import { Keyring } from '../../../core/gossip/codec/keyring.ts'
import type { Endpoint } from '../../../core/gossip/codec/memberlist-messages.ts'
import { GOSSIP_PROFILES } from '../../../core/gossip/swim/profile.ts'
import { CLASSIC_SERF_TIMES, SERF_TIMES } from '../../../core/gossip/serf/serf-profile.ts'
import type { SerfMember } from '../../../core/gossip/serf/serf-types.ts'
import { QUERY_FLAGS, type Coordinate } from '../../../core/gossip/codec/serf-messages.ts'
import { serialOf } from '../../../core/gossip/serf/queries.ts'
import { readSnapshot } from '../../../core/gossip/serf/snapshot.ts'
import type { Verdict } from '../../../core/gossip/swim/verdict.ts'
import { assert } from '../../../core/lib/assert.ts'
import { equalBytes, utf8Encode } from '../../../core/lib/bytes.ts'
import { isLoopback, parseAddress } from '../../../system/network/addresses.ts'
import { onAbort } from '../../../system/waiting.ts'
import { fail } from '../../../system/errors.ts'
import { explainError, fromErrno } from '../../../system/errno.ts'
import { OwnAddress, sourceTowards } from './own-address.ts'
import { Doctor, type AnsweredQuery } from './examination/examiner.ts'
import { DOCTOR_QUERY } from './examination/doctor-query.ts'
import { GossipClock } from '../../../system/time/gossip-clock.ts'
import { GossipSockets, encryptionOf } from './gossip-sockets.ts'
import type { Discovery } from '../../transfer/multicast/discovery/discovery.ts'
import { startDiscovery } from '../../transfer/multicast/discovery/start-discovery.ts'
import { ipBytes, ipText } from '../../../system/network/ip-bytes.ts'
import { endpointsOf, Joins, textOf } from './joining/joins.ts'
import { readKeyFile, writeKeyFile } from '../../credentials/keys/gossip-key-file.ts'
import { MachineDriver } from '../../../system/time/machine-driver.ts'
import { memberOf } from './gossip-member.ts'
import { Outbox } from './outbox.ts'
import { systemClock } from '../../../system/time/clock.ts'
import { SenderTable } from './examination/sender-table.ts'
import { givenIn, isOfCluster, nextGeneration, SnapshotFile, type ClusterMark } from './snapshot-file.ts'
import { withMulticast } from './examination/doctor-report.ts'
import { ReachService } from '../../transfer/multicast/reach/reach-service.ts'
import type {
  ArrivedReply,
  FormerMember,
  GossipReady,
  GossipWorkerEvent,
  GossipWorkerOptions,
  JoinOutcome,
  OutgoingEvent,
  OutgoingQuery,
} from './gossip-protocol.ts'
import type { EventReport } from './gossip.ts'
import type { DoctorReport } from './examination/findings.ts'
import { beyondLimits, type StandingEvent } from '../../credentials/rights/member-limits.ts'
import { LimitedLinks } from './link-rights.ts'
import { RosterFile } from './roster-file.ts'

/** The start of 2025. A clock that shows less has not been set since boot, and is not used. */
const EARLIEST_CLOCK_MS = 1_735_689_600_000
const MAX_STREAMS_IN = 128
/** The most addresses, of those known at the start, whose routes are looked up to choose this node's own address. */
const MAX_ROUTES = 8
const MAX_STREAMS_OUT = 256
/** The most stopped members that a node contacts to find its cluster. An autoscaling group leaves behind thousands that never return. */
const MAX_STOPPED_ASKED = 64
/** The most log lines per second about unreadable bytes. Further ones are only counted. */
const MAX_UNREADABLE_LINES = 2
/** This node's placeholder address while it has no real one. It is never sent to others. */
const NOWHERE = '0.0.0.0'

export class GossipNode {
  readonly #options: GossipWorkerOptions
  readonly #outbox: Outbox
  readonly #clock: GossipClock = new GossipClock()
  readonly #keyring: Keyring | undefined
  readonly #sockets: GossipSockets
  readonly #snapshot: SnapshotFile | undefined
  readonly #rosterFile: RosterFile | undefined
  /** Undefined before the start. */
  #driver: MachineDriver<GossipInput, GossipOutput, GossipMachine> | undefined
  readonly #joins: Joins
  readonly #reports: Map<number, (report: EventReport) => void> = new Map()
  readonly #queries: Map<number, { readonly onReply: (reply: ArrivedReply) => void; readonly end: () => void }> = new Map()
  readonly #departures: (() => void)[] = []
  #nextEvent = 1
  #nextQuery = 1
  #lastEventTime = 0
  /** A report that came while its event was still being handled, because there is no other member. */
  #earlyReport: EventReport | undefined
  /** The machine's reason for rejecting the present input. */
  #rejection: string | undefined
  /** The address of the agent that last claimed this node's name. */
  #claimant = ''
  #unreadableLines = 0
  #unreadableSecond = 0
  #reach: ReachService | undefined
  readonly #senders: SenderTable = new SenderTable()
  readonly #doctor: Doctor
  /** Created with the first link of a limited member. */
  #limitedLinks: LimitedLinks | undefined
  #discovery: Discovery | undefined
  #ownAddress: OwnAddress | undefined
  #retirement: GossipWorkerOptions['retirement']
  /** Whether another member has been seen since this node got its present address. */
  #hasMet = false
  /** Routes to new members are looked up one at a time, since each lookup takes a socket and the first is usually enough. */
  #meeting: Promise<void> = Promise.resolve()
  /** Nothing is sent or received until this node has an address that others can reach. */
  #isOnline = false
  /** Starts discovery and the beacons of multicast. */
  #startFinding: () => void = () => undefined

  constructor(options: GossipWorkerOptions, post: (events: readonly GossipWorkerEvent[]) => void) {
    this.#options = options
    this.#retirement = options.retirement
    this.#outbox = new Outbox({
      clock: { ...systemClock, now: () => this.#clock.now() },
      write: (lines) => this.#snapshot?.append(lines, () => this.#running.serf.snapshotLines()),
      post,
    })
    onListingFailure(({ code, message }) => {
      if (code === 'too-many-open-files')
        this.#log('warn', 'the agent has no free file descriptor', { logCode: 'no-file-descriptors', reason: message })
    })
    this.#joins = new Joins(options.bind, (endpoint, node) =>
      this.#handle({ type: 'join', endpoints: [endpoint], ignoreOldEvents: true, node }),
    )
    this.#keyring = options.keyFile === undefined ? undefined : new Keyring(readKeyFile(options.keyFile))
    const encryption = this.#keyring && encryptionOf(this.#keyring, options.encryption)
    const notWritten = (error: Error): void =>
      this.#log('warn', 'the members cannot be noted for the next start, which will need an address to join', {
        logCode: 'members-not-written',
        reason: explainError(error),
      })
    if (options.snapshotFile !== undefined && options.isOutbound !== true) {
      this.#snapshot = new SnapshotFile(options.snapshotFile, this.#mark, notWritten)
      this.#rosterFile = new RosterFile(`${options.snapshotFile}-outbound`, () => this.#running.outbound.roster.saved(), notWritten)
    }
    this.#sockets = new GossipSockets({
      bind: options.bind,
      port: options.port,
      isForOwnUser: options.isForOwnUser,
      framing: { label: utf8Encode(options.label), isCompressing: options.isCompressing, encryption },
      streamTimeoutMs: GOSSIP_PROFILES[options.profile].streamTimeoutMs,
      maxStreamsIn: MAX_STREAMS_IN,
      maxStreamsOut: MAX_STREAMS_OUT,
      versionsOf: (node) => this.#driver?.machine.serf.versionsOf(node),
      versionsAt: (endpoint) => this.#driver?.machine.serf.versionsAt(endpoint),
      onInput: (input, isUnproven) => {
        if (!this.#isOnline || this.#retirement === 'closed' || options.isOutbound === true)
          return input.type === 'stream-opened' ? this.#sockets.carryOut({ ...input, type: 'refuse' }) : undefined
        const rest = this.#doctor.take(input)
        if (rest !== undefined && isUnproven === true) this.#doctor.answerPings(rest)
        else if (rest !== undefined) this.#handle(rest)
        // A node that has just joined through this node may expect to be known here, so the main thread is told promptly.
        if (input.type === 'stream-opened') this.#outbox.flushSoon()
      },
      onUnreadable: (from, kind, reason) => this.#unreadable(from, kind, reason),
    })
    this.#doctor = new Doctor({
      sockets: this.#sockets,
      clock: this.#clock,
      senders: this.#senders,
      self: () => this.#running.serf.self(),
      members: () => this.#running.serf.members(),
      healthScore: () => this.#running.serf.stats().healthScore,
      resolve: endpointsOf,
      ask: (nodes, timeoutMs) => this.#consult(nodes, timeoutMs),
    })
  }

  /** Listens and starts the machine. Rejects with `address-in-use`, `address-unusable` or `data-dir-unusable`. */
  async start(): Promise<GossipReady> {
    const { name, profile, swarmPort, tags, reconnectTimeoutMs, tombstoneTimeoutMs } = this.#options
    const { isOutbound = false, isLimited, maxStandingLinks } = this.#options
    const port = this.#options.isPortClosed === true ? 0 : await this.#sockets.start()
    const snapshot = this.#readSnapshot()
    const ownAddress = await this.#findAddress(snapshot)
    const address = ipBytes(ownAddress.address ?? NOWHERE)
    assert(address !== undefined, 'an address to advertise')
    const generation = this.#generation()
    const machine = new GossipMachine(
      {
        node: name,
        endpoint: { address, port },
        tags: tagsOf(tags, swarmPort),
        profile: GOSSIP_PROFILES[profile],
        ...this.#sockets.machineOptions(PROTOCOL),
        instance: randomBytes(4).readUInt32BE(),
        generation,
        wallClockMs: Date.now() < EARLIEST_CLOCK_MS ? undefined : Date.now(),
        keyring: this.#keyring,
        areKeysManaged: this.#options.isSecured,
        provesReplies: this.#options.isSecured,
        snapshot,
        isOutbound,
        isLimited,
        maxStandingLinks,
        savedRoster: snapshot.length > 0 && this.#options.isSecured ? this.#rosterFile?.read() : undefined,
        times: { ...(profile === 'serf' ? CLASSIC_SERF_TIMES : SERF_TIMES), reconnectTimeoutMs, tombstoneTimeoutMs },
      },
      this.#clock.now(),
    )
    this.#driver = new MachineDriver(machine, this.#clock, (output) => this.#output(output))
    const given = givenIn(snapshot)
    this.#snapshot?.keep(given, machine.serf.snapshotLines())
    this.#isOnline = ownAddress.address !== undefined
    this.#driver.flush()
    this.#startFinding = () => {
      if (isOutbound && this.#retirement === undefined) this.#handle({ type: 'join', endpoints: [], ignoreOldEvents: true })
      if (!this.#isOnline || this.#retirement !== undefined) return
      const cluster = this.#cluster()
      if (isOutbound) return this.#startReach(cluster, generation)
      this.#discovery = startDiscovery(this.#options, cluster, {
        serf: machine.serf,
        keyring: this.#lanKeyring,
        clock: this.#clock,
        gossipPort: port,
        join: (endpoint) => this.#joins.joinEndpoint(endpoint),
        log: (...entry) => this.#log(...entry),
      })
      this.#startReach(cluster, generation)
    }
    this.#startFinding()
    ownAddress.start()
    this.#outbox.flush()
    const rejoin = formerMembers(snapshot).filter((member) => member.name !== name)
    return { port, self: this.#member(machine.outbound.own?.self() ?? machine.serf.self()), rejoin, given }
  }

  /** Chooses the address to advertise, by the routes to the members: the addresses to join, the former members, and the present ones. */
  async #findAddress(snapshot: readonly string[]): Promise<OwnAddress> {
    const { bind, advertise, join } = this.#options
    const before = snapshot.flatMap((line) => /^alive: .* (\S+)$/.exec(line)?.[1] ?? [])
    const named = [...join, ...before].flatMap((address) => parseAddress(address, 1)?.host ?? [])
    const known = (): string[] => this.#driver?.machine.serf.members().map(({ address }) => ipText(address)) ?? []
    const hosts = named.filter((host) => isIP(host) !== 0).slice(0, MAX_ROUTES)
    const sources = await Promise.all(hosts.map(sourceTowards))
    this.#ownAddress = new OwnAddress({
      bind,
      given: advertise,
      sources: sources.filter((source) => source !== undefined),
      members: () => [...known(), ...named],
      onChange: (address) => this.#moved(address),
      log: (...entry) => this.#log(...entry),
    })
    return this.#ownAddress
  }

  /**
   * The source address towards another member is one at which this node can be reached. A member that advertises an address of this machine
   * is wrong, and is skipped.
   */
  async #met({ name, address }: SerfMember): Promise<void> {
    if (this.#hasMet || this.#ownAddress?.isUnsure !== true || name === this.#options.name) return
    const host = ipText(address)
    const source = await sourceTowards(host)
    if (source === undefined || source === host || isLoopback(source)) return
    this.#hasMet = true
    this.#ownAddress.met(source)
  }

  #readSnapshot(): readonly string[] {
    const lines = this.#retirement === undefined ? (this.#snapshot?.read() ?? []) : []
    if (isOfCluster(lines, this.#mark)) return lines
    this.#log('info', 'the configuration names another cluster than before: the members of that one are forgotten', { ...this.#mark })
    return []
  }

  get #mark(): ClusterMark {
    return { cluster: this.#cluster(), join: this.#options.join }
  }

  #moved(address: string): void {
    const bytes = ipBytes(address)
    assert(bytes !== undefined, 'an address of this machine')
    const wasOnline = this.#isOnline
    this.#isOnline = true
    this.#hasMet = false
    this.#handle({ type: 'move', endpoint: { address: bytes, port: this.#running.serf.self().port } })
    if (!wasOnline) this.#startFinding()
    this.#outbox.post({ type: 'moved', address })
  }

  #startReach(cluster: string, run: number): void {
    const { multicast, name, bind, isOutbound = false } = this.#options
    if (multicast === undefined) return
    this.#reach = new ReachService({
      ...multicast,
      name,
      cluster,
      run,
      bind,
      keyring: this.#lanKeyring,
      members: () =>
        this.#nearMembers()
          .filter((member) => member.status === 'alive' && member.name !== name && isPolycast(member))
          .map((member) => ({ name: member.name, address: ipText(member.address) })),
      onTable: (entries) => this.#outbox.post({ type: 'reach', entries }),
      // An outbound member's events travel over its standing link instead of the trees, so it ignores these two callbacks.
      onReached: (reached) => !isOutbound && this.#handle({ type: 'reached', ...reached }),
      onEvent: (bytes) => !isOutbound && this.#handle({ type: 'multicast', bytes }),
      log: (...entry) => this.#log(...entry),
    })
    void this.#reach.start()
  }

  /** The members that may be on this node's LAN. For an outbound member those are the ones of its site. */
  #nearMembers(): SerfMember[] {
    const { serf, outbound } = this.#running
    const site = outbound.own?.self().outbound?.site
    return outbound.own === undefined
      ? serf.members()
      : [...outbound.own.mirror.members.values()].filter((one) => one.outbound?.site === site)
  }

  /** The keys for packets to the whole LAN. Those cannot be accepted both plain and encrypted, so they switch when outgoing gossip does. */
  get #lanKeyring(): Keyring | undefined {
    return this.#options.encryption === 'understood' ? undefined : this.#keyring
  }

  /** The name that tells this cluster's packets from those of other clusters on the same network. */
  #cluster(): string {
    const { cluster, label } = this.#options
    return label === '' ? cluster : `${cluster}/${label}`
  }

  #generation(): number {
    const { generationFile } = this.#options
    if (generationFile === undefined) return Date.now()
    try {
      return nextGeneration(generationFile, Date.now(), (error) =>
        this.#log('warn', 'the number of this start cannot be noted', {
          logCode: 'start-count-not-written',
          path: generationFile,
          reason: explainError(error),
        }),
      )
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path: generationFile })
    }
  }

  /** Stores the changed keys. They apply at once even if that fails, so warn: the next start would silently lack them. */
  #keepKeys(operation: string): void {
    const { keyFile } = this.#options
    this.#log('info', 'the keys of gossip were changed', { operation })
    try {
      if (keyFile !== undefined && this.#keyring !== undefined) writeKeyFile(keyFile, this.#keyring.keys)
    } catch (error) {
      const fields = { logCode: 'gossip-keys-not-written', path: keyFile, reason: explainError(error) } as const
      this.#log('warn', 'the changed keys of gossip cannot be written: edit the file, or this node is locked out at its next start', fields)
    }
  }

  get #running(): GossipMachine {
    assert(this.#driver !== undefined, 'a machine that was started')
    return this.#driver.machine
  }

  // ---- the machine ----

  #handle(input: GossipInput): void {
    this.#driver?.handle(input)
  }

  /** Passes a caller's request to the machine. Throws `bad-request` if the machine rejects it. */
  #order(input: GossipInput): void {
    this.#rejection = undefined
    this.#handle(input)
    this.#outbox.flushSoon()
    if (this.#rejection !== undefined) throw fail('bad-request', { reason: this.#rejection })
  }

  #output(output: GossipOutput): void {
    switch (output.type) {
      case 'open-stream':
        if (this.#isOnline) return this.#sockets.carryOut(output)
        setImmediate(() => this.#handle({ type: 'stream-failed', stream: output.stream, reason: 'this node has no address yet' }))
        return
      case 'send':
      case 'send-stream':
        if (this.#isOnline) this.#sockets.carryOut(output)
        return
      case 'close-stream':
      case 'answer':
      case 'refuse':
        return this.#sockets.carryOut(output)
      case 'multicast':
        return this.#reach?.sendEvent(output.bytes)
      case 'member':
        if ((output.change === 'joined' || output.change === 'updated') && output.member.outbound === undefined)
          this.#meeting = this.#meeting.then(() => this.#met(output.member))
        if (output.change === 'joined' && output.member.name !== this.#options.name && output.member.outbound === undefined)
          this.endRetirement()
        this.#changed(output.member)
        return this.#outbox.post({
          type: 'member',
          event: { change: output.change, member: this.#member(output.member), verdict: this.#verdict(output.verdict) },
        })
      case 'standing-send':
      case 'standing-close':
      case 'standing-dial':
      case 'standing-retagged':
      case 'standing':
        return this.#outbox.post(output)
      case 'recalled':
        if (output.member.outbound !== undefined) this.#changed(output.member)
        return this.#outbox.post({ type: 'recalled', member: this.#member(output.member) })
      case 'notice':
        return this.#outbox.post(output)
      case 'event':
        this.#lastEventTime = output.event.time
        return this.#outbox.post({ type: 'user-event', event: output.isRepeat ? { ...output.event, isRepeat: true } : output.event })
      case 'query': {
        const { name, payload, sourceNode, time, flags, filters, proof } = output.query
        if (name === DOCTOR_QUERY && payload.length === 0) {
          return this.#handle({ type: 'respond', request: output.request, payload: this.#doctor.report(sourceNode) })
        }
        const deadlineAt = this.#clock.toWall(output.deadlineAt)
        const wantsOutcome = (flags & QUERY_FLAGS.outcome) !== 0
        const signed = { filters, proof, replyTo: `${ipText(output.query.address)} ${output.query.port}` }
        const serial = (flags & QUERY_FLAGS.proof) === 0 ? {} : { serial: serialOf(output.query) }
        return this.#outbox.post({
          type: 'query',
          query: {
            id: output.request,
            name,
            payload,
            from: sourceNode,
            time,
            deadlineAt,
            wantsOutcome,
            ...signed,
            ...serial,
            internal: output.internal,
          },
        })
      }
      case 'query-ack':
        return this.#queries.get(output.query)?.onReply({ ...output, type: 'ack', payload: new Uint8Array(0) })
      case 'query-response':
        return this.#queries.get(output.query)?.onReply({ ...output, type: 'response' })
      case 'query-outcome':
        return this.#queries.get(output.query)?.onReply({ ...output, type: 'outcome' })
      case 'query-done':
        return this.#queries.get(output.query)?.end()
      case 'report': {
        const { event, reached, of, missing } = output
        const waiting = this.#reports.get(event)
        this.#reports.delete(event)
        if (waiting === undefined) this.#earlyReport = { reached, of, missing }
        else waiting({ reached, of, missing })
        return
      }
      case 'changed': {
        const { node, key, value, generation, version } = output
        this.#limitedLinks?.note(node, key, value)
        return this.#outbox.post({ type: 'state', change: { node, key, value, generation, version } })
      }
      case 'key-change':
        this.#discovery?.keysChanged()
        return this.#keepKeys(output.operation)
      case 'conflict-lost':
        return this.#outbox.post({ type: 'conflict-lost', address: this.#options.isOutbound === true ? output.reason : this.#claimant })
      case 'name-kept':
        return this.#log('warn', 'the others know this name at an address where nobody answers; this agent keeps it', {
          logCode: 'name-kept',
          at: this.#claimant,
          reason: output.reason,
        })
      case 'exchanged':
        if (output.isJoin) this.#joins.exchanged(output.to, output.error)
        return
      case 'departed':
        for (const departed of this.#departures.splice(0)) departed()
        return
      case 'snapshot':
        if (this.#snapshot !== undefined) this.#outbox.write(output.line)
        return
      case 'conflict':
        this.#claimant = textOf(output.other)
        return this.#log('warn', 'two agents claim one name', {
          logCode: 'name-claimed-twice',
          name: output.member.node,
          at: textOf(output.member),
          and: this.#claimant,
        })
      case 'rejected':
        this.#rejection = output.reason
        return
      case 'refuted':
        this.#outbox.post({ type: 'self', self: this.#member(this.#running.serf.self()) })
        return this.#log('debug', 'this node was suspected, and has refuted it', { by: output.by, accusation: output.accusation })
      case 'packets-lost':
        return this.#log('warn', 'a member answers over TCP and not over UDP: something between drops its packets', {
          logCode: 'udp-blocked',
          member: output.node,
        })
      case 'held-up':
        this.#doctor.heldUp(output.forMs)
        return this.#log('warn', 'this node did not get to run in time', { logCode: 'process-held-up', forMs: Math.round(output.forMs) })
      case 'refused':
        return this.#log('debug', 'a member sent an invalid message', { from: output.from, reason: output.reason })
    }
  }

  #changed({ outbound }: SerfMember): void {
    if (outbound !== undefined) this.#rosterFile?.changed()
    if (outbound === undefined || this.#options.isOutbound === true) this.#reach?.membersChanged()
  }

  /** Checks that an event or a query would reach the others. Errors: member-limited, no-standing-link. */
  #requireCluster(): void {
    if (this.#options.isLimited === true) throw beyondLimits(this.#options.name, 'send events or queries')
    const { own } = this.#running.outbound
    if (own?.canSend === false) throw fail('no-standing-link', { reason: own.problem! })
  }

  /** Asks these nodes, or all, when they last heard this one. */
  async #consult(nodes: readonly string[] | undefined, timeoutMs: number): Promise<ReadonlyMap<string, AnsweredQuery>> {
    const answers = new Map<string, AnsweredQuery>()
    if (this.#options.isLimited === true) return answers
    const allAnswered = new AbortController()
    const onReply = (reply: ArrivedReply): void => {
      if (reply.type === 'response') answers.set(reply.from, { payload: reply.payload, at: this.#clock.now() })
      if (answers.size === nodes?.length) allAnswered.abort()
    }
    const filters = nodes === undefined ? [] : [{ type: 'nodes', nodes } as const]
    const query = { name: DOCTOR_QUERY, payload: new Uint8Array(0), filters, wantsAck: false, relayFactor: 2, timeoutMs }
    await this.query(query, onReply, allAnswered.signal)
    return answers
  }

  // ---- calls of the main thread ----

  /**
   * Joins the member at an address. With `onlyMissing`, an address of a member that is known to be alive is skipped.
   * With `node`, only a member of that name is joined.
   */
  async join(address: string, onlyMissing: boolean, node?: string): Promise<JoinOutcome> {
    // An outbound member has nothing to join here, because it takes its seeds from its trust files.
    if (this.#options.isOutbound === true) return { address, error: undefined, isSelf: true }
    const { serf } = this.#running
    const isThere = (endpoint: Endpoint): boolean =>
      serf.members().some((member) => member.status === 'alive' && sameEndpoint(member, endpoint))
    const endpoints: Endpoint[] = []
    const isWanted = (endpoint: Endpoint): boolean => {
      endpoints.push(endpoint)
      return !onlyMissing || !isThere(endpoint)
    }
    const outcome = await this.#joins.join(address, serf.self(), isWanted, node)
    this.#outbox.flush()
    return outcome.error === undefined && !outcome.isSelf && !endpoints.some(isThere) ? { ...outcome, isForwarded: true } : outcome
  }

  /**
   * Stores DNS names to join at later starts. IP addresses are left out: the members' addresses are stored anyway, and any other address
   * may come to belong to another cluster.
   */
  keepAddresses(addresses: readonly string[]): void {
    const names = addresses.filter((address) => isIP(parseAddress(address, 1)?.host ?? NOWHERE) === 0)
    if (names.length > 0) this.#snapshot?.keep(names, this.#running.serf.snapshotLines())
  }

  /** Handles an event of a standing link. A link that opens before the start, or while this node is retired, is closed. */
  standing(input: StandingEvent): void {
    if (input.type !== 'standing-opened') return this.#handle(input)
    if (this.#driver === undefined || this.#retirement !== undefined)
      return this.#outbox.post({ type: 'standing-close', link: input.link, reason: `${this.#options.name} is in no cluster at present` })
    const { limited, ...opened } = input
    this.#handle(limited === undefined ? opened : { ...opened, limited: this.#limited().rightsOf(input.name, limited) })
  }

  #limited(): LimitedLinks {
    if (this.#limitedLinks !== undefined) return this.#limitedLinks
    const [links, { state }] = [(this.#limitedLinks = new LimitedLinks()), this.#running]
    for (const { node } of state.nodes()) for (const { key, value } of state.entries(node)) links.note(node, key, value)
    return links
  }

  /** Writes new tags into the record of a limited member. */
  retag(node: string, tags: Readonly<Record<string, string>>): void {
    const swarmPort = Number(this.#running.outbound.roster.member(node)?.tags.get(POLYCAST_TAG))
    this.#order({ type: 'retag', node, tags: tagsOf(tags, swarmPort) })
  }

  endRetirement(): void {
    if (this.#retirement === undefined) return
    this.#retirement = undefined
    this.#startFinding()
    this.#outbox.post({ type: 'returned' })
  }

  /** Tells the others that this node leaves. Unless it is for good, the next start goes back to the present members. */
  leave(isForGood: boolean): Promise<void> {
    this.#discovery?.close()
    return new Promise((resolve) => {
      this.#departures.push(resolve)
      if (this.#departures.length === 1) this.#handle({ type: 'leave', isStop: !isForGood })
    })
  }

  setTags(tags: Readonly<Record<string, string>>): void {
    const { swarmPort, isSecured } = this.#options
    this.#order({ type: 'tags', tags: tagsOf(tags, swarmPort) })
    this.#discovery?.setJoinPort(isSecured && isSeedBy(tags) ? swarmPort : undefined)
  }

  forget(node: string, isPrune: boolean): void {
    this.#order({ type: 'force-leave', node, isPrune })
  }

  explain(node: string): Verdict | undefined {
    return this.#verdict(this.#running.serf.verdict(node))
  }

  event(order: OutgoingEvent): Promise<EventReport> | undefined {
    this.#requireCluster()
    const event = this.#nextEvent++
    this.#order({ type: 'event', event, ...order, sender: this.#options.isSecured ? this.#options.name : undefined })
    if (!order.wantsReport) return undefined
    // The state machine delivers this node's own events locally first, so the last event is the event that was just sent.
    const time = this.#lastEventTime
    const early = this.#earlyReport
    this.#earlyReport = undefined
    if (early !== undefined) return Promise.resolve({ ...early, time })
    return new Promise((resolve) => this.#reports.set(event, (report) => resolve({ ...report, time })))
  }

  /** Sends a query and reports its replies. Resolves when the query's time is over or the signal aborts. */
  async query(order: OutgoingQuery, onReply: (reply: ArrivedReply) => void, signal?: AbortSignal): Promise<void> {
    this.#requireCluster()
    const query = this.#nextQuery++
    const { promise: ended, resolve: end } = Promise.withResolvers<void>()
    this.#queries.set(query, { onReply, end })
    const unlisten = onAbort(signal, end)
    try {
      this.#order({ type: 'query', query, ...order })
      await ended
    } finally {
      unlisten()
      this.#queries.delete(query)
    }
  }

  respond(request: number, payload: Uint8Array, isOutcome: boolean, proof?: Uint8Array): void {
    this.#order({ type: 'respond', request, payload, isOutcome, proof })
  }

  acknowledge(request: number, proof: Uint8Array): void {
    this.#order({ type: 'acknowledge', request, proof })
  }

  notice(bytes: Uint8Array): void {
    this.#handle({ type: 'notice', bytes })
  }

  state(node: string): ReadonlyMap<string, Uint8Array> {
    const { own } = this.#running.outbound
    if (own !== undefined && node !== this.#options.name) return own.mirror.view.stateOf(node)
    return new Map(this.#running.state.entries(node).map(({ key, value }) => [key, value]))
  }

  setState(key: string, value: Uint8Array, ttlMs?: number): void {
    const problem = this.#running.state.check(key, value)
    if (problem !== undefined) throw fail('bad-request', { reason: problem })
    this.#handle({ type: 'set-state', key, value, ttlMs })
  }

  removeState(key: string): void {
    this.#handle({ type: 'remove-state', key })
  }

  /** The keys of the ring, the primary one first; none if gossip is not encrypted. */
  ringKeys(): readonly Uint8Array[] {
    return this.#lanKeyring?.keys ?? []
  }

  /** Replaces the keys of this node alone, the primary one first, if gossip is encrypted. */
  replaceKeys(keys: readonly Uint8Array[]): void {
    const before = this.#keyring?.keys
    if (before === undefined || (before.length === keys.length && before.every((key, index) => equalBytes(key, keys[index]!)))) return
    this.#keyring!.replace(keys)
    this.#keepKeys('replace')
  }

  coordinate(node?: string): Coordinate | undefined {
    return this.#running.serf.coordinate(node)
  }

  /** This node will soon send to many members. For some seconds, reach is probed as fast as possible. */
  reachWanted(): void {
    this.#reach?.wanted()
  }

  async doctor(target?: string): Promise<DoctorReport> {
    const [report, multicast] = await Promise.all([this.#doctor.examine(target), target === undefined ? this.#reach?.examine() : undefined])
    return withMulticast(report, multicast)
  }

  /** Whether a member answers at its gossip port, by each protocol. Takes 2.5 s at most. */
  tryPorts(name: string): Promise<{ udp: boolean; tcp: boolean }> {
    return this.#doctor.tryPorts(name)
  }

  /**
   * Like `Serf.undecided`. Pending events are flushed first, so the main thread learns of the decided members before it gets this answer.
   */
  undecided(): { name: string; tags: Record<string, string> }[] {
    this.#outbox.flush()
    return this.#running.serf.undecided().map(({ name, tags }) => ({ name, tags: Object.fromEntries(tags) }))
  }

  gossipStats(): Record<string, number> {
    this.#outbox.flush()
    const { serf, state, broadcast, outbound } = this.#running
    const stats: Record<string, number> = {}
    for (const [part, counters] of Object.entries({
      serf: serf.stats(),
      state: state.stats(),
      tree: broadcast.stats(),
      outbound: { links: outbound.vouching?.linkCount ?? Number(outbound.own?.problem === undefined) },
      traffic: this.#sockets.counters,
      discovery: this.#discovery?.stats() ?? {},
      reach: this.#reach?.stats() ?? {},
    }))
      for (const [key, value] of Object.entries(counters)) if (typeof value === 'number') stats[`${part}.${key}`] = value
    return stats
  }

  async close(): Promise<void> {
    this.#ownAddress?.stop()
    this.#discovery?.close()
    await this.#reach?.close()
    this.#driver?.stop()
    this.#joins.close()
    this.#outbox.flush()
    this.#snapshot?.close()
    this.#rosterFile?.flush()
    await this.#sockets.close()
  }

  // ---- conversions for the main thread ----

  #member(member: SerfMember): ReturnType<typeof memberOf> {
    return memberOf(member, this.#clock.toWall(member.changedAt))
  }

  /** Converts the times in a verdict to wall-clock times. */
  #verdict(verdict: Verdict | undefined): Verdict | undefined {
    if (verdict === undefined) return undefined
    const wall = (time: number): number => Math.round(this.#clock.toWall(time))
    const { probe } = verdict
    return {
      ...verdict,
      at: wall(verdict.at),
      accusers: verdict.accusers.map(({ by, at }) => ({ by, at: wall(at) })),
      probe: probe && {
        ...probe,
        startedAt: wall(probe.startedAt),
        endedAt: wall(probe.endedAt),
        paths: probe.paths.map((path) => ({ ...path, sentAt: wall(path.sentAt) })),
      },
    }
  }

  #unreadable(from: string, kind: 'packet' | 'stream', reason: string): void {
    // The source port of a connection is random, so leave it out.
    this.#senders.unreadable(kind === 'packet' ? from : (parseAddress(from, 1)?.host ?? from), reason, this.#clock.now())
    const second = Math.floor(this.#clock.now() / 1000)
    if (second !== this.#unreadableSecond) this.#unreadableLines = 0
    this.#unreadableSecond = second
    if (this.#unreadableLines++ < MAX_UNREADABLE_LINES) this.#log('debug', `a ${kind} cannot be read`, { from, reason })
  }

  #log(...entry: LogEntry): void {
    this.#outbox.post({ type: 'log', entry })
  }
}

/** The members to rejoin: those that were alive. If there were none, those that had failed or stopped, since they may be back. */
function formerMembers(snapshot: readonly string[]): FormerMember[] {
  const { alive, members, stopped } = readSnapshot(snapshot, false)
  const former =
    alive.size > 0
      ? [...alive]
      : [...members, ...[...stopped].slice(-MAX_STOPPED_ASKED)].map(([name, { endpoint }]) => [name, endpoint] as const)
  return former.map(([name, endpoint]) => ({ name, address: textOf(endpoint) }))
}

function tagsOf(tags: Readonly<Record<string, string>>, swarmPort: number): ReadonlyMap<string, string> {
  return new Map([...Object.entries(tags), [POLYCAST_TAG, String(swarmPort)]])
}
