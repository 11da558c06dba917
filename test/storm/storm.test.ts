/** The storm of CI. Its seed is fixed. It plays each kind of fault, and some faults of disks. The release tier plays all scenes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IS_WHOLE, sampled } from '#src/core/lib/testing/sampling.js'
import { leftOutHere, runStorm } from './launch.ts'
import { commandFor, describeViolation, summaryOf } from './report.ts'

/** A seed does not fix which files the other faults of disks meet, and a hang takes long. */
const DISKS = ['rotten-url', 'rotten-blobs', 'power-cut']
const SCENES_OF_CI = ['series', 'race', 'undo', 'nfs', 'patched', 'away', 'watch', 'get', 'upload', 'mirror']
const LENGTH = IS_WHOLE ? { seconds: 60 } : { seconds: 20, only: SCENES_OF_CI }
const OPTIONS = { seed: 1, ...LENGTH, disks: DISKS, isThorough: true, isBusy: false, isSabotaged: false, isKept: false }
const leftOut = leftOutHere()

test(sampled('random orders and faults break no promise'), async (t) => {
  const { history, violations, isBroken, folder } = await runStorm(OPTIONS, leftOut)
  t.diagnostic(summaryOf(history))
  const found = violations.map((violation) => describeViolation(history, violation)).join('')
  assert.ok(!isBroken && violations.length === 0, `${found}The logs are in ${folder}. Repeat it with: ${commandFor(OPTIONS)}`)
  for (const reason of Object.values(leftOut)) await t.test('the faults that need more of the machine', { skip: `NOT RUN: ${reason}` })
})
