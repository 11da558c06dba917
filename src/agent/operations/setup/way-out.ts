/** Lets this process reach seeds through a proxy, where it cannot reach them directly. */
import { useWayOut } from '../../base/certificates/join-client.ts'
import type { OutboundMark } from '../../base/certificates/outbound-mark.ts'
import { proxySettings, type ProxySettings } from '../../transfer/sources/proxies/proxy.ts'
import { connectOutwards, waysTried } from '../../transfer/sources/proxies/tunnel.ts'
import type { AgentConfig } from '../config/options.ts'

export interface WayOut {
  readonly proxies: ProxySettings
  /** Whether seeds have been reached, and only through the proxy. */
  readonly isProxied: () => boolean
}

/**
 * The option https-proxy comes first. A command then prefers its environment to the mark, since that is how the proxy is changed.
 * The agent prefers the mark, since a restart keeps its old environment.
 */
export function openWayOut(config: AgentConfig, mark: OutboundMark | undefined, user: 'command' | 'agent' = 'command'): WayOut {
  const own = proxySettings(config, process.env)
  const isOfMark = mark !== undefined && mark.proxy !== '' && (user === 'agent' ? config.httpsProxy : own.https.url) === ''
  const exceptions = (user === 'agent' ? config.noProxy : own.exceptions) || (mark?.noProxy ?? '')
  const proxies = isOfMark ? { ...own, https: { url: mark.proxy, from: 'polycast up' }, exceptions } : own
  const ways = new Set<boolean>()
  if (proxies.https.url !== '')
    useWayOut({
      tried: (place) => waysTried(place, proxies),
      connect: async (place, signal) => {
        const { socket, isProxied } = await connectOutwards(place, { proxies, caFile: config.caFile }, signal)
        ways.add(isProxied)
        return socket
      },
    })
  return { proxies, isProxied: () => ways.has(true) && !ways.has(false) }
}

/** The mark for an outbound member that has this way out. */
export function markOf({ proxies }: WayOut): OutboundMark {
  return { proxy: proxies.https.url, noProxy: proxies.exceptions }
}
