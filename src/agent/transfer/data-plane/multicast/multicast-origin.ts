/**
 * Decides which receivers of one content get it by multicast. While multicast is the chosen way (`way-chooser.ts`), it begins a session
 * when enough reachable receivers lack much of the content, and invites later ones into it. `multicast-sending.ts` runs each session.
 *
 * The tracker tells how much each receiver lacks. There is one session per interface and address family, and a receiver is in at most one.
 * A receiver that is not reached, lacks too little or has dropped out is left to the swarm, which brings it the chunks from the receivers
 * that multicast does reach. docs/specs/11-multicast-transfer.md.
 */
import { appendTo } from '../../../../core/lib/multimaps.ts'
import { ReceiverLimits } from '../../../../core/multicast/rate/receiver-limits.ts'
import { Throttle } from '../../../../system/time/throttle.ts'
import type { ReachedNode } from '../plane-types.ts'
import { Sending } from './multicast-sending.ts'
import { WayChooser } from './way-chooser.ts'
import type { Candidate, OriginHost } from './multicast-hosts.ts'

/**
 * The shortest time between two checks of the receivers, and between two reports.
 * There may be thousands of receivers, and each announces itself twice a second.
 */
const LOOK_MS = 25
/** A receiver that dropped out is invited again after this time, which doubles with each dropout. */
const AGAIN_MS = 2000
const MAX_AGAIN_MS = 60_000
/** A receiver that got everything is not invited for this long, so that it has time to report that. */
const SERVED_MS = 1500
/** The UDP payload that the smallest network allowed by IPv4 lets through. */
const MIN_DATAGRAM_BYTES = 512

/** The origin's answer to a receiver that reports its limit. `ReceiverLimits` documents the fields. */
export interface LimitAnswer {
  readonly pauseMs: number
  readonly isHoldingUp: boolean
}

interface Dropped {
  readonly until: number
  readonly times: number
}

/** The multicast of one content that this node sends. */
export class MulticastOrigin {
  /** The receivers that a session has expelled because they could not keep up with the others. */
  readonly outpaced: Set<string> = new Set()
  /** Undefined if multicast is always used. */
  readonly chooser: WayChooser | undefined
  readonly #host: OriginHost
  /** The running sessions, by interface and address family. */
  readonly #running: Map<string, Sending> = new Map()
  readonly #dropped: Map<string, Dropped> = new Map()
  /** The interfaces whose last session had so much loss that TCP is slow. There a session pays off even for a single latecomer. */
  readonly #lossy: Set<string> = new Set()
  readonly #receiverLimits: ReceiverLimits = new ReceiverLimits()
  readonly #looks: Throttle
  readonly #tells: Throttle
  /** The bytes of blocks that the sessions have taken. Sessions that run side by side count with their average. */
  #sessionBytes = 0
  #isEnded = false

  constructor(host: OriginHost) {
    this.#host = host
    const clock = { schedule: host.after }
    this.#looks = new Throttle(clock, LOOK_MS, () => this.#look())
    this.#tells = new Throttle(clock, LOOK_MS, () => this.#tellCovered())
    if (host.isChoosing) this.chooser = this.#makeChooser()
    else if (this.#isWorthIt(host.totalBytes()) && host.reached().length >= host.settings.minReceivers) host.sessions.prepare()
  }

  get isActive(): boolean {
    return this.#running.size > 0
  }

  /** Called when a receiver has reported its progress, or the reach has changed. */
  changed(): void {
    if (!this.#isEnded) this.#looks.poke()
  }

  /** A receiver reports that it gets nothing from the session. It no longer counts as covered, even if the session thinks so. */
  declined(name: string): void {
    for (const sending of this.#running.values()) if (sending.reached.delete(name)) this.#tells.poke()
  }

  /** Divides the content's limits among the running sessions, and gives them its priority. */
  rateChanged(): void {
    if (!this.isActive) return
    const share = Math.min(this.#host.uploadBytesPerSec(), this.#host.spareBytesPerSec()) / this.#running.size
    for (const sending of this.#running.values()) {
      sending.setLow(this.#host.isLow())
      sending.limit(Math.min(share, this.#receiverLimits.lowestOf(sending.reached)))
    }
  }

  /** Records that a receiver has only this rate to spare. Returns undefined if the receiver is in no session. */
  receiverLimited(name: string, bytesPerSec: number): LimitAnswer | undefined {
    const [limits, now] = [this.#receiverLimits, this.#host.now()]
    const group = [...this.#running.values()].find((sending) => sending.has(name))?.reached
    limits.note(name, group === undefined ? Infinity : bytesPerSec, now)
    return group && { pauseMs: limits.pauseMs, isHoldingUp: !this.#host.isLow() && limits.isHoldingUp(name, group, now) }
  }

  /** Ends the sessions that have any of these receivers. Their other receivers are invited to a new session. */
  withdrawFrom(names: readonly string[]): void {
    for (const sending of this.#running.values()) if (names.some((name) => sending.has(name))) sending.withdraw()
  }

  /** Called when the content has grown or reached its end. */
  grew(): void {
    for (const sending of this.#running.values()) sending.fill()
  }

  end(): void {
    this.#isEnded = true
    this.#looks.close()
    this.#tells.close()
    this.chooser?.end()
    for (const sending of this.#running.values()) sending.stop()
    this.#running.clear()
  }

  // ---- choosing the way ----

  #makeChooser(): WayChooser {
    const host = this.#host
    return new WayChooser({
      ...host,
      receivers: () => this.#servable(),
      sample: () => ({
        ...host.swarmSample(),
        totalBytes: host.totalBytes(),
        sessionBytes: this.#sessionBytes,
        isSessionWaiting: [...this.#running.values()].some((sending) => sending.isWaiting),
        limitBytesPerSec: Math.min(host.uploadBytesPerSec(), host.isYielding() ? host.spareBytesPerSec() : Infinity, host.maxBytesPerSec()),
      }),
      switched: () => {
        if (this.chooser?.choice?.way === 'multicast') this.changed()
        else for (const sending of this.#running.values()) sending.withdraw()
      },
    })
  }

  /** Lists the reached receivers that lack enough of the content, with the bytes that each has. Empty if they are too few for a session. */
  #servable(): Map<string, number> {
    const reached = new Set(this.#host.reached().flatMap(({ name, datagramBytes }) => (datagramBytes >= MIN_DATAGRAM_BYTES ? [name] : [])))
    const servable = new Map(this.#lacking().flatMap(({ id, haveBytes }) => (reached.has(id) ? [[id, haveBytes] as const] : [])))
    return servable.size >= this.#host.settings.minReceivers ? servable : new Map()
  }

  // ---- choosing the receivers ----

  #look(): void {
    const { settings } = this.#host
    const reached = this.#host.reached()
    if (reached.length === 0 || !this.#isWorthIt(this.#host.totalBytes())) return
    this.chooser?.wake()
    if (this.chooser !== undefined && this.chooser.choice?.way !== 'multicast') return
    const ways = new Map<string, ReachedNode[]>()
    for (const node of this.#wanting(reached)) appendTo(ways, `${node.interface} ${node.family}`, node)
    // The interface that reaches the most nodes goes first, so that a node that several interfaces reach joins the largest session.
    const invited = new Set<string>()
    for (const [way, nodes] of [...ways].toSorted((a, b) => b[1].length - a[1].length)) {
      const fresh = nodes.filter(({ name }) => !invited.has(name))
      const running = this.#running.get(way)
      const least = this.#lossy.has(way) ? 1 : settings.minReceivers
      if (running === undefined && fresh.length < least) continue
      for (const { name } of fresh) invited.add(name)
      if (running !== undefined) running.invite(fresh)
      else this.#begin(way, fresh)
    }
  }

  /** Reached nodes that lack enough and are in no session. */
  #wanting(reached: readonly ReachedNode[]): ReachedNode[] {
    const now = this.#host.now()
    const running = [...this.#running.values()]
    const lacking = new Set<string>()
    for (const { id } of this.#lacking()) {
      if ((this.#dropped.get(id)?.until ?? -Infinity) > now) continue
      if (!running.some((sending) => sending.has(id))) lacking.add(id)
    }
    return reached.filter(({ name, datagramBytes }) => lacking.has(name) && datagramBytes >= MIN_DATAGRAM_BYTES)
  }

  #lacking(): Candidate[] {
    const total = this.#host.totalBytes() ?? Infinity
    const leastBytes = Math.min(this.#host.settings.minBytes, total)
    return [...this.#host.candidates()].filter(({ haveBytes, isComplete }) => !isComplete && total - haveBytes >= leastBytes)
  }

  #isWorthIt(totalBytes: number | undefined): boolean {
    return totalBytes === undefined || totalBytes >= this.#host.settings.minBytes
  }

  #begin(way: string, nodes: readonly ReachedNode[]): void {
    // The session is announced early, so that the receivers start their threads while this node starts its own, and
    // their uplinks drain before they join.
    if (this.chooser !== undefined) for (const { name } of nodes) this.#host.announce(name)
    const sending = new Sending(this.#host, nodes, {
      isSwarmSlow: this.chooser !== undefined,
      took: (bytes) => (this.#sessionBytes += bytes / Math.max(1, this.#running.size)),
      dropped: (name) => this.#drop(name),
      outpaced: (name) => this.outpaced.add(name),
      served: (name) => this.#dropped.set(name, { until: this.#host.now() + SERVED_MS, times: this.#dropped.get(name)?.times ?? 0 }),
      reached: () => this.#tells.poke(),
      over: () => {
        if (this.#running.get(way) === sending) this.#running.delete(way)
        this.rateChanged()
        if (sending.isLossy) this.#lossy.add(way)
        else this.#lossy.delete(way)
        this.#tells.poke()
        this.changed()
      },
    })
    this.#host.counts['multicast.sentSessions']++
    this.#running.set(way, sending)
    this.rateChanged()
  }

  #tellCovered(): void {
    const names = new Set<string>()
    for (const sending of this.#running.values()) for (const name of sending.reached) names.add(name)
    this.#host.covered(names)
  }

  #drop(name: string): void {
    const times = (this.#dropped.get(name)?.times ?? 0) + 1
    const pauseMs = Math.min(MAX_AGAIN_MS, AGAIN_MS * 2 ** (times - 1))
    this.#dropped.set(name, { until: this.#host.now() + pauseMs, times })
    // Check again after the pause, even if nothing else happens.
    this.#host.after(pauseMs + 1, () => this.changed())
  }
}
