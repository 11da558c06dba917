import assert from 'node:assert/strict'
import test from 'node:test'
import { Random } from '../../core/lib/random.ts'
import { LongLine } from './long-line.ts'

test('after several refusals at once, connections are wanted again after one pause', () => {
  const lossy = { packets: 400, buffer: 400, loss: 0.003 }
  const line = new LongLine(new Random('line 0'))
  for (let refusal = 0; refusal < 8; refusal++) line.count.refused(0, 0)
  assert.ok(line.run(lossy, 3).connections < 1.01)
  assert.ok(line.run(lossy, 10).connections > 2)
})
