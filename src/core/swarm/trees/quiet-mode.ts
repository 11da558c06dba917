/**
 * Decides when a peer of the trees is quiet (docs/specs/02-swarm.md §5). A quiet peer dials only its parents, and announces its chunks
 * rarely. Further neighbours and announcements serve only the repair of gaps, and on quick links they cost as much CPU as the runs do.
 *
 * A peer is quiet while each stripe brings long frames without a pause. Slow links and slow relays shorten or delay the frames, so the
 * peers below them leave the mode without being told.
 *
 * A peer is crowded if it gets long frames while its cores are busy. The CPU is then the limit, and lets the stripes drift apart by
 * seconds. Repairs would only take more of it, so a crowded peer stays quiet through longer pauses and through short frames.
 */
import type { PeerState } from '../peer-state.ts'

/** The longest pause between two long frames of a stripe, ms. */
const MAX_PAUSE_MS = 1000
/** The longest pause of a stripe for a crowded peer, ms. */
const CROWDED_PAUSE_MS = 3000
/** This many short frames in a row end the mode. A few come by chance, such as the rest of a stride. */
const SHORT_FRAMES = 8
/**
 * The frames have this long to grow after the first plan, ms. Slow and uneven links need their further neighbours early. Busy cores delay
 * the start and pay most for a dial, so there the time counts from the last late timer, up to a limit.
 */
const START_MS = 250
const BUSY_START_MS = 600
const MAX_START_MS = 3000
/** After a trouble the peer stays out of the mode for this long, ms. */
const TROUBLE_MS = 1000
/** After another peer has dialled this one or made a request, this one announces as usual for so long, ms. */
const NEEDED_MS = 3000

export class QuietMode {
  readonly #state: PeerState
  /** For each stripe, when its parent last sent a long frame, ms. */
  #longAt: number[] = []
  /** For each stripe, when its parent last sent any frame, or when the stripe was planned, ms. */
  #arrivedAt: number[] = []
  #plannedAt: number | undefined
  #shortFrames = 0
  #troubledUntil = -Infinity
  #neededUntil = -Infinity

  constructor(state: PeerState) {
    this.#state = state
  }

  planned(now: number): void {
    const { stripes, strideRuns } = this.#state
    if (this.#longAt.length !== stripes || strideRuns === 1) this.#longAt = new Array<number>(stripes).fill(-Infinity)
    if (this.#arrivedAt.length !== stripes) this.#arrivedAt = new Array<number>(stripes).fill(now)
    this.#plannedAt ??= now
  }

  /** A stripe's parent has sent a frame of this many runs. */
  arrived(stripe: number, runs: number, now: number): void {
    this.#shortFrames = runs > 1 ? 0 : this.#shortFrames + 1
    this.#arrivedAt[stripe] = now
    if (runs > 1) this.#longAt[stripe] = now
  }

  /** Some run will not come from a parent, or no tracker could name another parent. */
  troubled(now: number): void {
    this.#troubledUntil = now + TROUBLE_MS
  }

  /** Another peer may need chunks from this one. That is no reason to dial, or a single trouble would spread to all. */
  needed(now: number): void {
    if (this.#isFlowing(now)) this.#neededUntil = now + NEEDED_MS
  }

  isOn(now: number): boolean {
    return this.#isPossible(now) && ((this.#isFlowing(now) && now >= this.#neededUntil) || this.isCrowded(now))
  }

  isCrowded(now: number): boolean {
    const lastAt = Math.min(Math.max(...this.#longAt), ...this.#arrivedAt)
    return now - lastAt < CROWDED_PAUSE_MS && this.#state.cores.wereBusy(MAX_PAUSE_MS, now)
  }

  /** Whether the peer dials only its parents. It does so at the start too, until it is known whether the frames become long. */
  defersDials(now: number): boolean {
    // A crowded peer that has finished would slow the others down by its handshakes. Those that need it dial it themselves.
    if (this.#state.isDone) return this.isCrowded(now)
    return this.#isPossible(now) && (this.#isFlowing(now) || this.#isStarting(now) || this.isCrowded(now))
  }

  #isStarting(now: number): boolean {
    const ageMs = now - (this.#plannedAt ?? -Infinity)
    return ageMs < START_MS || (ageMs < MAX_START_MS && this.#state.cores.wereBusy(BUSY_START_MS, now))
  }

  #isFlowing(now: number): boolean {
    return this.#longAt.length > 0 && this.#shortFrames < SHORT_FRAMES && now - Math.min(...this.#longAt) < MAX_PAUSE_MS
  }

  #isPossible(now: number): boolean {
    const { strideRuns, isDone, heldFrom } = this.#state
    return strideRuns > 1 && !isDone && heldFrom === Infinity && now >= this.#troubledUntil
  }
}
