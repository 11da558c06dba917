/**
 * One login at an FTP server, for one file: RFC 959, with EPSV (RFC 2428), SIZE, MDTM and REST (RFC 3659) and TLS (RFC 4217).
 * Every wait has a timeout. ftp-source.ts decides on versions and retries.
 *
 * Transfers are passive and binary. The data connection goes to the address of the control connection, whatever address PASV names: that
 * one is often private, and a server must not send the agent to another host.
 */
import type { Socket } from 'node:net'
import type { SecureContext, TLSSocket } from 'node:tls'
import type { FTPResponse } from 'basic-ftp'
import { parseEpsvResponse, parsePasvResponse } from 'basic-ftp/dist/transfer.js'
import { formatAddress } from '../../../../system/network/addresses.ts'
import { fail } from '../../../../system/errors.ts'
import { onAbort, unlessAborted } from '../../../../system/waiting.ts'
import { cancelledBy } from '../cancel.ts'
import type { Connections } from '../connections.ts'
import { openConnections, type HttpSettings } from '../http-source.ts'
import { bareHost } from '../location.ts'
import { toldFailure, TransientError } from '../network-failure.ts'
import { proxyFor } from '../proxies/proxy.ts'
import { isPlainText } from '../../../../system/network/connection-failure.ts'
import { secure } from '../source-tls.ts'
import { FtpControl } from './ftp-control.ts'
import { IS_FOLDER, type FtpLocation } from './ftp-location.ts'
import { refusalError, type Refused } from './ftp-refusal.ts'

/** The server's answers about a file. Each is undefined if the server does not tell. */
export interface FileFacts {
  readonly totalBytes: number | undefined
  /** The time of the last change as the server writes it, `YYYYMMDDHHMMSS` with an optional fraction. */
  readonly modified: string | undefined
}

/** A transfer that the server has begun. */
export interface Transfer {
  /** The file offset of the transfer's first byte: the requested offset, or 0 if the server has no REST. */
  readonly offset: number
  /** Ends only once the server has confirmed the transfer. */
  readonly chunks: AsyncIterable<Uint8Array>
}

/** The server has accepted REST, and then did not send the file from there. */
export class RestartError extends TransientError {}

/** A server that lets anybody in asks for a mail address as the password. */
const ANONYMOUS = { user: 'anonymous', password: 'polycast@example.com' }

/** Methods reject with a PolycastError, a TransientError, AddressRefusedError, or an Error that gives a reason. */
export class FtpSession {
  readonly #location: FtpLocation
  readonly #settings: HttpSettings
  readonly #connections: Connections
  readonly #over = new AbortController()
  readonly #unlisten: () => void
  readonly #control = new FtpControl()
  readonly #sockets: Socket[] = []
  /** Set if the session needs TLS. */
  #authorities: SecureContext | undefined
  /** The host of data connections. */
  #host = ''
  #isListed = false

  /** The session holds its connections until it is closed or the signal aborts. */
  constructor(location: FtpLocation, settings: HttpSettings, signal: AbortSignal) {
    this.#location = location
    this.#settings = settings
    this.#connections = openConnections(settings)
    onAbort(this.#over.signal, () => {
      this.#control.close()
      this.#connections.close()
      // A TLS socket is destroyed before the plain socket below it.
      // In the other order Node frees the TLS state at once, and crashes if a read is running.
      for (const socket of this.#sockets.toReversed()) socket.destroy()
    })
    this.#unlisten = onAbort(signal, () => this.#over.abort(cancelledBy(signal)))
  }

  close(): void {
    this.#unlisten()
    this.#over.abort(new Error('the fetch has ended'))
  }

  /** Connects, logs in, and changes into the file's folder. */
  async logIn(): Promise<void> {
    const { isSecure, login = ANONYMOUS, folders } = this.#location
    if (isSecure) this.#authorities = await this.#connections.authorities()
    await this.#connect()
    let reply = await this.#ask(`USER ${login.user === '' ? ANONYMOUS.user : login.user}`)
    if (reply.code === 331) reply = await this.#ask(`PASS ${login.password}`)
    if (!isPositive(reply)) throw this.#refusal(reply, 'the login', 'login')
    if (isSecure) {
      await this.#require('PBSZ 0')
      await this.#require('PROT P')
    }
    // Without this command, servers on Windows read names in their own code page. Other servers may not know the command.
    await this.#askOptional('OPTS UTF8 ON')
    await this.#require('TYPE I')
    for (const folder of folders) await this.#require(`CWD ${folder}`, 'path')
  }

  async facts(): Promise<FileFacts> {
    const { file } = this.#location
    const size = /^213 +(\d{1,15})(?!\d)/m.exec(await this.#askOptional(`SIZE ${file}`))?.[1]
    const modified = /^213 +(\d{14,15}(?:\.\d{1,9})?)/m.exec(await this.#askOptional(`MDTM ${file}`))?.[1]
    this.#isListed = size !== undefined
    return { totalBytes: size === undefined ? undefined : Number(size), modified }
  }

  /** Begins the session's only transfer. */
  async retrieve(wantedOffset: number): Promise<Transfer> {
    const plain = await this.#connectData()
    const offset = wantedOffset > 0 && (await this.#askOptional(`REST ${wantedOffset}`)).startsWith('350') ? wantedOffset : 0
    let onBegun = (): void => undefined
    const begun = new Promise<undefined>((resolve) => (onBegun = () => resolve(undefined)))
    const ended = this.#control.ask(`RETR ${this.#location.file}`, onBegun)
    // Some servers answer only after the handshake, and others begin the handshake only after their answer.
    const data = this.#authorities === undefined ? Promise.resolve(plain) : this.#secure(plain, this.#tlsSession())
    data.catch(() => undefined) // It is awaited below, unless the server refuses the file.
    const early = await this.#soon(Promise.race([begun, ended]))
    if (early === undefined || isPositive(early)) return { offset, chunks: this.#chunks(await data, ended) }
    if (early.code >= 500 && offset > 0) throw new RestartError(`it refused to send from byte ${offset} (FTP ${early.code})`)
    if (early.code >= 500 && (await this.#isFolder())) throw fail('source-unsupported', { url: this.#location.shown, reason: IS_FOLDER })
    throw this.#refusal(early, 'RETR', this.#isListed ? 'listed-file' : 'path')
  }

  async *#chunks(data: Socket, ended: Promise<FTPResponse>): AsyncGenerator<Uint8Array, void> {
    // The socket stays open after its end, because a server may wait for the orderly close of TLS.
    const chunks = data.iterator({ destroyOnReturn: false }) as AsyncIterator<Buffer, undefined>
    const cut = (cause: unknown): never => {
      throw new TransientError('the data connection was closed before the end', { isShort: true, cause })
    }
    for (;;) {
      const next = await this.#soon(chunks.next().catch(cut), 'it sent nothing')
      if (next.done === true) break
      yield next.value
    }
    // A broken data connection looks the same as a finished one, so the server has to confirm the transfer.
    const reply = await this.#soon(ended, 'it did not confirm the transfer')
    if (!isPositive(reply)) throw this.#refusal(reply, 'the transfer', 'other')
  }

  /**
   * Opens the control connection. For ftps it uses TLS from the first byte, unless the port is 21 or the server greets in clear text.
   * In those cases AUTH TLS has to succeed.
   */
  async #connect(): Promise<void> {
    const { isSecure, server } = this.#location
    if (isSecure && server.port !== '') {
      try {
        return await this.#greet(await this.#secure(await this.#connectControl()))
      } catch (error) {
        if (!(error instanceof Error && isPlainText(error.cause))) throw error
      }
    }
    const plain = await this.#connectControl()
    await this.#greet(plain)
    if (!isSecure) return
    const reply = await this.#ask('AUTH TLS')
    if (reply.code !== 234) throw this.#refusal(reply, 'AUTH TLS', 'other')
    this.#control.use(await this.#secure(plain))
  }

  async #connectControl(): Promise<Socket> {
    const { server } = this.#location
    const socket = await this.#dial(server).catch((error: unknown) => {
      if (!(error instanceof TransientError) || server.port !== '990') throw error
      throw new TransientError(`${error.message}; for explicit TLS on port 21, write ftps://${server.hostname}:21/…`, { cause: error })
    })
    // A name may stand for several servers, so it is not resolved again. Behind a proxy the address is unknown.
    const address = proxyFor(server, this.#settings.proxies) === undefined ? socket.remoteAddress : undefined
    this.#host = address ?? bareHost(server.hostname)
    return socket
  }

  async #greet(socket: Socket): Promise<void> {
    this.#control.use(socket)
    socket.once('data', (text: string) => {
      if (/^\s*[^\s\d]/.test(text)) this.#over.abort(new Error('it does not speak FTP'))
    })
    const reply = await this.#ask(undefined)
    if (!isPositive(reply)) throw this.#refusal(reply, 'the connection', 'other')
  }

  /**
   * Opens the data connection.
   * Like curl, it also falls back to PASV if the port from EPSV cannot be reached, because some firewalls open only the ports of PASV.
   */
  async #connectData(): Promise<Socket> {
    const extended = await this.#ask('EPSV')
    if (extended.code === 421) throw this.#refusal(extended, 'EPSV', 'other')
    let failure: unknown
    try {
      if (isPositive(extended)) return await this.#dialPort(parseEpsvResponse(extended.message))
    } catch (error) {
      failure = error
    }
    const reply = await this.#ask('PASV')
    if (!isPositive(reply)) throw failure instanceof TransientError ? failure : this.#refusal(reply, 'PASV', 'other')
    return this.#dialPort(portOfPasv(reply))
  }

  async #dialPort(port: number): Promise<Socket> {
    if (port < 1 || port > 65_535) throw new Error('it names no valid port for the data connection')
    return this.#dial(new URL(`ftp://${formatAddress(this.#host, port)}/`)).catch((error: unknown) => {
      throw toldFailure(error, `the data connection to its port ${port} failed: `)
    })
  }

  async #dial(place: URL): Promise<Socket> {
    const socket = await this.#connections.connect(place, this.#location.server)
    // Errors are ignored here. The socket's reader gets them, including any from before it began to read.
    return this.#kept(socket.on('error', () => undefined))
  }

  async #secure(plain: Socket, session?: Buffer): Promise<TLSSocket> {
    const { signal } = this.#over
    const host = bareHost(this.#location.server.hostname)
    // The handshake names no protocol by ALPN. Servers refuse any name but their own, and they do not agree on that name.
    const handshake = secure(plain, host, this.#authorities!, signal, true, session === undefined ? {} : { session })
    return this.#kept(await this.#soon(handshake, 'it did not complete the TLS handshake'))
  }

  /** Registers a socket, so that it is closed with the session. */
  #kept<S extends Socket>(socket: S): S {
    const { signal } = this.#over
    if (signal.aborted) socket.destroy()
    signal.throwIfAborted()
    this.#sockets.push(socket)
    return socket
  }

  /**
   * The control connection's TLS session, which the data connection resumes.
   * Servers such as vsftpd take that as proof that both connections come from the same client.
   */
  #tlsSession(): Buffer | undefined {
    return this.#control.tlsSessionStore ?? (this.#control.socket as TLSSocket).getSession()
  }

  /** Whether the refused path is a folder. It is false if the server has hung up after its refusal, and so cannot be asked. */
  #isFolder(): Promise<boolean> {
    return this.#ask(`CWD ${this.#location.file}`).then(isPositive, () => false)
  }

  async #require(command: string, refused: Refused = 'other'): Promise<void> {
    const reply = await this.#ask(command)
    if (!isPositive(reply)) throw this.#refusal(reply, verbOf(command), refused)
  }

  /** The reply to a command that a server may lack. Only 421 is an error, since it ends the session. */
  async #askOptional(command: string): Promise<string> {
    const reply = await this.#ask(command)
    if (reply.code === 421) throw this.#refusal(reply, verbOf(command), 'other')
    return reply.message
  }

  #ask(command: string | undefined): Promise<FTPResponse> {
    return this.#soon(this.#control.ask(command))
  }

  /** Waits for the server, and ends the session if that takes too long. */
  async #soon<T>(work: Promise<T>, silence: string = 'it did not answer'): Promise<T> {
    const { idleTimeoutMs } = this.#settings
    const timer = setTimeout(() => this.#over.abort(new TransientError(`${silence} for ${idleTimeoutMs / 1000} s`)), idleTimeoutMs)
    try {
      return await unlessAborted(work, this.#over.signal)
    } finally {
      clearTimeout(timer)
    }
  }

  #refusal(reply: FTPResponse, step: string, refused: Refused): Error {
    return refusalError(reply, step, refused, this.#location)
  }
}

function isPositive({ code }: FTPResponse): boolean {
  return code >= 200 && code < 300
}

function verbOf(command: string): string {
  return command.split(' ', 1)[0]!
}

/** The port in a reply to PASV, or 0 if the reply names none. */
function portOfPasv({ message }: FTPResponse): number {
  try {
    return parsePasvResponse(message).port
  } catch {
    return 0 // The library's error would repeat the reply unfiltered.
  }
}
