/** Joins a machine to a secured cluster, for `polycast up` and `polycast join`. */
import { formatAddress, parseAddress } from '../../../system/network/addresses.ts'
import { checkTrustFiles } from '../../credentials/certificates/check-trust-files.ts'
import type { SwarmPlace } from '../../credentials/certificates/join-client.ts'
import { keepGiven } from '../../credentials/certificates/seed-places.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { joinCluster, type Joined, type JoinTerms } from '../../security/trust/secure-node.ts'
import { OPTIONS } from '../config/options.ts'
import { endRetirement } from '../startup/retirement.ts'
import { whileLocked } from './local-agent.ts'
import { identityFolder, takeIdentity } from './new-identity.ts'

/** Like `joinAt`, but a machine whose secrets are damaged gets new ones. Errors: also data-dir-locked, if its agent still runs. */
export async function joinOrRepair(directory: string, terms: JoinTerms, places: readonly SwarmPlace[], token: string): Promise<Joined> {
  const fault = await checkTrustFiles(directory, { isAgent: false }).catch((error: unknown) => error)
  const repair = async (): Promise<Joined> => {
    const anew = await joinAt(await identityFolder(directory), terms, places, token)
    return { ...anew, isNew: true, former: await takeIdentity(directory) }
  }
  const joined = await (isPolycastError(fault, 'trust-damaged') ? whileLocked(directory, repair) : joinAt(directory, terms, places, token))
  await prepareEntry(directory, places)
  return joined
}

/**
 * Makes a member rejoin its cluster at the next start, and stores the seed addresses that the operator has given.
 * Errors: data-dir-unusable, no-space.
 */
export async function prepareEntry(directory: string, given: readonly SwarmPlace[]): Promise<void> {
  await keepGiven(new TrustFiles(directory), 'given-seeds', given)
  await endRetirement(directory)
}

/** Like `joinCluster`, but gives a specific error if the operator has named the wrong one of the seed's ports. */
export async function joinAt(directory: string, terms: JoinTerms, places: readonly SwarmPlace[], token: string): Promise<Joined> {
  try {
    return await joinCluster(directory, terms, places, token)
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
