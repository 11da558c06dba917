/**
 * A receiver of a reliable multicast session. `multicast-sender.ts` explains the protocol, and docs/specs/07-multicast.md specifies it.
 *
 * The receiver listens to the group, and sends all its own packets to the sender by unicast. It repeats its join until a welcome names it.
 * Its first report then proves that it hears the group.
 *
 * It collects the symbols of each block, and decodes the block as soon as it has any k of them. If a block's run ends with symbols missing,
 * it requests that many. In a large group it waits for a random back-off first, and stays silent if the sender announces a repair that is
 * large enough. It also reports its loss and queueing delay regularly, and these reports set the session's rate.
 *
 * When the end is known and every block is decoded or given up, the receiver is complete. It lingers briefly so that the sender hears of
 * it. It also ends if it is expelled or refused, or if the group falls silent.
 *
 * This file has joining, the timers of requests and reports, the status packets and the end. `block-receiver.ts` handles the blocks.
 */
import { defined } from '../../lib/json/optional-fields.ts'
import { assert } from '../../lib/assert.ts'
import { utf8Encode } from '../../lib/bytes.ts'
import type { Random } from '../../lib/random.ts'
import { Timers } from '../../lib/timers.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { BlockReceiver } from './block-receiver.ts'
import { DATA_FIELDS, DATA_TYPE, DataHeader, SESSION_ID_BYTES, isOfSession, readU32 } from '../packets/data-packet.ts'
import { DelayMeter } from './delay-meter.ts'
import { PATIENT_ROUND_TRIPS } from '../packets/grtt.ts'
import { LossMeter } from './loss-meter.ts'
import { ReplayWindow } from '../packets/replay-window.ts'
import { RequestPlan } from './request-plan.ts'
import {
  DEFAULT_RECEIVER_LIMITS,
  DEFAULT_SENDER_LIMITS,
  type ReceiverEnd,
  type ReceiverInput,
  type ReceiverLimits,
  type ReceiverOptions,
  type ReceiverOutput,
  type ReceiverStatus,
} from '../packets/session-machine-types.ts'
import {
  type ControlPacket,
  MAX_APP_BYTES,
  MAX_NAME_BYTES,
  type Position,
  REFUSED,
  type StatusPacket,
  type WelcomePacket,
  decodeControlHeader,
  encodeControl,
  openControl,
  sessionIdBytes,
} from '../packets/session-packets.ts'

/** A group whose report interval exceeds this, ms, is large. The sender does not wait for single reports there. */
const PROMPT_REPORT_MS = 1000

/** In groups up to this size, a receiver that loses more than this share reports early, at most once per `PROMPT_MS`. */
const PROMPT_GROUP = 64
const PROMPT_LOSS = 0.1
const PROMPT_MS = 20

/** Joins are not spread over time if at most this many receivers were invited. */
const UNSPREAD_JOINS = 8

/** A leave is sent this many times, because nothing acknowledges it. */
const FAREWELLS = 2

/** How often the linger timer may restart. */
const MAX_LINGERS = 8
/** This receiver's index until a welcome assigns it one. It shares the value of `REFUSED`, which is never a real index. */
const NOT_WELCOMED = REFUSED

/** The names of the timers. */
type ReceiverTimer = 'join' | 'nack' | 'report' | 'silent' | 'linger'

export class MulticastReceiver {
  readonly #options: ReceiverOptions
  readonly #limits: ReceiverLimits
  readonly #random: Random
  readonly #sessionId: Uint8Array
  readonly #sessionWords: DataView
  readonly #senderId: number
  readonly #blocks: BlockReceiver
  readonly #loss = new LossMeter()
  readonly #delay = new DelayMeter()
  readonly #replay = new ReplayWindow()
  readonly #requests: RequestPlan
  readonly #header = new DataHeader()
  readonly #timers: Timers<ReceiverTimer> = new Timers()
  readonly #counters = {
    lostPackets: 0,
    overrunPackets: 0,
    nacks: 0,
    reports: 0,
    feedbackBytes: 0,
    foreignPackets: 0,
    malformedPackets: 0,
    forgedPackets: 0,
    replayedPackets: 0,
  }
  #outputs: ReceiverOutput[] = []
  #phase: ReceiverStatus['phase'] = 'joining'
  #receiver = NOT_WELCOMED
  #counter = 0
  #isHeard = false
  #joinPauseMs: number
  /** The session's number of blocks, once it is known. */
  #end = Infinity
  #lingers = 0
  /** The latest values from the sender. */
  #reportMs = 100
  #grttMs = 0
  #echoUs = 0
  #echoAt = -Infinity
  #hasEcho = false
  #reportedAt: number
  #reportedBytes = 0
  #overrun = 0

  constructor(options: ReceiverOptions, now: number) {
    assert(options.app.length <= MAX_APP_BYTES, 'at most 1100 bytes of needs')
    assert(utf8Encode(options.name).length <= MAX_NAME_BYTES, 'a name of at most 255 bytes')
    this.#options = options
    this.#limits = { ...DEFAULT_RECEIVER_LIMITS, ...defined(options.limits) }
    this.#random = options.random
    this.#sessionId = sessionIdBytes(options.parameters.sessionId)
    this.#sessionWords = new DataView(Uint8Array.from(this.#sessionId).buffer)
    this.#senderId = 1 + this.#random.below(0xffff) * 2 ** 32 + this.#random.uint32()
    this.#blocks = new BlockReceiver(options, this.#limits, this.#loss, (output) => this.#outputs.push(output))
    this.#requests = new RequestPlan(this.#limits, this.#random, this.#blocks, this.#loss, now)
    const { joinSpreadMs, joinRetryMs, unreachedMs } = this.#limits
    const invited = options.invited ?? 1
    const spreadMs = invited <= UNSPREAD_JOINS ? 0 : this.#random.float() * invited * joinSpreadMs
    this.#joinPauseMs = joinRetryMs
    this.#reportedAt = now
    this.#timers.set('join', now + spreadMs)
    this.#timers.set('silent', now + spreadMs + unreachedMs)
  }

  /** Whether all blocks were sent once, so that only repairs remain. */
  get isEndKnown(): boolean {
    return this.#end < Infinity
  }

  handle(input: ReceiverInput, now: number): void {
    if (this.#phase === 'over') return
    switch (input.type) {
      case 'packet':
        return this.#receive(input.bytes, now)
      case 'packets':
        return this.#receiveAll(input.bytes, input.datagramBytes, now)
      case 'overrun':
        this.#overrun += input.packets
        this.#counters.overrunPackets += input.packets
        return
      case 'skip':
        this.#blocks.skip(input.block)
        return this.#considerEnd(now)
      case 'leave':
        if (this.#receiver !== NOT_WELCOMED) for (let i = 0; i < FAREWELLS; i++) this.#send({ type: 'leave', receiver: this.#receiver })
        return this.#finish('left')
    }
  }

  handleTimeout(now: number): void {
    const timers = this.#timers
    if (this.#phase === 'over') return
    if (timers.isDue('linger', now)) return this.#finish('complete')
    if (timers.isDue('silent', now) && this.#phase !== 'complete') return this.#finish(this.#isHeard ? 'silent' : 'unreached')
    if (timers.isDue('join', now)) this.#join(now)
    if (timers.isDue('report', now)) this.#report(now)
    if (timers.isDue('nack', now)) this.#nack(now)
  }

  nextDeadline(): number {
    if (this.#phase === 'over') return Infinity
    return this.#timers.earliest()
  }

  drain(): ReceiverOutput[] {
    if (this.#outputs.length === 0) return []
    const outputs = this.#outputs
    this.#outputs = []
    return outputs
  }

  /** Takes back the payload of a `block` output, so that its memory serves a later block. The caller must not use it afterwards. */
  recycle(payload: Uint8Array): void {
    this.#blocks.recycle(payload)
  }

  status(): ReceiverStatus {
    const blocks = this.#blocks.counters
    return {
      ...blocks,
      ...this.#counters,
      phase: this.#phase,
      openBlocks: this.#blocks.open.size,
      suppressedNacks: this.#requests.suppressed,
      lostPackets: this.#counters.lostPackets + Math.max(0, this.#loss.lostPackets),
      queueMs: this.#delay.queueMs,
      malformedPackets: blocks.malformedPackets + this.#counters.malformedPackets,
      forgedPackets: blocks.forgedPackets + this.#counters.forgedPackets,
    }
  }

  #receiveAll(bytes: Uint8Array, datagramBytes: number, now: number): void {
    assert(datagramBytes > 0, 'datagrams that are not empty')
    for (let at = 0; at < bytes.length && this.#phase !== 'over';) {
      const count = this.#blocks.receiveStreak(bytes, at, datagramBytes, this.#sessionWords, now)
      if (count === 0) {
        this.#receive(bytes.subarray(at, (at += datagramBytes)), now)
        continue
      }
      at += count * datagramBytes
      const timestampUs = readU32(bytes, at - datagramBytes + DATA_FIELDS.timestamp)
      this.#delay.add(timestampUs, now, count)
      this.#echo(timestampUs, now)
    }
  }

  #receive(bytes: Uint8Array, now: number): void {
    if (!isOfSession(bytes, this.#sessionId)) return void this.#counters.foreignPackets++
    if (bytes[SESSION_ID_BYTES] === DATA_TYPE) return this.#receiveData(bytes, now)
    const header = decodeControlHeader(bytes)
    if (isWireError(header) || header.isOfReceiver) return void this.#counters.malformedPackets++
    if (!this.#replay.isNew(header.counter)) return void this.#counters.replayedPackets++
    const packet = openControl(this.#options.cipher, bytes, header)
    if (packet === undefined) return void this.#counters.forgedPackets++
    if (isWireError(packet)) return void this.#counters.malformedPackets++
    this.#replay.add(header.counter)
    if (packet.type === 'status') this.#grttMs = Math.min(packet.grttUs / 1000, DEFAULT_SENDER_LIMITS.maxGrttMs)
    this.#hear(now)
    if (packet.type === 'status') return this.#takeStatus(packet, now)
    if (packet.type === 'welcome') return this.#takeWelcome(packet, now)
    if (packet.type === 'expel' && packet.members.some(({ receiver }) => receiver === this.#receiver)) this.#finish('expelled')
  }

  #receiveData(bytes: Uint8Array, now: number): void {
    const header = this.#header
    if (!header.read(bytes)) return void this.#counters.malformedPackets++
    if (this.#phase === 'complete') return
    const blocks = this.#blocks
    const openBefore = blocks.open.size
    if (blocks.receive(header, bytes, now)) this.#hear(now)
    this.#delay.add(header.timestampUs, now)
    this.#echo(header.timestampUs, now)
    if (header.remaining === 0) {
      blocks.check(now)
      this.#considerReport(now)
    }
    // A run or a block has begun or ended, so the next request may have changed.
    if (header.remaining === 0 || header.index === 0 || blocks.open.size !== openBefore) {
      this.#planNack(now)
      this.#considerEnd(now)
    }
  }

  #hear(now: number): void {
    this.#timers.set('silent', now + Math.max(this.#limits.silentMs, PATIENT_ROUND_TRIPS * this.#grttMs))
    if (this.#isHeard) return
    this.#isHeard = true
    this.#outputs.push({ type: 'heard' })
  }

  #echo(timestampUs: number, now: number): void {
    this.#echoUs = timestampUs
    this.#echoAt = now
    this.#hasEcho = true
  }

  #takeWelcome(packet: WelcomePacket, now: number): void {
    this.#echo(packet.timestampUs, now)
    this.#requests.setGroupSize(packet.groupSize)
    this.#reportMs = packet.reportMs
    if (this.#receiver !== NOT_WELCOMED) return
    const entry = packet.members.find(({ senderId }) => senderId === this.#senderId)
    if (entry === undefined) return
    if (entry.receiver === REFUSED) return this.#finish('refused')
    this.#receiver = entry.receiver
    this.#timers.delete('join')
    this.#phase = 'receiving'
    this.#outputs.push({ type: 'welcomed', receiver: entry.receiver, firstBlock: entry.firstBlock })
    this.#blocks.start(entry.firstBlock)
    const spreadMs = packet.groupSize <= UNSPREAD_JOINS ? 0 : Math.min(packet.reportMs, packet.groupSize * this.#limits.joinSpreadMs)
    // The first report proves that the group is heard.
    this.#timers.set('report', now + this.#random.float() * spreadMs)
    if (spreadMs === 0) this.#report(now)
    this.#blocks.check(now)
    this.#planNack(now)
    this.#considerEnd(now)
  }

  #takeStatus(packet: StatusPacket, now: number): void {
    this.#echo(packet.timestampUs, now)
    this.#requests.takeStatus(packet)
    this.#reportMs = packet.reportMs
    if (this.#phase === 'complete') return this.#lingerOn(packet, now)
    this.#loss.reach(packet.sequence, now)
    if (this.#receiver !== NOT_WELCOMED && !this.#blocks.learn(packet.firstBlock, packet.nextBlock)) return this.#finish('silent')
    if (packet.isEnd) {
      this.#end = packet.nextBlock
      if (this.#phase === 'receiving') this.#phase = 'ending'
    }
    if (packet.isOver) {
      this.#blocks.giveUpAll()
      return packet.isStopped || this.#end === Infinity ? this.#finish('stopped') : this.#finish('complete')
    }
    this.#blocks.check(now)
    this.#requests.suppress(packet, now)
    if (packet.isPoll) this.#reportSoon(now)
    this.#planNack(now)
    this.#considerEnd(now)
  }

  #planNack(now: number): void {
    this.#timers.set('nack', this.#receiver === NOT_WELCOMED ? Infinity : this.#requests.nextAt(now))
  }

  #nack(now: number): void {
    const { parameters, cipher } = this.#options
    const position = this.#position(now)
    const planned = this.#requests.take(parameters.datagramBytes - cipher.controlOverheadBytes, now)
    if (planned !== undefined) {
      this.#counters.nacks++
      this.#send({ type: 'nack', ...position, ...planned })
    }
    this.#planNack(now)
  }

  /** Reports at once in a small group. Otherwise it picks a random delay, so that not all receivers answer together. */
  #reportSoon(now: number): void {
    const { backoffMs } = this.#requests
    if (backoffMs === 0) return this.#report(now)
    const spreadMs = this.#reportMs <= PROMPT_REPORT_MS ? backoffMs : this.#reportMs
    this.#timers.setSooner('report', now + this.#random.float() * spreadMs)
  }

  /** Reports heavy loss early, if the group is small enough for that. The rate depends on it, and so does whether the others wait. */
  #considerReport(now: number): void {
    if (this.#requests.groupSize > PROMPT_GROUP || now - this.#reportedAt < PROMPT_MS) return
    const { receivedPackets, lostPackets } = this.#loss
    if (lostPackets > PROMPT_LOSS * (receivedPackets + lostPackets)) this.#report(now)
  }

  #report(now: number): void {
    this.#timers.set('report', now + this.#reportMs * (0.75 + this.#random.float() / 2))
    if (this.#receiver === NOT_WELCOMED) return
    const { received, lost, bursts } = this.#loss.take()
    this.#counters.lostPackets += lost
    const { receivedBytes } = this.#blocks.counters
    const elapsedMs = Math.max(1, now - this.#reportedAt)
    this.#counters.reports++
    this.#send({
      type: 'report',
      ...this.#position(now),
      isComplete: this.#phase === 'complete',
      receivedPackets: received,
      lostPackets: lost,
      lossBursts: bursts,
      overrunPackets: this.#overrun,
      queueUs: Math.round(1000 * this.#delay.take()),
      receivedBytesPerSec: Math.round(((receivedBytes - this.#reportedBytes) * 1000) / elapsedMs),
    })
    this.#overrun = 0
    this.#reportedAt = now
    this.#reportedBytes = receivedBytes
  }

  #position(now: number): Position {
    return {
      receiver: this.#receiver,
      echoUs: this.#echoUs,
      holdUs: this.#hasEcho ? Math.min(0xffffffff, Math.max(1, Math.round((now - this.#echoAt) * 1000))) : 0,
      sequence: Math.max(0, this.#loss.next) % 2 ** 32,
      firstMissing: this.#blocks.firstMissing,
    }
  }

  #join(now: number): void {
    this.#send({ type: 'join', name: this.#options.name, app: this.#options.app })
    // Retry no sooner than an answer can come. At a busy sender, more joins only lengthen the queue in which the first one waits.
    this.#timers.set('join', now + Math.max(this.#joinPauseMs, this.#grttMs) * (0.75 + this.#random.float() / 2))
    // A receiver that hears the session but has not joined misses blocks, so it retries fast. In a large group that would be a storm.
    const isUrgent = this.#isHeard && (this.#options.invited ?? 1) <= PROMPT_GROUP
    this.#joinPauseMs = Math.min(isUrgent ? this.#limits.joinRetryMs : this.#limits.maxJoinRetryMs, 1.5 * this.#joinPauseMs)
  }

  #considerEnd(now: number): void {
    if (this.#phase !== 'ending' || this.#blocks.firstMissing < this.#end) return
    this.#phase = 'complete'
    this.#timers.delete('nack')
    this.#timers.set('linger', now + this.#limits.lingerMs)
    this.#outputs.push({ type: 'complete' })
    this.#reportSoon(now)
  }

  /**
   * Handles a status packet that arrives after this receiver is complete. The sender may not have heard of that, so the receiver lingers
   * on.
   */
  #lingerOn(packet: StatusPacket, now: number): void {
    if (packet.isOver) return this.#finish('complete')
    if (this.#lingers++ < MAX_LINGERS) this.#timers.set('linger', now + this.#limits.lingerMs)
    // In a large group the sender does not wait for this report. Redrawing its delay at each status would make it come far too soon.
    if (this.#reportMs <= PROMPT_REPORT_MS) this.#reportSoon(now)
  }

  #finish(reason: ReceiverEnd): void {
    if (this.#phase !== 'complete' && reason === 'complete') this.#outputs.push({ type: 'complete' })
    this.#phase = 'over'
    this.#outputs.push({ type: 'ended', reason })
  }

  #send(packet: ControlPacket): void {
    const bytes = encodeControl(this.#options.cipher, this.#sessionId, this.#senderId, this.#counter++, packet)
    this.#counters.feedbackBytes += bytes.length
    this.#outputs.push({ type: 'send', bytes })
  }
}
