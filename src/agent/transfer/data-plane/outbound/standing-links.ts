/**
 * The standing links of this node: its one link to a seed if it is an outbound member, or as a seed those of its members
 * (docs/specs/22-outbound.md §2). They carry calls and gossip's messages, and never chunks. So no delivery delays a call.
 */
import { issuedAt } from '../../../credentials/certificates/certificates.ts'
import { copyBytes } from '../../../../core/lib/bytes.ts'
import { HEARTBEAT_MS, type StandingOutput } from '../../../../core/gossip/outbound/outbound-types.ts'
import type { StandingEvent } from '../../../credentials/rights/member-limits.ts'
import { FRAME_TYPES } from '../../../../core/swarm/frames.ts'
import { LinksMachine } from '../../../../core/swarm/links/links-machine.ts'
import { DeadlineTimer } from '../../../../system/time/deadline-timer.ts'
import type { LinkCalls } from '../links/link-calls.ts'
import { LinkRates } from '../links/link-rates.ts'
import type { LinkSeal, Sealed } from '../links/link-seal.ts'
import { sealedInto } from '../links/link-sockets.ts'
import { Link, type Hello, type LinkOwner } from '../links/link.ts'
import { GossipWriter } from './gossip-writer.ts'

/** How often the certificates are looked at again, because they may expire. */
const EXAMINE_EVERY_MS = 60_000
/** Examining a certificate takes up to a millisecond. Examining thousands in one turn of the event loop would hold up the heartbeats. */
const EXAMINED_PER_TURN = 64

/** An output of gossip for the links that are open. */
export type LinkOutput = Extract<StandingOutput, { type: 'standing-send' | 'standing-close' }>

export interface StandingHost {
  readonly self: () => Hello
  readonly seal: LinkSeal
  readonly calls: LinkCalls
  readonly tellGossip: (input: StandingEvent) => void
  readonly now: () => number
}

/** These fields are documented at gossip's input `standing-opened`. */
export type Marks = Pick<Extract<StandingEvent, { type: 'standing-opened' }>, 'mark' | 'site'>

export class StandingLinks {
  readonly #host: StandingHost
  readonly #machine: LinksMachine = new LinksMachine({ minWindowBytes: 1, maxWindowBytes: 1 })
  readonly #rates: LinkRates = new LinkRates()
  readonly #timer: DeadlineTimer
  readonly #examining: NodeJS.Timeout = setInterval(() => this.#examineExpired(), EXAMINE_EVERY_MS).unref()
  /** All links, with the numbers by which gossip knows them. */
  readonly #ids: Map<Link, number> = new Map()
  readonly #byId: Map<number, { readonly link: Link; readonly writer: GossipWriter }> = new Map()
  /** The newest greeted link of each node. */
  readonly #byName: Map<string, Link> = new Map()
  /** Gossip outlives this thread, so the numbers must not begin again with the next one. */
  #nextId = Date.now()
  readonly #owner: LinkOwner = {
    onCall: (link, frameType, body) => {
      if (frameType !== FRAME_TYPES.gossip) this.#host.calls.receive(link, frameType, body)
      else this.#host.tellGossip({ type: 'standing-message', link: this.#ids.get(link)!, bytes: copyBytes(body) })
    },
    onMessage: (link) => link.close('a standing link carries no contents'),
    ...{ onHello: () => undefined, onLane: () => undefined, onRoom: () => undefined, onClose: () => undefined },
  }

  constructor(host: StandingHost) {
    this.#host = host
    const wake = (): void => {
      this.#machine.handleTimeout(host.now())
      this.#timer.arm(this.#machine.nextDeadline())
    }
    this.#timer = new DeadlineTimer(wake, { clock: host, isLazy: true })
  }

  get count(): number {
    return this.#ids.size
  }

  byName(name: string): Link | undefined {
    return this.#byName.get(name)
  }

  /** An outbound member's link to its seed. */
  get only(): Link | undefined {
    return this.#byName.values().next().value
  }

  /** Turns a connection into a standing link, and tells gossip after the hello. Rejects with the reason if the connection ends first. */
  add({ socket, peer }: Sealed, side: keyof typeof HEARTBEAT_MS, marks: Marks): Promise<void> {
    const { self, calls, tellGossip, now } = this.#host
    const { name, tags = {}, memberLimits } = peer.identity
    const limited = memberLimits && { limited: { tags, limits: memberLimits, certifiedAt: issuedAt(peer.certificate) } }
    const id = this.#nextId++
    return new Promise((resolve, reject) => {
      const link = new Link(socket, {
        ...{ self: self(), peer, owner: this.#owner, links: this.#machine, rates: this.#rates, now, heartbeatMs: HEARTBEAT_MS[side] },
        onTaken: () => 0,
        downloadBytesPerSec: () => Infinity,
        onHello: () => {
          if (link.name !== name) return link.close(`its certificate belongs to ${name}, not to ${link.name}`)
          this.#byId.set(id, { link, writer: new GossipWriter(link) })
          this.#byName.set(name, link)
          tellGossip({ type: 'standing-opened', link: id, name, ...marks, ...limited })
          resolve()
        },
        onClose: (_link, reason) => {
          this.#ids.delete(link)
          if (this.#byName.get(name) === link) this.#byName.delete(name)
          calls.linkClosed(link, reason)
          if (this.#byId.delete(id)) tellGossip({ type: 'standing-closed', link: id, reason: `the link with ${name} has ended: ${reason}` })
          reject(new Error(`${name}: ${reason}`))
        },
      })
      this.#ids.set(link, id)
      sealedInto(socket, link, () => link.hear())
      this.#timer.arm(this.#machine.nextDeadline())
    })
  }

  carryOut(outputs: readonly LinkOutput[]): void {
    const writers = new Set<GossipWriter>()
    for (const output of outputs) {
      if (output.type === 'standing-close') {
        const closed = this.#byId.get(output.link)
        closed?.writer.flush()
        closed?.link.close(output.reason)
        continue
      }
      for (const { writer } of output.links.flatMap((id) => this.#byId.get(id) ?? [])) {
        writer.add(output.bytes)
        writers.add(writer)
      }
    }
    for (const writer of writers) writer.write()
  }

  /** Ends the links with nodes that are no longer trusted. */
  examine(links: Link[] = [...this.#ids.keys()]): void {
    for (const link of links.splice(0, EXAMINED_PER_TURN)) {
      const peer = this.#host.seal.examine(link.peer!.certificate)
      if (typeof peer === 'string') link.close(peer)
    }
    if (links.length > 0) setImmediate(() => this.examine(links))
  }

  /** While the trust material stays the same, a valid certificate can become invalid only by expiring. So only those are examined. */
  #examineExpired(): void {
    this.examine([...this.#ids.keys()].filter(({ peer }) => Date.parse(peer!.certificate.validTo) < Date.now()))
  }

  closeAll(reason: string): void {
    for (const link of this.#ids.keys()) link.close(reason)
  }

  close(): void {
    clearInterval(this.#examining)
    this.closeAll('the agent is shutting down')
    this.#timer.stop()
  }
}
