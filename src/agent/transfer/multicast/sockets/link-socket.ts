/**
 * The sockets of an interface that do not belong to one group. A link socket is bound to the interface's own address. It sends multicast,
 * broadcast and unicast from there, and receives unicast. A broadcast socket receives the broadcasts of an IPv4 subnet.
 *
 * Broadcasts go to the subnet's own address (10.0.0.255). 255.255.255.255 would leave by the default route, or not at all without one.
 */
import { isLinkScoped, ownAddress, prepareSending } from './group-socket.ts'
import { zoned, type NetworkInterface } from '../../../../system/network/interfaces.ts'
import { UdpSocket, type PacketListener } from './udp-socket.ts'

/** The broadcast address that reaches all hosts of a network, regardless of subnet. */
export const EVERYBODY = '255.255.255.255'

export interface LinkSocketOptions {
  readonly interface: NetworkInterface
  readonly onPacket: PacketListener
  /** Routers that a datagram to a group may pass, plus one. */
  readonly ttl?: number
  readonly receiveBufferBytes?: number
  /** A port that other sockets may bind too. By default the socket has a free port of its own. */
  readonly sharedPort?: number
}

/** A socket at the interface's own address. */
export interface LinkSocket {
  readonly port: number
  readonly socket: UdpSocket
  /** Sends to a group or a node. Link-local addresses may be given without a zone. */
  send(bytes: Uint8Array, port: number, address: string): void
  /** Connects the socket. `socket.send` then sends to that address, which is faster, and only datagrams from there are received. */
  connect(port: number, address: string): Promise<void>
  /** Broadcasts in the subnet. Does nothing if the interface has no broadcast address. */
  broadcast(bytes: Uint8Array, port: number): void
  close(): void
}

/** Opens one. Rejects as `openGroupSocket` does. */
export async function openLinkSocket(options: LinkSocketOptions): Promise<LinkSocket> {
  const { interface: via } = options
  const socket = await UdpSocket.open({
    family: via.family,
    address: ownAddress(via),
    port: options.sharedPort ?? 0,
    isShared: options.sharedPort !== undefined,
    group: 'this subnet',
    interface: via.name,
    onPacket: options.onPacket,
    receiveBufferBytes: options.receiveBufferBytes,
    prepare: (raw) => {
      prepareSending(raw, via, options.ttl ?? 1)
      if (via.broadcast !== undefined) raw.setBroadcast(true)
    },
  })
  const needsZone = (address: string): boolean => /^fe[89ab]/i.test(address) || isLinkScoped(address)
  const placeOf = (address: string): string =>
    via.family === 6 && !address.includes('%') && needsZone(address) ? zoned(address, via) : address
  return {
    port: socket.port,
    socket,
    send: (bytes, to, address) => socket.send(bytes, to, placeOf(address)),
    connect: (to, address) => socket.connect(to, placeOf(address)),
    broadcast: (bytes, to) => {
      if (via.broadcast !== undefined) socket.send(bytes, to, via.broadcast)
    },
    close: () => socket.close(),
  }
}

/** Opens a socket for the subnet's broadcasts; undefined without a broadcast address. Rejects as `openGroupSocket` does. */
export async function openBroadcastSocket(via: NetworkInterface, port: number, onPacket: PacketListener): Promise<UdpSocket | undefined> {
  if (via.broadcast === undefined) return undefined
  // Bind to the broadcast address if the system can. Then nothing else arrives, and other programs can bind to it too.
  const address = process.platform === 'win32' ? '0.0.0.0' : via.broadcast
  return UdpSocket.open({ family: 4, address, port, isShared: true, group: via.broadcast, interface: via.name, onPacket })
}
