/**
 * A connection with another node. It cuts the incoming bytes into frames. Frames about the link go to its machine, and frames about
 * contents and calls go to the owner. `core/swarm/links/link-machine.ts` decides on the window, acknowledgements and liveness.
 */
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { fromHex } from '../../../../core/lib/bytes.ts'
import { dataFrameHead, decodeBody, encodeFrame, FRAME_TYPES, type SwarmMessage } from '../../../../core/swarm/frames.ts'
import { LinkChannels } from '../../../../core/swarm/links/link-channels.ts'
import {
  decodeLinkBody,
  encodeLinkFrame,
  frameOf,
  isLinkFrame,
  OLDEST_VERSION,
  type Hello,
  type LinkMessage,
} from '../../../../core/swarm/links/link-frames.ts'
import { LinkGather } from '../../../../core/swarm/links/link-gather.ts'
import type { LinkIdentity, LinkMachine, LinkOutlet } from '../../../../core/swarm/links/link-machine.ts'
import { MAX_QUEUED_BYTES } from '../../../../core/swarm/links/link-window.ts'
import type { LinksMachine } from '../../../../core/swarm/links/links-machine.ts'
import type { UplinkLoad, UplinkSender } from '../../../../core/swarm/uplink.ts'
import { isWireError, type WireError } from '../../../../core/wire/wire-error.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'
import { descriptorOf } from '../../../../system/sockets/system-calls.ts'
import { descriptors } from '../../../../system/sockets/descriptors.ts'
import { deliveryRate, packetsUnderWay, tcpTotals } from '../meters/tcp-totals.ts'
import { KEY_BYTES } from '../../../../system/native/record-cipher.ts'
import type { FrameCipher } from './frame-cipher.ts'
import { FrameReader } from './frame-reader.ts'
import type { Peer } from './link-seal.ts'
import type { LinkRates } from './link-rates.ts'
import { Payload, type Slab } from '../buffers/slabs.ts'
import { openRun, SEALED_EXTRA_BYTES } from './sealed-runs.ts'
import type { SwarmPasses } from './swarm-passes.ts'
import { WakeThreshold } from './wake-threshold.ts'

export type { Hello }

/**
 * Limits on the bytes other than data that the peer has not read.
 * Above the first limit the connection is ended, and above the second pings are not answered.
 */
const MAX_UNREAD_BYTES = 8 * 1024 * 1024
const MAX_UNREAD_PONG_BYTES = 256 * 1024
/** A link takes no further frame while this many bytes of chunks wait for the kernel, on each connection and on all of them. */
export const HELD_BYTES_PER_CONNECTION: number = 1024 * 1024
const MAX_HELD_BYTES = affordable(MAX_QUEUED_BYTES)
/** The length of the longest TLS record. */
const SEALED_RECORD_BYTES = 16 * 1024 + 22
/**
 * Under a download limit, one read takes only the bytes that the limit allows in this time, but at least the minimum below.
 * A larger read would be followed by such a long pause that the peer would consider this node dead.
 */
const LIMITED_READ_MS = 250
const MIN_LIMITED_READ_BYTES = 16 * 1024
/**
 * While the download limit holds a link back, the other side's pings wait behind its data. So this side sends a sign of life this often.
 */
const LIMITED_PING_MS = 2000
/** The time allowed for sending the last frames. */
const LAST_WORDS_MS = 1000

/** The label under which a lane's key is derived from the TLS handshake (RFC 8446 §7.5). */
const LANE_KEY_LABEL = 'EXPORTER-polycast-lane'

/** A connection that has left its link, for a lane. Its holder must end the descriptor. */
export interface DetachedConnection {
  readonly fd: number
  /** Set in a secured cluster. */
  readonly key: Uint8Array | undefined
}

/** The callbacks of a link. All of them come after the hello. */
export interface LinkOwner {
  /** Set on a secured node. A peer must prove a pass before it is heard about a content. `onUnproved` is called when it has not. */
  readonly guard?: { readonly passes: SwarmPasses; onUnproved(link: Link, swarmId: string): void }
  onHello(link: Link): void
  /** Called when a member has opened a connection with a token. The owner detaches, joins or closes it, and gets no more calls about it. */
  onLane(connection: Link, token: string): void
  /** Called for each message about a content, on a channel that `open` has named. `sealed` is the form in which chunks came. */
  onMessage(link: Link, swarmId: string, message: SwarmMessage, slab: Slab, sealed?: Payload): void
  /** Called for each call and reply. On a standing link, it is also called for gossip messages. */
  onCall(link: Link, frameType: number, body: Buffer): void
  /** Called when a link that was full has room for data again. */
  onRoom(link: Link): void
  onClose(link: Link, reason: string): void
}

export interface LinkOptions extends LinkIdentity {
  /** The owner of the certificate that the other side has shown; undefined if links are not encrypted. */
  readonly peer?: Peer
  /** Set if the connection has left TLS. The link frees it. */
  readonly cipher?: FrameCipher
  /** Whether the hello must wait for the first bytes of the other side (`tls-exit.ts`). */
  readonly speaksSecond?: boolean
  /** Gets the messages and calls of all links. */
  readonly owner: LinkOwner
  /** The link calls these two instead of the owner's `onHello` and `onClose`. */
  readonly onHello: (link: Link) => void
  readonly onClose: (link: Link, reason: string) => void
  /** Called when the other side has accepted a connection that was dialled for a lane. */
  readonly onLane?: (link: Link) => void
  /** Set only at the end that dialled the link. Dials another connection in the same way, with the token in its hello. */
  readonly dialParallel?: (token: string) => Promise<unknown>
  /** Counts received bytes against the download rate, and returns how long to wait before more are read, ms. */
  readonly onTaken: (link: Link, count: number) => number
  /** The download limit; Infinity for none. */
  readonly downloadBytesPerSec: () => number
  /** The machine that all links of this node share. */
  readonly links: LinksMachine
  readonly rates: LinkRates
  readonly now: () => number
}

export class Link implements LinkOutlet {
  readonly socket: Socket
  readonly peer: Peer | undefined
  /** The chunks under way, of all contents, on this connection and on those of its lanes. */
  readonly window: LinkMachine['window']
  /** The further connections that carry this link's chunks over a lossy path, in either direction. */
  readonly parallel: Set<Link> = new Set()
  readonly dialParallel: LinkOptions['dialParallel']
  remote: Hello | undefined
  /** The other side's name; empty before its hello. */
  name = ''
  isClosed = false
  /** When something was last received, ms. */
  heardAt: number
  sentBytes = 0
  receivedBytes = 0
  /** Frames of contents and calls. The link's own frames are not counted. */
  sentFrames = 0
  receivedFrames = 0
  /** Set while the other side may close the link at this side's request. Nothing may be sent until it resolves. */
  pendingClose: Promise<void> | undefined
  /** Bytes of chunks that the other side has acknowledged, and the time during which some were under way, ms. */
  acknowledgedBytes = 0
  busyMs = 0
  readonly #options: LinkOptions
  readonly #machine: LinkMachine
  readonly #channels: LinkChannels = new LinkChannels()
  /** Channels that the other side has opened without a pass. */
  readonly #unproved: Set<number> = new Set()
  readonly #reader: FrameReader
  readonly #cipher: FrameCipher | undefined
  #isHelloDue: boolean
  readonly #gather: LinkGather = new LinkGather()
  readonly #wake: WakeThreshold
  /** Bytes of chunks that were handed over, to the socket or to lanes. */
  #handedBytes = 0
  #isDetached = false
  /** When the last ping was sent because of the download limit. Before the first ping, it is when the limit first paused reading. */
  #limitedAt: number | undefined
  #endPendingClose: (() => void) | undefined
  /** Set on a parallel connection: the link whose chunks it carries. */
  #joined: { readonly link: Link; readonly onClose: (hasLostRuns: boolean, reason: string) => void } | undefined
  /** The numbers of holds and rests that pause reading. A hold also pauses the parallel connections. */
  #holds = 0
  #rests = 0
  /** The end of the last hold, or of the last pause for the download limit, ms. */
  #pausedUntil = -Infinity
  /** Bytes of chunks that the socket holds because the kernel has not taken them yet. The window may be much larger. */
  #queuedBytes = 0
  /** Whether `hasRoom` has returned false because `#queuedBytes` was at its limit. */
  #isQueueFull = false
  /** Callbacks that wait for a sign of life. They get undefined if the link ends. */
  readonly #waiting: ((link: Link | undefined) => void)[] = []

  /** Takes a socket that reads into `space()` and reports to `read` (see `link-sockets.ts`). */
  constructor(socket: Socket, options: LinkOptions) {
    this.socket = socket
    this.peer = options.peer
    this.dialParallel = options.dialParallel
    this.#options = options
    this.#cipher = options.cipher
    this.#isHelloDue = options.speaksSecond === true
    this.heardAt = options.now()
    this.#machine = options.links.open(options, this, this.heardAt)
    this.window = this.#machine.window
    this.window.isPathEmpty = () => this.window.lanes + this.parallel.size === 0 && packetsUnderWay(this.fd) === 0
    this.#reader = new FrameReader(
      (frameType, channel, body, slab, isSealed) =>
        isSealed ? this.#sealedFrame(frameType, channel, body, slab) : this.#frame(frameType, channel, body, slab),
      options.heartbeatMs !== undefined,
      options.cipher,
    )
    this.#wake = new WakeThreshold(socket)
    socket.setNoDelay(true)
    socket.on('error', (error) => this.close(error.message))
    socket.on('close', () => {
      this.close('the connection ended')
      this.#reader.free()
      this.#cipher?.free()
    })
    if (!this.#isHelloDue) this.#machine.start()
  }

  /** See `LinkMachine.remoteVersion`. */
  get remoteVersion(): number {
    return this.#machine.remoteVersion
  }

  /** The round trip of the hello, ms; Infinity if it is unknown. */
  get tripMs(): number {
    return this.#machine.tripMs
  }

  /** The kernel's shortest round trip, ms. Unlike the hello's, it does not grow on a busy machine. */
  get pathMs(): number | undefined {
    return tcpTotals(this.fd)?.minRttMs
  }

  /** The kernel's last measurement of the network's rate towards the other side. */
  get deliveryBytesPerSec(): number | undefined {
    return deliveryRate(this.fd)
  }

  /** The socket's descriptor; -1 once it is closed. */
  get fd(): number {
    return descriptorOf(this.socket)
  }

  // ---- lanes and parallel connections ----

  /** Makes this a parallel connection of a link. It carries only chunks, and ends with the link at the latest. */
  join(link: Link, onClose: (hasLostRuns: boolean, reason: string) => void): void {
    this.#joined = { link, onClose }
    this.#machine.becomeParallel()
    link.parallel.add(this)
    this.#pauseOrResume()
  }

  /** The token of a lane's or a parallel connection; undefined for a link. */
  get lane(): string | undefined {
    return this.#machine.lane
  }

  /** Ends the link, but keeps its connection for a lane. If the process has no descriptor left, the connection ends too. */
  detach(onDetached: (connection: DetachedConnection) => void): void {
    if (this.#cipher !== undefined) return this.close('a connection for a lane must stay in TLS until the lane has it')
    const fd = descriptors()!.hold(this.fd)
    if (fd < 0) return this.close('there is no file descriptor for its lane')
    const key = this.peer && (this.socket as TLSSocket).exportKeyingMaterial(KEY_BYTES, LANE_KEY_LABEL, Buffer.from(this.lane!))
    this.hold()
    // The dialling side sends runs once it has this answer, and this thread must not read them.
    if (this.#options.lane === undefined) this.socket.write(encodeLinkFrame({ type: 'lane' }), () => this.socket.destroy())
    else this.socket.destroy()
    this.#isDetached = true
    onDetached({ fd, key })
    this.close('a lane has the connection')
  }

  /** Counts chunks that a lane sends against the window. They have arrived when `acknowledgedBytes` reaches the returned total. */
  sentByLane(bytes: number): number {
    this.sentBytes += bytes
    return this.#handed(bytes)
  }

  /** Acknowledges chunks that a lane has received. Returns how long the lanes must wait to keep to the download limit, ms. */
  receivedByLane(bytes: number): number {
    if (this.isClosed) return 0
    this.hear()
    this.receivedBytes += bytes
    this.#machine.received(bytes, this.heardAt, true)
    return this.#options.onTaken(this, bytes)
  }

  /** Acknowledges chunks that were under way when their bundle ended, so that the other side's window is free again. */
  lostByLanes(bytes: number): void {
    if (!this.isClosed) this.#machine.received(bytes, this.#options.now(), true)
  }

  // ---- in ----

  /** Where the socket's next bytes go. */
  space(): Buffer {
    const space = this.#reader.space()
    return space.length > this.mostReadBytes ? space.subarray(0, this.mostReadBytes) : space
  }

  /** The most bytes to read before the download limit is asked; Infinity without one. */
  get mostReadBytes(): number {
    return Math.max(MIN_LIMITED_READ_BYTES, Math.floor((this.#options.downloadBytesPerSec() * LIMITED_READ_MS) / 1000))
  }

  /** The bytes that the current frame still lacks; 0 if no frame has begun. */
  get missingBytes(): number {
    return this.#reader.missingBytes
  }

  /** Call after reading `count` bytes into `space()`. */
  read(count: number): void {
    const { spaceBytes } = this.#reader
    this.take(count)
    this.awaitMore(count, Math.min(spaceBytes, this.mostReadBytes))
  }

  /** The first half of `read`, for when it is not known yet whether more has come. `awaitMore` follows. */
  take(count: number): void {
    if (this.isClosed) return
    this.hear()
    this.receivedBytes += count
    if (this.#isHelloDue) {
      this.#isHelloDue = false
      this.#machine.start(this.heardAt)
    }
    const error = this.#reader.commit(count)
    if (error !== undefined) this.#refuse(error)
  }

  /** Notes that the other side has sent something. */
  hear(): void {
    this.heardAt = this.#options.now()
    this.#machine.heard(this.heardAt)
    if (this.#waiting.length > 0) for (const heard of this.#waiting.splice(0)) heard(this)
  }

  /** Decides when to read next. `count` of `offered` bytes have come, and `untakenBytes` of them are not taken yet. */
  awaitMore(count: number, offered: number, untakenBytes = 0): void {
    if (this.isClosed) return
    const missingBytes = this.missingBytes - untakenBytes
    this.rest(this.#gather.waitMs(count, offered, missingBytes, this.heardAt))
    // Some of the missing bytes may have come already, in an incomplete TLS record.
    const isInTls = this.peer !== undefined && this.#cipher === undefined
    this.#wake.set(this.#gather.wakeBytes(isInTls ? Math.max(0, missingBytes - SEALED_RECORD_BYTES) : missingBytes))
  }

  /** Pauses reading until the returned function is called and all other holds are released. */
  hold(): () => void {
    this.#holds++
    this.#pauseOrResume()
    return () => {
      this.#holds--
      this.#notePause(0)
      this.#pauseOrResume()
    }
  }

  /** Pauses reading for `waitMs`. */
  rest(waitMs: number): void {
    if (waitMs <= 0 || this.isClosed) return
    this.#rests++
    this.socket.pause()
    setTimeout(() => {
      this.#rests--
      this.#pauseOrResume()
    }, waitMs).unref()
  }

  #pauseOrResume(): void {
    if (this.#rests + (this.#joined?.link ?? this).#holds > 0) this.socket.pause()
    else this.socket.resume()
    for (const connection of this.parallel) connection.#pauseOrResume()
  }

  /** Pauses reading for `waitMs`, to keep to the download limit. */
  restForLimit(waitMs: number): void {
    if (waitMs === 0) return
    this.rest(waitMs)
    this.#notePause(waitMs)
    if (this.heardAt - (this.#limitedAt ??= this.heardAt) < LIMITED_PING_MS) return
    this.#limitedAt = this.heardAt
    this.#machine.ping(this.heardAt)
  }

  /** Until when a hold or the download limit has left the other side's bytes unread, ms. It lies in the future during such a pause. */
  get unreadUntil(): number {
    return this.#holds > 0 ? Infinity : this.#pausedUntil
  }

  #notePause(remainingMs: number): void {
    const link = this.#joined?.link ?? this
    link.#pausedUntil = Math.max(link.#pausedUntil, this.#options.now() + remainingMs)
  }

  /** Handles a frame, with the time at which it was read. Frames about contents are tested first, because they are the hot path. */
  #frame(frameType: number, channel: number, body: Buffer, slab: Slab): void {
    if (frameType >= FRAME_TYPES.open && this.remote !== undefined) return this.#content(channel, decodeBody(frameType, body), slab)
    if (isLinkFrame(frameType)) {
      const message = decodeLinkBody(frameType, body)
      if (isWireError(message)) this.#refuse(message)
      else this.#machine.handle(message, this.heardAt)
    } else if (this.#machine.isGreeted(this.heardAt)) {
      const isCall = frameType === FRAME_TYPES.call || frameType === FRAME_TYPES.reply || frameType === FRAME_TYPES.gossip
      if (!isCall) return this.#content(channel, decodeBody(frameType, body), slab)
      if (this.#joined !== undefined) return this.close('it made a call on a parallel connection')
      this.#machine.used(this.heardAt)
      this.#countFrame()
      this.#options.owner.onCall(this, frameType, body)
    }
  }

  #sealedFrame(frameType: number, channel: number, body: Buffer, slab: Slab): void {
    if (!this.#machine.isGreeted(this.heardAt)) return
    const message = frameType === FRAME_TYPES.data ? decodeBody(frameType, body) : undefined
    if (message === undefined || isWireError(message) || message.type !== 'data') return this.close('it sealed a frame without chunks')
    const opened = openRun(message.payload)
    if (opened === undefined) return this.close('it sent a frame that fails authentication')
    this.#content(channel, { ...message, payload: opened.chunks }, opened.slab, new Payload(message.payload, slab))
    opened.slab.release()
  }

  #content(channel: number, message: SwarmMessage | WireError, slab: Slab, sealed?: Payload): void {
    this.#countFrame()
    if (isWireError(message)) return this.#refuse(message)
    if (message.type === 'open' && !this.#channels.opened(channel, message.swarmId)) return this.close('it opened too many channels')
    const swarmId = this.#channels.theirs.get(channel)
    if (swarmId === undefined) return this.close('it used a channel that it had not opened')
    const link = this.#joined?.link ?? this
    if (message.type === 'data') this.#received(message.payload.length)
    const { owner } = this.#options
    if (message.type === 'close') this.#channels.theirs.delete(channel)
    if (message.type === 'open' || message.type === 'close') this.#unproved.delete(channel)
    if (message.type === 'open' && owner.guard?.passes.admits(this.name, swarmId, message.proofs ?? new Uint8Array(0)) === false)
      this.#unproved.add(channel)
    else if (this.#unproved.has(channel)) owner.guard?.onUnproved(link, swarmId)
    else if (link === this || message.type === 'data') owner.onMessage(link, swarmId, message, slab, sealed)
  }

  /**
   * Counts received chunks. A parallel connection acknowledges them at once, because the sender uses the acknowledgements to pick its next
   * connection. The link that it belongs to acknowledges them too.
   */
  #received(bytes: number): void {
    const link = this.#joined?.link
    this.#machine.received(bytes, this.heardAt, link !== undefined)
    if (link === undefined) return
    link.hear()
    link.#received(bytes)
  }

  #countFrame(): void {
    this.receivedFrames++
    this.#endPendingClose?.()
  }

  #refuse(error: WireError): void {
    this.close(`it sent ${error.message}`)
  }

  // ---- out ----

  /** Whether any sent chunks are not acknowledged yet. */
  get isSending(): boolean {
    return !this.window.isEmpty
  }

  /** Call before a mesh sends. Returns the load of this node's uplink. */
  loadFor(sender: UplinkSender, now: number): UplinkLoad | undefined {
    return this.#options.links.uplink.loadFor(sender, now)
  }

  /** Whether more data may be sent now; if not, `onRoom` follows. */
  hasRoom(): boolean {
    if (this.isClosed || !this.window.hasRoom(this.#options.now())) return false
    this.#isQueueFull = this.#queuedBytes >= Math.min(MAX_HELD_BYTES, this.window.connections * HELD_BYTES_PER_CONNECTION)
    return !this.#isQueueFull
  }

  /** Reserves room in the window for data that is still being read from the disk. The returned function releases it. */
  reserve(bytes: number): () => void {
    this.window.reserve(bytes, this.#options.now())
    return () => this.window.reserve(-bytes, this.#options.now())
  }

  /** Sends a message about a content. If the content has no channel yet, one is opened first. */
  send(swarmId: string, message: Exclude<SwarmMessage, { type: 'data' }>): void {
    if (!this.isClosed) this.#writeCounted(encodeFrame(this.#channel(swarmId), message))
    // The other end forgets the channel, so a later message must open another one.
    if (message.type === 'close') this.forget(swarmId)
  }

  /** Sends chunks, on this connection or a parallel one. The payload is released once the kernel has it. */
  sendData(swarmId: string, firstChunk: number, count: number, payload: Payload, carrier: Link = this): void {
    if (this.isClosed) return payload.release()
    const { bytes } = payload
    const head = dataFrameHead(carrier.#channel(swarmId), firstChunk, count, bytes.length)
    const onWritten = this.#hand(carrier, head, payload, bytes.length)
    if (carrier.#cipher !== undefined) return carrier.#cipher.write(carrier.socket, head, bytes, onWritten)
    carrier.socket.cork()
    carrier.socket.write(head)
    carrier.socket.write(bytes, onWritten)
    carrier.socket.uncork()
  }

  /** Whether chunks may be sent as sealed runs. */
  get takesSealedRuns(): boolean {
    return this.#cipher !== undefined && this.remoteVersion > OLDEST_VERSION && this.parallel.size === 0
  }

  /** Like `sendData`, for a sealed run. */
  sendSealed(swarmId: string, firstChunk: number, count: number, sealed: Payload): void {
    if (this.isClosed) return sealed.release()
    const { bytes } = sealed
    const head = dataFrameHead(this.#channel(swarmId), firstChunk, count, bytes.length)
    this.#cipher!.writeSealed(this.socket, head, bytes, this.#hand(this, head, sealed, bytes.length - SEALED_EXTRA_BYTES))
  }

  /** Counts a frame with so many bytes of chunks as under way. Returns the function to call once the kernel has it. */
  #hand(carrier: Link, head: Uint8Array, payload: Payload, chunkBytes: number): () => void {
    this.#handed(chunkBytes)
    if (carrier !== this) carrier.#handed(chunkBytes)
    carrier.sentFrames++
    carrier.sentBytes += head.length + payload.bytes.length
    carrier.#queue(chunkBytes)
    return () => {
      carrier.#queue(-chunkBytes)
      payload.release()
      if (this.#isQueueFull && this.hasRoom()) this.onRoom()
    }
  }

  sendCall(frameType: number, body: Uint8Array): void {
    if (this.isClosed) return
    this.#machine.used(this.#options.now())
    this.#writeCounted(frameOf(frameType, body))
  }

  /** Checks that the other side is alive. Resolves with the link when something is next received, or with undefined if it ends first. */
  answers(): Promise<Link | undefined> {
    if (this.isClosed) return Promise.resolve(undefined)
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      this.#wake.set(1)
      this.#machine.used(this.#options.now())
      this.#machine.ping(this.#options.now())
    })
  }

  /** Drops a content's channel when this side no longer needs it. */
  forget(swarmId: string): void {
    this.#channels.ours.delete(swarmId)
    for (const one of this.parallel) if (one.#channels.ours.has(swarmId)) one.send(swarmId, { type: 'close', reason: '' })
  }

  /** Notes that the other side was asked to close the link. Its next frame of a content or a call shows that it will not. */
  expectClose(): void {
    this.pendingClose ??= new Promise((resolve) => {
      this.#endPendingClose = () => {
        this.pendingClose = this.#endPendingClose = undefined
        resolve()
      }
    })
  }

  /** Ends the connection; the other side is told why, if it can still be told. */
  close(reason: string): void {
    this.#machine.end(reason, this.#options.now())
  }

  #queue(bytes: number): void {
    this.#queuedBytes += bytes
    if (this.#joined !== undefined) this.#joined.link.#queuedBytes += bytes
  }

  #handed(bytes: number): number {
    this.#machine.sent(bytes, this.#options.now())
    return (this.#handedBytes += bytes)
  }

  #channel(swarmId: string): number {
    const known = this.#channels.ours.get(swarmId)
    if (known !== undefined) return known
    // A router may have forgotten an idle link. An outbound member's calls take another one, so they would not show that.
    this.#machine.used(this.#options.now())
    const channel = this.#channels.open(swarmId)
    const proofs = this.#options.owner.guard?.passes.proofsFor(this.name, swarmId)
    this.#writeCounted(encodeFrame(channel, { type: 'open', swarmId: fromHex(swarmId)!, proofs }))
    return channel
  }

  /** A lower bound of the queued bytes other than data. It is not exact, because the kernel may hold a part of a run. */
  #unreadBytes(): number {
    return this.socket.writableLength - this.#queuedBytes
  }

  #writeCounted(frame: Uint8Array): void {
    this.sentFrames++
    this.#write(frame)
  }

  #write(frame: Uint8Array): void {
    // The cipher of a destroyed socket may be freed.
    if (this.#isDetached || this.socket.destroyed) return
    this.sentBytes += frame.length
    this.socket.write(this.#cipher?.seal(frame) ?? frame)
    if (this.#unreadBytes() > MAX_UNREAD_BYTES) this.close('it does not read from the connection')
  }

  // ---- outputs of the machine ----

  say(message: LinkMessage): void {
    // A peer that leaves this much unread has no use for another sign of life.
    if (message.type !== 'pong' || this.#unreadBytes() < MAX_UNREAD_PONG_BYTES) this.#write(encodeLinkFrame(message))
  }

  onHello(remote: Hello): void {
    this.remote = remote
    this.name = remote.name
    this.window.kernelMs = this.pathMs ?? Infinity
    this.#options.onHello(this)
  }

  onLane(): void {
    this.#options.onLane?.(this)
  }

  onRoom(): void {
    this.#options.owner.onRoom(this)
  }

  onAcknowledged(bytes: number, busyMs: number, now: number): void {
    this.acknowledgedBytes += bytes
    this.busyMs += busyMs
    if (this.#joined === undefined) this.#options.rates.acknowledged(this.name, bytes, busyMs, now)
  }

  /** The link has become slow or silent. Any byte now shows that the other side is alive, so each one wakes the process. */
  onSilence(): void {
    this.#wake.set(1)
  }

  onEnd(reason: string): void {
    this.isClosed = true
    if (!this.#isDetached) this.socket.destroySoon()
    setTimeout(() => this.socket.destroy(), LAST_WORDS_MS).unref()
    this.#reader.stop()
    this.#endPendingClose?.()
    for (const ended of this.#waiting.splice(0)) ended(undefined)
    for (const connection of this.parallel) connection.close('its link has ended')
    this.#joined?.link.parallel.delete(this)
    this.#joined?.onClose(this.acknowledgedBytes < this.#handedBytes, reason)
    this.#options.onClose(this, reason)
  }
}
