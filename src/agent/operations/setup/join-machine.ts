/** Joins a machine to a secured cluster, for `polycast up` and `polycast join`. */
import { formatAddress, parseAddress } from '../../base/addresses.ts'
import { checkTrustFiles } from '../../base/certificates/check-trust-files.ts'
import type { SwarmPlace } from '../../base/certificates/join-client.ts'
import { fail, isPolycastError } from '../../base/errors.ts'
import { joinCluster, type Joined, type NameWish } from '../../security/trust/secure-node.ts'
import { OPTIONS } from '../config/options.ts'
import { whileLocked } from './local-agent.ts'
import { identityFolder, takeIdentity } from './new-identity.ts'

/** As `joinAt`, and a machine whose secrets are damaged gets new ones. Errors: also data-dir-locked, if its agent still runs. */
export async function joinOrRepair(directory: string, names: NameWish, places: readonly SwarmPlace[], token: string): Promise<Joined> {
  const fault = await checkTrustFiles(directory, { isAgent: false }).catch((error: unknown) => error)
  if (!isPolycastError(fault, 'trust-damaged')) return joinAt(directory, names, places, token)
  return whileLocked(directory, async () => {
    const joined = await joinAt(await identityFolder(directory), names, places, token)
    return { ...joined, isNew: true, former: await takeIdentity(directory) }
  })
}

/** As `joinCluster`, and it notices that the operator has named another of the agent's ports. */
export async function joinAt(directory: string, names: NameWish, places: readonly SwarmPlace[], token: string): Promise<Joined> {
  try {
    return await joinCluster(directory, names, places, token)
  } catch (error) {
    if (!isPolycastError(error, 'seed-unreachable')) throw error
    const address = String(error.params['address'])
    const { host = '', port = 0 } = parseAddress(address, 0) ?? {}
    const purpose = { [OPTIONS.gossipPort.default]: 'gossip', [OPTIONS.httpPort.default]: 'the API' }[port]
    if (purpose === undefined) throw error
    // The reason is a field of the JSON. The message omits it, because it guesses at causes that the port rules out.
    const params = { address, reason: String(error.params['reason']), port, purpose, usual: formatAddress(host, OPTIONS.swarmPort.default) }
    throw fail('join-port-wrong', params, error)
  }
}
