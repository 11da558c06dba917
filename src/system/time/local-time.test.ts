import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { localClockAt } from './local-time.ts'

const ON_LINUX = { skip: process.platform !== 'linux' && 'NOT RUN: the C library is called only on Linux' }

test('the local time is the one that date shows', ON_LINUX, (t) => {
  const before = process.env['TZ']
  t.after(() => (before === undefined ? delete process.env['TZ'] : (process.env['TZ'] = before)))
  for (const zone of ['UTC', 'Australia/Lord_Howe', ':/usr/share/zoneinfo/Asia/Tokyo', 'CET-1CEST,M3.5.0,M10.5.0/3', '<-03>3']) {
    process.env['TZ'] = zone
    for (const seconds of [1_799_999_999, 1_815_000_000]) {
      const shown = execFileSync('date', ['-d', `@${seconds}`, '+%FT%T'], { encoding: 'utf8' }).trim()
      assert.equal(
        localClockAt(1000 * seconds)
          .toISOString()
          .slice(0, 19),
        shown,
        zone,
      )
    }
  }
})
