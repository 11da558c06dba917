/**
 * Asks members of a secured cluster how they see this node: its certificate, its clock and its address. It uses the protocol of joining,
 * because that still answers a node which gossip and deliveries shut out.
 */
import { formatAddress } from '../../../system/network/addresses.ts'
import type { GossipClient } from '../../cluster/gossip/gossip-client.ts'
import type { Member } from '../../cluster/membership/member.ts'
import type { Introduction, SwarmPlace } from '../../credentials/certificates/join-client.ts'
import type { DoctorReport } from '../../cluster/gossip/examination/findings.ts'

/** This many seeds, and this many other members, are asked regardless of the target. The majority shows whose clock is wrong. */
const MAX_WITNESSES = 3

export interface DoctorTrust {
  /** The last known seeds. After a restart, a node that is shut out knows no other members. */
  readonly seeds: readonly SwarmPlace[]
  /** The time of each name's last revocation, ms since 1970. */
  readonly revokedNames: ReadonlyMap<string, number>
  /** The addresses of this machine's interfaces. */
  readonly addresses: readonly string[]
  /** Never rejects. */
  introduce(place: SwarmPlace): Promise<Introduction | undefined>
}

export interface Standing extends Pick<DoctorTrust, 'revokedNames'> {
  /** The addresses of this machine's interfaces, and the one that it advertises. */
  readonly addresses: readonly string[]
  /** One for each member that answered. */
  readonly introductions: readonly Introduction[]
}

/** Asks some witnesses at once, and the examined members when gossip has named them. */
export async function askStanding(
  trust: DoctorTrust,
  gossip: Pick<GossipClient, 'self' | 'members'>,
  report: Promise<DoctorReport>,
): Promise<Standing> {
  const asked = new Map<string, Promise<Introduction | undefined>>()
  const ask = (place: SwarmPlace): void => {
    const address = formatAddress(place.host, place.port)
    if (!asked.has(address)) asked.set(address, trust.introduce(place))
  }
  // Nobody can dial an outbound member, and an outbound member may reach only seeds.
  const isAsked = ({ name, swarmPort, outbound }: Member): boolean =>
    name !== gossip.self.name && swarmPort !== 0 && (outbound ?? gossip.self.outbound) === undefined
  const others = gossip.members().filter(isAsked)
  const alive = others.filter(({ status }) => status === 'alive')
  for (const place of [...trust.seeds.slice(0, MAX_WITNESSES), ...alive.slice(0, MAX_WITNESSES).map(placeOf)]) ask(place)
  const { examined } = await report
  const answering = new Set(examined.filter(({ findings }) => findings[0]?.code !== 'host-gone').map(({ name }) => name))
  for (const member of others) if (answering.has(member.name)) ask(placeOf(member))
  const byName = new Map((await Promise.all(asked.values())).flatMap((one) => (one === undefined ? [] : [[one.name, one] as const])))
  byName.delete(gossip.self.name)
  return { revokedNames: trust.revokedNames, addresses: [...trust.addresses, gossip.self.address], introductions: [...byName.values()] }
}

function placeOf({ address, swarmPort }: Member): SwarmPlace {
  return { host: address, port: swarmPort }
}
