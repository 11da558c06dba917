/**
 * Which addresses to join are this node's own, so that all machines can have the same list of names.
 *
 * A machine's name often stands for a loopback address, on Debian 127.0.1.1, and so does `localhost`, in both families: nobody else is there, unless
 * the whole cluster is on this machine. An agent that listens on every address is also at those that it tells nobody.
 */
import { hostname } from 'node:os'
import { sameEndpoint } from '../../../core/gossip/swim/endpoint.ts'
import type { Endpoint } from '../../../core/gossip/codec/memberlist-messages.ts'
import { isLoopback, isUnspecified } from '../../base/addresses.ts'
import { listAddresses } from '../../network/interfaces.ts'
import { ipText } from '../../base/ip-bytes.ts'

/** Where this node is. */
export interface OwnPlace {
  /** As others are told. */
  readonly self: Endpoint
  /** IP address that it listens on. */
  readonly bind: string
  /** Instead of the machine's own, for tests. */
  readonly hostName?: string
  readonly addresses?: readonly string[]
}

/** Of the endpoints that `host` stands for, those where somebody else may be. */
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
