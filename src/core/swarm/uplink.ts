/**
 * Limits the data that a node has under way on all its links together.
 *
 * Each link has its own window (`link-window.ts`). On a slow uplink, the windows of thirty links add up to minutes of data, and every
 * answer to a request or ping would wait behind it. So the sum is limited to two seconds of the uplink's rate, as measured by
 * acknowledgements. Links that find no room take turns. On fast links the sum never comes near the limit.
 *
 * Data on links that acknowledge nothing is not counted, so that peers that do not read cannot hold up the others. docs/specs/02-swarm.md
 * §3.
 */

/**
 * The limit starts at `START_BYTES` and grows with each acknowledged byte. Once the rate is measured, the limit is `UNDER_WAY_MS` of data,
 * but not below the minimum.
 */
const START_BYTES = 256 * 1024
const UNDER_WAY_MS = 2000
const MIN_UNDER_WAY_BYTES = 64 * 1024
/** A measurement covers this much time with data under way, ms. */
const PERIOD_MS = 500
/** A lower measurement keeps at least this share of the previous rate, because a period may have had little to send. */
const FADE = 0.7
/** A link without an acknowledgement for this long is not counted, ms. */
const STALLED_MS = 10_000

/** A link, as the uplink sees it. */
export interface UplinkUser {
  /** Data bytes handed over and not acknowledged, or on their way from the disk. */
  readonly underWayBytes: number
  /** When the last of them was acknowledged, or the first handed over, ms. */
  readonly movedAt: number
}

export class Uplink<User extends UplinkUser> {
  readonly #onTurn: (user: User) => void
  readonly #users: Set<User> = new Set()
  /** The links that found no room, the longest waiting first. */
  readonly #waiting: Set<User> = new Set()
  /** The link that has its turn right now. */
  #turn: User | undefined
  #underWayBytes = 0
  /** Bytes per ms; undefined until it was measured. */
  #rate: number | undefined
  /** The current measurement: bytes acknowledged, time with data under way, ms, and the start of the current busy spell. */
  #ackedBytes = 0
  #busyMs = 0
  #busySince = 0

  /** `onTurn` is called when there is room for a link that `admits` refused. The link may have nothing left to send by then. */
  constructor(onTurn: (user: User) => void) {
    this.#onTurn = onTurn
  }

  /** The current limit for data under way, bytes. */
  get limitBytes(): number {
    if (this.#rate === undefined) return START_BYTES + this.#ackedBytes
    return Math.max(MIN_UNDER_WAY_BYTES, this.#rate * UNDER_WAY_MS)
  }

  /** Whether a link may send now; if not, its turn comes. */
  admits(user: User, now: number): boolean {
    if ((this.#waiting.size === 0 || this.#turn === user) && this.#hasRoom(now)) return true
    this.#waiting.add(user)
    return false
  }

  /** Adds `bytes`, which may be negative, to the data under way. The link's own count must already include them. */
  add(user: User, bytes: number, now: number): void {
    if (this.#underWayBytes === 0) this.#busySince = now
    this.#underWayBytes += bytes
    if (user.underWayBytes > 0) this.#users.add(user)
    else this.#users.delete(user)
    if (this.#underWayBytes === 0) this.#busyMs += now - this.#busySince
  }

  acknowledged(user: User, bytes: number, now: number): void {
    this.#ackedBytes += bytes
    this.add(user, -bytes, now)
    this.#measure(now)
    this.release(now)
  }

  /** A link has ended. The caller subtracts its data with `add`. */
  forget(user: User, now: number): void {
    this.#waiting.delete(user)
    this.release(now)
  }

  /** Gives waiting links their turn while there is room. It is also called periodically, because links may have stalled. */
  release(now: number): void {
    if (this.#turn !== undefined) return
    for (const user of this.#waiting) {
      if (!this.#hasRoom(now)) return
      this.#waiting.delete(user)
      this.#turn = user
      this.#onTurn(user)
      this.#turn = undefined
    }
  }

  #hasRoom(now: number): boolean {
    const { limitBytes } = this
    return this.#underWayBytes < limitBytes || this.#movingBytes(now) < limitBytes
  }

  /** The bytes under way on links that are not stalled. */
  #movingBytes(now: number): number {
    const from = now - STALLED_MS
    let bytes = 0
    for (const user of this.#users) if (user.movedAt >= from) bytes += user.underWayBytes
    return bytes
  }

  #measure(now: number): void {
    const busyMs = this.#busyMs + (this.#underWayBytes > 0 ? now - this.#busySince : 0)
    if (busyMs < PERIOD_MS) return
    this.#rate = Math.max(this.#ackedBytes / busyMs, (this.#rate ?? 0) * FADE)
    this.#ackedBytes = 0
    this.#busyMs = 0
    this.#busySince = now
  }
}
