/** The address of an agent's cache, as the user of the command reaches it. */
import type { Context } from '../client/context.ts'

/** `bound` is the `host:port` at which the agent at `apiUrl` listens. */
export function cacheAddress(bound: string, apiUrl: string): URL {
  const address = new URL(`http://${bound}`)
  if (address.hostname === '0.0.0.0' || address.hostname === '[::]') address.hostname = new URL(apiUrl).hostname
  return address
}

/**
 * The upstream that a URL of the agent's cache stands for; any other URL as it is. After `cache env`, HF_ENDPOINT names the cache, which
 * the seed that reads an `hf://` source may not have or reach.
 */
export async function upstreamBehind(url: string, api: Context['api']): Promise<string> {
  const [, origin, name = ''] = /^(http:\/\/[^/]+)\/([^/]+)\/?$/.exec(url) ?? []
  if (origin === undefined) return url
  const { addresses, cache = {} } = await api.json('GET /v1/agent')
  const isOfCache = addresses.cache !== undefined && cacheAddress(addresses.cache, api.url).origin === origin
  return isOfCache && Object.hasOwn(cache, name) ? cache[name]! : url
}
