/** The parts of a data node that most of its other parts need. `DataNode` makes them. */
import type { LogFunction } from '../../monitoring/coded-log.ts'
import type { Budget } from '../../../system/memory/memory-budget.ts'
import type { DataPlaneStats } from '../../monitoring/metrics.ts'
import type { Clock } from '../../../system/time/clock.ts'
import type { Store } from '../store/contract.ts'
import type { WorkerOptions } from './data-plane-protocol.ts'
import type { LinkCalls } from './links/link-calls.ts'
import type { Link } from './links/link.ts'
import type { SwarmPasses } from './links/swarm-passes.ts'
import type { MulticastPart } from './multicast/multicast-hosts.ts'
import type { LinkRate } from './plane-types.ts'
import type { OffsiteLimits } from './rates/offsite-limits.ts'
import type { Precedence } from './rates/precedence.ts'
import type { RateLimit } from './rates/rate-limit.ts'
import type { SavedState } from './rest/saved-state.ts'
import type { NodeSharing } from './sharing/node-sharing.ts'

export interface NodeParts {
  /** The settings at the start of the thread. Address, port, zone and priority are updated when they change. */
  readonly options: WorkerOptions
  /** The state that the previous thread saved. */
  readonly earlier: SavedState
  /** The counters since the start of the agent. The parts add to them. */
  readonly counts: DataPlaneStats
  /** The rate limits for all contents together. */
  readonly uploadLimit: RateLimit
  readonly downloadLimit: RateLimit
  readonly sharing: NodeSharing
  readonly offsite: OffsiteLimits
  readonly precedence: Precedence
  /** Undefined if multicast is turned off. */
  readonly multicast: MulticastPart | undefined
  /** Undefined outside a secured cluster. */
  readonly passes: SwarmPasses | undefined
  readonly calls: LinkCalls
  readonly budget: Budget
  readonly store: () => Store
  /** The address at which others reach this node; empty while it has none. */
  readonly address: () => string
  readonly linkRates: () => readonly LinkRate[]
  readonly linkTo: (name: string) => Link | undefined
  /** The zone that this node announces to trackers. For an outbound member it is its site. */
  readonly zone: () => string
  /** Dials a peer. `isOptional` says that other peers can do its work, so a costly way to reach it is not tried. */
  readonly dial: (address: string, name?: string, isOptional?: boolean) => Promise<Link>
  /** Starts the node's tick. Call it when a session, a watch or a transfer has begun. */
  readonly wake: () => void
  /** The time of rates, measurements and the machines of core, ms. */
  readonly now: () => number
  /**
   * The clock of the fixed timeouts that give work up. Real sockets need `now` to run, but a test can stop this clock, so that a starved
   * machine only makes the test slower. The times of the two cannot be compared.
   */
  readonly timeouts: Clock
  readonly log: LogFunction
}
