/**
 * The board's list of deliveries.
 *
 * A delivery to a thousand members is some hundred kilobytes, and the cluster keeps hundreds of them. So this reads the index, and then
 * only the listed deliveries whose stamps have changed.
 */
import type { DeliveryInfo } from '../../deliveries/orders/delivery-info.ts'
import type { DeliveryRow } from './board-data.ts'
import type { BoardSources } from './board-sources.ts'

const MAX_RUNNING = 20
const MAX_ENDED = 10
/** A running delivery is read again after so long without a new stamp, for the copies on the replicas may lag behind. */
const MAX_RUNNING_AGE_MS = 30_000

export interface DeliveryList {
  /** By id. */
  readonly rows: ReadonlyMap<string, DeliveryRow>
  readonly unlisted: number
}

export class RecentDeliveries {
  readonly #sources: BoardSources
  #known: Map<string, { readonly stamps: string; readonly readAt: number; readonly row: DeliveryRow }> = new Map()

  constructor(sources: BoardSources) {
    this.#sources = sources
  }

  /** Errors: member-unreachable. */
  async read(): Promise<DeliveryList> {
    const newestFirst = (await this.#sources.index()).toSorted((a, b) => b.orderStamp - a.orderStamp)
    const running = newestFirst.filter(({ isRunning }) => isRunning)
    const listed = [...running.slice(0, MAX_RUNNING), ...newestFirst.filter(({ isRunning }) => !isRunning).slice(0, MAX_ENDED)]
    const now = this.#sources.clock.now()
    const reads = listed.map(async ({ id, isRunning, orderStamp, stamp }) => {
      const stamps = `${isRunning} ${orderStamp} ${stamp}`
      const known = this.#known.get(id)
      if (known?.stamps === stamps && !(isRunning && now - known.readAt > MAX_RUNNING_AGE_MS)) return [[id, known] as const]
      const info = await this.#sources.delivery(id)
      return info === undefined ? [] : [[id, { stamps, readAt: now, row: rowOf(info) }] as const]
    })
    this.#known = new Map((await Promise.all(reads)).flat())
    return { rows: new Map([...this.#known].map(([id, { row }]) => [id, row])), unlisted: Math.max(0, running.length - MAX_RUNNING) }
  }
}

export function rowOf({ name, state, createdAt, undoes, orderedBy, lapse, members }: DeliveryInfo): DeliveryRow {
  const doneCount = members.filter(({ receipt }) => receipt?.status === 'done').length
  const failedCount = members.filter(({ receipt }) => receipt !== undefined).length - doneCount
  return {
    name,
    state,
    createdAt,
    memberCount: members.length,
    doneCount,
    failedCount,
    undoes,
    orderedBy,
    lapse,
  }
}

/** The delivery for a viewer that has chosen none: the newest one that runs or is paused, or else the newest one. */
export function defaultDelivery({ rows }: DeliveryList): string | undefined {
  const newestFirst = [...rows].toSorted(([, a], [, b]) => b.createdAt - a.createdAt)
  return (newestFirst.find(([, { state }]) => state === 'running' || state === 'paused') ?? newestFirst[0])?.[0]
}
