/**
 * The sender's model of one receiver's path: its loss by cause, its queue, and its capacity.
 *
 * Loss has a floor: the share that occurs at any rate. That loss is random and no reason to slow down. A report is an excess if its loss is
 * above the floor by more than chance explains. The margin for chance is computed from the number of bursts rather than packets, because
 * losses come together.
 */
import type { RateOptions } from './rate-options.ts'
import type { ReceiverReport } from '../packets/session-types.ts'

/** The classification of a report. `cut` means that nothing reaches the receiver. */
export type PathVerdict = 'clean' | 'excess' | 'overrun' | 'cut'

/** A receiver that got none of this many bytes is cut off. */
const UNHEARD_BYTES = 131_072
/** Without a queue, loss in fewer bursts than this is ignored, unless it reaches `MUCH_LOSS`. */
const FEW_BURSTS = 4
const MUCH_LOSS = 0.1
/** A report of fewer packets is too small to set the floor. */
const FEW_PACKETS = 50
/** Without a queue, this much extra loss in a report is put down to chance. */
const MIN_EXCESS = 0.005
/** The weights with which the floor and the mean loss follow a report of at least `FULL_PACKETS`. */
const FLOOR_DOWN = 0.25
const FLOOR_UP = 0.03
const FOLLOW = 0.25
const FULL_PACKETS = 200
/** Converts the UDP payload that was sent or received to the bytes on the wire, which the rate counts. */
const WIRE_PER_PAYLOAD = 1.03
/** A receiver's pace is averaged over about this long, ms, because a process that waits for the CPU reads in bursts. */
const PACE_MS = 1000

export class ReceiverPath {
  readonly receiver: number
  lastReportAt: number
  /** From one report to the next, ms. */
  intervalMs: number
  /** The start of the period that the last report covers. */
  reportFrom: number
  /** In the last report: the loss outside the receiver's own socket, and the total loss. */
  netLoss = 0
  totalLoss = 0
  /** The smoothed total loss. */
  meanLoss = 0
  /** The same without an excess, which a cut ends or a trial adds to the floor. Parity must make up for this loss. */
  lastingLoss = 0
  /** The loss that occurs at any rate. */
  floor = 0
  queueMs = 0
  /** Whether the losses of the last report came in few bursts, and without a queue. */
  isInBursts = false
  rttMs: number | undefined = undefined
  /** The shortest round trip. The others include the time that either end has waited for a processor. */
  leastRttMs: number = Infinity
  reports = 0
  /** Bytes per second that came through to it in the last second or so. */
  pace = 0
  /** Whether the receiver's machine reads too slowly: its socket dropped packets, or its queue is longer than any LAN switch's. */
  isBusy = false
  /** Since when every report has had an excess or an overrun. */
  troubledSince: number | undefined = undefined
  /** Since when every report has shown a queue above the mode's limit. */
  queuedSince: number | undefined = undefined
  /** Since when it counts as slow. */
  slowSince: number | undefined = undefined
  #seen = 0
  #seenBefore = 0
  #capacity = Infinity
  #capacityBefore = 0
  #proven = 0
  #provenAt = -Infinity
  #overrunCredit = 0
  #sentBytes: number
  #hasFloor = false

  constructor(receiver: number, now: number, intervalMs: number, sentBytes: number) {
    this.receiver = receiver
    this.lastReportAt = now
    this.reportFrom = now - intervalMs
    this.intervalMs = intervalMs
    this.#sentBytes = sentBytes
  }

  /**
   * Takes a report and classifies it.
   * @param sentBytes all bytes sent so far
   * @param deviations how many standard deviations still count as chance
   */
  take(report: ReceiverReport, now: number, sentBytes: number, deviations: number, options: RateOptions): PathVerdict {
    this.reports++
    if (this.reports > 1) {
      this.reportFrom = this.lastReportAt
      this.intervalMs += 0.3 * (now - this.lastReportAt - this.intervalMs)
    }
    const unheardBytes = sentBytes - this.#sentBytes
    const sentBytesPerSec = (unheardBytes * 1000) / Math.max(1, now - this.reportFrom)
    this.#sentBytes = sentBytes
    this.lastReportAt = now
    this.queueMs = Math.max(0, report.queueMs)
    this.rttMs = report.rttMs ?? this.rttMs
    this.leastRttMs = Math.min(this.leastRttMs, report.rttMs ?? Infinity)
    const packets = report.receivedPackets + report.lostPackets
    if (packets === 0) return this.#takeNothing(unheardBytes, now)
    // The socket's counter shows a drop at once, but its gap shows only after all earlier packets are read. So carry a credit over.
    const credit = report.overrunPackets + this.#overrunCredit
    const overrun = Math.min(report.lostPackets, credit)
    this.#overrunCredit = (credit - overrun) * Math.exp(-this.intervalMs / (this.intervalMs + this.queueMs))
    this.netLoss = (report.lostPackets - overrun) / packets
    this.totalLoss = report.lostPackets / packets
    const verdict = this.#verdict(report, packets, overrun / packets, deviations, options)
    const weight = this.reports === 1 ? 1 : weightOf(packets, FOLLOW)
    this.meanLoss += weight * (this.totalLoss - this.meanLoss)
    this.lastingLoss += weight * ((verdict === 'excess' ? this.floor : this.totalLoss) - this.lastingLoss)
    // Bytes that a growing queue absorbs have not arrived, so take the lower of the two estimates.
    this.#seenBefore = this.#seen
    this.#seen = WIRE_PER_PAYLOAD * report.receivedBytesPerSec
    const arrived = Math.min(WIRE_PER_PAYLOAD * sentBytesPerSec * (1 - this.totalLoss), this.#seen || Infinity)
    this.#follow(arrived, now)
    this.isBusy = verdict === 'overrun' || this.queueMs >= options.busyQueueMs
    if (verdict === 'clean') {
      this.troubledSince = undefined
      if (arrived >= this.#proven || now - this.#provenAt > options.provenMs) {
        this.#proven = arrived
        this.#provenAt = now
      }
    } else {
      this.#capacityBefore = this.troubledSince === undefined ? 0 : this.#capacity
      this.troubledSince ??= now
      this.#capacity = arrived
    }
    return verdict
  }

  #follow(arrived: number, now: number): void {
    const weight = Math.max(1 / (this.reports + 1), 1 - Math.exp((this.reportFrom - now) / PACE_MS))
    this.pace += weight * (arrived - this.pace)
  }

  /** Handles a report of no packets. The path is cut if enough was sent; otherwise the report says nothing. */
  #takeNothing(unheardBytes: number, now: number): PathVerdict {
    if (unheardBytes < UNHEARD_BYTES || this.reports === 1) return 'clean'
    this.totalLoss = 1
    this.netLoss = 1
    this.troubledSince ??= now
    this.#capacity = 0
    this.#capacityBefore = 0
    return 'cut'
  }

  /**
   * Estimated capacity, bytes/s. While packets are being lost it is the better of the last two reports, because the rate changes between
   * them. Otherwise it is the best throughput seen lately.
   */
  get potential(): number {
    return this.troubledSince === undefined ? this.#proven : Math.max(this.#capacity, this.#capacityBefore)
  }

  /**
   * The rate that came through, bytes/s: the receiver's own count, and the bytes that are lost at any rate. While the path has a queue,
   * this is its capacity. It is the better of the last two reports, because a pause of the sender makes one too low.
   */
  get throughBytesPerSec(): number {
    return Math.max(this.#seen, this.#seenBefore) / (1 - Math.min(this.floor, 0.9))
  }

  #verdict(report: ReceiverReport, packets: number, overrunShare: number, deviations: number, options: RateOptions): PathVerdict {
    if (overrunShare > options.overrunTolerance) return 'overrun'
    const isQueued = this.queueMs >= options.lossQueueMs
    // The first packets are the slowest. If they are lost without a queue, that is the path's own loss.
    if (!this.#hasFloor && packets >= FEW_PACKETS) {
      this.#hasFloor = true
      if (!isQueued) this.floor = this.netLoss
    }
    const burst = Math.max(1, report.lostPackets / Math.max(1, report.lossBursts))
    const expected = this.floor * packets
    // With a queue, a single lost packet counts, as it does for TCP. Otherwise only TCP would yield.
    const [least, margin] = isQueued ? [0, 0.5] : [1, MIN_EXCESS * packets]
    const chance = expected + deviations * Math.sqrt(2 * burst * Math.max(expected, least)) + margin
    this.isInBursts = !isQueued && report.lossBursts < FEW_BURSTS
    if (this.netLoss * packets > chance && !(this.isInBursts && this.netLoss < MUCH_LOSS)) return 'excess'
    this.floor += weightOf(packets, this.netLoss < this.floor ? FLOOR_DOWN : FLOOR_UP) * (this.netLoss - this.floor)
    return 'clean'
  }
}

function weightOf(packets: number, full: number): number {
  return full * Math.min(1, packets / FULL_PACKETS)
}
