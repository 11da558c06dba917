/** The inputs, outputs and options of a `SwarmPeer`. */
import type { Random } from '../lib/random.ts'
import type { ContentView } from './content-view.ts'
import type { PlanMessage, SwarmMessage } from './frames.ts'
import { DEFAULT_TRACKER_LIMITS } from './planning/tracker-types.ts'
import type { Ranges } from './ranges.ts'

export type PeerInput =
  /**
   * A neighbour is connected, and both sides have opened a channel for the content. `address` is its swarm address, if known, which may be
   * passed on to other peers. `tripMs` is the round trip of the empty connection, if known.
   */
  | { readonly type: 'neighbour-up'; readonly id: string; readonly address?: string; readonly tripMs?: number }
  /** The connection ended or could not be made. */
  | { readonly type: 'neighbour-down'; readonly id: string }
  | { readonly type: 'message'; readonly from: string; readonly message: SwarmMessage }
  /**
   * A neighbour sent these chunks, whose entries are known, and another thread has verified them. If `wrongChunk` is -1, that thread has
   * also written them. Otherwise `wrongChunk` is the first that does not match the manifest. No `write` follows.
   */
  | { readonly type: 'received'; readonly from: string; readonly firstChunk: number; readonly count: number; readonly wrongChunk: number }
  /** Answers the output `ping`: some bytes have come from that neighbour since. */
  | { readonly type: 'heard'; readonly from: string }
  /** Chunks are here that no neighbour sent: read from the source, or found on this node's disk. */
  | { readonly type: 'stored'; readonly firstChunk: number; readonly count: number }
  /** The content's view has new entries that did not come from a neighbour. */
  | { readonly type: 'manifest-grew' }
  /** Chunks that were here are gone: found damaged on disk. */
  | { readonly type: 'lost'; readonly firstChunk: number; readonly count: number }
  /** Answers the output `reuse`: this node's disk was searched for all entries below `upTo`. The chunks found came as `stored`. */
  | { readonly type: 'reused'; readonly upTo: number }
  /**
   * Another route (multicast) is about to bring the missing chunks from `fromChunk` on. During the hold none of them is requested or
   * pushed, so that no chunk comes twice. Infinity ends the hold. The caller must end it in bounded time.
   */
  | { readonly type: 'hold'; readonly fromChunk: number }
  /** Another route brought these chunks, whose entries are known. They are verified like those from a neighbour. */
  | { readonly type: 'brought'; readonly firstChunk: number; readonly count: number; readonly payload: Uint8Array }
  /**
   * A reader on this node needs these chunks next; an empty list ends that. Chunks that the plan is about to bring are left to it. The
   * others are requested at once, from the origin if need be.
   */
  | { readonly type: 'wanted'; readonly ranges: Ranges }
  /** For a live content: chunks below `toChunk` are not wanted here. The value never decreases. */
  | { readonly type: 'skip'; readonly toChunk: number }
  /** At the origin: another route carries these chunks to peers that relay them, so they need not be handed out to the trees. */
  | { readonly type: 'handed-out'; readonly firstChunk: number; readonly count: number }
  /** The tracker on this node has sent a plan to the peer `to`. Stripes for which it names another parent are no longer pushed there. */
  | { readonly type: 'planned'; readonly to: string; readonly plan: PlanMessage; readonly rank?: number | undefined }
  /** Whether the tracker is reachable; at first it counts as up. Without it, neighbours tell each other about peers. */
  | { readonly type: 'tracker'; readonly isUp: boolean }

export type PeerOutput =
  | { readonly type: 'send'; readonly to: string; readonly message: Exclude<SwarmMessage, { type: 'data' }> }
  /** Send this announcement to the tracker. */
  | { readonly type: 'announce'; readonly message: Extract<SwarmMessage, { type: 'announce' }> }
  /** There is something to send to a neighbour: call `nextUpload` while its link has room. */
  | { readonly type: 'uploadable'; readonly to: string }
  /** Verified bytes of new chunks. `from` is '' if no neighbour sent them. */
  | { readonly type: 'write'; readonly from: string; readonly firstChunk: number; readonly count: number; readonly payload: Uint8Array }
  /** Only with the option `canPing`: ask a neighbour for a sign of life; answered by `heard`. */
  | { readonly type: 'ping'; readonly to: string }
  /** Make a connection; answered by `neighbour-up` or `neighbour-down`. */
  | { readonly type: 'connect'; readonly id: string; readonly address: string }
  /** The neighbour broke the rules: close its connection and say why. The tracker should hear of wrong bytes (`accused`). */
  | { readonly type: 'misbehaved'; readonly id: string; readonly reason: string; readonly hasSentWrongBytes?: true }
  /**
   * A node has left this content and given a reason. The channel to it is closed. `by` need not have been a neighbour: a node that only
   * announced to its tracker is told as well. The driver decides whether to believe an error in `reason`. It may believe the origin's.
   */
  | { readonly type: 'closed'; readonly by: string; readonly reason: string }
  /** Look for entries from `fromChunk` on among other contents on this node. */
  | { readonly type: 'reuse'; readonly fromChunk: number; readonly upTo: number }
  /** The manifest is complete and every chunk is here. */
  | { readonly type: 'complete' }

export interface PeerOptions {
  readonly id: string
  /** The `host:port` at which others reach this node's swarm port. */
  readonly address: string
  /** Zone of this node, for the tracker's plan; '' is a zone as well. */
  readonly zone: string
  readonly content: ContentView
  /** This node has the content first. It needs no tracker, and announces nothing as long as it sends by plan. */
  readonly isOrigin: boolean
  /** Look for chunks on this node's disk before any are sent. */
  readonly canReuse: boolean
  /** The driver carries out `ping`. A frozen parent is then replaced within a few round trips, and not only when its runs are late. */
  readonly canPing?: boolean
  /** The content is consumed while it is made. Its source sets the pace, and a late run is soon useless (docs/specs/16-chains.md §4). */
  readonly isLive?: boolean
  /** The shortest round trip to a neighbour that the connection has had, ms. It is asked only in a mesh of several sites. */
  readonly pathMs?: (id: string) => number | undefined
  /**
   * Until when this node has paused reading from a neighbour, for its download limit or its disk, ms. The neighbour's answers lie unread
   * during such a pause, so it does not count as the neighbour's silence.
   */
  readonly unreadUntil?: (id: string) => number | undefined
  readonly random: Random
  readonly limits?: Partial<PeerLimits>
}

/**
 * Some of these times are multiplied by the content's slowness (`pace.ts`): `haveIntervalMs` and the announce intervals (up to the caps in
 * `announcements.ts`), `minLateMs`, `originGraceMs`, `originHelpMs`, `markMs`, `forgottenMs`, `maxQuietMs` and `minRequestTimeoutMs`.
 */
export interface PeerLimits {
  /** Limit for neighbours; more are refused. */
  readonly maxNeighbours: number
  /** The origin of a mesh takes this many more, for the peers that it feeds. */
  readonly fedNeighbours: number
  /** Up to this many outbound neighbours do not count against those limits. A supplier has two for each of its sites. */
  readonly outboundNeighbours: number
  /**
   * How often new chunks are announced to neighbours that request nothing, ms. Shorter: late runs are noticed sooner, at the cost of more
   * frames.
   */
  readonly haveIntervalMs: number
  /** How often new chunks are announced to neighbours that make requests, ms. */
  readonly fastHaveIntervalMs: number
  /** How often late runs are looked for, ms. */
  readonly tickMs: number
  /** How often the tracker hears of progress, ms. */
  readonly announceIntervalMs: number
  /** The same during the first `earlyMs` of a transfer, while the slow peers are still unknown, ms. */
  readonly earlyAnnounceIntervalMs: number
  readonly earlyMs: number
  /** The shortest time after which a run that others have, but the plan did not bring, counts as late, ms. */
  readonly minLateMs: number
  /** How long to wait for other peers before asking the origin for a run that only it is known to have, ms. */
  readonly originGraceMs: number
  /** How long to wait before asking the origin for a run that other peers have but are too busy to send, ms. */
  readonly originHelpMs: number
  /** How often a snapshot of the stripes' progress is taken, ms. A run that was skipped or cleared at the snapshot before last is due. */
  readonly markMs: number
  /** The grace time before a new parent's runs can count as forgotten, and the shortest quiet time of a stripe for that, ms. */
  readonly forgottenMs: number
  /** The longest that a stripe may be quiet before the runs that its parent could send count as forgotten, ms. */
  readonly maxQuietMs: number
  /** The shortest timeout of a request, ms. */
  readonly minRequestTimeoutMs: number
  /** Unanswered requests in a row after which a neighbour is dropped. */
  readonly maxStrikes: number
  /** The same limit for a neighbour that has never sent a chunk. */
  readonly maxStrikesUnproven: number
  /** A neighbour is dropped after it has withdrawn announced runs on request this many times in a row. */
  readonly maxTakenBack: number
  /** How long a neighbour is banned for silence or for withdrawing announced runs, ms. */
  readonly silentBanMs: number
  /** How often a peer without a tracker tells its neighbours of the others, ms. */
  readonly peersIntervalMs: number
  /**
   * A peer connects to peers named by others until it has this many neighbours. More: it finds chunks sooner when many peers die at once,
   * at the cost of connections.
   */
  readonly wantedNeighbours: number
  /** The shortest time between two attempts to reach the origin for missing runs, ms. It doubles with each failure. */
  readonly originConnectMs: number
  /** How long an idle neighbour is kept when there are many neighbours, ms. */
  readonly idleNeighbourMs: number
  /** A peer prefers the runs within this many of its first missing one. */
  readonly pickWindowRuns: number
}

export const DEFAULT_PEER_LIMITS: PeerLimits = {
  maxNeighbours: 64,
  fedNeighbours: DEFAULT_TRACKER_LIMITS.maxFed,
  outboundNeighbours: 8192,
  haveIntervalMs: 200,
  fastHaveIntervalMs: 20,
  tickMs: 100,
  announceIntervalMs: 500,
  earlyAnnounceIntervalMs: 200,
  earlyMs: 3000,
  // On full links, a process that waits for the CPU delays all peers below it by as much. With 400 ms, 16 peers on two cores asked each
  // other, and the origin, for a fifth of the content while it was already on its way.
  minLateMs: 1500,
  originGraceMs: 2000,
  originHelpMs: 10_000,
  markMs: 5000,
  forgottenMs: 10_000,
  maxQuietMs: 15_000,
  minRequestTimeoutMs: 3000,
  maxStrikes: 3,
  maxStrikesUnproven: 2,
  maxTakenBack: 4,
  silentBanMs: 30_000,
  peersIntervalMs: 2000,
  wantedNeighbours: 8,
  originConnectMs: 1000,
  idleNeighbourMs: 10_000,
  pickWindowRuns: 512,
}

/** A live content is repaired within a player's buffer of a second, at the price of some runs that come twice. */
export const LIVE_PEER_LIMITS: Partial<PeerLimits> = {
  haveIntervalMs: 300,
  announceIntervalMs: 1000,
  minLateMs: 300,
  originGraceMs: 300,
  originHelpMs: 2000,
  markMs: 500,
  forgottenMs: 1000,
  maxQuietMs: 1500,
}

/** A peer's state, for progress and diagnosis. */
export interface PeerStatus {
  readonly neighbours: number
  readonly haveChunks: number
  readonly haveBytes: number
  readonly receivedBytes: number
  readonly duplicateBytes: number
  readonly badBytes: number
  readonly requestedRuns: number
  /** Runs that came by request, not by the plan. */
  readonly pulledRuns: number
  /** When the last new chunk arrived, ms on the machine's clock. */
  readonly lastProgressAt: number
}
