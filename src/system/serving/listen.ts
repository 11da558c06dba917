import type { Server as HttpServer } from 'node:http'
import type { Server } from 'node:net'
import { fromErrno } from '../errno.ts'

/** Lets a server listen. Errors: address-in-use, address-unusable. */
export function listen(server: Server, host: string, port: number, purpose: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', (error) => {
      reject(fromErrno(error, { doing: 'listen', address: `${host}:${port}`, purpose }))
    })
    server.listen(port, host, resolve)
  })
}

/** During shutdown, idle connections are closed at this interval, ms. */
const SWEEP_MS = 50

/** Stops taking requests, and lets running answers go on for `graceMs`. */
export async function closeGently(server: HttpServer, graceMs: number): Promise<void> {
  const closed = new Promise((resolve) => server.close(resolve))
  // Clients keep their connections after the last answer.
  const sweep = setInterval(() => server.closeIdleConnections(), SWEEP_MS)
  const timer = setTimeout(() => server.closeAllConnections(), graceMs)
  await closed
  clearInterval(sweep)
  clearTimeout(timer)
}
