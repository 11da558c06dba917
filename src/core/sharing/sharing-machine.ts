/**
 * Decides when a node's links may send beside traffic that is not Polycast's (docs/specs/24-sharing.md).
 *
 * Three things pace a link: the node's share of its uplink, the pace that the receiver has asked for, and the queue on the path. The queue
 * counts for the priority `low`, and between sites for `normal`. Like a link's machine it calls its outlet directly, because it is asked
 * before every frame.
 */
import { PRIORITIES, type Priority, type Yielding } from '../lib/priority.ts'
import { DelayControl, READ_EVERY_MS, type PathReading } from './delay-control.ts'
import { Displacement } from './displacement.ts'
import { InterfaceShare, type Traffic } from './interface-share.ts'
import { LineShare, queueMsOf } from './line-share.ts'
import { LAPSE_MS, FramePacer } from './frame-pacer.ts'
import { byPriority, MIN_BYTES_PER_SEC, NO_LIMITS, type Limits } from './priority-limits.ts'
import { SenderPaces, type Allowance, type Intake } from './sender-paces.ts'

export type Direction = 'up' | 'down'

/** The measurements of a round. A direction is undefined if its traffic is unknown, or has moved to another interface. */
export interface Round<Link> extends Intake<Link>, Readonly<Record<Direction, Traffic | undefined>> {
  /** The part of the downlink that transfers of a higher priority leave to each priority. */
  readonly left: Allowance
}

/** The driver's side of the machine. */
export interface SharingOutlet<Link> {
  /** Reads the connection that carries a priority. */
  readPath(link: Link, priority: Priority): PathReading
  /** Whether a link leads to another site, on a line that other links of the swarm may take too. */
  sharesLine(link: Link): boolean
  /** Limits the rate at which the kernel sends the packets of the priority `normal`; Infinity for no limit. */
  limitPackets(link: Link, bytesPerSec: number): void
  /** Asks the other end for its `downlinkQueueMs`. An answer is passed to `toldQueue`. */
  askQueue(link: Link): void
  /** Whether a link passes the interface whose uplink is measured. */
  isOnUplink(link: Link): boolean
  /** A link that `admits` has refused may send now. */
  onTurn(link: Link): void
  /** Asks the other end to keep a pace. */
  tellPace(link: Link, pace: Limits): void
  /**
   * Sets whether the link's packets are marked as lower effort. While they are, the call is repeated so that new connections are marked
   * too.
   */
  mark(link: Link, isLowerEffort: boolean): void
}

/** The time between two calls of `measured`, ms. */
export const ROUND_MS = 300
/** A paced frame holds the bytes of this time, or one chunk, ms. */
const FRAME_MS = 20
/** After data of a higher priority, a link's packets are neither marked nor limited for this long, ms. */
const HIGHER_MS = 1000
/** At most this many links within the site are read to find the queue of the node's own link. */
const MAX_NEAR_READINGS = 8
/**
 * Transfers are reported as yielding if they use the share `ofLimit` of their limit, and foreign traffic is at least `ofOwn` of their rate.
 */
const YIELDING = { ofLimit: 0.5, ofOwn: 0.25 } as const

type Pacers = Readonly<Record<Priority, FramePacer>>

/** The sending side of a link. */
interface Path<Link> {
  readonly pacers: Pacers
  readonly turns: Readonly<Record<Priority, Turn<Link>>>
  /** The receiver's pace. */
  pace: Limits
  pacedAt: number
  /** Set while the link carries the priority `low`. */
  delay: DelayControl | undefined
  /** Set while the link carries `normal` to another site, and nothing higher. */
  line: LineShare | undefined
  /** When the link last carried each priority. */
  readonly sentAt: Record<Priority, number>
  isMarked: boolean
  /** The outlet's answers in this round. */
  isOnUplink?: boolean
  sharesLine?: boolean
}

interface Turn<Link> {
  readonly link: Link
  readonly priority: Priority
}

export class SharingMachine<Link> {
  readonly #outlet: SharingOutlet<Link>
  readonly #shares: Record<Direction, InterfaceShare> = { up: new InterfaceShare(), down: new InterfaceShare() }
  readonly #displacements: Record<Direction, Displacement> = { up: new Displacement(), down: new Displacement() }
  readonly #uplink: Pacers = byPriority(() => new FramePacer())
  readonly #paths: Map<Link, Path<Link>> = new Map()
  /** The links that wait for their turn, with the longest waiting first. */
  readonly #waiting: Set<Turn<Link>> = new Set()
  readonly #paces: SenderPaces<Link> = new SenderPaces()
  /** The links on which data has arrived in the last round. The round trips of the others are out of date. */
  #senders: readonly Link[] = []
  #turnAt = Infinity
  #readAt = Infinity
  /** The offset from this machine's time to the clock that the nodes have in common. */
  #wallOffsetMs = 0

  constructor(outlet: SharingOutlet<Link>) {
    this.#outlet = outlet
  }

  /** Whether a link may send now; if not, `onTurn` follows. */
  admits(link: Link, priority: Priority, now: number): boolean {
    const turn = this.#pathOf(link).turns[priority]
    const dueAt = this.#dueAt(turn)
    if (dueAt <= now) return true
    this.#waiting.add(turn)
    this.#turnAt = Math.min(this.#turnAt, dueAt)
    return false
  }

  /** The most bytes that a link's next frame should have; Infinity if the link is not paced. */
  frameBytes(link: Link, priority: Priority): number {
    return (
      (Math.min(this.#pathOf(link).pacers[priority].bytesPerSec, this.#uplinkOf(link, priority)?.bytesPerSec ?? Infinity) * FRAME_MS) / 1000
    )
  }

  sent(link: Link, priority: Priority, bytes: number, now: number): void {
    const path = this.#pathOf(link)
    path.pacers[priority].sent(bytes, now)
    this.#uplinkOf(link, priority)?.sent(bytes, now)
    path.sentAt[priority] = now
    if (priority === 'low') {
      path.delay ??= new DelayControl()
      this.#readAt = Math.min(this.#readAt, now + READ_EVERY_MS)
    } else if (priority === 'high') this.#endLine(link, path)
    else if (path.line === undefined && now - path.sentAt.high > HIGHER_MS && (path.sharesLine ??= this.#outlet.sharesLine(link))) {
      path.line = new LineShare()
      this.#readAt = Math.min(this.#readAt, now + READ_EVERY_MS)
    }
    this.#mark(link, path, now)
  }

  /** The other end of a link has become a neighbour. */
  met(link: Link): void {
    const pace = this.#paces.firstPace(link)
    if (pace !== undefined) this.#outlet.tellPace(link, pace)
  }

  /** The other end of a link has asked for a pace. */
  paced(link: Link, pace: Limits, now: number): void {
    const path = this.#pathOf(link)
    path.pace = pace
    path.pacedAt = now
    this.#setRates(path, now)
    this.#release(now)
  }

  /** The other end of a link has answered `askQueue`. */
  toldQueue(link: Link, downlinkMs: number): void {
    const line = this.#paths.get(link)?.line
    if (line !== undefined) this.#steerLine(link, line, () => line.toldQueue(downlinkMs))
  }

  /**
   * Answers a link's `askQueue`, ms. The queue that all other senders within the site have in common is that of this node's downlink. The
   * answer is 0 without such senders.
   */
  downlinkQueueMs(asker: Link): number {
    const near = this.#senders.filter((link) => link !== asker && !this.#outlet.sharesLine(link))
    return this.#leastQueueMs(near, ({ tcp }) => (tcp === undefined ? 0 : tcp.rttMs - tcp.minRttMs))
  }

  /** Takes the measurements of a round. `wallMs` is the time on a clock that the nodes have in common. */
  measured(round: Round<Link>, now: number, wallMs: number = now): void {
    this.#wallOffsetMs = wallMs - now
    this.#senders = [...round.received].flatMap(([link, bytesPerSec]) => (bytesPerSec > MIN_BYTES_PER_SEC ? [link] : []))
    for (const direction of ['up', 'down'] as const) {
      const traffic = round[direction]
      if (traffic === undefined) this.#shares[direction] = new InterfaceShare()
      else this.#shares[direction].measured(traffic, wallMs)
      this.#displacements[direction].measured(this.#shares[direction].traffic, now)
    }
    const { up } = this.#shares
    const count = (key: 'emptyAt' | 'queuedAt'): number => this.#delays.filter((delay) => now - delay[key] <= ROUND_MS).length
    setAll(this.#uplink, up.limits, up.keepHeadroom(count('queuedAt') > count('emptyAt'), now), now)
    for (const [link, path] of this.#paths) {
      this.#setRates(path, now)
      path.isOnUplink = path.sharesLine = undefined
      if (path.isMarked) this.#outlet.mark(link, true)
    }
    const downlink = { limits: this.#shares.down.limits, used: byPriority(() => round.down?.own ?? 0) }
    for (const [link, pace] of this.#paces.divide([downlink, round.left], round, now)) this.#outlet.tellPace(link, pace)
    this.#release(now)
  }

  /** Whether the recent rounds had no foreign traffic in either direction. */
  get isAlone(): boolean {
    return this.#shares.up.isAlone && this.#shares.down.isAlone
  }

  /** The node's limit for a priority; Infinity for none. */
  limitBytesPerSec(direction: Direction, priority: Priority): number {
    return this.#shares[direction].limits[priority]
  }

  /** The part of the downlink's limit that downloads from sources get together. */
  sourceBytesPerSec(priority: Priority): number {
    return this.#paces.pace[priority]
  }

  /** The traffic for which a priority is being held back in a direction, if any. */
  yielding(direction: Direction, priority: Priority): Yielding | undefined {
    const { own, foreign } = this.#shares[direction].traffic
    const isHeld = own >= YIELDING.ofLimit * this.limitBytesPerSec(direction, priority)
    if (isHeld && foreign >= YIELDING.ofOwn * own) return { to: 'traffic', bytesPerSec: Math.round(foreign) }
    if (direction === 'down' || priority === 'high') return undefined
    const controls = priority === 'low' ? this.#delays : [...this.#paths.values()].flatMap(({ line }) => line ?? [])
    const bytesPerSec = foreign > own ? Math.round(foreign) : 0
    return 2 * controls.filter(({ isYielding }) => isYielding).length > controls.length ? { to: 'traffic', bytesPerSec } : undefined
  }

  /** The traffic that has taken the place of transfers in a direction, with or without a limit. */
  displacedBy(direction: Direction): Yielding | undefined {
    const { bytesPerSec } = this.#displacements[direction]
    return bytesPerSec === undefined ? undefined : { to: 'traffic', bytesPerSec: Math.round(bytesPerSec) }
  }

  /** A link has ended. */
  forget(link: Link): void {
    for (const turn of this.#waiting) if (turn.link === link) this.#waiting.delete(turn)
    this.#paths.delete(link)
    this.#senders = this.#senders.filter((sender) => sender !== link)
  }

  nextDeadline(): number {
    return Math.min(this.#turnAt, this.#readAt)
  }

  handleTimeout(now: number): void {
    if (now >= this.#readAt) this.#readPaths(now)
    this.#release(now)
  }

  get #delays(): DelayControl[] {
    return [...this.#paths.values()].flatMap(({ delay }) => delay ?? [])
  }

  #readPaths(now: number): void {
    this.#readAt = Infinity
    let ownQueueMs: number | undefined
    for (const [link, path] of this.#paths) {
      if (path.line !== undefined) this.#readLine(link, path, path.line, now, () => (ownQueueMs ??= this.#ownQueueMs(now)))
      if (path.delay === undefined) continue
      this.#readAt = Math.min(this.#readAt, now + READ_EVERY_MS)
      if (now - path.sentAt.low > LAPSE_MS) path.delay = undefined
      else path.delay.measured(this.#outlet.readPath(link, 'low'), this.#shares.up.capacity.peakBytesPerSec, now)
      this.#setRates(path, now)
      this.#mark(link, path, now)
    }
  }

  #readLine(link: Link, path: Path<Link>, line: LineShare, now: number, ownQueueMs: () => number): void {
    if (now - path.sentAt.normal > LAPSE_MS) return this.#endLine(link, path)
    const wallMs = now + this.#wallOffsetMs
    if (line.idleMs(wallMs) === 0)
      this.#steerLine(link, line, () => line.measured(this.#outlet.readPath(link, 'normal'), wallMs, ownQueueMs()))
    this.#readAt = Math.min(this.#readAt, now + (line.idleMs(wallMs) || READ_EVERY_MS))
  }

  /** Gives a line's control an input, and carries out the result. */
  #steerLine(link: Link, line: LineShare, input: () => void): void {
    const { bytesPerSec, isInTrial } = line
    input()
    if (line.bytesPerSec !== bytesPerSec) this.#outlet.limitPackets(link, line.bytesPerSec)
    if (line.isInTrial && !isInTrial) this.#outlet.askQueue(link)
  }

  /**
   * The queue that all busy links within the site have in common, which is that of the uplink. Those links do not yield to it, so a link to
   * another site that did would only lose its share.
   */
  #ownQueueMs(now: number): number {
    const near = [...this.#paths].filter(([, { line, sentAt }]) => line === undefined && now - sentAt.normal < HIGHER_MS)
    return this.#leastQueueMs(
      near.map(([link]) => link),
      queueMsOf,
    )
  }

  #leastQueueMs(links: readonly Link[], queueMs: (reading: PathReading) => number): number {
    const queues = links.slice(0, MAX_NEAR_READINGS).map((link) => queueMs(this.#outlet.readPath(link, 'normal')))
    return queues.length === 0 ? 0 : Math.min(...queues)
  }

  #endLine(link: Link, path: Path<Link>): void {
    if ((path.line?.bytesPerSec ?? Infinity) < Infinity) this.#outlet.limitPackets(link, Infinity)
    path.line = undefined
  }

  #setRates({ pacers, pace, pacedAt, delay }: Path<Link>, now: number): void {
    setAll(pacers, now - pacedAt > LAPSE_MS ? NO_LIMITS : pace, delay?.bytesPerSec ?? Infinity, now)
  }

  #mark(link: Link, path: Path<Link>, now: number): void {
    const isMarked = path.delay !== undefined && now - Math.max(path.sentAt.normal, path.sentAt.high) > HIGHER_MS
    if (isMarked !== path.isMarked) this.#outlet.mark(link, (path.isMarked = isMarked))
  }

  /** Gives the waiting links their turns. A link that is refused again goes to the end. */
  #release(now: number): void {
    this.#turnAt = Infinity
    for (const turn of Array.from(this.#waiting)) {
      if (!this.#waiting.has(turn)) continue
      const dueAt = this.#dueAt(turn)
      if (dueAt > now) this.#turnAt = Math.min(this.#turnAt, dueAt)
      else {
        this.#waiting.delete(turn)
        this.#outlet.onTurn(turn.link)
      }
    }
  }

  #dueAt({ link, priority }: Turn<Link>): number {
    return Math.max(this.#pathOf(link).pacers[priority].dueAt, this.#uplinkOf(link, priority)?.dueAt ?? -Infinity)
  }

  /** The uplink's pacer, if it limits a link. */
  #uplinkOf(link: Link, priority: Priority): FramePacer | undefined {
    const pacer = this.#uplink[priority]
    return pacer.bytesPerSec < Infinity && (this.#pathOf(link).isOnUplink ??= this.#outlet.isOnUplink(link)) ? pacer : undefined
  }

  #pathOf(link: Link): Path<Link> {
    const known = this.#paths.get(link)
    if (known !== undefined) return known
    const path: Path<Link> = {
      pacers: byPriority(() => new FramePacer()),
      turns: byPriority((priority) => ({ link, priority })),
      pace: NO_LIMITS,
      pacedAt: -Infinity,
      delay: undefined,
      line: undefined,
      sentAt: byPriority(() => -Infinity),
      isMarked: false,
    }
    this.#paths.set(link, path)
    return path
  }
}

/** Sets each pacer to its limit. The pacer of `low` is also capped at `lowBytesPerSec`. */
function setAll(pacers: Pacers, limits: Limits, lowBytesPerSec: number, now: number): void {
  for (const priority of PRIORITIES) pacers[priority].set(Math.min(limits[priority], priority === 'low' ? lowBytesPerSec : Infinity), now)
}
