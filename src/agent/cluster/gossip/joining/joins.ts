/** Joins by address. All endpoints to which a name resolves are tried, and one answer is enough. */
import { lookup } from 'node:dns/promises'
import type { Endpoint } from '../../../../core/gossip/codec/memberlist-messages.ts'
import { formatAddress, parseAddress } from '../../../../system/network/addresses.ts'
import { ipBytes, ipText } from '../../../../system/network/ip-bytes.ts'
import { foreignEndpoints } from './own-endpoints.ts'
import type { JoinOutcome } from '../gossip-protocol.ts'

/** The default port of an address to join. */
export const DEFAULT_GOSSIP_PORT = 7946

/** The joins of a node that are under way. */
export class Joins {
  readonly #bind: string
  readonly #exchange: (endpoint: Endpoint, node: string | undefined) => void
  /** By the endpoint as text. */
  readonly #waiting: Map<string, ((error: string | undefined) => void)[]> = new Map()

  /** `bind` is this node's listening address. `exchange` makes the machine join an endpoint; pass its result to `exchanged`. */
  constructor(bind: string, exchange: (endpoint: Endpoint, node: string | undefined) => void) {
    this.#bind = bind
    this.#exchange = exchange
  }

  /** Joins all wanted endpoints of an address, except this node's own. It succeeds if any of them does. Never rejects. */
  async join(address: string, self: Endpoint, isWanted: (endpoint: Endpoint) => boolean = () => true, node?: string): Promise<JoinOutcome> {
    const endpoints = await endpointsOf(address)
    if (typeof endpoints === 'string') return { address, error: endpoints, isSelf: false }
    const host = parseAddress(address, DEFAULT_GOSSIP_PORT)?.host ?? address
    const others = foreignEndpoints(endpoints, host, { self, bind: this.#bind })
    if (others.length === 0) return { address, error: undefined, isSelf: true }
    const wanted = others.filter(isWanted)
    if (wanted.length === 0) return { address, error: undefined, isSelf: false }
    const results = await Promise.all(wanted.map((endpoint) => this.joinEndpoint(endpoint, node)))
    const error = results.includes(undefined) ? undefined : results[0]
    return { address, error, isSelf: false }
  }

  /** Joins one endpoint; with `node`, only if that member is there. Resolves with an error text, or undefined. Never rejects. */
  joinEndpoint(endpoint: Endpoint, node?: string): Promise<string | undefined> {
    return new Promise((resolve) => {
      const key = textOf(endpoint)
      const waiting = this.#waiting.get(key) ?? []
      this.#waiting.set(key, [...waiting, resolve])
      if (waiting.length === 0) this.#exchange(endpoint, node)
    })
  }

  /** Takes the result of a join's push/pull. */
  exchanged(endpoint: Endpoint, error: string | undefined): void {
    const key = textOf(endpoint)
    const waiting = this.#waiting.get(key) ?? []
    this.#waiting.delete(key)
    for (const joined of waiting) joined(error)
  }

  /** Fails all pending joins, because the node ends. */
  close(): void {
    for (const waiting of this.#waiting.values()) for (const joined of waiting) joined('this node was closed')
    this.#waiting.clear()
  }
}

/** Resolves an address to all its endpoints, or to an error text. */
export async function endpointsOf(address: string): Promise<Endpoint[] | string> {
  const parsed = parseAddress(address, DEFAULT_GOSSIP_PORT)
  if (parsed === undefined) return `"${address}" is not an address: use HOST or HOST:PORT`
  try {
    const hosts = await lookup(parsed.host, { all: true })
    return hosts.flatMap((host) => {
      const bytes = ipBytes(host.address)
      return bytes === undefined ? [] : [{ address: bytes, port: parsed.port }]
    })
  } catch (error) {
    return `the name ${parsed.host} cannot be resolved (${(error as NodeJS.ErrnoException).code ?? 'unknown'})`
  }
}

/** Formats an endpoint as `host:port`. */
export function textOf({ address, port }: Endpoint): string {
  return formatAddress(ipText(address), port)
}
