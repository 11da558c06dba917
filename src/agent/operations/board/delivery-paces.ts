/** Watches the progress of one delivery from read to read: how fast each member is, and which ones have stalled. */
import { STALLED_MS, TransferPace } from '../../../core/lib/transfer-pace.ts'
import type { DeliveryInfo, DeliveryMember } from '../../deliveries/orders/delivery-info.ts'

export interface Pace {
  bytesPerSec?: number
  leftMs?: number
}

/** A delivery, and the paces at the time when it was read. */
export interface PacedDelivery {
  readonly info: DeliveryInfo
  /** The sum of the rates, and the time of the slowest member. */
  readonly pace: Pace
  /** Of the members that receive, by name. */
  readonly members: ReadonlyMap<string, Pace & { readonly isStalled: boolean }>
}

interface Watched {
  readonly pace: TransferPace
  haveBytes: number
  changedAt: number
}

export class DeliveryPaces {
  readonly #all = new TransferPace()
  #watched: Map<string, Watched> = new Map()

  note(info: DeliveryInfo, now: number): PacedDelivery {
    const { totalBytes } = info
    // A member that has all bytes is writing them, or runs its hook.
    const isReceiving = ({ state, haveBytes }: DeliveryMember): boolean => state === 'receiving' && haveBytes < (totalBytes ?? Infinity)
    const receiving = info.endedAt === undefined ? info.members.filter(isReceiving) : []
    this.#watched = new Map(receiving.map(({ name, haveBytes }) => [name, this.#noteMember(name, haveBytes, now)]))
    const members = new Map<string, Pace & { isStalled: boolean }>()
    let slowestMs: number | undefined
    for (const [name, { pace, changedAt }] of this.#watched) {
      const leftMs = pace.leftMs(totalBytes, now)
      members.set(name, { ...paceOf(pace.rate(now), leftMs), isStalled: now - changedAt >= STALLED_MS })
      if (leftMs !== undefined) slowestMs = Math.max(slowestMs ?? 0, leftMs)
    }
    this.#all.note(haveBytesOf(info), now)
    return { info, members, pace: receiving.length === 0 ? {} : paceOf(this.#all.rate(now), slowestMs) }
  }

  #noteMember(name: string, haveBytes: number, now: number): Watched {
    const watched = this.#watched.get(name) ?? { pace: new TransferPace(), haveBytes, changedAt: now }
    if (watched.haveBytes !== haveBytes) watched.changedAt = now
    watched.haveBytes = haveBytes
    watched.pace.note(haveBytes, now)
    return watched
  }
}

export function haveBytesOf({ members }: DeliveryInfo): number {
  return members.reduce((sum, { haveBytes }) => sum + haveBytes, 0)
}

function paceOf(bytesPerSec: number | undefined, leftMs: number | undefined): Pace {
  return {
    bytesPerSec: bytesPerSec === undefined ? undefined : Math.round(bytesPerSec),
    leftMs: leftMs === undefined ? undefined : Math.ceil(leftMs / 1000) * 1000,
  }
}
