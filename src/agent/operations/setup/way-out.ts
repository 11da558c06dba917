/** Lets this process reach seeds through a proxy, where it cannot reach them directly. */
import { useWayOut } from '../../credentials/certificates/join-client.ts'
import type { OutboundMark } from '../../credentials/certificates/outbound-mark.ts'
import { dialHost } from '../../../system/network/dial.ts'
import { proxySettings, type ProxyOptions, type ProxySettings } from '../../transfer/sources/proxies/proxy.ts'
import { connectOutwards, proxyUntried, waysTried } from '../../transfer/sources/proxies/tunnel.ts'

export interface WayOut {
  readonly proxies: ProxySettings
  /** Whether seeds have been reached, and only through the proxy. */
  readonly isProxied: () => boolean
}

/**
 * Chooses the agent's proxy: from the options first, then the outbound mark, then the environment. The environment comes last because a
 * restarted agent keeps its old variables.
 */
export function proxiesOfAgent(options: ProxyOptions, mark: OutboundMark | undefined, environment: NodeJS.ProcessEnv): ProxySettings {
  const own = proxySettings(options, environment)
  if (mark === undefined || mark.proxy === '' || options.httpsProxy !== '') return own
  return { ...own, https: { url: mark.proxy, from: 'polycast up' }, exceptions: options.noProxy || mark.noProxy }
}

/**
 * Chooses a command's proxy. A proxy in the environment takes precedence over the outbound mark, since that is how an operator changes the
 * proxy. NO_PROXY applies only if the environment also names a proxy, because many shells set it for other programs.
 */
export function proxiesOfCommand(options: ProxyOptions, mark: OutboundMark | undefined, environment: NodeJS.ProcessEnv): ProxySettings {
  const own = proxySettings(options, environment)
  return own.https.url === '' ? proxiesOfAgent(options, mark, environment) : own
}

/** Makes this thread's conversations with seeds try the proxy too. `caFile` is for a proxy that speaks HTTPS. */
export function openWayOut(proxies: ProxySettings, caFile: string): WayOut {
  const ways = new Set<boolean>()
  useWayOut({
    tried: (place) => waysTried(place, proxies),
    untried: (place) => proxyUntried(place, proxies),
    connect: async (place, signal) => {
      if (proxies.https.url === '') return dialHost(place, signal)
      const { socket, isProxied } = await connectOutwards(place, { proxies, caFile }, signal)
      ways.add(isProxied)
      return socket
    },
  })
  return { proxies, isProxied: () => ways.has(true) && !ways.has(false) }
}

/** Returns the outbound mark that stores these proxy settings. */
export function markOf({ proxies }: WayOut): OutboundMark {
  return { proxy: proxies.https.url, noProxy: proxies.exceptions }
}

/** Whether a way out has other proxy settings than a mark has stored. */
export function hasOtherProxy({ proxy, noProxy }: OutboundMark, { proxies }: WayOut): boolean {
  return proxy !== proxies.https.url || (proxy !== '' && noProxy !== proxies.exceptions)
}
