/**
 * Rates that follow the machine's local time, written as for rclone's `--bwlimit`.
 *
 *     timetable = rates | entry { ( space | ";" ) entry }
 *     entry     = [ weekday "-" ] HH ":" MM "," rates
 *     rates     = rate [ ":" rate ] | "pause"               upload, then download
 *     rate      = "off" | a rate of `units.ts`
 *
 * An entry holds until the next one of the week. An entry without a weekday applies to all seven days. If two entries are for the same
 * minute, the later one wins. There are two departures from rclone. A bare number is bytes, as in all options here, and not KiB. And the
 * week wraps around to its latest entry, as rclone's manual describes it, whereas its code takes the entry that was written last.
 *
 * `off` is no limit, as in rclone. `pause` is Polycast's own: deliveries wait, and other transfers keep the rates of the entry before.
 */
import { formatRate, parseRate } from './units.ts'
import { localClockAt } from '../../../system/time/local-time.ts'
import { WEEKDAYS } from '../../../system/time/weekdays.ts'

/** Bytes per second; 0 is no limit. */
export interface RatePair {
  readonly upload: number
  readonly download: number
}

export interface Timetable {
  /** The timetable as the user wrote it. */
  readonly text: string
  /** The entries, sorted by `minute`, which counts from Sunday 00:00. */
  readonly slots: readonly (RatePair & { readonly minute: number; readonly isPaused?: true })[]
}

/** A timetable, or a plain number that applies at all times and in both directions. */
export type TimedRate = number | Timetable

const DAY_MINUTES = 24 * 60
/** Matches the separator between two entries. A space before a unit, as in `10 MB`, or beside a comma is not a separator. */
const BETWEEN_ENTRIES = /[\s,]*;[\s;]*|,? (?=(?:[a-z]+-)*\d+:\d+ ?,)|(?<!,) (?=\d|[a-z]+-)/i

/** Parses a rate or a timetable whose limits are at least `minBytesPerSec`. If the text is invalid, returns a string that says why. */
export function parseTimedRate(given: string, minBytesPerSec: number = 0): TimedRate | string {
  const text = given.trim().replaceAll(/\s+/g, ' ')
  if (!/\d:\d\d(?![\w.])|:.*,|,.*:/.test(text)) {
    const rates = parsePair(text, minBytesPerSec)
    if (typeof rates === 'string') return rates
    return rates.upload === rates.download && !('isPaused' in rates) ? rates.upload : { text, slots: [{ minute: 0, ...rates }] }
  }
  const slots = []
  for (const entry of text.split(BETWEEN_ENTRIES).filter((one) => one !== '')) {
    const parsed = parseEntry(entry, minBytesPerSec)
    if (typeof parsed === 'string') return `in "${entry}", ${parsed}`
    slots.push(...parsed)
  }
  slots.sort((a, b) => a.minute - b.minute)
  let { upload = 0, download = 0 } = slots.findLast(({ isPaused }) => isPaused !== true) ?? {}
  return { text, slots: slots.map((slot) => (slot.isPaused ? { ...slot, upload, download } : ({ upload, download } = slot))) }
}

/** Returns the limits at a local time. When the end of daylight saving time repeats an hour, the entries of that hour apply twice. */
export function ratesAt(rate: TimedRate, at: Date): RatePair {
  if (typeof rate === 'number') return { upload: rate, download: rate }
  const { upload, download } = slotAt(rate, at)
  return { upload, download }
}

export function isPausedAt(rate: TimedRate, at: Date): boolean {
  return typeof rate !== 'number' && slotAt(rate, at).isPaused === true
}

function slotAt({ slots }: Timetable, at: Date): Timetable['slots'][number] {
  const clock = localClockAt(at.getTime())
  const now = clock.getUTCDay() * DAY_MINUTES + clock.getUTCHours() * 60 + clock.getUTCMinutes()
  return slots.findLast(({ minute }) => minute <= now) ?? slots.at(-1)!
}

export function formatTimedRate(rate: TimedRate): string {
  return typeof rate === 'number' ? formatRate(rate) : rate.text
}

function parseEntry(entry: string, minBytesPerSec: number): Timetable['slots'] | string {
  const match = /^(?:(\S+)-)?(\d\d?):(\d\d) ?,([^,]*)$/.exec(entry)
  if (match === null) return 'write HH:MM,RATE or WEEKDAY-HH:MM,RATE, as in "Mon-08:00,10MB Fri-18:00,off"'
  const [weekday, hour, minute] = [match[1]?.toLowerCase(), Number(match[2]), Number(match[3])]
  const days = WEEKDAYS.flatMap((name, day) => ([undefined, name, name.slice(0, 3)].includes(weekday) ? [day] : []))
  if (days.length === 0) return `${match[1]} is not a weekday: write a single day, such as Mon or Monday`
  if (hour > 23 || minute > 59) return 'the time must be from 00:00 to 23:59'
  const rates = parsePair(match[4]!, minBytesPerSec)
  return typeof rates === 'string' ? rates : days.map((day) => ({ minute: day * DAY_MINUTES + hour * 60 + minute, ...rates }))
}

function parsePair(text: string, minBytesPerSec: number): (RatePair & { readonly isPaused?: true }) | string {
  if (text.trim().toLowerCase() === 'pause') return { upload: 0, download: 0, isPaused: true }
  const [upload = 0, download = upload, more] = text.split(':').map((one) => parseLimit(one, minBytesPerSec))
  if (more !== undefined) return 'write one rate, or two as UPLOAD:DOWNLOAD'
  if (typeof upload === 'string') return upload
  return typeof download === 'string' ? download : { upload, download }
}

function parseLimit(text: string, minBytesPerSec: number): number | string {
  const rate = text.trim().toLowerCase() === 'off' ? 0 : parseRate(text)
  if (typeof rate === 'string' || rate === 0 || rate >= minBytesPerSec) return rate
  return `${formatRate(minBytesPerSec)}/s is the least, or 0 for none`
}
