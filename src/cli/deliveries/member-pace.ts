/** The speed and the remaining time on a member's line of progress. They are shown only while bytes arrive. */
import { TransferPace } from '../../core/lib/transfer-pace.ts'
import { formatBytes, formatDuration } from '../terminal/formatting.ts'

/** After this long without a byte, the pace is not shown. The agent reports a standstill a little later, which redraws the lines. */
const IDLE_MS = 4000
/** After a pause of this length the pace is measured anew, because the pause says nothing about the rest. */
const PAUSE_MS = 15_000

export class MemberPace {
  #pace = new TransferPace()
  #haveBytes = 0
  #changedAt = -Infinity

  /** Measuring begins with the member's first bytes, because it may have found those on its own disk. */
  note(haveBytes: number, now: number): void {
    if (haveBytes === this.#haveBytes) return
    if (now - this.#changedAt >= PAUSE_MS) this.#pace = new TransferPace()
    this.#haveBytes = haveBytes
    this.#changedAt = now
    this.#pace.note(haveBytes, now)
  }

  /** The end of the line, such as `, 24 MiB/s, 12 s left`. A member that has all bytes is writing them, or runs its hook. */
  text(totalBytes: number | undefined, now: number): string {
    if (this.#haveBytes === totalBytes) return ', finishing'
    const rate = this.#pace.rate(now)
    if (rate === undefined || now - this.#changedAt >= IDLE_MS) return ''
    const leftMs = this.#pace.leftMs(totalBytes, now)
    return `, ${formatBytes(rate)}/s${leftMs === undefined ? '' : `, ${formatDuration(Math.ceil(leftMs / 1000) * 1000)} left`}`
  }
}
