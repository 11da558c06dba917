/**
 * Carries messages and TCP connections over the one stream of an ssh session, since sshd may forbid forwarding (docs/specs/23-ssh.md §3).
 *
 * Each connection is a channel with a window of its own. So a reader that pauses holds up no other channel, and memory is bounded.
 */
import type { Duplex } from 'node:stream'
import { parseJson } from '../../core/lib/unknown-values.ts'
import { FRAME, FrameDecoder, frameHead, type Frame } from './channel-frames.ts'
import type { Pipes } from './remote-shell.ts'

/** One `credit` frame acknowledges this many bytes. */
const CREDIT_BYTES = 128 * 1024
/** The window of OpenSSH's own channel. A larger one would only add to the queue. */
export const WINDOW_BYTES: number = 2 * 1024 * 1024
/** Connections beyond this limit are closed. A host needs two channels, plus one for each splice. */
const MAX_CHANNELS = 2048
const PING_MS = 5000
/**
 * The other end counts as lost after this many pings without a byte from it. Pings are counted instead of seconds, so that time in which
 * this end was frozen does not count.
 */
const MAX_SILENT_PINGS = 8
const NOTHING = Buffer.alloc(0)

export interface ChannelsOwner {
  onMessage(message: unknown): void
  /** Makes the connection for a channel that the other end has opened, or refuses it. */
  connect(): Duplex | undefined
  /**
   * Called when the other end has gone silent or violated the protocol, after the channels have been closed. `rest` holds any bytes that
   * were not a frame.
   */
  onBroken(reason: string, rest?: Buffer): void
}

interface Channel {
  readonly socket: Duplex
  /** Sent to the other end, and not acknowledged yet. */
  sentBytes: number
  /** Written to the socket, and not acknowledged yet. */
  writtenBytes: number
}

export class Channels {
  readonly #pipes: Pipes
  readonly #owner: ChannelsOwner
  readonly #decoder = new FrameDecoder()
  readonly #channels = new Map<number, Channel>()
  readonly #pinging = setInterval(() => this.#ping(), PING_MS)
  #silentPings = 0
  #lastId = 0
  #isClosed = false

  constructor(pipes: Pipes, owner: ChannelsOwner) {
    this.#pipes = pipes
    this.#owner = owner
    pipes.input.on('data', this.#read).resume()
  }

  tell(message: unknown): void {
    this.#send(FRAME.message, 0, Buffer.from(JSON.stringify(message)))
  }

  /** Carries a connection to the other end. Only one of the two ends may do that. */
  carry(socket: Duplex): void {
    if (this.#isClosed || this.#channels.size >= MAX_CHANNELS) return void socket.destroy()
    this.#attach(++this.#lastId, socket)
    this.#send(FRAME.open, this.#lastId)
  }

  /** Ends all channels, and leaves the pipes open. */
  close(): void {
    this.#isClosed = true
    clearInterval(this.#pinging)
    this.#pipes.input.off('data', this.#read)
    for (const { socket } of this.#channels.values()) socket.destroy()
  }

  readonly #read = (bytes: Buffer): void => {
    this.#silentPings = 0
    const { frames, rest } = this.#decoder.take(bytes)
    for (const frame of frames) if (!this.#isClosed) this.#receive(frame)
    if (rest !== undefined) this.#break('another program has written into the session', rest)
  }

  #receive({ type, channel: id, payload }: Frame): void {
    const channel = this.#channels.get(id)
    switch (type) {
      case FRAME.ping:
        return
      case FRAME.message:
        return this.#owner.onMessage(parseJson(payload.toString()))
      case FRAME.open: {
        const socket = channel === undefined && this.#channels.size < MAX_CHANNELS ? this.#owner.connect() : undefined
        return socket === undefined ? this.#send(FRAME.close, id) : this.#attach(id, socket)
      }
      case FRAME.data:
        return channel && this.#write(id, channel, payload)
      case FRAME.credit:
        if (channel !== undefined && (channel.sentBytes -= CREDIT_BYTES) < WINDOW_BYTES) channel.socket.resume()
        return
      case FRAME.close:
        return void channel?.socket.end(() => channel.socket.destroy())
    }
  }

  #attach(id: number, socket: Duplex): void {
    const channel = { socket, sentBytes: 0, writtenBytes: 0 }
    this.#channels.set(id, channel)
    socket.on('data', (bytes: Buffer) => {
      this.#send(FRAME.data, id, bytes)
      if ((channel.sentBytes += bytes.length) >= WINDOW_BYTES) socket.pause()
    })
    // An error closes the socket, and the two agents notice that.
    socket.on('error', () => undefined)
    socket.once('close', () => {
      this.#channels.delete(id)
      this.#send(FRAME.close, id)
    })
  }

  #write(id: number, channel: Channel, bytes: Buffer): void {
    if (channel.socket.writableLength > WINDOW_BYTES) return this.#break('it has sent more than its window allows')
    channel.socket.write(bytes, () => {
      channel.writtenBytes += bytes.length
      for (; channel.writtenBytes >= CREDIT_BYTES; channel.writtenBytes -= CREDIT_BYTES) this.#send(FRAME.credit, id)
    })
  }

  #send(type: Frame['type'], channel: number, payload: Buffer = NOTHING): void {
    const { output } = this.#pipes
    if (this.#isClosed || !output.writable) return
    output.cork()
    output.write(frameHead({ type, channel, payload }))
    output.write(payload)
    output.uncork()
  }

  #ping(): void {
    if (++this.#silentPings > MAX_SILENT_PINGS) this.#break(`it has been silent for ${(MAX_SILENT_PINGS * PING_MS) / 1000} s`)
    else this.#send(FRAME.ping, 0)
  }

  #break(reason: string, rest?: Buffer): void {
    if (this.#isClosed) return
    this.close()
    this.#owner.onBroken(reason, rest)
  }
}
