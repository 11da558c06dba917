/** Shows this node's copies of the cluster's deliveries, as far as a viewer may see them. Tickets and signatures are left out. */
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
import { hasMember, headOf, idOf, MAX_WARNINGS, ORDER_KEY, orderOf, subjectOf } from './order-records.ts'
import { shownOrder } from '../ledger/order-fields.ts'
import { asOutline, withOwnReceipt } from '../sight/narrowed-delivery.ts'
import type { Viewer, Viewers } from '../sight/viewers.ts'

interface Parts extends Pick<Node, 'calls' | 'records'> {
  readonly ledger: Ledger
  readonly viewers: Viewers
  /** Set in a secured cluster. */
  readonly guard?: OrderGuard
  /** A delivery that this node drives, or has driven to its end. */
  readonly driven: (id: string) => DeliveryInfo | undefined
  readonly hindranceOf: (id: string) => string | undefined
}

/** The most ended and running deliveries in a list. A replica holds about as many ended ones (record-kinds.ts). */
const MAX_ENDED = 500
const MAX_RUNNING = 2_000

export class Listing {
  readonly #parts: Parts
  /** The last whole delivery that did not fit into a page. It is cached for its further pages, because it is slow to build. */
  #cut: Shown | undefined

  constructor(parts: Parts) {
    this.#parts = parts
    parts.calls.handle(DELIVERIES_INDEX, async (params, from) => this.index(params, parts.viewers.ofCall(from, params)))
    parts.calls.handle(DELIVERIES_SHOW, async (params, from) => this.show(params, parts.viewers.ofCall(from, params)))
  }

  index({ id, only }: IndexParams, viewer: Viewer | undefined): Listed[] {
    const { records, viewers } = this.#parts
    const held = [...(id === undefined ? records.subjects('delivery') : [subjectOf(id)])].flatMap((subject) => {
      const order = records.held(subject)?.get(ORDER_KEY)
      return order === undefined ? [] : [{ id: idOf(subject)!, orderStamp: order.stamp, isRunning: order.isPinned === true }]
    })
    const isMeant = (listed: (typeof held)[number]): boolean => {
      const head = only !== undefined && listed.isRunning ? headOf(records.held(subjectOf(listed.id))) : undefined
      return only === undefined || head?.standing !== undefined || (only === 'releases' && head?.steps?.isRelease === true)
    }
    const isSeen = (listed: (typeof held)[number]): boolean => {
      if (viewer === undefined || id !== undefined) return true
      const subject = records.held(subjectOf(listed.id))
      const head = headOf(subject)
      return head !== undefined && viewers.sightOf(viewer, head, (name) => hasMember(subject, name)) !== 'none'
    }
    return latest(held.filter(isMeant).filter(isSeen)).map((listed) => {
      const subject = records.held(subjectOf(listed.id))!
      let stamp = 0
      for (const record of subject.values()) stamp = Math.max(stamp, record.stamp)
      return { ...listed, ...ballotOf(subject), stamp }
    })
  }

  show({ ids, after }: ShowParams, viewer: Viewer | undefined): ShowResult {
    const shown: (Shown | null)[] = []
    let bytes = 0
    for (const id of ids) {
      if (bytes >= PAGE_BYTES) break
      const isBegun = viewer === undefined && shown.length === 0 && after !== undefined && this.#cut?.order.id === id
      const one = isBegun ? this.#cut : this.#shown(id, viewer)
      const members = one?.members.filter(({ name }) => shown.length > 0 || after === undefined || name > after) ?? []
      bytes += bytesInCall(one?.order ?? null)
      let count = 0
      while (count < members.length && (bytes < PAGE_BYTES || count === 0)) bytes += bytesInCall(members[count++])
      shown.push(one === undefined ? null : { ...one, members: members.slice(0, count) })
      if (viewer === undefined && (isBegun || count < members.length)) this.#cut = count < members.length ? one : undefined
      if (count < members.length) return { shown, isCut: true }
    }
    return { shown, isCut: false }
  }

  #shown(id: string, viewer: Viewer | undefined): Shown | undefined {
    const { ledger, records, calls, guard, viewers, driven, hindranceOf } = this.#parts
    const live = ledger.orders.get(id)?.lead === undefined ? undefined : driven(id)
    const whole = live === undefined ? orderOf(records.held(subjectOf(id))) : ledger.orders.get(id)
    if (whole === undefined) return undefined
    const sight = viewers.sightOf(viewer, whole, (name) => Object.hasOwn(whole.members, name))
    if (sight === 'none') return undefined
    const hindrance = live === undefined ? hindranceOf(id) : undefined
    const info = live ?? infoOf(whole)
    const { members, sentBytes, yielding, notice = hindrance } = info
    const lapse = live?.lapse ?? (hindrance !== undefined && whole.standing !== undefined ? 'it has no coordinator' : undefined)
    const validity = { lapse, ...validityOf(whole, guard, calls.selfName) }
    const { source, rollout, warnings = [] } = whole
    const order = shownOrder.parse({
      ...whole,
      // In a secured cluster a URL is shown without its query, which may be a signature.
      source:
        guard !== undefined && source.kind === 'url' ? { kind: 'url', url: loggable(source.url), hasHeaders: source.hasHeaders } : source,
      warnings: warnings.slice(0, MAX_WARNINGS),
      ...(rollout === undefined ? {} : { rollout: { ...rollout, turn: [] } }),
    })
    const shown = { order, members, sentBytes, validity, yielding, notice }
    return sight === 'whole' ? shown : sight === 'outline' ? asOutline(shown) : withOwnReceipt(shown, viewer!.member!.name, info)
  }
}

/** Chooses the deliveries for a list. All nodes choose the same ones from the same input. */
export function latest<T extends Pick<Listed, 'id' | 'orderStamp' | 'isRunning'>>(all: readonly T[]): T[] {
  const newestFirst = all.toSorted((a, b) => b.orderStamp - a.orderStamp || (a.id < b.id ? -1 : 1))
  const [running, ended] = [newestFirst.filter(({ isRunning }) => isRunning), newestFirst.filter(({ isRunning }) => !isRunning)]
  return [...running.slice(0, MAX_RUNNING), ...ended.slice(0, MAX_ENDED)]
}
