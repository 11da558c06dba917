/** The supply of one running delivery: the current ticket, its tracker's reports, and its reopening and renewal. */
import { isFault } from '../../../../core/delivery/fault.ts'
import { retryDelayMs } from '../../../../system/retry.ts'
import { pause } from '../../../../system/waiting.ts'
import type { SwarmPeerProgress } from '../../../transfer/data-plane/data-plane.ts'
import { asPolycastError, damageIn } from '../../../../system/errors.ts'
import type { PolycastError } from '../../../../system/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import type { Ledger } from '../ledger/ledger.ts'
import type { Sealed } from '../../contents/content-publisher.ts'
import { ProviderFollower } from '../../contents/provider-follower.ts'
import type { SourceName } from '../../contents/source-name.ts'
import type { Updates } from '../../contents/updates/updates.ts'
import type { OpenSource } from './order-opening.ts'
import type { TicketSupplier, Supply } from './ticket-supplier.ts'
import type { SupplyRates } from './supply-rates.ts'

export interface SupplyLineParts extends Pick<Node, 'dataPlane' | 'calls' | 'clock' | 'log'> {
  readonly ledger: Ledger
  readonly ticketSupplier: TicketSupplier
  readonly rates: SupplyRates
  readonly updates?: Updates
  /** Opens the source of an order that was recorded before its source answered. */
  readonly openSource: OpenSource
}

/** The delivery that is supplied. */
export interface SuppliedDelivery {
  readonly order: OrderRecord
  /** The source with its headers. Only the process that took the order has it. */
  readonly source: SourceName | undefined
  /** Aborts when the delivery ends. */
  readonly signal: AbortSignal
  /** The whole content is known now. */
  sealed(sealed: Sealed): void
  /** Its source failed: there will never be a whole content. */
  failed(error: PolycastError): void
  /** Whether a member still waits for the content. */
  isAwaited(): boolean
  /** The member that gives the content is lost. */
  lost(): void
  /** There is another ticket for those who have no receipt yet. */
  renewed(): void
  /** The tracker here saw these peers. */
  progress(peers: readonly SwarmPeerProgress[]): void
}

/** The pauses before renewals. */
const RENEW_BACKOFF = { firstMs: 200, maxMs: Infinity }
/** Tickets that a delivery may have one after the other. */
const MAX_ATTEMPTS = 6
/** The most readings of a source that keeps changing. */
const MAX_READINGS = 3

/** The supply of one delivery. */
export class SupplyLine {
  readonly #parts: SupplyLineParts
  readonly #delivery: SuppliedDelivery
  #current: Supply | undefined
  /** Follows the provider of the current supply. */
  #follower: ProviderFollower | undefined
  #error: PolycastError | undefined
  #renewal: Promise<void> | undefined
  #renewalError: PolycastError | undefined
  #written: Promise<void> = Promise.resolve()
  #readings = 1
  /** Renewals are counted from this attempt on. */
  #firstAttempt: number
  #unwatch: (() => void) | undefined
  #endRate: (() => void) | undefined
  /** The current tracker's count of sent bytes, and the sum of earlier counts from other swarms, differences or ended sessions. */
  #countedSwarm = ''
  #countedBytes = 0
  #countedBefore = 0

  constructor(parts: SupplyLineParts, delivery: SuppliedDelivery) {
    this.#parts = parts
    this.#delivery = delivery
    const { lead, standing, attempt } = delivery.order
    this.#firstAttempt = standing !== undefined || (lead?.term ?? 1) > 1 ? attempt : 0
  }

  /** The supply to offer; an error if the content is lost here; undefined while that is unknown. */
  get current(): Supply | PolycastError | undefined {
    return this.#current ?? this.#error
  }

  /** Settles once the current ticket and its attempt are recorded. A crash would forget an offer made before that. Never rejects. */
  get written(): Promise<void> {
    return this.#written
  }

  /** Why no member could get the content now, as far as the last search has shown. */
  get loss(): PolycastError | undefined {
    return this.#error ?? this.#renewalError
  }

  /** Whether a supply is being opened or renewed. */
  get isSought(): boolean {
    return this.current === undefined || this.#renewal !== undefined
  }

  /** Whether a receiver that stalled may be helped by another ticket. */
  get isRenewable(): boolean {
    const { image, attempt } = this.#delivery.order
    return this.#error === undefined && image === undefined && attempt - this.#firstAttempt < MAX_ATTEMPTS
  }

  /** Resets the count of renewals when a standing order has served a member. It may run for years, so only renewals in a row count. */
  served(): void {
    this.#firstAttempt = this.#delivery.order.attempt
    this.#renewalError = undefined
  }

  /** Looks for another ticket if the tracker of this one is gone, so that no receiver has to stall first. Never rejects. */
  async rescue(): Promise<void> {
    const { order, signal } = this.#delivery
    if (this.#error !== undefined && order.standing !== undefined) {
      // Nobody had the content when this node started. A member that has it may have come since.
      this.#error = undefined
      await this.reopen()
      return signal.aborted ? undefined : this.#delivery.renewed()
    }
    if (this.#current?.isTracker !== false || !this.isRenewable) return
    // Most members of an undo fetch nothing. One that lacks the content says so, and the ticket is renewed then.
    if (order.steps?.undoes !== undefined && (order.standing !== 'through' || order.returnsTo === undefined)) return
    if (!this.#follower!.isLost(this.#current.ticket) && order.orphanedAttempt !== order.attempt) return
    try {
      await this.#renewOnce(0)
      if (!signal.aborted) this.#delivery.renewed()
    } catch (error) {
      // The receivers may still complete it among themselves.
      this.#parts.log.debug({ delivery: order.id, reason: asPolycastError(error).message }, 'no other tracker for a delivery yet')
    }
  }

  /** Bytes that this node sent for the delivery, as its tracker counted. */
  get sentBytes(): number {
    return this.#countedBefore + this.#countedBytes
  }

  /** Takes the first supply of an order that began before its source answered. Never rejects. */
  async useLater(opening: Promise<Supply>): Promise<void> {
    const { order, signal } = this.#delivery
    try {
      const supply = await opening
      if (!signal.aborted) await this.#replace(supply, order.attempt)
      if (!signal.aborted) this.#delivery.renewed()
    } catch (error) {
      if (!signal.aborted) this.#delivery.failed(asPolycastError(error))
    }
  }

  /** Takes a supply as the current one. */
  use(supply: Supply): void {
    const delivery = this.#delivery
    this.#current = supply
    // The new limit begins before the old one ends, so that there is no moment without one.
    const endRate = this.#parts.rates.begin(delivery.order, supply)
    this.close()
    this.#endRate = endRate
    if (supply.isTracker) {
      const { swarmId } = supply.ticket
      const endCount = this.#parts.updates?.watch(swarmId, (bytes) => (this.#countedBefore += bytes))
      const endWatch = this.#parts.dataPlane.watchSwarm(swarmId, ({ sentBytes, peers }) => {
        this.#count(swarmId, sentBytes)
        delivery.progress(peers)
      })
      this.#unwatch = () => {
        endCount?.()
        endWatch()
      }
    }
    this.#follow(supply)
    supply.sealed.then(
      (sealed) => {
        if (sealed !== undefined && !delivery.signal.aborted) delivery.sealed(sealed)
      },
      (error: unknown) => {
        if (this.#current === supply && !delivery.signal.aborted) void this.#sourceFailed(asPolycastError(error))
      },
    )
  }

  /**
   * Reopens the supply after a restart. It keeps the ticket if that still works, and else gets a new one. If that fails, `current` returns
   * the error. Never rejects.
   */
  async reopen(): Promise<void> {
    const { order, signal } = this.#delivery
    try {
      const supply = await (order.opening === undefined
        ? this.#parts.ticketSupplier.reopen(order, signal)
        : this.#parts.openSource(order, signal))
      if (signal.aborted) return
      const isSame = supply.ticket.swarmId === order.ticket.swarmId && supply.ticket.trackers.join() === order.ticket.trackers.join()
      await this.#replace(supply, isSame ? undefined : order.attempt + 1)
    } catch (error) {
      if (signal.aborted) return
      this.#error = asPolycastError(error)
      this.#parts.log.warn(
        { logCode: 'delivery-content-lost', delivery: order.id, code: this.#error.code, reason: this.#error.message },
        'the content of an interrupted delivery is lost here; asking its members for their state',
      )
    }
  }

  /** Finds a ticket for receivers that stalled; many that stall at once share one renewal. Rejects when nobody has the content. */
  async renew(): Promise<void> {
    const { order, signal } = this.#delivery
    const current = this.#current
    if (current === undefined || !this.#isBeingRead(current)) return this.#seekAnother()
    // The provider is still reading, so its source has only paused. The same ticket is offered again, which does not count as a renewal.
    await pause(this.#parts.clock, RENEW_BACKOFF.firstMs, signal)
    if (signal.aborted || this.#current !== current) return
    this.#firstAttempt++
    await this.#replace(current, order.attempt + 1)
  }

  /** Ends the reports of the tracker. The rate stays, because members fetch until they are told of the end. */
  unwatch(): void {
    this.#unwatch?.()
    this.#unwatch = undefined
  }

  /** Ends the watching, and lifts the rate of the delivery. */
  close(): void {
    this.unwatch()
    this.#endRate?.()
    this.#endRate = undefined
  }

  #isBeingRead(supply: Supply): boolean {
    return supply.isTracker ? this.#parts.ticketSupplier.isReadingHere(this.#delivery.order, supply) : this.#follower!.isProviderReading
  }

  #follow(supply: Supply): void {
    const delivery = this.#delivery
    this.#follower = new ProviderFollower(this.#parts)
    const provider = supply.provider?.(() => this.#current === supply && delivery.isAwaited())
    if (provider === undefined) return
    void this.#follower.untilLost(provider, delivery.signal).then(() => {
      if (this.#current !== supply) return
      this.#parts.log.info({ delivery: delivery.order.id }, 'the provider of a delivery is gone; looking for another')
      delivery.lost()
    })
  }

  /**
   * Reads a source again after it has failed. A refusal is retried once. A cancel, a damaged copy or a changed path is retried more often,
   * and a path only once its new version is completely written.
   */
  async #sourceFailed(error: PolycastError): Promise<void> {
    const { order, signal } = this.#delivery
    let failed = error
    while (++this.#readings <= maxReadingsAfter(failed)) {
      this.#parts.log.info({ delivery: order.id, reason: failed.message }, 'reading the source of a delivery again')
      try {
        await this.#seekAnother()
        if (!signal.aborted) this.#delivery.renewed()
        return
      } catch (again) {
        failed = asPolycastError(again)
        // The renewal has waited for the writer already.
        if (failed.code === 'path-changed') break
      }
    }
    if (!signal.aborted) this.#delivery.failed(failed)
  }

  /** Counts the sent bytes. A renewed supply may have the same swarm as before, whose counter has either continued or restarted. */
  #count(swarmId: string, sentBytes: number): void {
    if (swarmId !== this.#countedSwarm || sentBytes < this.#countedBytes) this.#countedBefore += this.#countedBytes
    this.#countedSwarm = swarmId
    this.#countedBytes = sentBytes
  }

  async #seekAnother(): Promise<void> {
    const { order, signal } = this.#delivery
    const { swarmId } = this.#current?.ticket ?? {}
    await this.#renewOnce(retryDelayMs(RENEW_BACKOFF, order.attempt - this.#firstAttempt + 1))
    // If the swarm has changed, the other receivers need the new ticket too. They may not have noticed that the old swarm is dead.
    if (!signal.aborted && this.#current?.ticket.swarmId !== swarmId) this.#delivery.renewed()
  }

  #renewOnce(delayMs: number): Promise<void> {
    this.#renewal ??= this.#renew(delayMs).finally(() => {
      this.#renewal = undefined
    })
    return this.#renewal
  }

  async #renew(delayMs: number): Promise<void> {
    const { order, source, signal } = this.#delivery
    const before = this.#current
    // The supply is still being opened, and will then be offered to all.
    if (before === undefined) return
    if (delayMs > 0) await pause(this.#parts.clock, delayMs, signal)
    const supply = await this.#parts.ticketSupplier.renew(order, before, source, signal).catch((error: unknown) => {
      throw (this.#renewalError = asPolycastError(error))
    })
    this.#renewalError = undefined
    if (signal.aborted) return
    await this.#replace(supply, order.attempt + 1)
  }

  /** Takes another supply, with an `attempt` if its ticket is new. Both change together, so no offer pairs them wrongly. */
  async #replace(supply: Supply, attempt: number | undefined): Promise<void> {
    // The ledger repeats a write that has failed, and the new ticket works meanwhile.
    this.#written = attempt === undefined ? Promise.resolve() : this.#record(supply, attempt).catch(() => undefined)
    if (supply !== this.#current) this.use(supply)
    await this.#written
  }

  async #record({ ticket, isTracker, isAnew, terms, warnings = [] }: Supply, attempt: number): Promise<void> {
    const { ledger } = this.#parts
    const { id } = this.#delivery.order
    await Promise.all([
      ledger.record({ t: 'order-ticket', id, ticket, isTracker, warnings, attempt, isAnew }),
      terms && ledger.record({ t: 'order-opened', id, terms }),
    ])
  }
}

function maxReadingsAfter(error: PolycastError): number {
  const isPassing = error.code === 'path-changed' || isFault(error, 'cancelled') || damageIn(error) !== undefined
  return isPassing ? MAX_READINGS : isFault(error, 'refusal') ? 2 : 0
}
