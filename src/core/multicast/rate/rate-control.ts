/**
 * The rate control of a session: one sending rate, driven by the receivers' reports. docs/specs/07-multicast.md §11.
 *
 * It implements `RateControl` with the modes `fair`, `scavenger` and `fixed`. `ReceiverPath` classifies a receiver's losses, and
 * `SlowReceivers` finds the receivers that the session will not wait for.
 *
 * At the start the rate doubles with each round of reports, until a queue or a loss shows. A start with the rate of an earlier session
 * begins at half of that, and passes it in small steps. After the start, `fair` grows like a TCP flow, by packets per round trip.
 * `scavenger` grows in proportion to the room below its target queue. Three signals lower the rate:
 * - A receiver whose own socket dropped packets holds the rate at the speed that it reads. This is not congestion.
 * - A queue above the mode's limit makes the rate yield before anything is lost. If yielding does not shorten the queue, a competing flow
 *   is filling it, and further yielding would starve the session. `fair` then reacts only to losses and to a full send buffer.
 * - Loss beyond chance cuts the rate once, as a trial that the next reports judge. If the loss does not fall with the rate, the rate did
 *   not cause it. The rate is then restored, and that loss becomes the receiver's floor. So random loss costs one trial and not the rate.
 *   (TFMCC, RFC 4654, would be left with 8 of 1,000 Mbit/s at 2 % loss and 10 ms.)
 *
 * While a queue stands, the receivers measure the link's capacity. If a cut drains the queue, no other flow was filling it, and `fair`
 * returns to that capacity at once. Growth alone would take seconds for that, because a group reports rarely.
 *
 * Unlike TFMCC and NORM-CC, it uses no equation of loss and round trip, and elects no limiting receiver: any receiver's report can cut.
 */
import { defined } from '../../lib/json/optional-fields.ts'
import { DEFAULT_RATE_OPTIONS, type RateOptions } from './rate-options.ts'
import { ReceiverPath } from './receiver-path.ts'
import { SendMeter } from './send-meter.ts'
import type { RateControl, ReceiverReport } from '../packets/session-types.ts'
import { SlowReceivers } from './slow-receivers.ts'

/** A cut of the rate that is on trial: the next reports of the same receiver show whether it has helped. */
interface Trial {
  readonly path: ReceiverPath
  readonly kind: 'loss' | 'queue'
  /** The cause of the cut: the loss above the floor, or the queue in ms. */
  readonly before: number
  readonly floor: number
  readonly wasStarting: boolean
  /** Only packets sent from this time on count. */
  readonly from: number
  /** The earliest time for the judgement. */
  readonly judgedAt: number
  packets: number
  lost: number
  reports: number
}

/** A queue that has lowered the rate, and the capacity of its link. The capacity is never more than the rate before the cuts. */
interface Drain {
  readonly path: ReceiverPath
  readonly queueMs: number
  readonly fullBytesPerSec: number
}

/** The state and history of a session's rate, for diagnostics. */
export interface RateStatus {
  readonly isStarting: boolean
  /** Only loss counts at present, because another flow fills the queue. */
  readonly isCompetitive: boolean
  readonly receivers: number
  readonly cuts: number
  readonly yields: number
  readonly overrunCuts: number
  /** Cuts that were taken back, since the loss did not come from the rate. */
  readonly trialsUndone: number
  readonly silences: number
  /** Reports that were ignored because of `mostReceivers`. */
  readonly reportsUnread: number
}

/** The assumed interval of a receiver's reports until two have come, ms. */
const FIRST_INTERVAL_MS = 50
/** A cut is judged once this many packets would have been lost at the old loss rate, or after this many reports. */
const JUDGED_LOST = 8
const JUDGED_REPORTS = 3
/** A cut worked if at most this share of the loss remains. */
const FALLEN_LOSS = 0.5
/** A queue below this share of the limit shows that the competing flow is gone. Such a flow never lets a queue drain. */
const DRAINED_SHARE = 0.25
/** Once its own queue has drained, the rate returns to this share of the link's capacity. */
const REFILL_SHARE = 0.99
/** After a receiver's overrun, the rate does not grow for this long, ms. */
const OVERRUN_HOLD_MS = 1000
/** A sender that is blocked is held back by its own interface if less than this share of its rate comes through. */
const BLOCKED_SHARE = 0.9
/**
 * After the session has given way in the sender's own interface, the rate does not grow for this long, ms. In that queue, TCP takes only
 * the room that is left to it.
 */
const BLOCKED_HOLD_MS = 3000
/** The rate grows only while the sender uses at least this share of it. */
const USED_SHARE = 0.75
/** The start's first step above a known rate, as a share of it. A link that has not changed then gets a short queue and loses nothing. */
const FIRST_EXCESS_SHARE = 1 / 32
/** A doubling waits for reports from up to this many different receivers. */
const MAX_QUORUM = 3
/** Within these shares below and above the rate of the last congestion, growth is slowed by `NEAR_GROWTH`, as in CUBIC. */
const NEAR_BELOW_SHARE = 0.08
const NEAR_ABOVE_SHARE = 0.05
const NEAR_GROWTH = 0.25
/**
 * `fair` grows by at most this share between two reports of a receiver. TCP hears of a queue after one round trip, and a session only with
 * the next report. On a slow link, TCP's growth would double the rate before that. An interval between reports counts as at most
 * `MAX_GROWTH_INTERVAL_MS`.
 */
const MAX_GROWTH_SHARE = 0.05
const MAX_GROWTH_INTERVAL_MS = 200
/**
 * When the rate is well above that of the last congestion, the cause of that congestion has gone. The rate may then grow by the distance
 * between the two rates, up to this share.
 */
const MAX_FREE_GROWTH_SHARE = 0.25
/** With a queue, loss counts as random after this many cuts that did not reduce it. */
const MAX_FUTILE_CUTS = 3
/** One yield keeps at least about this share of the rate. */
const MIN_YIELD = 0.5
/** Reports are expected only after this many bytes were sent. An idle sender still sends a few status packets. */
const SILENT_BYTES = 65_536
/** The longest time that one step of growth covers, ms. */
const MAX_STEP_MS = 100
const PROACTIVE_EVERY_MS = 50

export class SessionRate implements RateControl {
  #options: RateOptions
  readonly #paths: Map<number, ReceiverPath> = new Map()
  readonly #sent: SendMeter
  readonly #slow: SlowReceivers
  /** The upper bound of the rate: the option's, or a lower one set by `limit`. */
  #mostBytesPerSec: number
  #rate: number
  /** The rate before `limit` lowered it. It is reset to 0 once the cap is no longer below it. */
  #rateBeforeCap = 0
  #found: number | undefined
  #proactive = 0
  #proactiveAt = -Infinity
  #isStarting: boolean
  #trial: Trial | undefined
  #drain: Drain | undefined
  /** When the rate was last set. Reports about earlier packets say nothing about the current rate. */
  #changedAt: number
  #grownAt: number
  /** Receivers that were heard since the last doubling. */
  readonly #heard: Set<number> = new Set()
  #futileYields = 0
  /** The receiver whose queue has caused the last yield. */
  #yieldedTo = -1
  #futileCuts = 0
  #cutAt = -Infinity
  #rateBeforeCuts = 0
  /** The rate at which a queue or a loss last appeared. */
  #troubleRate = 0
  #rateBeforeYields = 0
  #isCompetitive = false
  #blockedAt = -Infinity
  /** The rate does not grow before this time. */
  #heldUntil = -Infinity
  #troubleAt = -Infinity
  #worstRoundTripMs = 0
  #silenceAt: number = Infinity
  /** The bytes sent up to the last report. */
  #answeredBytes = 0
  #isSilent = false
  #counts = { cuts: 0, yields: 0, overrunCuts: 0, trialsUndone: 0, silences: 0, reportsUnread: 0 }

  constructor(options: Partial<RateOptions>, now: number) {
    this.#options = { ...DEFAULT_RATE_OPTIONS, ...defined(options) }
    const { initialBytesPerSec, knownBytesPerSec, mostBytesPerSec, leastBytesPerSec, mode } = this.#options
    this.#mostBytesPerSec = mostBytesPerSec
    // The network may have changed, or another flow may use it. So a known rate is reached only after a round at half of it.
    const first = knownBytesPerSec > 0 && mode !== 'fixed' ? Math.max(leastBytesPerSec, knownBytesPerSec / 2) : initialBytesPerSec
    this.#rate = Math.min(first, mostBytesPerSec)
    this.#isStarting = mode !== 'fixed'
    this.#changedAt = now
    this.#grownAt = now
    this.#sent = new SendMeter(now)
    this.#slow = new SlowReceivers(this.#options)
  }

  get rateBytesPerSec(): number {
    return this.#rate
  }

  get foundBytesPerSec(): number | undefined {
    return this.#found
  }

  get isStarting(): boolean {
    return this.#isStarting
  }

  get proactiveShare(): number {
    return this.#proactive
  }

  /** Caps the rate from now on, below the options' own limit. Infinity removes the cap. */
  limit(bytesPerSec: number, now: number): void {
    const { mode, initialBytesPerSec, mostBytesPerSec } = this.#options
    const before = this.#mostBytesPerSec
    const most = (this.#mostBytesPerSec = Math.min(mostBytesPerSec, bytesPerSec))
    if (most < this.#rate && !this.#isStarting) this.#rateBeforeCap = Math.max(this.#rateBeforeCap, this.#rate)
    // When the cap is raised, normal growth would take many seconds to follow. So the rate rises in proportion to the cap, up to where it
    // was before. If the session has been capped from the beginning, it repeats its start phase instead.
    const risen = Math.max(this.#rate, Math.min(this.#rateBeforeCap, this.#rate * (most / before)))
    if (mode !== 'fixed' && this.#rateBeforeCap === 0 && this.#rate >= before && most > before) this.#isStarting = true
    if (most >= this.#rateBeforeCap) this.#rateBeforeCap = 0
    const wanted = mode === 'fixed' ? initialBytesPerSec : risen
    if (Math.min(wanted, this.#mostBytesPerSec) !== this.#rate) this.#set(wanted, now)
  }

  /** Switches between the modes `fair` and `scavenger`. A fixed rate stays fixed. */
  setScavenging(isScavenging: boolean): void {
    if (this.#options.mode === 'fixed') return
    this.#options = { ...this.#options, mode: isScavenging ? 'scavenger' : 'fair' }
    this.#isCompetitive = false
    this.#drain = undefined
  }

  isSlow(receiver: number): boolean {
    return this.#paths.get(receiver)?.slowSince !== undefined
  }

  takeSlow(): number[] {
    const slow = this.#slow.take()
    for (const receiver of slow) this.#forget(receiver)
    return slow
  }

  status(): RateStatus {
    return { isStarting: this.#isStarting, isCompetitive: this.#isCompetitive, receivers: this.#paths.size, ...this.#counts }
  }

  sent(bytes: number, now: number): void {
    this.#sent.add(bytes, now)
    if (this.#silenceAt === Infinity && this.#sent.bytes - this.#answeredBytes >= SILENT_BYTES)
      this.#silenceAt = now + this.#options.silenceMs
  }

  blocked(now: number): void {
    this.#blockedAt = now
  }

  nextDeadline(): number {
    return this.#silenceAt
  }

  handleTimeout(now: number): void {
    if (now < this.#silenceAt) return
    this.#counts.silences++
    this.#isSilent = true
    this.#silenceAt = now + this.#options.silenceMs
    this.#set(Math.max(this.#options.silentBytesPerSec, this.#rate / 2), now)
    this.#trial = undefined
    this.#drain = undefined
  }

  report(report: ReceiverReport, now: number): void {
    this.#silenceAt = Infinity
    this.#answeredBytes = this.#sent.bytes
    if (this.#isSilent) this.#heardAgain(now)
    const path = this.#pathOf(report.receiver, now)
    if (path === undefined) {
      this.#counts.reportsUnread++
      return
    }
    const deviations = 3 + Math.sqrt(Math.log(1 + this.#paths.size))
    const verdict = path.take(report, now, this.#sent.bytes, deviations, this.#options)
    if (now - this.#proactiveAt >= PROACTIVE_EVERY_MS) this.#followLoss(now)
    const roundTripMs = (path.rttMs === undefined ? 0 : path.leastRttMs) + path.queueMs
    const weight = roundTripMs > this.#worstRoundTripMs ? 1 : 0.1
    this.#worstRoundTripMs += weight * (roundTripMs - this.#worstRoundTripMs)
    if (this.#slow.isSlow(path, this.#paths, now) || this.#options.mode === 'fixed') return
    if (this.#isJudging(path, report, now)) return
    if (verdict === 'clean') return this.#clean(path, report, now)
    // Nothing reaches this receiver at any rate, so it is no reason to slow down.
    if (verdict === 'cut') return
    this.#troubleAt = now
    if (!this.#isWhole(path)) return
    if (this.#isStarting && this.#slow.isMinority(path, this.#paths, now)) return
    if (verdict === 'overrun') return this.#overrun(path, now)
    // Packets that were in the queue at the last cut were lost at the old rate. Each receiver reports them, and they count once.
    if (path.reportFrom >= this.#cutAt + path.queueMs) this.#excess(path, now)
  }

  // ---- reacting to a report ----

  #clean(path: ReceiverPath, report: ReceiverReport, now: number): void {
    const { mode, fairQueueMs, scavengerQueueMs } = this.#options
    const limitMs = mode === 'fair' ? fairQueueMs : scavengerQueueMs
    const isWhole = this.#isWhole(path)
    if (path.queueMs <= limitMs) path.queuedSince = undefined
    else path.queuedSince ??= now
    // A competing flow may pass only one receiver's port. The others then say nothing about it.
    const isWitness = isWhole && (path.receiver === this.#yieldedTo || !this.#paths.has(this.#yieldedTo))
    if (isWitness && path.queueMs < fairQueueMs / 2) this.#futileYields = 0
    if (isWitness && path.queueMs < DRAINED_SHARE * fairQueueMs) this.#isCompetitive = false
    if (path.isBusy) return isWhole ? this.#set(Math.min(this.#rate, path.pace), now) : undefined
    if (this.#drain?.path === path && path.queueMs < DRAINED_SHARE * Math.min(limitMs, this.#drain.queueMs))
      return this.#refill(this.#drain, now)
    if (path.queueMs > limitMs && !this.#isCompetitive) {
      if (!isWhole) return
      if (this.#isStarting) return this.#slow.isQueueItsOwn(path, this.#paths, limitMs, now) ? undefined : this.#endStart(path, report, now)
      return mode === 'fair' ? this.#yield(path, now) : this.#scavengerYield(path, now)
    }
    if (this.#isCompetitive && isWhole && this.#isBlocked(path)) return this.#giveWay(path, now)
    // During the start, a report that covers the current rate only in part is enough. In large groups reports are rare.
    if (this.#isStarting && now >= this.#heldUntil) return this.#startRound(path, now)
    if (!isWhole || now < this.#heldUntil) {
      this.#grownAt = now
      return
    }
    const stepSec = Math.min(now - this.#grownAt, MAX_STEP_MS) / 1000
    this.#grownAt = now
    if (this.#trial === undefined && this.#isUsed(now)) this.#grow(stepSec * this.#growth(path, now), now)
  }

  /** The growth of the rate per second, in bytes per second. */
  #growth(path: ReceiverPath, now: number): number {
    const { mode, tcpGrowth, tcpPacketBytes, leastRoundTripMs, scavengerBytesPerSec2, scavengerDoublingMs, scavengerQueueMs } =
      this.#options
    if (mode === 'fair') {
      const roundTripSec = Math.max(leastRoundTripMs, this.#worstRoundTripMs) / 1000
      const above = 1 - this.#troubleRate / this.#rate
      const isNear = above > -NEAR_BELOW_SHARE && above < NEAR_ABOVE_SHARE
      const share = Math.min(MAX_FREE_GROWTH_SHARE, Math.max(MAX_GROWTH_SHARE, above))
      const likeTcp = (tcpGrowth * tcpPacketBytes) / (roundTripSec * roundTripSec)
      const most = (1000 * share * this.#rate) / Math.min(path.intervalMs, MAX_GROWTH_INTERVAL_MS)
      return (isNear ? NEAR_GROWTH : 1) * Math.min(likeTcp, most)
    }
    const doublings = Math.floor((now - Math.max(this.#changedAt, this.#troubleAt)) / scavengerDoublingMs)
    return scavengerBytesPerSec2 * 2 ** doublings * (1 - path.queueMs / scavengerQueueMs)
  }

  /** Doubles the rate once enough receivers have reported since the last doubling. Above a known rate it doubles the excess over that. */
  #startRound(path: ReceiverPath, now: number): void {
    if (now - this.#changedAt < this.#options.leastRoundMs + (path.rttMs ?? 0)) return
    this.#heard.add(path.receiver)
    if (this.#heard.size < Math.min(MAX_QUORUM, Math.ceil(this.#paths.size / 2)) || !this.#isUsed(now)) return
    if (this.#rate >= this.#mostBytesPerSec) {
      this.#isStarting = false
      return
    }
    const { knownBytesPerSec: known, initialBytesPerSec } = this.#options
    // During the start, the path may carry more than has come through so far. So that rate is remembered only if it would make the next
    // session start faster.
    const through = Math.min(this.#rate, path.throughBytesPerSec)
    if (through > Math.max(known, 2 * initialBytesPerSec)) this.#find(through)
    const excess = this.#rate - known
    this.#set(excess < 0 ? Math.min(2 * this.#rate, known) : this.#rate + Math.max(FIRST_EXCESS_SHARE * known, excess), now)
  }

  /** A queue ends the start. The new rate is based on the rate that came through the queue. */
  #endStart(path: ReceiverPath, report: ReceiverReport, now: number): void {
    this.#noteQueue(path, this.#isQueueCommon(path, now))
    this.#isStarting = false
    this.#counts.yields++
    const { mode, startExitShare, scavengerCongestionFactor } = this.#options
    const share = mode === 'fair' ? startExitShare : scavengerCongestionFactor
    this.#troubleRate = this.#rate
    this.#set(share * Math.max(this.#rate / 2, Math.min(report.receivedBytesPerSec, this.#rate)), now)
  }

  #yield(path: ReceiverPath, now: number): void {
    // The last yield needs its time to drain the queue.
    if (this.#trial?.kind === 'queue' && path.reportFrom < this.#trial.judgedAt) return
    const isCommon = this.#isQueueCommon(path, now)
    const through = this.#noteQueue(path, isCommon)
    // If only a few receivers see the queue, the rate falls in steps rather than straight to their speed. A slow port then overflows, and
    // its receiver is found to be slow.
    const usedBytesPerSec = isCommon ? Math.min(this.#rate, Math.max(MIN_YIELD * this.#rate, through)) : this.#rate
    if (this.#futileYields === 0) this.#rateBeforeYields = usedBytesPerSec
    this.#futileYields++
    this.#yieldedTo = path.receiver
    if (this.#futileYields > this.#options.mostFutileYields) {
      this.#futileYields = 0
      this.#isCompetitive = true
      return this.#set(Math.max(this.#rate, this.#rateBeforeYields), now)
    }
    this.#counts.yields++
    const { yieldFactor } = this.#options
    // If the queue is this session's own, it takes this long to shrink to a quarter of its length.
    this.#try(path, 'queue', path.queueMs, now, (0.75 * path.queueMs) / (1 - yieldFactor))
    this.#set(yieldFactor * usedBytesPerSec, now)
  }

  /** Notes a queue that is about to lower the rate, and returns the rate that comes through it. */
  #noteQueue(path: ReceiverPath, isCommon: boolean): number {
    let through = path.throughBytesPerSec
    // All receivers measure a common queue. The best report is the one with the fewest pauses of the sender.
    if (isCommon) for (const other of this.#paths.values()) through = Math.max(through, other.throughBytesPerSec)
    // A sender that lacks CPU sends in bursts, which queue although the link is not full. So the path's recent best counts too.
    const fullBytesPerSec = Math.min(Math.max(through, path.potential), Math.max(this.#rate, this.#drain?.fullBytesPerSec ?? 0))
    if (this.#options.mode === 'fair') this.#drain = { path, queueMs: path.queueMs, fullBytesPerSec }
    this.#find(fullBytesPerSec)
    return through
  }

  /** The queue has drained, so it was this session's own. The link has room up to its capacity. */
  #refill({ fullBytesPerSec }: Drain, now: number): void {
    this.#drain = undefined
    this.#heldUntil = Math.min(this.#heldUntil, now)
    this.#troubleRate = Math.max(this.#troubleRate, fullBytesPerSec)
    if (REFILL_SHARE * fullBytesPerSec > this.#rate) this.#set(REFILL_SHARE * fullBytesPerSec, now)
  }

  /**
   * Cuts the rate because the send buffer is full. That counts as a loss, since the queue of the sender's own interface never drops
   * packets, and a competing TCP flow puts only a few into it.
   */
  #giveWay(path: ReceiverPath, now: number): void {
    this.#counts.cuts++
    this.#heldUntil = now + BLOCKED_HOLD_MS
    this.#set(this.#options.congestionFactor * path.throughBytesPerSec, now)
  }

  #scavengerYield(path: ReceiverPath, now: number): void {
    const { scavengerQueueMs } = this.#options
    this.#counts.yields++
    this.#set(this.#rate * Math.max(MIN_YIELD, 1 - (0.5 * (path.queueMs - scavengerQueueMs)) / scavengerQueueMs), now)
  }

  #overrun(path: ReceiverPath, now: number): void {
    this.#isStarting = false
    this.#counts.overrunCuts++
    this.#troubleRate = this.#rate
    this.#drain = undefined
    this.#heldUntil = now + OVERRUN_HOLD_MS
    this.#set(Math.min(this.#rate, path.potential), now)
  }

  #excess(path: ReceiverPath, now: number): void {
    const { mode, startTolerance, startExitShare, lossQueueMs, congestionFactor, scavengerCongestionFactor, trialFactor } = this.#options
    const isQueued = path.queueMs >= lossQueueMs
    if (this.#isStarting && !isQueued && path.netLoss <= startTolerance) {
      path.floor = path.netLoss
      return this.#startRound(path, now)
    }
    this.#counts.cuts++
    if (isQueued) this.#noteQueue(path, this.#isQueueCommon(path, now))
    else this.#drain = undefined
    this.#cutAt = now
    if (this.#futileCuts === 0) this.#rateBeforeCuts = this.#rate
    this.#try(path, 'loss', path.netLoss - path.floor, now, 0)
    const arrived = isQueued ? path.throughBytesPerSec : path.potential / (1 - Math.min(path.floor, 0.9))
    const congested = mode === 'fair' ? congestionFactor : scavengerCongestionFactor
    const factor = isQueued ? congested : trialFactor
    const share = mode === 'fair' ? startExitShare : congested
    // A burst of loss is an interruption. It says nothing about the path's capacity.
    const most = path.isInBursts && !this.#isStarting ? Infinity : share * arrived
    this.#set(Math.min(this.#isStarting ? this.#rate : factor * this.#rate, most), now)
    this.#isStarting = false
  }

  // ---- trials ----

  #try(path: ReceiverPath, kind: Trial['kind'], before: number, now: number, notBeforeMs: number): void {
    this.#troubleRate = this.#rate
    const from = now + Math.max(path.rttMs ?? 0, path.queueMs)
    this.#trial = {
      path,
      kind,
      before,
      floor: path.floor,
      wasStarting: this.#isStarting,
      from,
      judgedAt: now + notBeforeMs,
      packets: 0,
      lost: 0,
      reports: 0,
    }
  }

  /** Feeds a report to the running trial. Returns true if the report needs no further handling. */
  #isJudging(path: ReceiverPath, { receivedPackets, lostPackets, overrunPackets }: ReceiverReport, now: number): boolean {
    const trial = this.#trial
    if (trial === undefined) return false
    if (trial.path !== path) {
      if (this.#paths.get(trial.path.receiver) === trial.path && now - trial.path.lastReportAt < 4 * trial.path.intervalMs) return false
      this.#trial = undefined
      return false
    }
    if (path.reportFrom < trial.from - 0.2 * path.intervalMs) return true
    trial.packets += receivedPackets + lostPackets
    trial.lost += Math.max(0, lostPackets - overrunPackets)
    trial.reports++
    if (now < trial.judgedAt) return true
    if (trial.kind === 'loss') return this.#judgeLoss(trial, now)
    // If yielding did not shorten the queue, the next yield will come before it has drained, and will count as futile.
    this.#trial = undefined
    return false
  }

  #judgeLoss(trial: Trial, now: number): boolean {
    const { path, before, floor, packets, lost, reports } = trial
    if (reports < JUDGED_REPORTS && (floor + before) * packets < JUDGED_LOST) return true
    this.#trial = undefined
    const loss = lost / Math.max(1, packets)
    if (loss - floor <= FALLEN_LOSS * before) {
      this.#futileCuts = 0
      return false
    }
    // If the queue is still there, the cut may have been too small. It is then repeated.
    this.#futileCuts++
    if (path.queueMs >= this.#options.lossQueueMs && this.#futileCuts < MAX_FUTILE_CUTS) return false
    this.#futileCuts = 0
    path.floor = loss
    path.troubledSince = undefined
    this.#counts.trialsUndone++
    this.#isStarting = trial.wasStarting
    this.#set(Math.max(this.#rate, this.#rateBeforeCuts), now)
    return true
  }

  // ---- helpers ----

  #isWhole(path: ReceiverPath): boolean {
    return path.reportFrom >= this.#changedAt - 0.2 * path.intervalMs
  }

  #isBlocked(path: ReceiverPath): boolean {
    return this.#blockedAt >= path.reportFrom && path.throughBytesPerSec < BLOCKED_SHARE * this.#rate
  }

  #isQueueCommon(path: ReceiverPath, now: number): boolean {
    return !this.#slow.isQueueItsOwn(path, this.#paths, this.#options.fairQueueMs, now)
  }

  #isUsed(now: number): boolean {
    return this.#sent.bytesPerSec(now) >= USED_SHARE * this.#rate
  }

  /** Records the rate that the path was found to carry. A rate at the limit is not recorded, since it says nothing about the path. */
  #find(bytesPerSec: number): void {
    if (bytesPerSec < this.#mostBytesPerSec) this.#found = bytesPerSec
  }

  #grow(bytesPerSec: number, now: number): void {
    this.#find(this.#rate)
    this.#rate = Math.min(this.#mostBytesPerSec, this.#rate + Math.max(0, bytesPerSec))
    this.#grownAt = now
  }

  #set(bytesPerSec: number, now: number): void {
    const least = this.#isSilent ? 0 : this.#options.leastBytesPerSec
    this.#rate = Math.min(this.#mostBytesPerSec, Math.max(least, bytesPerSec))
    this.#changedAt = now
    this.#grownAt = now
    this.#heard.clear()
  }

  #heardAgain(now: number): void {
    const { mode, initialBytesPerSec } = this.#options
    this.#isSilent = false
    this.#isStarting = mode !== 'fixed'
    this.#set(mode === 'fixed' ? initialBytesPerSec : Math.max(this.#rate, Math.min(initialBytesPerSec, this.#rate * 2)), now)
  }

  #pathOf(receiver: number, now: number): ReceiverPath | undefined {
    const known = this.#paths.get(receiver)
    if (known !== undefined) return known
    if (this.#paths.size >= this.#options.mostReceivers) return undefined
    const path = new ReceiverPath(receiver, now, FIRST_INTERVAL_MS, this.#sent.bytes)
    this.#paths.set(receiver, path)
    return path
  }

  #forget(receiver: number): void {
    this.#paths.delete(receiver)
    this.#heard.delete(receiver)
  }

  /** Sets the proactive parity from the loss of a typical receiver, and forgets paths without recent reports. */
  #followLoss(now: number): void {
    this.#proactiveAt = now
    const { staleMs, proactiveQuantile, leastProactive, mostProactive } = this.#options
    const losses: number[] = []
    for (const path of this.#paths.values()) {
      if (now - path.lastReportAt > Math.max(staleMs, 6 * path.intervalMs)) this.#forget(path.receiver)
      else losses.push(path.lastingLoss)
    }
    losses.sort((a, b) => a - b)
    const loss = losses[Math.min(losses.length - 1, Math.floor(proactiveQuantile * losses.length))] ?? 0
    this.#proactive = loss < leastProactive ? 0 : Math.min(mostProactive, loss / (1 - Math.min(loss, 0.9)))
  }
}
