/** One destination while a call works at it: the parts that staging, switching and tidying share. */
import type { DeliveredRecords } from '../../../outputs/delivered.ts'
import type { LockOwner } from '../../../outputs/placing.ts'
import type { ServiceLog } from '../../cluster/calls/member-calls.ts'
import type { History, Switch } from './history.ts'
import type { Hooks } from './hooks.ts'
import type { Layout } from './release-layout.ts'

export interface Workspace {
  readonly layout: Layout
  /** Read when the call began. The call changes it and writes it back. */
  readonly history: History
  readonly hooks: Hooks
  readonly log: ServiceLog
  readonly records: DeliveredRecords
  /** This member. Others may share the destination. */
  readonly writer: LockOwner
  /** The folders that other logins of a group had made when the call began. */
  readonly othersFolders: ReadonlySet<string>
}

/** Whether another member that shares the destination has made a switch. */
export function isOthers({ writer }: Workspace, { member = writer.name }: Switch): boolean {
  return member !== writer.name
}
