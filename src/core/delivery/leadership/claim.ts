/**
 * Makes this node the coordinator of an order of which it holds a replica. It is the first phase of Paxos, after a read that leaves no
 * trace: a term raised at a minority would only unseat a working coordinator. The order may turn out to have ended.
 */
import type { Ballot } from '../../lib/ballot.ts'
import type { Lead } from '../lead.ts'
import type { Rollout } from '../order.ts'
import { inherit } from './inherit.ts'
import type { EtcdEntry, Led, OrderHead, Quorum, Result, Warrant } from './leadership-types.ts'
import { DONE, failed, moved, resultOf, unwatch } from './procedure.ts'
import type { Context, Step } from './procedure.ts'
import { chooseVoters, hasHalf, hasMajority, lacksEtcd, undecided } from './voters.ts'

interface Claim {
  /** The order as the replica here had it when the claim began. */
  readonly head: OrderHead
  readonly warrant: Warrant
}

/** A claim with its term, and with the last step if etcd has granted the term. */
interface Bid extends Claim {
  readonly term: number
  readonly rollout?: Rollout
}

export type ClaimPhase =
  /** A read shows whether a quorum answers. */
  | { readonly name: 'surveying'; readonly claim: Claim; readonly before: Ballot }
  /** etcd grants a term above the highest one of the replicas. */
  | { readonly name: 'swapping'; readonly claim: Claim; readonly highest: Ballot }
  /** The replicas take the new ballot. */
  | { readonly name: 'fencing'; readonly bid: Bid }
  /** The `fenced` nodes refuse the last coordinator now, so a read from them sees every committed step. */
  | { readonly name: 'collecting'; readonly bid: Bid; readonly fenced: readonly string[] }
  /** The ledger takes the order, and then the replicas take it in the new term. */
  | { readonly name: 'storing' | 'announcing' }

type Next = Step<ClaimPhase>

/** Whether a claim needs no quorum. */
export function isForced(warrant: Warrant): boolean {
  return warrant === 'force' || warrant === 'cancel'
}

export function beginClaim({ view }: Context, id: string, warrant: Warrant): Next {
  const head = view.head(id)
  if (head === undefined) return failed('delivery-not-found', { id })
  return {
    phase: { name: 'surveying', claim: { head, warrant }, before: view.ballot(id) },
    request: { type: 'read', quorum: majorityOf(head) },
  }
}

export function advanceClaim(context: Context, id: string, phase: ClaimPhase, result: Result): Next {
  const { view, self } = context
  if (result.type === 'failed') return result
  switch (phase.name) {
    case 'surveying': {
      const { claim, before } = phase
      const { from, mayBeOutdated, missingMembers } = resultOf('read', result)
      const highest = view.ballot(id)
      if (!hasQuorum(claim, from)) return undecided(claim.head, from)
      if (claim.warrant === 'own' && mayBeOutdated) return failed('delivery-forgotten', { id })
      if (claim.warrant === 'own' && highest.term !== before.term) return moved(id, highest.by)
      // With a part of the members, the order would end as done although the others never got it.
      const missing = isForced(claim.warrant) ? 0 : (missingMembers?.() ?? 0)
      if (missing > 0) {
        const reason = `its copies on ${from.join(', ')} lack ${missing} of its members, and only --force resumes it without those`
        return failed('delivery-undecided', { id, reason })
      }
      const asksEtcd = claim.head.lead.isInEtcd === true && !isForced(claim.warrant) && view.head(id)?.ended === undefined
      if (!asksEtcd) return fence({ ...claim, term: highest.term + 1 })
      if (!context.hasEtcd) return lacksEtcd(context, id)
      return {
        phase: { name: 'swapping', claim, highest },
        request: { type: 'swap', next: (known) => (known === undefined ? 'keep' : claimed(known, self, highest)) },
      }
    }
    case 'swapping': {
      const { isSwapped, known } = resultOf('swapped', result)
      if (!isSwapped || known === undefined) return moved(id, known?.driver ?? phase.highest.by)
      return fence({ ...phase.claim, term: claimed(known, self, phase.highest).term, rollout: known.rollout })
    }
    case 'fencing': {
      const { by, overruledBy } = resultOf('written', result)
      if (overruledBy !== undefined) return moved(id, overruledBy.by)
      const quorum: Quorum = { also: phase.bid.head.lead.voters, isEnough: (names) => by.every((name) => names.includes(name)) }
      return { phase: { name: 'collecting', bid: phase.bid, fenced: by }, request: { type: 'read', quorum } }
    }
    case 'collecting': {
      const { bid, fenced } = phase
      const read = resultOf('read', result)
      const order = read.order()
      const agreed = fenced.filter((name) => read.from.includes(name))
      if (order === undefined || !hasQuorum(bid, agreed)) return undecided(bid.head, agreed)
      if (read.ballot.by !== self) return moved(id, read.ballot.by)
      // An operator may have replaced the voters while this node was away.
      if (!isForced(bid.warrant) && order.lead.voters.join() !== bid.head.lead.voters.join()) return undecided(order, agreed)
      return adopt(context, bid, order)
    }
    case 'storing':
      return { phase: { name: 'announcing' }, job: { type: 'replicate' } }
    case 'announcing':
      return DONE
  }
}

function fence(bid: Bid): Next {
  return { phase: { name: 'fencing', bid }, request: { type: 'fence', term: bid.term, warrant: bid.warrant, quorum: majorityOf(bid.head) } }
}

function adopt(context: Context, { head, warrant, term, rollout }: Bid, replica: Led): Next {
  const { id } = head
  const { isInEtcd: _isInEtcd, ...before } = head.lead
  // A coordinator of a standing order is always a voter, so that it hears of the next claim although it has nothing to write.
  const isChosenAnew = warrant === 'force' || (warrant !== 'cancel' && replica.standing === 'through' && replica.ended === undefined)
  const voters = isChosenAnew ? chooseVoters(context, replica) : replica.lead.voters
  const lead: Lead = { ...before, driver: context.self, term, voters }
  const won: Led = rollout === undefined ? { ...replica, lead } : { ...replica, lead: { ...lead, isInEtcd: true }, rollout }
  const order = inherit(won, context.view.own(id), context.now)
  const isToRun = order.ended === undefined
  unwatch(context, id)
  context.unverified.delete(id)
  context.emit({ type: 'step-down', id })
  if (isToRun) context.emit({ type: 'taking-over', id, lead })
  return { phase: { name: 'storing' }, request: { type: 'store', order, isInherited: true, isToRun } }
}

function claimed(known: EtcdEntry, self: string, highest: Ballot): EtcdEntry {
  return { ...known, driver: self, term: Math.max(known.term, highest.term) + 1 }
}

/** Two coordinators of a plain delivery do no harm, so one of two voters will do for it. */
function hasQuorum({ head: { lead, rollout, standing }, warrant }: Claim, names: readonly string[]): boolean {
  if (isForced(warrant) || lead.isInEtcd === true) return true
  const isRolling = rollout !== undefined && standing !== 'through'
  return isRolling && warrant === 'own' ? hasMajority(lead.voters, names) : hasHalf(lead.voters, names)
}

function majorityOf({ lead: { voters } }: OrderHead): Quorum {
  return { also: voters, isEnough: (names) => names.length >= 2 && hasMajority(voters, names) }
}
