/** Removes from a delivery all that its viewer may not see (viewers.ts). */
import { fail, serialiseError } from '../../../../system/errors.ts'
import type { DeliveryInfo, DeliveryMember, Receipt } from '../delivery-info.ts'
import type { Shown } from '../failover/failover-messages.ts'
import { TO_SEE_ALL } from './viewers.ts'

/** Leaves a member its own receipt. The state stays that of the whole delivery, so the member never takes a failure for a success. */
export function withOwnReceipt(shown: Shown, member: string, { state, error }: Pick<DeliveryInfo, 'state' | 'error'>): Shown {
  const members = shown.members.filter(({ name }) => name === member)
  if (members.length === shown.members.length && shown.order.stopped === undefined) return shown
  const { stopped: _stopped, ended, warnings = [], ...order } = shown.order
  const told = error && { error: error.code === 'cancelled' ? error : shortfallOf(shown.members) }
  const end = ended && { ended: { at: ended.at, isCancelled: ended.isCancelled, sentBytes: 0, ...told } }
  return {
    order: { ...order, ...end, warnings: [...warnings, `Only the receipt of ${member} is shown. ${TO_SEE_ALL}`] },
    members,
    sentBytes: 0,
    validity: shown.validity,
    outcome: { state, ...told },
  }
}

/** Leaves what a new order at the same place has to know: the steps of the earlier one, and how it has ended on each member. */
export function asOutline({ order, members, validity }: Shown): Shown {
  const { archive: _archive, warnings: _warnings, ended, ...rest } = order
  const end = ended && { ended: { at: ended.at, isCancelled: ended.isCancelled, sentBytes: 0 } }
  return {
    order: { ...rest, ...end, source: { kind: 'id', id: '' } },
    members: members.map(({ name, state, receipt }) => ({ name, state, haveBytes: 0, receipt: receipt && outlineOf(receipt) })),
    sentBytes: 0,
    validity,
  }
}

function outlineOf({ member, status, error, hook, totalBytes, at }: Receipt): Receipt {
  return {
    ...{ member, status, totalBytes, at, receivedBytes: 0, reusedBytes: 0, durationMs: 0 },
    error: error && { code: error.code, message: '', advice: '', isRetryable: error.isRetryable, params: {} },
    hook: hook && { name: hook.name, output: '', durationMs: 0 },
  }
}

/** The error of a delivery quotes the receipts of its members, so this one only counts them. */
function shortfallOf(members: readonly DeliveryMember[]): NonNullable<DeliveryInfo['error']> {
  const failed = members.filter(({ receipt }) => receipt?.status !== 'done').length
  return serialiseError(fail('delivery-partial', { failed, members: members.length, names: 'ask a seed for their names' }))
}
