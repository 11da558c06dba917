/**
 * Finds deliveries anywhere in the cluster, as far as the asker may see them (sight/viewers.ts). docs/specs/17-records.md §8.
 *
 * The replicas say which copies they have. An ended delivery is read from the newest copy. A running one is read from its coordinator,
 * which alone knows the progress; without a coordinator the copy will do.
 */
import type { Node } from '../../../cluster/node/node.ts'
import { fail } from '../../../../system/errors.ts'
import { within } from '../../../../system/waiting.ts'
import { beyondLimits } from '../../../credentials/rights/member-limits.ts'
import { isLimited } from '../../../cluster/membership/member.ts'
import { compareBallots } from '../../../../core/lib/ballot.ts'
import type { DeliveryInfo } from '../delivery-info.ts'
import type { OrderRecord, ShownOrder } from '../ledger/ledger-records.ts'
import { infoOf } from '../receivers.ts'
import { DELIVERIES_INDEX, DELIVERIES_SHOW } from './failover-messages.ts'
import type { IndexParams, Listed, Shown, ShowParams } from './failover-messages.ts'
import { subjectOf } from './order-records.ts'
import { latest } from './delivery-listing.ts'
import type { Listing } from './delivery-listing.ts'
import type { NodeCall } from '../../../cluster/calls/node-call.ts'
import type { Asker, Viewers } from '../sight/viewers.ts'

interface Parts extends Pick<Node, 'calls' | 'clock' | 'records' | 'closing'> {
  readonly listing: Listing
  readonly viewers: Viewers
}

interface ListOptions extends Asker {
  readonly isRunningOnly?: boolean
  readonly only?: IndexParams['only']
}

/** An order with its receipts. `isPartial`: the asker sees only its own. */
export type SeenOrder = ShownOrder & { readonly isPartial?: true }

/** The newest copy of a delivery, and the nodes that have one: the best first. */
export interface Found extends Listed {
  readonly holders: readonly string[]
}

/** A node that takes longer than this to answer is left out of the result. */
const CALL_TIMEOUT_MS = 3_000
/** Every new order asks for the standing ones. Once it has one replica's list, it waits only this long for a silent replica. */
const NEW_ORDER_MS = 1_000
const MAX_IDS_A_CALL = 1_000

export class Lookup {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The running deliveries of the cluster, and the last ones that have ended. Errors: member-unreachable, where no replica answers. */
  async list(options: ListOptions = {}): Promise<DeliveryInfo[]> {
    return (await this.#read(await this.index(options), options)).map(infoOfShown)
  }

  /** The orders of `list`, with their receipts. Errors: as `list`. */
  async orders(options: ListOptions = {}): Promise<SeenOrder[]> {
    return (await this.#read(await this.index(options), options)).map(orderOfShown)
  }

  /** The deliveries of `list`, without reading them. Errors: as `list`. */
  async index({ isRunningOnly = false, only, ...asker }: ListOptions = {}): Promise<Found[]> {
    return latest(await this.#index(only === undefined ? {} : { only }, asker)).filter(({ isRunning }) => isRunning || !isRunningOnly)
  }

  /** Finds a delivery even if the asker may not see it. Errors: as `list`. */
  async find(id: string): Promise<Found | undefined> {
    return (await this.#index({ id }, {})).find((found) => found.id === id)
  }

  /** `hidden`: the delivery exists, and the asker may not see it. Errors: as `list`. */
  async show(id: string, asker: Asker): Promise<DeliveryInfo | 'hidden' | undefined> {
    const found = await this.find(id)
    if (found === undefined) return undefined
    const [shown] = await this.#read([found], asker)
    return shown === undefined ? (this.#parts.viewers.seesAll(asker.signer) ? undefined : 'hidden') : infoOfShown(shown)
  }

  async #index(question: IndexParams, asker: Asker): Promise<Found[]> {
    const { id } = question
    const { calls, clock, records, listing, viewers } = this.#parts
    const params = { ...question, ...viewers.shown(asker) }
    if (isLimited(calls.self)) throw beyondLimits(calls.selfName, "see the cluster's deliveries")
    const others = records.replicas.all().filter(({ name }) => name !== calls.selfName)
    const lists: [string, readonly Listed[]][] = []
    const asking = Promise.allSettled(others.map(async ({ name }) => lists.push([name, await this.#call(name, DELIVERIES_INDEX, params)])))
    const isReplica = (id === undefined ? records.replicas.all() : records.replicas.of(subjectOf(id))).some(
      ({ name }) => name === calls.selfName,
    )
    if (params.only !== undefined) await within(clock, NEW_ORDER_MS, asking)
    if (params.only === undefined || (lists.length === 0 && !isReplica)) await asking
    const own = listing.index(params, viewers.here(asker))
    if (lists.length === 0 && others.length > 0 && !isReplica && (id === undefined || own.length === 0))
      throw fail('member-unreachable', {
        address: others.map(({ name }) => name).join(', '),
        reason: 'none of these replicas of deliveries answers',
      })
    const copies = new Map<string, (Listed & { holder: string })[]>()
    for (const [holder, list] of [[calls.selfName, own] as const, ...lists])
      for (const listed of list) copies.set(listed.id, [...(copies.get(listed.id) ?? []), { ...listed, holder }])
    return [...copies.values()].map((all) => {
      const newestFirst = all.toSorted((a, b) => compareBallots(b, a) || b.orderStamp - a.orderStamp || b.stamp - a.stamp)
      return { ...newestFirst[0]!, holders: newestFirst.map(({ holder }) => holder) }
    })
  }

  /** Reads each delivery from the first of its nodes that returns it. */
  async #read(all: readonly Found[], asker: Asker): Promise<Shown[]> {
    const { calls } = this.#parts
    const open = new Map(
      all.map(({ id, by, isRunning, holders }) => [id, [...new Set([...(isRunning && calls.isLive(by) ? [by] : []), ...holders])]]),
    )
    const read: Shown[] = []
    while (open.size > 0) {
      const byNode = new Map<string, string[]>()
      for (const [id, names] of open) {
        const name = names.shift()
        if (name === undefined) open.delete(id)
        else byNode.set(name, [...(byNode.get(name) ?? []), id])
      }
      const readAt = async (name: string, ids: string[]): Promise<void> => {
        for await (const shown of this.#shownAt(name, ids, asker)) if (open.delete(shown.order.id)) read.push(shown)
      }
      // Deliveries that a node does not return are requested from their next node.
      await Promise.allSettled([...byNode].map(([name, ids]) => readAt(name, ids)))
    }
    return read.toSorted(({ order: a }, { order: b }) => a.createdAt - b.createdAt || (a.id < b.id ? -1 : 1))
  }

  async *#shownAt(name: string, ids: readonly string[], asker: Asker): AsyncGenerator<Shown> {
    const { calls, listing, viewers } = this.#parts
    const token = viewers.shown(asker)
    let begun: Shown | undefined
    for (let next = 0; next < ids.length;) {
      const after = begun?.members.at(-1)?.name
      const params: ShowParams = { ids: ids.slice(next, next + MAX_IDS_A_CALL), after, ...token }
      const { shown, isCut } =
        name === calls.selfName ? listing.show(params, viewers.here(asker)) : await this.#call(name, DELIVERIES_SHOW, params)
      const [first, ...others] = shown
      if (first === undefined || (after !== undefined && (first?.members.at(-1)?.name ?? '') <= after)) return
      // Keep the order as the first page has it. An end from a later page would lack the receipts that arrived with it.
      const whole = [begun === undefined || first === null ? first : { ...begun, members: [...begun.members, ...first.members] }, ...others]
      begun = isCut ? (whole.pop() ?? undefined) : undefined
      if (isCut && (begun?.members.length ?? 0) === 0) return
      for (const one of whole) if (one !== null && one.order.id === ids[next + whole.indexOf(one)]) yield one
      next += whole.length
    }
  }

  #call<P, R>(name: string, call: NodeCall<P, R>, params: NoInfer<P>): Promise<R> {
    return this.#parts.calls.call({ name }, call, params, { timeoutMs: CALL_TIMEOUT_MS, signal: this.#parts.closing })
  }
}

function orderOfShown({ order, members, outcome }: Shown): SeenOrder {
  const receipts = Object.create(null) as OrderRecord['members']
  for (const { name, receipt } of members) receipts[name] = receipt ?? null
  return { ...order, members: receipts, isPartial: outcome && true }
}

function infoOfShown(shown: Shown): DeliveryInfo {
  const { members, sentBytes, notice, yielding, validity, outcome } = shown
  const live = { members, ...validity, notice, yielding }
  return { ...infoOf(orderOfShown(shown), undefined, sentBytes), ...live, ...outcome }
}
