/** Connects to a member from behind a firewall: directly, or through the proxy that HTTPS to that host would take. */
import type { Socket } from 'node:net'
import { formatAddress } from '../../../base/addresses.ts'
import { firstWay } from '../../../base/first-way.ts'
import { onAbort } from '../../../base/waiting.ts'
import { trustedAuthorities } from '../authorities.ts'
import { Connections } from '../connections.ts'
import { NO_PROXIES, proxyFor, type ProxySettings } from './proxy.ts'

/** The direct way comes first, since many machines have a proxy only for the internet. */
const HEAD_START_MS = 1000
const CONNECT_MS = 30_000

export interface Tunnel {
  readonly socket: Socket
  readonly isProxied: boolean
}

/** `caFile` is for a proxy that speaks HTTPS. Rejects with the reasons of both ways in words. */
export async function connectOutwards(
  { host, port }: { readonly host: string; readonly port: number },
  { proxies, caFile }: { readonly proxies: ProxySettings; readonly caFile: string },
  signal: AbortSignal,
): Promise<Tunnel> {
  const address = formatAddress(host, port)
  const server = new URL(`https://${address}`)
  const by = (settings: ProxySettings) => async (ended: AbortSignal) => {
    const trust = () => trustedAuthorities({ caFile, given: [], environment: process.env })
    const connections = new Connections({ allowAddress: () => true, proxies: settings, trust, connectTimeoutMs: CONNECT_MS })
    const unlisten = onAbort(ended, () => connections.close())
    const socket = await connections.connect(new URL(`tcp://${address}`), server).finally(unlisten)
    // An error ends the connection, and its user notices that.
    return { socket: socket.setNoDelay(true).on('error', () => undefined), isProxied: settings !== NO_PROXIES }
  }
  const ways = hasProxy(server, proxies) ? [by(NO_PROXIES), by(proxies)] : [by(NO_PROXIES)]
  return firstWay(ways, { headStartMs: HEAD_START_MS, signal, discard: ({ socket }) => socket.destroy() })
}

function hasProxy(server: URL, proxies: ProxySettings): boolean {
  try {
    return proxyFor(server, proxies) !== undefined
  } catch {
    return true // Its URL is invalid. The way through it says so, and the direct one may work.
  }
}
