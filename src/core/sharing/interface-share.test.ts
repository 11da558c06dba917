/** Tests the limits on a modelled link, where unlimited transfers squeeze a service to a fifth. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Priority } from '../lib/priority.ts'
import { Random } from '../lib/random.ts'
import { InterfaceShare, type Traffic } from './interface-share.ts'
import { NO_LIMITS } from './priority-limits.ts'
import { ROUND_MS } from './sharing-machine.ts'

const RATE = 10_000_000

class Bed {
  readonly share = new InterfaceShare()
  #now = 0

  round(own: number, foreign: number): void {
    this.share.measured({ own: own * RATE, foreign: foreign * RATE }, (this.#now += ROUND_MS))
  }

  /** Returns the mean traffic. All rates are shares of the link, and `service` and `most` are the demands of the two sides. */
  run(priority: Priority, seconds: number, service: () => number, most = 1): Traffic {
    const mean = { own: 0, foreign: 0 }
    const rounds = Math.ceil((1000 * seconds) / ROUND_MS)
    for (let round = 0; round < rounds; round++) {
      const wanted = service()
      const own = Math.min(most, this.share.limits[priority] / RATE, Math.max(0.8, 1 - wanted))
      const foreign = Math.min(wanted, 1 - own)
      this.round(own, foreign)
      mean.own += own / rounds
      mean.foreign += foreign / rounds
    }
    return mean
  }
}

for (const [priority, wanted, leastForeign, leastOwn] of [
  ['low', 1, 0.85, 0.1],
  ['low', 0.5, 0.45, 0.33],
  ['normal', 1, 0.47, 0.5],
  ['high', 1, 0.47, 0.5],
  ['normal', 0.35, 0.33, 0.5],
  ['normal', 0.05, 0.049, 0.93],
] as const) {
  test(`beside a service that wants ${wanted} of the link, ${priority} leaves ${leastForeign}, and is free again afterwards`, () => {
    const bed = new Bed()
    const { own, foreign } = bed.run(priority, 100, () => wanted)
    assert.ok(foreign >= leastForeign && own >= leastOwn, `own ${own}, foreign ${foreign}`)
    bed.run(priority, 1, () => 0)
    assert.deepEqual(bed.share.limits, NO_LIMITS)
  })
}

test('on a link that is not full, transfers keep their rate beside steady or changing traffic', () => {
  const random = new Random('service')
  for (const service of [() => 0.02, () => 0.5, () => 0.04 * random.float(), () => 0.3 * random.float()]) {
    for (const priority of ['normal', 'low'] as const) {
      const { own } = new Bed().run(priority, 300, service, 0.2)
      assert.ok(own > 0.97 * 0.2, `${priority}: ${own} beside ${String(service)}`)
    }
  }
})

test('when the capacity was underestimated, a low-priority transfer still finds the rest of it', () => {
  const bed = new Bed()
  bed.run('low', 20, () => 0.1, 0.01)
  bed.run('low', 15, () => 0.1)
  assert.ok(bed.run('low', 10, () => 0.1).own > 0.8)
})

test('a single wrong reading neither begins a limit nor raises the capacity', () => {
  const bed = new Bed()
  bed.run('low', 2, () => 0)
  bed.round(0.5, 0.5)
  assert.deepEqual(bed.share.limits, NO_LIMITS)
  bed.run('low', 5, () => 1)
  bed.round(1, 0.9)
  assert.ok(bed.run('low', 5, () => 1).foreign > 0.85)
})
