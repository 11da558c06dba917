/** Finds the user of the program at the other end of a TCP connection within this machine. Only Linux tells that. */
import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { findSocket, type ListedSocket } from './socket-table.ts'

type Ends = Pick<Socket, 'remoteAddress' | 'remotePort' | 'localAddress' | 'localPort'>

/** The map of the first user namespace, which has all ids. */
const WHOLE_MAP = /^\s*0\s+0\s+4294967295\s*$/

const callers = new WeakMap<Ends, Promise<number | undefined>>()
let unmapped: { readonly uid: number | undefined } | undefined

/**
 * The user id of the program that has made a connection to this one, remembered for that connection. It is undefined if the program is on
 * another machine or in another network namespace, if it has closed its socket, or if the kernel does not tell.
 */
export function peerUserOf(socket: Ends): Promise<number | undefined> {
  let user = callers.get(socket)
  if (user === undefined) {
    user = farSocketOf(socket).then((found) => (found?.isConnected === true ? userOf(found) : undefined))
    callers.set(socket, user)
  }
  return user
}

/** Whether the peer runs as root or as this process's user, and so can read the same files. False where that cannot be found out. */
export async function hasOwnRights(socket: Ends): Promise<boolean> {
  return isRootOrSelf(await peerUserOf(socket))
}

function isRootOrSelf(uid: number | undefined): boolean {
  return uid !== undefined && (uid === 0 || uid === process.geteuid?.())
}

function farSocketOf({ remoteAddress = '', remotePort = 0, localAddress = '', localPort = 0 }: Ends): Promise<ListedSocket | undefined> {
  return findSocket('tcp', { address: remoteAddress, port: remotePort }, { address: localAddress, port: localPort })
}

function userOf(found: ListedSocket | undefined): number | undefined {
  return found?.isHeld === true && found.uid !== (unmapped ??= { uid: unmappedId() }).uid ? found.uid : undefined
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
