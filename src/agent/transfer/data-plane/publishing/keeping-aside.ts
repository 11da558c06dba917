/**
 * When a delivery is slow, this keeps its restless files aside (store/placed/kept-bytes.ts), unless reading the source has already done so.
 * That has not happened if the content was known, if only a directory's changes were read, or if the delivery was quick at first.
 */
import { QUICK_BYTES_PER_SEC } from '../lanes/lane-bundle.ts'
import type { Session } from '../sessions/session.ts'

/** A delivery's rate is measured over this time, and most deliveries end sooner. Until the first measurement, its rate limit is used. */
const LOOK_MS = 1000

export class KeepingAside {
  /** The time and the count of sent bytes at the last look. The time is Infinity once the files are kept. */
  readonly #looks: WeakMap<Session, { readonly at: number; readonly sentBytes: number }> = new WeakMap()

  tick(session: Session): void {
    const { host, stored, sentBytes } = session
    if (!session.isFinished || stored.placedAt === undefined || !host.isWatched(session.swarmId)) return void this.#looks.delete(session)
    const [at, last] = [host.now(), this.#looks.get(session)]
    if (last !== undefined && at - last.at < LOOK_MS) return
    const bytesPerSec = last === undefined ? session.uploadBytesPerSec : (1000 * (sentBytes - last.sentBytes)) / (at - last.at)
    // Once a peer has the whole content, it can serve the others, so nothing needs to be kept.
    const isKept = bytesPerSec < QUICK_BYTES_PER_SEC && !session.trackedPeers().some(({ isComplete }) => isComplete)
    this.#looks.set(session, { at: isKept ? Infinity : at, sentBytes })
    if (isKept) void stored.location.keepAllAside()
  }
}
