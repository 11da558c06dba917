/**
 * The port on loopback through which a host's agent reaches the ssh session (docs/specs/23-ssh.md §3). Every user of the host can connect
 * to it, and the session has a limited number of channels. So only the connections of the login user are passed on.
 */
import { once } from 'node:events'
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import { readSocketUsers, readSocketUsersSync, type SocketUsers } from '../../agent/base/serving/peer-user.ts'

const LOOPBACK = '127.0.0.1'
/**
 * When this many connections wait for their user to be looked up, the thread stops to do that at once. Closing further ones instead would
 * hit the agent's own.
 */
export const MAX_WAITING = 256
/** A long queue in the kernel keeps a flood from delaying the agent's own connections. */
const BACKLOG = 4096
/** The kernel can skip a socket while others come and go, so a connection that is not listed is looked up again. */
const MAX_LOOKS = 3

/** Where the system does not name the users of sockets, all connections are passed on. The cluster's TLS still refuses strangers. */
export async function openOwnEntrance(
  carry: (socket: Socket) => void,
  table: { read(): Promise<SocketUsers>; readSync(): SocketUsers } = { read: readSocketUsers, readSync: readSocketUsersSync },
): Promise<{ server: Server; host: string; port: number }> {
  /** The number of looks that each connection has had. */
  const waiting = new Map<Socket, number>()
  let [isLooking, areUsersKnown] = [false, true]
  const server = createServer({ noDelay: true }, (socket) => {
    if (!areUsersKnown) return carry(socket)
    // An error closes the socket, and a closed one is dropped at its look.
    socket.on('error', () => undefined)
    waiting.set(socket, 0)
    if (waiting.size >= MAX_WAITING) judge([...waiting.keys()], table.readSync())
    else if (!isLooking) void lookUp()
  })

  /** One reading of the kernel's table serves all connections that have come before it, since a flood makes that table long. */
  async function lookUp(): Promise<void> {
    for (isLooking = true; waiting.size > 0;) judge([...waiting.keys()], await table.read())
    isLooking = false
  }

  function judge(sockets: readonly Socket[], users: SocketUsers): void {
    for (const socket of sockets) {
      const looks = waiting.get(socket)
      waiting.delete(socket)
      if (looks === undefined || socket.destroyed) continue
      const uid = users.ofPeer(socket)
      if (uid === process.getuid?.()) carry(socket)
      else if (uid === undefined && looks + 1 < MAX_LOOKS) waiting.set(socket, looks + 1)
      // A reset leaves no entry in the table, as an orderly end would for a minute.
      else socket.resetAndDestroy()
    }
  }

  await once(server.listen({ host: LOOPBACK, port: 0, backlog: BACKLOG }), 'listening')
  // A later error is one of a single connection that could not be accepted.
  server.on('error', () => undefined)
  const { port } = server.address() as AddressInfo
  areUsersKnown = table.readSync().ofListener(LOOPBACK, port) === process.getuid?.()
  return { server, host: LOOPBACK, port }
}
