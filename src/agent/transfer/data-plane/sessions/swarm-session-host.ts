/** The node as its sessions see it, which `swarm-sessions.ts` implements, and a session as its parts see it. */
import type { Priority } from '../../../../core/lib/priority.ts'
import type { SessionLanes } from '../lanes/session-lanes.ts'
import type { Link } from '../links/link.ts'
import type { ContentMulticast } from '../multicast/content-multicast.ts'
import type { RateLimit } from '../rates/rate-limit.ts'
import type { SessionPriority } from '../rates/session-priority.ts'
import type { LongPaths } from '../paths/long-paths.ts'
import type { BundleHost } from '../lanes/lane-bundle.ts'
import type { ReadAhead } from './read-ahead.ts'
import type { Arrivals } from './arrivals.ts'
import type { NodeParts } from '../node-parts.ts'
import type { Pump, PumpedSession } from '../rates/pump.ts'
import type { Yielding } from '../../../../core/lib/priority.ts'
import type { PeerBytes } from '../meters/peer-bytes.ts'
import type { MulticastSession } from '../multicast/multicast-hosts.ts'

export interface SessionHost<Session> extends NodeParts {
  readonly lanes: BundleHost
  readonly paths: LongPaths
  readonly pump: Pump
  /** The upload limit of a content. The session also counts its multicast traffic against it. */
  uploadLimitOf(swarmId: string): RateLimit
  /** The priorities that the content's users on this node name. */
  prioritiesOf(swarmId: string): Priority[]
  priorityChanged(session: Session): void
  /** Whether an order on this node follows the content's swarm. */
  isWatched(swarmId: string): boolean
  /** Whether a running delivery of the content has turned compression off. */
  isUncompressed(swarmId: string): boolean
  /** The session begins or ceases to use a link. */
  linkChanged(session: Session, link: Link): void
  sessionEnded(session: Session): void
}

/** A session as its parts see it. `session.ts` implements and documents the members. */
export interface SessionState extends Omit<MulticastSession, 'host' | 'peers' | 'intake'>, Pick<PumpedSession, 'sendNext'> {
  readonly host: SessionHost<this>
  readonly priorities: SessionPriority<Link>
  readonly peerBytes: PeerBytes
  readonly readAhead: ReadAhead
  readonly lanes: SessionLanes
  readonly multicast: ContentMulticast | undefined
  readonly arrivals: Arrivals
  readonly yielding: Yielding | undefined
  readonly isEnded: boolean
  readonly isFinished: boolean
  fail(error: unknown): void
}
