/** The storm of CI. Its seed is fixed, and it plays each kind of scene and fault. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { leftOutHere, runStorm } from './launch.ts'
import { commandFor, describeViolation, summaryOf } from './report.ts'

const OPTIONS = { seed: 1, seconds: 60, isThorough: true, isBusy: false, isSabotaged: false, isKept: false }
const leftOut = leftOutHere()

test('random orders and faults break no promise', async (t) => {
  const { history, violations, isBroken, folder } = await runStorm(OPTIONS, leftOut === undefined)
  t.diagnostic(summaryOf(history))
  const found = violations.map((violation) => describeViolation(history, violation)).join('')
  assert.ok(!isBroken && violations.length === 0, `${found}The logs are in ${folder}. Repeat it with: ${commandFor(OPTIONS)}`)
  if (leftOut !== undefined) await t.test('the storm in a network of its own', { skip: `NOT RUN: ${leftOut}` })
})
