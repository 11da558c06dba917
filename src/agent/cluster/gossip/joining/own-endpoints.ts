/**
 * Recognises this node's own addresses among those to join, so that all machines can have the same list of names.
 *
 * A machine's own name often resolves to a loopback address (127.0.1.1 on Debian), and so does `localhost`, in both families. No other
 * member is there, unless the whole cluster is on this machine. An agent that listens on all addresses is also at those that it does not
 * advertise.
 */
import { hostname } from 'node:os'
import { sameEndpoint } from '../../../../core/gossip/swim/endpoint.ts'
import type { Endpoint } from '../../../../core/gossip/codec/memberlist-messages.ts'
import { isLoopback, isUnspecified } from '../../../../system/network/addresses.ts'
import { listAddresses } from '../../../../system/network/interfaces.ts'
import { ipText } from '../../../../system/network/ip-bytes.ts'

/** This node's own addresses. */
export interface OwnPlace {
  /** The advertised endpoint. */
  readonly self: Endpoint
  /** IP address that it listens on. */
  readonly bind: string
  /** Replace the machine's own name and addresses, for tests. */
  readonly hostName?: string
  readonly addresses?: readonly string[]
}

/** Selects the endpoints of `host` at which another node may be. */
export function foreignEndpoints(endpoints: readonly Endpoint[], host: string, place: OwnPlace): Endpoint[] {
  const { self, bind, hostName = hostname() } = place
  const isHere = ({ address, port }: Endpoint): boolean => port === self.port && isLoopback(ipText(address))
  const isOwnName = firstLabel(host) === firstLabel(hostName) || endpoints.some((endpoint) => sameEndpoint(endpoint, self))
  const isOnLoopback = isLoopback(ipText(self.address))
  const addresses = new Set(isUnspecified(bind) ? (place.addresses ?? listAddresses().map(({ address }) => address)) : [])
  return endpoints.filter((endpoint) => {
    if (sameEndpoint(endpoint, self)) return false
    if (isHere(endpoint)) return isOnLoopback && !isOwnName
    return endpoint.port !== self.port || !addresses.has(ipText(endpoint.address))
  })
}

function firstLabel(name: string): string {
  return (name.split('.')[0] ?? '').toLowerCase()
}
