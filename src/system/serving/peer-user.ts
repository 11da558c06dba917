/** Finds the user of the program at the other end of a TCP connection within this machine. Only Linux tells that. */
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { isFromHere } from '../network/addresses.ts'
import { SOURCE_MARK } from './source-mark.ts'
import { findSocket, type FoundSocket } from '../sockets/socket-table.ts'

export type Ends = Pick<Socket, 'remoteAddress' | 'remotePort' | 'localAddress' | 'localPort'>

/** The map of the first user namespace, which has all ids. */
const WHOLE_MAP = /^\s*0\s+0\s+4294967295\s*$/
/** No connection comes from this port, so a lookup with it finds the socket that listens. */
const NO_PORT = 0

const callers = new WeakMap<Ends, FoundSocket>()
let unmapped: { readonly uid: number | undefined } | undefined

/**
 * The user id of the program that has made a connection to this one, remembered for that connection. It is undefined if the program is on
 * another machine or in another network namespace, if it has closed its socket, or if the kernel does not tell.
 */
export function peerUserOf(socket: Ends): Promise<number | undefined> {
  const found = callerOf(socket)
  const uid = typeof found === 'string' ? undefined : found.uid
  return Promise.resolve(uid === (unmapped ??= { uid: unmappedId() }).uid ? undefined : uid)
}

/** Whether the peer runs as root or as this process's user, and so can read the same files. False where that cannot be found out. */
export async function hasOwnRights(socket: Ends): Promise<boolean> {
  return isRootOrSelf(await peerUserOf(socket))
}

/** As `hasOwnRights`, but false for a request that an agent makes to a source. */
export async function isOwnRequest({ socket, headers }: IncomingMessage): Promise<boolean> {
  return !(SOURCE_MARK in headers) && (await hasOwnRights(socket))
}

export function isRootOrSelf(uid: number | undefined): boolean {
  return uid !== undefined && (uid === 0 || uid === process.geteuid?.())
}

/** The socket of the program that has made a connection to this one. */
export function callerOf(socket: Ends): FoundSocket {
  let found = callers.get(socket)
  if (found === undefined) {
    found = farSocketOf(socket)
    callers.set(socket, (found = typeof found === 'string' || (found.isHeld && found.isConnected) ? found : 'missing'))
  }
  return found
}

/** The socket of the program that answers a connection which this one has made. */
export function listenerOf(socket: Ends): FoundSocket {
  // A connection that waits to be accepted is its listener's. The listener is looked up first: it cannot change while a connection waits.
  const listener = farSocketOf(socket, NO_PORT)
  const found = farSocketOf(socket)
  if (typeof found === 'string') return found
  // A listener on all addresses is also found for the address of another machine.
  if (!found.isConnected) return isFromHere(socket) ? found : 'missing'
  return found.isHeld ? found : listener
}

function farSocketOf(socket: Ends, localPort: number = socket.localPort ?? 0): FoundSocket {
  const { remoteAddress = '', remotePort = 0, localAddress = '' } = socket
  return findSocket('tcp', { address: remoteAddress, port: remotePort }, { address: localAddress, port: localPort })
}

/** In a user namespace, all users outside its map have one id. That id names nobody, even if this process has it too. */
function unmappedId(): number | undefined {
  const read = (path: string, otherwise: string): string => {
    try {
      return readFileSync(path, 'latin1')
    } catch {
      // A kernel without user namespaces has no map, and a sandbox may hide the settings.
      return otherwise
    }
  }
  if (WHOLE_MAP.test(read('/proc/self/uid_map', '0 0 4294967295'))) return undefined
  return Number(read('/proc/sys/kernel/overflowuid', '65534'))
}
