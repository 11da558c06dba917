/**
 * The connection to one client of Serf's RPC. It splits the input into requests, runs them one at a time, and sends the responses.
 *
 * The socket is paused while a request runs, so further requests wait in the client's own socket. A client that does not read its responses
 * is disconnected once too many bytes are queued for it.
 */
import type { Socket } from 'node:net'
import { MsgpackSplitter } from '../../../core/gossip/codec/msgpack-splitter.ts'
import { isWireError } from '../../../core/wire/wire-error.ts'
import { COMMANDS, type Command } from './rpc-commands.ts'
import { MAX_REQUEST_BYTES, REQUEST_HEADER } from './rpc-messages.ts'
import type { RpcParts } from './parts.ts'
import { decodeValue, encodeResponse, ERROR_TEXTS } from './rpc-protocol.ts'
import { Session } from './rpc-session.ts'

/** A client is disconnected if more than this is still queued for it when the next message is due. */
export const MAX_QUEUED_BYTES: number = 8 * 1024 * 1024
/** The timeout for the handshake, including the authentication if a key is set. */
const GREETING_TIMEOUT_MS = 10_000
/** After this much silence the kernel starts TCP keep-alive probes. */
const KEEP_ALIVE_MS = 60_000
/** The time that a client gets to read its last responses before the socket is destroyed. */
const CLOSE_GRACE_MS = 1000

interface Pending {
  readonly command: Command
  readonly seq: number
  /** The body belongs to a request that was refused already. */
  readonly isRefused: boolean
}

export class Connection {
  readonly #socket: Socket
  readonly #parts: RpcParts
  readonly #session: Session
  readonly #splitter: MsgpackSplitter = new MsgpackSplitter(MAX_REQUEST_BYTES)
  /** The request whose body comes next. */
  #pending: Pending | undefined
  #isBusy = false
  #isClosed = false
  /** Cancels the timeout of the greeting, or later that of the grace period. */
  #cancelTimeout: () => void

  constructor(socket: Socket, parts: RpcParts, onClose: () => void) {
    this.#socket = socket
    this.#parts = parts
    this.#session = new Session(parts, (bytes) => this.#write(bytes))
    this.#cancelTimeout = parts.clock.schedule(GREETING_TIMEOUT_MS, () => {
      parts.counters.late++
      this.close()
    })
    socket.setNoDelay(true)
    socket.setKeepAlive(true, KEEP_ALIVE_MS)
    socket.on('data', (bytes: Buffer) => {
      if (this.#isClosed) return
      this.#splitter.push(bytes)
      void this.#work()
    })
    // 'end' comes only after all earlier requests are answered, because the socket is paused while one runs.
    socket.on('end', () => this.#finish())
    socket.on('error', (error) => parts.log.debug({ reason: error.message }, 'a connection of the Serf RPC broke'))
    socket.on('close', () => {
      this.close()
      onClose()
    })
  }

  /** Lets the client give commands without the key. */
  admit(): void {
    this.#session.isAuthenticated = true
  }

  close(): void {
    this.#isClosed = true
    this.#cancelTimeout()
    this.#session.close()
    this.#socket.destroy()
  }

  async #work(): Promise<void> {
    if (this.#isBusy) return
    this.#isBusy = true
    this.#socket.pause()
    while (!this.#isClosed) {
      const value = this.#splitter.next()
      if (value === undefined) break
      if (isWireError(value)) this.#malformed(value.message)
      else await this.#take(value)
    }
    this.#isBusy = false
    this.#socket.resume()
  }

  async #take(value: Uint8Array): Promise<void> {
    const pending = this.#pending
    this.#pending = undefined
    if (pending !== undefined) {
      if (!pending.isRefused) await this.#carryOut(pending, value)
      return
    }
    const header = decodeValue(REQUEST_HEADER, value)
    if (isWireError(header)) return this.#malformed(header.message)
    const { Command: name, Seq: seq } = header
    if (this.#session.version === 0 && name !== 'handshake') return this.#end(seq, ERROR_TEXTS.handshakeRequired)
    const command = COMMANDS.get(name)
    // An unknown command may or may not have a body, so the rest of the stream cannot be parsed.
    if (command === undefined) return this.#end(seq, ERROR_TEXTS.unsupportedCommand)
    const isRefused = !this.#session.isAuthenticated && name !== 'auth' && name !== 'handshake'
    if (isRefused) this.#write(encodeResponse(seq, ERROR_TEXTS.authRequired, undefined))
    if (command.hasBody) this.#pending = { command, seq, isRefused }
    else if (!isRefused) await this.#carryOut({ command, seq, isRefused }, value)
  }

  async #carryOut({ command, seq }: Pending, body: Uint8Array): Promise<void> {
    const called = command.call(this.#session, seq, body)
    if (isWireError(called)) return this.#malformed(called.message)
    const { bytes, begin } = await called
    this.#parts.counters.requests++
    if (this.#session.version !== 0 && this.#session.isAuthenticated) this.#cancelTimeout()
    this.#write(bytes)
    begin?.()
  }

  #write(bytes: Uint8Array): void {
    if (this.#isClosed) return
    if (this.#socket.writableLength > MAX_QUEUED_BYTES) {
      // Close before logging: this client may be monitoring the log.
      this.close()
      this.#parts.counters.closedForQueue++
      this.#parts.log.warn(
        { logCode: 'serf-client-slow', queuedBytes: MAX_QUEUED_BYTES },
        'a client of the Serf RPC does not read what it asked for; it is closed',
      )
      return
    }
    this.#socket.write(bytes)
  }

  /** Sends an error, then closes the connection. */
  #end(seq: number, error: string): void {
    this.#write(encodeResponse(seq, error, undefined))
    this.#finish()
  }

  /** Closes the connection once the client has read everything, or after the grace period. */
  #finish(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#session.close()
    this.#cancelTimeout()
    this.#cancelTimeout = this.#parts.clock.schedule(CLOSE_GRACE_MS, () => this.#socket.destroy())
    this.#socket.end()
  }

  #malformed(reason: string): void {
    this.#parts.counters.malformed++
    this.#parts.log.debug({ reason }, 'a client of the Serf RPC sent an invalid request, and is disconnected')
    this.close()
  }
}
