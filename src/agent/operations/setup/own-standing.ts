/** Finds out whether a machine may start under the name and with the secrets that it has. It asks the seeds, and changes nothing. */
import { formatAddress } from '../../../system/network/addresses.ts'
import { asPolycastError, fail, isPolycastError, type PolycastError } from '../../../system/errors.ts'
import { certifiedName } from '../../credentials/certificates/certified-name.ts'
import { checkTrustFiles } from '../../credentials/certificates/check-trust-files.ts'
import { requestReach, type SwarmPlace } from '../../credentials/certificates/join-client.ts'
import { authorityHash, readJoinToken } from '../../credentials/certificates/join-token.ts'
import type { TrustMaterial } from '../../credentials/certificates/material.ts'
import { readMaterial } from '../../credentials/certificates/read-material.ts'
import { allSeedPlaces } from '../../credentials/certificates/seed-places.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import type { AgentConfig } from '../config/options.ts'
import { describeOwner, findOriginal, isFromOtherMachine } from '../startup/copied-directory.ts'
import { givenPlaces } from './cluster-choice.ts'
import type { UpWish } from './operator.ts'

const MAX_ASKED_SEEDS = 4

export interface Standing {
  /**
   * - `outsider`: it is in no cluster.
   * - `member`: it goes on with its secrets.
   * - `shut-out`: its certificate is revoked or has lapsed, and it joins again with the token.
   * - `renamed`, `damaged`: it joins with the token and a new key, as a new machine does.
   */
  readonly type: 'outsider' | 'member' | 'shut-out' | 'renamed' | 'damaged'
  /**
   * The seeds that --join names, and those that the machine remembers. An address that was given earlier may be a seed's second address.
   */
  readonly seeds: readonly (SwarmPlace & { readonly isGiven?: true })[]
  /** A note for the operator: why the machine has to join again, or a doubt about its name. */
  readonly note?: string
}

/**
 * Errors: other-cluster, name-in-use, data-dir-copied, trust-unreadable. Without a token also trust-damaged, certificate-revoked,
 * certificate-lapsed and rename-needs-token.
 */
export async function findStanding({ dataDirectory, ...config }: AgentConfig, wish: UpWish, isRunning: boolean): Promise<Standing> {
  const places = [...givenPlaces(wish), ...(await knownSeeds(dataDirectory))]
  const seeds = [...new Map(places.map((place) => [formatAddress(place.host, place.port), place])).values()]
  const withToken = (type: Standing['type'], error: PolycastError): Standing => {
    if (wish.token === undefined) throw error
    return type === 'renamed' ? { type, seeds } : { type, seeds, note: `${error.message} This machine joins again, with the token.` }
  }
  try {
    if (!(await checkTrustFiles(dataDirectory, { isAgent: false }))) return { type: 'outsider', seeds }
  } catch (error) {
    if (!isPolycastError(error, 'trust-damaged')) throw error
    return withToken('damaged', error)
  }
  const material = (await readMaterial(dataDirectory))!
  const name = certifiedName(dataDirectory) ?? config.name
  if (!isTokenOf(material, wish.token)) throw fail('other-cluster', { name })
  const answer = await askSeeds(seeds, material, isRunning ? name : undefined)
  if (answer instanceof Error) return withToken('shut-out', answer)
  const wanted = wish.name ?? config.name
  if (wanted !== name) return withToken('renamed', fail('rename-needs-token', { name, wanted }))
  if (isRunning) return { type: 'member', seeds }
  if (answer !== undefined) throw fail('name-in-use', { name, address: answer })
  if (wish.name !== undefined) return { type: 'member', seeds }
  if (await isFromOtherMachine(dataDirectory)) throw fail('data-dir-copied', { path: dataDirectory, name })
  // A directory that was copied within one machine, or to a machine with the same id, may simply have been moved. So it only gets a note.
  if ((await findOriginal(dataDirectory, await describeOwner(dataDirectory, ''))) === undefined) return { type: 'member', seeds }
  const advice = 'Only if the original will run again, make this a machine of its own: echo TOKEN | polycast up --name NAME --token -'
  return {
    type: 'member',
    seeds,
    note: `${dataDirectory} is a copy or a restored backup of the data directory of ${name}, and takes that name. ${advice}`,
  }
}

/** Whether a join token belongs to this machine's cluster. Returns true if there is no token. */
function isTokenOf({ authorities }: TrustMaterial, token: string | undefined): boolean {
  return token === undefined || authorities.some((pem) => authorityHash(pem) === readJoinToken(token).authority)
}

async function knownSeeds(dataDirectory: string): Promise<Standing['seeds']> {
  // `checkTrustFiles` reports a file that cannot be read.
  const places = await allSeedPlaces(new TrustFiles(dataDirectory)).catch(() => [])
  return places.map(({ host, swarmPort, isGiven }) => ({ host, port: swarmPort, isGiven }))
}

/**
 * Asks the seeds about this machine, and returns the first answer: either a refusal of its certificate, or the address at which the seed
 * reaches an agent with the same name. Returns undefined if there is neither, or if no seed answers. `runningName` is the name of this
 * machine's running agent, since reaching that agent proves nothing.
 */
async function askSeeds(
  seeds: readonly SwarmPlace[],
  material: TrustMaterial,
  runningName: string | undefined,
): Promise<PolycastError | string | undefined> {
  const done = new AbortController()
  const answers = seeds.slice(0, MAX_ASKED_SEEDS).map(async (place) => {
    try {
      const { member, listed, closed } = await requestReach(place, material, { isNameOnly: true, signal: done.signal })
      if (member === runningName) throw new Error('it has asked itself')
      return closed.length === 0 ? listed?.address : undefined
    } catch (raw) {
      const error = asPolycastError(raw)
      if (['certificate-revoked', 'certificate-replaced', 'certificate-lapsed'].includes(error.code)) return error
      throw error
    }
  })
  // An agent may start while its seeds are away or its clock is wrong. The check after the start reports that.
  const answer = await Promise.any(answers).catch(() => undefined)
  done.abort()
  return answer
}
