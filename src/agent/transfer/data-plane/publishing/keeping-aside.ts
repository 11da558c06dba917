/**
 * Keeps the restless files of a slow delivery aside (store/placed/kept-bytes.ts), where no reading has done that: the content was
 * known, only the changes of a directory were read, or the delivery was quick at first.
 */
import { QUICK_BYTES_PER_SEC } from '../lanes/lane-bundle.ts'
import type { Session } from '../sessions/session.ts'

/** The rate of a delivery is judged over this time. Most are over by then. At first its limit stands for it. */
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
    // A peer that has all of it serves the others.
    const isKept = bytesPerSec < QUICK_BYTES_PER_SEC && !session.trackedPeers().some(({ isComplete }) => isComplete)
    this.#looks.set(session, { at: isKept ? Infinity : at, sentBytes })
    if (isKept) void stored.location.keepAllAside()
  }
}
