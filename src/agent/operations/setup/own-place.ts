/** Works out the addresses of a cluster's first seed, as far as that is possible before its agent runs. */
import { chooseAddress } from '../../../system/network/address-choice.ts'
import { isUnspecified, parseAddress } from '../../../system/network/addresses.ts'
import { fail } from '../../../system/errors.ts'
import type { AgentConfig } from '../config/options.ts'
import { listAddresses, readDefaultInterface } from '../../../system/network/interfaces.ts'
import type { SeedPlace } from '../../credentials/certificates/seed-places.ts'

const DEFAULT_PORT = 7947
/** A joining machine waits for seconds at each address that it cannot reach. */
const MAX_NETWORKS = 4

/** One place for each network of this machine, that of the default route first. `given` replaces them. Errors: usage. */
export function ownPlaces(config: AgentConfig, isAddressGiven: boolean, given?: string): [SeedPlace, ...SeedPlace[]] {
  const { bind, advertise, gossipPort } = config
  const swarmPort = config.swarmPort === 0 ? DEFAULT_PORT : config.swarmPort
  if (given !== undefined) {
    const address = parseAddress(given, swarmPort)
    if (address === undefined) throw fail('usage', { reason: `--address ${given} is neither HOST nor HOST:PORT.` })
    return [{ host: address.host, gossipPort, swarmPort: address.port }]
  }
  // In a secured cluster an agent listens on all addresses by default.
  const [first = '127.0.0.1', ...others] = isAddressGiven || !isUnspecified(bind) ? [advertise] : reachableAddresses(bind)
  return [{ host: first, gossipPort, swarmPort }, ...others.map((host) => ({ host, gossipPort, swarmPort }))]
}

function reachableAddresses(bind: string): string[] {
  const wish = { bind, current: undefined, members: [], sources: [], defaultInterface: readDefaultInterface() }
  const chosen: string[] = []
  for (let left = listAddresses(); chosen.length < MAX_NETWORKS;) {
    const address = chooseAddress(left, wish)?.address
    if (address === undefined) break
    chosen.push(address)
    const name = left.find((one) => one.address === address)?.name
    left = left.filter((one) => one.name !== name)
  }
  return chosen
}
