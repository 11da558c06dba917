/** The options that take a timetable: their values at a time, and the timer that follows them. */
import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '../../../system/time/clock.ts'
import type { AgentConfig } from './options.ts'
import { isPausedAt, ratesAt, type RatePair } from './timetable.ts'

/** The options for rates, keyed by their names in `polycast rate` and the API. */
export const RATE_OPTIONS = {
  upload: 'uploadRateBytesPerSec',
  download: 'downloadRateBytesPerSec',
  offsite: 'offsiteRateBytesPerSec',
  site: 'siteRateBytesPerSec',
} as const
export type RateSettings = Pick<AgentConfig, (typeof RATE_OPTIONS)[keyof typeof RATE_OPTIONS]>

/** Timers do not notice when the clock is changed or the machine sleeps, so the clock is read at this interval, and at each full minute. */
const LOOK_MS = 10_000

/** The limits at a time, which is in ms since 1970. */
export function limitsAt(settings: RateSettings, atMs: number): RatePair & { readonly offsite: RatePair } {
  const at = new Date(atMs)
  return {
    upload: ratesAt(settings.uploadRateBytesPerSec, at).upload,
    download: ratesAt(settings.downloadRateBytesPerSec, at).download,
    offsite: ratesAt(settings.offsiteRateBytesPerSec, at),
  }
}

/** The deliveries that wait at a time, because a timetable says `pause`: all, or those from other sites. */
export function pausedWaysAt(settings: RateSettings, atMs: number): 'all' | 'offsite' | undefined {
  const at = new Date(atMs)
  if (isPausedAt(settings.downloadRateBytesPerSec, at)) return 'all'
  return isPausedAt(settings.offsiteRateBytesPerSec, at) || isPausedAt(settings.siteRateBytesPerSec, at) ? 'offsite' : undefined
}

/** Calls back whenever the limits change, until the returned function is called. Without a timetable no timer runs. */
export function followTimetables(settings: RateSettings, clock: Clock, onChange: () => void): () => void {
  if (Object.values(RATE_OPTIONS).every((name) => typeof settings[name] === 'number')) return () => undefined
  let limits = limitsAt(settings, clock.now())
  const wait = (): (() => void) =>
    clock.schedule(LOOK_MS - (clock.now() % LOOK_MS), () => {
      const before = limits
      limits = limitsAt(settings, clock.now())
      cancel = wait()
      if (!isDeepStrictEqual(limits, before)) onChange()
    })
  let cancel = wait()
  return () => cancel()
}
