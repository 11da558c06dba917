/** Finds the machines that a new order is meant for, but that have stopped, retired or been revoked. */
import { isLive } from '../../../cluster/calls/member-calls.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import { isReceiver, namesOf, parseSelector } from '../../../cluster/membership/selector.ts'
import type { OrderGuard } from '../../../security/access/order-guard.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import { MAX_DEPARTED } from '../receivers.ts'

interface Parts {
  readonly calls: Calls
  readonly guard?: OrderGuard | undefined
}

/** A member that was alive for longer than this after its name was revoked has joined again. */
const SHUTTING_OUT_MS = 60_000

/** Lists the absent members that the selector `text` matches. Members in `receivers` get a receipt, and so need not be listed. */
export function absentOf(
  parts: Parts,
  text: string,
  receivers?: ReadonlySet<string>,
): Pick<OrderRecord, 'stopped' | 'departed' | 'revoked'> {
  const { calls } = parts
  const selector = parseSelector(text)
  const gone = calls
    .others()
    .filter((member) => !isLive(member) && member.status !== 'dead' && isReceiver(selector, member, calls.selfName))
  // Keep one name more than a warning shows, so that it can tell that there are others.
  const some = (names: readonly string[]): string[] => names.slice(0, MAX_DEPARTED + 1)
  const unlisted = gone.filter(({ name }) => !isRevoked(parts, name) && receivers?.has(name) !== true)
  const stopped = some(unlisted.flatMap(({ name, isStopped }) => (isStopped ? name : [])))
  const departed = some(unlisted.flatMap(({ name, isStopped }) => (isStopped ? [] : name)))
  const revoked = some([...new Set([...gone.map(({ name }) => name), ...namesOf(selector)])].filter((name) => isRevoked(parts, name)))
  return { ...(stopped.length > 0 && { stopped }), ...(departed.length > 0 && { departed }), ...(revoked.length > 0 && { revoked }) }
}

/** Whether an absent machine was revoked, and has not joined again since. */
export function isRevoked({ calls, guard }: Parts, name: string): boolean {
  const revokedForMs = guard?.revokedForMs(name)
  return revokedForMs !== undefined && !calls.isLive(name) && revokedForMs - calls.goneForMs(name) < SHUTTING_OUT_MS
}
