/**
 * Chooses the address that this node advertises: one that the other members can reach, as far as that is known.
 *
 * Some addresses are the same on many machines: that of a guest behind VirtualBox's or QEMU's NAT, and those of the bridges to a machine's
 * own containers and guests. A member that uses such an address reaches itself or a wrong machine. These addresses are chosen only if
 * members are known to be in their subnet. Loopback and link-local addresses are never chosen.
 */
import { isIP } from 'node:net'
import { GUEST_BEHIND_NAT, isInSubnet, type InterfaceAddress } from './interfaces.ts'

export interface AddressChoice {
  readonly address: string
  /** True while there is no evidence that members can reach the address. */
  readonly isGuess: boolean
}

/** The inputs of the choice, apart from the interfaces. */
export interface AddressWish {
  /** The wildcard address that the agent listens on, for one family or both. */
  readonly bind: string
  /** The address that members know. It stays while the machine has it, unless it was a guess and a better one is found. */
  readonly current: AddressChoice | undefined
  /** IP addresses of members, or of agents to join. */
  readonly members: readonly string[]
  /** Addresses of this machine that packets to members come from, or came from. */
  readonly sources: readonly string[]
  /** The interface of the default route; undefined if there is none or it is unknown. */
  readonly defaultInterface?: string | undefined
}

/** Addresses that most machines share: that of the only guest behind a NAT, and that of docker0. */
const SAME_EVERYWHERE: ReadonlySet<string> = new Set([GUEST_BEHIND_NAT, '172.17.0.1'])
/** Interfaces on which this machine is the host of its own containers and guests. */
const HOST_SIDE =
  /^(docker|br-[0-9a-f]{12}$|nerdctl\d|mpqemubr\d|waydroid\d|cbr\d|veth|virbr\d|vnet\d|lxcbr\d|lxdbr\d|incusbr\d|podman\d|cni|cali|cilium|flannel|kube-|nodelocaldns|vboxnet\d|vmnet\d)/

/** Returns the address to advertise, or undefined if there is none. */
export function chooseAddress(interfaces: readonly InterfaceAddress[], wish: AddressWish): AddressChoice | undefined {
  const { bind, current, members, sources, defaultInterface } = wish
  const isV4Only = isIP(bind) === 4
  const possible = interfaces.filter(
    ({ address, family, isLoopback, isLinkLocal }) =>
      !isLoopback && (!isLinkLocal || address === GUEST_BEHIND_NAT) && (family === 4 || !isV4Only),
  )
  const isNear = (one: InterfaceAddress): boolean => members.some((member) => isMemberThere(member, one))
  const usable = possible.filter((one) => !isShared(one) || isNear(one))
  const isCurrent = ({ address }: InterfaceAddress): boolean => address === current?.address
  if (current?.isGuess === false && usable.some(isCurrent)) return current
  // An agent that listens on all IPv6 addresses prefers an IPv6 address.
  const ordered = isV4Only ? usable : usable.toSorted((a, b) => b.family - a.family)
  const own = ordered.filter((one) => !isShared(one))
  const known = own.find(isNear) ?? own.find(({ address }) => sources.includes(address)) ?? (own.length === 0 ? ordered[0] : undefined)
  if (known !== undefined) return { address: known.address, isGuess: false }
  const outwards = own.filter(({ name }) => name === defaultInterface)
  const guess = outwards.find(isCurrent) ?? outwards[0] ?? own.find(isCurrent) ?? own[0]
  return guess === undefined ? undefined : { address: guess.address, isGuess: true }
}

/** Whether many machines have this address. */
export function isShared({ name, address }: InterfaceAddress): boolean {
  return SAME_EVERYWHERE.has(address) || HOST_SIDE.test(name)
}

/** Whether a member is in the interface's subnet. 10.0.2.2 to 10.0.2.4 do not count: they are the NAT's own gateway and servers. */
function isMemberThere(member: string, one: InterfaceAddress): boolean {
  return member !== one.address && isIP(member) !== 0 && isInSubnet(member, one) && !/^10\.0\.2\.[234]$/.test(member)
}
