/**
 * The timeout of a dial, and the backoff for redialling an unreachable tracker. Hundreds of nodes that retry quickly can fill a slow link
 * with handshakes, so that no connection succeeds. docs/specs/25-links.md §1, 02-swarm.md §6.
 */
import { SLOW_ANSWER_TRIPS } from '../path-size.ts'

/** After a dial times out, the next timeout grows by this factor, because the link may be full. The second factor caps the growth. */
const PATIENCE = 1.5
const MAX_PATIENCE = 3

const REDIAL_FIRST_MS = 250
/** Hundreds of peers that dial every 5 s fill a 200 kbit/s link with handshakes, so that no connection succeeds. */
const MAX_REDIAL_MS = 15_000
/** Beyond this limit the oldest addresses are forgotten. */
const MAX_ADDRESSES = 16

/** The adaptive timeout of dials. */
export class DialPatience {
  readonly #leastMs: number
  #limitMs: number

  /** `leastMs` is the timeout on an uncongested path. */
  constructor(leastMs: number) {
    this.#leastMs = leastMs
    this.#limitMs = leastMs
  }

  /** The timeout for the next dial, ms. */
  get limitMs(): number {
    return this.#limitMs
  }

  /** A dial timed out after `withinMs`. */
  failed(withinMs: number): void {
    this.#set(withinMs * PATIENCE)
  }

  /** A dial was answered after `afterMs`. */
  answered(afterMs: number): void {
    this.#set(afterMs * SLOW_ANSWER_TRIPS)
  }

  #set(limitMs: number): void {
    this.#limitMs = Math.min(MAX_PATIENCE * this.#leastMs, Math.max(this.#leastMs, limitMs))
  }
}

/** The trackers of a swarm. They are dialled in turn until one answers, and again when that tracker is lost. */
export class TrackerDials {
  readonly #random: () => number
  #addresses: readonly string[]
  #tries = 0
  #state: 'waits' | 'dials' | 'is-reached' | 'is-over' = 'waits'
  #dialAt: number

  /** `random` returns 0 to 1. It adds jitter, so that peers that lost their tracker together do not all come back together. */
  constructor(addresses: readonly string[], random: () => number, now: number) {
    this.#addresses = addresses
    this.#random = random
    this.#dialAt = now
  }

  get isReached(): boolean {
    return this.#state === 'is-reached'
  }

  get isOver(): boolean {
    return this.#state === 'is-over'
  }

  /** When the next dial is due, ms; Infinity if none is scheduled. */
  nextDeadline(): number {
    return this.#state === 'waits' && this.#addresses.length > 0 ? this.#dialAt : Infinity
  }

  /** The address to dial now; undefined if no dial is due. The caller then calls `reached` or `lost`. */
  take(now: number): string | undefined {
    if (now < this.nextDeadline()) return undefined
    this.#state = 'dials'
    return this.#addresses[this.#tries++ % this.#addresses.length]
  }

  reached(): void {
    if (this.#state === 'is-over') return
    this.#state = 'is-reached'
    this.#tries = 0
  }

  /** The dial failed, or the connected tracker is gone or refused this node. */
  lost(now: number): void {
    if (this.#state === 'is-over') return
    this.#state = 'waits'
    const pauseMs = Math.min(MAX_REDIAL_MS, REDIAL_FIRST_MS * 2 ** Math.min(this.#tries, 8))
    this.#dialAt = now + pauseMs * (1 + this.#random() / 2)
  }

  /** Adds the trackers of another order for the same swarm. If no tracker is connected, the new ones are tried first, and at once. */
  add(addresses: readonly string[], now: number): void {
    const added = addresses.filter((address) => !this.#addresses.includes(address))
    if (added.length === 0) return
    this.#addresses = [...added, ...this.#addresses].slice(0, MAX_ADDRESSES)
    if (this.isReached) return
    this.#tries = 0
    this.#dialAt = now
  }

  /**
   * A node has answered at an address. If that is a tracker which waits to be redialled, its dial becomes due now, and the result is true.
   */
  heard(address: string, now: number): boolean {
    if (this.#state !== 'waits' || !this.#addresses.includes(address)) return false
    this.#tries = this.#addresses.indexOf(address)
    this.#dialAt = now
    return true
  }

  end(): void {
    this.#state = 'is-over'
  }
}
