/** Tests single rules. The scenarios `priorities/…` of the simulator run whole transfers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Capacity } from './capacity.ts'
import { Leftover } from './leftover.ts'

const LINK = 10_000_000
const PERIOD_MS = 400

/** A link that the lower priority has filled so far. */
class Bed {
  readonly #capacity = new Capacity()
  readonly leftover = new Leftover(this.#capacity)
  #now = 0

  constructor() {
    this.carry(10, 0, 1)
  }

  /** The rates are shares of the link. */
  carry(seconds: number, higher: number, lower: number, maxBytesPerSec = Infinity): void {
    for (const endAt = this.#now + 1000 * seconds; this.#now < endAt; this.#now += PERIOD_MS) {
      this.#capacity.measured((higher + lower) * LINK, this.#now, { maxBytesPerSec })
      this.leftover.measured({ higher: higher * LINK, lower: lower * LINK }, PERIOD_MS, this.#now)
    }
  }
}

test('when the higher transfer stalls, the limit is lifted', () => {
  const bed = new Bed()
  bed.leftover.expect(Infinity)
  for (let ms = 0; ms < 20_000; ms += PERIOD_MS) bed.carry(PERIOD_MS / 1000, 0, Math.min(1, bed.leftover.bytesPerSec / LINK))
  assert.equal(bed.leftover.bytesPerSec, Infinity)
})

test('a small higher transfer leaves most of the link to the lower one', () => {
  const { leftover } = new Bed()
  leftover.expect(50_000)
  assert.ok(leftover.bytesPerSec > 0.95 * LINK)
})

test('while earlier data of the lower transfer still fills the link, the higher one keeps its room', () => {
  const bed = new Bed()
  bed.leftover.expect(Infinity)
  bed.carry(4, 0.05, 0.95)
  assert.ok(bed.leftover.bytesPerSec < 0.06 * LINK)
})

test('when a rate limit is set after a fast transfer, the lower priority gets its share of the limit, not of the old capacity', () => {
  const bed = new Bed()
  bed.carry(1, 0.05, 0.05, 1e6)
  assert.ok(bed.leftover.bytesPerSec < 5e5, String(bed.leftover.bytesPerSec))
})
