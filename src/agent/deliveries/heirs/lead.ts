/** The lead of a delivery: which node drives it, and which nodes decide on an heir. docs/specs/17-records.md §8. */
import type { Keepers } from '../../records/keepers.ts'
import type { OrderRecord } from '../ledger/catalog.ts'

export interface Lead {
  /** The node that took the order. Receivers compare orders by this node's series and number, even under another driver. */
  readonly origin: string
  readonly series: string
  readonly number: number
  readonly driver: string
  /** 1 at the origin, and higher with each change of the driver. */
  readonly term: number
  /** Three nodes at most. An heir needs more than half of them; a step of a rolling delivery needs half. */
  readonly voters: readonly string[]
  /** etcd decides in place of the voters. */
  readonly isInEtcd?: true
}

/** Tells a receiver that another node drives the delivery, or the origin again. */
export type ToldLead = Pick<Lead, 'origin' | 'term'>

const MAX_VOTERS = 3

export function subjectOf(id: string): string {
  return `delivery/${id}`
}

export function idOf(subject: string): string | undefined {
  return subject.startsWith(subjectOf('')) ? subject.slice(subjectOf('').length) : undefined
}

/**
 * A driver and the next two keepers. Stand-ins have no vote on a rolling delivery where there are two seeds: the operator has chosen the
 * machines that decide.
 */
export function votersOf(keepers: Keepers, id: string, driver: string, isRolling: boolean): string[] {
  const all = keepers.of(subjectOf(id))
  const seeds = all.filter(({ isSeed }) => isSeed)
  const others = (isRolling && seeds.length >= 2 ? seeds : all).map(({ name }) => name).filter((name) => name !== driver)
  return [driver, ...others].slice(0, MAX_VOTERS)
}

export function hasHalf(voters: readonly string[], names: readonly string[]): boolean {
  return 2 * votesOf(voters, names) >= voters.length
}

export function hasMajority(voters: readonly string[], names: readonly string[]): boolean {
  return 2 * votesOf(voters, names) > voters.length
}

/** The field `lead` of a call to a receiver. In the first term it is left out, as version 0.1 does. */
export function toldLead({ lead }: OrderRecord): { lead?: ToldLead } {
  return lead === undefined || lead.term === 1 ? {} : { lead: { origin: lead.origin, term: lead.term } }
}

/** Whether the order was given to this node. */
export function isOwn({ lead }: OrderRecord, self: string): boolean {
  return lead === undefined || lead.origin === self
}

function votesOf(voters: readonly string[], names: readonly string[]): number {
  return voters.filter((voter) => names.includes(voter)).length
}
