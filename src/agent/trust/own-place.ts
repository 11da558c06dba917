/** Works out the address of a cluster's first seed, as far as that is possible before its agent runs. */
import { chooseAddress } from '../network/address-choice.ts'
import { isUnspecified, parseAddress } from '../base/addresses.ts'
import type { AgentConfig } from '../config/options.ts'
import { listAddresses } from '../network/interfaces.ts'
import { readDefaultInterface } from '../network/own-address.ts'
import type { SeedPlace } from '../certificates/seed-places.ts'

const DEFAULT_PORT = 7947

/** @returns undefined if `given` is not a valid `HOST` or `HOST:PORT` */
export function ownPlace(config: AgentConfig, isAddressGiven: boolean, given?: string): SeedPlace | undefined {
  const { bind, advertise, gossipPort } = config
  const swarmPort = config.swarmPort === 0 ? DEFAULT_PORT : config.swarmPort
  if (given !== undefined) {
    const address = parseAddress(given, swarmPort)
    return address === undefined ? undefined : { host: address.host, gossipPort, swarmPort: address.port }
  }
  // In a secured cluster an agent listens on all addresses by default.
  const isToldWhere = isAddressGiven || !isUnspecified(bind)
  const wish = { bind: '::', current: undefined, members: [], sources: [], defaultInterface: readDefaultInterface() }
  const host = isToldWhere ? advertise : (chooseAddress(listAddresses(), wish)?.address ?? '127.0.0.1')
  return { host, gossipPort, swarmPort }
}
