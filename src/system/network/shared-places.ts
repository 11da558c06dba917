/**
 * A limited number of places for connections that anybody can make. While a place is free, any address may take it, so thousands of
 * machines behind one NAT or load balancer can use them all. When none is free, the address that has the most places loses one.
 *
 * One machine may have a whole prefix of addresses, above all in IPv6. So the loser is chosen from the top down: first the widest prefix
 * with the most places, then the narrower one within it, and last the address.
 */
import { appendTo } from '../../core/lib/multimaps.ts'
import { ipBytes, ipText } from './ip-bytes.ts'

/** The lengths of the prefixes in bytes: /24 and /32 in IPv4; in IPv6 those of a provider, a site, a home, a link and an address. */
const PREFIX_BYTES = { v4: [3, 4], v6: [4, 6, 7, 8, 16] }

export class SharedPlaces<Holder> {
  readonly #maxPlaces: number
  readonly #loser: 'oldest' | 'newest'
  /** The prefixes of each holder, the widest first. The oldest holder is the first. */
  readonly #holders: Map<Holder, readonly string[]> = new Map()
  /** The holders within each prefix. */
  readonly #within: Map<string, Holder[]> = new Map()

  /** `loser` chooses among holders whose addresses have equally many places. */
  constructor(maxPlaces: number, loser: 'oldest' | 'newest') {
    this.#maxPlaces = maxPlaces
    this.#loser = loser
  }

  get size(): number {
    return this.#holders.size
  }

  get holders(): Iterable<Holder> {
    return this.#holders.keys()
  }

  /** Gives a place to a holder. If none was free, returns the holder that has lost its place, which may be the new one. */
  take(holder: Holder, address: string | undefined): Holder | undefined {
    const prefixes = prefixesOf(address ?? '')
    this.#holders.set(holder, prefixes)
    for (const prefix of prefixes) appendTo(this.#within, prefix, holder)
    if (this.#holders.size <= this.#maxPlaces) return undefined
    const loser = this.#loserAmong([...this.#holders.keys()], 0)
    this.free(loser)
    return loser
  }

  /** Does nothing for a holder that has no place. */
  free(holder: Holder): void {
    for (const prefix of this.#holders.get(holder) ?? []) {
      const others = this.#within.get(prefix)!
      others.splice(others.indexOf(holder), 1)
      if (others.length === 0) this.#within.delete(prefix)
    }
    this.#holders.delete(holder)
  }

  #loserAmong(candidates: readonly Holder[], depth: number): Holder {
    let most: readonly Holder[] = []
    for (const candidate of candidates) {
      const prefix = this.#holders.get(candidate)![depth]
      const group = prefix === undefined ? undefined : this.#within.get(prefix)!
      if (group === undefined) return candidates.at(this.#loser === 'oldest' ? 0 : -1)!
      if (group.length > most.length || (group.length === most.length && this.#loser === 'newest')) most = group
    }
    return this.#loserAmong(most, depth + 1)
  }
}

function prefixesOf(address: string): string[] {
  const given = ipBytes(address)
  if (given === undefined) return ['']
  // The round trip turns an IPv4 address that is mapped into IPv6 into its four bytes.
  const bytes = Buffer.from(ipBytes(ipText(given))!)
  return PREFIX_BYTES[bytes.length === 4 ? 'v4' : 'v6'].map((length) => `${bytes.length} ${bytes.toString('hex', 0, length)}`)
}
