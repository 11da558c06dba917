/**
 * Measures how slowly a content spreads, as a factor for the peer's timeouts. If links carry only a few runs per second, a tree is seconds
 * deep, and runs on their way must not be taken for lost.
 *
 * Two gaps are measured: between runs that arrive here, and between neighbours' announcements of runs that no peer was known to have. The
 * shorter gap counts, so that a peer is not patient with bad parents. A neighbour's first announcement is not measured. Until runs follow
 * each other, the estimate comes from the time until the first run was heard of.
 *
 * Nothing is learnt while nothing happens: a swarm that stands still is not slow. A growing content may be slow at its source, so there the
 * lag of planned runs caps the factor.
 *
 * `lateness.ts` decides which runs are late.
 */

/** The timeouts are designed for runs that arrive at most this far apart, ms. */
const BRISK_GAP_MS = 12
const MAX_SLOWNESS = 128
/** The lengths of queues are designed for a slowness of up to this. */
const USUAL_SLOWNESS = 3
/** The first estimate of the gap is the time until the first run was heard of, divided by this. */
const RUNS_BEFORE_FIRST = 20
/** The factor until a neighbour has had any run. Connections may still be opening and the trees above still filling. */
const START_PATIENCE = 8
/** The weight of one run in the moving average. */
const WEIGHT = 1 / 8
/** A single gap counts as at most this many times the average. */
const MAX_GAPS = 8

export class Pace {
  readonly #arrivals: Gap = new Gap()
  readonly #announcements: Gap = new Gap()
  #metAt: number | undefined
  #firstMs: number | undefined
  #limit = Infinity
  /** Whether a run has come. */
  hasArrivals = false

  /** The factor for timeouts, at least 1. */
  get slowness(): number {
    const gapMs = Math.min(this.#arrivals.ms, this.#announcements.ms)
    return Math.max(1, Math.min(MAX_SLOWNESS, this.#limit, gapMs / BRISK_GAP_MS))
  }

  /**
   * The factor for the queues that windows aim at, at least 1. On a thin line one run takes longer than the usual queue may be, so every
   * window would shrink to a single run, and the uplinks would idle. It follows the mean of the whole transfer, because it must not grow
   * while the last runs are stuck.
   */
  get stretch(): number {
    const gapMs = Math.min(this.#arrivals.meanMs, this.#announcements.meanMs)
    const slowness = gapMs === Infinity ? this.slowness : Math.min(MAX_SLOWNESS / 4, this.#limit, gapMs / BRISK_GAP_MS)
    return Math.max(1, 1 + slowness - USUAL_SLOWNESS)
  }

  /** The factor for the timeouts before asking the origin. It starts high, because at first no peer has anything even if all goes well. */
  get patience(): number {
    return this.#firstMs === undefined ? START_PATIENCE : this.slowness
  }

  /** The time from the first neighbour until any neighbour had a run; 0 until then. */
  get firstMs(): number {
    return this.#firstMs ?? 0
  }

  /** Notes that a neighbour has connected. */
  met(now: number): void {
    this.#metAt ??= now
  }

  /** Some runs have come in one frame. */
  arrived(now: number, runs: number = 1): void {
    this.begun(now)
    this.hasArrivals = true
    this.#arrivals.note(runs, now)
  }

  /** A neighbour announced this many runs that no peer was known to have. */
  announced(runs: number, now: number): void {
    if (runs > 0) this.#announcements.note(runs, now)
  }

  /** Notes that a neighbour has chunks. The first call sets the initial estimate of the gaps. */
  begun(now: number): void {
    if (this.#firstMs !== undefined) return
    this.#firstMs = now - (this.#metAt ?? now)
    this.#arrivals.ms = this.#firstMs / RUNS_BEFORE_FIRST
    this.#announcements.ms = this.#arrivals.ms
  }

  /** Caps the factor; Infinity for no cap. */
  limit(slowness: number): void {
    this.#limit = slowness
  }
}

/** How far apart runs are, smoothed. */
class Gap {
  ms = 0
  #lastAt: number | undefined
  #runs = 0
  #totalMs = 0

  /** The mean of all gaps; Infinity before the first. */
  get meanMs(): number {
    return this.#runs === 0 ? Infinity : this.#totalMs / this.#runs
  }

  note(runs: number, now: number): void {
    if (this.#lastAt !== undefined) {
      const gapMs = Math.min((now - this.#lastAt) / runs, MAX_GAPS * Math.max(this.ms, BRISK_GAP_MS))
      this.ms += (gapMs - this.ms) * (1 - (1 - WEIGHT) ** runs)
      this.#runs += runs
      this.#totalMs += runs * gapMs
    }
    this.#lastAt = now
  }
}
