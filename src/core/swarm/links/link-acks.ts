/**
 * Decides after how many bytes the receiver of a link acknowledges (docs/specs/25-links.md §1).
 *
 * Acknowledgements should be rare, because each costs both sides as much as 64 KiB of data. But a sender whose window is full before one is
 * due waits for the receiver's timer. Only the sender knows its window, so it states it where the receiver's guess would be wrong. The
 * statement travels in the token of a ping.
 */
import { TOKEN_BYTES } from './link-frames.ts'

/** Received data is acknowledged after this long at the latest, ms. */
export const ACK_WITHIN_MS = 40
/** From this length on a frame counts as long: it takes tens of milliseconds on most links (`frame-length.ts`). */
export const LONG_FRAME_BYTES: number = 256 * 1024
/**
 * If the sender has stated no window, the receiver guesses: it acknowledges after an eighth of all bytes received so far, within these
 * bounds. At first the sender's window is still small.
 */
const RECEIVED_SHARE = 1 / 8
const MIN_GUESSED_BYTES = 64 * 1024
const MAX_GUESSED_BYTES = 1024 * 1024
/** A stated window is acknowledged in this many parts. */
const ACKS_PER_WINDOW = 4
/** All windows from this size on are stated as this size. */
const LARGE_WINDOW_BYTES = 16 * 1024 * 1024

export class LinkAcks {
  /** The windows that this side and the other side have stated last, bytes; 0 for none. */
  #ourBytes = 0
  #theirBytes = 0

  /** The token for this side's pings: four zero bytes, then the stated window as a u32. */
  get token(): Uint8Array {
    const token = new Uint8Array(TOKEN_BYTES)
    new DataView(token.buffer).setUint32(4, this.#ourBytes)
    return token
  }

  /** Reads the token of the other side's ping. */
  pinged(token: Uint8Array): void {
    if (token.length === TOKEN_BYTES) this.#theirBytes = new DataView(token.buffer, token.byteOffset).getUint32(4)
  }

  /** How many unacknowledged bytes make an acknowledgement due, when `receivedBytes` have come over the link in all. */
  dueBytes(receivedBytes: number): number {
    if (this.#theirBytes > 0) return Math.min(LARGE_WINDOW_BYTES, this.#theirBytes) / ACKS_PER_WINDOW
    return Math.min(MAX_GUESSED_BYTES, Math.max(MIN_GUESSED_BYTES, receivedBytes * RECEIVED_SHARE))
  }

  /** Whether a frame is acknowledged without waiting for the next. With a large window, frames follow each other closely. */
  isAlone(frameBytes: number): boolean {
    return frameBytes >= LONG_FRAME_BYTES && this.#theirBytes < LARGE_WINDOW_BYTES
  }

  /**
   * Takes note of this side's window, and returns whether a ping must state it. The window is first stated when it is large, or when it is
   * below the guess and has waited for the timer. From then on it is stated whenever it has halved or doubled.
   */
  restate(windowBytes: number, hasWaited: boolean): boolean {
    const bytes = Math.min(LARGE_WINDOW_BYTES, Math.floor(windowBytes))
    const stated = this.#ourBytes
    const isWrong = stated === 0 ? hasWaited && bytes < MAX_GUESSED_BYTES : bytes >= 2 * stated || 2 * bytes <= stated
    if (!isWrong && (bytes < LARGE_WINDOW_BYTES || bytes === stated)) return false
    this.#ourBytes = bytes
    return true
  }
}
