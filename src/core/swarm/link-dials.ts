/**
 * How long to wait for an answer to a dial, and when a tracker that cannot be reached is dialled again. Hundreds of nodes that try again and
 * again fill a slow link with what begins connections, so that none comes about. docs/specs/02-swarm.md §3, §6.
 */

/** After each dial that nobody answered in time the next may take so many times longer, up to so many times the limit: it may be the link that is full. */
const PATIENCE = 1.5
const MOST_PATIENCE = 3
/** Who was reached after some time is reached again in this many times that, ms. */
const DIAL_TRIPS = 4

const REDIAL_FIRST_MS = 250
/** Hundreds of peers that dial every 5 s fill a link of 200 kbit/s with what begins connections, so that none comes about. */
const REDIAL_MOST_MS = 15_000
/** Beyond them those that were named first are forgotten. */
const MAX_ADDRESSES = 16

/** What a dial may take. */
export class DialPatience {
  readonly #leastMs: number
  #limitMs: number

  /** `leastMs`: where the way is free. */
  constructor(leastMs: number) {
    this.#leastMs = leastMs
    this.#limitMs = leastMs
  }

  /** For the next dial, ms. */
  get limitMs(): number {
    return this.#limitMs
  }

  /** Nobody answered a dial within so long, ms. */
  failed(withinMs: number): void {
    this.#set(withinMs * PATIENCE)
  }

  /** A dial was answered after so long, ms. */
  answered(afterMs: number): void {
    this.#set(afterMs * DIAL_TRIPS)
  }

  #set(limitMs: number): void {
    this.#limitMs = Math.min(MOST_PATIENCE * this.#leastMs, Math.max(this.#leastMs, limitMs))
  }
}

/** The trackers of a swarm, dialled one after the other until one answers, and again when it is lost. */
export class TrackerDials {
  readonly #random: () => number
  #addresses: readonly string[]
  #tries = 0
  #state: 'waits' | 'dials' | 'is-reached' | 'is-over' = 'waits'
  #dialAt: number

  /** `random`: from 0 to 1, so that peers that lost their tracker together don't come back together. */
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

  /** When the next one is to be dialled, ms; Infinity while that is not known. */
  nextDeadline(): number {
    return this.#state === 'waits' && this.#addresses.length > 0 ? this.#dialAt : Infinity
  }

  /** The one to dial now; undefined where it is not time. `reached` or `lost` follows. */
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

  /** The one that was dialled does not answer, or the one that was reached is gone, or doesn't want this node. */
  lost(now: number): void {
    if (this.#state === 'is-over') return
    this.#state = 'waits'
    const pauseMs = Math.min(REDIAL_MOST_MS, REDIAL_FIRST_MS * 2 ** Math.min(this.#tries, 8))
    this.#dialAt = now + pauseMs * (1 + this.#random() / 2)
  }

  /** Somebody else has ordered the same swarm: where no tracker hears this node, those that the newest order names are tried first, and now. */
  add(addresses: readonly string[], now: number): void {
    const added = addresses.filter((address) => !this.#addresses.includes(address))
    if (added.length === 0) return
    this.#addresses = [...added, ...this.#addresses].slice(0, MAX_ADDRESSES)
    if (this.isReached) return
    this.#tries = 0
    this.#dialAt = now
  }

  end(): void {
    this.#state = 'is-over'
  }
}
