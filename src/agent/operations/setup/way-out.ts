/** Lets this process reach seeds through a proxy, where it cannot reach them directly. */
import { useWayOut } from '../../base/certificates/join-client.ts'
import type { OutboundMark } from '../../base/certificates/outbound-mark.ts'
import { proxySettings, type ProxySettings } from '../../transfer/sources/proxies/proxy.ts'
import { connectOutwards } from '../../transfer/sources/proxies/tunnel.ts'
import type { AgentConfig } from '../config/options.ts'

export interface WayOut {
  readonly proxies: ProxySettings
  /** Whether seeds have been reached, and only through the proxy. */
  readonly isProxied: () => boolean
}

/** The proxy is that of the configuration or the environment, or else that of the mark. */
export function openWayOut(config: AgentConfig, mark: OutboundMark | undefined): WayOut {
  const own = proxySettings(config, process.env)
  const isOfMark = own.https.url === '' && mark !== undefined
  const proxies = isOfMark ? { ...own, https: { url: mark.proxy, from: 'polycast up' }, exceptions: own.exceptions || mark.noProxy } : own
  const ways = new Set<boolean>()
  if (proxies.https.url !== '')
    useWayOut(async (place, signal) => {
      const { socket, isProxied } = await connectOutwards(place, { proxies, caFile: config.caFile }, signal)
      ways.add(isProxied)
      return socket
    })
  return { proxies, isProxied: () => ways.has(true) && !ways.has(false) }
}

/** The mark for an outbound member that has this way out. */
export function markOf({ proxies }: WayOut): OutboundMark {
  return { proxy: proxies.https.url, noProxy: proxies.exceptions }
}
