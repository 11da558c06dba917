import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PauseMeter } from './pause-meter.ts'

test('long gaps between arrivals count, also before their end; short ones and the wait for the first bytes do not', () => {
  const meter = new PauseMeter()
  const after = (bytes: number, seconds: number): number => (meter.read(bytes, 1000 * seconds), meter.ms)
  assert.deepEqual([after(0, 0), after(0, 5), after(10, 6), after(10, 7), after(20, 8)], [0, 0, 0, 0, 0])
  assert.deepEqual([after(20, 11), after(30, 12), after(40, 13), after(40, 15)], [3000, 3000, 3000, 5000])
})

test('gaps that repeat are the pace of the transfer, and a much longer one is a pause again', () => {
  const meter = new PauseMeter()
  for (let second = 0; second <= 30; second++) meter.read(1 + Math.floor(second / 3), 1000 * second)
  assert.equal(meter.ms, 2000, 'only the first gap')
  meter.read(11, 40_000)
  assert.equal(meter.ms, 12_000)
})
