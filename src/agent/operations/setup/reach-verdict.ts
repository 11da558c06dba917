/** Turns a member's trial of this machine's ports into the reason why no delivery could arrive. This is a pure function. */
import { fail, type PolycastError } from '../../base/errors.ts'
import type { ReachAnswer } from '../../base/certificates/join-client.ts'
import type { Member } from '../../cluster/membership/member.ts'

/** This machine, as its own agent lists it. */
export interface OwnSide extends Pick<Member, 'name' | 'address' | 'gossipPort' | 'swarmPort'> {
  /** The addresses of its interfaces. */
  readonly interfaces: readonly string[]
  /** The configuration file, in words. */
  readonly file: string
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
