/**
 * The prober checks whether members answer. SWIM §3.1, Lifeguard §IV, docs/specs/04-gossip.md §7.8.
 *
 * There are three reasons for a probe:
 * - `round`: all members are probed in turn.
 * - `watch`: the successor on the ring of names is probed again and again, so that every failure is noticed soon by some member.
 * - `confirm`: another node suspects a member, and the hash of both names selects this node to check whether its process is gone.
 *
 * A probe begins with a ping by packet. If the member is suspected, the accusation goes along, so that it can refute at once (buddy
 * system). If no ack comes in time, some other members are asked to ping it (indirect pings), and at the same time it is pinged on a
 * stream. A relay that gets no ack sends a nack, which shows that the relay is alive and reachable.
 *
 * A probe that ends without any answer raises a suspicion. The more this member doubts itself, the later its probes end. Missing nacks
 * increase that doubt.
 *
 * A refused stream shows that the host no longer has the process. The probe then ends as soon as another member has also failed to reach
 * it, since no better evidence can come. A stalled process still accepts connections, so it does not look like that.
 *
 * Under overload (`slowdown.ts`) probes are rarer, wait longer, and ask fewer relays.
 *
 * If a ping cannot even be sent, the other paths are tried at once. memberlist ends the probe at that point, and so never suspects a member
 * that a local firewall hides from it.
 */
import { endpointKey } from './endpoint.ts'
import { highestProtocol, recordOf, type Member } from './member-table.ts'
import type { Ack, Endpoint, PacketMessage, Ping, StreamMessage } from '../codec/memberlist-messages.ts'
import { hashUnits } from '../../lib/text-hash.ts'
import { remember } from '../../lib/remember.ts'
import { pingPatienceMs } from './profile.ts'
import type { SwimState } from './swim-state.ts'
import type { ProbeEvidence, ProbePath } from './verdict.ts'
import { isRefused } from './suspicion.ts'

/** The lowest protocols in which a member understands a ping on a stream, and answers with nacks. */
const STREAM_PING_PROTOCOL = 3
const NACK_PROTOCOL = 4
/** The most ended probes whose direct ack is still awaited. The oldest is forgotten. */
const MAX_OVERDUE = 8

type Path = { -readonly [Key in keyof ProbePath]: ProbePath[Key] } & {
  /** The key of the endpoint that the path leads to. */
  readonly key: string
}

type Why = 'round' | 'watch' | 'confirm'

interface Probe {
  readonly why: Why
  readonly sequence: number
  readonly member: Member
  /** The member's incarnation at the start of the probe. If it refutes meanwhile, the accusation is stale. */
  readonly incarnation: number
  readonly healthScore: number
  readonly paths: Path[]
  readonly startedAt: number
  /** When the indirect pings are sent. */
  indirectAt: number
  endsAt: number
  isIndirect: boolean
  expectedNacks: number
  stream: number | undefined
}

/** Callbacks for the results of probes. */
export interface ProbeListener {
  /** No path got an answer. */
  accuse(member: Member, incarnation: number, evidence: ProbeEvidence, now: number): void
  /** A member has sent the hash of its table. */
  compare(member: Member, tableHash: number, now: number): void
}

export class Prober {
  readonly #state: SwimState
  readonly #listener: ProbeListener
  /** By sequence number; at most one per member. */
  readonly #probes: Map<number, Probe> = new Map()
  /** The direct pings of ended probes that have had no ack, by sequence number. A late ack is a sign of overload. */
  readonly #overdue: Map<number, Path> = new Map()
  /** When the next member of the round is probed. It waits if the previous probe is still under way. */
  #roundAt: number
  /** The same for the watched member. */
  #watchAt: number

  constructor(state: SwimState, listener: ProbeListener, now: number) {
    const { random, profile } = state
    this.#state = state
    this.#listener = listener
    this.#roundAt = now + random.float() * profile.roundIntervalMs
    this.#watchAt = profile.watchIntervalMs === Infinity ? Infinity : now + random.float() * profile.watchIntervalMs
  }

  nextDeadline(): number {
    let roundAt = this.#roundAt
    let watchAt = this.#watchAt
    let next = Infinity
    for (const { why, isIndirect, indirectAt, endsAt } of this.#probes.values()) {
      if (why === 'round') roundAt = Infinity
      else if (why === 'watch') watchAt = Infinity
      next = Math.min(next, isIndirect ? endsAt : Math.min(indirectAt, endsAt))
    }
    return Math.min(next, roundAt, watchAt)
  }

  handleTimeout(now: number): void {
    for (const probe of [...this.#probes.values()]) {
      if (!probe.isIndirect && now >= probe.indirectAt) this.#askOthers(probe, now)
      if (now >= probe.endsAt && this.#probes.has(probe.sequence)) this.#fail(probe, now)
    }
    if (now >= this.#roundAt && !this.#isUnderWay('round')) this.#nextOfRound(now)
    if (now >= this.#watchAt && !this.#isUnderWay('watch')) this.#watch(now)
  }

  /** No more probes: this member leaves. */
  stop(): void {
    for (const probe of this.#probes.values()) this.#finish(probe)
    this.#roundAt = Infinity
    this.#watchAt = Infinity
  }

  /** Extends the running probes after a stall, since their answers may still be waiting to be read. */
  postpone(ms: number): void {
    for (const probe of this.#probes.values()) {
      probe.indirectAt += ms
      probe.endsAt += ms
    }
  }

  /** Another node suspects a member. About `confirmers` nodes, selected by the hash of the names, probe it themselves. */
  confirm(member: Member, now: number): void {
    const { profile, table, limits, self, isLeaving } = this.#state
    if (profile.confirmers === 0 || isLeaving || this.#isProbing(member)) return
    const share = hashUnits(self.node, hashUnits(member.node, member.incarnation)) / 0x1_0000_0000
    if (share * (table.size - 2) >= profile.confirmers) return
    if (this.#probes.size >= limits.maxConfirming + 2) return void this.#state.skippedProbes++
    // Open the stream at once too: it tells a process that is gone from a stalled one.
    this.#openStream(this.#start('confirm', member, now), now)
  }

  /** Returns whether the ack belongs to one of the probes. */
  handleAck({ sequence, payload, tableHash }: Ack, from: Endpoint, now: number): boolean {
    const probe = this.#probes.get(sequence)
    if (probe === undefined) return this.#overdueAck(sequence, from, now)
    const path = waiting(probe, endpointKey(from)) ?? probe.paths[0]!
    settle(path, 'ack', now)
    const passedMs = now - path.sentAt
    if (path.kind === 'direct') this.#state.slowdown.answered(path.via, passedMs, now)
    const isInTime = path.kind === 'direct' && passedMs <= this.#state.profile.probeTimeoutMs
    const rttMs = isInTime ? passedMs : undefined
    probe.member.lastRttMs = rttMs ?? probe.member.lastRttMs
    this.#state.awareness.apply(-1)
    this.#state.emit({ type: 'probed', node: probe.member.node, rttMs, payload })
    this.#finish(probe)
    if (tableHash !== undefined) this.#listener.compare(probe.member, tableHash, now)
    return true
  }

  #overdueAck(sequence: number, from: Endpoint, now: number): boolean {
    const path = this.#overdue.get(sequence)
    if (path === undefined || path.key !== endpointKey(from)) return false
    this.#overdue.delete(sequence)
    this.#state.slowdown.answered(path.via, now - path.sentAt, now)
    return true
  }

  /** A relay got no answer. Only relays that were asked count, each once. */
  handleNack(sequence: number, from: Endpoint, now: number): void {
    const probe = this.#probes.get(sequence)
    if (probe === undefined) return
    const key = endpointKey(from)
    // A relay with several addresses may answer from a different one.
    const isKnown = probe.paths.some((path) => path.key === key)
    const path = isKnown ? waiting(probe, key) : probe.paths.find(({ kind, outcome }) => kind === 'indirect' && outcome === 'silent')
    if (path?.kind !== 'indirect') return
    settle(path, 'nack', now)
    this.#endEarly(probe, now)
  }

  /** A packet could not be sent. Only its destination is known, not which packet it was. */
  sendFailed(to: Endpoint, reason: string, now: number): void {
    const key = endpointKey(to)
    for (const probe of [...this.#probes.values()]) {
      const path = waiting(probe, key)
      if (path === undefined) continue
      settle(path, 'failed', now, reason)
      if (path.kind === 'direct' && !probe.isIndirect) this.#askOthers(probe, now)
      else this.#endEarly(probe, now)
    }
  }

  /** Returns whether the stream belongs to one of the probes. */
  streamAnswered(stream: number, message: StreamMessage, now: number): boolean {
    return this.#streamEnded(stream, (probe, path) => {
      const isAck = message.type === 'ack' && message.sequence === probe.sequence
      settle(path, isAck ? 'ack' : 'failed', now, isAck ? undefined : 'the answer on the stream was no ack of this ping')
    })
  }

  streamFailed({ stream, reason, isRefused }: { stream: number; reason: string; isRefused?: boolean }, now: number): boolean {
    return this.#streamEnded(stream, (probe, path) => {
      settle(path, isRefused === true ? 'refused' : 'failed', now, reason)
      this.#endEarly(probe, now)
    })
  }

  #streamEnded(stream: number, note: (probe: Probe, path: Path) => void): boolean {
    for (const probe of this.#probes.values()) {
      if (probe.stream !== stream) continue
      probe.stream = undefined
      const path = probe.paths.find(({ kind }) => kind === 'stream')
      if (path !== undefined) note(probe, path)
      return true
    }
    return false
  }

  // ---- a probe, from its start to its end ----

  #nextOfRound(now: number): void {
    const { table, profile, slowdown } = this.#state
    const member = table.nextToProbe(now, profile.gossipToTheDeadMs, (forgotten) => this.#forget(forgotten))
    this.#roundAt = now + profile.roundIntervalMs * slowdown.factor
    if (member !== undefined && !this.#isProbing(member)) this.#start('round', member, now)
  }

  #watch(now: number): void {
    const { table, profile, slowdown } = this.#state
    const member = table.nextOnRing()
    this.#watchAt = now + profile.watchIntervalMs * slowdown.factor
    if (member !== undefined && !this.#isProbing(member)) this.#start('watch', member, now)
  }

  #isUnderWay(wanted: Why): boolean {
    for (const { why } of this.#probes.values()) if (why === wanted) return true
    return false
  }

  #isProbing(wanted: Member): boolean {
    for (const { member } of this.#probes.values()) if (member === wanted) return true
    return false
  }

  #start(why: Why, member: Member, now: number): Probe {
    const { profile, awareness, slowdown } = this.#state
    const patienceMs = pingPatienceMs(profile, member.lastRttMs)
    // memberlist's timeout for the direct ping does not grow with the doubt. A shortened timeout does, up to memberlist's.
    const directMs = Math.min(awareness.scale(patienceMs), Math.max(patienceMs, profile.probeTimeoutMs))
    const probe: Probe = {
      why,
      sequence: this.#state.nextSequence(),
      member,
      incarnation: member.incarnation,
      healthScore: awareness.score,
      paths: [pathTo('direct', member, now)],
      startedAt: now,
      indirectAt: now + directMs * slowdown.factor,
      endsAt: now + Math.max(awareness.scale(profile.probeIntervalMs), profile.probeIntervalMs * slowdown.factor),
      isIndirect: false,
      expectedNacks: 0,
      stream: undefined,
    }
    this.#probes.set(probe.sequence, probe)
    const messages: PacketMessage[] = [this.#pingFor(probe)]
    if (member.state !== 'alive') {
      messages.push({ type: 'suspect', incarnation: member.incarnation, node: member.node, from: this.#state.self.node })
    }
    this.#state.send(member.endpoint, member.node, messages)
    return probe
  }

  #askOthers(probe: Probe, now: number): void {
    const { table, profile, slowdown, self, source } = this.#state
    const { member, sequence } = probe
    probe.isIndirect = true
    if (this.#endEarly(probe, now)) return
    const count = Math.ceil(profile.indirectChecks / slowdown.factor)
    const relays = table.pick(count, (other) => other !== self && other !== member && other.state === 'alive')
    const { address: target, port } = member.endpoint
    for (const relay of relays) {
      const nack = highestProtocol(relay) >= NACK_PROTOCOL
      if (nack) probe.expectedNacks++
      probe.paths.push(pathTo('indirect', relay, now))
      this.#state.send(relay.endpoint, relay.node, [{ type: 'indirect-ping', sequence, target, port, node: member.node, nack, ...source }])
    }
    this.#openStream(probe, now)
  }

  #openStream(probe: Probe, now: number): void {
    const { member, paths } = probe
    if (highestProtocol(member) < STREAM_PING_PROTOCOL || paths.some(({ kind }) => kind === 'stream')) return
    probe.stream = this.#state.nextStream()
    paths.push(pathTo('stream', member, now))
    const message = this.#pingFor(probe)
    this.#state.emit({ type: 'open-stream', stream: probe.stream, to: member.endpoint, node: member.node, message })
  }

  /** Ends a probe that can learn nothing more: the stream was refused, and another member bears that out or no relay can. */
  #endEarly(probe: Probe, now: number): boolean {
    const { member, paths, isIndirect } = probe
    if (this.#state.profile.refusedSuspicionMs === Infinity || !isIndirect || !isRefused(probe)) return false
    const relays = paths.filter(({ kind }) => kind === 'indirect')
    const isBorneOut = member.state === 'suspect' || relays.some(({ outcome }) => outcome === 'nack')
    if (!isBorneOut && (relays.length === 0 || relays.some(({ outcome }) => outcome === 'silent'))) return false
    this.#fail(probe, now)
    return true
  }

  /** Ends a probe that got no ack by packet. An ack on the stream still counts as success, but the lost packets are reported. */
  #fail(probe: Probe, now: number): void {
    const { awareness } = this.#state
    const evidence = this.#evidenceOf(probe, now)
    const { member, incarnation, paths } = probe
    this.#finish(probe)
    if (paths.some(({ kind, outcome }) => kind === 'stream' && outcome === 'ack')) {
      awareness.apply(-1)
      this.#state.emit({ type: 'probed', node: member.node, rttMs: undefined, payload: undefined })
      return this.#state.emit({ type: 'packets-lost', node: member.node, evidence })
    }
    const nacks = paths.filter(({ outcome }) => outcome === 'nack').length
    // A refusal was heard, so this member's own reception works, and its doubt does not grow.
    if (!isRefused(probe)) awareness.apply(probe.expectedNacks > 0 ? Math.max(probe.expectedNacks - nacks, 0) : 1)
    // A second silence at the same moment adds little. It is only noted; a later probe of the round may confirm the suspicion.
    if (probe.why === 'confirm' && !isRefused(probe)) return this.#state.suspicions.noteProbe(member.node, evidence, now)
    this.#listener.accuse(member, incarnation, evidence, now)
  }

  #finish(probe: Probe): void {
    if (probe.stream !== undefined) this.#state.emit({ type: 'close-stream', stream: probe.stream })
    this.#probes.delete(probe.sequence)
    const direct = probe.paths[0]!
    if (direct.outcome === 'silent') remember(this.#overdue, probe.sequence, direct, MAX_OVERDUE)
  }

  #forget(member: Member): void {
    this.#state.emit({ type: 'forgotten', member: recordOf(member) })
  }

  /** A ping to a Polycast member only says which parts the ack should have. It needs no source: the ack goes back to the sender. */
  #pingFor({ why, sequence, member }: Probe): Ping {
    const { options, source, profile } = this.#state
    const { node } = member
    if (options.isPeer?.(node) !== true) return { type: 'ping', sequence, node, ...source }
    const isOfRound = why === 'round'
    return {
      type: 'ping',
      sequence,
      node,
      isBrief: !isOfRound || options.layer?.wantsPayload() !== true,
      wantsTableHash: isOfRound && profile.agreedExchangeEvery > 1,
    }
  }

  #evidenceOf({ member, startedAt, healthScore, paths }: Probe, now: number): ProbeEvidence {
    return {
      by: this.#state.self.node,
      about: member.node,
      startedAt,
      endedAt: now,
      healthScore,
      lastRttMs: member.lastRttMs,
      paths: paths.map(({ kind, via, sentAt, outcome, afterMs, reason }) => ({ kind, via, sentAt, outcome, afterMs, reason })),
    }
  }
}

function pathTo(kind: ProbePath['kind'], member: Member, now: number): Path {
  return {
    kind,
    via: member.node,
    sentAt: now,
    outcome: 'silent',
    afterMs: undefined,
    reason: undefined,
    key: endpointKey(member.endpoint),
  }
}

/** The packet path to an endpoint that has had no answer yet. */
function waiting(probe: Probe, key: string): Path | undefined {
  return probe.paths.find((path) => path.key === key && path.kind !== 'stream' && path.outcome === 'silent')
}

function settle(path: Path, outcome: ProbePath['outcome'], now: number, reason?: string): void {
  path.outcome = outcome
  path.afterMs = now - path.sentAt
  path.reason = reason
}
