import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { followTimetables, limitsAt } from './timed-rates.ts'
import { parseTimedRate, type TimedRate } from './timetable.ts'

const HOUR_MS = 3_600_000
const FIXED = { uploadRateBytesPerSec: 0, downloadRateBytesPerSec: 0, offsiteRateBytesPerSec: 0, siteRateBytesPerSec: 0 }

/** Follows a timetable in Berlin for three hours, and lists its changes in UTC. The clock is set ahead by `jumpMs` after the start. */
function changes(t: TestContext, from: string, jumpMs = 0): string[] {
  const zone = process.env['TZ']
  process.env['TZ'] = 'Europe/Berlin'
  t.after(() => (zone === undefined ? delete process.env['TZ'] : (process.env['TZ'] = zone)))
  const settings = { ...FIXED, uploadRateBytesPerSec: parseTimedRate('02:30,1 12:00,off') as TimedRate }
  const timers = new ManualClock(Date.parse(from))
  let aheadMs = 0
  const clock: Clock = { now: () => timers.now() + aheadMs, schedule: (...timer) => timers.schedule(...timer) }
  const seen: string[] = []
  const stop = followTimetables(settings, clock, () =>
    seen.push(`${new Date(clock.now()).toISOString().slice(11, 19)} ${limitsAt(settings, clock.now()).upload}`),
  )
  aheadMs = jumpMs
  timers.advance(3 * HOUR_MS)
  stop()
  timers.advance(24 * HOUR_MS)
  return seen
}

test('when summer time skips the hour of an entry, the entry begins at the moment the clock jumps', (t) => {
  assert.deepEqual(changes(t, '2027-03-28T00:00:03Z'), ['01:00:00 1'])
})

test('an entry in the hour that is repeated in autumn begins twice', (t) => {
  assert.deepEqual(changes(t, '2027-10-31T00:00:00Z'), ['00:30:00 1', '01:00:00 0', '01:30:00 1'])
})

test('when the system clock is changed, the limits follow within ten seconds', (t) => {
  assert.deepEqual(changes(t, '2027-01-10T15:00:00Z', -10 * HOUR_MS), ['05:00:10 1'])
})

test('without a timetable no timer runs', () => {
  followTimetables(FIXED, { now: () => 0, schedule: () => assert.fail() }, assert.fail)
})
