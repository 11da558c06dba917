/** Shares and rates, and their words in the sentences of verdicts. */
import { formatBytes, formatDuration, formatLinkRate } from '../../../../core/lib/quantities.ts'

/** The share of the time that a cause has to account for. */
export const MIN_SHARE = 0.6

/** `3.2 s of 4.0 s (80 %)`. A part that was measured over a longer time than the whole counts as all of it. */
export function timeShare(partMs: number, wholeMs: number): string {
  const ms = Math.min(partMs, wholeMs)
  return `${formatDuration(ms)} of ${formatDuration(wholeMs)} (${percent(ms, wholeMs)})`
}

export function percent(part: number, whole: number): string {
  const value = whole > 0 ? (100 * part) / whole : 0
  return `${value.toFixed(value < 9.95 ? 1 : 0)} %`
}

/** `4.0 MiB in 4.2 s (8.0 Mbit/s)`. */
export function bytesIn(bytes: number, ms: number): string {
  return `${formatBytes(bytes)} in ${formatDuration(ms)} (${formatLinkRate(perSecond(bytes, ms))})`
}

export function perSecond(bytes: number, ms: number): number {
  return (1000 * bytes) / Math.max(1, ms)
}

/** The middle value, or the higher of the two in the middle. */
export function median(values: readonly number[]): number | undefined {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)]
}
