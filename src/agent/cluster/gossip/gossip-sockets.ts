/**
 * Gossip's sockets: packets over UDP and streams over TCP, on one port. This class encodes and sends the machine's messages, and decodes
 * incoming ones for it. It makes no decisions about the protocol. docs/specs/04-gossip.md §1, §4, §6.
 *
 * Unreadable bytes are counted, and logged with their reason at debug level. An agent with another key or label on the same network is not
 * an incident. But an operator who asks why a node is alone finds it in the counters, which `doctor` reads.
 */
import type { AddressInfo } from 'node:net'
import { once } from 'node:events'
import { randomBytes } from 'node:crypto'
import { createSocket, type RemoteInfo, type Socket as PacketSocket } from 'node:dgram'
import { connect, createServer, type Server, type Socket } from 'node:net'
import type { Framing } from '../../../core/gossip/codec/framing.ts'
import { encodePacketMessage } from '../../../core/gossip/codec/memberlist-codec.ts'
import type { Endpoint, PacketMessage, Ping, StreamMessage } from '../../../core/gossip/codec/memberlist-messages.ts'
import {
  composePacket,
  groupParts,
  packetRoom,
  PART_OVERHEAD_BYTES,
  peelPacket,
  DEFAULT_PACKET_BYTES,
} from '../../../core/gossip/codec/packet.ts'
import { composeStream, StreamDecoder } from '../../../core/gossip/codec/memberlist-stream.ts'
import type { SwimInput, SwimOutput } from '../../../core/gossip/swim/swim-types.ts'
import { unreadableCause } from '../../../core/gossip/codec/unreadable.ts'
import { concatBytes, copyBytes } from '../../../core/lib/bytes.ts'
import { isWireError } from '../../../core/wire/wire-error.ts'
import { formatAddress, isUnspecified } from '../../../system/network/addresses.ts'
import { explainError, fromErrno } from '../../../system/errno.ts'
import { ipBytes, ipText } from '../../../system/network/ip-bytes.ts'
import { CALLER_REFUSED, isOwnCaller, isOwnListener, LISTENER_REFUSED, PacketPeers } from '../../../system/serving/loopback-peers.ts'
import type { StreamObservation } from './examination/observations.ts'
import { BARE, pingStream } from './examination/stream-ping.ts'
import type { Keyring } from '../../../core/gossip/codec/keyring.ts'
import type { SerfOptions } from '../../../core/gossip/serf/serf-types.ts'
import { Random } from '../../../core/lib/random.ts'
import { aesGcm, randomNonce } from '../../credentials/keys/gossip-cipher.ts'
import { KEY_REQUEST, PacketTags, untag, type PacketTagsOptions } from './packet-tags.ts'
import { versionsWith } from './protocol-versions.ts'

/** The machine's inputs from the network. */
export type TransportInput = Extract<SwimInput, { type: 'packet' | 'send-failed' | 'stream-opened' | 'stream-answered' | 'stream-failed' }>

/** The machine's outputs to the network. */
export type TransportOutput =
  | Extract<SwimOutput, { type: 'send' | 'open-stream' | 'close-stream' | 'answer' | 'refuse' }>
  /** A stream that is written, closed, and not answered. */
  | { readonly type: 'send-stream'; readonly to: Endpoint; readonly node: string | undefined; readonly message: StreamMessage }

export interface GossipSocketsOptions {
  readonly bind: string
  /** 0 takes any port that is free for both protocols. */
  readonly port: number
  readonly framing: Framing
  /** Only programs of this user and of root are talked to (`loopback-peers.ts`). */
  readonly isForOwnUser?: boolean
  /** The timeout for a whole stream. */
  readonly streamTimeoutMs: number
  readonly maxStreamsIn: number
  readonly maxStreamsOut: number
  /** The protocol versions of a member. Packets carry a checksum if their receiver is known to understand one. */
  readonly versionsOf: (node: string) => readonly number[] | undefined
  /** With this function, unencrypted packets to loopback are tagged (`packet-tags.ts`). `isForOwnUser` needs it. */
  readonly versionsAt?: PacketTagsOptions['versionsAt']
  /** `isUnproven` is set for a packet that another user of this machine may have sent. */
  readonly onInput: (input: TransportInput, isUnproven?: boolean) => void
  readonly onUnreadable: (from: string, kind: 'packet' | 'stream', reason: string) => void
}

const RECEIVE_BUFFER_BYTES = 2 * 1024 * 1024
const MIN_RECEIVE_BUFFER_BYTES = 64 * 1024
/** Attempts to find a port that is free for both protocols. */
const MAX_PORT_TRIES = 32

export class GossipSockets {
  /** The traffic since the start. */
  readonly counters = {
    packetsSent: 0,
    packetsReceived: 0,
    packetBytesSent: 0,
    packetBytesReceived: 0,
    streamsOpened: 0,
    streamsAccepted: 0,
    streamBytesSent: 0,
    streamBytesReceived: 0,
    unreadablePackets: 0,
    unreadableStreams: 0,
    refusedStreams: 0,
  }
  readonly #options: GossipSocketsOptions
  readonly #isV6: boolean
  #packets: PacketSocket | undefined
  #packetPeers: PacketPeers | undefined
  readonly #tags: PacketTags | undefined
  #server: Server | undefined
  /** Streams that this node opened, by the machine's number. */
  readonly #opened: Map<number, Socket> = new Map()
  /** Streams that other nodes opened, by a number that this class assigns. */
  readonly #requests: Map<number, Socket> = new Map()
  readonly #sockets: Set<Socket> = new Set()
  #streamsIn = 0
  #streamsOut = 0
  #nextRequest = 1
  /** A broadcast is sent many times, so its bytes are cached. */
  readonly #encoded: WeakMap<PacketMessage, Uint8Array> = new WeakMap()
  #isClosed = false

  constructor(options: GossipSocketsOptions) {
    this.#options = options
    this.#isV6 = options.bind.includes(':')
    const { versionsAt, framing } = options
    if (versionsAt !== undefined && framing.encryption?.isRequired !== true)
      this.#tags = new PacketTags({ versionsAt, fetchKey: (from) => this.#fetchKey(from) })
  }

  /** The options that every machine on these sockets gets. `protocol` is the protocol number that it announces. */
  machineOptions(protocol: number): Pick<SerfOptions, 'versions' | 'random' | 'messageBytes' | 'packetBytes'> {
    return {
      versions: versionsWith(protocol),
      random: new Random(randomBytes(16).toString('hex')),
      messageBytes: (message) => this.#encode(message).length + PART_OVERHEAD_BYTES,
      packetBytes: packetRoom(this.#options.framing, true, DEFAULT_PACKET_BYTES),
    }
  }

  /** Binds both sockets and returns the port. Rejects with `address-in-use` or `address-unusable`. */
  async start(): Promise<number> {
    for (let tries = 1; ; tries++) {
      const server = await this.#listen(this.#options.port)
      const { port } = server.address() as AddressInfo
      try {
        this.#packets = await this.#bindPackets(port)
        if (this.#options.isForOwnUser === true) this.#packetPeers = new PacketPeers({ address: this.#options.bind, port })
        this.#server = server
        return port
      } catch (error) {
        server.close()
        // The system picked a TCP port whose UDP port another program holds, so try another.
        if (this.#options.port !== 0 || tries >= MAX_PORT_TRIES) throw error
      }
    }
  }

  carryOut(output: TransportOutput): void {
    switch (output.type) {
      case 'send':
        return this.#send(output.to, output.node, output.messages)
      case 'open-stream':
        return this.#openStream(output.stream, output.to, output.message)
      case 'send-stream':
        return this.#sendStream(output.to, output.message)
      case 'close-stream':
        this.#opened.get(output.stream)?.destroy()
        this.#opened.delete(output.stream)
        return
      case 'answer':
        return this.#answer(output.request, output.message)
      case 'refuse':
        this.#requests.get(output.request)?.end()
        this.#requests.delete(output.request)
    }
  }

  /** Sends one message in a packet that is padded to at least `bytes`. Receivers ignore the bytes after the message. */
  sendPadded(to: Endpoint, message: PacketMessage, bytes: number): void {
    const plain = encodePacketMessage(message)
    const { framing } = this.#options
    const bare = composePacket([plain], { ...framing, isCompressing: false }, false)
    // The padding is random, so that no layer can compress it.
    const padding = randomBytes(Math.max(0, bytes - bare.length))
    const padded = composePacket([concatBytes([plain, padding])], { ...framing, isCompressing: false }, false)
    // Every agent answers a ping without a tag, so the doctor needs to know nothing about its target. That answer has no tag either.
    const packet = message.type === 'ping' || message.type === 'ack' ? padded : this.#tagged(to, padded)
    this.counters.packetsSent++
    this.counters.packetBytesSent += packet.length
    // A packet that cannot be sent simply counts as unanswered.
    this.#packets?.send(packet, to.port, this.#host(to), () => undefined)
  }

  /** Pings by TCP, with a more detailed result than the machine needs. Never rejects. */
  pingStream(to: Endpoint, ping: Ping, timeoutMs: number): Promise<StreamObservation> {
    const socket = connect({ host: this.#host(to), port: to.port })
    this.#sockets.add(socket)
    return pingStream(socket, ping, this.#options.framing, timeoutMs).finally(() => this.#sockets.delete(socket))
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const socket of this.#sockets) socket.destroy()
    this.#packets?.close()
    await new Promise<void>((resolve) => (this.#server === undefined ? resolve() : this.#server.close(() => resolve())))
  }

  // ---- packets ----

  async #bindPackets(port: number): Promise<PacketSocket> {
    const socket = createSocket({
      type: this.#isV6 ? 'udp6' : 'udp4',
      // Destinations are always IP addresses. The default lookup would cost a turn of the event loop for each packet.
      lookup: (address, _options, callback) => callback(null, address, this.#isV6 ? 6 : 4),
    })
    try {
      // With this lookup the socket is bound at once, so the listener has to be there first.
      const listening = once(socket, 'listening')
      socket.bind(port, this.#options.bind)
      await listening
    } catch (error) {
      socket.close()
      throw this.#unusable(error, port)
    }
    // The system may report that an earlier packet found no listener. The missing answer shows that anyway.
    socket.on('error', () => undefined)
    socket.on('message', (bytes, from) => this.#packet(bytes, from))
    growReceiveBuffer(socket)
    return socket
  }

  #unusable(error: unknown, port: number): Error {
    return fromErrno(error, { doing: 'listen', address: formatAddress(this.#options.bind, port), purpose: 'gossip' })
  }

  #packet(bytes: Buffer, from: RemoteInfo): void {
    this.counters.packetsReceived++
    this.counters.packetBytesReceived += bytes.length
    const endpoint = endpointOf(from.address, from.port)
    if (endpoint === undefined || this.#packetPeers?.mayTakeFrom(from) === false) return
    const { framing, isForOwnUser } = this.#options
    const tagged = untag(bytes)
    this.#tags?.noteForm(endpoint, tagged)
    const content = peelPacket(tagged.packet, framing)
    const errors = isWireError(content) ? [content] : content.errors
    if (errors.length > 0) {
      this.counters.unreadablePackets++
      this.#options.onUnreadable(formatAddress(from.address, from.port), 'packet', errors[0]!.message)
    }
    if (isWireError(content) || content.messages.length === 0) return
    const take = (isProven: boolean): void => {
      if (this.#isClosed) return
      if (isProven && this.#tags !== undefined) for (const one of content.messages) if (one.type === 'alive') this.#tags.noteRecord(one)
      this.#options.onInput({ type: 'packet', from: endpoint, messages: content.messages }, !isProven)
    }
    if (isForOwnUser !== true || this.#tags === undefined || isEncrypted(tagged.packet, framing)) take(true)
    else this.#tags.check(endpoint, tagged, take)
  }

  /** Encryption proves a packet's sender as well as a tag does. */
  #tagged(to: Endpoint, packet: Uint8Array): Uint8Array {
    return this.#tags === undefined || this.#options.framing.encryption?.isSending === true ? packet : this.#tags.wrap(to, packet)
  }

  #fetchKey(from: Endpoint): Promise<Uint8Array | undefined> {
    return new Promise((resolve) => {
      const socket = this.#connect(from, KEY_REQUEST, () => resolve(undefined))
      if (socket === undefined) return
      socket.on('close', () => resolve(undefined))
      this.#decode(socket, false, (answer) => {
        resolve(typeof answer !== 'string' && answer.type === 'ack' ? answer.payload?.slice() : undefined)
        socket.destroy()
      })
    })
  }

  #send(to: Endpoint, node: string | undefined, messages: readonly PacketMessage[]): void {
    if (this.#packetPeers?.maySendTo({ address: this.#host(to), port: to.port }) === false) return
    const hasChecksum = node !== undefined && (this.#options.versionsOf(node)?.[1] ?? 0) >= 5
    const parts = messages.map((message) => this.#encode(message))
    const room = packetRoom(this.#options.framing, hasChecksum, DEFAULT_PACKET_BYTES)
    for (const group of groupParts(parts, room)) {
      const packet = this.#tagged(to, composePacket(group, this.#options.framing, hasChecksum))
      this.counters.packetsSent++
      this.counters.packetBytesSent += packet.length
      this.#packets?.send(packet, to.port, this.#host(to), (error) => {
        if (error !== null && !this.#isClosed) this.#options.onInput({ type: 'send-failed', to, reason: explainError(error) })
      })
    }
  }

  #encode(message: PacketMessage): Uint8Array {
    const known = this.#encoded.get(message)
    if (known !== undefined) return known
    // Copy, because the writer's buffer is larger than the message, and thousands of broadcasts may be queued.
    const bytes = copyBytes(encodePacketMessage(message))
    this.#encoded.set(message, bytes)
    return bytes
  }

  /** The host to send to. A dual-stack IPv6 socket needs an IPv4 address in mapped form. */
  #host({ address }: Endpoint): string {
    const text = ipText(address)
    return this.#isV6 && !text.includes(':') && isUnspecified(this.#options.bind) ? `::ffff:${text}` : text
  }

  // ---- incoming streams ----

  async #listen(port: number): Promise<Server> {
    const server = createServer((socket) => this.#accept(socket))
    await once(server.listen(port, this.#options.bind), 'listening').catch((error: unknown) => {
      throw this.#unusable(error, port)
    })
    server.on('error', () => undefined)
    return server
  }

  #accept(socket: Socket): void {
    const from = endpointOf(socket.remoteAddress ?? '', socket.remotePort ?? 0)
    if (from === undefined || this.#isClosed || this.#streamsIn >= this.#options.maxStreamsIn) {
      this.counters.refusedStreams++
      socket.on('error', () => undefined)
      socket.destroy()
      return
    }
    if (this.#options.isForOwnUser === true && !isOwnCaller(socket)) return this.#refuseStranger(socket)
    this.counters.streamsAccepted++
    this.#streamsIn++
    const request = this.#nextRequest++
    this.#requests.set(request, socket)
    this.#watch(socket, () => {
      this.#streamsIn--
      this.#requests.delete(request)
    })
    this.#decode(socket, true, (message) => {
      if (this.#tags !== undefined && typeof message !== 'string' && message.type === 'ping' && message.node === KEY_REQUEST.node)
        return this.#answer(request, { type: 'ack', sequence: message.sequence, payload: this.#tags.key })
      if (typeof message !== 'string') return this.#options.onInput({ type: 'stream-opened', request, from, message })
      this.counters.unreadableStreams++
      this.#options.onUnreadable(formatAddress(ipText(from.address), from.port), 'stream', message)
      // Answer with the error, as memberlist's agents do, so that a node that joins with another key learns why. A node with another label
      // could not decrypt it with any key, so it gets the text plain; that is no secret.
      const isOfAnother = unreadableCause(message) === 'label'
      this.#answer(request, { type: 'error', reason: message }, isOfAnother ? BARE : this.#options.framing)
    })
  }

  /** Tells another user's agent why it cannot join. It takes none of the members' places. */
  #refuseStranger(socket: Socket): void {
    this.counters.refusedStreams++
    this.#watch(socket, () => undefined)
    socket.resume().end(composeStream({ type: 'error', reason: CALLER_REFUSED }, BARE, false))
  }

  #answer(request: number, message: StreamMessage, framing: Framing = this.#options.framing): void {
    const socket = this.#requests.get(request)
    this.#requests.delete(request)
    if (socket === undefined) return
    const bytes = composeStream(message, framing, false)
    this.counters.streamBytesSent += bytes.length
    socket.end(bytes)
  }

  // ---- outgoing streams ----

  #openStream(stream: number, to: Endpoint, message: StreamMessage): void {
    let isOver = false
    const failed = (reason: string, isRefused = false): void => {
      if (isOver) return
      isOver = true
      this.#opened.delete(stream)
      this.#options.onInput({ type: 'stream-failed', stream, reason, isRefused })
    }
    const socket = this.#connect(to, message, failed)
    if (socket === undefined) return
    this.#opened.set(stream, socket)
    this.#decode(socket, false, (answer) => {
      if (typeof answer === 'string') return failed(answer)
      if (isOver) return
      isOver = true
      this.#opened.delete(stream)
      socket.destroy()
      this.#options.onInput({ type: 'stream-answered', stream, message: answer })
    })
    socket.on('close', () => failed('it closed the connection without an answer'))
  }

  #sendStream(to: Endpoint, message: StreamMessage): void {
    const socket = this.#connect(to, message, (reason) => this.#options.onInput({ type: 'send-failed', to, reason }))
    socket?.resume().once('connect', () => socket.end())
  }

  /** Connects and writes. If too many streams are open, returns undefined and calls `failed` soon after. */
  #connect(to: Endpoint, message: StreamMessage, failed: (reason: string, isRefused?: boolean) => void): Socket | undefined {
    if (this.#isClosed || this.#streamsOut >= this.#options.maxStreamsOut) {
      setImmediate(() => failed(`${this.#options.maxStreamsOut} connections are open already`))
      return undefined
    }
    this.counters.streamsOpened++
    this.#streamsOut++
    const socket = connect({ host: this.#host(to), port: to.port })
    this.#watch(socket, () => this.#streamsOut--)
    socket.on('error', (error: NodeJS.ErrnoException) => failed(explainError(error), error.code === 'ECONNREFUSED'))
    const bytes = composeStream(message, this.#options.framing, true)
    this.counters.streamBytesSent += bytes.length
    if (this.#options.isForOwnUser !== true) socket.write(bytes)
    else socket.once('connect', () => (isOwnListener(socket) ? socket.write(bytes) : socket.destroy(new Error(LISTENER_REFUSED))))
    return socket
  }

  /** Gives a stream its timeout and an error listener, and tracks it until it closes. */
  #watch(socket: Socket, closed: () => void): void {
    this.#sockets.add(socket)
    socket.setNoDelay(true)
    const timer = setTimeout(() => socket.destroy(new Error('it took too long')), this.#options.streamTimeoutMs)
    socket.on('error', () => undefined)
    socket.on('close', () => {
      clearTimeout(timer)
      this.#sockets.delete(socket)
      closed()
    })
  }

  /** Calls back once, with the message or an error text. */
  #decode(socket: Socket, isFromOpener: boolean, callback: (message: StreamMessage | string) => void): void {
    const decoder = new StreamDecoder(this.#options.framing, isFromOpener)
    let isDone = false
    socket.on('data', (bytes) => {
      this.counters.streamBytesReceived += bytes.length
      if (isDone) return
      const result = decoder.push(bytes)
      if (result === undefined) return
      isDone = true
      if (isWireError(result)) return callback(result.message)
      if (result.type === 'push-pull') for (const member of result.members) this.#tags?.noteRecord(member)
      callback(result)
    })
  }
}

/** AES-GCM with these keys. The modes are those of the option gossip-encryption. */
export function encryptionOf(keyring: Keyring, mode: 'required' | 'sent' | 'understood' = 'required'): Framing['encryption'] {
  return { keyring, cipher: aesGcm, nonce: randomNonce, version: 1, isSending: mode !== 'understood', isRequired: mode === 'required' }
}

function isEncrypted(packet: Uint8Array, { encryption, ...framing }: Framing): boolean {
  return encryption !== undefined && !isWireError(peelPacket(packet, { ...framing, encryption: { ...encryption, isRequired: true } }))
}

function endpointOf(address: string, port: number): Endpoint | undefined {
  // The address comes from the system, so it needs no check. This runs for every packet.
  if (address !== '' && !address.includes(':')) return { address: new Uint8Array(address.split('.').map(Number)), port }
  const bytes = ipBytes(address)
  if (bytes === undefined) return undefined
  return { address: ipText(bytes).includes(':') ? bytes : (ipBytes(ipText(bytes)) ?? bytes), port }
}

/** Grows the receive buffer as far as the system allows, up to 2 MiB. Packets wait there while the thread is busy. */
function growReceiveBuffer(socket: PacketSocket): void {
  for (let bytes = RECEIVE_BUFFER_BYTES; bytes >= MIN_RECEIVE_BUFFER_BYTES; bytes /= 2) {
    try {
      socket.setRecvBufferSize(bytes)
      return
    } catch {
      // The system allows less, so try half.
    }
  }
}
