/**
 * The socket through which a host's agent reaches the ssh session (docs/specs/23-ssh.md §3). The session has a limited number of channels,
 * which other users of the host must not fill. So it is a Unix socket in a directory that only the login user can enter.
 */
import { once } from 'node:events'
import { openSync } from 'node:fs'
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import type { OutboundSettings } from '../../agent/transfer/data-plane/data-plane-protocol.ts'

const LOOPBACK = '127.0.0.1'
/** The name of the socket in its directory. */
export const ENTRANCE = 'entrance'

type Opened = { server: Server; entrance: NonNullable<OutboundSettings['entrance']> }

/** On a file system without sockets, the entrance is a port on loopback. The cluster's TLS still refuses strangers there. */
export async function openOwnEntrance(directory: string, carry: (socket: Socket) => void): Promise<Opened> {
  try {
    // The path of a socket may have only 107 bytes. The descriptor makes it short, and stays open until the process ends.
    const path = `/proc/self/fd/${openSync(directory, 'r')}/${ENTRANCE}`
    return { server: await listening(createServer(carry).listen(path)), entrance: { host: LOOPBACK, port: 0, path } }
  } catch {
    const server = await listening(createServer({ noDelay: true }, carry).listen(0, LOOPBACK))
    return { server, entrance: { host: LOOPBACK, port: (server.address() as AddressInfo).port } }
  }
}

async function listening(server: Server): Promise<Server> {
  await once(server, 'listening')
  // A later error is one of a single connection that could not be accepted.
  return server.on('error', () => undefined)
}
