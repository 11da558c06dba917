/** The way through a SOCKS proxy, version 5 (RFC 1928), with a user and password where the proxy asks for them (RFC 1929). */
import type { Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { SocksClient } from 'socks'
import { unlessAborted } from '../../../../system/waiting.ts'

/** The address that the proxy is to connect to, and the credentials for the proxy. */
export interface SocksTarget {
  /** An address, or a name that the proxy resolves. */
  readonly host: string
  readonly port: number
  readonly user: string
  readonly password: string
  /** The time after which the caller's signal aborts. */
  readonly timeoutMs: number
}

const MAX_CREDENTIAL_BYTES = 255

/**
 * Asks the SOCKS proxy on `socket` to connect to the target. Bytes behind its answer stay in the socket. Rejects with the proxy's refusal,
 * the socket's error or the signal's reason.
 */
export async function openSocks(socket: Socket, target: SocksTarget, signal: AbortSignal): Promise<void> {
  const { host, port, user, password, timeoutMs } = target
  // The library does not listen for errors all the time. They are read from `socket.errored`, which also has their code.
  const onError = (): void => undefined
  socket.on('error', onError)
  try {
    // The library would throw in a listener of the socket, which would end the thread.
    if ([user, password].some((text) => Buffer.byteLength(text) > MAX_CREDENTIAL_BYTES))
      throw new Error(`its user and its password may each have at most ${MAX_CREDENTIAL_BYTES} bytes`)
    // The socket is connected already, so the proxy's address is not used.
    const proxy = { type: 5, host: '', port: 0, userId: user, password } as const
    const opening = SocksClient.createConnection({
      command: 'connect',
      proxy,
      destination: { host, port },
      existing_socket: socket,
      timeout: timeoutMs,
    })
    await unlessAborted(opening.catch(reworded), signal)
    await keepEarlyBytes(socket)
  } catch (error) {
    const cause = socket.errored ?? error
    socket.destroy()
    throw cause
  }
  socket.off('error', onError)
}

/** Throws a new error, because the library's own holds the password. */
function reworded({ message }: Error): never {
  if (message.includes('no accepted authentication')) throw new Error('it asks for a user and password, which must be given in its URL')
  throw new Error(message)
}

/** In the next turn the library lets the socket flow, even if nobody listens yet. That would lose the greeting of an FTP server. */
async function keepEarlyBytes(socket: Socket): Promise<void> {
  const early: Buffer[] = []
  const keep = (bytes: Buffer): void => void early.push(bytes)
  socket.on('data', keep)
  await nextTurn()
  if (!socket.readable) throw new Error('it closed the connection')
  // As on a new socket, the next listener for data starts the flow. After `pause` it would not.
  Object.assign(socket.off('data', keep), { readableFlowing: null })
  if (early.length > 0) socket.unshift(Buffer.concat(early))
}
