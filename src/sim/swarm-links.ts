/**
 * The links of a simulated node. They run the production link machines, with the virtual network's send buffers in place of sockets. This
 * mirrors `links.ts`, `link.ts` and `pump.ts` of the agent's data plane, for one content and without bytes.
 */
import type { Priority } from '../core/lib/priority.ts'
import type { Limits } from '../core/sharing/priority-limits.ts'
import type { SwarmMessage } from '../core/swarm/frames.ts'
import { DialPatience } from '../core/swarm/links/link-dials.ts'
import type { Hello, LinkMessage } from '../core/swarm/links/link-frames.ts'
import type { LinkMachine, LinkOutlet } from '../core/swarm/links/link-machine.ts'
import type { WindowLimits } from '../core/swarm/links/link-window.ts'
import { LinksMachine } from '../core/swarm/links/links-machine.ts'
import type { UplinkLoad, UplinkSender } from '../core/swarm/uplink.ts'
import { frameBytes, linkFrameBytes } from './frame-bytes.ts'
import type { Network } from './network.ts'
import { HostSharing } from './sharing/host-sharing.ts'

/** A frame between two nodes. `bytes` is the size of the chunks in it. */
export type Frame =
  | { readonly kind: 'link'; readonly message: LinkMessage }
  | { readonly kind: 'swarm'; readonly message: SwarmMessage; readonly bytes: number }
  | { readonly kind: 'pace'; readonly pace: Limits }
  | { readonly kind: 'probe' | 'probed' }

/** The Ethernet, IP and TCP headers of a packet. Data travels in full packets, so its headers are part of the link rate instead. */
const PACKET_HEADER_BYTES = 66
const DATA_HEADER_BYTES = 16
/** The agent's defaults, `swarm-upload-window` and `dial-timeout`. */
export const WINDOWS: WindowLimits = { minWindowBytes: 256 * 1024, maxWindowBytes: 512 * 1024 * 1024 }
export const DIAL_TIMEOUT_MS = 5000

export interface SwarmLinksOwner {
  readonly index: number
  readonly id: string
  /** The next chunks for a neighbour, as a message and its size; undefined if there are none now. */
  nextData(to: number, now: number, mostBytes: number): { readonly message: SwarmMessage; readonly bytes: number } | undefined
  linkDown(other: number, now: number): void
  /** A peer has answered a probe. */
  probed(from: number, now: number): void
  /** Carries out pending outputs after a change that did not come from a callback of the network. */
  flush(now: number): void
}

/** One end of a connection. */
class SwarmLink implements LinkOutlet {
  readonly other: number
  readonly machine: LinkMachine
  /** The peer machine has data for this link. */
  isOffered = false
  /** The other side has lost this connection and made another one. */
  isReplaced = false
  /** Callbacks that wait for the other side's hello. */
  readonly dialled: ((isUp: boolean, now: number) => void)[] = []
  readonly #links: SwarmLinks

  constructor(links: SwarmLinks, other: number, self: Hello, machines: LinksMachine, now: number) {
    this.#links = links
    this.other = other
    this.machine = machines.open({ self }, this, now)
    this.machine.start()
  }

  say(message: LinkMessage): void {
    if (this.isReplaced) return
    this.#links.put(this.other, linkFrameBytes(message) + PACKET_HEADER_BYTES, { kind: 'link', message })
  }

  onHello(): void {
    this.#links.answered(this, true)
  }

  onRoom(): void {
    this.#links.fill(this)
  }

  onAcknowledged(): void {
    return
  }

  onSilence(): void {
    return
  }

  onEnd(): void {
    this.#links.gone(this)
  }
}

export class SwarmLinks {
  readonly #owner: SwarmLinksOwner
  readonly #network: Network
  readonly #machine: LinksMachine = new LinksMachine(WINDOWS)
  readonly #patience: DialPatience = new DialPatience(DIAL_TIMEOUT_MS)
  readonly #all: Map<number, SwarmLink> = new Map()
  /** Links that were offered data since they were last filled. */
  readonly #due: Set<SwarmLink> = new Set()
  readonly #sharing: HostSharing | undefined

  constructor(owner: SwarmLinksOwner, network: Network, priority?: Priority) {
    this.#owner = owner
    this.#network = network
    if (priority === undefined) return
    this.#sharing = new HostSharing(network, owner.index, priority, {
      windowOf: (other) => this.#all.get(other)!.machine.window,
      onTurn: (other) => this.fill(this.#all.get(other)!),
      tellPace: (other, pace) => this.has(other) && this.put(other, 2 * PACKET_HEADER_BYTES, { kind: 'pace', pace }),
    })
  }

  loadFor(sender: UplinkSender, now: number): UplinkLoad | undefined {
    return this.#machine.uplink.loadFor(sender, now)
  }

  tripMs(other: number): number {
    return this.#all.get(other)!.machine.tripMs
  }

  has(other: number): boolean {
    return this.#all.get(other)?.machine.remote !== undefined
  }

  nextDeadline(): number {
    return Math.min(this.#machine.nextDeadline(), this.#sharing?.nextDeadline() ?? Infinity)
  }

  handleTimeout(now: number): void {
    this.#machine.handleTimeout(now)
    this.#sharing?.handleTimeout(now)
  }

  /** The most bytes in flight on any one link, for the checks. */
  mostUnderWay(): number {
    let most = 0
    for (const { machine } of this.#all.values()) most = Math.max(most, machine.window.underWayBytes)
    return most
  }

  // ---- connections ----

  /** Calls back when the link to a host is up, or when the dial has failed. */
  dial(other: number, onEnd: (isUp: boolean, now: number) => void): void {
    const known = this.#all.get(other)
    if (known?.machine.remote !== undefined) return onEnd(true, this.#network.now)
    const link = known ?? this.#open(other)
    link.dialled.push(onEnd)
    const { limitMs } = this.#patience
    const dialledAt = this.#network.now
    link.dialled.push((isUp, now) => {
      if (isUp) this.#patience.answered(now - dialledAt)
    })
    this.#network.at(dialledAt + limitMs, (now) => {
      if (this.#all.get(other) !== link || link.machine.remote !== undefined) return
      this.#patience.failed(limitMs)
      link.machine.end('no answer', now)
      this.#owner.flush(now)
    })
  }

  /** The connection was ended at the other side. */
  down(other: number, now: number): void {
    this.#all.get(other)?.machine.end('the connection ended', now)
  }

  end(other: number, reason: string): void {
    this.#all.get(other)?.machine.end(reason, this.#network.now)
  }

  /** The process ends without closing its links. */
  stop(): void {
    this.#all.clear()
  }

  #open(other: number): SwarmLink {
    const { id } = this.#owner
    const self = { name: id, address: id, instance: new Uint8Array(16) }
    const link = new SwarmLink(this, other, self, this.#machine, this.#network.now)
    this.#all.set(other, link)
    return link
  }

  answered(link: SwarmLink, isUp: boolean): void {
    for (const told of link.dialled.splice(0)) told(isUp, this.#network.now)
  }

  gone(link: SwarmLink): void {
    const { other } = link
    this.#due.delete(link)
    this.#all.delete(other)
    this.#sharing?.machine.forget(other)
    if (!link.isReplaced) this.#network.disconnect(this.#owner.index, other)
    this.answered(link, false)
    this.#owner.linkDown(other, this.#network.now)
  }

  // ---- in ----

  /** Handles a link's own frames, and returns the message of a frame about the content. */
  receive(from: number, frame: Frame, now: number): SwarmMessage | undefined {
    const isHello = frame.kind === 'link' && frame.message.type === 'hello'
    const known = this.#all.get(from)
    if (isHello && known?.machine.remote !== undefined) {
      known.isReplaced = true
      known.machine.end('the node has dialled again', now)
    }
    const link = this.#all.get(from) ?? (isHello ? this.#open(from) : undefined)
    if (link === undefined) return undefined
    link.machine.heard(now)
    if (frame.kind === 'link') {
      link.machine.handle(frame.message, now)
      return undefined
    }
    if (!link.machine.isGreeted(now)) return undefined
    if (frame.kind === 'probe') this.put(from, PACKET_HEADER_BYTES, { kind: 'probed' })
    if (frame.kind === 'probed') this.#owner.probed(from, now)
    if (frame.kind === 'pace') this.#sharing?.machine.paced(from, frame.pace, now)
    if (frame.kind !== 'swarm') return undefined
    this.#sharing?.received(from, frame.bytes)
    if (frame.bytes > 0) link.machine.received(frame.bytes, now)
    return frame.message
  }

  // ---- out ----

  put(to: number, bytes: number, frame: Frame): void {
    this.#network.send(this.#owner.index, to, bytes, frame)
  }

  send(to: number, message: Exclude<SwarmMessage, { type: 'data' }>): void {
    if (this.has(to)) this.put(to, frameBytes(message) + PACKET_HEADER_BYTES, { kind: 'swarm', message, bytes: 0 })
  }

  ping(to: number, now: number): void {
    this.#all.get(to)?.machine.ping(now)
  }

  probe(to: number, bytes: number): void {
    if (this.has(to)) this.put(to, bytes + PACKET_HEADER_BYTES, { kind: 'probe' })
  }

  /** The peer machine has data for a neighbour. */
  offer(to: number): void {
    const link = this.#all.get(to)
    if (link === undefined) return
    link.isOffered = true
    this.#due.add(link)
  }

  /** Fills all links that were offered data. */
  fillAll(): void {
    if (this.#due.size > 0) for (const link of this.#due) this.fill(link)
  }

  fill(link: SwarmLink): void {
    this.#due.delete(link)
    const { now } = this.#network
    const sharing = this.#sharing
    while (link.isOffered && !link.machine.isEnded && link.machine.window.hasRoom(now)) {
      if (sharing?.machine.admits(link.other, sharing.priority, now) === false) return
      const data = this.#owner.nextData(link.other, now, sharing?.machine.frameBytes(link.other, sharing.priority) ?? Infinity)
      link.isOffered = data !== undefined
      if (data === undefined) return
      link.machine.sent(data.bytes, now)
      sharing?.machine.sent(link.other, sharing.priority, data.bytes, now)
      this.put(link.other, data.bytes + DATA_HEADER_BYTES, { kind: 'swarm', message: data.message, bytes: data.bytes })
    }
  }
}
