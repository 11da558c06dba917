/** The dependencies and counters that the parts of the RPC server share. */
import type { CodedLog } from '../../monitoring/coded-log.ts'
import type { Clock } from '../../../system/time/clock.ts'
import type { Gossip } from '../gossip/gossip.ts'
import type { LogRing } from './log-tap.ts'

/** Everything that commands need. */
export interface RpcParts {
  readonly gossip: Gossip
  readonly log: CodedLog
  /** For the deadlines of queries, and the timeouts of connections. */
  readonly clock: Clock
  /** The source of lines for `monitor`. Without it a monitor stays empty. */
  readonly logTap: LogRing | undefined
  /** The key that clients must send. If undefined, any client that reaches the port may give commands. */
  readonly authKey: string | undefined
  /** Whether gossip is encrypted, for `stats`. */
  readonly isEncrypted: boolean
  /** Called after a client made the node leave, once the response is written. */
  readonly onLeft: () => void
  readonly counters: RpcCounters
}

/** Totals since the server started. */
export interface RpcCounters {
  /** Connections taken, and refused because there were too many. */
  accepted: number
  refused: number
  /** Commands that were carried out. */
  requests: number
  /** Connections closed for a malformed request, and for a handshake or authentication that came too late. */
  malformed: number
  late: number
  /** Connections ended because the client did not read. */
  closedForQueue: number
  /** Streams, monitors and queries refused at the limit; and incoming queries dropped at the limit before the client answered. */
  refusedStreams: number
  forgottenQueries: number
}

export function newCounters(): RpcCounters {
  return { accepted: 0, refused: 0, requests: 0, malformed: 0, late: 0, closedForQueue: 0, refusedStreams: 0, forgottenQueries: 0 }
}
