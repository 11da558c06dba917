/** Gives a machine the secrets that its agent starts with: it begins a cluster, joins one, or joins again. */
import { isLoopback } from '../../../system/network/addresses.ts'
import type { ErrorCode } from '../../../system/error-table.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { makeApiToken } from '../../security/access/api-token.ts'
import { Issuer } from '../../credentials/certificates/issuer.ts'
import type { SwarmPlace } from '../../credentials/certificates/join-client.ts'
import { joinLine } from '../../credentials/certificates/join-line.ts'
import { readOutboundMark } from '../../credentials/certificates/outbound-mark.ts'
import { readMaterial } from '../../credentials/certificates/read-material.ts'
import { ownPlaces } from './own-place.ts'
import { beginCluster, FIRST_INVITATION, invite, placesText, type Joined, type JoinTerms } from '../../security/trust/secure-node.ts'
import { givenPlaces, lookForSeeds, placesIn, type ClusterChoice } from './cluster-choice.ts'
import { joinAt, prepareEntry } from './join-machine.ts'
import type { Machine } from './machine-state.ts'
import { identityFolder, takeIdentity } from './new-identity.ts'
import type { Operator, UpWish } from './operator.ts'
import type { Standing } from './own-standing.ts'

const NO_ADDRESS =
  'This machine has no usual IPv4 address, so only agents of its own can join. If the network has only IPv6 or 169.254 addresses, ' +
  'set advertise in the configuration of each machine. Then run polycast restart and polycast token create here.'
/** A member starts well without a seed, so these errors do not stop it. */
const WITHOUT_SEED: readonly ErrorCode[] = ['seed-unreachable', 'join-port-wrong', 'no-seed-found', 'not-a-seed', 'overloaded']

export interface Secured {
  readonly outcome: 'begun' | 'joined' | 'started'
  /** The seeds that this machine knows of. */
  readonly seeds: Standing['seeds']
  readonly invitation?: { readonly command: string; readonly token: string; readonly expiresAt: number }
}

/** The first step for a machine that is `renamed` or `damaged`. Its agent may still run. Errors: those of joining, no-seed-found. */
export async function joinAnew(standing: Standing, machine: Machine, wish: UpWish, operator: Operator): Promise<void> {
  const places = await seedsToJoin(standing, machine, wish, operator)
  const { dataDirectory } = machine.config
  const former = standing.type === 'renamed' ? await readMaterial(dataDirectory) : undefined
  await joinAt(await identityFolder(dataDirectory), { ...(await termsOf(machine, wish)), former }, places, wish.token!)
}

/**
 * Gives the machine its secrets. `choice` is set if it is in no cluster yet. No secured agent may be running.
 * Errors: those of joining, no-seed-found.
 */
export async function secureMachine(
  choice: ClusterChoice | undefined,
  standing: Standing,
  machine: Machine,
  wish: UpWish,
  operator: Operator,
): Promise<Secured> {
  const secured = choice?.type === 'begin' ? await begin(machine, wish, operator) : await enter(choice, standing, machine, wish, operator)
  await makeApiToken(machine.config.dataDirectory)
  await prepareEntry(machine.config.dataDirectory, choice?.type === 'join' && choice.isPasted === true ? choice.places : givenPlaces(wish))
  return secured
}

/**
 * Shows the token, if there is one, with the machine's present certificate. A machine that is shut out joins again, and a seed token makes
 * a seed of a member, whose agent may run meanwhile. Errors: those of joining, no-seed-found.
 */
export async function showToken(standing: Standing, machine: Machine, wish: UpWish, operator: Operator): Promise<Joined | undefined> {
  if (wish.token === undefined) return undefined
  try {
    const places = await seedsToJoin(standing, machine, wish, operator)
    return await joinAt(machine.config.dataDirectory, await termsOf(machine, wish), places, wish.token)
  } catch (error) {
    if (standing.type !== 'member' || !isPolycastError(error) || !WITHOUT_SEED.includes(error.code)) throw error
    operator.tell(error.message)
    return undefined
  }
}

async function begin({ config, origins }: Machine, wish: UpWish, { tell }: Operator): Promise<Secured> {
  const places = ownPlaces(config, origins.advertise.source !== 'default', wish.address)
  await beginCluster(config.dataDirectory, wish.name ?? config.name, places[0], wish.address !== undefined)
  if (isLoopback(places[0].host)) tell(NO_ADDRESS)
  const { token, expiresAt } = await invite(new Issuer(config.dataDirectory), FIRST_INVITATION)
  const seeds = placesText(places.map(({ host, swarmPort }) => ({ host, port: swarmPort })))
  return { outcome: 'begun', seeds: [], invitation: { command: joinLine(seeds, token, 'polycast up --join'), token, expiresAt } }
}

async function enter(
  choice: Extract<ClusterChoice, { type: 'join' }> | undefined,
  standing: Standing,
  machine: Machine,
  wish: UpWish,
  operator: Operator,
): Promise<Secured> {
  const { dataDirectory } = machine.config
  const { type, seeds } = standing
  if (choice !== undefined) {
    await joinAt(dataDirectory, await termsOf(machine, wish), choice.places, choice.token)
    return { outcome: 'joined', seeds: choice.places }
  }
  if (type === 'renamed' || type === 'damaged') {
    const former = await takeIdentity(dataDirectory)
    if (former !== undefined) operator.tell(`The former secrets are in ${former}. On a clone they are the original's: remove them.`)
    return { outcome: 'joined', seeds }
  }
  return { outcome: (await showToken(standing, machine, wish, operator))?.isNew === true ? 'joined' : 'started', seeds }
}

async function termsOf({ config, origins }: Machine, wish: UpWish): Promise<JoinTerms> {
  const isMarked = config.outbound === 'auto' && (await readOutboundMark(config.dataDirectory)) !== undefined
  const isOutbound = wish.outbound ?? (config.outbound === 'on' || isMarked)
  return { wish: wish.name ?? (origins.name.source === 'default' ? undefined : config.name), name: config.name, isOutbound }
}

async function seedsToJoin({ seeds }: Standing, { config }: Machine, wish: UpWish, operator: Operator): Promise<readonly SwarmPlace[]> {
  const places = wish.join !== undefined ? placesIn(wish.join) : seeds.length > 0 ? seeds : await lookForSeeds(config, operator)
  if (places.length === 0) throw fail('no-seed-found', {})
  return places
}
