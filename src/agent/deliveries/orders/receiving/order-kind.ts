/** The kinds of order. They share the receiver's protocol, and differ only in what they fetch and in their final step. */
import type { StepResult } from '../../../../core/delivery/receiver/receiver-types.ts'
import type { Priority } from '../../../../core/lib/priority.ts'
import type { LockOwner, OutputRequest } from '../../../../outputs/placing.ts'
import type { OrderGuard } from '../../../security/access/order-guard.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import type { SteadyTime } from '../../../../system/time/steady-time.ts'
import type { Calls, ServiceLog } from '../../../cluster/calls/member-calls.ts'
import type { Transfers } from '../../contents/transfers.ts'
import type { Updates } from '../../contents/updates/updates.ts'
import type { DataPlane } from '../../../transfer/data-plane/data-plane.ts'
import type { Hooks } from '../../releases/hooks.ts'
import type { ReleasePlace, Releases } from '../../releases/releases.ts'
import type { Receipt } from '../delivery-info.ts'
import type { Ledger } from '../ledger/ledger.ts'
import type { ImageKind } from '../image-kind.ts'
import type { OwnProgram } from '../../upgrades/own-program.ts'

export interface ReceivingParts {
  readonly dataPlane: DataPlane
  readonly ledger: Ledger
  readonly calls: Calls
  readonly clock: Clock
  readonly time: SteadyTime
  readonly log: ServiceLog
  readonly defaultPriority: () => Priority
  readonly transfers: Transfers
  readonly updates?: Updates
  readonly hooks: Hooks
  /** Undefined if the agent cannot be upgraded. */
  readonly program?: OwnProgram
  /** The deliveries that a timetable holds back at the moment: all, or those from other sites. */
  readonly pausedWays?: () => 'all' | 'offsite' | undefined
  /** Called after a release or an undo has ended here. */
  readonly onReleased: () => void
  readonly images: () => Promise<ImageKind>
  readonly releases: () => Promise<Releases>
  /** Counts the orders that have written something in the life of this process. */
  readonly writes: { count: number }
  /** Directories below which deliveries may be written; relative destinations are below the first. */
  readonly destRoots: readonly string[]
  readonly dataDirectory: string
  readonly realDataDirectory: string
  readonly writer: LockOwner
  /**
   * Set if the node serves a login over ssh, which may share a destination with other logins. These are told `writerName` while they wait.
   * `lists` and `rescueRoots` go into each `OutputRequest`, and hold for the command's destination.
   */
  readonly login?:
    | {
        readonly writerName: string
        readonly lists: Pick<OutputRequest, 'otherUsers' | 'keepsNoList'>
        readonly rescueRoots: readonly string[]
      }
    | undefined
  readonly callTimeoutMs: number
  /** Set in a secured cluster. */
  readonly guard?: OrderGuard
}

/** The fields of a receipt that a step decides. */
export type Outcome = Partial<Receipt>

/** The result of a fetch. An order without a `final` step is done with it. */
export interface Fetched {
  readonly outcome?: Outcome
  readonly final?: FinalStep
  /** For an order without a final step that still competes with others, or has to start over. */
  readonly result?: Omit<StepResult<Receipt>, 'receipt'>
}

/** The change of a destination. The receiver decides whether and when it is made. */
export interface FinalStep {
  readonly place: ReleasePlace
  /** Set if the order competes with others for the place. */
  readonly contentId?: string
  /** Whether the content has disappeared since it was fetched. */
  readonly isGone?: () => Promise<boolean>
  /** Readies a release for its switch, or checks a file. An outcome that has failed ends the order. */
  readonly before?: (isFirst: boolean) => Promise<Outcome>
  /** Changes the destination. `spared` lists the paths inside it that newer orders have written. */
  readonly apply: (spared: readonly string[]) => Promise<Outcome>
  readonly runHook?: () => Promise<Outcome>
}

/** The work of one order. Its steps end soon after the run's signal aborts, unless they write. */
export interface OrderKind {
  /** Checks what can be checked before the fetch. Returns the path for which the order competes with others. */
  readonly prepare?: () => Promise<string>
  readonly fetch: () => Promise<Fetched>
  /** Removes the bytes that were staged for a final step that will not come. Never rejects. */
  readonly abandon?: () => Promise<void>
}
