/**
 * A socket for one group on one interface.
 *
 * On Linux it is bound to the group's address. A socket bound to no address would get the traffic of every group that any program on the
 * machine has joined.
 *
 * If several interfaces have joined the same group, the system still delivers a datagram from one of them to the sockets of all. Link-local
 * IPv6 groups (ff02::) are the exception. A caller that cares can filter by the sender with `isFromHere`.
 */
import type { Socket } from 'node:dgram'
import type { PolycastError } from '../../../../system/errors.ts'
import { interfaceArgument, isInSubnet, listAddresses, zoned, type NetworkInterface } from '../../../../system/network/interfaces.ts'
import { UdpSocket, type BulkOptions, type PacketListener } from './udp-socket.ts'
import type { Impairment } from './impairment.ts'

export interface GroupSocketOptions {
  readonly interface: NetworkInterface
  /** Address of the group, of the interface's family, without a zone. */
  readonly group: string
  readonly port: number
  readonly onPacket: PacketListener
  /** The socket joins nothing, and is bound to the interface's address and a free port. `port` is then only the destination. */
  readonly sendOnly?: boolean
  /** Receives only from this sender: source-specific multicast. */
  readonly source?: string
  /** Routers that a datagram may pass, plus one: 1 stays on the link. */
  readonly ttl?: number
  readonly receiveBufferBytes?: number
  readonly sendBufferBytes?: number
  /** Drops datagrams from the subnet of another interface. For receivers that must know on which interface a datagram came. */
  readonly isFromHere?: boolean
  readonly bulk?: BulkOptions
  readonly impairment?: Impairment
}

/** A group on an interface. */
export interface GroupSocket {
  readonly group: string
  readonly socket: UdpSocket
  /** Sends to the group. */
  send(bytes: Uint8Array): void
  /**
   * Leaves the group and joins it again, which renews the membership at the switches. Returns the error if joining fails. If the interface
   * itself went away and came back, the socket must be closed and reopened instead.
   */
  rejoin(): PolycastError | undefined
  close(): void
}

const DEFAULT_TTL = 1
/** Limit for the cache of senders that `isFromHere` has classified. */
const MAX_KNOWN_SENDERS = 4096

/**
 * Opens one. Rejects with `address-in-use`, `multicast-interface-gone` (no such interface or address), `multicast-too-many-groups` (the
 * system's limit of groups or sources), `multicast-no-route` or `multicast-unusable`.
 */
export async function openGroupSocket(options: GroupSocketOptions): Promise<GroupSocket> {
  const { interface: via, group, port, sendOnly = false, source } = options
  const join = (socket: Socket): void => {
    if (source === undefined) socket.addMembership(group, interfaceArgument(via))
    else socket.addSourceSpecificMembership(source, group, interfaceArgument(via))
  }
  const socket = await UdpSocket.open({
    family: via.family,
    address: sendOnly ? ownAddress(via) : bindAddress(group, via),
    port: sendOnly ? 0 : port,
    isShared: !sendOnly,
    group,
    interface: via.name,
    onPacket: options.isFromHere === true ? filtered(via, options.onPacket) : options.onPacket,
    receiveBufferBytes: options.receiveBufferBytes,
    sendBufferBytes: options.sendBufferBytes,
    bulk: options.bulk,
    impairment: options.impairment,
    prepare: (raw) => {
      prepareSending(raw, via, options.ttl ?? DEFAULT_TTL)
      if (!sendOnly) join(raw)
    },
  })
  const target = isLinkScoped(group) ? zoned(group, via) : group
  if (sendOnly) {
    try {
      await socket.connect(port, target)
    } catch (error) {
      socket.close()
      throw error
    }
  }
  return {
    group,
    socket,
    send: sendOnly ? (bytes) => socket.send(bytes) : (bytes) => socket.send(bytes, port, target),
    rejoin: () => {
      try {
        if (source === undefined) socket.raw.dropMembership(group, interfaceArgument(via))
        else socket.raw.dropSourceSpecificMembership(source, group, interfaceArgument(via))
      } catch {
        // The membership was already gone, as after the interface went down. Joining is all that is needed.
      }
      try {
        join(socket.raw)
        return undefined
      } catch (error) {
        return socket.explain(error)
      }
    },
    close: () => socket.close(),
  }
}

/** Sets up a socket so that its datagrams to groups leave on that interface. */
export function prepareSending(socket: Socket, via: NetworkInterface, ttl: number): void {
  socket.setMulticastInterface(interfaceArgument(via))
  socket.setMulticastTTL(ttl)
  // Receivers on this very machine get it, too.
  socket.setMulticastLoopback(true)
}

/** The interface's own address, as a socket is bound to it. */
export function ownAddress(via: NetworkInterface): string {
  return via.family === 6 && via.isLinkLocal ? zoned(via.address, via) : via.address
}

/** Whether an IPv6 group is link-local or interface-local, so that its address needs a zone. */
export function isLinkScoped(group: string): boolean {
  return /^ff[0-9a-f][12]:/i.test(group)
}

function bindAddress(group: string, via: NetworkInterface): string {
  // Windows cannot bind to a group. The socket gets everything for the port, and its reader filters by session.
  if (process.platform === 'win32') return via.family === 4 ? '0.0.0.0' : '::'
  return isLinkScoped(group) ? zoned(group, via) : group
}

/** Wraps a listener so that it drops datagrams from the subnet of another interface. */
function filtered(via: NetworkInterface, onPacket: PacketListener): PacketListener {
  const known = new Map<string, boolean>()
  return (bytes, from) => {
    let isHere = known.get(from.address)
    if (isHere === undefined) {
      isHere = isInSubnet(from.address, via) || !listAddresses().some((one) => one.name !== via.name && isInSubnet(from.address, one))
      if (known.size >= MAX_KNOWN_SENDERS) known.clear()
      known.set(from.address, isHere)
    }
    if (isHere) onPacket(bytes, from)
  }
}
