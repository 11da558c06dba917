/**
 * A connection with another node, on a socket: cuts what comes into frames, tells the machine what concerns the link, and the owner what
 * concerns contents and calls. How much may be under way, when it is acknowledged and who is still there is decided in
 * `core/swarm/link-machine.ts`.
 */
import type { Socket } from 'node:net'
import { fromHex } from '../../core/lib/bytes.ts'
import { DATA_PREAMBLE_BYTES, dataFrameHead, decodeBody, encodeFrame, FRAME_TYPES, type SwarmMessage } from '../../core/swarm/frames.ts'
import { LinkChannels } from '../../core/swarm/link-channels.ts'
import { decodeLinkBody, encodeLinkFrame, frameOf, isLinkFrame, type Hello, type LinkMessage } from '../../core/swarm/link-frames.ts'
import { LinkGather } from '../../core/swarm/link-gather.ts'
import type { LinkIdentity, LinkMachine, LinkOutlet } from '../../core/swarm/link-machine.ts'
import type { LinksMachine } from '../../core/swarm/links-machine.ts'
import { isWireError, type WireError } from '../../core/wire/wire-error.ts'
import { FrameReader } from './frame-reader.ts'
import type { Peer } from './link-seal.ts'
import type { LinkRates } from './link-rates.ts'
import type { Payload, Slab } from './slabs.ts'
import type { SwarmPasses } from './swarm-passes.ts'
import { WakeThreshold } from './wake-threshold.ts'

export type { Hello }

/** What a peer may leave unread of all that isn't data until the connection is ended, and until pings are not answered any more. */
const MAX_UNREAD_BYTES = 8 * 1024 * 1024
const MAX_UNREAD_PONG_BYTES = 256 * 1024
/** Of the longest record of TLS. */
const SEALED_RECORD_BYTES = 16 * 1024 + 22
/** The last words have so long to go out, ms. */
const LAST_WORDS_MS = 1000

/** What a link reports; all calls come after the hello. */
export interface LinkOwner {
  /** Of a secured node: the other side is heard about a content only if it has proved a pass. `onUnproved` is told when it speaks without one. */
  readonly guard?: { readonly passes: SwarmPasses; onUnproved(link: Link, swarmId: string): void } | undefined
  onHello(link: Link): void
  /** Something was said about a content on a channel that `open` has named. */
  onMessage(link: Link, swarmId: string, message: SwarmMessage, slab: Slab): void
  onCall(link: Link, frameType: number, body: Buffer): void
  /** There is room again after there was none. */
  onRoom(link: Link): void
  onClose(link: Link, reason: string): void
}

export interface LinkOptions extends LinkIdentity {
  /** Whose certificate the other side has shown; undefined where links are not encrypted. */
  readonly peer?: Peer | undefined
  /** What is said and asked of all links goes there. */
  readonly owner: LinkOwner
  /** In place of the owner's. */
  readonly onHello: (link: Link) => void
  readonly onClose: (link: Link, reason: string) => void
  /** What all links of this node share. */
  readonly links: LinksMachine
  readonly rates: LinkRates
  readonly now: () => number
}

export class Link implements LinkOutlet {
  readonly socket: Socket
  readonly peer: Peer | undefined
  remote: Hello | undefined
  /** The other side's; empty before its hello. */
  name = ''
  isClosed = false
  /** When something was last received, ms. */
  heardAt: number
  sentBytes = 0
  receivedBytes = 0
  readonly #options: LinkOptions
  readonly #machine: LinkMachine
  readonly #channels: LinkChannels = new LinkChannels()
  /** Channels that the other side has opened without a pass. */
  readonly #unproved: Set<number> = new Set()
  readonly #reader: FrameReader
  readonly #gather: LinkGather = new LinkGather()
  readonly #wake: WakeThreshold
  /** How many want nothing to be read for now. */
  #holds = 0
  /** Who waits for a sign of life; undefined is the end of the link. */
  readonly #waiting: ((link: Link | undefined) => void)[] = []

  /** Takes a socket that reads into `space()` and reports to `read` (see `link-sockets.ts`). */
  constructor(socket: Socket, options: LinkOptions) {
    this.socket = socket
    this.peer = options.peer
    this.#options = options
    this.heardAt = options.now()
    this.#machine = options.links.open(options, this, this.heardAt)
    this.#reader = new FrameReader((frameType, channel, body, slab) => this.#frame(frameType, channel, body, slab))
    this.#wake = new WakeThreshold(socket)
    socket.setNoDelay(true)
    socket.on('error', (error) => this.close(error.message))
    socket.on('close', () => {
      this.close('the connection ended')
      this.#reader.free()
    })
    this.#machine.start()
  }

  /** Whether the other side reads in a call whom it is for; versions before that take it for a fault. */
  get readsAddressee(): boolean {
    return this.#machine.readsAddressee
  }

  // ---- in ----

  /** Where the socket's next bytes go. */
  space(): Buffer {
    return this.#reader.space()
  }

  /** What is still to come of the frame that has begun, bytes; 0 where none has. */
  get missingBytes(): number {
    return this.#reader.missingBytes
  }

  /** `count` bytes were read into `space()`. */
  read(count: number): void {
    const { spaceBytes } = this.#reader
    this.take(count)
    this.awaitMore(count, spaceBytes)
  }

  /** The same before it is known whether more has come; `awaitMore` follows. */
  take(count: number): void {
    if (this.isClosed) return
    this.hear()
    this.receivedBytes += count
    const error = this.#reader.commit(count)
    if (error !== undefined) this.#refuse(error)
  }

  /** The other side has sent something, whatever it is. */
  hear(): void {
    this.heardAt = this.#options.now()
    this.#machine.heard(this.heardAt)
    if (this.#waiting.length > 0) for (const heard of this.#waiting.splice(0)) heard(this)
  }

  /** `count` bytes of `offered` have come, of which so many wait to be taken; decides when to read on. */
  awaitMore(count: number, offered: number, untakenBytes = 0): void {
    if (this.isClosed) return
    const missingBytes = this.missingBytes - untakenBytes
    this.rest(this.#gather.waitMs(count, offered, missingBytes, this.heardAt))
    // Of what is missing, a part may have come already, and wait for the rest of its record.
    this.#wake.set(this.#gather.wakeBytes(this.peer === undefined ? missingBytes : Math.max(0, missingBytes - SEALED_RECORD_BYTES)))
  }

  /** Reads nothing until the function returned is called, and those of all others who hold it. */
  hold(): () => void {
    this.#holds++
    this.socket.pause()
    return () => {
      if (--this.#holds === 0) this.socket.resume()
    }
  }

  /** Reads nothing for so long, ms. */
  rest(waitMs: number): void {
    if (waitMs > 0 && !this.isClosed) setTimeout(this.hold(), waitMs).unref()
  }

  /** Frames are of the time at which they were read. Those about contents come first: they are many, and each call here counts. */
  #frame(frameType: number, channel: number, body: Buffer, slab: Slab): void {
    if (frameType >= FRAME_TYPES.open && this.remote !== undefined) return this.#content(frameType, channel, body, slab)
    if (isLinkFrame(frameType)) {
      const message = decodeLinkBody(frameType, body)
      if (isWireError(message)) this.#refuse(message)
      else this.#machine.handle(message, this.heardAt)
    } else if (this.#machine.isGreeted(this.heardAt)) {
      if (frameType !== FRAME_TYPES.call && frameType !== FRAME_TYPES.reply) return this.#content(frameType, channel, body, slab)
      this.#machine.used(this.heardAt)
      this.#options.owner.onCall(this, frameType, body)
    }
  }

  #content(frameType: number, channel: number, body: Buffer, slab: Slab): void {
    const message = decodeBody(frameType, body)
    if (isWireError(message)) return this.#refuse(message)
    if (message.type === 'open' && !this.#channels.opened(channel, message.swarmId)) return this.close('it opened too many channels')
    const swarmId = this.#channels.theirs.get(channel)
    if (swarmId === undefined) return this.close('it used a channel that it had not opened')
    if (message.type === 'data') this.#machine.received(body.length - DATA_PREAMBLE_BYTES, this.heardAt)
    const { owner } = this.#options
    if (message.type === 'close') this.#channels.theirs.delete(channel)
    if (message.type === 'open' || message.type === 'close') this.#unproved.delete(channel)
    if (message.type === 'open' && owner.guard?.passes.admits(this.name, swarmId, message.proofs ?? new Uint8Array(0)) === false)
      this.#unproved.add(channel)
    else if (this.#unproved.has(channel)) owner.guard?.onUnproved(this, swarmId)
    else owner.onMessage(this, swarmId, message, slab)
  }

  #refuse(error: WireError): void {
    this.close(`it sent ${error.message}`)
  }

  // ---- out ----

  /** Whether more data may be sent now; if not, `onRoom` follows. */
  hasRoom(): boolean {
    return !this.isClosed && this.#machine.window.hasRoom(this.#options.now())
  }

  /** Counts data against the window that comes later, from the disk; the function returned ends that. */
  reserve(bytes: number): () => void {
    const { window } = this.#machine
    window.reserve(bytes, this.#options.now())
    return () => window.reserve(-bytes, this.#options.now())
  }

  /** Says something about a content; names the channel first where that is new. */
  send(swarmId: string, message: Exclude<SwarmMessage, { type: 'data' }>): void {
    if (!this.isClosed) this.#write(encodeFrame(this.#channel(swarmId), message))
  }

  /** Sends chunks; the payload is released once the kernel has it. */
  sendData(swarmId: string, firstChunk: number, count: number, payload: Payload): void {
    if (this.isClosed) return payload.release()
    const { bytes } = payload
    const head = dataFrameHead(this.#channel(swarmId), firstChunk, count, bytes.length)
    this.#machine.sent(bytes.length, this.#options.now())
    this.sentBytes += head.length + bytes.length
    this.socket.cork()
    this.socket.write(head)
    this.socket.write(bytes, () => payload.release())
    this.socket.uncork()
  }

  sendCall(frameType: number, body: Uint8Array): void {
    if (this.isClosed) return
    this.#machine.used(this.#options.now())
    this.#write(frameOf(frameType, body))
  }

  /** Asks whether the other side is there; resolves when it is heard next, with undefined where the link ends before. */
  answers(): Promise<Link | undefined> {
    if (this.isClosed) return Promise.resolve(undefined)
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      this.#machine.ping(this.#options.now())
    })
  }

  /** The channel of a content is not needed any more on this side. */
  forget(swarmId: string): void {
    this.#channels.ours.delete(swarmId)
  }

  /** Ends the connection; the other side is told why, if it can still be told. */
  close(reason: string): void {
    this.#machine.end(reason, this.#options.now())
  }

  #channel(swarmId: string): number {
    const known = this.#channels.ours.get(swarmId)
    if (known !== undefined) return known
    const channel = this.#channels.open(swarmId)
    const proofs = this.#options.owner.guard?.passes.proofsFor(this.name, swarmId)
    this.#write(encodeFrame(channel, { type: 'open', swarmId: fromHex(swarmId)!, ...(proofs === undefined ? {} : { proofs }) }))
    return channel
  }

  /** What waits for the other side besides data, bytes: so much at the least, for the kernel may have some of the data. */
  #unreadBytes(): number {
    return this.socket.writableLength - this.#machine.window.underWayBytes
  }

  #write(frame: Uint8Array): void {
    this.sentBytes += frame.length
    this.socket.write(frame)
    if (this.#unreadBytes() > MAX_UNREAD_BYTES) this.close('it does not read what it is sent')
  }

  // ---- what the machine wants ----

  say(message: LinkMessage): void {
    // Who leaves so much unread has no use for another sign of life.
    if (message.type !== 'pong' || this.#unreadBytes() < MAX_UNREAD_PONG_BYTES) this.#write(encodeLinkFrame(message))
  }

  onHello(remote: Hello): void {
    this.remote = remote
    this.name = remote.name
    this.#options.onHello(this)
  }

  onRoom(): void {
    this.#options.owner.onRoom(this)
  }

  onAcknowledged(bytes: number, busyMs: number, now: number): void {
    this.#options.rates.acknowledged(this.name, bytes, busyMs, now)
  }

  /** The link has become slower, or says nothing: whatever comes shows that the other side is there. */
  onSilence(): void {
    this.#wake.set(1)
  }

  onEnd(reason: string): void {
    this.isClosed = true
    this.socket.destroySoon()
    setTimeout(() => this.socket.destroy(), LAST_WORDS_MS).unref()
    this.#reader.stop()
    for (const ended of this.#waiting.splice(0)) ended(undefined)
    this.#options.onClose(this, reason)
  }
}
