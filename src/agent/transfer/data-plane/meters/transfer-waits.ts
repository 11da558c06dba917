/** Says what a transfer without progress waits for. Each answer completes the sentence "It waits for …". */
import { rivalText } from '../../../../core/lib/yielding-words.ts'
import { formatBytes } from '../../../../core/lib/quantities.ts'
import { STANDSTILL_MS } from '../../../../system/time/standstill.ts'
import type { RateLimit } from '../rates/rate-limit.ts'
import type { Session } from '../sessions/session.ts'
import type { TransferParts } from '../sessions/fetching.ts'

/** A transfer that got chunks within this time waits for nothing. */
const MOVING_MS = 3000

export class TransferWaits {
  readonly #host: TransferParts
  readonly #logged: WeakMap<Session, string> = new WeakMap()

  constructor(host: TransferParts) {
    this.#host = host
  }

  /** See `DataPlane.waitOf`. */
  of(swarmId: string): string | undefined {
    const { sessions, fetching, uploadLimit } = this.#host
    const asked = fetching.askedTrackers.get(swarmId)
    if (asked !== undefined) return silentTracker(asked)
    if (fetching.lacksMemory(swarmId)) return 'memory, which other transfers have reserved'
    const session = sessions.get(swarmId)
    if (session === undefined) return fetching.joining(swarmId) && 'the disk, which is searched for chunks that are here already'
    const isAwaited = session.trackedPeers().some(({ isComplete }) => !isComplete)
    const limit = isAwaited ? (spent(session.uploadLimit, "the delivery's") ?? spent(uploadLimit, 'its upload')) : undefined
    return limit ?? this.#lackOf(session, MOVING_MS)
  }

  /** Logs the fetches that stand still, once for each cause. */
  tick(): void {
    for (const session of this.#host.sessions.all()) {
      // A live stream may be quiet for as long as it likes.
      const waitsFor = session.isWanted && !session.view.isLive ? this.#lackOf(session, STANDSTILL_MS) : undefined
      if (waitsFor === undefined || waitsFor === this.#logged.get(session)) continue
      this.#logged.set(session, waitsFor)
      this.#host.log('info', 'a transfer makes no progress', { content: session.swarmId, waitsFor })
    }
  }

  /** The reason why the content has not become whole here, if no chunk has come for this long. */
  #lackOf(session: Session, stillMs: number): string | undefined {
    const { stored, peer, peers, host } = session
    const { manifest, have } = stored
    const { lastProgressAt, haveBytes } = peer.status()
    if (session.isFinished || host.now() - lastProgressAt < stillMs) return undefined
    if (session.isWaitingForDisk) return `the disk of ${session.lanes.content.slowCall?.path ?? stored.path}`
    const limit = spent(this.#host.downloadLimit, 'its download')
    if (limit !== undefined) return limit
    if (session.yielding !== undefined) return `room beside ${rivalText(session.yielding)}`
    if (session.isOrigin) {
      // If every receiver is behind, the receivers may be holding up the reading. Otherwise the source is the cause.
      const tracked = session.trackedPeers()
      return tracked.length > 0 && tracked.every((one) => one.haveBytes < haveBytes) ? undefined : 'the source, which sends nothing'
    }
    const holder = [...peer.neighbours.values()].find(({ announced }) => announced.ranges().some((range) => !have.hasRange(...range)))
    if (holder !== undefined) return `chunks from ${holder.id}, which sends none${rateText(session.uploadLimit)}`
    const { link, dialled } = peers.contact
    // A tracker answers with a plan, which names the parents.
    if (dialled !== undefined && (link === undefined || peer.parents.length === 0)) return silentTracker(dialled)
    if (link !== undefined && manifest.contentId() === undefined && have.count === manifest.knownChunks)
      return `more of the source, which ${link.name} reads`
    return 'a member with the missing chunks: none can be reached'
  }
}

function silentTracker(address: string): string {
  return `the tracker at ${address}, which does not answer`
}

function spent(limit: RateLimit, whose: string): string | undefined {
  return limit.waitMs() > 0 ? `${whose} rate limit of ${formatBytes(limit.bytesPerSec)}/s` : undefined
}

function rateText({ bytesPerSec }: RateLimit): string {
  return bytesPerSec === Infinity ? '' : ` under the delivery's rate limit of ${formatBytes(bytesPerSec)}/s`
}
