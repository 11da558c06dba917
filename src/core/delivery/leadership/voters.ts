/** The voters of a delivery, and their quorums. Any half and any majority of them share a node. docs/specs/17-records.md §8. */
import type { Led, OrderHead, ReplicatedOrder, Result } from './leadership-types.ts'
import { failed } from './procedure.ts'
import type { Context } from './procedure.ts'

const MAX_VOTERS = 3
const REVIEW_MS = 200

/**
 * This node and the next two replica nodes. Stand-ins have no vote on a rolling delivery where there are two seeds: the operator has chosen
 * the machines that decide.
 */
export function chooseVoters({ view, self }: Context, { id, rollout }: ReplicatedOrder): string[] {
  const all = view.replicaNodes(id)
  const seeds = all.filter(({ isSeed }) => isSeed)
  const others = (rollout !== undefined && seeds.length >= 2 ? seeds : all).map(({ name }) => name).filter((name) => name !== self)
  return [self, ...others].slice(0, MAX_VOTERS)
}

/** A coordinator may choose the voters of a standing order anew if no step is left that they would decide, or if it is the only voter. */
function mayChooseAnew({ standing, ended, lead }: Led): boolean {
  return standing !== undefined && ended === undefined && lead.isInEtcd !== true && (standing === 'through' || lead.voters.length === 1)
}

/** Whether an order is about to get this new seed as a voter, because too few of its voters are seeds still. */
export function awaitsVoter(order: Led, seed: string, isSeed: (name: string) => boolean): boolean {
  const { voters, driver } = order.lead
  return mayChooseAnew(order) && !voters.includes(seed) && voters.filter((name) => name === driver || isSeed(name)).length < MAX_VOTERS
}

/** Whether a standing order lacks one of the present seeds among its voters, and may get it. */
export function needsNewVoters(context: Context, order: Led): boolean {
  const { id, lead } = order
  if (!context.standing.has(id) || !mayChooseAnew(order)) return false
  const chosen = chooseVoters(context, order)
  return context.view.replicaNodes(id).some(({ name, isSeed }) => isSeed && chosen.includes(name) && !lead.voters.includes(name))
}

/** The seeds may have changed, or a standing order has come through. The check is delayed, because members change by the thousand. */
export function reviewVoters({ view, standing, checkTimers, now }: Context): void {
  for (const id of standing) {
    if (view.coordinator(id) === undefined) standing.delete(id)
    else if (!checkTimers.has(id)) checkTimers.set(id, now + REVIEW_MS)
  }
}

export function hasHalf(voters: readonly string[], names: readonly string[]): boolean {
  return 2 * silentOf(voters, names).length <= voters.length
}

export function hasMajority(voters: readonly string[], names: readonly string[]): boolean {
  return 2 * silentOf(voters, names).length < voters.length
}

export function silentOf(voters: readonly string[], answering: readonly string[]): string[] {
  return voters.filter((voter) => !answering.includes(voter))
}

export function undecided({ id, lead: { voters } }: OrderHead, answering: readonly string[]): Result {
  const reason = `${voters.join(', ')} decide on it, and no answer comes from ${silentOf(voters, answering).join(', ')}`
  return failed('delivery-undecided', { id, reason })
}

export function lacksEtcd({ self }: Context, id: string): Result {
  return failed('delivery-undecided', { id, reason: `etcd decides on it, and ${self} has no --catalog etcd://` })
}
