/** The inputs, outputs and options of a `SwarmTracker`. */
import type { Random } from '../../lib/random.ts'
import type { AnnounceMessage, PlanMessage } from '../frames.ts'
import type { ForestNode } from './stripe-forest.ts'

export type TrackerInput =
  /** A peer announces that it takes part, and its progress. With `origin` the tracker knows when to end the trees, and how many to feed. */
  | { readonly type: 'announce'; readonly from: string; readonly message: AnnounceMessage; readonly origin?: OriginLoad }
  /** A peer has answered a probe, or cannot answer it. `canTakeMore` is false if it cannot, or if it limits its download rate. */
  | { readonly type: 'probed'; readonly from: string; readonly canTakeMore: boolean }
  /** The connection to a peer is gone. */
  | { readonly type: 'gone'; readonly id: string }
  /** The peer `from` says that the peer `id` sent it wrong bytes. `id` still gets the content, but is no longer used to pass it on. */
  | { readonly type: 'accused'; readonly from: string; readonly id: string }
  /** All peers that currently get the content from the origin by multicast. The origin feeds no others meanwhile. */
  | { readonly type: 'covered'; readonly ids: Iterable<string> }
  /** A peer sent wrong bytes or broke the protocol: it gets no place any more. */
  | { readonly type: 'banned'; readonly id: string }

export interface TrackerOutput {
  readonly type: 'plan'
  readonly to: string
  readonly message: PlanMessage
  /**
   * How well the peer suits new runs: 0 is the best, a leaf of the trees has 1, and an outbound peer Infinity. The driver passes it on
   * with `planned`.
   */
  readonly rank?: number
}

/** The state of the origin at the time of an announcement. The first four fields come from its `SwarmPeer`. */
export interface OriginLoad {
  /** How late the origin's timers run, smoothed. */
  readonly cpuWaitMs: number
  readonly haveBytes: number
  /** Runs wait to be sent, so the source is not the limit. */
  readonly isHeldUp: boolean
  /** The runs of the origin's frames; 1 if not given. */
  readonly frameRuns?: number
  /** The lowest configured limit on sending the content; absent or Infinity for none. */
  readonly limitBytesPerSec?: number
  /** The origin holds the content back for other traffic. Its peers may be doing so too, and are then only slow for the moment. */
  readonly isYielding?: boolean
  /**
   * The origin yields only to queues on the way to its children, and is free to send more elsewhere. Such a queue may be the swarm's own:
   * on a child's slow downlink, the runs of its other parent look like foreign traffic.
   */
  readonly isYieldingOnlyToQueues?: boolean
  /** The bytes that the origin has sent: of this content, and of all contents. */
  readonly sentBytes: number
  readonly uplinkBytes: number
}

/** Padding that the origin sends to a peer, which answers when all of it has come. */
export interface Probe {
  readonly to: string
  readonly bytes: number
}

/** A `silent` peer does not answer, a `slow` one receives too little, and a `weak` one receives enough but sends too little. */
export type Fault = 'silent' | 'slow' | 'weak'

/** An answer of the judge. */
export type Verdict =
  | { readonly type: 'keep' }
  | { readonly type: 'mesh' }
  | { readonly type: 'leaf'; readonly node: ForestNode; readonly fault: Fault }
  /** A leaf has recovered, and may relay again. */
  | { readonly type: 'relay'; readonly node: ForestNode }

export interface TrackerOptions {
  /** The node that has the content and runs the tracker. */
  readonly originId: string
  readonly originAddress: string
  readonly originZone: string
  readonly runChunks: number
  /** The runs of a stride of the trees; 1 if not given. */
  readonly strideRuns?: number
  /** The approximate length of a run. */
  readonly runBytes: number
  /** The content is consumed while it is made. Trees have the least delay. */
  readonly isLive?: boolean
  /** The swarm may become a mesh. The driver must then give the origin's peer each plan as `planned`. */
  readonly canMesh?: boolean
  /** The shortest round trip to a peer that the connection has had, ms. Without it, each subnet stays a site of its own. */
  readonly pathMs?: (id: string) => number | undefined
  /** Tells of each change that the judge makes, for the log. */
  readonly onVerdict?: (verdict: Verdict) => void
  readonly random: Random
  readonly limits?: Partial<TrackerLimits>
}

export interface TrackerLimits {
  /**
   * The number of trees, which is also the number of children of an inner node. More stripes give lower trees, but more connections per
   * node.
   */
  readonly stripes: number
  /** Neighbours beyond parents and children, for the runs that the trees do not bring. */
  readonly extraNeighbours: number
  /** Limit for the number of peers. */
  readonly maxPeers: number
  /** The most peers that the origin of a mesh feeds. Its own limit for neighbours must leave room for them. */
  readonly maxFed: number
  /** A peer is not moved in a stripe again within this time, ms. */
  readonly reparentPauseMs: number
  /** The shortest time over which a peer's progress is compared with the leader's, ms. */
  readonly ratePeriodMs: number
  /** The largest share of peers that may be made leaves. */
  readonly maxSlowShare: number
}

export const DEFAULT_TRACKER_LIMITS: TrackerLimits = {
  stripes: 2,
  extraNeighbours: 4,
  maxPeers: 20_000,
  maxFed: 1000,
  reparentPauseMs: 4000,
  ratePeriodMs: 180,
  maxSlowShare: 0.5,
}

/** A peer as the tracker knows it. */
export interface TrackedPeer {
  readonly id: string
  readonly address: string
  readonly zone: string
  readonly haveBytes: number
  readonly isComplete: boolean
}
