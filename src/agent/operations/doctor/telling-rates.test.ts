import assert from 'node:assert/strict'
import test from 'node:test'
import type { TransferFacts } from '../../transfer/data-plane/meters/transfer-facts.ts'
import { tellingRates } from './telling-rates.ts'

test('a rate from the time of a transfer that yielded is dropped, unless that yielded only for a moment', () => {
  const rates = [9000, 15_000, 20_500, 30_000].map((at) => ({ member: 'web1', bytes: 1000, bytesPerSec: 1000, at }))
  const kept = (ms: number): number[] => {
    const facts: Partial<TransferFacts> = { begunAt: 10_000, activeMs: 10_000, yielded: [{ to: 'traffic', ms, bytesPerSec: 0 }] }
    return tellingRates(rates, [facts as TransferFacts]).map(({ at }) => at)
  }
  assert.deepEqual(kept(8000), [9000, 30_000])
  assert.equal(kept(500).length, 4)
})
