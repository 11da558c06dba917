/** Starts discovery for a gossip node. Gossip supplies the members and the keys. */
import type { Keyring } from '../../../../core/gossip/codec/keyring.ts'
import type { SerfMachine } from '../../../../core/gossip/serf/serf.ts'
import type { Discovered } from '../../../../core/multicast/discovery/membership-proof.ts'
import { Discovery, type DiscoveryOptions, type DiscoverySettings } from './discovery.ts'
import { discoveryKey } from './discovery-key.ts'

export interface GossipOfNode extends Pick<DiscoveryOptions, 'clock' | 'join' | 'log' | 'gossipPort'> {
  readonly serf: Pick<SerfMachine, 'isAlive' | 'stats'>
  readonly keyring: Keyring | undefined
}

/** Starts looking for other nodes of this cluster; undefined if discovery is not configured. */
export function startDiscovery(
  node: { readonly name: string; readonly bind: string; readonly discovery: DiscoverySettings | undefined; readonly isSecured: boolean },
  cluster: string,
  { serf, keyring, ...rest }: GossipOfNode,
): Discovery | undefined {
  const { name, bind, discovery: settings, isSecured } = node
  if (settings === undefined) return undefined
  const isMember = ({ node, endpoints }: Discovered): boolean => serf.isAlive(node, endpoints)
  const discovery = new Discovery({
    ...rest,
    settings,
    identity: { cluster, key: keyring && discoveryKey(keyring), isNameless: isSecured },
    node: name,
    bind,
    isMember,
    memberCount: () => {
      const { members, failed, left } = serf.stats()
      return members - failed - left
    },
  })
  discovery.start()
  return discovery
}
