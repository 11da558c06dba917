import assert from 'node:assert/strict'
import { test } from 'node:test'
import { arrivedSince } from './own-connections.ts'

test('packets behind a lost one count when they arrive, and not again when the loss is repaired', () => {
  const totals = (down: number, packetsIn: number, outOfOrderPackets: number) => ({
    up: 0,
    down,
    packetsIn,
    outOfOrderPackets,
    packetBytes: 1000,
  })
  const [start, lost, repaired] = [totals(0, 2 ** 32 - 5, 0), totals(10_000, 45, 40), totals(60_000, 55, 40)]
  assert.deepEqual(arrivedSince({ ...start, aheadBytes: 0 }, lost), { down: 50_000, aheadBytes: 40_000 })
  assert.deepEqual(arrivedSince({ ...lost, aheadBytes: 40_000 }, repaired), { down: 10_000, aheadBytes: 0 })
  // A card may merge packets without counting them.
  assert.equal(arrivedSince({ ...repaired, aheadBytes: 0 }, totals(160_000, 57, 40)).down, 100_000)
})
