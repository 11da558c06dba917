import assert from 'node:assert/strict'
import test from 'node:test'
import { withoutUndefined } from '../../../../core/lib/testing/without-undefined.ts'
import { failsWith } from '../testing/test-bed.ts'
import { stepsOf } from './steps.ts'

test('sizes and limits may have spaces, and no failure is allowed by default', () => {
  assert.deepEqual(withoutUndefined(stepsOf({ batch: ' 1, 3 ' }).rollout), {
    batches: ['1', '3'],
    maxFailed: '0',
    begun: 0,
    turn: [],
    accepted: 0,
  })
})

test('sizes and limits that mean nothing are refused', () => {
  for (const batch of ['', '0', '1,,2', '-1', '101%', '1.5', 'all', '1e3', '0%', '1,'.repeat(200) + '1'])
    assert.throws(() => stepsOf({ batch }), failsWith('usage'), batch)
  for (const maxFailed of ['', 'many', '1,2', '200%'])
    assert.throws(() => stepsOf({ batch: '1', maxFailed }), failsWith('usage'), maxFailed)
})
