/** The receipt of a delivery, as far as the protocol reads it. The agent's receipts have more fields, which the machines pass on. */
import { isFault } from './fault.ts'

/** An error as it travels between nodes. */
export interface Failure {
  code: string
  message: string
  advice: string
  isRetryable: boolean
  params: Record<string, string | number>
}

/** How a delivery ended for one member. */
export interface MemberReceipt {
  member: string
  status: 'done' | 'failed' | 'left' | 'unreachable'
  error?: Failure
  contentId?: string
  path?: string
  /** Set if the member has run a hook. */
  hook?: { name: string; output: string; durationMs: number }
  totalBytes: number
  receivedBytes: number
  reusedBytes: number
  durationMs: number
  /** Milliseconds since 1970. */
  at: number
}

/** Whether a receipt says only that the member was not there. */
export function isAbsent({ status }: Pick<MemberReceipt, 'status'>): boolean {
  return status === 'left' || status === 'unreachable'
}

/** The reasons in the receipt of a member that is dead, or that is not listed. */
export const OFF_REASONS = { dead: 'it is dead', unknown: 'no member has that name' } as const

/** Whether a receipt says that the member was off. An absent member may also be alive, with a port that does not answer. */
export function wasOff({ status, error }: Pick<MemberReceipt, 'status' | 'error'>): boolean {
  const reason = error?.params['reason']
  return status === 'left' || (status === 'unreachable' && (reason === OFF_REASONS.dead || reason === OFF_REASONS.unknown))
}

/** Whether a member has failed for a reason that says nothing about the content, so that a rollout goes on. */
export function isDeclined({ error }: Pick<MemberReceipt, 'error'>): boolean {
  return error?.code === 'upgrade-refused' || error?.code === 'delivery-superseded'
}

/** Whether a member had written the content, or switched to it, before it heard that the order was over. */
export function wasTooLate({ status, hook }: Pick<MemberReceipt, 'status' | 'hook'>): boolean {
  return status === 'done' || hook !== undefined
}

/** Whether a member that was done has found after its start that the delivered files are gone, or that it runs another program. */
export function isLoss({ error }: Pick<MemberReceipt, 'error'>): boolean {
  return error?.code === 'delivered-files-missing' || (error?.code === 'upgrade-failed' && error.params['variant'] === 'given-up')
}

/** Whether a new ticket may fix the failure of a receiver. */
export function isHelpedByTicket({ status, error }: Pick<MemberReceipt, 'status' | 'error'>): boolean {
  return status === 'failed' && isFault(error, 'provider-gone', 'provider-empty', 'refusal')
}

/** Completes the sentence "It waits for …" about the file system at a mount point. */
export function hungDiskText(point: string): string {
  return `the file system at ${point}, which does not answer`
}

/** The params of the error `delivery-partial`. */
export type Shortfall = { failed: number; members: number; names: string }

/** The most members that an error names for one reason. */
const MAX_NAMED = 10

/** Counts the members that are not done, and names them by reason. Undefined if all are done. */
export function shortfallOf(
  members: readonly (readonly [name: string, receipt: MemberReceipt | null | undefined])[],
): Shortfall | undefined {
  const failed = members.filter(([, receipt]) => receipt?.status !== 'done')
  if (failed.length === 0) return undefined
  const byReason = new Map<string, string[]>()
  for (const [name, receipt] of failed) {
    const reason = receipt?.error?.code ?? receipt?.status ?? 'not reached'
    const names = byReason.get(reason) ?? []
    byReason.set(reason, names)
    names.push(name)
  }
  const named = [...byReason].toSorted(([, a], [, b]) => b.length - a.length).map(([reason, names]) => `${shorten(names)} (${reason})`)
  return { failed: failed.length, members: members.length, names: named.join(', ') }
}

function shorten(names: readonly string[]): string {
  const more = names.length - MAX_NAMED
  return more > 0 ? `${names.slice(0, MAX_NAMED).join(', ')} and ${more} more` : names.join(', ')
}
