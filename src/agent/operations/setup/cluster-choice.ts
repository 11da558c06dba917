/** Decides whether a machine begins a cluster or joins one. It looks at the network first, and asks only for a token. */
import { formatAddress, isLoopback, parseAddress } from '../../../system/network/addresses.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import type { SwarmPlace } from '../../credentials/certificates/join-client.ts'
import { seedsIn } from '../../credentials/certificates/join-line.ts'
import { readJoinToken } from '../../credentials/certificates/join-token.ts'
import { OPTIONS, type AgentConfig } from '../config/options.ts'
import { surveyNetworks } from '../../transfer/multicast/discovery/survey.ts'
import type { Operator, UpWish } from './operator.ts'

/** The most discovered agents that are tried. Each agent that does not answer costs several seconds. */
const MAX_PLACES = 8

export type ClusterChoice =
  | { readonly type: 'begin' }
  /** `isPasted`: the places are from a line that the operator has pasted. */
  | { readonly type: 'join'; readonly places: readonly SwarmPlace[]; readonly token: string; readonly isPasted?: boolean }

/**
 * Decides whether a machine that is in no cluster begins a new one or joins an existing one.
 * Errors: join-token-needed, join-token-damaged, no-seed-found, usage.
 */
export async function chooseCluster(wish: UpWish, config: AgentConfig, operator: Operator): Promise<ClusterChoice> {
  if (wish.new === true) return { type: 'begin' }
  const places = wish.join === undefined ? await lookForSeeds(config, operator) : placesIn(wish.join)
  if (wish.token !== undefined) {
    if (places.length === 0) throw fail('no-seed-found', {})
    return { type: 'join', places, token: wish.token }
  }
  const [first] = places
  if (first === undefined) {
    operator.tell('No secured cluster was found, so this machine begins one. Where a network has no multicast, --join names a cluster.')
    return { type: 'begin' }
  }
  const address = formatAddress(first.host, first.port)
  if (operator.ask === undefined) throw fail('join-token-needed', { address })
  operator.tell(`The cluster at ${address} admits machines by a token. On its first machine, polycast token create prints one.`)
  for (;;) {
    const answer = (await operator.ask('Paste the token or its whole line, or type "new" to begin another cluster: ')).trim()
    if (answer.toLowerCase() === 'new') return { type: 'begin' }
    const token = /\bpc1\.[\w-]*/.exec(answer)?.[0] ?? answer
    const named = seedsIn(answer)
    try {
      readJoinToken(token)
      return { type: 'join', places: named === undefined ? places : placesIn(named), token, isPasted: named !== undefined }
    } catch (error) {
      operator.tell(asPolycastError(error).message)
    }
  }
}

/** The seeds that --join names. Errors: usage. */
export function givenPlaces({ join }: UpWish): SwarmPlace[] {
  return join === undefined ? [] : placesIn(join)
}

/** Reads addresses with commas between them. Errors: usage. */
export function placesIn(addresses: string): SwarmPlace[] {
  return addresses.split(',').map((address) => {
    const place = parseAddress(address, OPTIONS.swarmPort.default)
    if (place === undefined)
      throw fail('usage', { reason: `--join takes the addresses of seeds, and "${address}" is neither HOST nor HOST:PORT.` })
    return place
  })
}

/** The places at which secured clusters of this network may admit a machine. */
export async function lookForSeeds({ bind, isDiscovering }: AgentConfig, { tell, signal }: Operator): Promise<SwarmPlace[]> {
  if (!isDiscovering || isLoopback(bind)) return []
  tell('Looking for a cluster on this network…')
  const { agents, failures } = await surveyNetworks(bind, signal)
  signal.throwIfAborted()
  if (failures.size > 0) {
    const where = `${[...failures.keys()].join(', ')}: ${[...new Set(failures.values())].join(', ')}`
    tell(`Warning: UDP port 5353 cannot be opened on ${where}. The search may miss a cluster there; --join HOST needs no search.`)
  }
  const open = agents.find(({ isSecured }) => !isSecured)
  if (open !== undefined) tell(`The agent at ${open.host} is in a cluster that is not secured. This machine stays out of it.`)
  // Only seeds announce a port, so the other agents are tried last, at the usual one.
  return agents
    .filter(({ isSecured }) => isSecured)
    .toSorted((a, b) => Number(a.joinPort === undefined) - Number(b.joinPort === undefined))
    .slice(0, MAX_PLACES)
    .map(({ host, joinPort = OPTIONS.swarmPort.default }) => ({ host, port: joinPort }))
}
