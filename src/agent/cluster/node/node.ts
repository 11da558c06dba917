/** The parts of a running node that all of its services share. A service takes the whole value, or picks the fields that it needs. */
import { setMaxListeners } from 'node:events'
import { join } from 'node:path'
import type { Priority } from '../../../core/lib/priority.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { SteadyTime, type TimeMark, type Uptime } from '../../../system/time/steady-time.ts'
import { Calls, type ServiceLog } from '../calls/member-calls.ts'
import type { DataPlane } from '../../transfer/data-plane/data-plane.ts'
import type { MemberView } from '../membership/membership.ts'
import { Records } from '../records/records.ts'

export interface Node {
  readonly dataDirectory: string
  readonly dataPlane: DataPlane
  /** The members, and calls to them. */
  readonly calls: Calls
  /** Small facts with copies on other nodes. */
  readonly records: Records
  readonly clock: Clock
  readonly time: SteadyTime
  readonly log: ServiceLog
  readonly isSecured: boolean
  /** The node lives for one command. Its orders and records end with it, so they are not synced. */
  readonly isTemporary?: boolean
  /** The option `priority`, which a reload may change. */
  readonly defaultPriority: () => Priority
  /** Resolves when the other members are known, or the wait for them has timed out. */
  readonly joined: Promise<void>
  /** Aborts when the node's services stop. */
  readonly closing: AbortSignal
}

export interface NodeOptions extends Omit<Node, 'calls' | 'records' | 'time'> {
  readonly membership: MemberView
  readonly uptime: Uptime
  /** The steady time that the last process recorded. */
  readonly timeMark: TimeMark | undefined
}

/** Calls of other nodes wait until `calls.answer` is called. Errors: data-dir-unusable, no-space. */
export async function openNode({ membership, uptime, timeMark, ...given }: NodeOptions): Promise<Node> {
  // Every running call listens to this signal.
  setMaxListeners(0, given.closing)
  const time = new SteadyTime(given.clock, uptime, timeMark)
  const calls = new Calls(given.dataPlane, membership, () => time.now(), given.closing)
  const records = await Records.open(join(given.dataDirectory, 'records'), { ...given, calls, time })
  return { ...given, calls, time, records }
}
