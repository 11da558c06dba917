import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberOutcome } from '../gossip-schemas.ts'
import { failedOf } from './failed-members.ts'

test('a member has failed unless it is known to have succeeded, or has no handler and needs none', () => {
  const members = memberOutcome.shape.outcome.options.map((outcome) => ({ name: outcome, outcome }))
  const failed = ['running', 'lost', 'failed', 'silent', 'no-answer', 'unable', 'dead', 'unknown', 'stopped']
  assert.deepEqual(failedOf(members, false), failed)
  assert.deepEqual(failedOf(members, true), ['no-handler', ...failed])
})
