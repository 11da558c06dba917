/**
 * Chooses the address that this node advertises: one that the other members can reach, as far as that is known.
 *
 * It is the best one by `interface-rank.ts`. A member that uses an address which many machines share reaches itself or a wrong machine. So
 * such an address is chosen only if members are known to be in its subnet. Loopback and link-local addresses are never chosen.
 */
import { isIP } from 'node:net'
import { RANK, rankOf, type RankEvidence } from './interface-rank.ts'
import { GUEST_BEHIND_NAT, isInSubnet, type InterfaceAddress } from './interfaces.ts'

export interface AddressChoice {
  readonly address: string
  /** True while there is no evidence that members can reach the address. */
  readonly isGuess: boolean
}

/** The inputs of the choice, apart from the interfaces. */
export interface AddressWish extends RankEvidence {
  /** The wildcard address that the agent listens on, for one family or both. */
  readonly bind: string
  /** The address that members know. It stays while the machine has it, unless it was a guess and a better one is found. */
  readonly current: AddressChoice | undefined
}

/** Returns the address to advertise, or undefined if there is none. */
export function chooseAddress(interfaces: readonly InterfaceAddress[], wish: AddressWish): AddressChoice | undefined {
  const { bind, current } = wish
  const isV4Only = isIP(bind) === 4
  const possible = interfaces.filter(
    ({ address, family, isLoopback, isLinkLocal }) =>
      !isLoopback && (!isLinkLocal || address === GUEST_BEHIND_NAT) && (family === 4 || !isV4Only),
  )
  const usable = possible.map((one) => ({ ...one, rank: rankOf(one, wish) })).filter(({ rank }) => rank <= RANK.sharedWithMembers)
  const isCurrent = ({ address }: InterfaceAddress): boolean => address === current?.address
  if (current?.isGuess === false && usable.some(isCurrent)) return current
  // keepalived and kube-vip add a single address within the interface's subnet, and move it to another machine when this one fails.
  const isFloating = ({ name, address, prefixBits }: InterfaceAddress): boolean =>
    prefixBits === 32 && usable.some((own) => own.name === name && own.prefixBits < 32 && isInSubnet(address, own))
  // An agent that listens on all IPv6 addresses prefers an IPv6 address.
  const ordered = usable.toSorted((a, b) => a.rank - b.rank || b.family - a.family || Number(isFloating(a)) - Number(isFloating(b)))
  const [best] = ordered
  if (best === undefined) return undefined
  const isGuess = best.rank === RANK.defaultRoute || best.rank === RANK.ordinary
  const kept = isGuess ? ordered.find((one) => one.rank === best.rank && isCurrent(one)) : undefined
  return { address: (kept ?? best).address, isGuess }
}
