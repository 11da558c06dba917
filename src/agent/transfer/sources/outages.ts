/**
 * Tells a server that is down from one that is slow, and remembers the former, so that only the first request waits for it.
 *
 * A request that is not answered soon starts a probe: a `GET` on a new connection, for a path that takes the server no work. If
 * the probe gets an answer of any status, the server is slow and the request goes on waiting. If not, the server is down: waiting requests
 * fail, and so do later ones, until another probe gets an answer, or a request that its caller has sent all the same.
 *
 * An immediate failure, such as a refused connection, is not remembered.
 * Trying again then costs nothing, and notices sooner when the server is back.
 */
import { setMaxListeners } from 'node:events'
import { remember } from '../../../core/lib/remember.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { pause, unlessAborted, within } from '../../../system/waiting.ts'
import { Connections, type ConnectionOptions } from './connections.ts'
import { getOnce } from './http-request.ts'

/** The state of one server: a registry, a mirror of it, a token server, or an upstream of the cache. */
interface Server {
  readonly origin: string
  readonly options: ConnectionOptions
  /** Aborted with the probe's error while the server is down. */
  down: AbortController
  /** Whether a connection to it has ever been made. */
  wasReached: boolean
  /** The number of its answers. */
  answers: number
  /** When a request last wanted it. */
  wantedAt: number
  /** When its last probe began. */
  probedAt: number
  probes: number
  cancelNextProbe: () => void
}

/** A request without an answer starts a probe after this time, ms. */
const DOUBT_MS = 500
/** A request that goes on waiting starts further probes at this interval, ms. */
const DOUBT_AGAIN_MS = 10_000
/** A probe that fails sooner than this is not remembered, ms. */
const QUICK_MS = 1000
/** The least time between two probes of a server, ms. */
const SPACING_MS = 2000
/** A request to a server that is down waits this long for the probe that it has started, ms. */
const GLANCE_MS = 200
/** A server that no request has wanted for this long is probed only at this interval, ms. */
const IDLE_MS = 60_000
/** A server that no request has wanted for this long is forgotten, ms. */
const FORGET_MS = 86_400_000
/** The most probes of one server at a time. A name lookup cannot be cancelled, so they would pile up while DNS is silent. */
const MAX_PROBES = 3
/** The most servers that are remembered. The least recently used server is forgotten first. */
const MAX_SERVERS = 1024

export class Outages {
  readonly #clock: Clock
  readonly #probePath: string
  readonly #servers: Map<string, Server> = new Map()
  readonly #probing: Set<Connections> = new Set()
  #isClosed = false

  constructor(clock: Clock, probePath: string) {
    this.#clock = clock
    this.#probePath = probePath
  }

  /**
   * Sends a request to a URL, unless its server is down. `options` say how that server is reached. The signal of `send` aborts when the
   * server turns out to be down. Errors: those of `send`, or that of the probe.
   */
  async watch<T>(url: URL, options: ConnectionOptions, send: (down: AbortSignal) => Promise<T>): Promise<T> {
    const server = this.#serverOf(url.origin, options)
    if (server.down.signal.aborted) await within(this.#clock, GLANCE_MS, this.#probe(server))
    const { signal } = server.down
    signal.throwIfAborted()
    const ended = new AbortController()
    void this.#doubt(server, ended.signal)
    try {
      const answer = await unlessAborted(send(signal), signal)
      this.#heard(server)
      return answer
    } finally {
      ended.abort()
    }
  }

  /** Notes an answer that has come outside `watch`. Its server is not down then. */
  noteAnswer({ origin }: URL): void {
    const server = this.#servers.get(origin)
    if (server !== undefined) this.#heard(server)
  }

  /** The error of a server that is down; undefined if it is not known to be. */
  failureOf({ origin }: URL): unknown {
    return this.#servers.get(origin)?.down.signal.reason
  }

  /** How long a probe has been trying to make the very first connection to a server, ms; 0 if none is. */
  unconnectedMs({ origin }: URL): number {
    const server = this.#servers.get(origin)
    if (server === undefined || server.probes === 0 || server.wasReached || server.down.signal.aborted) return 0
    return DOUBT_MS + this.#clock.now() - server.probedAt
  }

  /** Ends all probes. */
  close(): void {
    this.#isClosed = true
    for (const server of this.#servers.values()) server.cancelNextProbe()
    for (const connections of this.#probing) connections.close()
  }

  #serverOf(origin: string, options: ConnectionOptions): Server {
    const server = this.#servers.get(origin) ?? {
      origin,
      options,
      down: newOutage(),
      wasReached: false,
      answers: 0,
      wantedAt: 0,
      probedAt: -Infinity,
      probes: 0,
      cancelNextProbe: () => undefined,
    }
    server.wantedAt = this.#clock.now()
    remember(this.#servers, origin, server, MAX_SERVERS)
    return server
  }

  async #doubt(server: Server, ended: AbortSignal): Promise<void> {
    for (let delayMs = DOUBT_MS; ; delayMs = DOUBT_AGAIN_MS) {
      await pause(this.#clock, delayMs, ended)
      if (ended.aborted) return
      if (server.probes === 0) void this.#probe(server)
    }
  }

  /** Probes a server, unless too many probes are running or the last one is too recent. Never rejects. */
  async #probe(server: Server): Promise<void> {
    const now = this.#clock.now()
    if (this.#isClosed || server.probes >= MAX_PROBES || Math.abs(now - server.probedAt) < SPACING_MS) return
    server.probedAt = now
    server.probes++
    const { answers } = server
    const begunAt = performance.now()
    try {
      await this.#ping(server)
      this.#heard(server)
    } catch (error) {
      const isQuick = performance.now() - begunAt < Math.min(QUICK_MS, server.options.connectTimeoutMs / 2)
      if (isQuick) this.#forgetOutage(server)
      // A server that has answered another request meanwhile is only overloaded.
      else if (server.answers === answers) server.down.abort(error)
    } finally {
      server.probes--
      this.#probeLater(server)
    }
  }

  async #ping(server: Server): Promise<void> {
    const { origin, options } = server
    const url = new URL(this.#probePath, origin)
    const connections = new Connections(options)
    this.#probing.add(connections)
    const close = (): void => connections.close()
    try {
      if (!server.wasReached) (await connections.connect(url)).destroy()
      server.wasReached = true
      const client = {
        url,
        privateHeaders: {},
        connections,
        idleTimeoutMs: options.connectTimeoutMs,
        signal: new AbortController().signal,
        close,
      }
      const answer = await getOnce({ ...client, maxRedirects: 0 }, 'GET', url, {})
      answer.discard()
    } finally {
      this.#probing.delete(connections)
      close()
    }
  }

  #probeLater(server: Server): void {
    server.cancelNextProbe()
    if (this.#isClosed || !server.down.signal.aborted || this.#servers.get(server.origin) !== server) return
    const idleMs = this.#clock.now() - server.wantedAt
    if (idleMs > FORGET_MS) this.#servers.delete(server.origin)
    else server.cancelNextProbe = this.#clock.schedule(idleMs > IDLE_MS ? IDLE_MS : SPACING_MS, () => this.#probeAgain(server))
  }

  #probeAgain(server: Server): void {
    void this.#probe(server)
    // A timer may fire a moment early, and then no probe begins.
    if (server.probes === 0) this.#probeLater(server)
  }

  #heard(server: Server): void {
    server.wasReached = true
    server.answers++
    this.#forgetOutage(server)
  }

  #forgetOutage(server: Server): void {
    // A further probe could mark the server as down again, although no request waits for it.
    server.cancelNextProbe()
    if (server.down.signal.aborted) server.down = newOutage()
  }
}

function newOutage(): AbortController {
  const down = new AbortController()
  // Every waiting request listens to this signal, so Node's limit on listeners is lifted.
  setMaxListeners(0, down.signal)
  return down
}
