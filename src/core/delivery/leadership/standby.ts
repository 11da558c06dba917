/**
 * The standby's side of leadership: it watches the running orders that have a replica here, and claims one whose coordinator is gone.
 *
 * The first live voter claims at the verdict, and each further one a little later if nobody has. A coordinator that finds a higher ballot
 * steps down. The origin takes its order back when it returns: it has the source, and the command that waits.
 */
import { isWorthTakingBack } from './inherit.ts'
import type { Failure, Led, Obstacle, OrderHead, Result } from './leadership-types.ts'
import { DONE, isCoordinator, resultOf, unwatch } from './procedure.ts'
import type { Context, Step, Watch } from './procedure.ts'
import { hasHalf, needsNewVoters } from './voters.ts'

export type StandbyPhase =
  /** After a restart: the replica here is restored if it is missing, and a read shows whether the order has moved. */
  | { readonly name: 'restoring' | 'verifying' }
  /** This node has lost the order, and reads how it went on. */
  | { readonly name: 'comparing'; readonly own: Led }
  /** The ledger gives the lost order up. */
  | { readonly name: 'yielding' }
  /** A live coordinator is asked whether it still knows the order. */
  | { readonly name: 'probing'; readonly head: OrderHead; readonly watch: Watch }
  /** Only the result of a claim, a read or a write is left. */
  | { readonly name: 'finishing' }

type Next = Step<StandbyPhase>

/** Each standby waits this much longer than the one before it. */
const STAGGER_MS = 1_000
/** A coordinator that has left in order may be restarting. */
const RESTART_MS = 5_000
const RETRY_MS = 2_000
/** A live coordinator is asked this often whether it still knows the order: it may have lost its disk between two probes of gossip. */
const PROBE_EVERY_MS = 30_000
/** A replica that nobody has written for so long may be of an order that has ended long ago. Only an operator resumes it. */
const MAX_IDLE_MS = 7 * 86_400_000
const FINISHING: StandbyPhase = { name: 'finishing' }
const CLAIM: Next = { phase: FINISHING, job: { type: 'claim', warrant: 'own' } }

/** Most changes are receipts, and need no check. */
export function replicaChanged(context: Context, id: string): void {
  const { view, watches } = context
  const isMine = isCoordinator(context, id)
  if (view.own(id)?.lead !== undefined && !isMine) return context.spawn(id, { type: 'check' })
  if (!view.isPinned(id)) return unwatch(context, id)
  const coordinator = view.ballot(id).by
  if (isMine || watches.get(id)?.coordinator === coordinator) return
  // The coordinator has just written, so there is no need to ask whether it knows the order.
  if (view.status(coordinator) === 'live') watchFor(context, id, PROBE_EVERY_MS)
  else context.spawn(id, { type: 'check' })
}

export function beginResume(context: Context, id: string): Next {
  context.unverified.add(id)
  if (hasLostRight(context, id)) return stepDown(context, id)
  // A read updates only a replica that this node holds.
  return context.view.ballot(id).term === 0 ? { phase: { name: 'restoring' }, job: { type: 'replicate' } } : verify(context, id)
}

/** A higher ballot in the answer changes the replica here, which starts a check. */
export function beginRefresh({ view }: Context, id: string): Next {
  return { phase: FINISHING, request: { type: 'read', quorum: { also: view.own(id)?.lead?.voters ?? [] } } }
}

export function beginCheck(context: Context, id: string): Next {
  const { view, self } = context
  if (context.startedAt === Infinity || context.isStopped) return DONE
  const own = view.own(id)
  if (own === undefined) return standBy(context, id)
  // A node that has stepped down may have dropped its replica since, and with it the higher ballot.
  const hasSteppedDown = own.ended === undefined && view.coordinator(id) === undefined
  if (own.lead === undefined || (isCoordinator(context, id) && !hasSteppedDown)) {
    unwatch(context, id)
    if (own.lead !== undefined && needsNewVoters(context, own as Led)) return { phase: FINISHING, job: { type: 'claim', warrant: 'force' } }
    // The process may have ended between the ledger and the replicas.
    return own.ended !== undefined && view.isPinned(id) ? { phase: FINISHING, job: { type: 'replicate' } } : DONE
  }
  context.emit({ type: 'step-down', id })
  if (own.ended === undefined && hasLostRight(context, id)) return { phase: { name: 'yielding' }, request: { type: 'drop' } }
  if (own.lead.driver !== self && own.ended !== undefined) return standBy(context, id)
  return { phase: { name: 'comparing', own: own as Led }, request: { type: 'read', quorum: { also: own.lead.voters } } }
}

export function advanceStandby(context: Context, id: string, phase: StandbyPhase, result: Result): Next {
  switch (phase.name) {
    case 'restoring':
      return verify(context, id)
    case 'verifying':
      if (result.type !== 'read' || !isCoordinator(context, id)) return stepDown(context, id)
      if (result.mayBeOutdated) return { type: 'resumed', fate: 'forgotten' }
      context.unverified.delete(id)
      // The process may have ended between the ledger and the replicas.
      context.spawn(id, { type: 'replicate' })
      return { type: 'resumed', fate: 'driven' }
    case 'comparing':
      return result.type === 'failed' ? retry(context, id, result.failure) : compare(context, phase.own, resultOf('read', result).order())
    case 'yielding':
      return result.type === 'failed' ? retry(context, id, result.failure) : standBy(context, id)
    case 'probing':
      // The order has ended or moved meanwhile.
      if (context.watches.get(id) !== phase.watch) return DONE
      // A coordinator that does not answer counts as present, because only gossip declares nodes dead.
      if (result.type === 'probed' && !result.isCoordinator) return failOver(context, phase.head, phase.watch)
      phase.watch.goneAt = phase.watch.obstacle = undefined
      return DONE
    case 'finishing':
      return result.type === 'failed' ? retry(context, id, result.failure) : DONE
  }
}

/**
 * Whether this node has inherited an order and is no longer a seed of its secured cluster. Members refuse its calls, and the seeds do not
 * let it read how the order went on. So it could only coordinate in vain, even after a cancel.
 */
function hasLostRight({ view, self }: Context, id: string): boolean {
  return (view.own(id)?.lead?.origin ?? self) !== self && !view.mayStandBy(self)
}

function stepDown(context: Context, id: string): Next {
  context.emit({ type: 'step-down', id })
  context.spawn(id, { type: 'check' })
  return { type: 'resumed', fate: 'moved' }
}

function verify({ view }: Context, id: string): Next {
  const also = view.own(id)?.lead?.voters ?? []
  return {
    phase: { name: 'verifying' },
    request: { type: 'read', quorum: { also, isEnough: (names) => names.length >= 2 && hasHalf(also, names) } },
  }
}

/** Decides on an order of the ledger that has had another coordinator. */
function compare(context: Context, own: Led, replica: Led | undefined): Next {
  if (replica === undefined) return standBy(context, own.id)
  if (replica.lead.origin !== own.lead.origin || replica.lead.number !== own.lead.number) {
    // Two nodes were given the same id at the same time. This order goes on without replicas.
    const { lead: _lead, ...order } = own
    return { phase: FINISHING, request: { type: 'store', order, isInherited: false, isToRun: own.ended === undefined } }
  }
  // A claim needs a replica on this node, and that of an ended order may have been dropped.
  const canClaim = replica.ended === undefined || context.view.head(own.id) !== undefined
  if (canClaim && isWorthTakingBack(own, replica, context.now)) return CLAIM
  // The other node has only claimed the order so far, and may have read it without this cancel. Its first write shows that.
  const isOwnVersion = replica.lead.term === own.lead.term && replica.lead.driver === own.lead.driver
  if (isOwnVersion && own.ended?.isCancelled === true) return standBy(context, own.id)
  if (own.lead.origin !== context.self) return { phase: { name: 'yielding' }, request: { type: 'drop' } }
  // The other coordinator tells the members that the order has ended.
  const { untold: _untold, ...order } = replica
  return { phase: { name: 'yielding' }, request: { type: 'store', order, isInherited: false, isToRun: false } }
}

function standBy(context: Context, id: string): Next {
  const { view, self, now } = context
  const head = view.isPinned(id) ? view.head(id) : undefined
  if (head === undefined) {
    unwatch(context, id)
    return DONE
  }
  const watch = watchFor(context, id, PROBE_EVERY_MS)
  if (watch.coordinator === self) return CLAIM
  const status = view.status(watch.coordinator)
  if (status === 'live' && watch.coordinator !== head.lead.origin && !view.mayStandBy(watch.coordinator))
    return failOver(context, head, watch)
  if (status === 'live') return { phase: { name: 'probing', head, watch }, request: { type: 'probe', to: watch.coordinator } }
  const graceLeftMs = context.startedAt + context.graceMs - now
  if (status !== 'unknown' || graceLeftMs <= 0) return failOver(context, head, watch)
  watch.goneAt = watch.obstacle = undefined
  watchFor(context, id, Math.min(graceLeftMs, PROBE_EVERY_MS))
  return DONE
}

/** The coordinator is gone. This node claims the order when its turn among the standbys has come. */
function failOver(context: Context, head: OrderHead, watch: Watch): Next {
  const { view, self, now } = context
  const { coordinator } = watch
  const obstacle = needOfOperator(context, head, coordinator)
  if (obstacle !== undefined) {
    watch.obstacle = obstacle
    return DONE
  }
  watch.goneAt ??= now
  const standbys = [...new Set([...head.lead.voters, ...view.replicaNodes(head.id).map(({ name }) => name)])]
  const rank = standbys.filter((name) => name !== coordinator && view.status(name) === 'live').indexOf(self)
  const claimAt = watch.goneAt + (view.status(coordinator) === 'left' ? RESTART_MS : 0) + (rank < 0 ? standbys.length : rank) * STAGGER_MS
  if (claimAt <= now) return CLAIM
  context.checkTimers.set(head.id, claimAt)
  return DONE
}

function needOfOperator({ view, now }: Context, { id, standing }: OrderHead, coordinator: string): Obstacle | undefined {
  return standing === undefined && now - view.writtenAt(id) > MAX_IDLE_MS ? { type: 'idle', coordinator } : undefined
}

function retry(context: Context, id: string, failure: Failure): Result {
  const watch = watchFor(context, id, RETRY_MS)
  if (context.isStopped || failure.code === 'delivery-moved') return DONE
  if (watch.obstacle === undefined) context.emit({ type: 'no-coordinator', id, failure })
  watch.obstacle = { type: 'failed', failure }
  return DONE
}

/** Schedules the next check. The watch begins anew when the coordinator has changed. */
function watchFor({ view, watches, checkTimers, now }: Context, id: string, delayMs: number): Watch {
  const coordinator = view.ballot(id).by
  if (watches.get(id)?.coordinator !== coordinator) watches.set(id, { coordinator })
  checkTimers.set(id, now + delayMs)
  return watches.get(id)!
}
