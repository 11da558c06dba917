/** Takes the receivers' requests, and decides which repairs to announce to the group. docs/specs/07-multicast.md §6, §7. */
import type { BlockSender } from './block-sender.ts'
import { unwrapU32 } from '../packets/data-packet.ts'
import type { FeedbackSteering } from './feedback-steering.ts'
import type { SenderLimits } from '../packets/session-machine-types.ts'
import { type AnnouncedRepair, MAX_ANNOUNCED, type NackPacket } from '../packets/session-packets.ts'

export class RepairDesk {
  readonly #limits: SenderLimits
  readonly #blocks: BlockSender
  readonly #steering: FeedbackSteering
  #announceAt = Infinity
  #announcedAt = -Infinity

  constructor(limits: SenderLimits, blocks: BlockSender, steering: FeedbackSteering) {
    this.#limits = limits
    this.#blocks = blocks
    this.#steering = steering
  }

  /** When new requests are to be announced to the group; Infinity for none. */
  get announceAt(): number {
    return this.#announceAt
  }

  /** Takes a request. Returns true if something will be sent for it. */
  take(packet: NackPacket, now: number): boolean {
    const blocks = this.#blocks
    const sequence = unwrapU32(packet.sequence, blocks.sequence)
    let isAnswered = false
    let isFirst = false
    let isNews = false
    for (const { block, missing, held } of packet.blocks) {
      const asked = blocks.blockOf(block)
      if (asked === undefined || asked.repairs >= this.#limits.maxRepairs) continue
      const need = Math.min(missing, asked.k) - asked.underWay(sequence, held)
      if (need <= 0) continue
      isAnswered = true
      isFirst ||= asked.requests.need === 0
      asked.activeAt = now
      asked.requests.add(packet.receiver, need, held)
      blocks.ask(asked, now + this.#steering.aggregateMs)
      isNews ||= asked.requests.need > asked.announced
    }
    if (isFirst) this.#steering.sampleFirst(packet.backoff)
    if (isNews && this.#steering.backoffMs > 0)
      this.#announceAt = Math.min(this.#announceAt, Math.max(now, this.#announcedAt + this.#steering.grttMs / 4))
    return isAnswered
  }

  /** The planned repairs. Receivers that lack no more than these need not ask. A small group has no back-off, and gets none. */
  announce(now: number): readonly AnnouncedRepair[] {
    this.#announceAt = Infinity
    this.#announcedAt = now
    const repairs: AnnouncedRepair[] = []
    if (this.#steering.backoffMs === 0) return repairs
    for (const block of this.#blocks.asked) {
      if (repairs.length === MAX_ANNOUNCED) break
      block.announced = block.requests.need
      repairs.push({ block: block.block, symbols: block.announced })
    }
    return repairs.sort((a, b) => a.block - b.block)
  }
}
