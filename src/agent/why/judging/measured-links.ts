/** The links of all witnesses, and the speeds of machines that follow from them by the doctor's estimate. */
import type { LinkFacts } from '../../data-plane/transfer-facts.ts'
import { machineSpeeds } from '../../doctor/slow-links.ts'
import type { Witness } from './evidence.ts'
import { median, perSecond } from './shares.ts'

/** Fewer bytes are carried too soon to tell a speed. */
const MIN_LINK_BYTES = 64 * 1024

export interface MeasuredLink extends LinkFacts {
  readonly from: string
  readonly to: string
}

/** One direction of one machine. */
export interface Side {
  readonly name: string
  readonly bytes: number
  /** Its speed while bytes were under way, and the time that its bytes need at that speed. */
  readonly bytesPerSec: number
  readonly busyMs: number
  readonly partners: number
  /** The median of the other machines; undefined if there are none. */
  readonly usualBytesPerSec: number | undefined
}

export function linksOf(witnesses: readonly Witness[]): MeasuredLink[] {
  return witnesses.flatMap(({ name, links }) => links.map((link) => ({ ...link, from: name, to: link.peer })))
}

/** The sending (`from`) or receiving (`to`) side of a machine; undefined if it carried too little. */
export function sideOf(links: readonly MeasuredLink[], name: string, end: 'from' | 'to'): Side | undefined {
  const telling = links.filter(({ sentBytes }) => sentBytes >= MIN_LINK_BYTES)
  // The links belong to one transfer, so they count as simultaneous.
  const speeds = machineSpeeds(
    telling.map(({ from, to, sentBytes, busyMs }) => ({ from, to, bytes: sentBytes, bytesPerSec: perSecond(sentBytes, busyMs), at: 0 })),
    end,
  )
  const own = speeds.find((speed) => speed.name === name)
  if (own === undefined) return undefined
  const { bytes, bytesPerSec, members } = own
  const usualBytesPerSec = median(speeds.filter((speed) => speed !== own).map((speed) => speed.bytesPerSec))
  return { name, bytes, bytesPerSec, busyMs: (1000 * bytes) / Math.max(1, bytesPerSec), partners: members, usualBytesPerSec }
}

/** Whether the side had bytes under way for at least half of the time. Otherwise its speed held nothing up. */
export function isBusy(side: Side | undefined, ms: number): side is Side {
  return side !== undefined && side.busyMs >= ms / 2
}

/** Whether the other machines were at least three times as fast. */
export function isSlow({ bytesPerSec, usualBytesPerSec = 0 }: Side): boolean {
  return 3 * bytesPerSec <= usualBytesPerSec
}
