/**
 * Chooses the way of one content, swarm or multicast, from the rates that its origin measures. docs/specs/11-multicast-transfer.md §1.
 *
 * On a switched network the swarm fills every link, and multicast gains nothing. So a content begins by the swarm. Multicast is tried when
 * the receivers get far less than the origin has been seen to send, as with thin uplinks or a shared medium, unless their own downlinks
 * explain that. It is also tried when the swarm will take so long that a trial costs little. The session stays only if it is clearly faster
 * than the swarm was.
 *
 * Each comparison gives a finding, which the caller passes to the choices of later contents. They then begin on the better way. A trial
 * that has failed is repeated only for a long transfer whose swarm is far behind, because the cause may have gone.
 */
import { RateWindow, type SwarmRates, type WaySample } from './rate-window.ts'

export type Way = 'swarm' | 'multicast'

export const CHOICE_REASONS = [
  /** Swarm: nothing has shown that multicast would be faster. */
  'no-gain',
  /** Multicast: the receivers got far less than the origin can send. */
  'swarm-behind',
  /** Multicast: the swarm would take so long that a trial costs little. */
  'long-transfer',
  /** Either way: the session was compared with the swarm. */
  'compared',
  /** Either way: an earlier content was compared. */
  'remembered',
  /** Swarm: the session brought nothing. */
  'session-silent',
  /** Swarm: its last measurement is too old. */
  'outdated',
] as const
export type ChoiceReason = (typeof CHOICE_REASONS)[number]

/** A way, with its reason and the rates that were known then. */
export interface Choice {
  readonly way: Way
  readonly reason: ChoiceReason
  /** The rate of the median receiver in the swarm. */
  readonly swarmBytesPerSec?: number
  /** The highest rate at which the origin has been seen to send. */
  readonly originBytesPerSec?: number
  readonly sessionBytesPerSec?: number
}

/** The rates of both ways. `at` is when the swarm's was measured, ms. */
export interface Finding {
  readonly swarmBytesPerSec: number
  readonly sessionBytesPerSec: number
  readonly at: number
}

/** How long a finding holds, ms. */
export const FINDING_MS = 600_000
/** A session has to be this many times as fast as the swarm to stay, because it costs more CPU. */
const KEEP_GAIN = 1.2
/** A trial has to promise this factor. The gap to `KEEP_GAIN` keeps noise from switching back and forth. */
const TRIAL_GAIN = 1.5
/** The swarm is behind if the origin can send this many times its rate. An origin is often somewhat faster than its receivers. */
const BEHIND_FACTOR = 3
/** A lower factor is enough if the origin itself sends this share of all bytes, because the receivers then pass on little. */
const REPEATING_FACTOR = 2
const REPEATING_SHARE = 0.6
/** An origin that sends this share of all bytes feeds everybody. Above the upper share its bytes go to others, and tell nothing. */
const MIN_FEEDING_SHARE = 0.85
const MAX_FEEDING_SHARE = 2
/** An origin has room if it has been seen to send this many times its present rate. */
const ROOM_FACTOR = 2
/** A swarm shows its rate only after this time, ms. Until then trees may turn into a mesh, and the origin has not begun to repeat. */
const SETTLE_MS = 1500
/** One thread drives a session, so no more than about this is expected of it. */
const MAX_SESSION_BYTES_PER_SEC = 125e6
/** The time that a change of the way has to save, ms. A remembered finding needs no trial, and only has to pay for the joins. */
const MIN_SAVED_MS = 1000
const MIN_REMEMBERED_SAVED_MS = 400
/** A swarm that needs this long is worth a trial without further evidence, ms. On busy machines a trial costs more. */
const LONG_MS = 20_000
const BUSY_LONG_MS = 60_000
/** The shortest measurements, ms: of a swarm that is behind, of any other and of a session that loses, and of a session that wins. */
const QUICK_WINDOW_MS = 300
const SLOW_WINDOW_MS = 3000
const SESSION_WINDOW_MS = 1000
/**
 * A measurement of the swarm also lasts until the origin could have sent so many bytes, but no longer than this, ms. On slow links the
 * queues hold runs and reports for seconds.
 */
const MIN_WINDOW_BYTES = 1024 * 1024
const MAX_WINDOW_MS = 10_000
/** A session's rate control needs this long to find the link's rate, ms. */
const SESSION_RAMP_MS = 500
/** A session that has sent nothing for this long has failed its trial, ms. */
const SILENT_MS = 10_000
/** The swarm keeps a content for this long after a failed trial, ms. The time is multiplied by `PAUSE_FACTOR` after each further one. */
const PAUSE_MS = 5000
const PAUSE_FACTOR = 4
/** Receivers that lack less of the readable bytes are keeping up with the source. */
const MIN_BACKLOG_BYTES = 1024 * 1024
/** A session above this share of a rate limit shows the limit, and not the network. */
const LIMITED_SHARE = 0.7

export class WayChoice {
  readonly #window: RateWindow = new RateWindow()
  #choice: Choice = { way: 'swarm', reason: 'no-gain' }
  #finding: Finding | undefined
  /** The swarm's rate before the running session, and when it was measured. */
  #swarm = { bytesPerSec: 0, at: 0 }
  /** When the session last sent something or waited for the source, and when the present way first brought bytes, ms. */
  #movedAt = 0
  #flowsSince = Infinity
  #sessionBytes = 0
  #trialAt = -Infinity
  #pauseMs = PAUSE_MS
  #hasChanged = false
  /** The rate limit at the last sample. Once it has changed, the two ways were not measured under the same conditions. */
  #limitBytesPerSec: number | undefined
  #hasLimitChanged = false

  /** The same object until the way or its reason changes. */
  get choice(): Choice {
    return this.#choice
  }

  /** The last comparison that says something about the network. */
  get finding(): Finding | undefined {
    return this.#finding
  }

  /** Takes the finding of an earlier content to about the same receivers, unless this content has been on multicast. */
  recall(finding: Finding | undefined): void {
    if (!this.#hasChanged) this.#finding = finding
  }

  /** Samples begin again after a time without receivers, which is no evidence against either way. */
  resume(now: number): void {
    this.#movedAt = now
    this.#flowsSince = Infinity
    this.#window.clear()
  }

  observe(sample: WaySample, now: number): void {
    if (this.#finding !== undefined && now - this.#finding.at > FINDING_MS) this.#finding = undefined
    if (sample.limitBytesPerSec !== (this.#limitBytesPerSec ?? sample.limitBytesPerSec)) {
      this.#hasLimitChanged = true
      this.resume(now)
    }
    this.#limitBytesPerSec = sample.limitBytesPerSec
    const isSourceBound = sample.readableBytes - sample.haveBytes < MIN_BACKLOG_BYTES
    if (this.#choice.way === 'swarm') this.#observeSwarm(sample, isSourceBound, now)
    else this.#observeSession(sample, isSourceBound || sample.isSessionWaiting, now)
  }

  #observeSwarm(sample: WaySample, isSourceBound: boolean, now: number): void {
    if (!this.#hasChanged && this.#followFinding(sample, now)) return
    this.#window.add(sample, now)
    if (sample.acknowledgedBytes > 0) this.#flowsSince = Math.min(this.#flowsSince, now)
    const settledMs = now - this.#flowsSince - SETTLE_MS
    if (isSourceBound || settledMs <= 0) return this.#window.restart(now)
    if (now < this.#trialAt) return
    const provenBytesPerSec = this.#window.provenBytesPerSec
    if (provenBytesPerSec === 0) return
    const isBusy = sample.isOriginBusy || sample.areReceiversBusy
    const possible = Math.min(sample.limitBytesPerSec, MAX_SESSION_BYTES_PER_SEC)
    const ceiling = Math.min(sample.limitBytesPerSec, this.#finding?.sessionBytesPerSec ?? possible)
    const left = leftBytes(sample)
    const begin = (reason: ChoiceReason, swarmBytesPerSec: number): void => {
      this.#swarm = { bytesPerSec: swarmBytesPerSec, at: now }
      this.#change({ way: 'multicast', reason, swarmBytesPerSec, originBytesPerSec: provenBytesPerSec }, now)
    }

    const minMs = Math.min(MAX_WINDOW_MS, (1000 * MIN_WINDOW_BYTES) / provenBytesPerSec)
    const ratesOver = (ms: number): SwarmRates | undefined => this.#window.swarmRates(Math.max(minMs, ms))
    // The longer a swarm has run well, the longer it is watched. It may stand still for a second or two while a late run is fetched.
    const quickMs = Math.min(SLOW_WINDOW_MS, Math.max(QUICK_WINDOW_MS, settledMs / 2))
    const quick = ratesOver(sample.areReportsFresh && !sample.areReceiversBusy ? quickMs : SLOW_WINDOW_MS)
    if (quick !== undefined && TRIAL_GAIN * quick.receiver <= ceiling) {
      // Where CPU is short, the origin sends less than it once did on any network.
      const origin = isBusy ? quick.origin : provenBytesPerSec
      if (isBehind(quick, origin) && savedMs(left, quick.receiver, Math.min(origin, ceiling)) >= MIN_SAVED_MS)
        return begin('swarm-behind', quick.receiver)
    }
    const slow = ratesOver(SLOW_WINDOW_MS)
    if (slow === undefined) return
    const saves = (rate: number, ms: number): boolean => TRIAL_GAIN * slow.receiver <= rate && savedMs(left, slow.receiver, rate) >= ms
    // A session that lost although the origin can send much more may have met a passing fault.
    const isFindingInDoubt = isBehind(slow, provenBytesPerSec) && !isBusy
    if (saves(ceiling, isBusy ? BUSY_LONG_MS : LONG_MS) || (isFindingInDoubt && saves(Math.min(possible, provenBytesPerSec), LONG_MS)))
      begin('long-transfer', slow.receiver)
  }

  /** Returns whether the finding has sent the content to multicast. */
  #followFinding(sample: WaySample, now: number): boolean {
    if (this.#finding === undefined) return false
    const { swarmBytesPerSec, sessionBytesPerSec, at } = this.#finding
    const rates = { reason: 'remembered', swarmBytesPerSec, sessionBytesPerSec } as const
    const expected = Math.min(sessionBytesPerSec, sample.limitBytesPerSec)
    if (expected >= KEEP_GAIN * swarmBytesPerSec && savedMs(leftBytes(sample), swarmBytesPerSec, expected) >= MIN_REMEMBERED_SAVED_MS) {
      this.#swarm = { bytesPerSec: swarmBytesPerSec, at }
      this.#change({ way: 'multicast', ...rates }, now)
      return true
    }
    if (sessionBytesPerSec < KEEP_GAIN * swarmBytesPerSec && this.#choice.reason === 'no-gain') this.#choice = { way: 'swarm', ...rates }
    return false
  }

  #observeSession(sample: WaySample, isSourceBound: boolean, now: number): void {
    const { bytesPerSec: swarmBytesPerSec, at } = this.#swarm
    if (sample.sessionBytes > this.#sessionBytes) this.#flowsSince = Math.min(this.#flowsSince, now)
    if (sample.sessionBytes > this.#sessionBytes || isSourceBound) this.#movedAt = now
    this.#sessionBytes = sample.sessionBytes
    this.#window.add(sample, now)
    if (now - this.#movedAt >= SILENT_MS) return this.#giveUp({ way: 'swarm', reason: 'session-silent', swarmBytesPerSec }, now)
    if (isSourceBound || now - this.#flowsSince < SESSION_RAMP_MS) return this.#window.restart(now)
    // A session wins quickly and loses slowly, because a slow receiver may stall it until that one is expelled.
    const hasWon = this.#choice.reason === 'compared'
    const recent = hasWon ? undefined : this.#window.sessionRate(SESSION_WINDOW_MS)
    const sessionBytesPerSec = (recent ?? 0) >= KEEP_GAIN * swarmBytesPerSec ? recent : this.#window.sessionRate(SLOW_WINDOW_MS)
    if (sessionBytesPerSec === undefined) return
    const rates = { reason: 'compared', swarmBytesPerSec, sessionBytesPerSec } as const
    const isFaster = sessionBytesPerSec >= KEEP_GAIN * swarmBytesPerSec
    if (!this.#hasLimitChanged && sessionBytesPerSec < LIMITED_SHARE * sample.limitBytesPerSec)
      this.#finding = { swarmBytesPerSec, sessionBytesPerSec, at }
    if (isFaster && !hasWon) {
      this.#choice = { way: 'multicast', ...rates }
      this.#window.restart(now - SESSION_WINDOW_MS)
    }
    const leftMs = (1000 * leftBytes(sample)) / sessionBytesPerSec
    if (!isFaster && leftMs >= 2 * MIN_SAVED_MS) this.#giveUp({ way: 'swarm', ...rates }, now)
    else if (now - at > FINDING_MS && leftMs >= LONG_MS) this.#change({ way: 'swarm', ...rates, reason: 'outdated' }, now)
  }

  #giveUp(choice: Choice, now: number): void {
    this.#trialAt = now + this.#pauseMs
    this.#pauseMs *= PAUSE_FACTOR
    this.#change(choice, now)
  }

  #change(choice: Choice, now: number): void {
    this.#choice = choice
    this.#hasChanged = true
    this.resume(now)
  }
}

/**
 * Whether the receivers get far less than the origin can send, for a reason that multicast would remove. A mesh shares the uplinks among
 * all who can take more. So receivers that are slow beside quick ones are held by their own downlinks.
 */
function isBehind({ quickReceiver, origin, all }: SwarmRates, possibleBytesPerSec: number): boolean {
  const isFarBehind = BEHIND_FACTOR * quickReceiver <= possibleBytesPerSec
  if (all === undefined) return isFarBehind
  const isFeedingAll = origin >= MIN_FEEDING_SHARE * all.least && origin <= MAX_FEEDING_SHARE * all.most
  // An origin uses its room if anybody can take more. On one shared medium it cannot, but then all together get only about its rate.
  const isSpare = ROOM_FACTOR * origin <= possibleBytesPerSec && all.most >= ROOM_FACTOR * possibleBytesPerSec
  if (isFeedingAll || isSpare) return false
  return isFarBehind || (origin >= REPEATING_SHARE * all.most && REPEATING_FACTOR * quickReceiver <= origin)
}

/** The bytes that the median receiver lacks. Of a content without a known end, only the readable ones count. */
function leftBytes({ totalBytes, readableBytes, haveBytes }: WaySample): number {
  return Math.max(0, (totalBytes ?? readableBytes) - haveBytes)
}

function savedMs(bytes: number, fromBytesPerSec: number, toBytesPerSec: number): number {
  return 1000 * (bytes / fromBytesPerSec - bytes / toBytesPerSec)
}
