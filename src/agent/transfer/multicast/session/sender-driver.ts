/**
 * Drives the sender machine of one session. Datagrams go out through a connected socket, which is faster. Feedback comes to a second
 * socket, which shares its port with other sessions.
 */
import type { MulticastSender } from '../../../../core/multicast/sender/multicast-sender.ts'
import type { SenderOutput } from '../../../../core/multicast/packets/session-machine-types.ts'
import { isOfSession } from '../../../../core/multicast/packets/data-packet.ts'
import { sessionIdBytes } from '../../../../core/multicast/packets/session-packets.ts'
import { fail } from '../../../../system/errors.ts'
import { openGroupSocket, type GroupSocket } from '../sockets/group-socket.ts'
import type { NetworkInterface } from '../../../../system/network/interfaces.ts'
import { openFeedbackSocket } from '../sockets/feedback-socket.ts'
import type { LinkSocket } from '../sockets/link-socket.ts'
import { markLowerEffort } from '../../../../system/sockets/lower-effort.ts'
import { handleOf } from '../../../../system/sockets/system-calls.ts'
import type { DriverOwner } from './driver-owner.ts'
import type { Paced, Pacer } from './session-pacer.ts'
import type { SenderEvent, SenderSettings } from './session-protocol.ts'

/**
 * The size of the send buffer, in ms of the rate.
 *
 * A larger buffer is a queue in this host, which the rate control would mistake for one on the path. With 256 KiB, a session on 50 Mbit/s
 * took 1.3 times as long as the link needs.
 *
 * With a smaller buffer, other programs of this host that keep a queue of some milliseconds crowd the session out. With 64 KiB it got 280
 * of 1,000 Mbit/s beside one TCP flow, regardless of its rate.
 */
const SEND_BUFFER_MS = 10
const MIN_SEND_BUFFER_BYTES = 64 * 1024
const MAX_SEND_BUFFER_BYTES = 2 * 1024 * 1024
/** A scavenger gives way to others in this host's queue too, so its buffer holds just one message. */
const SCAVENGER_SEND_BUFFER_BYTES = 16 * 1024
/**
 * When the buffer has been full, it is sized for at most this many times the rate that the system actually took. Otherwise a rate that has
 * not found its link yet would build a buffer of seconds. Welcomes would wait in it until their receivers count as deaf. With a factor of
 * two instead of ten, a sender that a busy machine wakes every 100 ms never filled its link again.
 */
const TAKEN_FACTOR = 10
/**
 * One message to the system holds at most the bytes that are sent in this many ms, as with TCP's segments.
 * A slow interface splits longer messages, and every hop and receiver then handles their datagrams one by one.
 */
const BUNDLE_MS = 1.8
/** The buffer is resized when it is off by this factor. */
const SEND_BUFFER_SLACK = 1.5
/** Limit for the datagrams sent in one turn, before feedback is read. */
const BURST_DATAGRAMS = 64
/**
 * A turn waits until this many datagrams are due, unless that takes too long, so that they go to the system together. For large datagrams
 * it waits for fewer, because the pacing allows only 96 KiB at once.
 */
const GATHERED_DATAGRAMS = 32
const MAX_GATHERED_BYTES = 48 * 1024
/** Bounds for the time between two sending turns, ms. They are shorter than timers allow, and than the pacing's catch-up. */
const MIN_STEP_MS = 0.15
const MAX_STEP_MS = 1.9
/** When the send buffer is full, wait until this share of it should have drained, but at least the minimum, ms. */
const FULL_SHARE = 1 / 4
const MIN_FULL_MS = 0.3
/** How often the status is reported, ms. */
const STATUS_MS = 100
/** The status is also reported when the sent bytes have grown by this share, because a small delivery can end between two timed reports. */
const STATUS_SHARE = 1 / 64

export class SenderDriver implements Paced {
  readonly #owner: DriverOwner<SenderEvent>
  readonly #pacer: Pacer
  /** Created once the sockets are open, before any other work. */
  #machine: MulticastSender | undefined
  #data: GroupSocket | undefined
  #control: LinkSocket | undefined
  #statusAt = 0
  /** The bytes sent at the last status, whether the buffer has been full since, and the rate that caps the buffer's size. */
  #statusBytes = 0
  #hasBeenFull = false
  #takenBytesPerSec = Infinity
  #toldBytes = 0
  #datagramBytes = 0
  #sendBufferBytes = MIN_SEND_BUFFER_BYTES
  #mode: SenderSettings['mode'] = 'fair'
  #isLow = false
  #isOver = false

  constructor(owner: DriverOwner<SenderEvent>) {
    this.#owner = owner
    this.#pacer = owner.pacer
  }

  /** Opens the sockets and begins. Rejects as `openGroupSocket` does. */
  async open(settings: SenderSettings, via: NetworkInterface, make: (now: number) => MulticastSender): Promise<void> {
    const { group, port, ttl, parameters } = settings
    this.#datagramBytes = parameters.datagramBytes
    this.#mode = settings.mode
    const sessionId = sessionIdBytes(parameters.sessionId)
    const control = await openFeedbackSocket({
      interface: via,
      port,
      onPacket: (bytes, from) => {
        const isOurs = isOfSession(bytes, sessionId)
        if (isOurs) this.handle({ type: 'packet', from, bytes })
        return isOurs
      },
    })
    try {
      this.#data = await openGroupSocket({
        interface: via,
        group,
        port,
        ttl,
        sendOnly: true,
        sendBufferBytes: this.isScavenger ? SCAVENGER_SEND_BUFFER_BYTES : this.#sendBufferBytes,
        onPacket: () => undefined,
        bulk: { sendBytes: parameters.datagramBytes },
      })
    } catch (error) {
      control.close()
      throw error
    }
    this.#control = control
    if (this.#isOver) return this.close()
    if (this.#isLow) this.setLow(true)
    const { maxPayloadBytes } = (this.#machine = make(performance.now()))
    this.#owner.onEvent({ type: 'open', address: via.address, controlPort: control.port, maxPayloadBytes })
    this.#pacer.wake(this)
  }

  get isScavenger(): boolean {
    return this.#mode === 'scavenger' || (this.#mode === 'fair' && this.#isLow)
  }

  setLow(isLow: boolean): void {
    this.#isLow = isLow
    if (this.#data === undefined || this.#isOver) return
    const { socket } = this.#data
    markLowerEffort(handleOf(socket.raw)?.fd ?? -1, isLow)
    socket.setSendBuffer(this.isScavenger ? SCAVENGER_SEND_BUFFER_BYTES : this.#sendBufferBytes)
  }

  stop(): void {
    if (this.#machine === undefined) return this.#cancel()
    this.handle({ type: 'stop' })
  }

  turn(now: number): number {
    const machine = this.#machine!
    if (machine.nextDeadline() <= now) machine.handleTimeout(now)
    const { socket } = this.#data!
    let isFull = !socket.flush()
    let isMore = !isFull
    for (let sent = 0; sent < BURST_DATAGRAMS && isMore && socket.hasRoom; sent++) {
      const datagram = machine.nextDatagram(now)
      if (datagram === undefined) isMore = false
      else socket.queue(datagram)
    }
    this.#carryOut()
    if (!this.#isOver && !isFull) isFull = !socket.flush()
    if (this.#isOver) return Infinity
    this.#hasBeenFull ||= isFull
    if (isFull) machine.handle({ type: 'blocked' }, now)
    if (!this.isScavenger) this.#fitSendBuffer()
    if (now - this.#statusAt >= STATUS_MS) this.#tellStatus(now)
    else if (socket.counters.sentBytes > this.#toldBytes * (1 + STATUS_SHARE)) this.#tellSent()
    if (isFull) return now + this.#fullMs()
    return isMore ? now : Math.max(machine.nextDeadline(), now + this.#stepMs())
  }

  #tellStatus(now: number): void {
    const { sentBytes } = this.#data!.socket.counters
    const bytesPerSec = (1000 * (sentBytes - this.#statusBytes)) / (now - this.#statusAt)
    this.#takenBytesPerSec = this.#hasBeenFull ? TAKEN_FACTOR * bytesPerSec : Infinity
    const sentBytesPerSec = this.#hasBeenFull ? bytesPerSec : this.#machine!.rateBytesPerSec
    this.#data!.socket.limitBundles((sentBytesPerSec * BUNDLE_MS) / 1000)
    this.#hasBeenFull = false
    this.#statusBytes = sentBytes
    this.#statusAt = now
    this.#tellSent()
  }

  #tellSent(): void {
    this.#toldBytes = this.#data!.socket.counters.sentBytes
    this.#owner.onEvent({ type: 'sent', status: this.#machine!.status(), sentBytes: this.#toldBytes })
  }

  #fitSendBuffer(): void {
    const wanted = (Math.min(this.#machine!.rateBytesPerSec, this.#takenBytesPerSec) * SEND_BUFFER_MS) / 1000
    const bytes = Math.min(Math.max(wanted, MIN_SEND_BUFFER_BYTES), MAX_SEND_BUFFER_BYTES)
    if (bytes < SEND_BUFFER_SLACK * this.#sendBufferBytes && this.#sendBufferBytes < SEND_BUFFER_SLACK * bytes) return
    this.#sendBufferBytes = bytes
    this.#data!.socket.setSendBuffer(bytes)
  }

  #fullMs(): number {
    const bytes = this.isScavenger ? SCAVENGER_SEND_BUFFER_BYTES : this.#sendBufferBytes
    return Math.max(MIN_FULL_MS, Math.min((1000 * FULL_SHARE * bytes) / this.#machine!.rateBytesPerSec, MAX_STEP_MS))
  }

  #stepMs(): number {
    const gatheredBytes = Math.min(GATHERED_DATAGRAMS * this.#datagramBytes, MAX_GATHERED_BYTES)
    return Math.min(Math.max((1000 * gatheredBytes) / this.#machine!.rateBytesPerSec, MIN_STEP_MS), MAX_STEP_MS)
  }

  close(): void {
    this.#isOver = true
    this.#pacer.remove(this)
    this.#data?.close()
    this.#control?.close()
  }

  /** Ends a session whose sockets were not open yet. Only its owner needs to be told. */
  #cancel(): void {
    this.close()
    this.#owner.onEnd(fail('cancelled', { reason: 'it is not needed any more' }))
  }

  handle(input: Parameters<MulticastSender['handle']>[0]): void {
    if (this.#isOver || this.#machine === undefined) return
    this.#machine.handle(input, performance.now())
    this.#carryOut()
    if (!this.#isOver) this.#pacer.wake(this)
  }

  #carryOut(): void {
    for (const output of this.#machine!.drain()) this.#do(output)
  }

  /** Queues a control packet in order with the data. If there is no room it is dropped, as it might be on the network. */
  #sendControl(bytes: Uint8Array): void {
    const { socket } = this.#data!
    if (socket.hasRoom || socket.flush()) socket.queue(bytes)
    else socket.counters.sendErrors++
  }

  #do(output: SenderOutput): void {
    switch (output.type) {
      case 'send':
        return this.#sendControl(output.bytes)
      case 'want-blocks':
      case 'joined':
      case 'reached':
      case 'gone':
        return this.#owner.onEvent(output)
      case 'finished':
        this.#owner.onEvent({ ...output, status: this.#machine!.status(), sentBytes: this.#data!.socket.counters.sentBytes })
        this.close()
        return this.#owner.onEnd()
    }
  }
}
