/**
 * The members' addresses, as gossip reports them. In a secured cluster no other address is dialled. So a member cannot make this node
 * connect to a machine that only this node can reach.
 */
import { fail } from '../../../../system/errors.ts'
import { within } from '../../../../system/waiting.ts'
import { awakeClock } from '../../../../system/time/clock.ts'
import { Listeners } from '../../../../system/listeners.ts'
import { outboundName } from '../../../../core/lib/outbound-address.ts'

/** The swarm address of a member, `host:port`. */
export interface MemberPlace {
  readonly name: string
  readonly address: string
  readonly zone?: string
  /** Set for an outbound member. `lanAddress` is its swarm address within its own site. */
  readonly outbound?: { readonly seed: string; readonly site: string; readonly lanAddress: string; readonly isLive: boolean }
}

/** How long to wait for an unknown address. A ticket may arrive before gossip has announced the member that it names. */
const PATIENCE_MS = 5_000

export class MemberPlaces {
  readonly #isOn: boolean
  readonly #isLimited: boolean
  readonly #places: Map<string, MemberPlace> = new Map()
  readonly #noted: Listeners<void> = new Listeners()

  /** With `isLimited`, this node is a limited member, and is not told of the outbound members of other sites. */
  constructor(isOn: boolean, isLimited: boolean = false) {
    this.#isLimited = isLimited
    this.#isOn = isOn
  }

  note(places: readonly MemberPlace[]): void {
    for (const place of places) this.#places.set(place.name, place)
    this.#noted.call()
  }

  byName(name: string): MemberPlace | undefined {
    return this.#places.get(name)
  }

  /** The other live members at an outbound member's site. */
  atSiteOf(name: string): MemberPlace[] {
    const site = this.#places.get(name)?.outbound?.site
    return [...this.#places.values()].filter((one) => one.name !== name && one.outbound?.isLive === true && one.outbound.site === site)
  }

  /** Finds a member by its last known address. If several have that address, any one of them is returned. */
  byAddress(address: string): MemberPlace | undefined {
    const name = outboundName(address)
    const named = this.#places.get(name ?? '')
    if (named?.address === address) return named
    // Such an address leads only through a seed, which knows whether it is a member's.
    if (name !== undefined && this.#isLimited) return { name, address, outbound: { seed: '', site: '', lanAddress: '', isLive: true } }
    for (const place of this.#places.values()) if (place.address === address) return place
    return undefined
  }

  /** Resolves once the address is a member's. Errors: member-unreachable. */
  async known(address: string): Promise<void> {
    if (!this.#isOn || this.#has(address)) return
    let unlisten!: () => void
    const noted = new Promise<true>((resolve) => (unlisten = this.#noted.add(() => this.#has(address) && resolve(true))))
    const isFound = await within(awakeClock, PATIENCE_MS, noted).finally(unlisten)
    if (isFound !== true) throw fail('member-unreachable', { address, reason: 'no member has that address' })
  }

  #has(address: string): boolean {
    return this.byAddress(address) !== undefined
  }
}
