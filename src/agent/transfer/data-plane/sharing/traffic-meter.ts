/**
 * Splits the traffic of the machine's interface into this process's and the rest (docs/specs/24-sharing.md §1). In each direction it
 * watches the interface that carries most of this process's bytes.
 */
import type { Traffic } from '../../../../core/sharing/interface-share.ts'
import type { Direction } from '../../../../core/sharing/sharing-machine.ts'
import { linkAttribute, listAddresses, type InterfaceAddress } from '../../../../system/network/interfaces.ts'
import { cardsOf, interfaceCounters, multicastBytes, type Bytes, type Counters } from './interface-counters.ts'
import { OwnConnections, type Moved } from './own-connections.ts'

type Address = Pick<InterfaceAddress, 'name' | 'address' | 'family' | 'isLoopback'>

/** An address with the cards below its interface. It is named after the cards, so VLANs on the same cards count as one interface. */
type CardAddress = Address & { readonly cards: readonly string[] }

/** The system's figures; tests replace them. */
export interface TrafficSystem {
  readonly connections: Pick<OwnConnections, 'read'>
  now(): number
  counters(): ReadonlyMap<string, Counters>
  multicast(): Bytes
  addresses(): readonly Address[]
  cardsOf(name: string): readonly string[]
}

/**
 * The length of a packet's Ethernet, IP and TCP headers, with timestamps. It is subtracted, so bare acknowledgements count as no traffic.
 */
const HEADER_BYTES = { 4: 66, 6: 86 } as const
/**
 * Headers can be longer than `HEADER_BYTES`. So this share of the own bytes in the other direction is attributed to their acknowledgements.
 */
const ACKNOWLEDGING_SHARE = 0.005
/** The addresses are listed again after this long, ms. */
const ADDRESSES_MS = 10_000

interface Reading {
  readonly at: number
  readonly counters: ReadonlyMap<string, Counters>
  readonly multicast: Bytes | undefined
}

export class TrafficMeter {
  readonly #system: TrafficSystem
  readonly #watched: Partial<Record<Direction, CardAddress>> = {}
  #addresses: ReadonlyMap<string, Address> = new Map()
  /** The addresses with their cards. Only addresses in use are looked up, because a host of containers has hundreds. */
  readonly #withCards: Map<string, CardAddress> = new Map()
  #listedAt = -Infinity
  #last: Reading | undefined

  constructor(system: TrafficSystem = realSystem()) {
    this.#system = system
  }

  /** Whether a connection passes the interface that is watched for sending. */
  isOnUplink(local: string, remote: string): boolean {
    return this.#interfaceOf(bare(local), bare(remote))?.name === this.#watched.up?.name
  }

  /**
   * The traffic since the last call. `sourceBytes` were read from sources meanwhile, perhaps on connections that are closed by now.
   * With `hasMulticast`, all multicast counts as own.
   */
  read(sourceBytes: number, hasMulticast: boolean): Record<Direction, Traffic | undefined> {
    const system = this.#system
    if (system.now() - this.#listedAt > ADDRESSES_MS) {
      this.#addresses = new Map(system.addresses().map((one) => [one.address, one]))
      this.#withCards.clear()
      this.#listedAt = system.now()
    }
    const moved = system.connections.read()
    const last = this.#last
    const next = (this.#last = { counters: system.counters(), at: system.now(), multicast: hasMulticast ? system.multicast() : undefined })
    const trafficOf = (direction: Direction): Traffic | undefined => {
      if (!this.#keepsWatching(direction, moved) || last === undefined) return undefined
      const { name } = this.#watched[direction]!
      const total = this.#payload(direction, last, next)
      if (!(total >= 0)) return undefined
      const multicast = last.multicast && next.multicast ? next.multicast[direction] - last.multicast[direction] : 0
      const own = Math.max(this.#ownBytes(name, direction, moved), direction === 'down' ? Math.min(sourceBytes, total) : 0) + multicast
      const foreign = total - own - ACKNOWLEDGING_SHARE * this.#ownBytes(name, direction === 'up' ? 'down' : 'up', moved)
      return { own: (1000 * own) / (next.at - last.at), foreign: (1000 * foreign) / (next.at - last.at) }
    }
    return { up: trafficOf('up'), down: trafficOf('down') }
  }

  /** Turns to another interface if that carries twice as much. Returns whether the watched one is the same as before. */
  #keepsWatching(direction: Direction, moved: readonly Moved[]): boolean {
    const before = this.#watched[direction]
    let mostBytes = before === undefined ? 0 : 2 * this.#ownBytes(before.name, direction, moved)
    for (const address of new Set(moved.flatMap(({ local, remote }) => this.#interfaceOf(local, remote) ?? []))) {
      const bytes = this.#ownBytes(address.name, direction, moved)
      if (bytes <= mostBytes) continue
      mostBytes = bytes
      this.#watched[direction] = address
    }
    return before !== undefined && before === this.#watched[direction]
  }

  /** The bytes of the watched interface between two readings, without headers. NaN if it is gone, or its counters have begun anew. */
  #payload(direction: Direction, last: Reading, next: Reading): number {
    const { cards, family } = this.#watched[direction]!
    const sum = ({ counters }: Reading, key: keyof Counters): number =>
      cards.reduce((total, card) => total + (counters.get(card)?.[key][direction] ?? NaN), 0)
    const bytes = sum(next, 'bytes') - sum(last, 'bytes')
    return bytes >= 0 ? Math.max(0, bytes - HEADER_BYTES[family] * (sum(next, 'packets') - sum(last, 'packets'))) : NaN
  }

  #ownBytes(name: string, direction: Direction, moved: readonly Moved[]): number {
    return moved.reduce((sum, one) => sum + (this.#interfaceOf(one.local, one.remote)?.name === name ? one[direction] : 0), 0)
  }

  /** The interface that a connection passes, or undefined for a connection within this machine. */
  #interfaceOf(local: string, remote: string): CardAddress | undefined {
    const own = this.#addresses.get(local)
    if (own?.isLoopback !== false || this.#addresses.has(remote)) return undefined
    if (!this.#withCards.has(local)) {
      // An alias such as eth0:1 has no counters of its own.
      const name = own.name.replace(/:.*/, '')
      const below = this.#system.cardsOf(name)
      const cards = below.length > 0 ? below : [name]
      this.#withCards.set(local, { ...own, name: cards.join(), cards })
    }
    return this.#withCards.get(local)
  }
}

/** An address as interfaces list it: without a zone, and not mapped into IPv6. */
function bare(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)|%.*/, '')
}

function realSystem(): TrafficSystem {
  return {
    connections: new OwnConnections(),
    now: () => performance.now(),
    counters: interfaceCounters,
    multicast: multicastBytes,
    addresses: listAddresses,
    // Without the attribute, /sys belongs to another network namespace.
    cardsOf: (name) => (linkAttribute(name, 'ifindex') === undefined ? [] : cardsOf(name)),
  }
}
