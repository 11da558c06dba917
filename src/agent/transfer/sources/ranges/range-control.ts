/**
 * The decisions of a download in ranges: how many connections it has, how long a range is, and when a slow range is given up. It has no
 * I/O and no clock. Times are in milliseconds.
 *
 * The number of connections doubles as long as the total rate rises with it. A step that brings nothing is taken back, and a refusal takes
 * one connection away. Growth is then tried again after a pause, which doubles each time.
 *
 * Readers wait for the first range. On a thin link the others only take its share, so a download with slow connections tries the first
 * range alone. It goes back to more connections only if each of them adds nearly its own rate, as at a server that limits each one.
 */

/** A range that is being read. */
export interface RunningRange {
  readonly begunAt: number
  /** The bytes that have come, and those that are still to come. */
  readonly bytes: number
  readonly leftBytes: number
}

/** The total rate of a number of connections. */
interface Measured {
  readonly connections: number
  readonly bytesPerMs: number
}

const FIRST_CONNECTIONS = 4
/** A step has to bring this share of the rate that its new connections would add if each had its own limit. */
const MIN_GAIN = 0.2
/** The shortest time over which a rate is measured. */
const WINDOW_MS = 300
/** A connection below this rate is slow enough to keep a reader waiting. Such a rate is measured for longer, because it comes in bursts. */
const THIN_BYTES_PER_MS = 256
const THIN_WINDOW_MS = 2000
const MIN_THIN_GAIN = 0.6
/** The first range is tried alone again only after connections have had this rate, which the bursts of thin ones do not reach. */
const THICK_BYTES_PER_MS = 8 * THIN_BYTES_PER_MS
const FIRST_HOLD_MS = 1000
const MAX_HOLD_MS = 30_000

const MIN_RANGE_BYTES = 1024 * 1024
const MAX_RANGE_BYTES = 64 * 1024 * 1024
/** A range lasts this long, and at least `ANSWERS_PER_RANGE` times as long as the wait for its answer. */
const RANGE_MS = 500
const ANSWERS_PER_RANGE = 8
/** A short range may have come in one burst, so the next is at most this many times as long. */
const MAX_RANGE_GROWTH = 4
/** Under a rate limit a range may be this short, because the limit is shared with other transfers only between ranges. */
const MIN_LIMITED_RANGE_BYTES = 64 * 1024
/** A range is slow if the usual connection is this many times as fast. */
const SLOW_FACTOR = 4
/** The weight of the latest range in an average. */
const WEIGHT = 0.25

export class RangeControl {
  readonly #maxConnections: number
  #connections: number
  /** The measurement from before the last change in connections. It is kept until that change has been judged. */
  #before: Measured | undefined
  /** Whether the first range has been tried alone since the connections became slow. */
  #hasTriedAlone = false
  #receivedAt: number
  #window: { readonly from: number; bytes: number }
  #holdMs = FIRST_HOLD_MS
  #heldUntil = -Infinity
  #rangeBytes = MIN_RANGE_BYTES
  /** The average rate of one connection while it receives a body; 0 until a range has been read. */
  #bytesPerMs = 0
  #answerMs = 0
  /**
   * A factor on the time before a range counts as slow.
   * It doubles with each slow range, so that a source that has become slow as a whole is not asked again and again.
   */
  #patience = 1

  /** A download begins with at least one connection for each of the `lanes`, so that they share the work. */
  constructor(maxConnections: number, now: number, lanes: number = 1) {
    this.#maxConnections = maxConnections
    this.#connections = Math.min(Math.max(FIRST_CONNECTIONS, lanes), maxConnections)
    this.#window = { from: now, bytes: 0 }
    this.#receivedAt = now
  }

  /** The number of ranges that may run at the same time. */
  get connections(): number {
    return this.#connections
  }

  /** Whether all connections that are allowed are in use, and the step to them, if there was one, has raised the rate. */
  get isAtLimit(): boolean {
    return this.#connections === this.#maxConnections && this.#before === undefined
  }

  /** Whether the first range is being tried alone, so that the others have to end now. */
  get isTryingAlone(): boolean {
    return (this.#before?.connections ?? 0) > this.#connections
  }

  /** The length of the next range. Ranges get shorter towards the end, so that all connections end together. */
  rangeBytes(unaskedBytes: number, limitBytesPerSec: number): number {
    const share = Math.max(MIN_RANGE_BYTES, unaskedBytes / this.#connections)
    const limited = Math.max(MIN_LIMITED_RANGE_BYTES, (limitBytesPerSec * this.#rangeMs) / 1000 / this.#connections)
    return Math.ceil(Math.min(this.#rangeBytes, share, limited))
  }

  /** Bytes have come on one of the `running` ranges. */
  received(bytes: number, now: number, running: number = this.#connections): void {
    // A long pause of the source says nothing about the link's rate, so the measurement starts over.
    if (now - this.#receivedAt > THIN_WINDOW_MS) this.#window = { from: now, bytes: 0 }
    this.#receivedAt = now
    const window = this.#window
    if (now <= window.from) return
    window.bytes += bytes
    const bytesPerMs = window.bytes / (now - window.from)
    const isThin = bytesPerMs < THIN_BYTES_PER_MS * running
    if (now - window.from < Math.max(isThin || this.isTryingAlone ? THIN_WINDOW_MS : WINDOW_MS, 4 * this.#answerMs)) return
    this.#set(this.#next({ connections: this.#connections, bytesPerMs }, isThin, now), now)
  }

  /** A range was read to its end. `answerMs` is the part of `ms` before its first byte. */
  rangeRead(bytes: number, ms: number, answerMs: number): void {
    this.#answerMs = average(this.#answerMs, answerMs)
    if (ms < SLOW_FACTOR * this.#rangeMs) this.#patience = Math.max(1, this.#patience / 2)
    // A small object says little about the rate of a connection.
    if (bytes < Math.min(MIN_RANGE_BYTES, this.#rangeBytes) && ms < this.#rangeMs / 2) return
    this.#bytesPerMs = average(this.#bytesPerMs, bytes / Math.max(1, ms - answerMs))
    const most = Math.min(MAX_RANGE_BYTES, Math.max(this.#rangeBytes, MAX_RANGE_GROWTH * bytes))
    this.#rangeBytes = Math.max(MIN_RANGE_BYTES, Math.min(most, this.#bytesPerMs * this.#rangeMs))
  }

  /** The source has refused a request or has not answered it, while `others` ranges go on. */
  refused(others: number, now: number, retryAfterMs: number = 0): void {
    this.#before = undefined
    this.#hold(now)
    this.#heldUntil = Math.max(this.#heldUntil, now + retryAfterMs)
    this.#set(Math.max(1, Math.min(this.#connections - 1, others)), now)
  }

  /**
   * Whether the first running range holds up the others, so that its rest should be requested again.
   * A result of true assumes that the caller does so.
   */
  cutsHead({ begunAt, bytes, leftBytes }: RunningRange, now: number): boolean {
    const ms = now - begunAt
    if (ms < SLOW_FACTOR * this.#rangeMs * this.#patience) return false
    const bytesPerMs = bytes / ms
    if (SLOW_FACTOR * bytesPerMs >= this.#bytesPerMs || leftBytes <= bytesPerMs * this.#rangeMs) return false
    this.#patience *= 2
    return true
  }

  /** Judges the last step by the rate of the window that has ended, and returns the next number of connections. */
  #next(measured: Measured, isThin: boolean, now: number): number {
    const { connections } = measured
    const [before, wasAlone] = [this.#before, this.isTryingAlone]
    this.#before = undefined
    if (before !== undefined && wasAlone) {
      if (!hasGained(measured, before)) {
        this.#hold(now)
        return connections
      }
      // Each connection has its own limit, so all of them are tried at once. That makes up for the time of the try.
      if (before.connections < this.#maxConnections && now >= this.#heldUntil) this.#before = before
      return this.#before === undefined ? before.connections : this.#maxConnections
    }
    if (before !== undefined && !hasGained(before, measured)) {
      this.#hold(now)
      return before.connections
    }
    if (isThin && connections > 1 && !this.#hasTriedAlone) {
      this.#hasTriedAlone = true
      this.#before = measured
      return 1
    }
    if (measured.bytesPerMs >= THICK_BYTES_PER_MS * Math.max(FIRST_CONNECTIONS, connections)) this.#hasTriedAlone = false
    if (now < this.#heldUntil || connections === this.#maxConnections) return connections
    if (before !== undefined) this.#holdMs = FIRST_HOLD_MS
    this.#before = measured
    return Math.min(2 * connections, this.#maxConnections)
  }

  get #rangeMs(): number {
    return Math.max(RANGE_MS, ANSWERS_PER_RANGE * this.#answerMs)
  }

  /** Pauses the growth of the number of connections. Many connections are often refused at once, which counts as one refusal. */
  #hold(now: number): void {
    if (now < this.#heldUntil) return
    this.#heldUntil = now + this.#holdMs
    this.#holdMs = Math.min(MAX_HOLD_MS, 2 * this.#holdMs)
  }

  /** After a change, the next window begins when new connections have had time for their first answer. */
  #set(connections: number, now: number): void {
    this.#window = { from: connections === this.#connections ? now : now + 2 * this.#answerMs, bytes: 0 }
    this.#connections = connections
  }
}

function hasGained(few: Measured, many: Measured): boolean {
  const gain = many.bytesPerMs < THIN_BYTES_PER_MS * many.connections ? MIN_THIN_GAIN : MIN_GAIN
  return many.bytesPerMs >= few.bytesPerMs * (1 + gain * (many.connections / few.connections - 1))
}

function average(before: number, latest: number): number {
  return before === 0 ? latest : before + WEIGHT * (latest - before)
}
