/**
 * Joins a node's configured addresses, and keeps doing so. An address that does not answer is retried with jittered exponential backoff.
 * One that has answered is resolved and checked again from time to time. So two halves of a cluster merge by themselves, even if they were
 * started apart or were cut off for longer than members are remembered.
 */
import type { Clock } from '../../../../system/time/clock.ts'
import type { JoinOutcome } from '../gossip-protocol.ts'

export interface JoinerOptions {
  readonly clock: Clock
  /** At least 0 and less than 1. */
  readonly random: () => number
  /** The pause after the first failure. It doubles with each further one, up to `retryMaxMs`. */
  readonly retryMinMs: number
  readonly retryMaxMs: number
  /** The interval at which addresses that answered are checked again. */
  readonly recheckMs: number
  /** Counts the live members, this node included. */
  readonly countMembers: () => number
  readonly attempt: (address: string, onlyMissing: boolean) => Promise<JoinOutcome>
  readonly onFailure: (outcome: JoinOutcome) => void
}

/** The checks of a forwarded address that a whole cluster makes in one interval. */
const FORWARDED_CHECKS = 32
/** A node that is alone checks a forwarded address this many times as often. */
const ALONE_FACTOR = 10

export class Joiner {
  readonly #options: JoinerOptions
  /** By address: the number of failures since it last answered. */
  readonly #failures: Map<string, number> = new Map()
  readonly #timers: Map<string, () => void> = new Map()
  readonly #wanted: Set<string> = new Set()
  #isStopped = false

  constructor(options: JoinerOptions) {
    this.#options = options
  }

  /** Tries all addresses once and returns the outcomes. It keeps trying them afterwards. */
  join(addresses: readonly string[]): Promise<JoinOutcome[]> {
    for (const address of addresses) this.#wanted.add(address)
    return Promise.all(addresses.map((address) => this.#try(address, false)))
  }

  /** Stops trying these addresses. */
  forget(addresses: readonly string[]): void {
    for (const address of addresses) {
      this.#wanted.delete(address)
      this.#timers.get(address)?.()
      this.#timers.delete(address)
      this.#failures.delete(address)
    }
  }

  /** Tries all addresses now, because the obstacle may be gone. */
  retry(): void {
    for (const address of this.#timers.keys()) void this.#try(address, true)
  }

  stop(): void {
    this.#isStopped = true
    for (const cancel of this.#timers.values()) cancel()
    this.#timers.clear()
  }

  async #try(address: string, onlyMissing: boolean): Promise<JoinOutcome> {
    this.#timers.get(address)?.()
    const outcome = await this.#options.attempt(address, onlyMissing)
    if (this.#isStopped || !this.#wanted.has(address)) return outcome
    const failures = outcome.error === undefined ? 0 : (this.#failures.get(address) ?? 0) + 1
    this.#failures.set(address, failures)
    if (failures > 0) this.#options.onFailure(outcome)
    const { retryMinMs, retryMaxMs, random, clock } = this.#options
    const pauseMs = failures === 0 ? this.#recheckMs(outcome) : Math.min(retryMaxMs, retryMinMs * 2 ** Math.min(failures - 1, 20))
    this.#timers.set(
      address,
      clock.schedule(pauseMs * (0.75 + random() / 2), () => void this.#try(address, true)),
    )
    return outcome
  }

  /**
   * Each check of a forwarded address exchanges the whole list of members, so a large cluster spaces them out. A node that is still alone
   * was forwarded to itself, and tries again soon.
   */
  #recheckMs({ isForwarded }: JoinOutcome): number {
    const { recheckMs, countMembers } = this.#options
    if (isForwarded !== true) return recheckMs
    const members = countMembers()
    return members <= 1 ? recheckMs / ALONE_FACTOR : recheckMs * Math.max(1, members / FORWARDED_CHECKS)
  }
}
