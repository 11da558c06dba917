/** Finds the values with which a subscriber begins when it asks for the last value of each key. One instance serves one subscription. */
import type { Value } from '../../../core/live/last-values.ts'
import { isExpired, type Records } from '../../../core/live/message-records.ts'
import { stampOf } from '../../../core/live/retained.ts'
import { fail, type PolycastError } from '../../../system/errors.ts'
import { pause } from '../../../system/waiting.ts'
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
  /** By topic: the chains whose values are being handed out, each with its first message that is not in `#newest`. */
  readonly #begun: Map<string, Map<Chain, number>> = new Map()
  readonly #asking: Set<Promise<unknown>> = new Set()

  constructor(chains: Chains) {
    this.#chains = chains
  }

  /** The values of a chain that no other publisher has replaced. Tries until the signal aborts, and then gives undefined. */
  async newest(chain: Chain, signal: AbortSignal, onWaiting: (error: PolycastError) => void): Promise<KeyedValues | undefined> {
    const { clock, time } = this.#chains.host
    const { name: topic } = chain.head
    const asking = this.#ask(chain, signal, onWaiting)
    this.#asking.add(asking)
    const snapshot = await asking.finally(() => this.#asking.delete(asking))
    if (snapshot === undefined) return undefined
    this.#count(topic, snapshot)
    if (this.#asking.size > 0) await Promise.race([Promise.allSettled(this.#asking), pause(clock, GATHER_MS, signal)])
    // The chain that has answered last counts its values in this turn.
    await new Promise(setImmediate)
    const begun = this.#begun.get(topic) ?? new Map<Chain, number>()
    this.#begun.set(topic, begun)
    await this.#countNews(topic, begun)
    begun.set(chain, snapshot.nextSeq)
    const isWanted = (value: Value): boolean =>
      this.#newest.get(idOf(topic, value))?.value === value && !isExpired(value, time.now() + snapshot.offsetMs)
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

  #count(topic: string, { values, offsetMs, slackMs }: Snapshot): void {
    const { clock, time } = this.#chains.host
    for (const value of values) {
      const stamp = stampOf(value.at, time.now() + offsetMs - value.time, clock.now(), slackMs)
      if (stamp > (this.#newest.get(idOf(topic, value))?.time ?? -Infinity)) this.#newest.set(idOf(topic, value), { value, time: stamp })
    }
  }

  /** Counts the values that other chains have got since they answered. The subscriber has those, so no older one may follow. */
  async #countNews(topic: string, begun: Map<Chain, number>): Promise<void> {
    const count = async ([chain, nextSeq]: [Chain, number]): Promise<void> => {
      const snapshot = chain.tip.seq > nextSeq ? await this.#chains.retained.snapshot(chain) : undefined
      if (snapshot === undefined) return
      this.#count(topic, { ...snapshot, values: snapshot.values.filter(({ seq }) => seq >= nextSeq) })
      begun.set(chain, snapshot.nextSeq)
    }
    await Promise.all([...begun].map(count))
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

function idOf(topic: string, { key }: Value): string {
  return `${topic}\n${key}`
}

function recordsOf({ seq, at, time, ttlMs, record }: Value): Records {
  return { firstSeq: seq, count: 1, at, time, ttlMs, body: record }
}
