/** Decides when a receiver requests which blocks, using the sender's figures for the group. docs/specs/07-multicast.md §6, §7. */
import type { Random } from '../../lib/random.ts'
import type { BlockReceiver } from './block-receiver.ts'
import { drawBackoffMs } from '../packets/feedback-timers.ts'
import type { LossMeter } from './loss-meter.ts'
import type { ReceivedBlock } from './received-block.ts'
import type { ReceiverLimits } from '../packets/session-machine-types.ts'
import { MAX_NACKED, type NackedBlock, type StatusPacket } from '../packets/session-packets.ts'
import { MAX_SYMBOLS, trimSet } from '../packets/symbol-set.ts'
import { TokenBucket } from '../packets/token-bucket.ts'

/**
 * After this many requests for a block, a request lists the held symbols. The highest index may have been lost, so it cannot be relied on
 * to show that parity remains.
 */
const PLAIN_REQUESTS = 2

/** Each symbol below the usual need defers a request by this share of the longest back-off. */
const DEFER_SHARE = 1 / 6

/** Bytes of a NACK without its blocks, and of a block's entry without its held symbols: a gap, a count and a length. */
const NACK_BYTES = 48
const BLOCK_BYTES = 8

/** The fields of a NACK other than the receiver's position. */
interface PlannedNack {
  readonly backoff: number
  readonly blocks: readonly NackedBlock[]
}

export class RequestPlan {
  suppressed = 0
  readonly #limits: ReceiverLimits
  readonly #random: Random
  readonly #blocks: BlockReceiver
  readonly #loss: LossMeter
  readonly #bucket: TokenBucket
  /** The latest values from the sender. */
  #grttMs = 5
  #backoffMs = 0
  #aggregateMs = 0.3
  #groupSize = 1
  #usualNeed = 0
  /** The delay that was drawn for the next request, ms; below 0 for none. */
  #drawnMs = -1

  constructor(limits: ReceiverLimits, random: Random, blocks: BlockReceiver, loss: LossMeter, now: number) {
    this.#limits = limits
    this.#random = random
    this.#blocks = blocks
    this.#loss = loss
    this.#bucket = new TokenBucket(limits.maxNacksPerSec, Math.max(1, limits.maxNacksPerSec / 10), now)
  }

  /** The longest back-off, ms; 0 in a small group. */
  get backoffMs(): number {
    return this.#backoffMs
  }

  get groupSize(): number {
    return this.#groupSize
  }

  setGroupSize(count: number): void {
    this.#groupSize = count
  }

  takeStatus(packet: StatusPacket): void {
    this.#grttMs = packet.grttUs / 1000
    this.#backoffMs = packet.backoffUs / 1000
    this.#aggregateMs = packet.aggregateUs / 1000
    this.#groupSize = packet.groupSize
    this.#usualNeed = packet.usualNeed
  }

  /** Holds back the requests that an announced repair will satisfy anyway. */
  suppress({ repairs }: StatusPacket, now: number): void {
    for (const { block: number, symbols } of repairs) {
      const block = this.#blocks.open.get(number)
      if (block === undefined || block.missing > symbols) continue
      if (block.lackingSince !== Infinity && block.holdUntil <= now) {
        this.suppressed++
        // Draw a new delay. If old draws were kept, the short ones would be used up and the rest would all come at once.
        this.#drawnMs = -1
      }
      block.holdUntil = Math.max(block.holdUntil, now + this.#holdoffMs())
    }
  }

  /** When the next request is due, including the drawn delay; Infinity if no block lacks anything. */
  nextAt(now: number): number {
    const reorderMs = this.#reorderMs()
    let earliest = Infinity
    for (const block of this.#blocks.open.values()) {
      const at = Math.max(block.lackingSince + reorderMs, block.holdUntil)
      if (at < Infinity) earliest = Math.min(earliest, at + this.#deferMs(block))
    }
    if (earliest === Infinity) return Infinity
    if (this.#drawnMs < 0) this.#drawnMs = drawBackoffMs(this.#random, this.#backoffMs, this.#groupSize)
    return Math.max(earliest + Math.min(this.#drawnMs, this.#backoffMs), this.#bucket.nextAt(now))
  }

  /** The request to send now, or undefined. `freeBytes` is the room in a datagram after the overhead of sealing. */
  take(freeBytes: number, now: number): PlannedNack | undefined {
    if (this.#bucket.nextAt(now) > now) return undefined
    const reorderMs = this.#reorderMs()
    const limit = Math.min(this.#limits.maxNackBlocks, MAX_NACKED)
    const blocks: NackedBlock[] = []
    let left = freeBytes - NACK_BYTES
    for (const block of this.#blocks.open.values()) {
      if (Math.max(block.lackingSince + reorderMs, block.holdUntil) > now) continue
      const held = heldOf(block)
      left -= BLOCK_BYTES + held.length
      if (blocks.length === limit || left < 0) break
      blocks.push({ block: block.block, missing: block.missing, held })
      block.requests++
      block.holdUntil = now + this.#holdoffMs()
    }
    if (blocks.length === 0) return undefined
    this.#bucket.take(now)
    const backoff = this.#backoffMs > 0 ? Math.round((255 * Math.min(this.#drawnMs, this.#backoffMs)) / this.#backoffMs) : 0
    this.#drawnMs = -1
    return { backoff: Math.max(0, backoff), blocks }
  }

  /** How long an answer may take: the round trip, the sender's gathering time, and the runs ahead of it. */
  #holdoffMs(): number {
    const ms = 1.5 * this.#grttMs + this.#aggregateMs + 1.5 * this.#blocks.runMs + this.#reorderMs()
    return Math.min(this.#limits.maxHoldoffMs, ms)
  }

  #reorderMs(): number {
    return Math.min(this.#limits.maxReorderMs, Math.max(this.#limits.minReorderMs, 1.5 * this.#loss.lateMs))
  }

  /**
   * In a group with back-off, a receiver that lacks fewer symbols than usual waits longer. The answer to the largest request serves all.
   */
  #deferMs(block: ReceivedBlock): number {
    // After a repair, every receiver lacks less than usual, so none defers.
    if (this.#backoffMs === 0 || block.runs > 1) return 0
    return Math.min(1, Math.max(0, this.#usualNeed - block.missing) * DEFER_SHARE) * this.#backoffMs
  }
}

/** The held symbols, if they may matter. They do not while the sender has enough fresh parity, which fills any gap. */
function heldOf(block: ReceivedBlock): Uint8Array {
  const isPlain = block.requests < PLAIN_REQUESTS && block.missing < MAX_SYMBOLS - 1 - block.highestIndex
  return isPlain ? new Uint8Array(0) : trimSet(block.held)
}
