/**
 * The control connection of FTP. `basic-ftp` writes the commands and parses the replies, on a socket that it is given.
 *
 * Its own way to connect is not used, because that knows nothing of the agent's address filter, proxies and authorities.
 */
import type { Socket } from 'node:net'
import { FTPContext, FTPError, type FTPResponse } from 'basic-ftp'
import { errnoOf } from '../../../../system/errno.ts'
import { explainFailure } from '../../../../system/network/connection-failure.ts'
import { TransientError } from '../network-failure.ts'

/** The connection is silent during a transfer. TCP probes it after this time, so that no firewall or NAT forgets it, ms. */
const KEEP_ALIVE_MS = 30_000
/** The rest of a longer line is dropped. */
const MAX_LINE_CHARACTERS = 1024
/** The inner lines of a reply are dropped after this much text. The library refuses a reply of 8 KiB, and some banners are longer. */
const MAX_REPLY_CHARACTERS = 2048

export class FtpControl extends FTPContext {
  /** The beginning of a line whose end has not come. */
  #line = ''
  #replyCharacters = 0

  constructor() {
    // The session has the timeouts. Latin-1 keeps every byte as it is.
    super(0, 'latin1')
  }

  /** Speaks on this socket from now on: a new connection, or the present one with TLS. Earlier text is dropped. */
  use(socket: Socket): void {
    const former = this.socket
    this.#line = ''
    this.socket = socket
    // The library has removed all listeners. The TLS socket reports the plain socket's errors.
    former.on('error', () => undefined)
    socket.setKeepAlive(true, KEEP_ALIVE_MS)
  }

  /**
   * Sends a command, or nothing for the greeting, and resolves with its final reply, also with a negative one.
   * Rejects with a TransientError if the connection ends.
   */
  ask(command: string | undefined, onPreliminary?: () => void): Promise<FTPResponse> {
    return this.handle(command, (reply, task) => {
      if (reply instanceof FTPError) task.resolve({ code: reply.code, message: reply.message })
      else if (reply instanceof Error) task.reject(lossOf(reply))
      else if (reply.code >= 200) task.resolve(reply)
      else onPreliminary?.()
    }) as Promise<FTPResponse>
  }

  /** Passes on whole lines only. The library would take `213 12` for the reply, if the rest of the number came in the next packet. */
  protected override _onControlSocketData(chunk: string): void {
    const lines = (this.#line + chunk).split('\n').map((line) => line.slice(0, MAX_LINE_CHARACTERS))
    this.#line = lines.pop()!
    for (const line of lines) {
      this.#replyCharacters = /^\d{3}(?: |\r?$)/.test(line) ? 0 : this.#replyCharacters + line.length + 1
      if (this.#replyCharacters <= MAX_REPLY_CHARACTERS) super._onControlSocketData(`${line}\n`)
    }
  }
}

function lossOf(error: Error): TransientError {
  const words = errnoOf(error) === undefined ? 'the control connection was closed' : explainFailure(error)
  return new TransientError(words, { cause: error })
}
