/** Turns members' trials of this machine's ports into the reason why no delivery could arrive. It does no I/O of its own. */
import { fail, type PolycastError } from '../../../system/errors.ts'
import type { ReachAnswer } from '../../credentials/certificates/join-client.ts'
import type { Member } from '../../cluster/membership/member.ts'

/** This machine, as its own agent lists it. */
export interface OwnSide extends Pick<Member, 'name' | 'address' | 'gossipPort' | 'swarmPort'> {
  /** The addresses of its interfaces. */
  readonly interfaces: readonly string[]
  /** The configuration file, in words. */
  readonly file: string
}

/** One member's answer. `isFinding` is false if it gave none, or has not heard of this machine yet. */
export type Finding =
  | { readonly reachedBy: string }
  | { readonly problem: PolycastError; readonly isFinding: boolean; readonly isUndialled?: boolean }

/** Each function asks a group of members. */
export interface Witnesses {
  /** The seeds that gossip lists as alive or suspect. */
  readonly liveSeeds: () => Promise<Finding[]>
  /** The other addresses at which a seed may answer. */
  readonly storedSeeds: () => Promise<Finding[]>
  readonly neighbours: () => Promise<Finding[]>
}

/**
 * Returns the answer that counts, or undefined if there is nobody to ask. A neighbour may be behind the same NAT or firewall, so it is
 * asked only if no seed answers and none is listed as live.
 */
export async function hearWitnesses({ liveSeeds, storedSeeds, neighbours }: Witnesses): Promise<Finding | undefined> {
  const best = (findings: readonly Finding[]): Finding | undefined =>
    findings.find((one) => 'reachedBy' in one) ??
    findings.find((one) => 'problem' in one && one.isFinding) ??
    findings.find((one) => 'problem' in one && one.isUndialled === true)
  const ofLive = await liveSeeds()
  const ofSeeds = best(ofLive) === undefined ? [...ofLive, ...(await storedSeeds())] : ofLive
  const all = best(ofSeeds) === undefined && ofLive.length === 0 ? [...(await neighbours()), ...ofSeeds] : ofSeeds
  return best(all) ?? all[0]
}

/** Undefined if the member lists this machine as alive and reaches all its ports. */
export function judgeReach(own: OwnSide, { member, seenAddress, listed, closed }: ReachAnswer): PolycastError | undefined {
  const { name, address, gossipPort, swarmPort, file } = own
  const isListedHere = listed?.address === address && listed.gossipPort === gossipPort
  if (listed !== undefined && !isListedHere && !closed.includes('swarm')) return fail('name-in-use', { name, address: listed.address })
  if (isListedHere && listed.isLive && closed.length === 0) return undefined
  if (!isListedHere || closed.length === 0)
    return fail('members-not-met', { name, gossipPort, reason: `${member} answers at its swarm port, but has not heard of it by gossip` })
  if (seenAddress !== undefined && seenAddress !== address && !own.interfaces.includes(seenAddress))
    return fail('behind-nat', { member, address, seenAddress, gossipPort, swarmPort, file })
  const words = { swarm: `TCP port ${swarmPort}`, 'gossip-tcp': `TCP port ${gossipPort}`, 'gossip-udp': `UDP port ${gossipPort}` }
  return fail('ports-closed', { member, address, file, ports: closed.map((port) => words[port]).join(' and ') })
}
