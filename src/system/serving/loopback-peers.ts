/**
 * Keeps other users of the machine out of an unsecured cluster on loopback. A member has all rights over the others, so an agent talks only
 * with programs of its own user and of root. Both ends check, so root's agent and another user's never meet.
 *
 * On a system whose kernel names no users, nobody is let in. A packet is judged by the socket at its source address, which a local program
 * can forge. So gossip also checks a tag in each packet (`packet-tags.ts`).
 */
import { remember } from '../../core/lib/remember.ts'
import { callerOf, isRootOrSelf, listenerOf, type Ends } from './peer-user.ts'
import { findSocket, type End, type FoundSocket } from '../sockets/socket-table.ts'

/** The reason that is given to a refused caller, and the one for a refused listener. */
export const CALLER_REFUSED = 'without the option insecure, it takes only agents of its own user'
export const LISTENER_REFUSED =
  "it is not this user's agent on this machine, or the system cannot tell; secure the cluster, or set the option insecure"

/** The owner of a port is looked up again after this time. */
const FRESH_MS = 250
/** A member's last packets may be read after it has closed its socket. They count for this long. */
const CLOSED_MS = 60_000
const MAX_PORTS = 4096

export function isOwnCaller(socket: Ends): boolean {
  return isOwn(callerOf(socket))
}

export function isOwnListener(socket: Ends): boolean {
  return isOwn(listenerOf(socket))
}

/** The users of the UDP ports that one socket exchanges packets with. */
export class PacketPeers {
  readonly #own: End
  /** The ports that were seen with a socket of this user or root, and when. */
  readonly #seenAt: Map<string, number> = new Map()

  constructor(own: End) {
    this.#own = own
  }

  mayTakeFrom(peer: End): boolean {
    const found = this.#find(peer)
    return found === 'missing' ? this.#ageOf(peer) < CLOSED_MS : found
  }

  /** A packet to a closed port reaches nobody. */
  maySendTo(peer: End): boolean {
    return this.#find(peer) !== false
  }

  #find(peer: End): boolean | 'missing' {
    if (this.#ageOf(peer) < FRESH_MS) return true
    const found = findSocket('udp', peer, this.#own)
    if (found === 'missing') return found
    if (isOwn(found)) remember(this.#seenAt, keyOf(peer), performance.now(), MAX_PORTS)
    else this.#seenAt.delete(keyOf(peer))
    return isOwn(found)
  }

  #ageOf(peer: End): number {
    return performance.now() - (this.#seenAt.get(keyOf(peer)) ?? -Infinity)
  }
}

function keyOf({ address, port }: End): string {
  return `${address} ${port}`
}

function isOwn(found: FoundSocket): boolean {
  return typeof found !== 'string' && isRootOrSelf(found.uid)
}
