/** Condenses a delivery for the board: a letter and a number for each node, and the failures by their reasons. */
import { yieldingText } from '../../../core/lib/yielding-words.ts'
import { loggable } from '../../deliveries/contents/source-name.ts'
import type { DeliveryInfo, DeliveryMember, RolloutInfo } from '../../deliveries/orders/delivery-info.ts'
import { wasTooLate } from '../../../core/delivery/receipt.ts'
import { amountOf } from '../../../core/lib/amount.ts'
import type { Batches, BoardNode, FailureGroup, ShownDelivery, StateLetter } from './board-data.ts'
import { haveBytesOf, type PacedDelivery } from './delivery-paces.ts'
import { rowOf } from './recent-deliveries.ts'

/** A group of failures names at most this many members. The others can be found by their squares. */
const MAX_NAMES = 12
const MAX_NOTES = 5
const LETTERS = { waiting: 'w', receiving: 'r', ready: 'y', switching: 't', ended: 'f' } as const
const COLLATOR = new Intl.Collator('en', { numeric: true })

/** `nodes` has every member of the delivery. */
export function shownDelivery({ info, pace, members: paces }: PacedDelivery, nodes: ReadonlyMap<string, BoardNode>): ShownDelivery {
  const { id, selector, dest, endedAt, totalBytes, rollout } = info
  const byName = new Map(info.members.map((member) => [member.name, member]))
  const inOrder = [...nodes.keys()].toSorted().map((name) => byName.get(name))
  const letterOf = (member: DeliveryMember | undefined): StateLetter => {
    if (member === undefined) return '-'
    if (member.receipt !== undefined) return member.receipt.status === 'done' ? 'd' : 'f'
    if (nodes.get(member.name)?.status !== 'alive') return 's'
    return paces.get(member.name)?.isStalled === true ? 'h' : LETTERS[member.state]
  }
  const driver = info.driver ?? info.origin
  const sourceBytes = sourceBytesOf(info)
  return {
    ...rowOf(info),
    ...{ id, source: loggable(info.source), selector, dest, ...pace },
    endedAt,
    totalBytes,
    isDryRun: info.isDryRun || undefined,
    driver,
    sourceBytes,
    batches: rollout && batchesOf(rollout, info, nodes),
    notes: notesOf(info),
    haveBytes: haveBytesOf(info),
    states: inOrder.map(letterOf).join(''),
    percents: inOrder.map((member) => (member && totalBytes ? Math.min(100, Math.floor((100 * member.haveBytes) / totalBytes)) : 0)),
    failures: failuresOf(info.members),
  }
}

function notesOf({ error, notice, priority, yielding, warnings = [], members }: DeliveryInfo): string[] {
  const isTold = error?.code === 'delivery-partial' || members.some(({ receipt }) => receipt?.error?.code === error?.code)
  const notes = [...(error === undefined || isTold ? [] : [`${error.message} ${error.advice}`]), ...(notice ? [notice] : [])]
  if (priority !== undefined) notes.push(`Its priority is ${priority}.`)
  if (yielding !== undefined) notes.push(`It is ${yieldingText(yielding)}.`)
  notes.push(...warnings)
  return notes.length <= MAX_NOTES ? notes : [...notes.slice(0, MAX_NOTES), `${notes.length - MAX_NOTES} more warnings are left out here.`]
}

function failuresOf(members: readonly DeliveryMember[]): FailureGroup[] {
  const groups = new Map<string, FailureGroup>()
  for (const { name, receipt } of members) {
    if (receipt === undefined || receipt.status === 'done') continue
    const { code = receipt.status, message = '', advice = '' } = receipt.error ?? {}
    const group = groups.get(code) ?? { code, count: 0, names: [], message, advice }
    groups.set(code, group)
    if (++group.count <= MAX_NAMES) group.names.push(name)
  }
  return [...groups.values()].toSorted((a, b) => b.count - a.count)
}

function batchesOf(
  { batches, begun, maxFailed, pausedBy }: RolloutInfo,
  info: DeliveryInfo,
  nodes: ReadonlyMap<string, BoardNode>,
): Batches {
  const memberCount = info.members.length
  const sizes: number[] = []
  for (let left = memberCount; left > 0; left -= sizes.at(-1)!) {
    const size = amountOf(batches[Math.min(sizes.length, batches.length - 1)] ?? '100%', memberCount)
    sizes.push(Math.min(left, Math.max(1, size)))
  }
  return { sizes, failedCounts: failedCountsOf(sizes, info, nodes), begun, maxFailed, pausedBy }
}

/**
 * Counts the failures of each batch. An order does not record its earlier batches, so this fills them as the coordinator does: by name,
 * skipping the members that are down or have failed before their turn. A skipped member's failure counts for the batch that skips it.
 */
function failedCountsOf(
  sizes: readonly number[],
  { members, totalBytes = 0 }: DeliveryInfo,
  nodes: ReadonlyMap<string, BoardNode>,
): number[] {
  const counts = sizes.map(() => 0)
  if (!members.some(hasFailed)) return counts
  const takesTurn = ({ name, state, receipt }: DeliveryMember): boolean => {
    if (receipt === undefined) return state === 'switching' || nodes.get(name)?.status === 'alive'
    return wasTooLate(receipt) || (receipt.status === 'failed' && receipt.receivedBytes + receipt.reusedBytes >= totalBytes)
  }
  let [batch, filled] = [0, 0]
  for (const member of members.toSorted((a, b) => COLLATOR.compare(a.name, b.name))) {
    if (hasFailed(member)) counts[batch]!++
    if (takesTurn(member) && ++filled === sizes[batch]) [batch, filled] = [batch + 1, 0]
  }
  return counts
}

function hasFailed({ receipt }: DeliveryMember): boolean {
  return receipt !== undefined && receipt.status !== 'done'
}

function sourceBytesOf({ source, sentBytes, totalBytes, driver, undoes }: DeliveryInfo): ShownDelivery['sourceBytes'] {
  if (undoes !== undefined) return undefined
  // When the source is a URL, one node reads it for all, unless the cluster has that version already. So its size is an upper bound.
  if (source.includes('://')) return totalBytes === undefined ? undefined : { bytes: totalBytes, isAtMost: true }
  // After a failover, `sentBytes` counts the bytes of the new coordinator and not of the machine with the file, so no figure is given.
  return source.startsWith('/') && driver === undefined ? { bytes: sentBytes, isAtMost: false } : undefined
}
