/**
 * The way through a SOCKS proxy, version 5 (RFC 1928), with a user and password where the proxy asks for them (RFC 1929).
 *
 *     client: 5, count, methods…          proxy: 5, method
 *     client: 1, length, user, length, password   proxy: 1, status
 *     client: 5, 1 (connect), 0, kind, address, port   proxy: 5, status, 0, kind, address, port
 */
import type { Socket } from 'node:net'
import { ipBytes } from '../../../base/ip-bytes.ts'
import { onAbort } from '../../../base/waiting.ts'

/** The address that the proxy is to connect to, and the credentials for the proxy. */
export interface SocksTarget {
  /** An address, or a name that the proxy resolves. */
  readonly host: string
  readonly port: number
  readonly user: string
  readonly password: string
}

const VERSION = 5
const NO_AUTHENTICATION = 0
const USER_AND_PASSWORD = 2
const CONNECT = 1
const IPV4 = 1
const NAME = 3
const IPV6 = 4
const ADDRESS_BYTES: Readonly<Record<number, number>> = { [IPV4]: 4, [IPV6]: 16 }

/** The reason of a refusal, by the status of the answer (RFC 1928 §6). */
const REFUSALS = [
  '',
  'it failed',
  'its rules do not allow it',
  'the network is unreachable',
  'the host is unreachable',
  'connection refused',
  'it took too long',
  'it does not know the command',
  'it does not know this kind of address',
]

/** Asks the SOCKS proxy on `socket` to connect to the target. Rejects with the proxy's refusal, or with the signal's reason. */
export async function openSocks(socket: Socket, target: SocksTarget, signal: AbortSignal): Promise<void> {
  const hasUser = target.user !== '' || target.password !== ''
  const methods = hasUser ? [NO_AUTHENTICATION, USER_AND_PASSWORD] : [NO_AUTHENTICATION]
  socket.write(Buffer.from([VERSION, methods.length, ...methods]))
  const [version, method] = await readExactly(socket, 2, signal)
  if (version !== VERSION) throw new Error('it does not speak SOCKS 5')
  if (method === USER_AND_PASSWORD && hasUser) {
    socket.write(Buffer.concat([Buffer.from([1]), counted(target.user), counted(target.password)]))
    if ((await readExactly(socket, 2, signal))[1] !== 0) throw new Error('it refuses the user and password')
  } else if (method !== NO_AUTHENTICATION) throw new Error('it asks for a user and password, which must be given in its URL')
  const port = Buffer.alloc(2)
  port.writeUInt16BE(target.port)
  socket.write(Buffer.concat([Buffer.from([VERSION, CONNECT, 0]), addressOf(target.host), port]))
  const [, status = 1, , kind = IPV4] = await readExactly(socket, 4, signal)
  if (status !== 0) throw new Error(REFUSALS[status] ?? `it refuses with ${status}`)
  // The answer ends with the proxy's own address, which is skipped.
  const length = ADDRESS_BYTES[kind] ?? (await readExactly(socket, 1, signal))[0]!
  await readExactly(socket, length + 2, signal)
}

function counted(text: string): Buffer {
  const bytes = Buffer.from(text).subarray(0, 255)
  return Buffer.concat([Buffer.from([bytes.length]), bytes])
}

function addressOf(host: string): Buffer {
  const address = ipBytes(host)
  if (address === undefined) return Buffer.concat([Buffer.from([NAME]), counted(host)])
  return Buffer.from([address.length === 4 ? IPV4 : IPV6, ...address])
}

/** Reads exactly `count` bytes. Later bytes belong to the next user of the connection. */
export function readExactly(socket: Socket, count: number, signal: AbortSignal): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    let unlisten = (): void => undefined
    const end = (): void => {
      socket.off('readable', read).off('error', fail).off('end', cut)
      unlisten()
    }
    const read = (): void => {
      const bytes = socket.read(count) as Buffer | null
      if (bytes === null) return
      end()
      if (bytes.length === count) resolve(bytes)
      else reject(new Error('it closed the connection'))
    }
    const fail = (error: Error): void => {
      end()
      reject(error)
    }
    const cut = (): void => fail(new Error('it closed the connection'))
    const abort = (): void => {
      socket.destroy()
      fail(signal.reason as Error)
    }
    unlisten = onAbort(signal, abort)
    if (signal.aborted) return
    socket.on('readable', read).on('error', fail).on('end', cut)
    read()
  })
}
