/** The measurements of one node during one transfer, from which `polycast why` judges. Plain data; times are in ms. */
import type { Choice } from '../../../../core/multicast/choice/way-choice.ts'

export const RATE_LIMIT_KINDS = ['delivery', 'upload', 'download', 'multicast'] as const

/** `failed`: the connections of lanes could not be made, or broke. `unsupported`: the node cannot hand a connection to a lane. */
export const LANE_OBSTACLES = ['failed', 'unsupported'] as const
export type LaneObstacle = (typeof LANE_OBSTACLES)[number]

/** A rate limit that was set during a transfer. */
export interface LimitFacts {
  readonly kind: (typeof RATE_LIMIT_KINDS)[number]
  readonly bytesPerSec: number
  /** The time that the bytes need at this rate. It is near the transfer's own time if the limit was reached. */
  readonly ms: number
  /** The limit was changed or lifted meanwhile. `bytesPerSec` is then its lowest rate. */
  readonly isChanged?: boolean
}

/** The kernel's figures for the sending side of a connection, or of a link together with the connections of its lanes. */
export interface TcpFacts {
  readonly packets: number
  readonly resentPackets: number
  /** The time during which the network had bytes to carry. It leaves out the waits for a peer that does not read. */
  readonly busyMs: number
  /** The shortest round trip, and the usual one. They differ by the time that packets wait in queues. */
  readonly minRttMs: number
  readonly rttMs: number
  /** The time during which the sender's socket buffer was the limit, and the receiver's window. Agents without lanes omit both. */
  readonly sendBufferMs?: number
  readonly receiveWindowMs?: number
}

/** The connection to one peer. Its sending side counts all contents, because they share it. */
export interface LinkFacts {
  readonly peer: string
  /** Bytes of this content that came from the peer. */
  readonly receivedBytes: number
  /** Bytes that the peer has acknowledged, and the time during which some were under way. */
  readonly sentBytes: number
  readonly busyMs: number
  /** Missing where the system call is not available. */
  readonly tcp?: TcpFacts
}

/** The reading of a source. */
export interface SourceFacts {
  readonly bytes: number
  /** From the first request to the last byte. */
  readonly readMs: number
  /** The part of `readMs` that passed before other nodes could join. */
  readonly openMs: number
  /** The part of `readMs` that was spent waiting for the source. */
  readonly waitMs: number
  /** The part of `readMs` in which lanes read no further, because the peers had not taken the earlier bytes. */
  readonly heldMs?: number
  /** The time that one lane needed for the content's digest. */
  readonly digestMs?: number
  /** The data plane's thread read and cut all bytes. */
  readonly isOneStream?: boolean
  /** A URL was read over one connection, because its server gave no ranges. */
  readonly isWithoutRanges?: boolean
  /** The option `source-connections`, if all of them were in use and nothing showed that fewer would do. */
  readonly connectionLimit?: number
}

/** One thread, over all contents. */
export interface ThreadTimes {
  readonly runMs: number
  /** It was ready, and other threads had the processors. */
  readonly queuedMs: number
}

export interface LaneFacts {
  /** The option `threads`, and the cores that the process may use. */
  readonly threads: number
  readonly cores: number
  /** The lanes that worked for the content. */
  readonly times: readonly ThreadTimes[]
  /** The peers with which a large content could have no lanes, for a reason that this node knows. */
  readonly obstacles: readonly { readonly peer: string; readonly reason: LaneObstacle }[]
}

/** The data plane's thread. */
export interface CpuFacts extends ThreadTimes {
  /** The CPU quota of its control group was used up. */
  readonly throttledMs: number
}

/** The most receivers in `MulticastFacts.outpaced`. Later ones are left out. */
export const MAX_OUTPACED = 64

export interface MulticastFacts {
  /** Packets with data, and packets that made up for lost ones. */
  readonly packets: number
  readonly repairPackets: number
  /** The receivers that were expelled because they could not keep up with the others. Older agents omit it. */
  readonly outpaced?: readonly string[]
}

export interface TransferFacts {
  readonly swarmId: string
  /** Differs from `swarmId` once a growing content is sealed. */
  readonly contentId: string
  readonly isForImages: boolean
  /** The node that plans the swarm; empty if this node never reached it. */
  readonly origin: string
  /** The node's zone at that time. */
  readonly zone: string
  /** Milliseconds since 1970, by this node's clock. */
  readonly begunAt: number
  /** From the beginning to the last byte that was received or sent. */
  readonly activeMs: number
  /** The part of `activeMs` until the content was whole and synced here. */
  readonly receivingMs: number
  /** The part of `receivingMs` in which chunks were missing and none came for seconds, after the first had come. */
  readonly pausedMs: number
  /** The part of `receivingMs` in which the thread did not run for seconds at a time. Older agents omit it. */
  readonly frozenMs?: number
  readonly isWhole: boolean
  readonly receivedBytes: number
  /** The part of `receivedBytes` that came by multicast. */
  readonly multicastBytes: number
  /** Bytes that were found on this disk, or rebuilt from an older layer. */
  readonly reusedBytes: number
  readonly sentBytes: number
  /** The time during which the store's disk was far behind, or was syncing. */
  readonly diskMs: number
  /** The time for writing the destination, after `receivingMs`. */
  readonly placingMs: number
  readonly cpu: CpuFacts
  /** Missing if the agent is of a version without lanes. */
  readonly lanes?: LaneFacts
  readonly limits: readonly LimitFacts[]
  /** Of the node that read the source. */
  readonly source?: SourceFacts
  /** Of a node that sent by multicast. */
  readonly multicast?: MulticastFacts
  /** Of an origin that chose between swarm and multicast: its last choice. */
  readonly choice?: Choice
  /** The links with the most bytes. */
  readonly links: readonly LinkFacts[]
}
