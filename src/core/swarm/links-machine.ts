/**
 * All links of a node, as far as they share something: the uplink, one timer for all that is due, and the patience of dials.
 * docs/specs/02-swarm.md §3.
 */
import { LinkMachine, type LinkIdentity, type LinkOutlet, type LinkShared } from './link-machine.ts'
import { LOOK_EVERY_MS } from './link-silence.ts'
import type { LinkWindow, WindowLimits } from './link-window.ts'
import { Uplink } from './uplink.ts'

/** Data that has come is acknowledged after so long, ms, where that was not worth while before. */
const ACK_WITHIN_MS = 40

export class LinksMachine implements LinkShared {
  readonly minWindowBytes: number
  readonly maxWindowBytes: number
  readonly uplink: Uplink<LinkWindow> = new Uplink((window) => window.turn())
  readonly #all: Set<LinkMachine> = new Set()
  /** Links with data to acknowledge, and since when: the first is due first. */
  readonly #unacknowledged: Map<LinkMachine, number> = new Map()
  /** When the first of them is due, or was before it acknowledged sooner; Infinity where there was none. */
  #acknowledgeAt = Infinity
  #lookAt = Infinity

  constructor({ minWindowBytes, maxWindowBytes }: WindowLimits) {
    this.minWindowBytes = minWindowBytes
    this.maxWindowBytes = maxWindowBytes
  }

  /** A connection is there: both sides say hello. */
  open(identity: LinkIdentity, outlet: LinkOutlet, now: number): LinkMachine {
    const link = new LinkMachine(identity, this, outlet, now)
    if (this.#all.size === 0) this.#lookAt = now + LOOK_EVERY_MS
    this.#all.add(link)
    return link
  }

  nextDeadline(): number {
    return Math.min(this.#acknowledgeAt, this.#lookAt)
  }

  handleTimeout(now: number): void {
    if (now >= this.#acknowledgeAt) this.#acknowledge(now)
    if (now >= this.#lookAt) this.#look(now)
  }

  awaitsAcknowledgement(link: LinkMachine, now: number): void {
    // Taken out first, so that the order is that of time.
    this.#unacknowledged.delete(link)
    this.#unacknowledged.set(link, now)
    if (this.#acknowledgeAt === Infinity) this.#acknowledgeAt = now + ACK_WITHIN_MS
  }

  ended(link: LinkMachine): void {
    this.#all.delete(link)
    this.#unacknowledged.delete(link)
    if (this.#all.size === 0) this.#lookAt = Infinity
  }

  /** Those that have acknowledged by now because much had come are in the table, too, and say nothing. */
  #acknowledge(now: number): void {
    this.#acknowledgeAt = Infinity
    for (const [link, since] of this.#unacknowledged) {
      if (since + ACK_WITHIN_MS > now) {
        this.#acknowledgeAt = since + ACK_WITHIN_MS
        return
      }
      this.#unacknowledged.delete(link)
      link.acknowledge()
    }
  }

  #look(now: number): void {
    const lateMs = now - this.#lookAt
    this.#lookAt = now + LOOK_EVERY_MS
    this.uplink.release(now)
    // What came while this process had no time is read after this: the silence was its own.
    if (lateMs > LOOK_EVERY_MS) return
    for (const link of this.#all) link.look(now)
  }
}
