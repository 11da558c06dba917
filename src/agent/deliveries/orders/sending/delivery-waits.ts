/**
 * Explains a delivery that makes no progress. The coordinator knows who has not taken the offer and who waits for its turn. Of the members
 * that are at work it asks only a few, so the cost does not grow with the cluster. docs/specs/03-deliveries.md §2.
 */
import type { MemberProgress } from '../../../../core/delivery/coordinator/coordinator-types.ts'
import { formatDuration, someNames } from '../../../../core/lib/quantities.ts'
import { orForMemory } from '../../../../system/memory/memory-budget.ts'
import { within } from '../../../../system/waiting.ts'
import { isLive } from '../../../cluster/calls/member-calls.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { DELIVERY_WAIT } from '../delivery-messages.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import { hungDiskText } from '../../../../core/delivery/receipt.ts'

type Parts = Pick<Node, 'dataPlane' | 'calls' | 'clock'>

const MAX_ASKED = 5
const ASK_MS = 3000

/** The notice of an order whose source is not open yet. */
export function openingNotice(): string {
  return `Waiting for the source to answer${orForMemory()}.`
}

/**
 * `open` are the members without a receipt. `toldBytes` has the bytes that members gave in earlier answers, and is updated. `onIdle` gets
 * each member that shows no sign of the order: a power cut may have erased it, with a restart too quick for gossip. Never rejects.
 */
export async function explainDelivery(
  parts: Parts,
  order: OrderRecord,
  open: readonly MemberProgress[],
  toldBytes: Map<string, number>,
  onIdle: (member: string) => void,
): Promise<string | undefined> {
  const { dataPlane, calls } = parts
  const onTrial = order.steps?.program === undefined ? [] : open.flatMap(({ name, state }) => (state === 'switching' ? name : []))
  if (onTrial.length > 0)
    return `${someNames(onTrial.toSorted())}: restarting for a trial of ${formatDuration(order.steps!.program!.trialMs)}.`
  const waits = new Map<string, string[]>()
  const note = (name: string, wait: string): void => void (waits.get(wait)?.push(name) ?? waits.set(wait, [name]))
  const working: MemberProgress[] = []
  for (const one of open) {
    const member = calls.member(one.name)
    if (member === undefined || !isLive(member)) note(one.name, 'down, and waited for')
    else if (one.hungDisk !== undefined) note(one.name, `waiting for ${hungDiskText(one.hungDisk)}`)
    else if (one.state === 'waiting') note(one.name, 'no answer to the offer yet')
    else if (one.state !== 'ready') working.push(one)
    // A member that waits for its window is as it should be, and its state says until when.
    else if (one.windowAt !== undefined) continue
    else if (order.rollout?.pausedBy === undefined) note(one.name, 'waiting for a turn in a batch')
  }
  const own = await dataPlane.waitOf(order.ticket.swarmId)
  const asked = working.toSorted(byUrgency).slice(0, MAX_ASKED)
  const answers = await Promise.all(asked.map(({ name }) => ask(parts, order.id, name)))
  let hasMoved = false
  for (const [at, { name, haveBytes: reportedBytes }] of asked.entries()) {
    const { wait, haveBytes = 0 } = answers[at]!
    if (wait === undefined && answers[at]!.haveBytes === undefined) onIdle(name)
    hasMoved ||= haveBytes > Math.max(reportedBytes, toldBytes.get(name) ?? 0)
    toldBytes.set(name, haveBytes)
    // A cause on this node holds all members up, so theirs are left out.
    if (own === undefined && wait !== undefined) note(name, wait)
  }
  // On slow links the members report their progress only every 15 s, so the delivery may be moving although no report has come.
  if (hasMoved) return undefined
  if (own !== undefined) note(calls.selfName, `waiting for ${own}`)
  if (waits.size === 0) return undefined
  const unasked = own === undefined && working.length > MAX_ASKED ? ` ${working.length - MAX_ASKED} more were not asked.` : ''
  const sentences = Array.from(waits, ([wait, names]) => `${someNames(names.toSorted())}: ${wait}.`)
  return `No progress. ${sentences.toSorted().join(' ')}${unasked}`
}

/** The members whose turn it is come first, and then those that are furthest behind. */
function byUrgency(a: MemberProgress, b: MemberProgress): number {
  return Number(b.state === 'switching') - Number(a.state === 'switching') || a.haveBytes - b.haveBytes
}

/** `wait` is undefined if the member is making progress. */
async function ask({ calls, clock }: Parts, id: string, name: string): Promise<{ wait: string | undefined; haveBytes?: number }> {
  // The wait has a second timeout here, because the call's own runs in the data plane's thread, which may be what hangs.
  const calling = calls.call({ name }, DELIVERY_WAIT, { id }, { timeoutMs: ASK_MS }).catch(() => undefined)
  const answer = await within(clock, ASK_MS, calling)
  if (answer === undefined) return { wait: 'not answering' }
  return { wait: answer.waitsFor && `waiting for ${answer.waitsFor}`, haveBytes: answer.haveBytes }
}
