import assert from 'node:assert/strict'
import test from 'node:test'
import { TransferPace } from './transfer-pace.ts'

test('the rate is that of the last seconds, and tells how long the rest takes', () => {
  const pace = new TransferPace()
  pace.note(0, 0)
  assert.equal(pace.rate(0), undefined)
  for (let second = 1; second <= 20; second++) pace.note(second * 100, second * 1000)
  assert.equal(pace.rate(20_000), 100)
  assert.equal(pace.leftMs(3000, 20_000), 10_000)
  assert.equal(pace.leftMs(undefined, 20_000), undefined)
  for (let second = 21; second <= 40; second++) pace.note(2000 + (second - 20) * 10, second * 1000)
  assert.equal(pace.rate(40_000), 10)
  assert.ok(pace.rate(43_000)! < 10, 'a transfer that pauses gets slower')
  assert.equal(pace.rate(80_000), undefined, 'a transfer that stands still has no rate')
  pace.note(5, 81_000)
  assert.equal(pace.rate(81_000), undefined, 'it began anew')
})

test('when progress is reported only every few seconds but read every second, the time left stays right', () => {
  for (const everySeconds of [6, 15]) {
    const pace = new TransferPace()
    for (let second = 0; second < 100; second++) {
      pace.note(100 * (second - (second % everySeconds)), 1000 * second)
      if (second >= everySeconds) assert.equal(pace.leftMs(10_000, 1000 * second), 1000 * (100 - second), `at ${second} s`)
    }
  }
})
