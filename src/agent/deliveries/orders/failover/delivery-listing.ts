/** Shows this node's copies of the cluster's deliveries, to itself and to other nodes. Tickets and signatures are left out. */
import type { Node } from '../../../cluster/node/node.ts'
import type { OrderGuard } from '../../../security/access/order-guard.ts'
import { loggable } from '../../contents/source-name.ts'
import { PAGE_BYTES } from '../../../cluster/records/record-messages.ts'
import { bytesInCall } from '../../../cluster/records/record-pages.ts'
import { ballotOf } from '../../../cluster/records/record.ts'
import type { Ledger } from '../ledger/ledger.ts'
import type { DeliveryInfo } from '../delivery-info.ts'
import { validityOf } from '../order-words.ts'
import { infoOf } from '../receivers.ts'
import { DELIVERIES_INDEX, DELIVERIES_SHOW } from './failover-messages.ts'
import type { IndexParams, Listed, Shown, ShowParams, ShowResult } from './failover-messages.ts'
import { headOf, idOf, MAX_WARNINGS, ORDER_KEY, orderOf, subjectOf } from './order-records.ts'
import { shownOrder } from '../ledger/order-fields.ts'

interface Parts extends Pick<Node, 'calls' | 'records'> {
  readonly ledger: Ledger
  /** Set in a secured cluster. */
  readonly guard?: OrderGuard | undefined
  /** A delivery that this node drives, or has driven to its end. */
  readonly driven: (id: string) => DeliveryInfo | undefined
  readonly hindranceOf: (id: string) => string | undefined
}

/** The most ended and running deliveries in a list. A replica holds about as many ended ones (record-kinds.ts). */
const MAX_ENDED = 500
const MAX_RUNNING = 2_000

export class Listing {
  readonly #parts: Parts
  /** The last delivery that did not fit into a page. It is cached for its further pages, because it is slow to build. */
  #cut: Shown | undefined

  constructor(parts: Parts) {
    this.#parts = parts
    parts.calls.handle(DELIVERIES_INDEX, (params) => Promise.resolve(this.index(params)))
    parts.calls.handle(DELIVERIES_SHOW, (params) => Promise.resolve(this.show(params)))
  }

  index({ id, only }: IndexParams): Listed[] {
    const { records } = this.#parts
    const held = [...(id === undefined ? records.subjects('delivery') : [subjectOf(id)])].flatMap((subject) => {
      const order = records.held(subject)?.get(ORDER_KEY)
      return order === undefined ? [] : [{ id: idOf(subject)!, orderStamp: order.stamp, isRunning: order.isPinned === true }]
    })
    const isMeant = (listed: (typeof held)[number]): boolean => {
      const head = only !== undefined && listed.isRunning ? headOf(records.held(subjectOf(listed.id))) : undefined
      return only === undefined || head?.standing !== undefined || (only === 'releases' && head?.steps?.isRelease === true)
    }
    return latest(held.filter(isMeant)).map((listed) => {
      const subject = records.held(subjectOf(listed.id))!
      let stamp = 0
      for (const record of subject.values()) stamp = Math.max(stamp, record.stamp)
      return { ...listed, ...ballotOf(subject), stamp }
    })
  }

  show({ ids, after }: ShowParams): ShowResult {
    const shown: (Shown | null)[] = []
    let bytes = 0
    for (const id of ids) {
      if (bytes >= PAGE_BYTES) break
      const isBegun = shown.length === 0 && after !== undefined && this.#cut?.order.id === id
      const one = isBegun ? this.#cut : this.#shown(id)
      const members = one?.members.filter(({ name }) => shown.length > 0 || after === undefined || name > after) ?? []
      bytes += bytesInCall(one?.order ?? null)
      let count = 0
      while (count < members.length && (bytes < PAGE_BYTES || count === 0)) bytes += bytesInCall(members[count++])
      shown.push(one === undefined ? null : { ...one, members: members.slice(0, count) })
      if (isBegun || count < members.length) this.#cut = count < members.length ? one : undefined
      if (count < members.length) return { shown, isCut: true }
    }
    return { shown, isCut: false }
  }

  #shown(id: string): Shown | undefined {
    const { ledger, records, calls, guard, driven, hindranceOf } = this.#parts
    const live = ledger.orders.get(id)?.lead === undefined ? undefined : driven(id)
    const whole = live === undefined ? orderOf(records.held(subjectOf(id))) : ledger.orders.get(id)
    if (whole === undefined) return undefined
    const hindrance = live === undefined ? hindranceOf(id) : undefined
    const { members, sentBytes, yielding, notice = hindrance } = live ?? infoOf(whole)
    const lapse = live?.lapse ?? (hindrance !== undefined && whole.standing !== undefined ? 'it has no coordinator' : undefined)
    const validity = { ...(lapse !== undefined && { lapse }), ...validityOf(whole, guard, calls.selfName) }
    const { source, rollout, warnings = [] } = whole
    const order = shownOrder.parse({
      ...whole,
      // In a secured cluster a URL is shown without its query, which may be a signature.
      source:
        guard !== undefined && source.kind === 'url' ? { kind: 'url', url: loggable(source.url), hasHeaders: source.hasHeaders } : source,
      warnings: warnings.slice(0, MAX_WARNINGS),
      ...(rollout === undefined ? {} : { rollout: { ...rollout, turn: [] } }),
    })
    return { order, members, sentBytes, validity, ...(yielding && { yielding }), ...(notice === undefined ? {} : { notice }) }
  }
}

/** Chooses the deliveries for a list. All nodes choose the same ones from the same input. */
export function latest<T extends Pick<Listed, 'id' | 'orderStamp' | 'isRunning'>>(all: readonly T[]): T[] {
  const newestFirst = all.toSorted((a, b) => b.orderStamp - a.orderStamp || (a.id < b.id ? -1 : 1))
  const [running, ended] = [newestFirst.filter(({ isRunning }) => isRunning), newestFirst.filter(({ isRunning }) => !isRunning)]
  return [...running.slice(0, MAX_RUNNING), ...ended.slice(0, MAX_ENDED)]
}
