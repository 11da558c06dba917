/**
 * The coordinator's side of leadership: it keeps the replicas of an order in step with the ledger, and commits the steps of a rollout.
 *
 * Changes are gathered for a moment, so thousands of receipts are some dozens of writes. A write that too few voters took is repeated. That
 * is also how a coordinator that was cut off learns of its successor. Where etcd decides, one key holds the term, the coordinator and the
 * last step. The key is there from the order to its end, so a node with an old replica cannot resume a delivery that is over.
 */
import { backoffMs } from '../../lib/backoff.ts'
import type { Lead } from '../lead.ts'
import type { EtcdEntry, Led, ReplicatedOrder, Result } from './leadership-types.ts'
import { DONE, moved, resultOf } from './procedure.ts'
import type { Context, Due, Step } from './procedure.ts'
import { chooseVoters, hasHalf, hasMajority, lacksEtcd, reviewVoters, undecided } from './voters.ts'

export type ReplicationPhase =
  /** etcd takes the first step of a new order, a later step, or the end. */
  | { readonly name: 'registering'; readonly lead: Lead }
  | { readonly name: 'committing' | 'releasing' }
  /** The replicas take the changes. */
  | { readonly name: 'writing'; readonly order: Led; readonly due: Due; readonly isCommit: boolean }
  /** The write was overruled, and a read fetches the higher ballot. */
  | { readonly name: 'catching-up'; readonly answer: Result }

type Next = Step<ReplicationPhase>

const GATHER_MS = 100
const RETRY = { firstMs: 1_000, maxMs: 60_000 }
/** Retries end after about a day. The replicas still get the order through their own rounds of repair. */
const MAX_MISSES = 2_000
const NOT_WRITTEN: Result = { type: 'written', by: [] }

export function beginLeading(context: Context, order: ReplicatedOrder): Next {
  const { self, series } = context
  const lead: Lead = { origin: self, series, number: order.givenAt, driver: self, term: 1, voters: chooseVoters(context, order) }
  const { rollout } = order
  if (rollout === undefined || !context.hasEtcd) return { type: 'led', lead }
  // The swap replaces any value: an order with the same id may have ended while etcd was down, and left its key.
  const next = (): EtcdEntry => ({ term: 1, driver: self, rollout })
  return { phase: { name: 'registering', lead: { ...lead, isInEtcd: true } }, request: { type: 'swap', next } }
}

export function orderChanged(context: Context, id: string, member: string | undefined): void {
  const order = coordinated(context, id)
  if (order === undefined) return
  const due = dueOf(context, id)
  if (member !== undefined) due.members.add(member)
  // A standing order outlives its signature; each write has a new one.
  due.hasOrder ||= member === undefined || order.standing !== undefined
}

/** `replicate` and `flush` write the order even if nothing is due, so that the result names the nodes that have it. */
export function beginWrite(context: Context, id: string, job: 'replicate' | 'flush' | 'write-due' | 'commit'): Next {
  const [order, due] = [coordinated(context, id), dueOf(context, id)]
  context.due.delete(id)
  context.writeTimers.delete(id)
  if (order === undefined) return NOT_WRITTEN
  if (order.standing !== undefined && !context.unverified.has(id)) {
    context.standing.add(id)
    reviewVoters(context)
  }
  due.hasOrder ||= job !== 'write-due'
  if (job === 'replicate') for (const name of Object.keys(order.members)) due.members.add(name)
  const isCommit = job === 'commit'
  const { voters } = order.lead
  const isEnough = (names: readonly string[]): boolean => (isCommit || names.length >= 2) && hasHalf(voters, names)
  return {
    phase: { name: 'writing', order, due, isCommit },
    request: { type: 'write', order, members: [...due.members], hasOrder: due.hasOrder, quorum: { also: voters, isEnough } },
  }
}

export function beginCommit(context: Context, id: string): Next {
  const order = context.view.own(id)
  if (order === undefined) return moved(id, 'another node')
  const { lead, rollout } = order
  // An order whose id is taken has no replicas, and so no standby.
  if (lead === undefined) return DONE
  const { term, driver } = lead
  if (coordinated(context, id) === undefined) return moved(id, driver)
  if (lead.isInEtcd !== true) return beginWrite(context, id, 'commit')
  if (!context.hasEtcd) return lacksEtcd(context, id)
  return {
    phase: { name: 'committing' },
    request: {
      type: 'swap',
      next: (known) => (known?.term === term && known.driver === driver ? { term, driver, rollout: rollout! } : 'keep'),
    },
  }
}

/** Removes the key of an ended order from etcd. A failure is harmless: the replicas show that the order has ended. */
export function beginRelease(term: number): Next {
  return { phase: { name: 'releasing' }, request: { type: 'swap', next: (known) => (known?.term === term ? undefined : 'keep') } }
}

export function advanceReplication(context: Context, id: string, phase: ReplicationPhase, result: Result): Next {
  if (phase.name === 'catching-up') return phase.answer
  if (result.type === 'failed') {
    if (phase.name !== 'writing' || phase.isCommit) return result
    context.emit({ type: 'not-replicated', id, failure: result.failure })
    return NOT_WRITTEN
  }
  switch (phase.name) {
    case 'registering':
      return resultOf('swapped', result).isSwapped ? { type: 'led', lead: phase.lead } : moved(id, 'another node')
    case 'committing': {
      const { isSwapped, known } = resultOf('swapped', result)
      return isSwapped ? DONE : moved(id, known?.driver ?? 'another node')
    }
    case 'releasing':
      return DONE
    case 'writing': {
      const { order, due, isCommit } = phase
      const { voters, term, isInEtcd } = order.lead
      const { by, overruledBy } = resultOf('written', result)
      if (overruledBy !== undefined) {
        const answer = isCommit ? moved(id, overruledBy.by) : result
        return { phase: { name: 'catching-up', answer }, request: { type: 'read', quorum: { also: voters } } }
      }
      if (isCommit) return hasHalf(voters, by) ? DONE : undecided(order, by)
      if (!hasMajority(voters, by) && due.misses < MAX_MISSES && !context.isStopped) {
        const again = dueOf(context, id, due.misses + 1)
        again.hasOrder = true
        // No other node has these receipts, and a standby must not find the end without them.
        if (by.length < 2) for (const name of due.members) again.members.add(name)
      }
      if (due.hasOrder && order.ended !== undefined && isInEtcd === true && context.hasEtcd) context.spawn(id, { type: 'release', term })
      return result
    }
  }
}

/** The order, if the ledger names this node as its coordinator and the node still runs. */
function coordinated({ view, self, isStopped }: Context, id: string): Led | undefined {
  const order = view.own(id)
  return order?.lead?.driver === self && !isStopped ? (order as Led) : undefined
}

function dueOf({ due, writeTimers, now, random }: Context, id: string, misses = 0): Due {
  if (!due.has(id)) {
    due.set(id, { members: new Set(), hasOrder: false, misses })
    writeTimers.set(id, now + (misses === 0 ? GATHER_MS : backoffMs(RETRY, misses, random)))
  }
  return due.get(id)!
}
