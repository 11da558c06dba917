/** The decisions of `polycast up --ssh` that need no I/O: which cluster is meant, and the names of its new members. */
import type { Member } from '../../agent/cluster/membership/member.ts'
import { freeName } from './host-list.ts'

/** The state of a host before anything is changed. */
export interface HostFacts {
  /** Identifies the machine. Two entries of the list that lead to the same machine have the same value. */
  readonly machine: string
  /** The name that the host's agent would take. `isNamed` is true if the configuration sets that name. */
  readonly name: string
  readonly isNamed: boolean
  /** The name that an earlier run gave the host. */
  readonly formerName?: string
  readonly addresses: readonly string[]
  /** The hashes of its cluster's authorities; none if it is in no cluster. */
  readonly authorities: readonly string[]
  readonly isSeed: boolean
}

export interface Naming {
  readonly name: string
  /** The host has lost its secrets, and takes its own name back. That needs a token for the name. */
  readonly isReturning: boolean
}

export function isIn({ authorities }: HostFacts, cluster: readonly string[]): boolean {
  return authorities.some((one) => cluster.includes(one))
}

/**
 * Returns the authorities of the cluster that most hosts are in. In a tie, the host listed first decides. The result is empty if no host is
 * in a cluster.
 */
export function listedCluster(hosts: readonly HostFacts[], isNew: boolean): readonly string[] {
  const size = ({ authorities }: HostFacts): number => hosts.filter((one) => isIn(one, authorities)).length
  // When a command with --new is run again, it means the cluster that it created before, which is that of the first host.
  return (isNew ? hosts.slice(0, 1) : hosts.toSorted((a, b) => size(b) - size(a)))[0]?.authorities ?? []
}

/**
 * Names each newcomer by its host name, or by its entry in the list where the host name tells nothing or is taken.
 * `held` are the names of the listed hosts that are members.
 */
export function nameNewcomers(
  newcomers: readonly { readonly listedAs: string; readonly facts: HostFacts }[],
  members: readonly Pick<Member, 'name' | 'address' | 'status' | 'outbound'>[],
  held: readonly string[],
): Naming[] {
  const given = new Set(held)
  const taken = new Set([...held, ...members.map(({ name }) => name)])
  for (const { facts } of newcomers) if (facts.isNamed) taken.add(facts.name)
  const returning = newcomers.map(({ listedAs, facts }) => {
    const own = (facts.isNamed ? [facts.name] : [facts.formerName ?? '', facts.name, listedAs]).find((name) => {
      const member = members.find((one) => one.name === name)
      const isHere = member !== undefined && facts.addresses.includes(member.address)
      // Machines behind different routers may have the same address, so the address alone does not identify an outbound member.
      return !given.has(name) && (name === facts.formerName ? isHere || member?.status !== 'alive' : isHere && !member.outbound)
    })
    if (own !== undefined) for (const names of [given, taken]) names.add(own)
    return own
  })
  return newcomers.map(({ listedAs, facts }, index) => {
    const isShared = newcomers.some((other) => other.facts !== facts && other.facts.name === facts.name)
    const isTelling = !isShared && !taken.has(facts.name) && !/^localhost(?:\.|$)/.test(facts.name)
    const name = returning[index] ?? (facts.isNamed || isTelling ? facts.name : freeName(listedAs, taken))
    taken.add(name)
    return { name, isReturning: returning[index] !== undefined }
  })
}
