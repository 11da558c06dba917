/** Connects to a member from behind a firewall: directly, or through the proxy that HTTPS to that host would take. */
import type { Socket } from 'node:net'
import { formatAddress } from '../../../../system/network/addresses.ts'
import { isPolycastError } from '../../../../system/errors.ts'
import { firstWay } from '../../../../system/first-way.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { onAbort } from '../../../../system/waiting.ts'
import { trustedAuthorities } from '../authorities.ts'
import { Connections } from '../connections.ts'
import { NO_PROXIES, proxyFor, type ProxySettings } from './proxy.ts'

/**
 * The head start of the way that is tried first. That is usually the direct way, since many machines have a proxy only for the internet.
 */
const HEAD_START_MS = 1000
/** The time left to the direct way once the proxy has failed. A firewall's silence must not hide the proxy's reason. */
const AFTER_PROXY_MS = 2500
const CONNECT_MS = 30_000

type Place = { readonly host: string; readonly port: number }

export interface Tunnel {
  readonly socket: Socket
  readonly isProxied: boolean
}

export interface TunnelOptions {
  readonly proxies: ProxySettings
  /** A file of trusted authorities, for a proxy that speaks HTTPS. */
  readonly caFile: string
  /** Set if this host has been reached through the proxy before. The proxy then gets the head start. */
  readonly isProxyFirst?: boolean
}

/** Connects directly or through the proxy. If both ways fail, the error explains both reasons. */
export async function connectOutwards(
  { host, port }: Place,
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
      throw isPolycastError(error, 'source-failed') ? new Error(String(error.params['reason']), { cause: error }) : error
    })
  const ways = proxyName(server, proxies) === undefined ? [by(NO_PROXIES)] : isProxyFirst ? [proxied, direct] : [direct, proxied]
  return firstWay(ways, { headStartMs: HEAD_START_MS, signal, discard: ({ socket }) => socket.destroy() }).finally(() => cancel())
}

/** Names the ways that were tried, to end a message that says that a host does not answer. Empty if no proxy is tried. */
export function waysTried({ host, port }: Place, proxies: ProxySettings): string {
  const name = proxyName(new URL(`https://${formatAddress(host, port)}`), proxies)
  return name === undefined ? '' : `, directly or through the proxy ${name}`
}

/** Explains why a proxy that is set is not tried for a host, to end a message that the host was not reached. Otherwise it is empty. */
export function proxyUntried({ host, port }: Place, proxies: ProxySettings): string {
  const server = new URL(`https://${formatAddress(host, port)}`)
  const https = proxies.https.url === '' ? proxies.http : proxies.https
  // Without exceptions, a proxy is left out only if none is set, or if the host is this machine.
  const name = proxyName(server, { ...proxies, https, exceptions: '' })
  if (name === undefined || proxyName(server, proxies) !== undefined) return ''
  const cause = https === proxies.https ? `NO_PROXY or no-proxy exempts ${host}` : 'seeds are reached only through that of HTTPS_PROXY'
  return `; the proxy ${name} was not tried, because ${cause}`
}

function proxyName(server: URL, proxies: ProxySettings): string | undefined {
  try {
    return proxyFor(server, proxies)?.name
  } catch {
    return `of ${proxies.https.from}` // The proxy's URL is invalid. Connecting through it reports that, and the direct way may work.
  }
}
