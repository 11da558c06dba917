/**
 * The state that all links of a node share: the uplink, and one timer for acknowledgements and liveness checks. docs/specs/25-links.md §1.
 */
import { ACK_WITHIN_MS } from './link-acks.ts'
import { LinkMachine, type LinkIdentity, type LinkOutlet, type LinkShared } from './link-machine.ts'
import { LOOK_EVERY_MS } from './link-silence.ts'
import type { LinkWindow, WindowLimits } from './link-window.ts'
import { Uplink } from '../uplink.ts'

export class LinksMachine implements LinkShared {
  readonly minWindowBytes: number
  readonly maxWindowBytes: number
  readonly uplink: Uplink<LinkWindow> = new Uplink((window) => window.turn())
  readonly #all: Set<LinkMachine> = new Set()
  /** Links with data to acknowledge, and since when: the first is due first. */
  readonly #unacknowledged: Map<LinkMachine, number> = new Map()
  /** When the first of these links is due; Infinity for none. It is not moved if that link acknowledges early. */
  #acknowledgeAt = Infinity
  #lookAt = Infinity

  constructor({ minWindowBytes, maxWindowBytes }: WindowLimits) {
    this.minWindowBytes = minWindowBytes
    this.maxWindowBytes = maxWindowBytes
  }

  /** Opens a link on an established connection. */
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
    // Delete first, so that the map stays in order of time.
    this.#unacknowledged.delete(link)
    this.#unacknowledged.set(link, now)
    if (this.#acknowledgeAt === Infinity) this.#acknowledgeAt = now + ACK_WITHIN_MS
  }

  ended(link: LinkMachine): void {
    this.#all.delete(link)
    this.#unacknowledged.delete(link)
    if (this.#all.size === 0) this.#lookAt = Infinity
  }

  /**
   * Sends the acknowledgements that are due. A link that has already acknowledged because enough bytes came is still in the table, but
   * sends nothing.
   */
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
    // If the check is this late, the process was stalled, and the data that arrived meanwhile is still unread. The peers are not to blame
    // for the silence.
    if (lateMs > LOOK_EVERY_MS) return
    for (const link of this.#all) link.look(now)
  }
}
