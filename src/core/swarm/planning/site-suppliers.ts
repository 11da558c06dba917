/**
 * Chooses the supplier of each outbound site: the ordinary peer, or the origin, from which the site gets its copy.
 *
 * Nothing is known about the suppliers at first, so each gets the same number of sites. Later the sites' rates tell what a supplier can
 * give, and a site moves to one that would give it clearly more. docs/specs/22-outbound.md §6.
 */
import type { Random } from '../../lib/random.ts'
import { isOutboundAddress } from '../../lib/outbound-address.ts'
import type { TrackedPeer, TrackerOptions } from './tracker-types.ts'

/** A site's rate is measured over this time. Each move doubles the time, up to `MAX_PERIOD_MS`, because the site's own line may be slow. */
const PERIOD_MS = 1500
const MAX_PERIOD_MS = 12_000
/** A site moves if another supplier promises this many times the rate. */
const GAIN = 1.25
/** A supplier that is itself waiting for the content is assumed to be capable of this many times its current rate. */
const WAITING_TIMES = 2
/** Reports of progress may be this many runs old. */
export const STALE_RUNS = 64

export interface Supplier {
  readonly id: string
  readonly address: string
  haveBytes: number
  /** The number of its sites, and the sum of their rates in bytes per ms. */
  sites: number
  rate: number
  /** The rate that departed sites have left, and that its other sites have not taken up yet. */
  leftRate: number
  isTried: boolean
  /** Its sites have caught up with it, so its uplink is not their limit. */
  isWaiting: boolean
}

/** The supply of one site. */
export class Feed {
  readonly zone: string
  supplier: Supplier | undefined
  /** If the origin supplies this site: an ordinary peer to which the site can turn when the origin is lost, and the tracker with it. */
  spare: Supplier | undefined
  /** The leading machine among those that lack chunks, and its bytes. */
  lead = ''
  haveBytes = 0
  /** Bytes per ms in the last period; 0 until the first period with this supplier ends. */
  rate = 0
  periodMs: number = PERIOD_MS
  /** The start of the current period. */
  mark: { readonly at: number; readonly bytes: number } | undefined
  /** The suppliers that the site has failed to reach, or that have refused it. */
  readonly lost: Set<Supplier> = new Set()

  constructor(zone: string) {
    this.zone = zone
  }
}

export class SiteSuppliers {
  readonly origin: Supplier
  /** The site of an origin that is outbound itself. */
  readonly #home: string | undefined
  readonly #staleBytes: number
  readonly #random: Random
  /** The ordinary peers, without the origin. */
  readonly #peers: Map<string, Supplier> = new Map()
  /** The sites that have a supplier. */
  readonly #feeds: Set<Feed> = new Set()
  readonly #moved: (feed: Feed) => void

  /** @param moved called when a site has got another supplier, or another spare one */
  constructor({ originId, originAddress, originZone, runBytes, random }: TrackerOptions, moved: (feed: Feed) => void) {
    this.origin = newSupplier({ id: originId, address: originAddress, haveBytes: Infinity })
    this.#home = isOutboundAddress(originAddress) ? originZone : undefined
    this.#staleBytes = STALE_RUNS * runBytes
    this.#random = random
    this.#moved = moved
  }

  /** The bytes of the sites that ordinary peers supply; undefined if they supply none. */
  get givenBytes(): number | undefined {
    const given = [...this.#feeds].filter(({ supplier }) => supplier !== this.origin)
    return given.length === 0 ? undefined : given.reduce((sum, { haveBytes }) => sum + haveBytes, 0)
  }

  /** Notes an ordinary peer's progress. A new peer takes over its share of the sites that are not ahead of it. */
  note({ id, address, haveBytes }: TrackedPeer): void {
    const known = this.#peers.get(id)
    if (known !== undefined) return void (known.haveBytes = haveBytes)
    const added = newSupplier({ id, address, haveBytes })
    this.#peers.set(id, added)
    for (const feed of this.#feeds) {
      const isOnThinOrigin = this.#home !== undefined && feed.supplier === this.origin
      const isDue = isOnThinOrigin || (this.#isLevel(added, feed) && this.#loadOf(feed.supplier!) > added.sites + 1)
      if (isDue && feed.zone !== this.#home) this.#move(feed, added)
      else if (feed.supplier === this.origin && feed.spare === undefined) this.#chooseSpare(feed)
    }
  }

  /** Removes an ordinary peer as a supplier, and gives its sites to others. */
  remove(id: string): void {
    const supplier = this.#peers.get(id)
    if (supplier === undefined) return
    this.#peers.delete(id)
    for (const feed of this.#feeds) {
      feed.lost.delete(supplier)
      if (feed.supplier === supplier) this.assign(feed)
      else if (feed.spare === supplier) this.#chooseSpare(feed)
    }
  }

  /** Gives a site the supplier with the fewest sites, if possible one that is not behind it. */
  assign(feed: Feed): void {
    const all = this.#candidates(feed)
    const level = all.filter((one) => this.#isLevel(one, feed))
    const isBetter = (one: Supplier, best: Supplier): boolean =>
      (this.#loadOf(one) - this.#loadOf(best) || best.haveBytes - one.haveBytes) < 0
    this.#move(
      feed,
      (level.length > 0 ? level : all).reduce((best, one) => (isBetter(one, best) ? one : best)),
    )
  }

  /** A site needs no supplier any more. */
  release(feed: Feed): void {
    const { supplier } = feed
    if (supplier === undefined) return
    supplier.leftRate += feed.rate
    this.#setRate(feed, 0)
    supplier.sites--
    feed.supplier = feed.spare = feed.mark = undefined
    this.#feeds.delete(feed)
  }

  /** A site has lost its supplier. It gets the origin again if there is no other. */
  lost(feed: Feed): void {
    feed.lost.add(feed.supplier!)
    this.assign(feed)
  }

  /** Takes the progress of a site's leading machine. At the end of a period, moves the site if another supplier promises more. */
  measure(feed: Feed, { id, haveBytes }: TrackedPeer, now: number): void {
    const { supplier } = Object.assign(feed, { lead: id, haveBytes })
    const { at, bytes } = (feed.mark ??= { at: now, bytes: haveBytes })
    if (supplier === undefined || now - at < feed.periodMs) return
    feed.mark = { at: now, bytes: haveBytes }
    const rate = Math.max(0, haveBytes - bytes) / (now - at)
    supplier.leftRate = Math.max(0, supplier.leftRate - Math.max(0, rate - feed.rate)) * (1 - 1 / supplier.sites)
    supplier.isWaiting = supplier.haveBytes < haveBytes + this.#staleBytes
    this.#setRate(feed, rate)
    // A site that is about to have everything gains nothing by a move.
    if (haveBytes + rate * PERIOD_MS >= this.origin.haveBytes) return
    const better = this.#betterFor(feed, Math.max(rate, capacityOf(supplier) / supplier.sites))
    if (better === undefined) return
    feed.periodMs = Math.min(MAX_PERIOD_MS, 2 * feed.periodMs)
    this.#move(feed, better)
  }

  /**
   * The supplier that promises a site the most, if that is clearly more than `rate`. An untried peer is taken to be like the tried ones.
   * Only a try tells whether the suppliers or the lines are the limit. So a second peer is always tried, and so is the origin.
   */
  #betterFor(feed: Feed, rate: number): Supplier | undefined {
    const others = this.#candidates(feed).filter((one) => one !== feed.supplier && this.#isLevel(one, feed))
    const tried = others.filter((one) => one.isTried && one !== this.origin)
    const usual = tried.length === 0 ? Infinity : tried.reduce((sum, one) => sum + capacityOf(one), 0) / tried.length
    const promiseOf = (one: Supplier): number => (one.isTried ? capacityOf(one) / (one.sites + 1) : one === this.origin ? Infinity : usual)
    return others.filter((one) => promiseOf(one) > GAIN * rate).sort((a, b) => promiseOf(b) - promiseOf(a) || 0)[0]
  }

  /** An outbound origin supplies its own site, and other sites only if no ordinary peer can. */
  #candidates({ zone, lost }: Feed): Supplier[] {
    const peers = [...this.#peers.values()].filter((one) => !lost.has(one))
    const mayUseOrigin = !lost.has(this.origin) && (this.#home === undefined || zone === this.#home)
    if (peers.length === 0 || (mayUseOrigin && zone === this.#home)) return [this.origin]
    return mayUseOrigin ? [...peers, this.origin] : peers
  }

  #isLevel(supplier: Supplier, feed: Feed): boolean {
    return supplier.haveBytes + this.#staleBytes >= feed.haveBytes
  }

  /** The number of copies that a supplier sends: one for each site, and for the origin one more to the ordinary peers. */
  #loadOf(supplier: Supplier): number {
    return supplier.sites + (supplier === this.origin ? 1 : 0)
  }

  #move(feed: Feed, to: Supplier): void {
    this.release(feed)
    feed.supplier = to
    to.sites++
    to.isTried = true
    this.#feeds.add(feed)
    this.#chooseSpare(feed)
  }

  #chooseSpare(feed: Feed): void {
    feed.spare = feed.supplier === this.origin && this.#peers.size > 0 ? this.#random.pick([...this.#peers.values()]) : undefined
    this.#moved(feed)
  }

  #setRate(feed: Feed, rate: number): void {
    feed.supplier!.rate += rate - feed.rate
    feed.rate = rate
  }
}

function newSupplier(peer: Pick<Supplier, 'id' | 'address' | 'haveBytes'>): Supplier {
  return { ...peer, sites: 0, rate: 0, leftRate: 0, isTried: false, isWaiting: false }
}

/** The rate that a supplier is thought to have for all its sites, bytes per ms. */
function capacityOf({ rate, leftRate, isWaiting }: Supplier): number {
  return (rate + leftRate) * (isWaiting ? WAITING_TIMES : 1)
}
