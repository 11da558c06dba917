/**
 * The sender of a reliable multicast session. It repairs as NORM does (RFC 5740), but with feedback by unicast and parity over large
 * blocks. docs/specs/07-multicast.md is the specification.
 *
 * Joining. Receivers get an invitation over TCP and send a join. The sender answers with a welcome to the group, so a receiver that reacts
 * to it has proved that multicast reaches it. Sending starts when all invited receivers are reached, or after a short wait.
 *
 * Sending. The data is a sequence of blocks. Each block is sealed and cut into k symbols, one per datagram. An erasure code adds parity
 * symbols, and any k symbols of a block restore it.
 *
 * Repair. A receiver that lacks symbols of a block requests that many. The sender gathers the requests for a moment and sends fresh parity
 * for the largest one. Each parity symbol helps every receiver, no matter which packets it lost. In a large group, receivers wait for a
 * random back-off before they ask, and the sender announces its planned repairs so that most need not ask at all. Only a window of recent
 * blocks can be repaired.
 *
 * Steering. Regular status packets tell the group how far the sender is, how long to back off and how often to report. The reports drive
 * the rate (`rate-control.ts`). A receiver that is too slow, silent or unreached is expelled, so that it cannot hold up the others. It gets
 * the rest of the content by another route.
 *
 * The end. After the last block, the status packets announce the end. The session is over when every member has reported completion, or
 * when no request has come for a while.
 *
 * Everything is sent to the group, and never to the address that a packet claims to come from. This file has membership, feedback, status
 * packets, and the start and end. `block-sender.ts` handles blocks and datagrams.
 */
import { defined } from '../../lib/json/optional-fields.ts'
import { assert } from '../../lib/assert.ts'
import { Timers } from '../../lib/timers.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { BlockSender } from './block-sender.ts'
import { isOfSession } from '../packets/data-packet.ts'
import { FeedbackGate } from './feedback-gate.ts'
import { FeedbackSteering } from './feedback-steering.ts'
import { PATIENT_ROUND_TRIPS } from '../packets/grtt.ts'
import { type Member, MemberTable } from './receiver-table.ts'
import { RepairDesk } from './repair-desk.ts'
import {
  DEFAULT_SENDER_LIMITS,
  type GoneReason,
  type SenderEnd,
  type SenderInput,
  type SenderLimits,
  type SenderOptions,
  type SenderOutput,
  type SenderStatus,
} from '../packets/session-machine-types.ts'
import {
  type ControlPacket,
  type ExpelReason,
  type JoinPacket,
  type NackPacket,
  type Position,
  type ReportPacket,
  SENDER_ID,
  decodeControlHeader,
  encodeControl,
  openControl,
  sessionIdBytes,
} from '../packets/session-packets.ts'
import { StallWatch } from './stall-watch.ts'
import { WelcomeDesk } from './welcome-desk.ts'

/** How often the members are checked for silence, ms. */
const SWEEP_MS = 50

/** An expelled member is reminded at most this often, ms. */
const TELL_AGAIN_MS = 50

/** If no receiver has joined after `startTimeoutMs`, the session waits this many times as long. On a busy machine they come late. */
const NOBODY_TIMES = 3

/** A welcomed receiver that repeats its join this often does not hear the group. One that was merely busy repeats it once or twice. */
const DEAF_JOINS = 4

/** The final status is sent this many times at once. A receiver that misses them all ends by its own timers. */
const FAREWELLS = 2

/** The names of the timers. */
type SenderTimer =
  /** The end of the wait for the invited receivers. */
  | 'start'
  | 'status'
  /** The next check of the members. */
  | 'sweep'

export class MulticastSender {
  readonly #options: SenderOptions
  readonly #limits: SenderLimits
  readonly #sessionId: Uint8Array
  readonly #blocks: BlockSender
  readonly #members: MemberTable
  readonly #steering: FeedbackSteering
  readonly #desk: WelcomeDesk
  readonly #stall: StallWatch
  readonly #repairs: RepairDesk
  readonly #gate: FeedbackGate
  readonly #timers: Timers<SenderTimer> = new Timers()
  readonly #counters = {
    controlPackets: 0,
    controlBytes: 0,
    nacks: 0,
    reports: 0,
    joins: 0,
    feedbackBytes: 0,
    foreignPackets: 0,
    malformedPackets: 0,
    forgedPackets: 0,
    replayedPackets: 0,
    limitedPackets: 0,
    refusedReceivers: 0,
  }
  #outputs: SenderOutput[] = []
  #phase: SenderStatus['phase'] = 'joining'
  #invited: ReadonlySet<string> = new Set()
  #counter = 0
  /** Blocks that `want-blocks` asked for and that have not come yet. */
  #wanted = 0
  #isEnded = false
  #statusPauseMs: number
  #quietEnds = 0
  #quietSince = 0
  #hasCompleted = false
  readonly #createdAt: number

  constructor(options: SenderOptions, now: number) {
    this.#options = options
    this.#createdAt = now
    this.#limits = { ...DEFAULT_SENDER_LIMITS, ...defined(options.limits) }
    const limits = this.#limits
    this.#sessionId = sessionIdBytes(options.parameters.sessionId)
    this.#members = new MemberTable(limits.maxReceivers)
    this.#steering = new FeedbackSteering(limits, now)
    this.#desk = new WelcomeDesk(limits, options.parameters.datagramBytes - options.cipher.controlOverheadBytes)
    this.#stall = new StallWatch(limits, this.#members, this.#steering, options.rate)
    this.#blocks = new BlockSender(options, limits, this.#stall, now)
    this.#repairs = new RepairDesk(limits, this.#blocks, this.#steering)
    this.#gate = new FeedbackGate(limits.maxPacketsPerReceiver, limits.maxUnknownPackets, 2 * limits.maxReceivers, now)
    this.#statusPauseMs = limits.minStatusMs
    this.#timers.set('start', now + limits.startTimeoutMs)
    this.#timers.set('status', now + limits.heartbeatMs)
    this.#timers.set('sweep', now + SWEEP_MS)
  }

  /** The largest payload of a block. */
  get maxPayloadBytes(): number {
    return this.#blocks.maxPayloadBytes
  }

  /** The current rate limit, bytes per second on the wire. */
  get rateBytesPerSec(): number {
    return this.#options.rate.rateBytesPerSec
  }

  handle(input: SenderInput, now: number): void {
    if (this.#phase === 'over') return
    switch (input.type) {
      case 'invited':
        this.#invited = new Set([...this.#invited, ...input.names])
        return this.#considerStart(now)
      case 'block':
        assert(this.#wanted > 0 && !this.#isEnded, 'a block that was asked for')
        this.#wanted--
        return this.#blocks.push(input.payload, input.isGiven === true)
      case 'end':
        this.#isEnded = true
        return this.#considerEnd(now)
      case 'packet':
        return this.#receive(input.from, input.bytes, now)
      case 'blocked':
        return this.#options.rate.blocked?.(now)
      case 'stop':
        return this.#finish('stopped', now)
    }
  }

  handleTimeout(now: number): void {
    if (this.#phase === 'over') return
    const timers = this.#timers
    const { rate } = this.#options
    if (now >= rate.nextDeadline()) rate.handleTimeout(now)
    while (now >= this.#desk.dueAt) this.#sendWelcome(now)
    if (timers.isDue('start', now)) this.#considerStart(now)
    if (timers.isDue('sweep', now)) this.#sweep(now)
    this.#expelSlow(now)
    if (this.#isOver()) return
    if (now >= this.#repairs.announceAt) this.#sendStatus(now)
    if (timers.isDue('status', now)) this.#statusDue(now)
  }

  nextDeadline(): number {
    if (this.#phase === 'over') return Infinity
    const sendAt = this.#phase === 'joining' ? Infinity : this.#blocks.nextDeadline()
    return Math.min(this.#timers.earliest(), this.#desk.dueAt, this.#repairs.announceAt, sendAt, this.#options.rate.nextDeadline())
  }

  drain(): SenderOutput[] {
    const outputs = this.#outputs
    this.#outputs = []
    return outputs
  }

  /**
   * The next datagram for the group, if the rate allows one now. Call it until it returns undefined. The buffer is reused later
   * (`limits.datagramSlots`). The call may produce outputs, so drain afterwards.
   */
  nextDatagram(now: number): Uint8Array | undefined {
    if (this.#phase === 'joining' || this.#phase === 'over') return undefined
    const blocks = this.#blocks
    const datagram = blocks.nextDatagram(now)
    if (this.#stall.takePoll()) this.#sendStatus(now, true)
    if (datagram === undefined) return undefined
    if (blocks.room > this.#wanted) this.#wantBlocks()
    if (blocks.isIdle) this.#becomeIdle(now)
    else if (this.#isEnded && this.#phase === 'sending') this.#considerEnd(now)
    return datagram
  }

  status(): SenderStatus {
    return {
      phase: this.#phase,
      receivers: this.#members.count,
      groupSize: this.#steering.groupSize,
      grttMs: this.#steering.grttMs,
      backoffMs: this.#steering.backoffMs,
      rateBytesPerSec: this.rateBytesPerSec,
      foundBytesPerSec: this.#options.rate.foundBytesPerSec,
      blocks: this.#blocks.sentBlocks,
      ...this.#blocks.counters,
      ...this.#counters,
      givenUpBlocks: this.#stall.givenUpBlocks,
      stalledMs: this.#stall.stalledMs,
    }
  }

  #receive(from: string, bytes: Uint8Array, now: number): void {
    const counters = this.#counters
    if (!isOfSession(bytes, this.#sessionId)) return void counters.foreignPackets++
    const header = decodeControlHeader(bytes)
    if (isWireError(header) || !header.isOfReceiver) return void counters.malformedPackets++
    const member = this.#members.ofId(header.senderId)
    if (member !== undefined && !member.replay.isNew(header.counter)) return void counters.replayedPackets++
    if (!this.#gate.admits(from, now)) return void counters.limitedPackets++
    const packet = openControl(this.#options.cipher, bytes, header)
    if (packet === undefined) return void counters.forgedPackets++
    if (isWireError(packet)) return void counters.malformedPackets++
    this.#gate.learn(from, now)
    counters.feedbackBytes += bytes.length
    if (packet.type === 'join') return this.#join(packet, member, header.senderId, header.counter, now)
    if (member === undefined || packet.type === 'status' || packet.type === 'welcome' || packet.type === 'expel') return
    if (packet.receiver !== member.receiver) return void counters.malformedPackets++
    member.replay.add(header.counter)
    if (member.gone !== undefined) return this.#tellAgain(member, now)
    member.heardAt = now
    if (packet.type === 'leave') return this.#remove(member, 'left', now)
    // A member's first packet is not counted. Each must send it once, so a longer back-off would not save it.
    if (member.isReached) this.#steering.count(bytes.length, now)
    this.#takePosition(member, packet, now)
    if (packet.type === 'nack') this.#takeNack(member, packet, now)
    else this.#takeReport(member, packet, now)
  }

  #join(packet: JoinPacket, known: Member | undefined, senderId: number, counter: number, now: number): void {
    this.#counters.joins++
    if (known !== undefined) {
      known.replay.add(counter)
      if (known.gone !== undefined) return this.#tellAgain(known, now)
      known.heardAt = now
      known.joinsAgain++
      return this.#desk.welcome(known, now)
    }
    // A join under a known name means that the receiver restarted. Its earlier membership is over.
    const before = this.#members.named(packet.name)
    if (before !== undefined) this.#remove(before, 'left', now, false)
    const member = this.#members.add(senderId, packet.name, this.#blocks.begunBlocks, now)
    if (member === undefined) {
      this.#counters.refusedReceivers++
      return this.#desk.refuse(senderId, now)
    }
    member.replay.add(counter)
    this.#steering.setMembers(this.#members.count)
    this.#outputs.push({ type: 'joined', name: packet.name, receiver: member.receiver, app: new Uint8Array(packet.app) })
    const { settleMs, startTimeoutMs } = this.#limits
    if (this.#phase === 'joining' && (this.#members.count === 2 || now - this.#createdAt > startTimeoutMs))
      this.#timers.setSooner('start', now + settleMs)
    this.#desk.welcome(member, now)
  }

  #sendWelcome(now: number): void {
    const { groupSize, reportMs } = this.#steering
    this.#send({ type: 'welcome', timestampUs: toUs(now), groupSize, reportMs, members: this.#desk.take(now) }, now)
  }

  /** Takes the position that every report and request carries. */
  #takePosition(member: Member, position: Position, now: number): void {
    if (this.#members.reach(member)) {
      this.#outputs.push({ type: 'reached', name: member.name, receiver: member.receiver })
      this.#considerStart(now)
    }
    if (position.firstMissing <= this.#blocks.takenBlocks) member.firstMissing = Math.max(member.firstMissing, position.firstMissing)
    if (position.echoUs === 0 && position.holdUs === 0) return
    member.hearsAt = Math.max(member.hearsAt, now - position.holdUs / 1000)
    member.rttMs = this.#steering.sampleRtt(position.echoUs, position.holdUs, toUs(now), now) ?? member.rttMs
  }

  #takeReport(member: Member, packet: ReportPacket, now: number): void {
    const { rate } = this.#options
    this.#counters.reports++
    const { receivedPackets, lostPackets, lossBursts, overrunPackets, queueUs, receivedBytesPerSec } = packet
    const queueMs = queueUs / 1000
    const { receiver, rttMs } = member
    rate.report({ receiver, receivedPackets, lostPackets, lossBursts, overrunPackets, queueMs, receivedBytesPerSec, rttMs }, now)
    this.#expelSlow(now)
    if (!packet.isComplete || this.#phase !== 'ending' || member.gone !== undefined) return
    this.#remove(member, 'complete', now)
  }

  #takeNack(member: Member, packet: NackPacket, now: number): void {
    this.#counters.nacks++
    if (this.#options.rate.isSlow(member.receiver)) return
    if (this.#repairs.take(packet, now)) this.#quietEnds = 0
  }

  #considerStart(now: number): void {
    if (this.#phase !== 'joining') return
    const isComplete = this.#invited.size > 0 && this.#members.reachedCount >= this.#invited.size
    if (!isComplete && now < this.#timers.get('start')) return
    const nobodyAt = this.#createdAt + NOBODY_TIMES * this.#limits.startTimeoutMs
    this.#timers.set('start', this.#members.count === 0 && now < nobodyAt ? nobodyAt : Infinity)
    if (this.#timers.get('start') < Infinity) return
    if (this.#members.count === 0) return this.#finish('nobody', now)
    this.#phase = 'sending'
    this.#steering.begin()
    // Receivers must know the back-off for this group size before the first packet is lost.
    this.#sendStatus(now)
    this.#wantBlocks()
    this.#considerEnd(now)
  }

  /** A method rather than a comparison, because TypeScript does not see that calls change the phase. */
  #isOver(): boolean {
    return this.#phase === 'over'
  }

  #wantBlocks(): void {
    if (this.#isEnded) return
    const count = this.#blocks.room - this.#wanted
    if (count <= 0) return
    this.#wanted += count
    this.#outputs.push({ type: 'want-blocks', count })
  }

  /** Once every block was sent, the end is announced. Receivers that have all blocks finish while others still ask. */
  #considerEnd(now: number): void {
    const { sentBlocks, takenBlocks, isIdle } = this.#blocks
    if (!this.#isEnded || this.#phase !== 'sending' || sentBlocks < takenBlocks) return
    this.#phase = 'ending'
    if (isIdle) this.#becomeIdle(now)
    else this.#sendStatus(now)
  }

  /** Nothing is left to send for now. Send a status at once: it is the only way for receivers to notice that they lost the last packets. */
  #becomeIdle(now: number): void {
    if (this.#isEnded) this.#phase = 'ending'
    this.#statusPauseMs = this.#limits.minStatusMs
    this.#quietEnds = 0
    this.#sendStatus(now)
  }

  #statusDue(now: number): void {
    if (this.#phase === 'ending' && this.#blocks.isIdle) {
      if (this.#quietEnds++ === 0) this.#quietSince = now
      const isPatient = now - this.#quietSince < PATIENT_ROUND_TRIPS * this.#steering.grttMs
      if (this.#quietEnds > this.#limits.endRepeats && !isPatient) return this.#finish('complete', now)
    }
    this.#sendStatus(now, this.#isStarting() || this.#stall.isStalled || this.#isBehind(now))
  }

  /** Whether the rate is waiting for reports, in a group small enough for all members to answer at once. */
  #isStarting(): boolean {
    return this.#phase === 'sending' && this.#options.rate.isStarting && this.#members.count <= this.#limits.smallGroup
  }

  /** Whether a member's last known position is so far behind that the window will soon wait for it. */
  #isBehind(now: number): boolean {
    const { firstBlock, sentBlocks, windowBlocks } = this.#blocks
    return this.#phase === 'sending' && this.#stall.isBehind(firstBlock, sentBlocks, windowBlocks, now)
  }

  #sendStatus(now: number, isPoll: boolean = false): void {
    if (this.#members.count <= this.#limits.exactGroup) this.#desk.remind(this.#members.active.values(), now)
    const blocks = this.#blocks
    this.#timers.set('status', now + (this.#isStarting() ? this.#limits.startStatusMs : this.#limits.statusMs))
    if (blocks.isIdle && this.#phase !== 'joining') {
      this.#timers.set('status', now + this.#statusPauseMs)
      const { endMs, heartbeatMs } = this.#limits
      this.#statusPauseMs =
        this.#phase === 'ending' ? Math.min(endMs, 1.2 * this.#statusPauseMs) : Math.min(heartbeatMs, 2 * this.#statusPauseMs)
    }
    blocks.requestsWithinMs = this.#steering.requestsWithinMs
    blocks.unaskedShare = this.#steering.unaskedShare
    // A large group is not polled, because the sender does not wait for its single members.
    const asksAll = isPoll && this.#members.count <= this.#limits.exactGroup
    if (asksAll) this.#stall.polled(now)
    this.#sendState(now, asksAll, false, false)
  }

  #sendState(now: number, isPoll: boolean, isOver: boolean, isStopped: boolean): void {
    const blocks = this.#blocks
    const { grttMs, backoffMs, aggregateMs, reportMs, groupSize } = this.#steering
    this.#send(
      {
        type: 'status',
        timestampUs: toUs(now),
        isEnd: this.#phase === 'ending' || (isOver && !isStopped),
        isOver,
        isPoll,
        isStopped,
        sequence: blocks.sequence % 2 ** 32,
        firstBlock: blocks.firstBlock,
        nextBlock: blocks.sentBlocks,
        grttUs: Math.round(grttMs * 1000),
        backoffUs: Math.round(backoffMs * 1000),
        aggregateUs: Math.round(aggregateMs * 1000),
        reportMs,
        groupSize,
        usualNeed: Math.min(255, Math.round(blocks.usualNeed)),
        repairs: isOver ? [] : this.#repairs.announce(now),
      },
      now,
    )
  }

  #sweep(now: number): void {
    const lateMs = now - this.#timers.get('sweep')
    this.#timers.set('sweep', now + SWEEP_MS)
    const { reachMs, receiverSilentMs } = this.#limits
    const { reportMs, grttMs } = this.#steering
    const patienceMs = PATIENT_ROUND_TRIPS * grttMs
    const silentMs = Math.max(receiverSilentMs, 4 * reportMs, patienceMs)
    this.#stall.forgive(SWEEP_MS)
    for (const member of this.#members.active.values()) {
      // While the sender itself had no CPU, the members' packets lay unread in its socket.
      member.heardAt = Math.min(now, member.heardAt + lateMs)
      const { joinedAt, heardAt, joinsAgain, isReached } = member
      if (now - heardAt > silentMs) this.#expel(member, isReached ? 'silent' : 'unreached', now)
      // A member that keeps repeating its join does not hear the group. One that just says little may be busy.
      else if (!isReached && joinsAgain >= DEAF_JOINS && now - joinedAt > Math.max(reachMs, 2 * reportMs, patienceMs))
        this.#expel(member, 'unreached', now)
    }
  }

  #expelSlow(now: number): void {
    for (const receiver of this.#options.rate.takeSlow()) {
      const member = this.#members.active.get(receiver)
      if (member !== undefined) this.#expel(member, 'slow', now)
    }
  }

  #expel(member: Member, reason: ExpelReason, now: number): void {
    member.toldAt = now
    this.#send({ type: 'expel', members: [{ receiver: member.receiver, reason }] }, now)
    this.#remove(member, reason, now)
  }

  /** An expelled member is still sending, so it may have missed its expulsion. */
  #tellAgain(member: Member, now: number): void {
    const reason = member.gone
    if (now - member.toldAt < TELL_AGAIN_MS || (reason !== 'slow' && reason !== 'silent' && reason !== 'unreached')) return
    member.toldAt = now
    this.#send({ type: 'expel', members: [{ receiver: member.receiver, reason }] }, now)
  }

  /** `mayFinish` is false if another member is about to take its place. */
  #remove(member: Member, reason: GoneReason, now: number, mayFinish: boolean = true): void {
    this.#members.remove(member, reason)
    if (reason === 'complete') this.#hasCompleted = true
    this.#steering.setMembers(this.#members.count)
    this.#outputs.push({ type: 'gone', name: member.name, receiver: member.receiver, reason })
    if (!mayFinish || this.#members.count > 0 || this.#phase === 'joining' || this.#phase === 'over') return
    this.#finish(this.#hasCompleted ? 'complete' : 'nobody', now)
  }

  #finish(reason: SenderEnd, now: number): void {
    if (this.#members.count > 0 || this.#phase !== 'joining')
      for (let i = 0; i < FAREWELLS; i++) this.#sendState(now, false, true, reason !== 'complete')
    this.#phase = 'over'
    // In a large group, all that is ever known of most members is that they stopped asking.
    const isLarge = this.#members.count > this.#limits.exactGroup
    const gone = reason === 'stopped' ? 'left' : isLarge ? 'complete' : 'silent'
    for (const { name, receiver } of this.#members.active.values()) this.#outputs.push({ type: 'gone', name, receiver, reason: gone })
    this.#outputs.push({ type: 'finished', reason })
  }

  #send(packet: ControlPacket, now: number): void {
    const bytes = encodeControl(this.#options.cipher, this.#sessionId, SENDER_ID, this.#counter++, packet)
    this.#counters.controlPackets++
    this.#counters.controlBytes += bytes.length
    this.#options.rate.sent(bytes.length, now)
    this.#outputs.push({ type: 'send', bytes })
  }
}

/** The sender's clock on the wire: µs modulo 2^32. */
function toUs(now: number): number {
  return (now * 1000) >>> 0
}
