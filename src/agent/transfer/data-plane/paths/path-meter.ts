/** Turns the kernel's totals of a link's connections into samples of their path. */
import type { PathSample } from '../../../../core/paths/connection-count.ts'
import type { Link } from '../links/link.ts'
import type { SendingState } from '../meters/tcp-totals.ts'

/** Reads a connection's state; undefined if the system does not tell it. */
export type ReadState = (connection: Link) => SendingState | undefined

export class PathMeter {
  readonly #read: ReadState
  #last: Map<Link, SendingState> = new Map()
  /**
   * The shortest round trip of all connections. A connection that was opened behind a queue mistakes the queue for the path's own delay.
   */
  #delayMs = Infinity

  constructor(read: ReadState) {
    this.#read = read
  }

  /** Takes a sample. Returns undefined if none of the connections has sent anything since its last reading. */
  sample(connections: readonly Link[]): PathSample | undefined {
    let [packets, losses, limited, tripMs] = [0, 0, 0, Infinity]
    const before = this.#last
    this.#last = new Map()
    for (const connection of connections) {
      const state = this.#read(connection)
      if (state === undefined) continue
      const last = before.get(connection) ?? state
      this.#last.set(connection, state)
      this.#delayMs = Math.min(this.#delayMs, state.minRttMs)
      packets += (state.packets - last.packets) >>> 0
      if (state.resentPackets !== last.resentPackets) losses++
      if (state.isWindowFull && state.receiveWindowMs - last.receiveWindowMs <= state.busyMs - last.busyMs) limited++
      // The shortest round trip is used, because a queue delays all connections, while a delayed acknowledgement affects only one.
      if (state.packets !== last.packets) tripMs = Math.min(tripMs, state.rttMs)
    }
    if (packets === 0) return undefined
    const delayMs = this.#delayMs
    return { packets, losses, limitedShare: limited / connections.length, delayMs, queueMs: Math.max(0, tripMs - delayMs) }
  }
}
