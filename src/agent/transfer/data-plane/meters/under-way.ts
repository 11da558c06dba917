/** The current transfers and their rates. They are sampled several times a second, so a request is answered at once. */
import { TransferPace } from '../../../../core/lib/transfer-pace.ts'
import type { SwarmUnderWay } from '../plane-types.ts'
import type { Session } from '../sessions/session.ts'

interface Paces {
  readonly sent: TransferPace
  readonly received: TransferPace
  /** The pace of the bytes that are here. On the tracker it is that of the slowest receiver. */
  readonly progress: TransferPace
}

export class UnderWay {
  readonly #paces: WeakMap<Session, Paces> = new WeakMap()

  /** Notes how far a session is. */
  note(session: Session, now: number): void {
    const paces = this.#paces.get(session) ?? { sent: new TransferPace(), received: new TransferPace(), progress: new TransferPace() }
    this.#paces.set(session, paces)
    paces.sent.note(session.sentBytes, now)
    paces.received.note(receivedBytes(session), now)
    paces.progress.note(progressBytes(session), now)
  }

  /** The state of a session; undefined if it has no traffic and nobody waits for it. */
  of(session: Session, now: number): SwarmUnderWay | undefined {
    const { haveBytes, totalBytes } = session.progress()
    const paces = this.#paces.get(session)
    const sentBytesPerSec = Math.round(paces?.sent.rate(now) ?? 0)
    const receivedBytesPerSec = Math.round(paces?.received.rate(now) ?? 0)
    const isWaitedFor = !session.isFinished || session.trackedPeers().some(({ isComplete }) => !isComplete)
    if (!isWaitedFor && sentBytesPerSec + receivedBytesPerSec === 0) return undefined
    const leftMs = isWaitedFor ? paces?.progress.leftMs(totalBytes, now) : undefined
    const { priority, yielding } = session
    const { name, isForImages } = session.stored.info()
    return {
      swarmId: session.swarmId,
      name,
      haveBytes,
      totalBytes,
      sentBytesPerSec,
      receivedBytesPerSec,
      leftMs: leftMs === undefined ? undefined : Math.round(leftMs),
      priority,
      yielding: yielding && { to: yielding.to, bytesPerSec: Math.round(yielding.bytesPerSec) },
      isForImages: isForImages || undefined,
    }
  }
}

/** The bytes that a session has taken in. On the origin, these are the bytes that were read from the source. */
function receivedBytes(session: Session): number {
  const { haveBytes, receivedBytes: fromPeers } = session.progress()
  return session.isOrigin ? haveBytes : fromPeers
}

function progressBytes(session: Session): number {
  const missing = session.trackedPeers().filter(({ isComplete }) => !isComplete)
  return missing.reduce((least, { haveBytes }) => Math.min(least, haveBytes), session.progress().haveBytes)
}
