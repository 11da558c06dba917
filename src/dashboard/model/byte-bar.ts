/**
 * The share of a delivery's bytes that some receivers have: all of them, or those of one zone or site.
 *
 * The share is the mean of the receivers' percentages, rounded down, so it is 100 only when every receiver has every byte. The board's
 * sum of bytes would not do: an image has another size on each platform, and `totalBytes` is the largest of them.
 */
import type { ShownDelivery } from '../../agent/operations/board/board-data.ts'
import { STATE_WORDS, type NodeState } from './view-words.ts'

export interface ByteBar {
  /** A whole number from 0 to 100. */
  readonly percent: number
  /** The filled length, divided by the states of the receivers that have the bytes. These percentages are not rounded. */
  readonly parts: readonly Share[]
}

interface Share {
  readonly state: NodeState
  readonly percent: number
}

/** Gives undefined without receivers and while the size is unknown, and for an undo or a dry run, whose work is not measured in bytes. */
export function barOf({ totalBytes, undoes, isDryRun }: ShownDelivery, receivers: readonly Share[]): ByteBar | undefined {
  if (receivers.length === 0 || undoes !== undefined || isDryRun) return undefined
  if (totalBytes === undefined && receivers.some(({ percent }) => percent < 100)) return undefined
  const sums = new Map(Object.keys(STATE_WORDS).map((state) => [state as NodeState, 0]))
  for (const { state, percent } of receivers) sums.set(state, sums.get(state)! + percent)
  return {
    percent: Math.floor(receivers.reduce((sum, { percent }) => sum + percent, 0) / receivers.length),
    parts: [...sums].flatMap(([state, sum]) => (sum === 0 ? [] : [{ state, percent: sum / receivers.length }])),
  }
}
