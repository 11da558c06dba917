/** A content's session as the two sides of multicast see it. Their types come from here, and their tests supply fakes. */
import type { Priority, Yielding } from '../../../../core/lib/priority.ts'
import type { ManifestPart } from '../../../../core/swarm/frames.ts'
import { PROGRESS_QUESTION } from '../../../../core/multicast/choice/progress-report.ts'
import type { PeerInput } from '../../../../core/swarm/peer-types.ts'
import type { SwarmPeer } from '../../../../core/swarm/peer.ts'
import type { SwarmTracker } from '../../../../core/swarm/planning/tracker.ts'
import type { TrackedPeer } from '../../../../core/swarm/planning/tracker-types.ts'
import type { LogFunction } from '../../../monitoring/coded-log.ts'
import type { DataPlaneStats } from '../../../monitoring/metrics.ts'
import { affordable } from '../../../../system/memory/process-limits.ts'
import type { MulticastSessions } from '../../multicast/session/session-client.ts'
import type { StoredContent } from '../../store/contract.ts'
import type { Compressor } from '../compression/compressor.ts'
import type { SessionCompression } from '../compression/session-compression.ts'
import type { MulticastSettings } from '../data-plane-protocol.ts'
import type { Link } from '../links/link.ts'
import type { BusyMeter } from '../meters/busy-meter.ts'
import type { ReachedNode } from '../plane-types.ts'
import type { LinkCalls } from '../links/link-calls.ts'
import type { OffsiteLimits } from '../rates/offsite-limits.ts'
import type { Precedence } from '../rates/precedence.ts'
import type { NodeSharing } from '../sharing/node-sharing.ts'
import type { RateLimit } from '../rates/rate-limit.ts'
import type { ContentIo } from '../sessions/content-io.ts'
import type { ManifestView } from '../sessions/manifest-view.ts'
import type { TrackerContact } from '../sessions/tracker-contact.ts'
import type { LimitShares } from './limit-shares.ts'
import { ContentBlocks, type BlockContent, type BlockSource } from './multicast-blocks.ts'
import type { Findings } from './network-findings.ts'

/** The multicast state that all contents of a node share. Settings, reach and keys are replaced when they change. */
export interface MulticastPart {
  settings: MulticastSettings
  reached: readonly ReachedNode[]
  /** The group's keys, the primary one first. */
  keys: readonly Uint8Array[]
  readonly sessions: MulticastSessions
  readonly findings: Findings
  readonly shares: LimitShares
}

/** The parts of a session that multicast uses. `Session` and its parts document them. */
export interface MulticastSession {
  readonly host: {
    readonly counts: DataPlaneStats
    readonly uploadLimit: RateLimit
    readonly offsite: OffsiteLimits
    readonly precedence: Precedence
    readonly sharing: NodeSharing
    readonly calls: LinkCalls
    readonly log: LogFunction
    readonly now: () => number
  }
  readonly priority: Priority | undefined
  readonly yielding: Yielding | undefined
  readonly swarmId: string
  readonly stored: StoredContent
  readonly view: ManifestView
  readonly peer: SwarmPeer
  readonly io: ContentIo
  readonly compression: SessionCompression
  readonly uploadLimit: RateLimit
  readonly uploadBytesPerSec: number
  readonly peers: {
    readonly tracker: SwarmTracker | undefined
    readonly contact: TrackerContact
    readonly links: Iterable<Link>
    invite(name: string, invitation: Uint8Array): boolean
    takesCompressed(name: string): boolean
  }
  readonly intake: {
    readonly isSearched: boolean
    readonly isSupplied: boolean
    multicastBytes: number
    hold(by: 'multicast', fromChunk: number): void
    brought(firstChunk: number, count: number, parts: readonly Uint8Array[]): void
  }
  sentBytes: number
  handle(input: PeerInput): void
  flush(): void
}

/** A receiver as the tracker knows it. */
export type Candidate = Pick<TrackedPeer, 'id' | 'haveBytes' | 'isComplete'>
/** Calls back after `ms`. The returned function cancels. */
export type After = (ms: number, what: () => void) => () => void
export type IntakeHost = ReturnType<typeof intakeHostOf>
export type OriginHost = ReturnType<typeof originHostOf>

/** The one byte of an `invite` by which the origin announces an invitation. */
export const INVITATION_FOLLOWS = 4
/** While more bytes than this wait to be written to the disk, chunks from a multicast session are dropped. */
const MAX_UNWRITTEN_BYTES = affordable(64 * 1024 * 1024)

/** `needs` gives the list of needs for the origin. It waits a limited time for the search of this node's disk. */
export function intakeHostOf(part: MulticastPart, session: MulticastSession, after: After, needs: () => Promise<Uint8Array>) {
  const { view, peer, intake, io, compression } = session
  return {
    ...commonOf(part, session, after),
    name: peer.options.id,
    ttl: part.settings.ttl,
    needs,
    keys: () => part.keys,
    content: () => ({ bytes: view.manifest.expectedBytes, isLive: view.isLive }),
    get knownChunks() {
      return view.knownChunks
    },
    chunkBytes: (chunk: number) => view.manifest.chunkBytes(chunk),
    isMissing: (chunk: number) => chunk >= peer.have.length || !peer.have.has(chunk),
    isDone: () => peer.isDone,
    /** Whether any chunks that the manifest already lists are missing. */
    isLacking: () => Math.max(peer.wantedFrom, peer.have.nextClear(peer.wantedFrom)) < view.knownChunks,
    /** Leaves the missing chunks from `fromChunk` on to multicast. With Infinity, none are left to it. */
    hold: (fromChunk: number) => intake.hold('multicast', fromChunk),
    acceptManifest: (piece: ManifestPart) => {
      // A faulty piece is ignored. No neighbour is to blame, and the swarm brings the right one.
      view.acceptManifest(piece)
      session.handle({ type: 'manifest-grew' })
    },
    /**
     * Takes consecutive, unverified chunks that are known and missing. Their bytes come in parts, and are copied. On the wire they had
     * `share` of their length.
     */
    bring: (firstChunk: number, count: number, parts: readonly Uint8Array[], share: number) => {
      // The disk is far behind, so the chunks are dropped. They come later by the swarm, which can wait for the disk.
      if (io.unwrittenBytes > MAX_UNWRITTEN_BYTES) return
      for (const { length } of parts) intake.multicastBytes += length
      const before = peer.status().receivedBytes
      intake.brought(firstChunk, count, parts)
      compression.savedReceivedBytes += Math.round((1 - share) * (peer.status().receivedBytes - before))
    },
    /** Tells the origin that this node gets nothing from the session. */
    decline: () => tellOrigin(session, new Uint8Array(0)),
  }
}

/** The receivers in `abstaining` make the content themselves, and are not invited. */
export function originHostOf(
  part: MulticastPart,
  session: MulticastSession,
  after: After,
  busy: BusyMeter,
  abstaining: ReadonlySet<string>,
) {
  const { settings, findings, shares } = part
  const { host, stored, view, peer, peers, compression } = session
  const content: BlockContent = {
    view,
    have: () => stored.have,
    isDone: () => peer.isDone,
    readBytes: (offset, length) => stored.readBytes(offset, length),
    handedOut: (firstChunk, count) => session.handle({ type: 'handed-out', firstChunk, count }),
  }
  let multicastBytes = 0
  return {
    ...commonOf(part, session, after),
    ...{ settings, findings, shares },
    /** The option `multicast-rate`, which a reload may change. */
    maxBytesPerSec: () => part.settings.rateBytesPerSec || Infinity,
    /**
     * Whether measurement decides between swarm and multicast.
     * Topics and streams go at their source's pace, so their rates cannot be compared.
     */
    isChoosing: settings.use === 'auto' && !view.isLive,
    /** The swarm's figures at the origin. */
    swarmSample: () => {
      const sentBytes = session.sentBytes - multicastBytes
      let acknowledgedBytes = sentBytes
      for (const link of peers.links) acknowledgedBytes -= link.window.underWayBytes / compression.shareOn(link)
      const runBytes = (peer.load.frameRuns ?? 1) * view.runChunks * view.manifest.averageBytes
      return { sentBytes, acknowledgedBytes, runBytes, readableBytes: peer.status().haveBytes, isOriginBusy: busy.isBusy(host.now()) }
    },
    askProgress: (name: string): unknown => peers.invite(name, Uint8Array.of(PROGRESS_QUESTION)),
    /** Tells a receiver that an invitation is coming. */
    announce: (name: string): unknown => peers.invite(name, Uint8Array.of(INVITATION_FOLLOWS)),
    invite: (name: string, invitation: Uint8Array) => peers.invite(name, invitation),
    reached: () => part.reached,
    /** The primary key of the group; undefined where nothing is encrypted. */
    key: () => part.keys[0],
    candidates: (): Iterable<Candidate> =>
      (peers.tracker?.peers() ?? []).filter((one) => !abstaining.has(one.id) && !isLimitedOffsite(session, one)),
    totalBytes: () => view.manifest.expectedBytes,
    /** Creates the source of one session's blocks. */
    blocks: (blockBytes: number): BlockSource => new ContentBlocks(content, blockBytes),
    compressor: compression.compressor as Pick<Compressor, 'wantsNext' | 'compress'>,
    takesCompressed: (name: string) => peers.takesCompressed(name),
    /** Counts bytes that compression has kept out of a session. */
    saved: (bytes: number) => {
      multicastBytes += bytes
      session.sentBytes += bytes
      compression.savedSentBytes += bytes
    },
    /** Reports the receivers that currently get the content by multicast. */
    covered: (ids: ReadonlySet<string>) => {
      peers.tracker?.handle({ type: 'covered', ids }, host.now())
      session.flush()
    },
    /** Counts bytes that a session has sent, also against the rate limits. */
    sent: (bytes: number) => {
      multicastBytes += bytes
      session.sentBytes += bytes
      host.uploadLimit.take(bytes)
      session.uploadLimit.take(bytes)
    },
    /** The most that may be sent of the content now, all sessions together; Infinity for no limit. */
    uploadBytesPerSec: () => session.uploadBytesPerSec,
    spareBytesPerSec: () => spareBytesPerSec(session, 'up', settings.mode !== 'fixed'),
    isLow: () => session.priority === 'low',
    isYielding: () => session.yielding !== undefined,
  }
}

/**
 * The rate that other traffic leaves to a content on this node's link; Infinity for no limit. Foreign traffic counts only for the priority
 * low, or with `isSharing`. A sender needs that, because TCP keeps too few packets in its own interface to compete there.
 */
export function spareBytesPerSec({ host, priority }: MulticastSession, direction: 'up' | 'down', isSharing = false): number {
  if (priority === undefined) return Infinity
  const besideForeign = isSharing || priority === 'low' ? host.sharing.limitBytesPerSec(direction, priority) : Infinity
  return Math.min(host.precedence.limitBytesPerSec(direction, priority), besideForeign)
}

/** Whether `offsite-rate` covers a receiver. If so, the swarm serves it, because a multicast session has one rate for all receivers. */
export function isLimitedOffsite({ host }: MulticastSession, { id, address }: TrackedPeer): boolean {
  return host.offsite.of('upload', { name: id, address }) !== undefined
}

/** Sends an `invite` to the tracker, if there is a link. */
export function tellOrigin({ peers, swarmId }: MulticastSession, invitation: Uint8Array): void {
  peers.contact.link?.send(swarmId, { type: 'invite', invitation })
}

function commonOf({ sessions }: MulticastPart, { host, stored }: MulticastSession, after: After) {
  const log: LogFunction = (...entry) => {
    entry[2] = { content: stored.id, ...entry[2] }
    host.log(...entry)
  }
  return { sessions, counts: host.counts, now: host.now, log, after }
}
