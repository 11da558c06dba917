import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LazyMetrics } from './lazy-metrics.ts'

test('counts from before and after the first request are served', async () => {
  const metrics = new LazyMetrics('1')
  const fail = (): void => metrics.add('polycast_errors_total', 1, { code: 'no-space' })
  fail()
  fail()
  const made = await metrics.made()
  assert.match((await made.render()).text, /^polycast_errors_total\{code="no-space"\} 2$/m)
  fail()
  assert.equal(await metrics.made(), made)
  assert.match((await made.render()).text, /^polycast_errors_total\{code="no-space"\} 3$/m)
})

test('each of many queued updates is applied once', async () => {
  const metrics = new LazyMetrics('1')
  for (let i = 0; i < 5000; i++) metrics.add('polycast_lost_events_total', 1)
  for (let i = 0; i < 5000; i++) metrics.add('polycast_delivery_duration_seconds', 1)
  const { text } = await (await metrics.made()).render()
  assert.match(text, /^polycast_lost_events_total 5000$/m)
  assert.match(text, /^polycast_delivery_duration_seconds_count 5000$/m)
})
