/**
 * The port on loopback through which a host's agent reaches the ssh session (docs/specs/23-ssh.md §3). Every user of the host can connect
 * to it, and the session has a limited number of channels. So only the connections of the login user are passed on.
 */
import { once } from 'node:events'
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import { readSocketUsers, type SocketUsers } from '../../agent/base/serving/peer-user.ts'

const LOOPBACK = '127.0.0.1'
/** The most connections that wait for their user to be looked up. Further ones are closed. */
const MAX_WAITING = 2048
/** A long queue in the kernel keeps a flood from delaying the agent's own connections. */
const BACKLOG = 4096
/** The kernel can skip a socket while others come and go, so a connection that is not listed is looked up again. */
const MAX_LOOKS = 3

/** Where the system does not name the users of sockets, all connections are passed on. The cluster's TLS still refuses strangers. */
export async function openOwnEntrance(
  carry: (socket: Socket) => void,
  readUsers: () => Promise<SocketUsers> = readSocketUsers,
): Promise<{ server: Server; host: string; port: number }> {
  /** The number of looks that each connection has had. */
  const waiting = new Map<Socket, number>()
  const server = createServer({ noDelay: true }, (socket) => {
    // An error closes the socket, and a closed one is dropped at its look.
    socket.on('error', () => undefined)
    if (waiting.size >= MAX_WAITING) return void socket.destroy()
    if (waiting.set(socket, 0).size === 1) void lookUp()
  })
  // An error after the start is one of a single connection that could not be accepted.
  server.on('error', () => undefined)
  const listening = once(server.listen({ host: LOOPBACK, port: 0, backlog: BACKLOG }), 'listening')
  const portOf = (): number => (server.address() as AddressInfo).port
  const areUsersKnown = listening.then(async () => (await readUsers()).ofListener(LOOPBACK, portOf()) === process.getuid?.())

  /** One reading of the kernel's table serves all connections that have come before it, since a flood makes that table long. */
  async function lookUp(): Promise<void> {
    while (waiting.size > 0) {
      const batch = [...waiting]
      const users = (await areUsersKnown) ? await readUsers() : undefined
      for (const [socket, looks] of batch) {
        const uid = users?.ofPeer(socket)
        waiting.delete(socket)
        if (socket.destroyed) continue
        if (users === undefined || uid === process.getuid?.()) carry(socket)
        else if (uid === undefined && looks + 1 < MAX_LOOKS) waiting.set(socket, looks + 1)
        // A reset leaves no entry in the table, as an orderly end would for a minute.
        else socket.resetAndDestroy()
      }
    }
  }

  await areUsersKnown
  return { server, host: LOOPBACK, port: portOf() }
}
