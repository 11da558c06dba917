/**
 * The upload limit of each content, derived from the deliveries that this node takes part in.
 *
 * Deliveries of one content share its swarm, so a sent chunk cannot be assigned to one of them. The content therefore goes at the highest
 * of their rates. Each delivery gets at least the rate that it was allowed, and one without a limit is not slowed down by another.
 */
import { RateLimit } from './rate-limit.ts'

interface Rated {
  readonly limit: RateLimit
  /** The running deliveries; a rate of 0 is no limit. */
  readonly rates: Set<{ readonly bytesPerSec: number }>
}

export class DeliveryRates {
  readonly #now: () => number
  readonly #contents: Map<string, Rated> = new Map()

  constructor(now: () => number) {
    this.#now = now
  }

  /** The limit of a content, which changes with its deliveries. */
  limitOf(swarmId: string): RateLimit {
    return this.#rated(swarmId).limit
  }

  /**
   * A delivery begins; 0 is no limit. The returned function ends it, and says whether it was its content's last one.
   * The rate then stays until `lift` or `forget`.
   */
  begin(swarmId: string, bytesPerSec: number): () => boolean {
    const { limit, rates } = this.#rated(swarmId)
    const rate = { bytesPerSec }
    limit.set(highest(rates.add(rate)))
    return () => {
      if (!rates.delete(rate)) return false
      if (rates.size > 0) limit.set(highest(rates))
      return rates.size === 0
    }
  }

  /** Removes the limit of a content. */
  lift(swarmId: string): void {
    this.#rated(swarmId).limit.set(0)
  }

  /** Called when the content's session ends. Running deliveries keep their rate for the next session. */
  forget(swarmId: string): void {
    if (this.#contents.get(swarmId)?.rates.size === 0) this.#contents.delete(swarmId)
  }

  #rated(swarmId: string): Rated {
    const known = this.#contents.get(swarmId)
    if (known !== undefined) return known
    const rated: Rated = { limit: new RateLimit(0, this.#now), rates: new Set() }
    this.#contents.set(swarmId, rated)
    return rated
  }
}

function highest(rates: Rated['rates']): number {
  const all = [...rates].map(({ bytesPerSec }) => bytesPerSec)
  return all.includes(0) ? 0 : Math.max(...all)
}
