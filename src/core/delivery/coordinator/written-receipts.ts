/** The receipts that the coordinator writes for members that cannot write their own. */
import { isOutboundAddress } from '../../lib/outbound-address.ts'
import { hungDiskText, OFF_REASONS, type Failure, type MemberReceipt } from '../receipt.ts'
import type { CoordinatorOptions } from './coordinator-types.ts'
import type { Recipient } from './roster.ts'

type Moment = { readonly options: CoordinatorOptions; readonly now: number }

const DOUBT = 'The member had its turn and has not answered since, so it may have switched.'

export function failedReceipt({ options: { order, clockAt }, now }: Moment, { name, haveBytes }: Recipient, error: Failure): MemberReceipt {
  return {
    member: name,
    status: 'failed',
    error,
    totalBytes: order.totalBytes ?? 0,
    receivedBytes: haveBytes,
    reusedBytes: 0,
    durationMs: Math.max(0, now - order.givenAt),
    at: clockAt(now),
  }
}

/** The receipt for a member that has left, is dead or is unknown. */
export function absentReceipt(moment: Moment, recipient: Recipient): MemberReceipt {
  const { members, describe } = moment.options
  const { name } = recipient
  const member = members.get(name)
  if (member?.loss !== undefined) return { ...failedReceipt(moment, recipient, member.loss), status: 'unreachable' }
  if (member?.status !== 'left') return unreachable(moment, recipient, OFF_REASONS[member === undefined ? 'unknown' : 'dead'])
  const params = member.isStopped === true ? { name, stopped: ': its agent is stopped' } : { name }
  return { ...failedReceipt(moment, recipient, describe({ code: 'member-left', params })), status: 'left' }
}

/** The receipt for a member that has gone during its switch. The content may be the cause, so it has failed, and is not merely absent. */
export function vanishedReceipt(moment: Moment, recipient: Recipient): MemberReceipt {
  return { ...unreachable(moment, recipient, 'it has gone during its switch, and has not come back'), status: 'failed' }
}

/** The receipt for a live member whose port does not answer. */
export function unreachedReceipt(moment: Moment, recipient: Recipient, { params, message }: Failure): MemberReceipt {
  const reason = params['reason'] ?? message
  if (isOutboundAddress(moment.options.members.get(recipient.name)?.address ?? ''))
    return unreachable(moment, recipient, `it is alive, and its connections fail (${reason}); polycast doctor ${recipient.name} says why`)
  return unreachable(moment, recipient, `it is alive, and its TCP port for deliveries does not answer (${reason})`)
}

/** The receipt for a stalled member that no other ticket can help. `why` says why the search for another ticket failed. */
export function stalledReceipt(moment: Moment, recipient: Recipient, own: MemberReceipt, why: Failure): MemberReceipt {
  if (['path-changed', 'path-not-found', 'source-changed'].includes(why.code)) return failedReceipt(moment, recipient, why)
  if (own.error === undefined || why.code === own.error.code || why.code === 'content-not-found') return own
  // The member's own code stays, because it tells a later coordinator that a ticket may still help.
  return { ...own, error: { ...own.error, message: `${own.error.message} ${why.message}` } }
}

/** The receipt for a member that had its turn, and has not answered the recall. */
export function unconfirmedReceipt(receipt: MemberReceipt): MemberReceipt {
  const { error } = receipt
  return error === undefined ? receipt : { ...receipt, error: { ...error, message: `${error.message} ${DOUBT}` } }
}

export function isUnconfirmed({ error }: Pick<MemberReceipt, 'error'>): boolean {
  return error?.message.endsWith(DOUBT) === true
}

export function timeoutReceipt(moment: Moment, recipient: Recipient): MemberReceipt {
  if (!recipient.isLive) return absentReceipt(moment, recipient)
  const { order, describe } = moment.options
  const total = (order.archive === undefined ? order.totalBytes : order.expectedBytes) ?? 'unknown'
  const params = { timeoutMs: order.timeoutMs, have: recipient.haveBytes, total }
  const { name, unreachedFor, hungDisk } = recipient
  const hint =
    unreachedFor === undefined
      ? hungDisk && `. It was waiting for ${hungDiskText(hungDisk)}`
      : `. Its port for deliveries does not answer (${unreachedFor}): polycast doctor ${name} says why`
  return failedReceipt(moment, recipient, describe({ code: 'delivery-timeout', params: hint === undefined ? params : { ...params, hint } }))
}

/**
 * When members go back by their own histories, an undo can bring one member to a different release than
 * the others. Returns a failed receipt for that member, and undefined in any other case.
 */
export function strayReceipt(
  { options: { order, describe } }: Moment,
  receipt: MemberReceipt,
  contentId: string | undefined = order.contentId,
): MemberReceipt | undefined {
  const undoes = order.steps?.undoes
  if (undoes === undefined || receipt.status !== 'done' || contentId === undefined || receipt.contentId === contentId) return undefined
  const reason = `${receipt.member} has gone back by its own history, and does not run the same release as the others`
  const params = { id: undoes, path: receipt.path ?? 'its destination', reason, hint: 'Send the release that is to run.' }
  return { ...receipt, status: 'failed', error: describe({ code: 'undo-impossible', params }) }
}

function unreachable(moment: Moment, recipient: Recipient, reason: string): MemberReceipt {
  const { members, describe } = moment.options
  const member = members.get(recipient.name)
  const address = member === undefined || isOutboundAddress(member.address) ? recipient.name : `${recipient.name} (${member.address})`
  return {
    ...failedReceipt(moment, recipient, describe({ code: 'member-unreachable', params: { address, reason } })),
    status: 'unreachable',
  }
}
