/** The words and numbers that all parts of the view share. */
import type { StateLetter } from '../../agent/operations/board/board-data.ts'
import { formatBytes, formatDuration } from '../../core/lib/quantities.ts'

/** The look of a node's square. The last two are for nodes outside of the shown delivery. */
export type NodeState = 'failed' | 'silent' | 'stalled' | 'done' | 'switching' | 'ready' | 'receiving' | 'waiting' | 'alive' | 'left'

/** A label and its value. */
export type Fact = readonly [label: string, value: string]

export const STATE_OF_LETTER: Readonly<Record<Exclude<StateLetter, '-'>, NodeState>> = {
  f: 'failed',
  s: 'silent',
  h: 'stalled',
  d: 'done',
  t: 'switching',
  y: 'ready',
  r: 'receiving',
  w: 'waiting',
}

/** In the order of the legend. */
export const STATE_WORDS: Readonly<Record<NodeState, string>> = {
  done: 'done',
  switching: 'switching',
  ready: 'ready to switch',
  receiving: 'receiving',
  waiting: 'not reached yet',
  stalled: 'stalled',
  silent: 'silent',
  failed: 'failed',
  alive: 'not selected',
  left: 'left',
}

/** Orders web2 before web10, as rolling deliveries do. */
export const byName: (a: string, b: string) => number = new Intl.Collator('en', { numeric: true }).compare

const NUMBERS = new Intl.NumberFormat('en')

/** `1,000` */
export function numberText(number: number): string {
  return NUMBERS.format(number)
}

/** `1 node`, `1,000 nodes` */
export function countText(number: number, noun: string): string {
  return `${numberText(number)} ${noun}${number === 1 ? '' : 's'}`
}

export function rateText(bytesPerSec: number): string {
  return `${formatBytes(bytesPerSec)}/s`
}

/** A time that runs, in whole seconds: `7 s`, `2 min 5 s`, `3 days`. Clocks of different nodes may make it negative; then it is 0. */
export function timeText(ms: number): string {
  if (ms < 59_500) return `${Math.max(0, Math.round(ms / 1000))} s`
  return ms < 2 * 86_400_000 ? formatDuration(Math.round(ms / 1000) * 1000) : `${Math.floor(ms / 86_400_000)} days`
}

/** Leaves out the facts that have no value. */
export function factsOf(facts: Record<string, string | undefined | false>): Fact[] {
  return Object.entries(facts).flatMap(([label, value]) => (value ? [[label, value] as const] : []))
}
