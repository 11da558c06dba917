/** Chooses the links for reach beacons, and holds the sockets of one link. */
import type { WellKnownGroups } from '../../../../core/multicast/packets/group-addresses.ts'
import { isBeacon } from '../../../../core/multicast/reach/beacon.ts'
import type { ReachLink, ReachPath } from '../../../../core/multicast/reach/reach-types.ts'
import { isLoopback, isUnspecified } from '../../../../system/network/addresses.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import { openFeedbackSocket } from '../sockets/feedback-socket.ts'
import { openGroupSocket, type GroupSocket } from '../sockets/group-socket.ts'
import { rankInterfaces, type RankEvidence } from '../../../../system/network/interface-rank.ts'
import { keyOf, type NetworkInterface } from '../../../../system/network/interfaces.ts'
import { openBroadcastSocket, openLinkSocket, type LinkSocket } from '../sockets/link-socket.ts'
import type { SocketCounters, UdpSocket } from '../sockets/udp-socket.ts'

/** A link, and the address of the interface that it is used with. */
export interface ChosenLink {
  readonly link: ReachLink
  readonly interface: NetworkInterface
  /** If the key changes, the link's sockets must be reopened. */
  readonly key: string
}

const HEADER_BYTES = { 4: 28, 6: 48 } as const
/** A send error older than this counts as over, because beacons go out more often. */
const RECENT_MS = 30_000
/** The MTU assumed if the system does not report one. */
const DEFAULT_MTU = 1500

/**
 * Chooses one link per interface and family, the best interface first. A link uses the address that the node is bound to, else the first
 * one. IPv6 prefers the link-local address.
 *
 * Beacons go out on the interface that the node is bound to, or on all if it is bound to none. The other links only listen, to notice if
 * the cluster is there. Loopback interfaces are used only by nodes that are bound to one.
 */
export function chooseLinks(interfaces: readonly NetworkInterface[], bind: string, evidence: RankEvidence = {}): ChosenLink[] {
  const boundTo = isUnspecified(bind) ? undefined : interfaces.find(({ address }) => address === bind)?.name
  const wantsLoopback = isLoopback(bind)
  const chosen = new Map<string, ChosenLink>()
  for (const one of rankInterfaces(interfaces, { ...evidence, bind })) {
    if (one.isLoopback !== wantsLoopback) continue
    const id = `${one.name}/${one.family}`
    const known = chosen.get(id)
    if (known !== undefined && preferenceFor(known.interface, bind) >= preferenceFor(one, bind)) continue
    const link: ReachLink = {
      id,
      interface: one.name,
      family: one.family,
      maxBytes: (one.mtu ?? DEFAULT_MTU) - HEADER_BYTES[one.family],
      hasBroadcast: one.broadcast !== undefined && !one.isLoopback,
      isSending: boundTo === undefined || boundTo === one.name,
    }
    chosen.set(id, { link, interface: one, key: keyOf(one) })
  }
  return [...chosen.values()]
}

/** Decides among the addresses of one interface and family. */
function preferenceFor({ address, family, isLinkLocal }: NetworkInterface, bind: string): number {
  if (isLinkLocal) return family === 6 ? 2 : -1
  return address === bind ? 1 : 0
}

export interface LinkSocketsOptions {
  readonly groups: WellKnownGroups
  readonly port: number
  readonly ttl: number
  readonly onPacket: (path: ReachPath, from: string, bytes: Uint8Array) => void
}

/**
 * The sockets of one link. One receives the group, and one broadcasts. The link socket sends both, and receives the reports that answer
 * them. This node's own reports leave from a free port, as a receiver's feedback does. So a firewall treats reports and feedback alike.
 */
export class LinkSockets {
  readonly chosen: ChosenLink
  readonly #options: LinkSocketsOptions
  readonly #group: GroupSocket
  readonly #link: LinkSocket
  readonly #reports: LinkSocket
  readonly #broadcast: UdpSocket | undefined

  /** Rejects as `openGroupSocket` does. */
  static async open(chosen: ChosenLink, options: LinkSocketsOptions): Promise<LinkSockets> {
    const { interface: via } = chosen
    const { port, ttl, onPacket } = options
    const opened: { close(): void }[] = []
    const keep = <T extends { close(): void } | undefined>(socket: T): T => {
      if (socket !== undefined) opened.push(socket)
      return socket
    }
    const on =
      (path: ReachPath) =>
      (bytes: Buffer, { address, port: from }: { readonly address: string; readonly port: number }): void =>
        onPacket(path, `${address} ${from}`, bytes)
    try {
      const group = keep(
        await openGroupSocket({ interface: via, group: groupOf(chosen, options), port, onPacket: on('group'), isFromHere: true }),
      )
      const broadcast = chosen.link.hasBroadcast ? keep(await openBroadcastSocket(via, port, on('broadcast'))) : undefined
      const onAnswer = (bytes: Uint8Array, from: string): boolean => {
        if (isBeacon(bytes)) onPacket('direct', from, bytes)
        // A report does not say which agent of this machine it is for.
        return false
      }
      const link = keep(await openFeedbackSocket({ interface: via, ttl, port, onPacket: onAnswer }))
      const reports = keep(await openLinkSocket({ interface: via, onPacket: () => undefined }))
      return new LinkSockets(chosen, options, group, link, reports, broadcast)
    } catch (error) {
      for (const socket of opened) socket.close()
      throw error
    }
  }

  private constructor(
    chosen: ChosenLink,
    options: LinkSocketsOptions,
    group: GroupSocket,
    link: LinkSocket,
    reports: LinkSocket,
    broadcast: UdpSocket | undefined,
  ) {
    this.chosen = chosen
    this.#options = options
    this.#group = group
    this.#link = link
    this.#reports = reports
    this.#broadcast = broadcast
  }

  get group(): string {
    return this.#group.group
  }

  get feedbackPort(): number {
    return this.#link.port
  }

  /** The error of a send that failed recently, if any. */
  get sendError(): PolycastError | undefined {
    // A report to one peer may fail for lack of a route to that peer, which says nothing about the link.
    const { socket } = this.#link
    return socket.lastErrorAgoMs < RECENT_MS ? socket.lastError : undefined
  }

  get sent(): SocketCounters[] {
    return [this.#link.socket.counters, this.#reports.socket.counters]
  }

  send(path: 'group' | 'broadcast', bytes: Uint8Array): void {
    if (path === 'broadcast') this.#link.broadcast(bytes, this.#options.port)
    else this.#link.send(bytes, this.#options.port, this.group)
  }

  sendTo(to: string, bytes: Uint8Array): void {
    const [address = '', port] = to.split(' ')
    this.#reports.send(bytes, Number(port), address)
  }

  rejoin(): PolycastError | undefined {
    return this.#group.rejoin()
  }

  close(): void {
    this.#group.close()
    this.#link.close()
    this.#reports.close()
    this.#broadcast?.close()
  }
}

function groupOf({ link }: ChosenLink, { groups, ttl }: LinkSocketsOptions): string {
  if (link.family === 4) return groups.ipv4
  // A link-local group shows on which interface a packet came, but it does not pass routers.
  return ttl === 1 ? groups.ipv6Link : groups.ipv6Site
}
