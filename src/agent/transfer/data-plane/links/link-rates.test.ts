import assert from 'node:assert/strict'
import test from 'node:test'
import { LinkRates } from './link-rates.ts'

const KIB = 1024

test('only time in which something was under way counts', () => {
  const rates = new LinkRates()
  // 100 KiB in 10 ms each, one a second: the link is quick, and has little to do.
  for (let now = 1000; now <= 5000; now += 1000) rates.acknowledged('web1', 100 * KIB, 10, now)
  assert.deepEqual(rates.list(), [{ member: 'web1', bytes: 500 * KIB, bytesPerSec: 10_000 * KIB, at: 5000 }])
})

test('bytes after a pause count as a new transfer, which is reported once it is long enough', () => {
  const rates = new LinkRates()
  rates.acknowledged('web1', 1024 * KIB, 100, 1000)
  rates.acknowledged('web1', 10 * KIB, 5, 60_000)
  assert.equal(rates.list()[0]?.at, 1000, 'some bytes say nothing')
  rates.acknowledged('web1', 300 * KIB, 500, 60_600)
  assert.deepEqual(rates.list()[0], { member: 'web1', bytes: 310 * KIB, bytesPerSec: Math.round((310 * KIB) / 0.505), at: 60_600 })
})

test('data that was under way for long is no pause', () => {
  const rates = new LinkRates()
  rates.acknowledged('slow', 200 * KIB, 1000, 1000)
  rates.acknowledged('slow', 100 * KIB, 30_000, 31_000)
  assert.equal(rates.list()[0]?.bytesPerSec, Math.round((300 * KIB) / 31))
})

test('no more members are remembered than there is room for', () => {
  const rates = new LinkRates()
  for (let k = 0; k < 3000; k++) rates.acknowledged(`m${k}`, 1024 * KIB, 1, k)
  const members = rates.list().map(({ member }) => member)
  assert.deepEqual([members.length, members.at(-1)], [1024, 'm2999'])
})
