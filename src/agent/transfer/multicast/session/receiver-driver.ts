/**
 * Drives the receiver machine of one session. One socket listens to the group, and the other talks to the sender. The driver also reads the
 * socket's drop count from the system and passes it on, because the machine could not tell these drops from network loss.
 *
 * While data flows, the driver does not wake for each datagram. It naps, and then reads everything that has arrived. Waking a process costs
 * several times as much as handling a datagram. Blocks are handed on in batches for the same reason.
 *
 * The machine gets each datagram's arrival time, so naps do not inflate the measured queue or round trip.
 */
import type { MulticastReceiver } from '../../../../core/multicast/receiver/multicast-receiver.ts'
import type { ReceiverOutput } from '../../../../core/multicast/packets/session-machine-types.ts'
import { DeadlineTimer } from '../../../../system/time/deadline-timer.ts'
import { fail } from '../../../../system/errors.ts'
import { openGroupSocket, type GroupSocket } from '../sockets/group-socket.ts'
import type { NetworkInterface } from '../../../../system/network/interfaces.ts'
import { openLinkSocket, type LinkSocket } from '../sockets/link-socket.ts'
import type { DriverOwner } from './driver-owner.ts'
import type { Paced, Pacer } from './session-pacer.ts'
import type { ReceiverEvent, ReceiverSettings, SessionBlock } from './session-protocol.ts'

/** Enough for a pause of 60 ms at a gigabit. The system grants at most its limit, usually 208 KiB, which it reports as twice that. */
const RECEIVE_BUFFER_BYTES = 8 * 1024 * 1024
/** How often the socket's drop count is read while the event loop reads the socket, ms. Otherwise it comes with the datagrams. */
const DROPS_MS = 200
/**
 * Bounds of a nap, ms. Longer naps mean fewer reads but later repairs. When only repairs remain, naps are short.
 */
const MIN_NAP_MS = 0.2
const MAX_NAP_MS = 60
const MAX_LAST_NAP_MS = 2
/** Naps of at least this length use a timer instead of the pacer, ms. In a thread that may not block, all do. */
const TIMER_MS = 2
/**
 * The target for the bytes that arrive in one nap, and its limit as a share of the socket's buffer. The share is small because the system
 * charges a datagram several times its size, and a process is sometimes woken late.
 */
const NAP_BYTES = 512 * 1024
const NAP_SHARE = 1 / 12
/** After this long without a datagram, ms, the event loop takes over the waiting again. */
const QUIET_MS = 100
/** Blocks are handed on once this many bytes have gathered, or after this time, ms. Messages and streams wait less. */
const GATHERED_BYTES = 1024 * 1024
const GATHER_MS = 250
const LIVE_GATHER_MS = 100

export class ReceiverDriver implements Paced {
  readonly #owner: DriverOwner<ReceiverEvent>
  readonly #pacer: Pacer
  #machine: MulticastReceiver | undefined
  #group: GroupSocket | undefined
  #link: LinkSocket | undefined
  /** The event loop runs timers before sockets. So this timer defers its timeout until the waiting datagrams are read. */
  readonly #timer: DeadlineTimer = new DeadlineTimer(() => this.#armLater(), { clock: performance, isLazy: true })
  #afterDatagrams: NodeJS.Immediate | undefined
  /** Whether the driver is reading the socket itself, instead of the event loop. */
  #isReading = false
  /** When a read last found something. */
  #foundAt = 0
  #napMs = MIN_NAP_MS
  #nap: NodeJS.Timeout | undefined
  /** The machine's time, which never goes back: the arrival of the last datagram, or later. */
  #machineAt = 0
  /** Blocks that were not handed on yet. */
  #blocks: SessionBlock[] = []
  #blockBytes = 0
  #gatherMs = GATHER_MS
  #handedOnAt = -Infinity
  #dropsTimer: NodeJS.Timeout | undefined
  #drops = 0
  #isOver = false

  constructor(owner: DriverOwner<ReceiverEvent>) {
    this.#owner = owner
    this.#pacer = owner.pacer
  }

  /** Opens the sockets and joins. Rejects as `openGroupSocket` does. */
  async open(settings: ReceiverSettings, via: NetworkInterface, make: (now: number) => MulticastReceiver): Promise<void> {
    const { group, port, ttl, sender, controlPort } = settings
    if (settings.content.isLive) this.#gatherMs = LIVE_GATHER_MS
    const link = await openLinkSocket({ interface: via, ttl, onPacket: (bytes) => this.#handle({ type: 'packet', bytes }) })
    try {
      await link.connect(controlPort, sender)
      this.#group = await openGroupSocket({
        interface: via,
        group,
        port,
        ttl,
        receiveBufferBytes: RECEIVE_BUFFER_BYTES,
        source: sender,
        onPacket: (bytes) => {
          this.#handle({ type: 'packet', bytes })
          this.#beginReading()
        },
        bulk: {
          onDatagrams: (bytes, datagramBytes, arrivedAt) => {
            this.#machineAt = Math.max(this.#machineAt, arrivedAt)
            this.#machine!.handle({ type: 'packets', bytes, datagramBytes }, this.#machineAt)
          },
        },
      })
    } catch (error) {
      link.close()
      throw error
    }
    this.#link = link
    if (this.#isOver) return this.close()
    this.#machine = make(performance.now())
    this.#watchDrops()
    this.#carryOut()
    this.#arm()
  }

  leave(): void {
    if (this.#machine === undefined) return this.#cancel()
    this.#handle({ type: 'leave' })
  }

  /** Takes back the buffers of blocks that were moved to another thread. */
  recycle(payloads: readonly Uint8Array[]): void {
    for (const payload of payloads) this.#machine?.recycle(payload)
  }

  turn(now: number): number {
    const { socket } = this.#group!
    const { receivedBytes } = socket.counters
    if (socket.read() > 0) this.#foundAt = now
    this.#readDrops()
    // While unread datagrams remain, keep the machine's time at the last one read. A backlog must not look like silence.
    this.#lookAfter(socket.hasMore ? this.#machineAt : this.#now())
    if (this.#isOver) return Infinity
    if (socket.hasMore) return now
    if (now - this.#foundAt > QUIET_MS) return this.#endReading()
    const wanted = Math.min(NAP_BYTES, NAP_SHARE * socket.receiveBufferBytes)
    const share = (socket.counters.receivedBytes - receivedBytes) / wanted
    if (share > 1) this.#napMs = Math.max(this.#napMs / 2, MIN_NAP_MS)
    else if (share < 0.5) this.#napMs = Math.min(this.#napMs * 1.1, MAX_NAP_MS)
    const napMs = this.#machine!.isEndKnown ? Math.min(this.#napMs, MAX_LAST_NAP_MS) : this.#napMs
    if (napMs < TIMER_MS && this.#pacer.mayBlock) return performance.now() + napMs
    this.#nap = setTimeout(this.#wakeUp, Math.ceil(napMs))
    return Infinity
  }

  readonly #wakeUp = (): void => {
    if (this.turn(performance.now()) < Infinity) this.#pacer.wake(this)
  }

  close(): void {
    this.#isOver = true
    this.#pacer.remove(this)
    this.#timer.stop()
    clearTimeout(this.#nap)
    clearInterval(this.#dropsTimer)
    clearImmediate(this.#afterDatagrams)
    this.#group?.close()
    this.#link?.close()
  }

  /** Ends a session whose sockets were not open yet. Only its owner needs to be told. */
  #cancel(): void {
    this.close()
    this.#owner.onEnd(fail('cancelled', { reason: 'it is not needed any more' }))
  }

  #handle(input: Parameters<MulticastReceiver['handle']>[0]): void {
    if (this.#isOver || this.#machine === undefined) return
    this.#machine.handle(input, this.#now())
    this.#carryOut()
    this.#armLater()
  }

  /** Many datagrams arrive in one turn of the event loop, so the deadlines are checked once after them. */
  #armLater(): void {
    this.#afterDatagrams ??= setImmediate(() => {
      this.#afterDatagrams = undefined
      this.#arm()
    })
  }

  #beginReading(): void {
    if (this.#isReading || this.#isOver || this.#machine === undefined || !this.#group!.socket.beginReading()) return
    this.#isReading = true
    clearInterval(this.#dropsTimer)
    this.#foundAt = performance.now()
    this.#pacer.wake(this)
  }

  #endReading(): number {
    this.#isReading = false
    this.#group!.socket.endReading()
    this.#pacer.remove(this)
    this.#watchDrops()
    this.#arm()
    return Infinity
  }

  #now(): number {
    return (this.#machineAt = performance.now())
  }

  /** Handles due timeouts and carries out the machine's outputs. */
  #lookAfter(now: number): void {
    const machine = this.#machine!
    if (machine.nextDeadline() <= now) machine.handleTimeout(now)
    this.#carryOut()
  }

  #arm(): void {
    // While the driver reads by itself, each turn checks the deadlines.
    if (this.#isOver || this.#isReading) return
    this.#lookAfter(this.#now())
    this.#timer.arm(this.#machine!.nextDeadline())
  }

  #watchDrops(): void {
    this.#dropsTimer = setInterval(() => this.#readDrops(), DROPS_MS)
  }

  #readDrops(): void {
    const drops = this.#group?.socket.drops() ?? 0
    const packets = drops - this.#drops
    this.#drops = Math.max(drops, this.#drops)
    if (packets > 0) this.#machine!.handle({ type: 'overrun', packets }, this.#machineAt)
  }

  #carryOut(): void {
    for (const output of this.#machine!.drain()) this.#do(output)
    const isDue = !this.#isReading || this.#blockBytes >= GATHERED_BYTES || this.#machineAt - this.#handedOnAt >= this.#gatherMs
    if (isDue) this.#handOn()
  }

  #handOn(): void {
    if (this.#blocks.length === 0) return
    const blocks = this.#blocks
    this.#blocks = []
    this.#blockBytes = 0
    this.#handedOnAt = this.#machineAt
    this.#owner.onEvent({ type: 'received', blocks, isLent: true })
    for (const { payload } of blocks) this.#machine!.recycle(payload)
  }

  #do(output: ReceiverOutput): void {
    switch (output.type) {
      case 'send':
        return this.#link?.socket.send(output.bytes)
      case 'heard':
      case 'welcomed':
        return this.#owner.onEvent(output)
      case 'complete':
      case 'given-up':
        this.#handOn()
        return this.#owner.onEvent(output)
      case 'block':
        this.#blocks.push(output)
        this.#blockBytes += output.payload.length
        return
      case 'ended':
        this.#handOn()
        this.#owner.onEvent({ type: 'ended', reason: output.reason, status: this.#machine!.status() })
        this.close()
        return this.#owner.onEnd()
    }
  }
}
