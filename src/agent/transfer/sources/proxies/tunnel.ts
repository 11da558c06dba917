/** Connects to a member from behind a firewall: directly, or through the proxy that HTTPS to that host would take. */
import type { Socket } from 'node:net'
import { formatAddress } from '../../../base/addresses.ts'
import { firstWay } from '../../../base/first-way.ts'
import { systemClock } from '../../../base/time/clock.ts'
import { onAbort } from '../../../base/waiting.ts'
import { trustedAuthorities } from '../authorities.ts'
import { Connections } from '../connections.ts'
import { NO_PROXIES, proxyFor, type ProxySettings } from './proxy.ts'

/** The direct way comes first, since many machines have a proxy only for the internet. */
const HEAD_START_MS = 1000
/** The time left to the direct way once the proxy has failed. A firewall's silence must not hide the proxy's reason. */
const AFTER_PROXY_MS = 2500
const CONNECT_MS = 30_000

export interface Tunnel {
  readonly socket: Socket
  readonly isProxied: boolean
}

export interface TunnelOptions {
  readonly proxies: ProxySettings
  /** For a proxy that speaks HTTPS. */
  readonly caFile: string
  /** The proxy has led there before, so it gets the head start. */
  readonly isProxyFirst?: boolean
}

/** Rejects with the reasons of both ways in words. */
export async function connectOutwards(
  { host, port }: { readonly host: string; readonly port: number },
  { proxies, caFile, isProxyFirst = false }: TunnelOptions,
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
  const late = new AbortController()
  let cancel = (): void => undefined
  const direct = (ended: AbortSignal): Promise<Tunnel> =>
    by(NO_PROXIES)(AbortSignal.any([ended, late.signal])).catch((error: Error) => {
      throw late.signal.aborted ? new Error('it does not answer directly', { cause: error }) : error
    })
  const proxied = (ended: AbortSignal): Promise<Tunnel> =>
    by(proxies)(ended).catch((error: unknown) => {
      if (!ended.aborted) cancel = systemClock.schedule(AFTER_PROXY_MS, () => late.abort())
      throw error
    })
  const ways = !hasProxy(server, proxies) ? [by(NO_PROXIES)] : isProxyFirst ? [proxied, direct] : [direct, proxied]
  return firstWay(ways, { headStartMs: HEAD_START_MS, signal, discard: ({ socket }) => socket.destroy() }).finally(() => cancel())
}

function hasProxy(server: URL, proxies: ProxySettings): boolean {
  try {
    return proxyFor(server, proxies) !== undefined
  } catch {
    return true // Its URL is invalid. The way through it says so, and the direct one may work.
  }
}
