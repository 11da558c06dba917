import assert from 'node:assert/strict'
import test from 'node:test'
import { YieldMeter } from './yield-meter.ts'

test('times add up by cause, and traffic of an unknown rate does not lower the mean', () => {
  const meter = new YieldMeter()
  meter.read(undefined, 500)
  assert.deepEqual(meter.facts(), {})
  meter.read({ to: 'priority', bytesPerSec: 0 }, 500)
  for (const bytesPerSec of [1000, 0, 3000]) meter.read({ to: 'traffic', bytesPerSec }, 500)
  assert.deepEqual(meter.facts().yielded, [
    { to: 'traffic', ms: 1500, bytesPerSec: 2000 },
    { to: 'priority', ms: 500, bytesPerSec: 0 },
  ])
})
