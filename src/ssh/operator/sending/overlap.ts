/**
 * Finds the hosts that another deploy has overwritten while this one was still at work on other hosts (docs/specs/23-ssh.md §9).
 *
 * Each host has its own lock, so two deploys can reach two hosts in opposite orders. A deploy therefore looks at its hosts again once the
 * last one is done. If the hosts end with different builds, the deploy that has written last sees that on a host that it had finished
 * before. No lock is held meanwhile, so no deploy waits for another one's hosts.
 *
 * The look reads only the first line of the list of delivered files. A dry run then decides, because two deploys may bring the same files,
 * or different ones to one directory.
 */
import { fail, serialiseError, type ErrorBody } from '../../../system/errors.ts'
import { awakeClock } from '../../../system/time/clock.ts'
import { within } from '../../../system/waiting.ts'
import type { Receipt } from '../../../agent/deliveries/orders/delivery-info.ts'
import { partialError } from '../../../agent/deliveries/orders/receivers.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { findingRecord } from '../direct/host-record.ts'
import type { LastEvent } from './ssh-events.ts'

/** A hook may have rebooted the host, which then does not answer. */
const LOOK_MS = 10_000
const SIGN = 'other-writer'

export interface LookSettings {
  /** The folder of `--ssh-cache`. */
  readonly cacheFolder: string | undefined
  /** A hook may change the delivered files, so that only a list of another delivery tells of one. */
  readonly hasHook: boolean
  /** This command has already removed its list. Otherwise a missing list tells of another deploy with `--ssh-clean`. */
  readonly isCleaned?: boolean
}

/** Whether another deploy may have written to a receipt's path since. `run` returns the output of a script on that host. Never rejects. */
export async function mayBeOverwritten(
  receipt: Receipt,
  settings: LookSettings,
  run: (script: string) => Promise<string>,
): Promise<boolean> {
  const { path, contentId } = receipt
  if (path === undefined || contentId === undefined) return false
  const { hasHook, isCleaned = false } = settings
  const isUnchanged = hasHook
    ? isCleaned
      ? ':'
      : '[ -n "$newest" ]'
    : '[ -n "$newest" ] && ! { [ -f "$real" ] && [ "$real" -nt "$newest" ]; }'
  const script = `exec 2>/dev/null; say() { [ "$1" != other-user ] || echo ${SIGN}; }
uid=$(id); uid=\${uid#uid=}; uid=\${uid%%[!0-9]*}; home=$(pwd -P); real=${shellWord(path)}
${findingRecord(settings.cacheFolder, [], false)}
[ -z "$newest" ] || { read -r line <"$newest"; case $line in *${shellWord(`"content":"${contentId}"`)}*) ;; *) echo ${SIGN} ;; esac; }
${isUnchanged} || [ ! -e "$real" ] || echo ${SIGN}`
  // A host that is lost by now has got its files, and tells nothing else.
  const output = await within(awakeClock, LOOK_MS, run(script)).catch(() => undefined)
  return output?.includes(SIGN) === true
}

/** Whether the receipt of a dry run shows that the host has the source. */
export function isInPlace({ status, preview }: Pick<Receipt, 'status' | 'preview'>): boolean {
  return status === 'done' && preview !== undefined && preview.written.count + preview.replaced.count + preview.removed.count === 0
}

export function overlapError({ path = '' }: Receipt): ErrorBody {
  return serialiseError(fail('deploy-overlapped', { path }))
}

/** The last event of a delivery that was done, after these hosts have been overwritten. */
export function withOverwritten(last: LastEvent, hosts: readonly string[]): LastEvent {
  const { delivery } = last
  const members = delivery.members.map((one) =>
    hosts.includes(one.name) ? { ...one, receipt: { ...one.receipt!, status: 'failed' as const, error: overlapError(one.receipt!) } } : one,
  )
  const receipts = Object.fromEntries(members.map(({ name, receipt }) => [name, receipt!]))
  const partial = partialError({ createdAt: delivery.createdAt, members: receipts })
  const error = partial && serialiseError(partial)
  return error === undefined ? last : { event: 'error', error, delivery: { ...delivery, state: 'failed', members, error } }
}
