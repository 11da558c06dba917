/**
 * Turns an origin's recent samples into rates: of the receivers, of the origin, and of its sessions.
 *
 * Every error is in the swarm's favour. Bytes arrive in runs, so one run is added to each of the swarm's measurements. The origin is
 * credited only with bytes that were both sent and acknowledged within a measurement.
 */

/** The state of one content at its origin. Counts of bytes are totals since the content began. */
export interface WaySample {
  /** The receivers that a session could serve. */
  readonly receivers: number
  /** The bytes that some of them have, by name, and the median of these. */
  readonly panel: ReadonlyMap<string, number>
  readonly haveBytes: number
  /** Most of the panel answers when it is asked. The others only announce their progress, at times seconds apart. */
  readonly areReportsFresh: boolean
  /** The CPU, and not the network, may be the limit. */
  readonly areReceiversBusy: boolean
  readonly isOriginBusy: boolean
  /** Undefined while the content's length is unknown. */
  readonly totalBytes: number | undefined
  /** The bytes that the origin has. */
  readonly readableBytes: number
  readonly runBytes: number
  /** The bytes that the origin has given to its links, and those of them that have arrived. */
  readonly sentBytes: number
  readonly acknowledgedBytes: number
  /** The bytes of blocks that sessions have taken. */
  readonly sessionBytes: number
  /** A session has room for a block that the source has not given yet. */
  readonly isSessionWaiting: boolean
  /** The most that a session may send; Infinity for no limit. */
  readonly limitBytesPerSec: number
}

/** Bytes per second. */
export interface SwarmRates {
  /** The median receiver, and the rate that a quarter of the panel reaches. That is Infinity once as many receivers have finished. */
  readonly receiver: number
  readonly quickReceiver: number
  readonly origin: number
  /** All receivers together, at least and at most; undefined while their gains are too few runs to tell. */
  readonly all?: { readonly least: number; readonly most: number }
}

/** The oldest samples are dropped beyond this number. At the driver's fastest pace they span more than any measurement. */
const MAX_SAMPLES = 256
/** Fewer bytes may pass a shaped link in one burst, and prove no rate. */
const MIN_PROVEN_BYTES = 192 * 1024
/** The share of the receivers that count as the quick ones. */
const QUICK_SHARE = 0.25
/** The receivers' mean gain tells their sum from this many runs on. */
const MIN_SUMMED_RUNS = 2

interface Timed {
  readonly sample: WaySample
  readonly at: number
}

export class RateWindow {
  /** The highest rate at which the origin's bytes have arrived; 0 until enough have. */
  provenBytesPerSec = 0
  #samples: Timed[] = []
  #firstAcknowledgedBytes: number | undefined
  #mostReceivers = 0
  /** No measurement begins before this time, ms. */
  #from = -Infinity

  add(sample: WaySample, now: number): void {
    for (const earlier of this.#samples) {
      const bytes = sample.acknowledgedBytes - earlier.sample.sentBytes
      if (bytes >= MIN_PROVEN_BYTES && now > earlier.at)
        this.provenBytesPerSec = Math.max(this.provenBytesPerSec, (1000 * bytes) / (now - earlier.at))
    }
    this.#mostReceivers = Math.max(this.#mostReceivers, sample.receivers)
    this.#firstAcknowledgedBytes ??= sample.acknowledgedBytes
    if (this.#samples.push({ sample, at: now }) > MAX_SAMPLES) this.#samples.shift()
  }

  /** Leaves the time until now out of later measurements. */
  restart(now: number): void {
    this.#from = now
  }

  /** Forgets the samples, which say nothing about the time to come. */
  clear(): void {
    this.#samples = []
    this.#firstAcknowledgedBytes = undefined
    this.#mostReceivers = 0
  }

  /** The rates over the last `ms` or a little more; undefined if the swarm has not run for that long. */
  swarmRates(ms: number): SwarmRates | undefined {
    const span = this.#span(ms)
    if (span === undefined) return undefined
    const { first, last, seconds } = span
    const begunBytes = first.acknowledgedBytes - this.#firstAcknowledgedBytes!
    if (begunBytes <= 0) return undefined
    const origin = (last.acknowledgedBytes - first.acknowledgedBytes + last.runBytes) / seconds
    // A run takes the time of two for each doubling of its holders. Until then only the origin's rate bounds the receivers'.
    if (begunBytes < 2 * Math.log2(last.receivers) * last.runBytes) return { receiver: origin, quickReceiver: origin, origin }
    const gains = [...last.panel].flatMap(([name, bytes]) => (first.panel.has(name) ? [Math.max(0, bytes - first.panel.get(name)!)] : []))
    if (gains.length === 0) return undefined
    const { receivers, runBytes } = last
    const haveQuickFinished = receivers < (1 - QUICK_SHARE) * this.#mostReceivers
    const quickGain = haveQuickFinished ? Infinity : gains.toSorted((a, b) => b - a)[Math.floor(QUICK_SHARE * gains.length)]!
    const rates = { receiver: (lowerMedian(gains) + runBytes) / seconds, quickReceiver: (quickGain + runBytes) / seconds, origin }
    const meanGain = gains.reduce((sum, gain) => sum + gain, 0) / gains.length
    if (meanGain < MIN_SUMMED_RUNS * runBytes) return rates
    const allWith = (bytes: number): number => (receivers * (meanGain + bytes)) / seconds
    return { ...rates, all: { least: allWith(-runBytes / 2), most: allWith(runBytes / 2) } }
  }

  /** The sessions' rate over the last `ms` or a little more; undefined if they have not run for that long. */
  sessionRate(ms: number): number | undefined {
    const span = this.#span(ms)
    return span && (span.last.sessionBytes - span.first.sessionBytes) / span.seconds
  }

  #span(ms: number): { first: WaySample; last: WaySample; seconds: number } | undefined {
    const last = this.#samples.at(-1)
    const first = last && this.#samples.findLast(({ at }) => last.at - at >= ms)
    if (last === undefined || first === undefined || first.at < this.#from) return undefined
    return { first: first.sample, last: last.sample, seconds: (last.at - first.at) / 1000 }
  }
}

/** The median; of two middle values, the lower. 0 of no values. */
export function lowerMedian(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[(values.length - 1) >> 1] ?? 0
}
