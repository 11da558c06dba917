/**
 * The port that a host opens for the other hosts before its agent starts (docs/specs/23-ssh.md §4). They use it to find out whether they
 * reach this host, and to download the program. It speaks plain HTTP, which a host without the program can speak too, and carries nothing
 * of the operator's. A request without the secret path gets no answer.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, get, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { isIP, type AddressInfo, type Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import { firstWay } from '../../system/first-way.ts'
import { isSameSecret } from '../../agent/credentials/keys/same-secret.ts'
import { SharedPlaces } from '../../system/network/shared-places.ts'
import type { HostContext } from '../shared/host-context.ts'

export interface SitePlace {
  readonly site: string
  /** The address at which the other hosts of the site reach this host; undefined if the host is alone at its site. */
  readonly address: string | undefined
}

export interface PortPlace {
  /** The address at which ssh has reached the host, and then those of its interfaces. */
  readonly addresses: readonly string[]
  readonly port: number
  /** The first part of each path. */
  readonly secret: string
}

const MAX_ADDRESSES = 4
const HEAD_START_MS = 200
/** How long a probe waits for a connection, since a firewall may drop it silently. The time allows for one lost SYN. */
const CONNECT_MS = 1200
/** How long a probe waits for the answer. A host that has accepted the connection may still be busy starting up. */
const ANSWER_MS = 10_000
const MAX_CONNECTIONS = 256

/** The request handlers, keyed by the part of the path after the secret. A probe requests the empty path. */
export const PORT_ROUTES: Map<string, (response: ServerResponse) => void> = new Map()

let opened: Promise<{ server: Server; place: PortPlace }> | undefined

/**
 * Opens the port, unless it is already open. If `port` is 0 or in use, for example by another operator's command, any free port is used.
 */
export async function openPort(_host: HostContext, { port }: { readonly port: number }): Promise<PortPlace> {
  return (await (opened ??= listen(port).catch(() => listen(0)))).place
}

/** Frees the port for the agent. */
export async function closePort(): Promise<void> {
  ;(await opened)?.server.close().closeAllConnections()
}

/** For each of the other hosts, the first of its addresses at which it answers; null if there is none. */
export function probePorts(_host: HostContext, places: readonly PortPlace[]): Promise<(string | null)[]> {
  const options = { headStartMs: HEAD_START_MS, signal: AbortSignal.timeout(ANSWER_MS), discard: () => undefined }
  const waysTo = (place: PortPlace) => place.addresses.slice(0, MAX_ADDRESSES).map((address) => probe.bind(undefined, place, address))
  // The operator does not need to know why a probe failed: a host that cannot be reached gets its data through ssh.
  return Promise.all(places.map((place) => firstWay(waysTo(place), options).catch(() => null)))
}

async function listen(port: number): Promise<{ server: Server; place: PortPlace }> {
  const secret = randomBytes(16).toString('hex')
  PORT_ROUTES.set('', (response) => response.setHeader('etag', secret).end())
  const server = createServer(({ url = '' }, response) => {
    const [, shown = '', name = ''] = url.split('/')
    const answer = isSameSecret(shown, secret) ? PORT_ROUTES.get(name) : undefined
    if (answer === undefined) response.destroy()
    else answer(response)
  })
  const places = new SharedPlaces<Socket>(MAX_CONNECTIONS, 'newest')
  server.on('connection', (socket: Socket) => {
    socket.once('close', () => places.free(socket))
    places.take(socket, socket.remoteAddress)?.destroy()
  })
  await once(server.listen(port), 'listening')
  return { server, place: { addresses: ownAddresses(), port: (server.address() as AddressInfo).port, secret } }
}

function ownAddresses(): string[] {
  const [, , reached = ''] = (process.env['SSH_CONNECTION'] ?? '').split(' ')
  const own = Object.values(networkInterfaces()).flatMap((some = []) => some.flatMap(({ address, internal }) => (internal ? [] : address)))
  const all = [reached, ...own.toSorted((a, b) => isIP(a) - isIP(b))]
  return [...new Set(all.filter((address) => isIP(address) !== 0 && !address.startsWith('fe80:')))].slice(0, MAX_ADDRESSES)
}

async function probe({ port, secret }: PortPlace, address: string, signal: AbortSignal): Promise<string> {
  const request = get({ host: address, port, path: `/${secret}/`, agent: false, signal })
  // In a busy process, the timer can fire before the event for a successful connection is handled. So the check waits for one turn of the
  // event loop.
  const timer = setTimeout(() => setImmediate(() => request.socket?.connecting === true && request.destroy()), CONNECT_MS)
  const [response] = (await once(request, 'response').finally(() => clearTimeout(timer))) as [IncomingMessage]
  response.destroy()
  if (response.headers.etag !== secret) throw new Error('another program answers there')
  return address
}
