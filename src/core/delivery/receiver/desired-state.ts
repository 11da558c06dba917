/**
 * The last order wins: no order begins to switch on a member that has taken a newer one for the same place. That holds whatever their
 * selectors, batches and windows are, and needs no agreement between their coordinators. docs/specs/03-deliveries.md §4.
 *
 * An order decides while it runs here, and for good once it is done (write-order.ts). If it fails, it decides for as long as it stands,
 * because it is tried again. An upgrade decides for good once it has had its trial. A standing order ceases to decide when the member
 * leaves its selector.
 *
 * There are two exceptions. A member that has nothing takes the order that stands while the newer one is held up, which may last for days.
 * And a transfer that runs nothing is finished, or a slow member would never get a file that is sent again and again.
 */
import { covers, placesOf } from '../source-names.ts'
import type { ReceiverContext } from './receiver-context.ts'
import { coordinatorOf, givenOrderOf } from './receiver-ledger.ts'
import type { Inbound } from './receiver-ledger.ts'
import type { Consent, Failure, OrderOutcome, OrderTerms } from './receiver-types.ts'
import type { GivenOrder, WrittenRecord } from './written-places.ts'
import { remember } from '../../lib/remember.ts'

type Taken = Inbound<OrderTerms, OrderOutcome>

/** These failures say that an order is not for this member any more. It refuses one whose selector it has left, for instance. */
const NOT_MEANT: ReadonlySet<string | undefined> = new Set(['cancelled', 'order-refused'])

/** The oldest is forgotten first. */
const MAX_TURNED_AWAY = 100

export interface NewerOrder {
  readonly record: Taken
  /** The older order ends at once. Otherwise it waits a little: the newer one may fail, or turn out to have the same content. */
  readonly isFinal: boolean
}

export class DesiredState<Terms extends OrderTerms, Receipt extends OrderOutcome> {
  readonly #context: ReceiverContext<Terms, Receipt>
  /** The orders whose offers were refused because of another order, by id. They will be offered again, and count as failed until then. */
  readonly #turnedAway: Map<string, Taken> = new Map()
  /** The failed orders whose coordinators are being asked, by the number of the call. */
  readonly #asked: Map<number, Taken> = new Map()
  /** The failed orders that are known not to stand any more. */
  readonly #over: WeakSet<Taken> = new WeakSet()

  constructor(context: ReceiverContext<Terms, Receipt>) {
    this.#context = context
    context.writeOrder.isWaived = (written, order) => this.#isWaived(written, order)
  }

  /** The newer order that keeps this one from switching, unless that is only by its write. */
  newerThan(record: Taken): NewerOrder | undefined {
    const found = [...this.#context.options.ledger.inbounds.values(), ...this.#turnedAway.values()]
      .filter((other) => this.#decides(other, record) && this.#isLater(other, record) && this.#overrules(other, record))
      .map((other) => ({ record: other, isFinal: isFinal(other, record) }))
    return found.find((newer) => newer.isFinal) ?? found[0]
  }

  /** Those of the running orders that this one ends at once. */
  olderThan<Other extends Taken>(record: Taken, running: readonly Other[]): Other[] {
    return running.filter((other) => !this.#isLater(other, record) && this.#overrules(record, other) && isFinal(record, other))
  }

  /**
   * The failure of an order that gives way. A member is not told when an order ends that has failed there, so it asks now. The answer
   * counts when the older order is tried again.
   */
  supersede(record: Taken, newer: Taken): Failure {
    const context = this.#context
    if (newer.receipt?.status === 'failed' && newer.isStanding === true && ![...this.#asked.values()].includes(newer)) {
      const call = context.nextNumber()
      this.#asked.set(call, newer)
      context.outputs.push({ type: 'call', call, to: coordinatorOf(newer), method: 'confirm', params: { id: newer.id } })
    }
    return context.superseded(record.path ?? record.dest, givenOrderOf(newer))
  }

  answered(call: number, consent: Consent | undefined, failure: Failure | undefined): void {
    const record = this.#asked.get(call)
    this.#asked.delete(call)
    if (record !== undefined && (consent?.state === 'over' || failure?.code === 'delivery-not-found')) this.#over.add(record)
  }

  /** Remembers an order that this member cannot take yet. */
  turnAway(record: Taken): void {
    remember(this.#turnedAway, record.id, { ...record, isStanding: true, receipt: { status: 'failed', at: 0 } }, MAX_TURNED_AWAY)
  }

  /** The order is taken, or cancelled. */
  forget(id: string, origin: string): void {
    if (this.#turnedAway.get(id)?.origin.name === origin) this.#turnedAway.delete(id)
  }

  /** The check of a further try has failed. */
  refused(id: string, origin: string, { code }: Failure): void {
    const record = this.#context.options.ledger.inbounds.get(id)
    if (!NOT_MEANT.has(code)) return
    if (record?.origin.name === origin) this.#over.add(record)
    this.forget(id, origin)
  }

  /**
   * The standing orders that are done here, but whose place has another content because the member has changed its groups. Each comes with
   * the failure that corrects its receipt. Its coordinator then tries it again, or drops the member.
   */
  outdated(): [Inbound<Terms, Receipt>, Failure][] {
    const { options, writeOrder } = this.#context
    const done = [...options.ledger.inbounds.values()].filter(isDoneForGroup)
    return done.flatMap((record): [Inbound<Terms, Receipt>, Failure][] => {
      const order = givenOrderOf(record)
      const last = [...options.ledger.written.around(record.path!)].filter(({ path }) => path === record.path).at(-1)
      if (last === undefined || last.contentId === record.receipt!.contentId || writeOrder.newerAt(record.path!, order) !== undefined)
        return []
      const isOverwritten = writeOrder.isNewer(order, last) && done.some(({ id }) => id === last.id)
      if (options.isSelected(record))
        return isOverwritten || this.#isWaived(last, order) ? [[record, this.#context.superseded(last.path, last)]] : []
      return isOverwritten
        ? [[record, { code: 'order-refused', params: { reason: 'its tags have changed', hint: 'Nothing needs to be done.' } }]]
        : []
    })
  }

  /** A member that has left a group takes the standing order of its present one, unless another order has come since that. */
  #isWaived({ id, path }: WrittenRecord, order: GivenOrder): boolean {
    const { options, writeOrder } = this.#context
    const { inbounds } = options.ledger
    const hasLeft = (record: Inbound<Terms, Receipt> | undefined): boolean =>
      record?.isStanding === true && record.steps?.program === undefined && !options.isSelected(record)
    const isBetween = (one: Inbound<Terms, Receipt>): boolean =>
      one.path === path && one.receipt?.status === 'done' && writeOrder.isNewer(givenOrderOf(one), order) && !hasLeft(one)
    return inbounds.get(order.id)?.isStanding === true && hasLeft(inbounds.get(id)) && ![...inbounds.values()].some(isBetween)
  }

  #decides(newer: Taken, older: Taken): boolean {
    const { receipt, isStanding, isPlacing, steps } = newer
    if (receipt === undefined) return true
    // An order that has ended here may still be switching on other members, and the batches of two rollouts must not add up. The retry of
    // a standing order is exempt, because it takes one member at a time.
    if (older.steps?.isBatched === true && older.isRetry !== true) return true
    if (receipt.status !== 'failed') return false
    if (steps?.program !== undefined && isPlacing === true) return true
    return isStanding === true && !NOT_MEANT.has(receipt.error?.code) && !this.#over.has(newer)
  }

  /** An undo is later than the release that it takes back, whatever their ranks say. */
  #isLater(one: Taken, other: Taken): boolean {
    if (other.steps?.undoes === one.id) return false
    return one.steps?.undoes === other.id || this.#context.writeOrder.isNewer(givenOrderOf(one), givenOrderOf(other))
  }

  #overrules(newer: Taken, older: Taken): boolean {
    const isUnderWay = older.steps === undefined && older.isStanding !== true && older.receivedAt <= newer.receivedAt
    return newer.id !== older.id && !isUnderWay && hasPlacesOf(newer, older) && !this.#fillsGap(older, newer)
  }

  #fillsGap(older: Taken, newer: Taken): boolean {
    const { id, isThrough, isRepair, path, steps } = older
    if (isThrough !== true || path === undefined || steps?.program !== undefined || newer.steps?.undoes === id) return false
    const waitsForTurn = newer.steps?.isBatched === true && newer.isThrough !== true
    const waitsForWindow = newer.steps?.window !== undefined && newer.steps.window !== steps?.window
    if (!waitsForTurn && !waitsForWindow && newer.receipt?.status !== 'failed') return false
    return isRepair === true || placesOf(older, path).some((place) => !this.#context.writeOrder.isWritten(place))
  }
}

/** A change of tags never takes a program back. */
function isDoneForGroup({ isStanding, receipt, path, steps }: Taken): boolean {
  return isStanding === true && receipt?.status === 'done' && path !== undefined && steps?.program === undefined
}

/** A turn or a window may be days away, and the first batch of a rollout must find no older one switching. */
function isFinal(newer: Taken, older: Taken): boolean {
  const isExclusive = [newer, older].some(({ steps }) => steps?.isBatched === true || steps?.undoes !== undefined)
  return isExclusive || newer.steps?.window !== undefined || newer.receipt !== undefined
}

/** Image pulls have no path, and a stored record may lack it. Such rollouts are compared by their destination and name. */
function hasPlacesOf(newer: Taken, older: Taken): boolean {
  if (newer.placing?.dryRun === true || older.placing?.dryRun === true) return false
  if (newer.path !== undefined && older.path !== undefined) return covers({ ...newer, path: newer.path }, { ...older, path: older.path })
  return [newer, older].every(isRollout) && newer.dest === older.dest && newer.name === older.name
}

function isRollout({ steps }: Taken): boolean {
  return steps?.isRelease === true || steps?.isBatched === true
}
