/**
 * Finds the neighbours that have frozen or died while a peer of the trees waits for them, within a few round trips.
 *
 * When a relay freezes, its stripe stops in its whole subtree, so a pause alone blames nobody. But the relays further down still answer a
 * ping at once, since their links are empty. A wrong verdict costs little: the link stays open, and the neighbour's next byte ends its
 * silence. docs/specs/02-swarm.md §5.
 */
import type { Neighbour } from '../neighbour.ts'
import type { PeerState } from '../peer-state.ts'

/** A neighbour is pinged after a pause of this many ms times the slowness, which is the time of about two runs of its stripe. */
const PAUSE_MS = 50
/** In quiet mode the frames are longer, and so is the usual pause between them, ms. */
const QUIET_PAUSE_MS = 400
const CROWDED_PAUSE_MS = 800
/** A pinged neighbour has four round trips to answer, and at least as long as TCP needs to repeat a lost packet, ms. */
const MIN_ANSWER_MS = 300

interface Watch {
  /** The time that the open ping has waited, ms; undefined if none is open. */
  waitedMs: number | undefined
  /** When the neighbour last answered, and since when it has been awaited, ms. */
  heardAt: number
  readonly since: number
}

export class SilentNeighbours {
  readonly #state: PeerState
  readonly #watches: WeakMap<Neighbour, Watch> = new WeakMap()
  /** The slowest of the recent answers, ms. Busy machines and long queues raise it. */
  #slowestMs = 0

  constructor(state: PeerState) {
    this.#state = state
  }

  /** Sends the pings that are due, and returns the neighbours that are silent. */
  tick(now: number): Neighbour[] {
    const state = this.#state
    // Before the first run, nothing tells how slow the links are.
    if (state.options.canPing !== true || state.isDone || !state.pace.hasArrivals) return []
    const pauseMs = PAUSE_MS * state.pace.slowness
    const quietMs = state.isCrowded ? CROWDED_PAUSE_MS : state.isQuiet ? QUIET_PAUSE_MS : 0
    const silent: Neighbour[] = []
    for (const neighbour of state.neighbours.values()) {
      if (!this.#isAwaited(neighbour)) continue
      const watch = this.#watches.get(neighbour) ?? { waitedMs: undefined, heardAt: now, since: now }
      this.#watches.set(neighbour, watch)
      if (watch.waitedMs !== undefined) {
        // The wait is counted in ticks rather than by the clock, because the answer may lie unread while this process is stalled.
        if (state.unreadUntil(neighbour) < now) watch.waitedMs += state.tickMs
        const tripMs = neighbour.tripMs < Infinity ? neighbour.tripMs : neighbour.delayMs
        // At the start the answer waits behind the manifest, and the process may still be loading.
        const times = neighbour.receivedAt === -Infinity ? 4 : 1
        if (watch.waitedMs >= times * Math.max(MIN_ANSWER_MS, 4 * pauseMs, 4 * tripMs, 2 * this.#slowestMs)) silent.push(neighbour)
        continue
      }
      // While the source stalls, the pings become rarer.
      const stalledMs = now - Math.max(watch.since, neighbour.receivedAt)
      if (Math.min(stalledMs, now - watch.heardAt) < Math.max(pauseMs, quietMs, stalledMs / 4)) continue
      watch.waitedMs = 0
      state.emit({ type: 'ping', to: neighbour.id })
    }
    for (const neighbour of silent) {
      neighbour.silentSince = Math.min(neighbour.silentSince, now)
      neighbour.snubbedUntil = Infinity
    }
    return silent
  }

  /** A neighbour has given a sign of life after a ping. */
  heard(id: string, now: number): void {
    const neighbour = this.#state.neighbours.get(id)
    const watch = neighbour && this.#watches.get(neighbour)
    if (neighbour === undefined || watch?.waitedMs === undefined) return
    if (neighbour.silentSince <= now) neighbour.snubbedUntil = 0
    neighbour.silentSince = Infinity
    this.#slowestMs = Math.max(watch.waitedMs, (7 / 8) * this.#slowestMs)
    watch.waitedMs = undefined
    watch.heardAt = now
  }

  /**
   * Whether this peer is waiting for a neighbour. The origin is not watched, since nobody could replace it. For a live content only known
   * missing runs count: both parents send the manifest, so if one freezes the other shows what is missing.
   */
  #isAwaited({ isOrigin, mask, outstanding }: Neighbour): boolean {
    if (isOrigin || (mask === 0 && outstanding.size === 0)) return false
    const { from, to } = this.#state.wantedSpan()
    return from < to || (!this.#state.content.isComplete && this.#state.options.isLive !== true)
  }
}
