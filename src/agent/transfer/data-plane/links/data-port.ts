/** The port for deliveries. The main thread holds it if the data plane's thread may rest, and else that thread does. */
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import { formatAddress } from '../../../../system/network/addresses.ts'
import { fromErrno } from '../../../../system/errno.ts'

/** Listens, and passes on each connection before anything is read from it. Rejects with `address-in-use` or `address-unusable`. */
export function openDataPort(
  host: string,
  port: number,
  onConnection: (socket: Socket) => void,
): Promise<{ server: Server; port: number }> {
  const server = createServer({ noDelay: true, pauseOnConnect: true }, onConnection)
  return new Promise((resolve, reject) => {
    // A later error is one of a single connection that could not be accepted.
    server.on('error', (error) => reject(fromErrno(error, { doing: 'listen', address: formatAddress(host, port), purpose: 'swarm' })))
    server.listen({ host, port, backlog: 1024 }, () => resolve({ server, port: (server.address() as AddressInfo).port }))
  })
}
