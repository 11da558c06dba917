/**
 * The board: all that the dashboard and `polycast top` show, as one JSON document. Plain data.
 *
 * Viewers get the changes of this document as merge patches (core/lib/json/merge-patch.ts). So tables are objects by name, in which a row
 * can change alone. The two figures that change on every node in every second are packed tightly instead: `states` and `percents`.
 */
import type { SwarmDetail } from '../../transfer/data-plane/data-plane.ts'
import type { DeliveryInfo, Receipt, RolloutInfo } from '../../deliveries/orders/delivery-info.ts'
import type { MemberStatus } from '../../cluster/membership/member.ts'
import type { RegistryBytes } from './board-calls.ts'
import type { ChainInfo } from '../../live/chains/chain-info.ts'

/** The delivery and the node that a viewer has chosen. The default is the newest running delivery, or else the newest of all. */
export interface BoardFocus {
  delivery?: string
  node?: string
}

/** The answer to a viewer. It has either the whole board, or the changes since the answer whose cursor the viewer has sent. */
export interface BoardUpdate {
  cursor: string
  board?: Board
  changes?: object
}

export interface Board {
  agent: { name: string; version: string }
  /** By the agent's clock, milliseconds since 1970. */
  at: number
  /** Some part has not been read for the first time yet. */
  isLoading: boolean
  /** A sentence for each part that is missing or out of date. */
  problems: string[]
  /** The members, and the receivers of the shown delivery. */
  nodes: Record<string, BoardNode>
  /** The deliveries that run and the last ones that have ended, by id. */
  deliveries: Record<string, DeliveryRow>
  /** The number of running deliveries that do not fit into `deliveries`. */
  unlistedDeliveries: number
  shown?: ShownDelivery
  node?: ShownNode
  registry: RegistryBytes & { askedNodes: number; answeredNodes: number }
  streams: ChainTable
  topics: ChainTable
  /** By destination. Only a secured cluster with releases has it. */
  releases?: Record<string, ReleaseRow>
}

/** The machines of the inventory that are to run a release at one destination. */
export interface ReleaseRow {
  /** The id of the desired release, or the ids if several groups use the destination. */
  desired: string
  desiredCount: number
  lackingCount: number
  unknownCount: number
  /** The first few machines that lack it. */
  lackingNames: string[]
  /** The earliest time at which a release was ordered that some machine still lacks. */
  lacksSince?: number
}

export interface BoardNode {
  /** Present only on seeds. */
  isSeed?: true
  /** The tag `zone`; empty without one. */
  zone: string
  /** `unknown`: a delivery names this node, but the cluster has no such member. */
  status: MemberStatus | 'unknown'
  /** The time at which the node failed or left. It is missing if this agent has never seen the node alive. */
  goneAt?: number
  /** Present only on outbound members: their site, and the seed that holds their link. */
  outbound?: { site: string; seed: string }
}

export interface DeliveryRow extends Pick<DeliveryInfo, 'name' | 'state' | 'createdAt' | 'undoes' | 'orderedBy' | 'lapse'> {
  memberCount: number
  doneCount: number
  failedCount: number
}

/**
 * How a node stands in a delivery: `d` done, `f` failed, `s` silent (no receipt, and gossip does not hear it), `h` stalled (it answers, and
 * gets no bytes), `r` receiving, `y` ready for its turn, `t` its turn, `w` not reached yet, `-` no receiver.
 */
export type StateLetter = 'd' | 'f' | 's' | 'h' | 'r' | 'y' | 't' | 'w' | '-'

export interface ShownDelivery extends DeliveryRow, Pick<DeliveryInfo, 'id' | 'source' | 'selector' | 'dest' | 'endedAt' | 'totalBytes'> {
  /** Present only on a dry run, whose receivers write nothing. */
  isDryRun?: true
  /** Its coordinator. */
  driver?: string
  /** The delivery's notice and warnings. Its error is included unless `failures` already explains it. */
  notes: string[]
  /** The bytes that all receivers have together. */
  haveBytes: number
  bytesPerSec?: number
  /** The time that the slowest receiver still needs. Receivers that get no bytes are not counted. */
  leftMs?: number
  /** Bytes that the source gave; left out where that is not known, or the cluster had the content. */
  sourceBytes?: { bytes: number; isAtMost: boolean }
  /** A `StateLetter` for each key of `Board.nodes`, in the order of `toSorted()`. */
  states: string
  /** The percentage of the content that each node has, rounded down, in the order of `states`. */
  percents: number[]
  /** The most frequent reason first. */
  failures: FailureGroup[]
  batches?: Batches
}

/** The members that failed with one code. */
export interface FailureGroup {
  code: string
  count: number
  /** The first few members. The message and the advice come from the receipt of the first member. */
  names: string[]
  message: string
  advice: string
}

export interface Batches extends Pick<RolloutInfo, 'begun' | 'maxFailed' | 'pausedBy'> {
  /** Members in each batch, if none fails before its turn. */
  sizes: number[]
  /** Failed members in each of these batches. */
  failedCounts: number[]
}

export interface ShownNode {
  name: string
  address?: string
  version?: string
  /** `key=value` each. */
  tags: string[]
  /** The node's progress in the shown delivery. */
  haveBytes?: number
  bytesPerSec?: number
  leftMs?: number
  receipt?: Receipt
  swarm?: SwarmDetail
  /** Why there is no `swarm`, or why it is out of date. */
  problem?: string
}

export interface ChainTable {
  /** By publisher and name. */
  rows: Record<string, ChainRow>
  unlistedRows: number
}

/** A stream, or one publisher's topic, with the sums of its listeners. */
export interface ChainRow extends Pick<ChainInfo, 'name' | 'publisher' | 'state'> {
  bytesPerSec: number
  nodes: number
  readers: number
  skipped: number
  /** The delay of the node that is furthest behind. */
  delayMs?: number
  /** Why a listener cannot ask the publisher. */
  trouble?: string
}
