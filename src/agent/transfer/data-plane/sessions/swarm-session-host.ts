/** The node as its sessions see it, which `swarm-sessions.ts` implements, and a session as its parts see it. */
import type { PeerInput, PeerLimits } from '../../../../core/swarm/peer-types.ts'
import type { TrackerLimits } from '../../../../core/swarm/planning/tracker-types.ts'
import type { SwarmPeer } from '../../../../core/swarm/peer.ts'
import type { StoredContent } from '../../store/contract.ts'
import type { SessionLanes } from '../lanes/session-lanes.ts'
import type { Link } from '../links/link.ts'
import type { ContentMulticast, MulticastPart } from '../multicast/content-multicast.ts'
import type { RateLimit } from '../rates/rate-limit.ts'
import type { BundleHost } from '../lanes/lane-bundle.ts'
import type { ManifestView } from './manifest-view.ts'
import type { ContentIo } from './content-io.ts'
import type { ReadAhead } from './read-ahead.ts'
import type { Arrivals } from './arrivals.ts'

export interface SessionHost<Session> {
  readonly name: string
  readonly address: string
  readonly zone: string
  readonly peerLimits: Partial<PeerLimits>
  readonly trackerLimits: Partial<TrackerLimits>
  readonly stallTimeoutMs: number
  /** A session that nobody uses ends after this long. */
  readonly idleMs: number
  /** Chunks of other contents may be on this disk. */
  readonly canReuse: boolean
  /** Undefined where it is turned off. */
  readonly multicast: MulticastPart | undefined
  readonly lanes: BundleHost
  now(): number
  linkTo(name: string): Link | undefined
  dial(address: string): Promise<Link>
  /** There is something to send on a link. */
  offer(link: Link, session: Session): void
  /** A read for a link is done: it may be filled again. */
  refill(link: Link): void
  /** The upload limit of a content. The session also counts its multicast traffic against it. */
  uploadLimitOf(swarmId: string): RateLimit
  /** The upload limit for all contents together; Infinity for none. */
  uploadBytesPerSec(): number
  /** The usual rate of this node's last transfers to members; undefined if there were none. */
  usualBytesPerSec(): number | undefined
  /** The bytes of all contents that this thread has sent. */
  uplinkBytes(): number
  /** Whether an order on this node follows the content's swarm. */
  isWatched(swarmId: string): boolean
  /** Bytes were sent by multicast: the upload rate holds for all together. */
  uploaded(bytes: number): void
  peerDropped(name: string, swarmId: string, reason: string): void
  becameMesh(swarmId: string): void
  /** Tells the tracker at the other end of a link that the peer `name` sent wrong bytes. */
  accuse(tracker: Link, swarmId: string, name: string): void
  /** Sends so many bytes of padding, and resolves with whether the other end could take more. Never rejects. */
  probe(link: Link, bytes: number): Promise<boolean>
  /** The session begins or ceases to use a link. */
  linkChanged(session: Session, link: Link): void
  sessionEnded(session: Session): void
}

/** `session.ts` implements and documents it. */
export interface SessionState {
  readonly host: SessionHost<this>
  readonly swarmId: string
  readonly stored: StoredContent
  readonly view: ManifestView
  readonly peer: SwarmPeer
  readonly io: ContentIo
  readonly readAhead: ReadAhead
  readonly lanes: SessionLanes
  readonly multicast: ContentMulticast | undefined
  readonly arrivals: Arrivals
  readonly sentBytes: number
  readonly uploadBytesPerSec: number
  readonly isEnded: boolean
  readonly isFinished: boolean
  handle(input: PeerInput): void
  flush(): void
  fail(error: unknown): void
}
