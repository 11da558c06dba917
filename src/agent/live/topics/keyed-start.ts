/** Finds the values with which a subscriber begins when it asks for the last value of each key. One instance serves one subscription. */
import type { Value } from '../../../core/live/last-values.ts'
import { isExpired, type Records } from '../../../core/live/message-records.ts'
import { stampOf } from '../../../core/live/retained.ts'
import { fail, type PolycastError } from '../../base/errors.ts'
import { pause } from '../../base/waiting.ts'
import type { Chain } from '../chains/chain.ts'
import type { Chains } from '../chains/chains.ts'
import type { Snapshot } from '../chains/retained-values.ts'

/** The values of one chain, in the order of its log. */
export interface KeyedValues extends Pick<Snapshot, 'nextSeq' | 'lostBelow' | 'offsetMs'> {
  readonly values: readonly Records[]
}

/** How long the publishers that have answered wait for the others. A later one adds only the values that are newer. */
const GATHER_MS = 2000
const RETRY_MS = 1000
/** The subscriber is told after this many tries without an answer. */
const QUIET_TRIES = 3

export class KeyedStart {
  readonly #chains: Chains
  /** The newest value so far of each topic and key, with its rank. */
  readonly #newest: Map<string, { readonly value: Value; readonly time: number }> = new Map()
  readonly #asking: Set<Promise<unknown>> = new Set()

  constructor(chains: Chains) {
    this.#chains = chains
  }

  /** The values of a chain that no other publisher has replaced. Tries until the signal aborts, and then gives undefined. */
  async newest(chain: Chain, signal: AbortSignal, onWaiting: (error: PolycastError) => void): Promise<KeyedValues | undefined> {
    const { clock, time } = this.#chains.host
    const asking = this.#ask(chain, signal, onWaiting)
    this.#asking.add(asking)
    const snapshot = await asking.finally(() => this.#asking.delete(asking))
    if (snapshot === undefined) return undefined
    const idOf = ({ key }: Value): string => `${chain.head.name}\n${key}`
    for (const value of snapshot.values) {
      const here = stampOf(value.at, time.now() + snapshot.offsetMs - value.time, clock.now())
      if (here > (this.#newest.get(idOf(value))?.time ?? -Infinity)) this.#newest.set(idOf(value), { value, time: here })
    }
    if (this.#asking.size > 0) await Promise.race([Promise.allSettled(this.#asking), pause(clock, GATHER_MS, signal)])
    // The chain that has answered last counts its values in this turn.
    await new Promise(setImmediate)
    const isWanted = (value: Value): boolean =>
      this.#newest.get(idOf(value))?.value === value && !isExpired(value, time.now() + snapshot.offsetMs)
    return { ...snapshot, values: snapshot.values.filter(isWanted).map(recordsOf) }
  }

  /** The values of a chain that are older than its log; none if nobody answers. */
  async beforeLog(chain: Chain, signal: AbortSignal): Promise<readonly Records[]> {
    const snapshot = await this.#chains.retained.snapshot(chain)
    if (snapshot === undefined || snapshot.values.length === 0) return []
    const { seq } = await chain.locate(() => ({ last: Number.MAX_SAFE_INTEGER, ageMs: 0 }), signal)
    const now = this.#chains.host.time.now() + snapshot.offsetMs
    return snapshot.values.filter((value) => value.seq < seq && !isExpired(value, now)).map(recordsOf)
  }

  async #ask(chain: Chain, signal: AbortSignal, onWaiting: (error: PolycastError) => void): Promise<Snapshot | undefined> {
    for (let tries = 1; !signal.aborted; tries++) {
      const snapshot = await this.#chains.retained.snapshot(chain)
      if (snapshot !== undefined) return snapshot
      if (tries === QUIET_TRIES)
        onWaiting(
          fail('member-unreachable', { address: chain.publisher, reason: 'neither it nor another node provides its retained values' }),
        )
      await pause(this.#chains.host.clock, RETRY_MS * Math.min(tries, 10), signal)
    }
    return undefined
  }
}

function recordsOf({ seq, at, time, ttlMs, record }: Value): Records {
  return { firstSeq: seq, count: 1, at, time, ttlMs, body: record }
}
