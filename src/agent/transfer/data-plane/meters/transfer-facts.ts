/**
 * The measurements of one node during one transfer, from which `polycast why` judges. Times are in ms. Unknown fields are dropped, so a
 * newer agent may add some. The data plane's thread loads no zod, and imports only the types.
 */
import { z } from 'zod'
import { YIELD_CAUSES } from '../../../../core/lib/priority.ts'
import { CHOICE_REASONS, type Choice } from '../../../../core/multicast/choice/way-choice.ts'
import type { Inferred } from '../../../schemas/inferred.ts'
import { MAX_OUTPACED, OFFSITE_LIMIT_KINDS, RATE_LIMIT_KINDS } from './transfer-limits.ts'

const optional = z.optional
const amount = z.number().min(0).max(Number.MAX_SAFE_INTEGER)
const nodeName = z.string().min(1).max(255)
const hex = z.string().regex(/^[0-9a-f]{64}$/)

/** `failed`: the connections of lanes could not be made, or broke. `unsupported`: the node cannot hand a connection to a lane. */
export type LaneObstacle = Inferred<typeof obstacle>
const obstacle = z.enum(['failed', 'unsupported'])

/** A rate limit that was set during a transfer. */
export type LimitFacts = Inferred<typeof limit>
const limit = z.object({
  kind: z.enum(RATE_LIMIT_KINDS),
  bytesPerSec: amount,
  /** The time that the bytes need at this rate. It is near the transfer's own time if the limit was reached. */
  ms: amount,
  /** The limit was changed or lifted meanwhile. `bytesPerSec` is then its lowest rate. */
  isChanged: optional(z.boolean()),
})

/** The kernel's figures for the sending side of a connection, or of a link together with the connections of its lanes. */
export type TcpFacts = Inferred<typeof tcp>
const tcp = z.object({
  packets: amount,
  resentPackets: amount,
  /** The time during which the network had bytes to carry. It leaves out the waits for a peer that does not read. */
  busyMs: amount,
  /** The shortest round trip, and the usual one. They differ by the time that packets wait in queues. */
  minRttMs: amount,
  rttMs: amount,
  /** The time during which the sender's socket buffer was the limit, and the receiver's window. */
  sendBufferMs: optional(amount),
  receiveWindowMs: optional(amount),
})

/** The connection to one peer. Its sending side counts all contents, because they share it. */
export type LinkFacts = Inferred<typeof link>
const link = z.object({
  peer: nodeName,
  /** Bytes of this content that came from the peer. */
  receivedBytes: amount,
  /** Bytes that the peer has acknowledged, and the time during which some were under way. */
  sentBytes: amount,
  busyMs: amount,
  /** Missing where the system call is not available. */
  tcp: optional(tcp),
})

/** The reading of a source. */
export type SourceFacts = Inferred<typeof source>
const source = z.object({
  bytes: amount,
  /** The time from the first request to the last byte. */
  readMs: amount,
  /** The part of `readMs` that passed before other nodes could join. */
  openMs: amount,
  /** The part of `readMs` that was spent waiting for the source. */
  waitMs: amount,
  /** The part of `readMs` in which lanes read no further, because the peers had not taken the earlier bytes. */
  heldMs: optional(amount),
  /** The time that one lane needed for the content's digest. */
  digestMs: optional(amount),
  /** The data plane's thread read and cut all bytes. */
  isOneStream: optional(z.boolean()),
  /** A URL was read over one connection, because its server gave no ranges. */
  isWithoutRanges: optional(z.boolean()),
  /** The option `source-connections`, if all of them were in use and nothing showed that fewer would do. */
  connectionLimit: optional(amount),
})

/** The CPU times of one thread, over all contents. */
export type ThreadTimes = Inferred<typeof threadTimes>
const threadTimes = z.object({
  runMs: amount,
  /** The time during which the thread was ready to run, but other threads had the processors. */
  queuedMs: amount,
})

export type LaneFacts = Inferred<typeof lanes>
const lanes = z.object({
  /** The option `threads`, and the cores that the process may use. */
  threads: amount,
  cores: amount,
  /** The lanes that worked for the content. */
  times: z.array(threadTimes).max(256),
  /** The peers with which a large content could have no lanes, for a reason that this node knows. */
  obstacles: z.array(z.object({ peer: nodeName, reason: obstacle })).max(256),
})

/** The CPU times of the data plane's thread. */
export type CpuFacts = Inferred<typeof cpu>
const cpu = threadTimes.extend({
  /** The time during which the CPU quota of the thread's control group was used up. */
  throttledMs: amount,
})

const multicast = z.object({
  /** Packets with data, and packets that made up for lost ones. */
  packets: amount,
  repairPackets: amount,
  /** The receivers that were expelled because they could not keep up with the others. */
  outpaced: optional(z.array(nodeName).max(MAX_OUTPACED)),
})

const choice: z.ZodType<Choice> = z.object({
  way: z.enum(['swarm', 'multicast']),
  reason: z.enum(CHOICE_REASONS),
  swarmBytesPerSec: optional(amount),
  originBytesPerSec: optional(amount),
  sessionBytesPerSec: optional(amount),
})

export type TransferFacts = Inferred<typeof transferFacts>
export const transferFacts = z.object({
  swarmId: hex,
  /** Differs from `swarmId` once a growing content is sealed. */
  contentId: hex,
  isForImages: z.boolean(),
  /** The node that plans the swarm; empty if this node never reached it. */
  origin: z.string().max(255),
  /** The node's zone at the time of the transfer. */
  zone: z.string().max(512),
  /** Milliseconds since 1970, by this node's clock. */
  begunAt: amount,
  /** The time from the beginning to the last byte that was received or sent. */
  activeMs: amount,
  /** The part of `activeMs` until the content was whole and synced here. */
  receivingMs: amount,
  /** The part of `receivingMs` in which chunks were missing and none came for seconds, after the first had come. */
  pausedMs: amount,
  /** The part of `receivingMs` in which the thread did not run for seconds at a time. */
  frozenMs: optional(amount),
  isWhole: z.boolean(),
  receivedBytes: amount,
  /** The part of `receivedBytes` that came by multicast. */
  multicastBytes: amount,
  /** Bytes that were found on this disk, or rebuilt from an older layer. */
  reusedBytes: amount,
  sentBytes: amount,
  /** The parts of `receivedBytes` and `sentBytes` that compression has kept off the links. */
  saved: optional(z.object({ receivedBytes: amount, sentBytes: amount })),
  /** The time during which the store's disk was far behind, or was syncing. */
  diskMs: amount,
  /** The time for writing the destination, after `receivingMs`. */
  placingMs: amount,
  cpu: cpu,
  lanes: optional(lanes),
  limits: z.array(limit).max(RATE_LIMIT_KINDS.length),
  /** The limits on traffic with other sites. */
  offsiteLimits: optional(z.array(limit).max(OFFSITE_LIMIT_KINDS.length)),
  /** The times during which the node held the transfer back, the longest first. Each has the mean rate of the other traffic, or 0. */
  yielded: optional(z.array(z.object({ to: z.enum(YIELD_CAUSES), ms: amount, bytesPerSec: amount })).max(YIELD_CAUSES.length)),
  /** Set on the node that read the source. */
  source: optional(source),
  /** Set on a node that sent by multicast. */
  multicast: optional(multicast),
  /** Set on a receiver that heard a multicast session, and whose requests to join got no answer. */
  isMulticastUnanswered: optional(z.boolean()),
  /** If this node was the origin and chose between swarm and multicast, this is its last choice. */
  choice: optional(choice),
  /** The links with the most bytes. */
  links: z.array(link).max(256),
})
