/**
 * The hours in which a member may switch, in its own local time.
 *
 *     window = span { ";" span }
 *     span   = [ days " " ] time "-" time
 *     days   = day [ "-" day ] { "," day [ "-" day ] }
 *     time   = H[H] ":" MM                                  24:00 is the end of a day
 *
 * A span that ends before it begins goes on past midnight, and its days are those on which it begins. The times are those that the
 * machine's clock shows. So a span is an hour shorter or longer when the clocks change. One within the skipped hour is left out, and one
 * within the repeated hour opens twice.
 */
import { offsetAt } from '../../../../system/time/local-time.ts'
import { WEEKDAYS } from '../../../../system/time/weekdays.ts'
import type { WindowState } from '../../../../core/delivery/receiver/receiver-types.ts'
import type { SteadyTime } from '../../../../system/time/steady-time.ts'

interface Span {
  /** 0 is Sunday. */
  readonly days: ReadonlySet<number>
  /** Minutes from the beginning of the first day. */
  readonly from: number
  readonly to: number
}

const MAX_WINDOW_CHARACTERS = 256
/** Timers do not notice when the clock is set or the machine sleeps, so the clock is read at least this often. */
const LOOK_MS = 10_000
const DAY_MINUTES = 24 * 60
const DAY_MS = DAY_MINUTES * 60_000

/** If the text is invalid, returns a string that says why. */
export function parseWindow(text: string): readonly Span[] | string {
  if (text.length > MAX_WINDOW_CHARACTERS) return `it is longer than ${MAX_WINDOW_CHARACTERS} characters`
  const plain = text
    .toLowerCase()
    .replaceAll(/[–—]/g, '-')
    .replaceAll(/\s*([-,;])\s*/g, '$1')
  const spans = plain.trim().replace(/;$/, '').split(';').map(parseSpan)
  return spans.find((span) => typeof span === 'string') ?? (spans as Span[])
}

/** The window that is open at a time, or else the next one, in ms since 1970. An open one begins at `atMs` at the latest. */
export function nextOpening(spans: readonly Span[], atMs: number): { readonly fromMs: number; readonly toMs: number } {
  const offsetMs = offsetAt(atMs)
  const local = nextSpan(spans, atMs + offsetMs)
  const [fromMs, toMs] = [local.fromMs - offsetMs, local.toMs - offsetMs]
  const changeMs = nextClockChange(atMs, toMs)
  if (changeMs === undefined) return { fromMs, toMs }
  const after = nextOpening(spans, changeMs)
  if (changeMs <= fromMs) return { fromMs: Math.max(changeMs, after.fromMs), toMs: after.toMs }
  return { fromMs, toMs: after.fromMs <= changeMs ? after.toMs : changeMs }
}

/** The state of a valid window at a steady time. */
export function windowStateOf(text: string, now: number, time: Pick<SteadyTime, 'clockAt'>): WindowState {
  const clockMs = time.clockAt(now)
  const { fromMs, toMs } = nextOpening(parseWindow(text) as Span[], clockMs)
  const isOpen = fromMs <= clockMs
  return { opensAt: isOpen ? undefined : now + fromMs - clockMs, validUntil: now + Math.min(LOOK_MS, (isOpen ? toMs : fromMs) - clockMs) }
}

/** The first span that ends after a time. All times are those of the local clock, counted as if it showed UTC. */
function nextSpan(spans: readonly Span[], localMs: number): { readonly fromMs: number; readonly toMs: number } {
  let first = { fromMs: Infinity, toMs: Infinity }
  for (let day = -1; day <= WEEKDAYS.length; day++) {
    const midnight = new Date((Math.floor(localMs / DAY_MS) + day) * DAY_MS)
    for (const { days, from, to } of spans) {
      const [fromMs, toMs] = [midnight.getTime() + 60_000 * from, midnight.getTime() + 60_000 * to]
      if (days.has(midnight.getUTCDay()) && toMs > localMs && fromMs < first.fromMs) first = { fromMs, toMs }
    }
  }
  return first
}

/** The first moment between two times at which the clocks change. No zone changes them twice within a day. */
function nextClockChange(fromMs: number, toMs: number): number | undefined {
  const offsetMs = offsetAt(fromMs)
  for (let low = Math.floor(fromMs); low < toMs - 1; low += DAY_MS) {
    let high = Math.min(low + DAY_MS, toMs - 1)
    if (offsetAt(high) === offsetMs) continue
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      if (offsetAt(middle) === offsetMs) low = middle
      else high = middle
    }
    return high
  }
  return undefined
}

function parseSpan(text: string): Span | string {
  const match = /^(?:([a-z,-]+)\s+)?(\d\d?):(\d\d)-(\d\d?):(\d\d)$/.exec(text)
  if (match === null) return 'write HH:MM-HH:MM, or put days before it, as in "Mon-Fri 02:00-05:00"'
  const [fromHour, fromMinute, toHour, toMinute] = match.slice(2).map(Number) as [number, number, number, number]
  const [from, to] = [60 * fromHour + fromMinute, 60 * toHour + toMinute]
  if (fromMinute > 59 || toMinute > 59 || from >= DAY_MINUTES || to > DAY_MINUTES) return 'its times must be from 00:00 to 24:00'
  if (from === to) return 'it ends when it begins; a whole day is 00:00-24:00'
  const days = parseDays(match[1] ?? 'sun-sat')
  return typeof days === 'string' ? days : { days, from, to: to > from ? to : to + DAY_MINUTES }
}

function parseDays(text: string): Set<number> | string {
  const days = new Set<number>()
  for (const range of text.split(',')) {
    const ends = range.split('-').map((word) => WEEKDAYS.findIndex((name) => word === name || word === name.slice(0, 3)))
    const [first = -1, last = first] = ends
    if (ends.length > 2 || ends.includes(-1)) return `"${range}" is not a day such as Mon, or a range such as Mon-Fri`
    for (let step = 0; step <= (last - first + 7) % 7; step++) days.add((first + step) % 7)
  }
  return days
}
