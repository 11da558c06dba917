/** The call by which a node asks another for its wall clock, to judge the age of that node's events (docs/specs/14-access.md §7). */
import type { Clock } from '../../../system/time/clock.ts'
import { nothing, time } from '../../cluster/calls/call-fields.ts'
import { ifTooOld } from '../../cluster/calls/compat/unknown-calls.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import { nodeCall } from '../../cluster/calls/node-call.ts'

const NODE_TIME = nodeCall('node.time', nothing, time)
const TIMEOUT_MS = 3000

/** Answers the call, and returns the function that makes it. That gives undefined for a member that does not answer. */
export function serveClock(calls: Calls, clock: Pick<Clock, 'now'>): (member: string) => Promise<number | undefined> {
  calls.handle(NODE_TIME, async () => clock.now())
  return (name) => calls.call({ name }, NODE_TIME, {}, { timeoutMs: TIMEOUT_MS }).catch(() => undefined)
}

/** Whether a member says that it does not know the call, which came with signed replies. Gossip cannot forge that answer. */
export function lacksClock(calls: Calls, name: string): Promise<boolean> {
  return calls
    .call({ name }, NODE_TIME, {}, { timeoutMs: TIMEOUT_MS })
    .then(
      () => false,
      ifTooOld(NODE_TIME, () => true),
    )
    .catch(() => false) // A member that cannot be reached has proved nothing.
}
