/**
 * One end of a connection between two nodes: hello, acknowledgements, signs of life, and how much data may be under way
 * (docs/specs/02-swarm.md §2, §3).
 *
 * It knows nothing of chunks, and neither socket nor clock. What it wants is said by calls to its outlet, not drained: in a delivery a link runs
 * its functions a few thousand times, too rarely for the engine to optimise them and often enough to matter (docs/decisions/0006-speed.md),
 * so that each object and call for a frame counts. The links of a node share an uplink and a timer
 * (`links-machine.ts`).
 */
import { PROTOCOL_VERSION, type Hello, type LinkMessage } from './link-frames.ts'
import { LinkSilence, LOOK_EVERY_MS } from './link-silence.ts'
import { LinkWindow, type WindowLimits } from './link-window.ts'
import type { Uplink } from './uplink.ts'

/**
 * The receiver acknowledges after so many bytes: an eighth of all that came over the link, from the least to the most. At first the
 * other side's window is small; later each acknowledgement costs both sides as much as 64 KiB of data.
 */
const ACK_SHARE = 1 / 8
const ACK_LEAST_BYTES = 64 * 1024
const ACK_MOST_BYTES = 1024 * 1024
const TOKEN = new Uint8Array(8)

/** What carries out what a link wants. */
export interface LinkOutlet {
  /** Tells the other side, after all that was handed over before. */
  say(message: LinkMessage): void
  /** The other side is known; all calls but `say` and `onEnd` come after this one. */
  onHello(remote: Hello): void
  /** There is room for data after there was none. */
  onRoom(): void
  /** The other side has so many bytes more, of data that was under way for so long since the last of them or since it was sent. */
  onAcknowledged(bytes: number, busyMs: number, now: number): void
  /** Nothing has come since links were last looked after. */
  onSilence(): void
  /** Nothing more is to be read or said; `bye` was. */
  onEnd(reason: string, now: number): void
}

/** What the links of a node share. */
export interface LinkShared extends WindowLimits {
  readonly uplink: Uplink<LinkWindow>
  /** Links that have data to acknowledge, the first to be due first. */
  awaitsAcknowledgement(link: LinkMachine, now: number): void
  ended(link: LinkMachine): void
}

export interface LinkIdentity {
  readonly self: Hello
  /** The name of the member that is to be at the other end, for whoever dials: any other one refuses. */
  readonly meant?: string | undefined
}

export class LinkMachine {
  readonly window: LinkWindow
  remote: Hello | undefined
  /** Whether the other side reads in a call whom it is for; versions before that take it for a fault. */
  readsAddressee = false
  isEnded = false
  readonly #identity: LinkIdentity
  readonly #shared: LinkShared
  readonly #outlet: LinkOutlet
  readonly #silence: LinkSilence
  #receivedDataBytes = 0
  #unackedBytes = 0

  /** A connection is there; `start` says hello. */
  constructor(identity: LinkIdentity, shared: LinkShared, outlet: LinkOutlet, now: number) {
    this.#identity = identity
    this.#shared = shared
    this.#outlet = outlet
    this.#silence = new LinkSilence(now)
    this.window = new LinkWindow(shared, shared.uplink, () => outlet.onRoom())
  }

  start(): void {
    const { self, meant = '' } = this.#identity
    this.#outlet.say({ type: 'hello', version: PROTOCOL_VERSION, self, meant })
  }

  /** When something was last received, ms. */
  get heardAt(): number {
    return this.#silence.heardAt
  }

  // ---- in ----

  /** Bytes came, whatever they say. */
  heard(now: number): void {
    this.#silence.heardAt = now
  }

  /** The other side says something about the link. */
  handle(message: LinkMessage, now: number): void {
    if (message.type === 'hello') return this.#greeted(message, now)
    // Whoever is refused is told why, and not by whom.
    if (message.type === 'bye') return this.end(`the other side ended it: ${message.reason}`, now)
    if (!this.isGreeted(now)) return
    switch (message.type) {
      case 'ping':
        return this.#outlet.say({ type: 'pong', token: message.token })
      case 'pong':
        return this.#silence.answered(now)
      case 'ack':
        return this.#acknowledged(message.bytes, now)
    }
  }

  /** Whether the other side has said who it is. Whoever says anything else before is cut off. */
  isGreeted(now: number): boolean {
    if (this.remote === undefined) this.end('it said something before hello', now)
    return !this.isEnded
  }

  /** Chunks came, so many bytes of them. */
  received(bytes: number, now: number): void {
    this.#silence.used(now)
    if (this.#unackedBytes === 0) this.#shared.awaitsAcknowledgement(this, now)
    this.#receivedDataBytes += bytes
    this.#unackedBytes += bytes
    const isMuch = this.#unackedBytes >= Math.min(ACK_MOST_BYTES, Math.max(ACK_LEAST_BYTES, this.#receivedDataBytes * ACK_SHARE))
    if (isMuch) this.acknowledge()
  }

  /** Says what has come, if that was not said yet. */
  acknowledge(): void {
    if (this.isEnded || this.#unackedBytes === 0) return
    this.#unackedBytes = 0
    this.#outlet.say({ type: 'ack', bytes: this.#receivedDataBytes % 2 ** 32 })
  }

  // ---- out ----

  /** A call or its answer goes over the link, in either direction. */
  used(now: number): void {
    this.#silence.used(now)
  }

  /** Chunks were handed over. */
  sent(bytes: number, now: number): void {
    this.#silence.used(now)
    this.window.sent(bytes, now)
  }

  ping(now: number): void {
    if (this.isEnded) return
    this.#silence.asked(now)
    this.#outlet.say({ type: 'ping', token: TOKEN })
  }

  /** Keeps silence from lasting: asks whether the other side is there, and ends the link where that was in vain. */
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
    this.window.end(now)
    this.#outlet.onEnd(reason, now)
    this.window.leave(now)
  }

  #greeted({ version, self: remote, meant }: Extract<LinkMessage, { type: 'hello' }>, now: number): void {
    if (this.remote !== undefined) return this.end('it said hello twice', now)
    if (version !== PROTOCOL_VERSION) {
      return this.end(`it speaks version ${version} of the swarm protocol, this node version ${PROTOCOL_VERSION}`, now)
    }
    const { name } = this.#identity.self
    if (meant !== undefined && meant !== '' && meant !== name) return this.end(`this is ${name}, not ${meant}`, now)
    this.readsAddressee = meant !== undefined
    this.remote = remote
    this.#silence.answered(now)
    this.#outlet.onHello(remote)
  }

  #acknowledged(total: number, now: number): void {
    const { movedAt } = this.window
    const bytes = this.window.acknowledged(total, now)
    if (bytes < 0) this.end('it acknowledged more than it was sent', now)
    else if (bytes > 0) this.#outlet.onAcknowledged(bytes, now - movedAt, now)
  }
}
