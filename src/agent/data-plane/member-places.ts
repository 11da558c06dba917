/**
 * Where the members are, as gossip says. In a secured cluster nothing else is dialled, whoever names the address: so no member can make another one
 * connect to a machine that only that one reaches.
 */
import { fail } from '../base/errors.ts'

/** The swarm address of a member, `host:port`. */
export interface MemberPlace {
  readonly name: string
  readonly address: string
}

/** A ticket may be here before gossip has told of whom it names, ms. */
const PATIENCE_MS = 5_000

export class MemberPlaces {
  readonly #isOn: boolean
  readonly #places: Map<string, string> = new Map()
  readonly #waiting: Set<() => void> = new Set()

  constructor(isOn: boolean) {
    this.#isOn = isOn
  }

  note(places: readonly MemberPlace[]): void {
    for (const { name, address } of places) this.#places.set(name, address)
    for (const look of this.#waiting) look()
  }

  /** Resolves once the address is a member's. Errors: member-unreachable. */
  async known(address: string): Promise<void> {
    if (!this.#isOn || this.#has(address)) return
    const isFound = await new Promise<boolean>((resolve) => {
      const end = (found: boolean): void => {
        clearTimeout(timer)
        this.#waiting.delete(look)
        resolve(found)
      }
      const look = (): void => {
        if (this.#has(address)) end(true)
      }
      const timer = setTimeout(end, PATIENCE_MS, false)
      this.#waiting.add(look)
    })
    if (!isFound) throw fail('member-unreachable', { address, reason: 'no member has that address' })
  }

  #has(address: string): boolean {
    for (const known of this.#places.values()) if (known === address) return true
    return false
  }
}
