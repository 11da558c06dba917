/**
 * Ranks this machine's interfaces by how likely they lead to the other members. The advertised address, discovery, the beacons and the
 * sessions all follow this one order.
 *
 * Some addresses are the same on many machines: that of a guest behind VirtualBox's or QEMU's NAT, and those of the bridges to a machine's
 * own containers and guests. They come last, unless members are known to be in their subnet. A bridge with another name, such as a br0
 * that holds the machine's card, is an ordinary interface.
 */
import { isIP } from 'node:net'
import { GUEST_BEHIND_NAT, isInSubnet, type InterfaceAddress } from './interfaces.ts'

/** The evidence of where the members are. */
export interface RankEvidence {
  /** The address that the agent listens on. */
  readonly bind?: string
  /** IP addresses of members, or of agents to join. */
  readonly members?: readonly string[]
  /** Addresses of this machine that packets to members come from, or came from. */
  readonly sources?: readonly string[]
  /** The interface of the default route; undefined if there is none or it is unknown. */
  readonly defaultInterface?: string
}

/** The ranks of an address. The lowest is the best. */
export const RANK = {
  bound: 0,
  withMembers: 1,
  source: 2,
  defaultRoute: 3,
  ordinary: 4,
  sharedWithMembers: 5,
  linkLocal: 6,
  shared: 7,
  /** A container's port on a bridge has only such an address. */
  sharedLinkLocal: 8,
} as const

/** Addresses that most machines share: that of the only guest behind a NAT, and that of docker0. */
const SAME_EVERYWHERE: ReadonlySet<string> = new Set([GUEST_BEHIND_NAT, '172.17.0.1'])
/** Interfaces on which this machine is the host of its own containers and guests. */
const HOST_SIDE =
  /^(docker|br-[0-9a-f]{12}$|nerdctl\d|mpqemubr\d|waydroid\d|cbr\d|veth|virbr\d|vnet\d|lxcbr\d|lxdbr\d|incusbr\d|podman\d|cni|cali|cilium|flannel|kube-|nodelocaldns|vboxnet\d|vmnet\d)/

/** Sorts addresses by their interfaces, the best first. An interface has the rank of its best address. Equal ones keep their order. */
export function rankInterfaces<T extends InterfaceAddress>(addresses: readonly T[], evidence: RankEvidence): T[] {
  const ranks = new Map<string, number>()
  for (const one of addresses) ranks.set(one.name, Math.min(ranks.get(one.name) ?? Infinity, rankOf(one, evidence)))
  return addresses.toSorted((a, b) => ranks.get(a.name)! - ranks.get(b.name)!)
}

/** One of `RANK`. It takes time for each member. */
export function rankOf(one: InterfaceAddress, { bind, members = [], sources = [], defaultInterface }: RankEvidence): number {
  if (one.address === bind) return RANK.bound
  // Gossip has no zones, so no member has a link-local IPv6 address.
  const hasMembers = !(one.family === 6 && one.isLinkLocal) && members.some((member) => isMemberThere(member, one))
  if (isShared(one)) return hasMembers ? RANK.sharedWithMembers : one.isLinkLocal ? RANK.sharedLinkLocal : RANK.shared
  if (hasMembers) return RANK.withMembers
  if (sources.includes(one.address)) return RANK.source
  if (one.name === defaultInterface) return RANK.defaultRoute
  return one.isLinkLocal ? RANK.linkLocal : RANK.ordinary
}

/** Whether many machines have this address. */
export function isShared({ name, address }: InterfaceAddress): boolean {
  return SAME_EVERYWHERE.has(address) || HOST_SIDE.test(name)
}

/** Whether a member is in the interface's subnet. 10.0.2.2 to 10.0.2.4 do not count: they are the NAT's own gateway and servers. */
function isMemberThere(member: string, one: InterfaceAddress): boolean {
  // Most members differ in the first byte already. Parsing thousands of them for each bridge would stall the thread.
  if (one.family === 4 && one.prefixBits >= 8 && Number.parseInt(member, 10) !== Number.parseInt(one.address, 10)) return false
  return member !== one.address && isIP(member) !== 0 && isInSubnet(member, one) && !/^10\.0\.2\.[234]$/.test(member)
}
