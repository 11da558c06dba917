/**
 * Decides how many TCP connections carry a link's chunks (docs/specs/25-links.md §3).
 *
 * CUBIC and Reno take every lost packet for congestion. So random loss limits each connection on a long path, however much room the path
 * has, and n connections carry n times as much. On a congested path they would only take from others. Two signs tell the cases apart:
 * congestion builds a queue, and it loses a larger share of the packets when connections are added. The second sign also shows a
 * buffer that is too shallow for the first.
 */

/** The kernel's view of the connections in use, since the last sample. */
export interface PathSample {
  readonly packets: number
  /** The connections that have resent packets. A burst of losses counts once, as it does for TCP. */
  readonly losses: number
  /** The share of the connections whose data waits for the congestion window. */
  readonly limitedShare: number
  /** The shortest round trip, and how much longer the current one is, ms. */
  readonly delayMs: number
  readonly queueMs: number
}

export const MAX_CONNECTIONS = 64
/** The count changes at most once in this many round trips, because TCP needs that long to adjust. */
const PERIOD_TRIPS = 8
/** A round trip shows a queue if it is longer than the shortest by this share, and by the jitter of hosts. */
const QUEUE_SHARE = 0.05
const JITTER_MS = 4
/** The first connections are added after this many losses without a queue. That first step is large, so that congestion shows clearly. */
const MIN_LOSSES = 2
const FIRST_CONNECTIONS = 4
/**
 * Loss has risen if it is `RISEN_TIMES` as frequent, and `RISEN_DEVIATIONS` standard deviations above chance. If it has risen before, one
 * standard deviation fewer is enough.
 */
const RISEN_TIMES = 1.5
const RISEN_DEVIATIONS = 3
/** If the single connection has had fewer losses than this, its loss rate is too uncertain to show that the first step did no harm. */
const KNOWN_LOSSES = 8
/** After loss has risen, no connection is added for a pause that doubles each time. */
const FIRST_PAUSE_MS = 4000
const MAX_PAUSE_MS = 300_000

interface Tally {
  packets: number
  losses: number
}

export class ConnectionCount {
  /** The number of connections that should carry chunks, including the link's own. */
  wanted = 1
  /** The recent packets and losses with each number of connections up to the current one, which is last. */
  #tallies: (Tally & { readonly connections: number })[] = [{ connections: 1, packets: 0, losses: 0 }]
  /** The samples of the last period, since the last change. */
  #period: (PathSample & { readonly at: number })[] = []
  /** The losses without a queue since the last change, less those with one. */
  #randomLosses = 0
  /** The last count that proved too high. Near it, the count grows in small steps. */
  #tooMany = Infinity
  #hasBackedOff = false
  #pauseMs = FIRST_PAUSE_MS
  #pausedUntil = -Infinity

  /** Takes a sample and adjusts `wanted`. `allowed` is this path's share of the node's connections. */
  sampled(sample: PathSample, now: number, allowed: number = Infinity): void {
    const { packets, losses, delayMs, queueMs } = sample
    const queuedMs = JITTER_MS + QUEUE_SHARE * delayMs
    // A queue that has overflowed may have drained by now.
    const isQueued = Math.max(queueMs, this.#period.at(-1)?.queueMs ?? 0) > queuedMs
    this.#randomLosses = Math.max(0, this.#randomLosses + (isQueued ? -losses : losses))
    this.#count(packets, losses)
    this.#period.push({ ...sample, at: now })
    if (now - this.#period[0]!.at < PERIOD_TRIPS * delayMs) return
    this.#period.shift()
    if (this.#hasLossRisen(RISEN_DEVIATIONS - Number(this.#hasBackedOff))) this.#backOff(now)
    else if (this.#mostly((one) => one.queueMs > queuedMs)) this.#shrink(3 / 4)
    else if (now >= this.#pausedUntil && this.#isLimitedByLoss(queuedMs)) this.#grow()
    if (this.wanted > allowed) this.#change(allowed)
  }

  /** Further connections were refused. Falls back to `connections`, and pauses before it asks for more. */
  refused(connections: number, now: number): void {
    this.#change(connections)
    this.#pause(now)
  }

  #count(packets: number, losses: number): void {
    const tally = this.#tallies.at(-1)!
    // Old samples fade, so that congestion also shows when it begins late.
    const weight = tally.losses > MAX_CONNECTIONS ? 1 / 2 : 1
    tally.packets = weight * tally.packets + packets
    tally.losses = weight * tally.losses + losses
  }

  #mostly(holds: (sample: PathSample) => boolean): boolean {
    return this.#period.filter(holds).length > this.#period.length / 2
  }

  /**
   * Whether random loss limits the connections, so that more would help. Once there are several, the queue must also be below half of the
   * length at which connections are given up, so that their number settles.
   */
  #isLimitedByLoss(queuedMs: number): boolean {
    // If there is a weak sign that loss has risen, wait for more losses before adding connections.
    const neededLosses = this.#hasLossRisen(RISEN_DEVIATIONS / 2) ? 4 * this.wanted : this.wanted / 2
    if (this.#randomLosses < Math.max(MIN_LOSSES, neededLosses)) return false
    return this.#mostly(({ limitedShare, queueMs }) => limitedShare >= 1 / 2 && (this.wanted === 1 || queueMs < queuedMs / 2))
  }

  /** Splits the tallies at each count, and compares those with fewer connections to the rest. */
  #hasLossRisen(deviations: number): boolean {
    const tallies = this.#tallies
    return tallies.some((_tally, at) => at > 0 && losesMore(sumOf(tallies.slice(at)), sumOf(tallies.slice(0, at)), deviations))
  }

  #grow(): void {
    const { wanted } = this
    if (wanted > this.#tooMany) this.#tooMany = Infinity
    this.#change(wanted === 1 ? FIRST_CONNECTIONS : Math.ceil(wanted * (2 * wanted < this.#tooMany ? 2 : 5 / 4)))
  }

  #backOff(now: number): void {
    this.#hasBackedOff = true
    const isKnown = this.#tallies[0]!.losses >= KNOWN_LOSSES
    this.#shrink(isKnown && this.wanted > FIRST_CONNECTIONS ? 1 / 2 : 0)
    this.#pause(now)
  }

  #shrink(share: number): void {
    if (this.wanted > 1) this.#tooMany = this.wanted
    this.#change(Math.floor(this.wanted * share))
  }

  #pause(now: number): void {
    if (now < this.#pausedUntil) return
    this.#pausedUntil = now + this.#pauseMs
    this.#pauseMs = Math.min(MAX_PAUSE_MS, 2 * this.#pauseMs)
  }

  #change(count: number): void {
    const connections = (this.wanted = Math.max(1, Math.min(MAX_CONNECTIONS, count)))
    this.#randomLosses = 0
    this.#period = []
    this.#tallies = this.#tallies.filter((tally) => tally.connections <= connections)
    if (this.#tallies.at(-1)!.connections < connections) this.#tallies.push({ connections, packets: 0, losses: 0 })
  }
}

function sumOf(tallies: readonly Tally[]): Tally {
  return tallies.reduce((a, b) => ({ packets: a.packets + b.packets, losses: a.losses + b.losses }))
}

/**
 * Whether `tally` has a significantly higher loss rate than `other`. If the rates were equal, each loss would fall to a tally in proportion
 * to its packets, which gives a binomial distribution.
 */
function losesMore(tally: Tally, other: Tally, deviations: number): boolean {
  const { packets, losses } = sumOf([tally, other])
  const share = tally.packets / packets
  const isChance = tally.losses - losses * share <= deviations * Math.sqrt(losses * share * (1 - share))
  return !isChance && tally.losses * other.packets > RISEN_TIMES * other.losses * tally.packets
}
