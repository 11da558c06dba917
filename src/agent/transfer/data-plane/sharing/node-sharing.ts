/** Drives the machine by which this node's transfers yield to foreign traffic (`core/sharing/sharing-machine.ts`). */
import { addTo } from '../../../../core/lib/multimaps.ts'
import { PRIORITIES, type Priority, type Yielding } from '../../../../core/lib/priority.ts'
import type { PathReading } from '../../../../core/sharing/delay-control.ts'
import { LAPSE_MS } from '../../../../core/sharing/frame-pacer.ts'
import { byPriority, readLimits, type Limits } from '../../../../core/sharing/priority-limits.ts'
import { ROUND_MS, SharingMachine, type Direction, type SharingOutlet } from '../../../../core/sharing/sharing-machine.ts'
import { DeadlineTimer } from '../../../../system/time/deadline-timer.ts'
import { markLowerEffort } from '../../../../system/sockets/lower-effort.ts'
import type { Link } from '../links/link.ts'
import type { Unchecked } from '../links/swarm-calls.ts'
import { tcpCongestion } from '../meters/tcp-totals.ts'
import { pacePackets } from '../paths/kernel-pacing.ts'
import type { Precedence } from '../rates/precedence.ts'
import { RateLimit } from '../rates/rate-limit.ts'
import { TrafficMeter } from './traffic-meter.ts'

/** The parts of a session that `NodeSharing` uses. `Session` documents them. */
export interface PacedSession {
  readonly priority: Priority | undefined
  offer(link: Link): void
}

interface MeasuredSession extends PacedSession {
  readonly sentBytes: number
  readonly receivedBytes: number
  readonly peers: { readonly links: Iterable<Link> }
  readonly lanes: { ownConnectionsOf(link: Link): readonly { readonly fd: number }[] }
  readonly multicast: { readonly isActive: boolean } | undefined
}

export interface SharingHost {
  sessions(): readonly MeasuredSession[]
  /** All bytes that this node has read from sources. */
  sourceBytes(): number
  precedence(): Precedence
  links(): ReadonlySet<Link>
  isOffsite(link: Link): boolean
  fill(link: Link): void
  askPace(link: Link, pace: Limits): Promise<unknown>
  askQueue(link: Link): Promise<unknown>
  now(): number
}

/** Measuring takes a system call for each connection. So on a node with thousands of links, a round lasts this many ms per link. */
const ROUND_MS_PER_LINK = 0.25
/** Normal transfers without foreign traffic have no limits to keep, so their rounds last this long and save CPU, ms. */
const CALM_ROUND_MS = 1200

export class NodeSharing implements SharingOutlet<Link> {
  /** For each priority, the limit that all its downloads from sources share. */
  readonly sourceLimits: Readonly<Record<Priority, RateLimit>>
  readonly #host: SharingHost
  readonly #machine: SharingMachine<Link> = new SharingMachine(this)
  readonly #timer: DeadlineTimer
  /** The sessions that wait for a link's turn. */
  readonly #refused: Map<Link, Set<PacedSession>> = new Map()
  /** The counts at the last round. */
  readonly #receivedBytes: WeakMap<Link, number> = new WeakMap()
  #last = { at: 0, sourceBytes: 0, movedBytes: 0 }
  #neighbourCount = 0
  #movedAt = -Infinity
  #roundAt = Infinity
  /** Set while chunks move. */
  #meter: TrafficMeter | undefined

  constructor(host: SharingHost) {
    this.#host = host
    this.sourceLimits = byPriority(() => new RateLimit(0, () => host.now()))
    this.#timer = new DeadlineTimer(() => this.#due(), { clock: host, isLazy: true })
  }

  /** A session has begun. Rounds go on until the last one has ended. */
  wake(): void {
    this.#roundAt = Math.min(this.#roundAt, this.#host.now() + this.#roundMs(ROUND_MS))
    this.#arm()
  }

  stop(): void {
    this.#timer.stop()
  }

  /** Whether a session may send on a link now. If not, it is told to offer again when it may. */
  admits(link: Link, session: PacedSession): boolean {
    const { priority } = session
    if (priority === undefined || this.#machine.admits(link, priority, this.#host.now())) return true
    addTo(this.#refused, link, session)
    this.#arm()
    return false
  }

  /** The most bytes that a session's next frame on a link should have. */
  frameBytes(link: Link, { priority }: PacedSession): number {
    return priority === undefined ? Infinity : this.#machine.frameBytes(link, priority)
  }

  /** Counts bytes that were sent. Topics and live streams count as `high`, so that they remove the lower-effort mark from their link. */
  sent(link: Link, { priority = 'high' }: PacedSession, bytes: number): void {
    if (!link.isClosed) this.#machine.sent(link, priority, bytes, this.#host.now())
    this.#arm()
  }

  servePace(pace: Unchecked<'swarm.pace'>, link: Link): void {
    if (!link.isClosed) this.#machine.paced(link, readLimits(pace), this.#host.now())
    this.wake()
  }

  serveQueue(link: Link): number {
    return Math.round(this.#machine.downlinkQueueMs(link))
  }

  /** The other end of a link has become a neighbour. */
  met(link: Link): void {
    this.#machine.met(link)
  }

  linkClosed(link: Link): void {
    this.#machine.forget(link)
    this.#refused.delete(link)
  }

  /** The node's limit for a priority beside foreign traffic; Infinity for none. */
  limitBytesPerSec(direction: Direction, priority: Priority): number {
    return this.#machine.limitBytesPerSec(direction, priority)
  }

  /** The foreign traffic for which a session's priority is being held back, if any. */
  yielding({ priority }: PacedSession): Yielding | undefined {
    return priority && (this.#machine.yielding('down', priority) ?? this.#machine.yielding('up', priority))
  }

  /** See `SharingMachine.displacedBy`. */
  displacedBy(direction: Direction): Yielding | undefined {
    return this.#machine.displacedBy(direction)
  }

  // ---- outputs of the machine ----

  readPath(link: Link, priority: Priority): PathReading {
    const { arrivedBytes, waitMs } = link.window
    return { arrivedBytes, waitMs, tcp: tcpCongestion(this.#lanesOf(link, priority)[0] ?? link.fd) }
  }

  /**
   * Whether a link leads to another site, on a line that other links may use too.
   * It is false for a node with only one neighbour, because a single connection takes no more than its share.
   */
  sharesLine(link: Link): boolean {
    return this.#neighbourCount > 1 && this.#host.isOffsite(link)
  }

  limitPackets(link: Link, bytesPerSec: number): void {
    const lanes = this.#lanesOf(link, 'normal')
    pacePackets(link.fd, bytesPerSec)
    for (const fd of lanes) pacePackets(fd, bytesPerSec / lanes.length)
  }

  askQueue(link: Link): void {
    this.#host.askQueue(link).then(
      (queueMs) => typeof queueMs === 'number' && this.#machine.toldQueue(link, queueMs),
      () => undefined, // The peer may be gone.
    )
  }

  isOnUplink({ socket }: Link): boolean {
    return this.#meter?.isOnUplink(socket.localAddress ?? '', socket.remoteAddress ?? '') === true
  }

  onTurn(link: Link): void {
    for (const session of this.#refused.get(link) ?? []) session.offer(link)
    this.#refused.delete(link)
    this.#host.fill(link)
  }

  tellPace(link: Link, pace: Limits): void {
    // The peer may be gone.
    this.#host.askPace(link, pace).catch(() => undefined)
  }

  mark(link: Link, isLowerEffort: boolean): void {
    markLowerEffort(link.fd, isLowerEffort)
    for (const { lanes, priority } of this.#host.sessions())
      for (const { fd } of lanes.ownConnectionsOf(link)) markLowerEffort(fd, priority === 'low')
  }

  /** The descriptors of the lanes that carry a priority beside a link. */
  #lanesOf(link: Link, wanted: Priority): number[] {
    return this.#host
      .sessions()
      .flatMap(({ lanes, priority }) => (priority === wanted ? lanes.ownConnectionsOf(link).map(({ fd }) => fd) : []))
  }

  // ---- rounds ----

  #arm(): void {
    this.#timer.arm(Math.min(this.#roundAt, this.#machine.nextDeadline()))
  }

  #due(): void {
    if (this.#host.now() >= this.#roundAt) this.#round(this.#host.now())
    this.#machine.handleTimeout(this.#host.now())
    this.#arm()
  }

  #round(now: number): void {
    const [host, last] = [this.#host, this.#last]
    const sessions = host.sessions().filter(({ priority }) => priority !== undefined)
    const sourceBytes = host.sourceBytes()
    const movedBytes = sessions.reduce((sum, { sentBytes, receivedBytes }) => sum + sentBytes + receivedBytes, sourceBytes)
    if (movedBytes > last.movedBytes) this.#movedAt = now
    this.#meter = now - this.#movedAt > LAPSE_MS ? undefined : (this.#meter ?? new TrafficMeter())
    const hasMulticast = sessions.some(({ multicast }) => multicast?.isActive === true)
    const { up, down } = this.#meter?.read(sourceBytes - last.sourceBytes, hasMulticast) ?? {}
    const perSec = (bytes: number): number => (1000 * bytes) / (now - last.at)
    const received = new Map<Link, number>()
    // Two nodes that have dialled each other at once have two links, and each may send on another one.
    const neighbours = new Set(sessions.flatMap(({ peers }) => Array.from(peers.links, ({ name }) => name)))
    this.#neighbourCount = neighbours.size
    for (const link of host.links()) {
      if (!neighbours.has(link.name) || link.lane !== undefined) continue
      received.set(link, perSec(link.receivedBytes - (this.#receivedBytes.get(link) ?? link.receivedBytes)))
      this.#receivedBytes.set(link, link.receivedBytes)
    }
    const left = {
      limits: byPriority((priority) => host.precedence().limitBytesPerSec('down', priority)),
      used: byPriority((priority) => host.precedence().usedBytesPerSec('down', priority)),
    }
    const lowest = PRIORITIES.find((one) => sessions.some(({ priority }) => priority === one)) ?? 'high'
    const sourceBytesPerSec = perSec(sourceBytes - last.sourceBytes)
    this.#machine.measured({ up, down, received, left, lowest, sourceBytesPerSec }, now, Date.now())
    for (const priority of PRIORITIES) this.sourceLimits[priority].adjust(this.#machine.sourceBytesPerSec(priority))
    this.#last = { at: now, sourceBytes, movedBytes }
    const isCalm = this.#machine.isAlone && sessions.every(({ priority }) => priority === 'normal')
    this.#roundAt = sessions.length > 0 || this.#meter !== undefined ? now + this.#roundMs(isCalm ? CALM_ROUND_MS : ROUND_MS) : Infinity
  }

  #roundMs(leastMs: number): number {
    return Math.min(LAPSE_MS / 2, Math.max(leastMs, ROUND_MS_PER_LINK * this.#host.links().size))
  }
}
