/** Reporting in a mesh: a few neighbours hear of each new run at once, and the tracker hears how much this peer can send. */
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'
import type { Reporting } from '../strategy.ts'
import { NEAR_MS } from '../planning/sites.ts'
import { SLOW_CHILD_MS } from '../trees/tree-reporting.ts'
import type { SiteLink } from './site-link.ts'

/** This many neighbours hear of each run at once, but not more often than every `PAUSE_MS`. */
const TOLD_PER_RUN = 2
const PAUSE_MS = 10

export class MeshReporting implements Reporting {
  readonly #state: PeerState
  readonly #siteLink: SiteLink
  /** The number of neighbours to tell next, and when some were last told. */
  #dueNeighbours = 0
  #toldAt = -Infinity
  #sentBytes = 0

  constructor(state: PeerState, siteLink: SiteLink) {
    this.#state = state
    this.#siteLink = siteLink
  }

  gained(count: number, now: number): number {
    this.#dueNeighbours += (TOLD_PER_RUN * count) / this.#state.runChunks
    return Math.max(now, this.#toldAt + PAUSE_MS)
  }

  /** The neighbours that lack the new run and have waited longest. */
  toTellEarly(untold: Neighbour[], newestChunk: number, now: number): Neighbour[] {
    const waiting = untold.filter((one) => !one.isOrigin && !one.isSupplied && !one.announced.has(newestChunk))
    const count = Math.floor(this.#dueNeighbours)
    this.#dueNeighbours -= count
    this.#toldAt = now
    this.#state.random.shuffle(waiting).sort((a, b) => a.logPosition - b.logPosition)
    return waiting.slice(0, count)
  }

  /**
   * Notes an upload. Returns true so that the neighbour also hears of new chunks now, since it chooses its next request when these bytes
   * arrive.
   */
  sent(bytes: number, uplinkWaitMs: number, now: number): boolean {
    this.#state.uplinkWaitMs = uplinkWaitMs
    this.#state.uploadedAt = now
    this.#sentBytes += bytes
    return true
  }

  /**
   * A mesh has one stripe, which is reported as late if the site's link is full. A peer reports itself as slow while requests wait for it.
   */
  report(now: number): ReturnType<Reporting['report']> {
    const { isDone, neighbours, options } = this.#state
    const isWaiting = ({ asked, waitingSince }: Neighbour): boolean => asked.length > 0 && now - waitingSince > SLOW_CHILD_MS
    return {
      lateStripes: !isDone && this.#siteLink.isFull() ? [0] : [],
      slowPeers: [...neighbours.values()].some(isWaiting) ? [options.id] : [],
      sentBytes: this.#sentBytes,
    }
  }

  nearPeer(): { nearPeer: string } | undefined {
    const { neighbours, options, random } = this.#state
    const isNear = ({ id, isRemote, isOrigin }: Neighbour): boolean =>
      isRemote && !isOrigin && (options.pathMs?.(id) ?? Infinity) <= NEAR_MS
    const near = options.zone === '' ? [...neighbours.values()].filter(isNear) : []
    return near.length === 0 ? undefined : { nearPeer: random.pick(near).id }
  }
}
