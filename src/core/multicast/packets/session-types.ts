/**
 * The interfaces that the machines of a reliable multicast session depend on: cipher, erasure code, parameters and rate control.
 *
 * A session carries a sequence of blocks from one sender to a group. The machines do not look into a block (`content-block.ts` puts chunks
 * into it). Each block is sealed by the cipher, cut into `k` source symbols of `symbolBytes`, and repaired by parity symbols.
 * docs/specs/07-multicast.md has the grammar, the states and the timers.
 */

/** Seals and opens a session's blocks and packets. Without a group key it changes nothing, except for a checksum on control packets. */
export interface SessionCipher {
  /** Bytes that sealing adds to a block. */
  readonly blockOverheadBytes: number
  /** Bytes that sealing adds to a control packet. */
  readonly controlOverheadBytes: number
  /** Seals a block into a new array of `payload.length + blockOverheadBytes`. */
  sealBlock(block: number, payload: Uint8Array): Uint8Array
  /**
   * Returns the payload, which may be a view of `sealed` and may overwrite it. Returns undefined, leaving `sealed` unchanged, if no holder
   * of the key sealed it for this block.
   */
  openBlock(block: number, sealed: Uint8Array): Uint8Array | undefined
  /**
   * Seals a control packet and authenticates `header` with it. `senderId` is below 2^48: 0 for the session's sender, random for receivers.
   * `counter` is below 2^32. The pair never repeats in a session, so it can serve as a nonce.
   */
  sealControl(senderId: number, counter: number, header: Uint8Array, payload: Uint8Array): Uint8Array
  openControl(senderId: number, counter: number, header: Uint8Array, sealed: Uint8Array): Uint8Array | undefined
  /**
   * The 64-bit tag of one data packet under the session's key, as two unsigned 32-bit halves. `covered` are the packet's bytes after the
   * tag. The sender tags every packet. Receivers check the first packet of each block, all packets of a block that failed to open, and then
   * every packet for as long as forgeries continue.
   */
  tagData(covered: Uint8Array): readonly [high: number, low: number]
}

/** Computes parity from symbols, and restores symbols from parity: systematic Reed–Solomon over GF(256). */
export interface ErasureCode {
  /** Limit for a block's symbols, source and parity together: 256 over GF(256). */
  readonly maxSymbols: number
  /**
   * Writes `count` consecutive parity rows, from `firstParity` on, into `parity`. `source` holds the `k` source symbols back to back (`k *
   * symbolBytes` bytes).
   */
  encode(source: Uint8Array, k: number, symbolBytes: number, firstParity: number, count: number, parity: Uint8Array): void
  /**
   * Restores the missing source symbols of a block in place. `source` holds the received ones in their places, and `missing` lists the
   * others in ascending order. `parity` holds one parity symbol for each missing one, and `parityRows` gives their rows.
   */
  decode(
    source: Uint8Array,
    k: number,
    symbolBytes: number,
    missing: readonly number[],
    parity: Uint8Array,
    parityRows: readonly number[],
  ): void
}

/** The parameters that all members of a session know from its invitation. */
export interface SessionParameters {
  /** Eight random bytes, in hex: the first bytes of each packet of the session. */
  readonly sessionId: string
  /** The largest UDP payload of a data packet, bytes, including the session's header. */
  readonly datagramBytes: number
  /** Overrides the size of a whole symbol, to less than a datagram has room for. The simulator uses tiny symbols. */
  readonly symbolBytes?: number
  /** Source symbols of a whole block. */
  readonly blockSymbols: number
}

/** A receiver's report on itself and its path, for the rate control. Counts are since the previous report. */
export interface ReceiverReport {
  /** Index that the sender gave to the receiver. */
  readonly receiver: number
  readonly receivedPackets: number
  /** Counted by gaps in the sequence numbers. */
  readonly lostPackets: number
  /** Runs of consecutive losses: loss events. */
  readonly lossBursts: number
  /** The lost packets that this host's own socket dropped, because the process read too slowly. */
  readonly overrunPackets: number
  /** One-way delay above the least that was ever seen, ms: the queue on the path. */
  readonly queueMs: number
  /** Bytes per second that arrived. */
  readonly receivedBytesPerSec: number
  /** Undefined before the first measurement. */
  readonly rttMs: number | undefined
}

export type RateMode = 'fair' | 'scavenger' | 'fixed'

/** How fast a session may send. A machine of its own: `rate-control.ts`. */
export interface RateControl {
  /** Bytes per second, counted as UDP payload plus `packetOverheadBytes` per packet. */
  readonly rateBytesPerSec: number
  /** The rate that the path has been found to carry, for the start of a later session. Undefined as long as nothing has shown it. */
  readonly foundBytesPerSec?: number | undefined
  /** The rate doubles with each round of reports. The sooner they come, the sooner it reaches the path's capacity. */
  readonly isStarting: boolean
  /** The parity to send without a request, as a share of the source symbols, 0 to 1. It follows the measured loss. */
  readonly proactiveShare: number
  /** Whether a receiver is about to be returned by `takeSlow`. Answering its requests would cost the others. */
  isSlow(receiver: number): boolean
  /** The receivers found too slow since the previous call. They hold up the others and are to be left to the swarm. */
  takeSlow(): number[]
  report(report: ReceiverReport, now: number): void
  sent(bytes: number, now: number): void
  /** The system has had no room for a datagram. */
  blocked?(now: number): void
  handleTimeout(now: number): void
  nextDeadline(): number
}
