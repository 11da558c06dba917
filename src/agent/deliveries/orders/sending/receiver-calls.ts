/** Puts the calls of a coordinator on the wire. docs/specs/03-deliveries.md §2. */
import type { Call, CallResult } from '../../../../core/delivery/coordinator/coordinator-types.ts'
import { toldLead } from '../../../../core/delivery/lead.ts'
import { hasTimeout } from '../../../../core/delivery/order.ts'
import type { OrderGuard } from '../../../security/access/order-guard.ts'
import { fail, serialiseError } from '../../../../system/errors.ts'
import { parseSelector } from '../../../cluster/membership/selector.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { DELIVERY_ASK, DELIVERY_CANCEL, DELIVERY_NOTICE, DELIVERY_OFFER } from '../delivery-messages.ts'
import type { OfferParams } from '../delivery-messages.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import type { Ledger } from '../ledger/ledger.ts'
import { featuresOf, withNeeds } from '../order-needs.ts'
import { offeredTermsOf } from '../order-schema.ts'
import { termsOf, wordsOf } from '../order-words.ts'
import type { Ranks } from '../ranks.ts'
import type { Supply } from './ticket-supplier.ts'
import type { SupplyLine } from './supply-line.ts'
import type { ImageKind } from '../image-kind.ts'

export interface ReceiverCallParts extends Pick<Node, 'calls' | 'time' | 'log' | 'closing'> {
  readonly ledger: Ledger
  readonly ranks: Ranks
  readonly callTimeoutMs: number
  readonly images: () => Promise<ImageKind>
  /** Set in a secured cluster. */
  readonly guard?: OrderGuard
}

interface CallingDelivery {
  readonly order: OrderRecord
  readonly supply: SupplyLine
  /** Aborts when the delivery ends. Recalls go on after that. */
  readonly signal: AbortSignal
  /** Whether a member will be invited to a multicast session, as far as can be told. */
  isToBeInvited(member: string): boolean
}

/** How long a receiver waits for its invitation before it takes chunks from peers. The multicast thread may have to start first. */
const MULTICAST_WAIT_MS = 300
/** How often receivers report their progress when this node has no tracker that sees it. */
const RECEIVER_PROGRESS_MS = 1_000
/** An order with more receivers than this sends no notices, because so many calls would delay the listing and the offers. */
const MAX_NOTICES = 256
const NOTICE_TIMEOUT_MS = 2_000

/** Tells the receivers of a directory that it is being listed, so that they look at their own files meanwhile. */
export function giveNotice({ calls, guard }: Pick<ReceiverCallParts, 'calls' | 'guard'>, order: OrderRecord, signal: AbortSignal): void {
  const { id, name, dest, source, isTree, steps, placing } = order
  const members = Object.keys(order.members)
  const isUpdate = steps?.isRelease !== true && placing?.replace !== true && placing?.dryRun !== true
  if (source.kind !== 'path' || isTree !== true || !isUpdate || members.length > MAX_NOTICES) return
  const options = { timeoutMs: NOTICE_TIMEOUT_MS, signal, allowedTags: guard && selectedTagsOf(order) }
  // A failed notice is ignored. That member looks at its files once the content has arrived.
  for (const member of members) calls.call({ name: member }, DELIVERY_NOTICE, { id, name, dest }, options).catch(() => undefined)
}

/** Never rejects. */
export async function callReceiver(parts: ReceiverCallParts, delivery: CallingDelivery, call: Call): Promise<CallResult> {
  const { calls, log, callTimeoutMs: timeoutMs, closing, images } = parts
  const { order, supply, signal } = delivery
  const { image } = order
  const [callee, about] = [{ name: call.member }, { id: order.id, ...toldLead(order) }]
  try {
    switch (call.method) {
      case 'offer': {
        await supply.written
        const offer = { ...offerOf(parts, order, supply.current as Supply, delivery.isToBeInvited(call.member)), retryOf: call.retryOf }
        // The member was selected by the tags that it announces. An offer contains the ticket, so it is sent only if the member's
        // certificate allows those tags.
        const options = { timeoutMs, signal, allowedTags: parts.guard && selectedTagsOf(order) }
        if (image !== undefined) return await (await images()).offer(callee, { ...offer, image }, options)
        if (calls.isLive(call.member) && !featuresOf(order).every((feature) => calls.supports(call.member, feature)))
          throw fail('member-outdated', callee)
        return await calls.call(callee, DELIVERY_OFFER, withNeeds(offer), options)
      }
      case 'ask':
        return await calls.call(callee, DELIVERY_ASK, about, { timeoutMs, signal })
      case 'cancel': {
        const params = { ...about, error: call.error }
        const options = { timeoutMs, signal: closing }
        const { receipt } = await (image === undefined
          ? calls.call(callee, DELIVERY_CANCEL, params, options)
          : (await images()).cancel(callee, params, options))
        return receipt === undefined ? { state: 'unknown' } : { state: 'ended', receipt }
      }
    }
  } catch (thrown) {
    const error = serialiseError(thrown)
    log.debug({ delivery: order.id, member: call.member, call: call.method, reason: error.message }, 'a call to a receiver failed')
    return { state: 'failed', error }
  }
}

/** Caches `selectedTagsOf`, since a selector may list thousands of names and is needed for each offer. */
const SELECTED_TAGS: WeakMap<OrderRecord, Record<string, string[]>> = new WeakMap()

function selectedTagsOf(order: OrderRecord): Record<string, string[]> {
  let tags = SELECTED_TAGS.get(order)
  if (tags === undefined) {
    const terms = [...parseSelector(order.selector).terms].filter(([key]) => key !== 'name')
    tags = Object.fromEntries(terms.map(([key, values]) => [key, [...values]]))
    SELECTED_TAGS.set(order, tags)
  }
  return tags
}

function offerOf(parts: ReceiverCallParts, order: OrderRecord, { ticket, isTracker }: Supply, isInvited: boolean): OfferParams {
  const { calls, ledger, time, ranks, guard } = parts
  const { series, number } = order.lead ?? { series: ledger.series, number: order.givenAt }
  const signed = order.signed ?? guard?.sign(wordsOf(order, calls.selfName), termsOf(order))
  const ageMs = time.now() - order.givenAt
  return {
    ...offeredTermsOf(order),
    ...toldLead(order),
    ticket: isTracker && isInvited ? { ...ticket, multicastWaitMs: MULTICAST_WAIT_MS } : ticket,
    attempt: order.attempt,
    anewFrom: order.anewFrom,
    target: order.returnsTo === undefined ? undefined : { contentId: order.contentId ?? '', isTree: order.isTree !== false },
    orderTime: order.isRanked === true ? Math.max(order.rank ?? 0, ranks.now() ?? 0) : undefined,
    isStanding: order.standing && true,
    isThrough: order.standing === 'through' ? true : undefined,
    order: { series, number, ageMs: Math.max(0, ageMs) },
    remainingMs: hasTimeout(order) ? Math.max(0, order.timeoutMs - ageMs) : undefined,
    progressMs: isTracker && order.steps?.images === undefined ? 0 : RECEIVER_PROGRESS_MS,
    signed,
  }
}
