/**
 * The inputs, outputs and options of `MulticastSender` and `MulticastReceiver`. Times are ms on the caller's monotonic clock. Fractions
 * matter: a round trip on a LAN takes 0.2 ms.
 */
import type { Random } from '../../lib/random.ts'
import type { ErasureCode, RateControl, SessionCipher, SessionParameters } from './session-types.ts'

export type SenderInput =
  /** These receivers were invited. The session begins once all of them are there, or after a wait without the last ones. */
  | { readonly type: 'invited'; readonly names: readonly string[] }
  /**
   * The next block, of 0 to `sender.maxPayloadBytes` bytes. Pass only as many as `want-blocks` asked for. The payload is copied, unless
   * `isGiven` hands its buffer, and the cipher's output, over to the machine.
   */
  | { readonly type: 'block'; readonly payload: Uint8Array; readonly isGiven?: boolean }
  /** There are no more blocks. */
  | { readonly type: 'end' }
  /** A datagram came to the control address. `from` only serves the rate limits; nothing is ever sent to it. */
  | { readonly type: 'packet'; readonly from: string; readonly bytes: Uint8Array }
  /** The system has had no room for a datagram. */
  | { readonly type: 'blocked' }
  /** End now, and tell the group. */
  | { readonly type: 'stop' }

/** Why a session ended for its sender: all was sent and no request is left, it was stopped, or it has no receivers. */
export type SenderEnd = 'complete' | 'stopped' | 'nobody'

/**
 * Why a receiver is no longer a member:
 * - `complete`: it has everything.
 * - `left`: it left by itself.
 * - `slow`: `rate.takeSlow` named it.
 * - `silent`: nothing came from it for too long.
 * - `unreached`: it joined but never showed that it hears the group.
 */
export type GoneReason = 'complete' | 'left' | 'slow' | 'silent' | 'unreached'

export type SenderOutput =
  /** This many more blocks can be taken now. It first comes when the session begins, after `joined` for the receivers present. */
  | { readonly type: 'want-blocks'; readonly count: number }
  /** A receiver has joined. `app` describes its needs, and `receiver` is the index used in its reports. */
  | { readonly type: 'joined'; readonly name: string; readonly receiver: number; readonly app: Uint8Array }
  /** A receiver has proved that it hears the group, by answering a packet sent there. */
  | { readonly type: 'reached'; readonly name: string; readonly receiver: number }
  /** A receiver is no member any more. */
  | { readonly type: 'gone'; readonly name: string; readonly receiver: number; readonly reason: GoneReason }
  /** Send this datagram. The caller owns the array. */
  | { readonly type: 'send'; readonly bytes: Uint8Array }
  /** The session is over; the machine does nothing more. */
  | { readonly type: 'finished'; readonly reason: SenderEnd }

export type ReceiverInput =
  /** A datagram came, to the group or to this socket. The caller may reuse the bytes afterwards. */
  | { readonly type: 'packet'; readonly bytes: Uint8Array }
  /** Datagrams that came together, one after the other. All but the last are `datagramBytes` long. It is cheaper than `packet` for each. */
  | { readonly type: 'packets'; readonly bytes: Uint8Array; readonly datagramBytes: number }
  /** This host's own socket has dropped this many datagrams since the last such input. */
  | { readonly type: 'overrun'; readonly packets: number }
  /** This block is no longer needed, because its data came by another route. */
  | { readonly type: 'skip'; readonly block: number }
  /** Go, and tell the sender. */
  | { readonly type: 'leave' }

/**
 * Why a session ended for a receiver:
 * - `complete`: all blocks were decoded or given up.
 * - `silent`: nothing came for too long.
 * - `unreached`: nothing ever came.
 * - `expelled`: the sender removed it, usually for being too slow.
 * - `refused`: the sender had no place for it.
 * - `stopped`: the sender stopped.
 * - `left`: the input `leave`.
 */
export type ReceiverEnd = 'complete' | 'silent' | 'unreached' | 'expelled' | 'refused' | 'stopped' | 'left'

export type ReceiverOutput =
  /** The first authentic packet of the session came. */
  | { readonly type: 'heard' }
  /** The sender knows this receiver; blocks before `firstBlock` were sent before it came. */
  | { readonly type: 'welcomed'; readonly receiver: number; readonly firstBlock: number }
  /** A block; the payload is the caller's to keep. Each block comes once, in order only if `isOrdered`. */
  | { readonly type: 'block'; readonly block: number; readonly payload: Uint8Array }
  /** A block will not come by this session any more. */
  | { readonly type: 'given-up'; readonly block: number }
  /** The end is known and all blocks were reported. The machine lingers so that the sender hears of it, and then emits `ended`. */
  | { readonly type: 'complete' }
  /** Send this datagram to the sender's control address. The caller owns the array. */
  | { readonly type: 'send'; readonly bytes: Uint8Array }
  /** The session is over here; the machine does nothing more. */
  | { readonly type: 'ended'; readonly reason: ReceiverEnd }

export interface SenderOptions {
  readonly parameters: SessionParameters
  readonly cipher: SessionCipher
  readonly code: ErasureCode
  readonly rate: RateControl
  readonly limits?: Partial<SenderLimits>
}

export interface ReceiverOptions {
  readonly parameters: SessionParameters
  readonly cipher: SessionCipher
  readonly code: ErasureCode
  /** Must have a new seed for each receiver instance. The id under which it seals packets is drawn from it, and must never be reused. */
  readonly random: Random
  /** The name that the sender invited. */
  readonly name: string
  /** This receiver's needs, for the sender; at most `MAX_APP_BYTES`. */
  readonly app: Uint8Array
  /** The number of invited receivers, from the invitation. Joins are spread over time accordingly. */
  readonly invited?: number
  /** Whether blocks are reported in order. Otherwise they are reported as they complete, which costs no memory. */
  readonly isOrdered?: boolean
  readonly limits?: Partial<ReceiverLimits>
}

export interface SenderLimits {
  /** A datagram's overhead on the wire: Ethernet with checksum, IPv4 and UDP. It counts towards the rate. */
  readonly packetOverheadBytes: number
  /** The burst that may be sent after a pause, ms of the rate. Less spares queues. */
  readonly burstMs: number
  /** The same for a caller that had something to send and was woken late. More keeps the rate on a busier machine. */
  readonly lateBurstMs: number
  /** An upper bound for both bursts, bytes. */
  readonly burstBytes: number
  /** The number of datagram buffers. A buffer that `nextDatagram` returned is reused this many datagrams later. */
  readonly datagramSlots: number
  /** Blocks that are queued ahead of sending. */
  readonly aheadBlocks: number
  /** Limit for the blocks that can be repaired at a time. Memory is this times the size of a block. */
  readonly windowBlocks: number
  /** The same limit in bytes. The window always has at least 4 blocks. */
  readonly windowBytes: number
  /**
   * How long one receiver may hold up the session at a full window, ms, plus a twentieth of the elapsed time. Then its blocks are given up.
   */
  readonly stallMs: number
  /** How long after the second receiver the session waits for the other invited ones, ms. */
  readonly settleMs: number
  /**
   * How long the session waits for a second receiver before it begins with one, ms. Without any, it ends as `nobody` after three times as
   * long.
   */
  readonly startTimeoutMs: number
  /** Receivers at a time; more are refused. */
  readonly maxReceivers: number
  /** How long joins are collected for one WELCOME, ms. */
  readonly welcomeMs: number
  /** How long a receiver may be silent, ms. It is longer in groups that report less often than this. */
  readonly receiverSilentMs: number
  /** How long a receiver that has joined may take to show that it hears the group, ms. */
  readonly reachMs: number
  /** The group's round trip before the first measurement, its least and its greatest value, ms. */
  readonly initialGrttMs: number
  readonly minGrttMs: number
  readonly maxGrttMs: number
  /** RFC 5401's K: the back-off lasts up to K times the group's round trip. */
  readonly backoffFactor: number
  /** Bounds for the longest back-off of a group that is not small, ms. They hold however much feedback comes. */
  readonly minBackoffMs: number
  readonly maxBackoffMs: number
  /** Groups up to this size do not back off. */
  readonly smallGroup: number
  /** Bounds for how long the requests for one block are gathered before it is repaired, ms. */
  readonly minAggregateMs: number
  readonly maxAggregateMs: number
  /** Time between two status packets while data flows, ms. */
  readonly statusMs: number
  /** The same in a small group while the rate is doubling, ms. Each status then polls all receivers. */
  readonly startStatusMs: number
  /** The same while there is nothing to send, ms. */
  readonly heartbeatMs: number
  /**
   * The first pause between status packets when there is nothing to send, ms. It doubles up to `heartbeatMs`, or at the end grows up to
   * `endMs`.
   */
  readonly minStatusMs: number
  /**
   * The longest pause between status packets that announce the end, ms. It is short because all wait for them, and a burst may lose many.
   */
  readonly endMs: number
  /** The sender finishes without having heard from all members after announcing the end this many times without a request. */
  readonly endRepeats: number
  /** Up to this size the sender waits for each receiver, going by its reports. In larger groups it waits until requests stop. */
  readonly exactGroup: number
  /** A block is given up after this many repairs. */
  readonly maxRepairs: number
  /** The target for all feedback together, bytes per second, including packet overhead. */
  readonly feedbackBytesPerSec: number
  /** Time between two reports of a receiver in a small group, ms. */
  readonly reportMs: number
  /** Packets per second that one known receiver may send, with a second's worth at once; more are dropped unread. */
  readonly maxPacketsPerReceiver: number
  /** Packets per second from unknown addresses together; more are dropped unread. */
  readonly maxUnknownPackets: number
  /** Limit for separate requests kept per block. Further ones are merged into one. */
  readonly maxRequestsPerBlock: number
}

/** For 1 Gbit/s and round trips from 0.2 ms: docs/specs/07-multicast.md §8 has the reasons. */
export const DEFAULT_SENDER_LIMITS: SenderLimits = {
  packetOverheadBytes: 46,
  burstMs: 8,
  lateBurstMs: 100,
  burstBytes: 96 * 1024,
  datagramSlots: 256,
  aheadBlocks: 4,
  windowBlocks: 256,
  windowBytes: 48 * 1024 * 1024,
  stallMs: 100,
  settleMs: 80,
  startTimeoutMs: 1000,
  maxReceivers: 16_384,
  welcomeMs: 1,
  receiverSilentMs: 2000,
  reachMs: 1000,
  initialGrttMs: 5,
  minGrttMs: 0.2,
  maxGrttMs: 2000,
  backoffFactor: 6,
  minBackoffMs: 5,
  maxBackoffMs: 60,
  smallGroup: 8,
  minAggregateMs: 0.3,
  maxAggregateMs: 50,
  statusMs: 25,
  startStatusMs: 12,
  heartbeatMs: 50,
  minStatusMs: 3,
  endMs: 20,
  endRepeats: 60,
  exactGroup: 64,
  maxRepairs: 64,
  feedbackBytesPerSec: 25_000,
  reportMs: 25,
  maxPacketsPerReceiver: 2000,
  maxUnknownPackets: 4000,
  maxRequestsPerBlock: 64,
}

export interface ReceiverLimits {
  /** Limit for open blocks. Beyond it the oldest is given up. */
  readonly windowBlocks: number
  /** The same limit in bytes. The window always has at least 4 blocks. */
  readonly windowBytes: number
  /** Time between two JOINs until a WELCOME comes, ms. It grows by half each time, up to the maximum, with a jitter of ±25 %. */
  readonly joinRetryMs: number
  readonly maxJoinRetryMs: number
  /** The first JOINs are spread over this long per invited receiver, ms. */
  readonly joinSpreadMs: number
  /** The timeout for the first packet of the session, ms. */
  readonly unreachedMs: number
  /** The timeout for later packets, ms. It is longer if the group's round trip is long. */
  readonly silentMs: number
  /** Bounds for how long a missing packet counts as late rather than lost, ms. Observed reordering raises it from the minimum. */
  readonly minReorderMs: number
  readonly maxReorderMs: number
  /** The longest wait for the answer to a NACK before it is sent again, ms. */
  readonly maxHoldoffMs: number
  /** NACK packets per second, with a tenth of a second's worth at once; more wait. */
  readonly maxNacksPerSec: number
  /** Blocks in one NACK. */
  readonly maxNackBlocks: number
  /** How often a block that fails to open is requested again in full before it is given up. */
  readonly maxSpoiled: number
  /** For how long every packet is checked after a forged one was found, ms. */
  readonly suspectMs: number
  /** How long the machine stays after `complete`, so that the sender hears of it, ms. */
  readonly lingerMs: number
}

export const DEFAULT_RECEIVER_LIMITS: ReceiverLimits = {
  windowBlocks: 256,
  windowBytes: 48 * 1024 * 1024,
  joinRetryMs: 15,
  maxJoinRetryMs: 500,
  joinSpreadMs: 0.25,
  unreachedMs: 1500,
  silentMs: 1000,
  minReorderMs: 0.3,
  maxReorderMs: 20,
  maxHoldoffMs: 100,
  maxNacksPerSec: 1000,
  maxNackBlocks: 32,
  maxSpoiled: 3,
  suspectMs: 5000,
  lingerMs: 150,
}

/** A sender's state, with counts since its start. */
export interface SenderStatus {
  /** Waiting for receivers, sending, telling the end, over. */
  readonly phase: 'joining' | 'sending' | 'ending' | 'over'
  readonly receivers: number
  readonly groupSize: number
  readonly grttMs: number
  /** The longest back-off that receivers use, ms; 0 in small groups. */
  readonly backoffMs: number
  readonly rateBytesPerSec: number
  /** See `RateControl.foundBytesPerSec`. */
  readonly foundBytesPerSec: number | undefined
  readonly blocks: number
  readonly payloadBytes: number
  readonly sourcePackets: number
  /** Parity that was sent without a request. */
  readonly proactivePackets: number
  readonly repairPackets: number
  /** The repair packets that repeated an earlier symbol. */
  readonly resentPackets: number
  /** UDP payload of all data packets. */
  readonly sentBytes: number
  readonly controlPackets: number
  readonly controlBytes: number
  readonly nacks: number
  readonly reports: number
  readonly joins: number
  /** UDP payload of all feedback that was read. */
  readonly feedbackBytes: number
  /** Blocks that left the window while a receiver lacked them. */
  readonly givenUpBlocks: number
  /** How long a full window held the session up, ms. */
  readonly stalledMs: number
  /** Dropped packets: of another session, malformed, not authentic, replayed, or beyond a rate limit. */
  readonly foreignPackets: number
  readonly malformedPackets: number
  readonly forgedPackets: number
  readonly replayedPackets: number
  readonly limitedPackets: number
  readonly refusedReceivers: number
}

/** A receiver's state, with counts since its start. */
export interface ReceiverStatus {
  /** Not welcomed yet, receiving, the end is known, lingering after the last block, over. */
  readonly phase: 'joining' | 'receiving' | 'ending' | 'complete' | 'over'
  readonly blocks: number
  readonly payloadBytes: number
  readonly givenUpBlocks: number
  /** Blocks that are under way. */
  readonly openBlocks: number
  readonly receivedPackets: number
  readonly receivedBytes: number
  readonly lostPackets: number
  readonly overrunPackets: number
  /** Symbols that were already there or no longer needed. */
  readonly duplicatePackets: number
  readonly restoredSymbols: number
  readonly nacks: number
  readonly suppressedNacks: number
  readonly reports: number
  readonly feedbackBytes: number
  readonly queueMs: number
  readonly foreignPackets: number
  readonly malformedPackets: number
  readonly forgedPackets: number
  readonly replayedPackets: number
  /** Blocks that did not open. */
  readonly spoiledBlocks: number
}
