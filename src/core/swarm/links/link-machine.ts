/**
 * One end of a connection between two nodes (docs/specs/25-links.md §1, 02-swarm.md §2).
 *
 * Both sides begin with a hello. The receiver of chunk data acknowledges it, and the sender limits its unacknowledged data to a window
 * (`link-window.ts`). A silent link is pinged, and ended if the silence lasts (`link-silence.ts`). All links of a node share an uplink and
 * a timer (`links-machine.ts`). A link knows nothing about chunks, and has neither socket nor clock.
 *
 * Unlike other machines, it calls its outlet directly instead of queueing outputs for `drain`. In a delivery its functions run a few
 * thousand times: too rarely for the engine to optimise them, but often enough that each object and call per frame matters
 * (docs/decisions/0006-speed.md).
 */
import { LinkAcks } from './link-acks.ts'
import { HIGHEST_VERSION, OLDEST_VERSION, PROTOCOL_VERSION, type Hello, type LinkMessage } from './link-frames.ts'
import { LinkSilence, LOOK_EVERY_MS } from './link-silence.ts'
import { LinkWindow, type WindowLimits } from './link-window.ts'
import type { Uplink } from '../uplink.ts'

/** The driver's side of a link: it sends the link's messages and receives its events. */
export interface LinkOutlet {
  /** Sends a message to the other side, after everything handed over before. */
  say(message: LinkMessage): void
  /** The other side has identified itself. Only `say` and `onEnd` can be called before this. */
  onHello(remote: Hello): void
  /** The other side has given this connection to a lane, as this side's hello asked. */
  onLane?(): void
  /** There is room for data after there was none. */
  onRoom(): void
  /** The other side acknowledged `bytes` more. `busyMs` is the time since the last acknowledgement, or since sending resumed. */
  onAcknowledged(bytes: number, busyMs: number, now: number): void
  /** Nothing has arrived since the last periodic check. */
  onSilence(): void
  /** The link has ended and `bye` was sent. Nothing more may be read or sent. */
  onEnd(reason: string, now: number): void
}

/** The state that all links of a node share. */
export interface LinkShared extends WindowLimits {
  readonly uplink: Uplink<LinkWindow>
  /** Queues a link that has data to acknowledge. Links are due in the order of these calls. */
  awaitsAcknowledgement(link: LinkMachine, now: number): void
  ended(link: LinkMachine): void
}

export interface LinkIdentity {
  readonly self: Hello
  /** On the dialling side, the name of the member expected at the other end. Any other member refuses the link. */
  readonly meant?: string | undefined
  /** On the dialling side, the token of the bundle that the connection is for. */
  readonly lane?: string | undefined
  /** Set on a standing link: the silence after which it is pinged while it is idle, ms. */
  readonly heartbeatMs?: number | undefined
}

export class LinkMachine {
  readonly window: LinkWindow
  remote: Hello | undefined
  /** The highest version that the other side speaks; 0 before its hello. */
  remoteVersion = 0
  /** The round trip of the hello, ms; Infinity until the other side has sent its own. */
  tripMs: number = Infinity
  /** The token of the bundle that the connection is for, on both sides; undefined for a link. */
  lane: string | undefined
  isEnded = false
  readonly #identity: LinkIdentity
  readonly #shared: LinkShared
  readonly #outlet: LinkOutlet
  readonly #silence: LinkSilence
  readonly #acks: LinkAcks = new LinkAcks()
  #receivedDataBytes = 0
  #unackedBytes = 0
  #receivedAt = 0
  /** When the hello was sent, and whether the other side has told its time of arrival. */
  #openedAt: number
  #isTimed = false
  #isParallel = false

  /** Creates the link for an established connection. `start` sends the hello. */
  constructor(identity: LinkIdentity, shared: LinkShared, outlet: LinkOutlet, now: number) {
    this.#identity = identity
    this.lane = identity.lane
    this.#shared = shared
    this.#outlet = outlet
    this.#openedAt = now
    this.#silence = new LinkSilence(now, identity.heartbeatMs)
    this.window = new LinkWindow(shared, shared.uplink, () => outlet.onRoom())
  }

  start(now: number = this.#openedAt): void {
    this.#openedAt = now
    const { self, meant = '', lane } = this.#identity
    this.#outlet.say({
      type: 'hello',
      version: PROTOCOL_VERSION,
      highest: HIGHEST_VERSION,
      self,
      meant,
      ...(lane === undefined ? {} : { lane }),
    })
  }

  /** The connection carries chunks for another link, which counts them against the uplink. */
  becomeParallel(): void {
    this.#isParallel = true
    this.window.ignoreUplink()
  }

  /** When something was last received, ms. */
  get heardAt(): number {
    return this.#silence.heardAt
  }

  // ---- in ----

  /** Notes that some bytes have arrived, of whatever kind. */
  heard(now: number): void {
    this.#silence.heardAt = now
  }

  /** Handles one of the link's own messages from the other side. */
  handle(message: LinkMessage, now: number): void {
    if (message.type === 'hello') return this.#greeted(message, now)
    // A refusing side may send `bye` without a hello: it gives its reason but not its name.
    if (message.type === 'bye') return this.end(`the other side ended it: ${message.reason}`, now)
    if (!this.isGreeted(now)) return
    switch (message.type) {
      case 'ping':
        this.#acks.pinged(message.token)
        return this.#outlet.say({ type: 'pong', token: message.token })
      case 'pong':
        return this.#silence.answered(now)
      case 'lane':
        return this.#identity.lane === undefined
          ? this.end('it answered a hello for a lane that was not sent', now)
          : this.#outlet.onLane?.()
      case 'ack':
        return this.#acknowledged(message.bytes, message.at, now)
    }
  }

  /** Whether the other side has sent its hello. If not, the link is ended, because hello must come first. */
  isGreeted(now: number): boolean {
    if (this.remote === undefined) this.end('it said something before hello', now)
    return !this.isEnded
  }

  /** `bytes` bytes of chunks arrived. A lane's batch and a long frame are acknowledged at once, which saves the wake-up by the timer. */
  received(bytes: number, now: number, isBatch: boolean = false): void {
    const atOnce = isBatch || this.#acks.isAlone(bytes)
    this.#silence.used(now)
    if (this.#unackedBytes === 0 && !atOnce) this.#shared.awaitsAcknowledgement(this, now)
    this.#receivedDataBytes += bytes
    this.#unackedBytes += bytes
    this.#receivedAt = this.#shared.uplink.receivedAt = now
    if (atOnce || this.#unackedBytes >= this.#acks.dueBytes(this.#receivedDataBytes)) this.acknowledge()
  }

  /** Acknowledges the received data, if any is unacknowledged. */
  acknowledge(): void {
    if (this.isEnded || this.#unackedBytes === 0) return
    this.#unackedBytes = 0
    const bytes = this.#receivedDataBytes % 2 ** 32
    this.#outlet.say({ type: 'ack', bytes, at: this.#receivedAt >>> 0 })
  }

  // ---- out ----

  /** A call or its answer goes over the link, in either direction, or this side begins to wait for the other one. */
  used(now: number): void {
    this.#silence.used(now)
  }

  /** Chunks were handed over. */
  sent(bytes: number, now: number): void {
    this.#silence.used(now)
    this.window.sent(bytes, now)
  }

  ping(now: number): void {
    // A connection for a lane is never pinged, because the lane would take the ping for the beginning of a run.
    if (this.isEnded || (this.lane !== undefined && !this.#isParallel)) return
    this.#silence.asked(now)
    this.#outlet.say({ type: 'ping', token: this.#acks.token })
  }

  /** The periodic check: pings a silent other side, and ends the link if the silence lasts. */
  look(now: number): void {
    if (now - this.heardAt >= LOOK_EVERY_MS) this.#outlet.onSilence()
    const found = this.remote === undefined ? this.#silence.lookForHello(now) : this.#silence.look(this.window.isEmpty, now)
    if (found === 'ask') this.ping(now)
    else if (found !== 'nothing') this.end(found.reason, now)
  }

  /** Ends the link; the other side is told why, if it can still be told. */
  end(reason: string, now: number): void {
    if (this.isEnded) return
    this.isEnded = true
    this.#outlet.say({ type: 'bye', reason })
    this.#shared.ended(this)
    this.window.end()
    this.#outlet.onEnd(reason, now)
    this.window.leave(now)
  }

  #greeted({ version, highest, self: remote, meant, lane }: Extract<LinkMessage, { type: 'hello' }>, now: number): void {
    if (this.remote !== undefined) return this.end('it said hello twice', now)
    if (version !== PROTOCOL_VERSION || highest < OLDEST_VERSION)
      return this.end(`it speaks version ${version} to ${highest} of the swarm protocol, this node version ${HIGHEST_VERSION}`, now)
    const { name } = this.#identity.self
    if (meant !== '' && meant !== name) return this.end(`this is ${name}, not ${meant}`, now)
    this.tripMs = now - this.#openedAt
    this.lane ??= lane
    this.remote = remote
    this.remoteVersion = highest
    this.#silence.answered(now)
    this.#outlet.onHello(remote)
    // The hello's time of arrival gives the other side the delay of the empty path.
    if (this.lane === undefined && !this.isEnded) this.#outlet.say({ type: 'ack', bytes: 0, at: now >>> 0 })
  }

  #acknowledged(total: number, arrivedAt: number, now: number): void {
    if (!this.#isTimed && total === 0) {
      this.#isTimed = true
      this.tripMs = now - this.#openedAt
      return this.window.greeted(this.#openedAt, arrivedAt, now)
    }
    const { movedAt } = this.window
    const bytes = this.window.acknowledged(total, now, arrivedAt)
    if (bytes < 0) this.end('it acknowledged more than it was sent', now)
    else if (bytes > 0) this.#outlet.onAcknowledged(bytes, now - movedAt, now)
    if (this.#acks.restate(this.window.sizeBytes, this.window.hasWaited)) this.ping(now)
  }
}
