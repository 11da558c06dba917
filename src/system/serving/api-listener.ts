/**
 * Lets a client of the API check who listens, before it shows a secret. While no agent runs, any user of the machine can take the API's
 * port. The check asks the kernel, so it works with agents of every version, and only on Linux.
 */
import { statSync } from 'node:fs'
import { isRootOrSelf, listenerOf, type Ends } from './peer-user.ts'
import { findListener } from '../sockets/socket-table.ts'

/**
 * The user of the program that answers a connection, unless that is root, this user, the user who has called sudo, or the owner of one of
 * the paths. A connection that leaves the network namespace has none: only root can redirect it.
 */
export function strangerAt(socket: Ends, paths: readonly (string | undefined)[]): number | undefined {
  const isKnown = (uid: number): boolean =>
    isRootOrSelf(uid) || String(uid) === process.env['SUDO_UID'] || paths.some((path) => path !== undefined && ownerOf(path) === uid)
  const listener = findListener({ address: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 })
  if (listener !== undefined && isKnown(listener.uid)) return undefined
  const found = listenerOf(socket)
  return typeof found === 'string' || isKnown(found.uid) ? undefined : found.uid
}

function ownerOf(path: string): number | undefined {
  try {
    return statSync(path).uid
  } catch {
    return undefined // A path that this user cannot see vouches for nobody.
  }
}
