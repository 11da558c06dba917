/**
 * Decides when to read next from the socket of a slow link.
 *
 * Reading packet by packet would wake the process a dozen times per frame, and a partial frame is of no use. So when the socket is empty in
 * the middle of a frame, the rest is left to gather in the kernel for as long as it should take to arrive.
 *
 * The link's rate is measured between two moments when the socket was empty, starting within a frame, where the sender had no reason to
 * pause. So the waiting itself does not make the link look slower, which would lengthen the next wait.
 */
import { LONG_FRAME_BYTES } from './link-acks.ts'

/**
 * Bounds of a wait, ms. A shorter wait is skipped. The upper bound is needed because two frames that arrive side by side, or a sender that
 * waits for the CPU, distort the measurement.
 */
const MIN_WAIT_MS = 40
const MAX_WAIT_MS = 400
/** If fewer bytes than this are missing, they come in a packet or two, and are not worth gathering. */
const MIN_GATHERED_BYTES = 2048
/** Links faster than this get no waits, bytes per ms. For them, `wakeBytes` is enough. */
const SLOW_LINK_RATE = 150
/**
 * The process is woken once this many ms' worth of bytes have gathered, so that it still notices in time that the other side is alive. If
 * that is less than `MIN_GATHERED_BYTES`, it is woken for every byte.
 */
const WOKEN_AFTER_MS = 100
/** The same within a long frame, which takes about two of those times on a link that shares its uplink with another. */
const LONG_WOKEN_AFTER_MS = 400
/** The weight of a measurement below the current estimate. It is small because slow data may just have been sent slowly. */
const FALL = 1 / 4

export class LinkGather {
  /** The link's rate in bytes per ms; 0 until it has been measured. */
  #rate = 0
  /** When the socket was last empty, ms (undefined if that was between frames), and the bytes read since. */
  #emptyAt: number | undefined
  #bytesSince = 0

  /**
   * How long to wait before the next read, ms; 0 for no wait. The last read returned `count` bytes into a buffer of `offered` bytes, and
   * the current frame still lacks `missingBytes`.
   */
  waitMs(count: number, offered: number, missingBytes: number, now: number): number {
    this.#bytesSince += count
    if (count >= offered) return 0
    if (this.#emptyAt !== undefined) this.#measure(now - this.#emptyAt)
    this.#emptyAt = missingBytes > 0 ? now : undefined
    this.#bytesSince = 0
    if (this.#rate === 0 || this.#rate > SLOW_LINK_RATE || missingBytes < MIN_GATHERED_BYTES) return 0
    const waitMs = Math.min(MAX_WAIT_MS, missingBytes / this.#rate)
    return waitMs < MIN_WAIT_MS ? 0 : waitMs
  }

  /** How many bytes should gather before the process is woken, when the current frame lacks `missingBytes`. 1 means any byte. */
  wakeBytes(missingBytes: number): number {
    const bytes = Math.min(missingBytes, Math.floor(this.#rate * (missingBytes >= LONG_FRAME_BYTES ? LONG_WOKEN_AFTER_MS : WOKEN_AFTER_MS)))
    return bytes < MIN_GATHERED_BYTES ? 1 : bytes
  }

  #measure(elapsedMs: number): void {
    const rate = this.#bytesSince / Math.max(elapsedMs, 0.01)
    this.#rate = rate > this.#rate ? rate : this.#rate + (rate - this.#rate) * FALL
  }
}
