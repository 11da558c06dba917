/**
 * Connections that short fetches share, such as those of an image's small layers. A connection with TLS costs more than such a fetch.
 *
 * An engine may ask for a hundred layers at once, and each fetch that finds no free connection makes one. So fetches take turns. A slow
 * source must not hold up the waiting ones, so one more is let in at short intervals.
 */
import type { Clock } from '../../../system/time/clock.ts'
import type { Connections } from './connections.ts'
import { openConnections, type HttpSourceOptions } from './http-source.ts'

/** The connections of the fetches with the same settings. */
interface Pool {
  readonly connections: Connections
  readonly waiting: (() => void)[]
  running: number
  /** Cancels the timer that lets the next fetch in, or that closes the idle pool. */
  cancel: (() => void) | undefined
}

/** A fetch is short up to this length, bytes. */
export const MAX_SHORT_BYTES: number = 1024 * 1024
/** Fetches that run without waiting for a turn. */
const AT_ONCE = 6
/** One more fetch is let in if none has ended for this time, ms. */
const STEP_MS = 10
/** Unused connections are closed after this time, ms. Servers commonly close them after 5 s or more. */
const IDLE_MS = 4000

export class SharedConnections {
  readonly #clock: Pick<Clock, 'schedule'>
  readonly #pools: Map<string, Pool> = new Map()

  constructor(clock: Pick<Clock, 'schedule'>) {
    this.#clock = clock
  }

  /** Runs a fetch in its turn. It gets `options` with the shared connections, and must have read its answers when it ends. */
  async use<T>(options: HttpSourceOptions, fetch: (options: HttpSourceOptions) => Promise<T>): Promise<T> {
    // Headers belong to a request. Any other setting may change how a connection is made or verified.
    const key = JSON.stringify({ ...options, headers: undefined })
    const pool = this.#pools.get(key) ?? { connections: openConnections(options), waiting: [], running: 0, cancel: undefined }
    this.#pools.set(key, pool)
    await new Promise<void>((begin) => {
      pool.waiting.push(begin)
      if (pool.running < AT_ONCE) this.#next(pool)
      else pool.cancel ??= this.#clock.schedule(STEP_MS, () => this.#next(pool))
    })
    try {
      return await fetch({ ...options, connections: pool.connections })
    } finally {
      pool.running--
      this.#next(pool)
      if (pool.running === 0) pool.cancel = this.#clock.schedule(IDLE_MS, () => this.#close(key))
    }
  }

  /** Ends all connections. */
  close(): void {
    for (const key of this.#pools.keys()) this.#close(key)
  }

  /** Lets the next waiting fetch in. */
  #next(pool: Pool): void {
    const begin = pool.waiting.shift()
    pool.cancel?.()
    pool.cancel = pool.waiting.length === 0 ? undefined : this.#clock.schedule(STEP_MS, () => this.#next(pool))
    if (begin === undefined) return
    pool.running++
    begin()
  }

  #close(key: string): void {
    const pool = this.#pools.get(key)
    this.#pools.delete(key)
    pool?.cancel?.()
    pool?.connections.close()
  }
}
