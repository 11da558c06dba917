/** Shows a delivery: its state, its members and its events, as they follow from its order. */
import { allowedFailures } from '../../../core/delivery/coordinator/batches.ts'
import type { MemberProgress } from '../../../core/delivery/coordinator/coordinator-types.ts'
import { isAbsent, isDeclined, shortfallOf, wasOff } from '../../../core/delivery/receipt.ts'
import { deserialiseError, fail, serialiseError } from '../../../system/errors.ts'
import type { PolycastError } from '../../../system/errors.ts'
import { listOf } from '../../cluster/membership/selector.ts'
import type { DeliveryEvent, DeliveryInfo, DeliveryMember, Receipt, RolloutInfo } from './delivery-info.ts'
import type { OrderRecord, ShownOrder } from './ledger/ledger-records.ts'

/** The fields of an order that its receipts and its state depend on. */
export type ReceivedOrder = Pick<OrderRecord, 'members' | 'ended' | 'createdAt' | 'totalBytes'>

/** The state of a delivery that has ended, or of one that runs. */
export function stateOf(order: ReceivedOrder): Exclude<DeliveryInfo['state'], 'paused' | 'standing'> {
  if (order.ended === undefined) return 'running'
  if (order.ended.isCancelled) return 'cancelled'
  const receipts = Object.values(order.members)
  const done = receipts.filter((receipt) => receipt?.status === 'done').length
  // A member without a receipt counts as failed, because the delivery ended before it was reached.
  return receipts.length > 0 && done === receipts.length ? 'done' : done > 0 ? 'partial' : 'failed'
}

const READ_AGAIN = 'The source was read again during the delivery, so members that are done have it as it was then.'

/** Why an ended delivery isn't done: undefined if it is. */
export function partialError(order: ReceivedOrder): PolycastError | undefined {
  const shortfall = shortfallOf(Object.entries(order.members))
  return shortfall && fail('delivery-partial', { ...shortfall, ...adviceFor(Object.values(order.members)) })
}

/** If members have failed only because they were off, the advice tells how to go on without them. */
function adviceFor(receipts: readonly (Receipt | null)[]): { variant?: 'off' } {
  const failed = receipts.filter((receipt) => receipt?.status !== 'done')
  return failed.length > 0 && failed.every((receipt) => receipt !== null && wasOff(receipt)) ? { variant: 'off' } : {}
}

/** The size of the content, as far as it is known. */
export function shownTotal({ totalBytes, expectedBytes, ended, archive }: ShownOrder): { totalBytes?: number } {
  const bytes = archive !== undefined ? expectedBytes : (totalBytes ?? (ended === undefined ? expectedBytes : undefined))
  return bytes === undefined ? {} : { totalBytes: bytes }
}

/** A delivery as the API shows it. `live` and `sentBytes` are given while it runs. */
export function infoOf(order: ShownOrder, live?: (name: string) => MemberProgress | undefined, sentBytes = 0): DeliveryInfo {
  const { state, error } = outcomeOf(order)
  const isDryRun = order.placing?.dryRun === true
  const { source, lead, steps = {} } = order
  const warnings = [
    ...(order.archive?.warnings ?? []),
    ...(order.warnings ?? []),
    ...(source.kind === 'path' && order.anewFrom !== undefined ? [READ_AGAIN] : []),
    ...(order.leftOutBecause === undefined ? [] : [`${order.leftOut} only gives the order, because ${order.leftOutBecause}.`]),
    ...unmatchedWarning(order),
    ...platformWarning(order),
    ...shadowWarning(order),
  ]
  return {
    id: order.id,
    state,
    origin: lead && lead.origin,
    orderedBy: order.orderedBy,
    driver: lead === undefined || lead.driver === lead.origin ? undefined : lead.driver,
    isDryRun: isDryRun || undefined,
    isImage: order.image && true,
    images: steps.images && steps.images.map(({ name }) => name),
    isRelease: steps.isRelease === true && !isDryRun ? true : undefined,
    hook: steps.hook,
    window: steps.window,
    upgradesTo: steps.program?.version,
    undoes: steps.undoes,
    returnsTo: order.returnsTo,
    ...shownRollout(order),
    isStanding: order.standing && true,
    source: order.archive?.source ?? (source.kind === 'path' ? source.path : source.kind === 'url' ? source.url : source.id),
    name: order.name,
    contentId: order.contentId === undefined || isDryRun ? undefined : order.contentId,
    ...shownTotal(order),
    selector: order.selector,
    dest: order.dest,
    // The layers of images have swarms of their own, which are not counted.
    sentBytes: order.archive === undefined ? (order.ended?.sentBytes ?? sentBytes) : 0,
    createdAt: order.createdAt,
    endedAt: order.ended?.at,
    timeoutMs: order.timeoutMs,
    rateBytesPerSec: order.rateBytesPerSec,
    priority: order.priority,
    warnings: warnings.length === 0 ? undefined : warnings,
    requiresAll: order.requiresAll,
    leftOut: order.leftOut,
    ...offFields(order),
    error,
    members: Object.keys(order.members)
      .toSorted()
      .map((name) => memberOf(name, live?.(name), order.members[name] ?? undefined)),
  }
}

/** The machines that lack the content because they are off, and are no failure. */
function offFields(order: ShownOrder): Pick<DeliveryInfo, 'owed' | 'skipped'> {
  const { stopped = [], members, standing, ended } = order
  const waiting = Object.keys(members).filter((name) => isOwed(order, members[name]!))
  const names = [...new Set([...stopped.filter((name) => !Object.hasOwn(members, name)), ...waiting])].toSorted()
  if (names.length === 0) return {}
  return standing === undefined ? { skipped: names } : ended === undefined ? { owed: names } : {}
}

function isOwed({ standing, ended, requiresAll, rollout }: ShownOrder, receipt: Receipt | null): boolean {
  const isExcused = standing !== undefined && ended === undefined && requiresAll !== true && rollout?.skipsAbsent === true
  return isExcused && receipt !== null && wasOff(receipt)
}

/** Whether every member of a delivery has the content, or is off and gets it on its return. */
export function isOnlyOwed({ members, owed }: DeliveryInfo): boolean {
  const names = new Set(owed)
  return members.every(({ name, receipt }) => receipt?.status === 'done' || names.has(name))
}

function unmatchedWarning({ unmatched }: ShownOrder): string[] {
  return unmatched === undefined ? [] : [`At the time of the order, no machine had ${listOf(unmatched)}.`]
}

function platformWarning({ name, members }: ShownOrder): string[] {
  const receipts = Object.values(members).filter((receipt) => receipt?.otherPlatform !== undefined)
  if (receipts.length === 0) return []
  const names = receipts.map((receipt) => receipt!.member).toSorted()
  const listed = listOf(names)
  return [
    `${name} is only for ${receipts[0]!.otherPlatform}. These members have another platform, and may not be able to run it: ${listed}.`,
  ]
}

/** A receipt has `shadowedBy` if the order allows that, or if its agent is older than 0.7.0. */
function shadowWarning({ members, steps }: ShownOrder): string[] {
  const receipts = Object.values(members).filter((receipt) => receipt?.shadowedBy !== undefined)
  if (receipts.length === 0) return []
  const names = listOf(receipts.map((receipt) => receipt!.member).toSorted())
  if (steps?.images === undefined)
    return [`On ${names}, engines still get a sent image by this name. Remove it there with polycast image rm, and pull again.`]
  return [
    `On ${names}, podman still takes the short name for another image, ${receipts[0]!.shadowedBy}. Remove that name there, or send the new image under it with --as.`,
  ]
}

export function shownRollout({ rollout, ended }: ShownOrder): { rollout?: RolloutInfo } {
  if (rollout === undefined) return {}
  const { batches, maxFailed, begun, pausedBy, skipsAbsent } = rollout
  return {
    rollout: {
      batches,
      maxFailed,
      begun,
      skipsAbsent,
      pausedBy: pausedBy === undefined || ended !== undefined ? undefined : pausedBy,
    },
  }
}

function outcomeOf(order: ShownOrder): Pick<DeliveryInfo, 'state'> & { error?: DeliveryInfo['error'] } {
  const { id, ended, rollout, standing, members } = order
  if (ended !== undefined) {
    const state = stateOf(order)
    // Receipts that came after the end change the counts.
    const shortfall = (ended.error?.code ?? 'delivery-partial') === 'delivery-partial' ? partialError(order) : undefined
    return { state, error: state === 'done' ? undefined : shortfall === undefined ? ended.error : serialiseError(shortfall) }
  }
  // Members that are off, take no upgrades or have a newer order are not the reason for a pause.
  const isSkipped = (receipt: Receipt): boolean =>
    standing === 'through' ? isOwed(order, receipt) : isDeclined(receipt) || (rollout?.skipsAbsent === true && isAbsent(receipt))
  const failed = Object.entries(members).filter(([, receipt]) => receipt !== null && receipt.status !== 'done' && !isSkipped(receipt))
  const partial =
    standing === 'through' || rollout?.pausedBy === 'failures' ? partialError({ ...order, members: Object.fromEntries(failed) }) : undefined
  const counts = { failed: failed.length, members: Object.keys(members).length, names: partial?.params['names'] ?? 'none any more' }
  if (standing === 'through') return { state: 'standing', error: partial && serialiseError(fail('delivery-partial', counts)) }
  if (rollout?.pausedBy !== 'failures') return { state: rollout?.pausedBy === undefined ? 'running' : 'paused' }
  // A rollout that a newer one has taken over from is not to be resumed.
  const errors = Object.values(members).flatMap((receipt) => receipt?.error ?? [])
  const superseded = errors.find(({ code }) => code === 'delivery-superseded')
  if (superseded !== undefined && failed.length === 0) return { state: 'paused', error: serialiseError(deserialiseError(superseded)) }
  const isFirstDue = order.steps?.once !== undefined && Object.values(members).every((receipt) => receipt?.status !== 'done')
  const allowed = allowedFailures(rollout, counts.members, isFirstDue)
  const variant = order.steps?.program ? { variant: 'upgrade' as const } : adviceFor(failed.map(([, receipt]) => receipt))
  return { state: 'paused', error: serialiseError(fail('delivery-paused', { ...counts, id, allowed, ...variant })) }
}

/**
 * The last event that a follower gets, or undefined while there is more to follow. A command stops waiting when failures have paused the
 * delivery. For a standing order it waits for every present member, including one that has failed and is being tried again.
 * With `lacksTrials`, a standing rollout can only go on when members that are off return.
 */
export function lastEventOf(delivery: DeliveryInfo, lacksTrials = false): DeliveryEvent | undefined {
  const { state, error } = delivery
  if (error !== undefined) return { event: 'error', error, delivery }
  if (lacksTrials && state === 'running') return { event: 'done', delivery }
  const isServing = state === 'standing' && delivery.members.some(({ receipt }) => receipt === undefined)
  return state === 'running' || state === 'paused' || isServing ? undefined : { event: 'done', delivery }
}

export function progressOf(
  {
    id,
    sentBytes,
    totalBytes,
    rollout,
    notice,
    yielding,
  }: Pick<DeliveryInfo, 'id' | 'sentBytes' | 'totalBytes' | 'rollout' | 'notice' | 'yielding'>,
  changed: readonly MemberProgress[],
): DeliveryEvent {
  return {
    event: 'progress',
    id,
    sentBytes,
    totalBytes,
    rollout,
    notice,
    yielding,
    members: changed.map((member) => memberOf(member.name, member, undefined)),
  }
}

/** Brings a new follower up to date with `started` and a `receipt` event for each receipt so far. */
export function tellSoFar(delivery: DeliveryInfo, listener: (event: DeliveryEvent) => void): void {
  listener({ event: 'started', delivery })
  for (const { receipt } of delivery.members) if (receipt !== undefined) listener({ event: 'receipt', id: delivery.id, receipt })
}

/** One member as the API shows it. */
export function memberOf(name: string, live: MemberProgress | undefined, receipt: Receipt | undefined): DeliveryMember {
  if (receipt !== undefined)
    return {
      name,
      state: 'ended',
      haveBytes: receipt.status === 'done' ? receipt.totalBytes : (live?.haveBytes ?? receipt.receivedBytes),
      receipt,
    }
  const { state = 'waiting', haveBytes = 0, windowAt } = live ?? {}
  return { name, state, haveBytes, windowAt }
}
