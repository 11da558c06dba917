/** The speed and the remaining time on a member's line of progress. They are shown only while bytes arrive. */
import { TransferPace } from '../../core/lib/transfer-pace.ts'
import { formatBytes, formatDuration } from '../terminal/formatting.ts'

export class MemberPace {
  readonly #pace = new TransferPace()
  #haveBytes = 0

  /** Measuring begins with the member's first bytes, because it may have found those on its own disk. */
  note(haveBytes: number, now: number): void {
    if (haveBytes === this.#haveBytes) return
    this.#haveBytes = haveBytes
    this.#pace.note(haveBytes, now)
  }

  /** The end of the line, such as `, 24 MiB/s, 12 s left`. A member that has all bytes is writing them, or runs its hook. */
  text(totalBytes: number | undefined, now: number): string {
    if (this.#haveBytes === totalBytes) return ', finishing'
    const rate = this.#pace.rate(now)
    if (rate === undefined) return ''
    const leftMs = this.#pace.leftMs(totalBytes, now)
    return `, ${formatBytes(rate)}/s${leftMs === undefined ? '' : `, ${formatDuration(Math.ceil(leftMs / 1000) * 1000)} left`}`
  }
}
