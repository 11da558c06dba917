import assert from 'node:assert/strict'
import test from 'node:test'
import { IS_WHOLE, sampled } from '../../core/lib/testing/sampling.ts'
import { runFleet } from './fleet-scenario.ts'

test(sampled('each machine of a random fleet runs what the newest order for it says, or a good version'), () => {
  const occurred = new Set<string>()
  for (let run = 0; run < (IS_WHOLE ? 2000 : 80); run++) {
    const { violations, counts } = runFleet(`fleet/${run}`).checks
    assert.deepEqual(violations, [], `seed fleet/${run}`)
    for (const [kind, count] of Object.entries(counts)) if (count > 0) occurred.add(kind)
  }
  assert.deepEqual(occurred, new Set(['switches', 'trials', 'superseded', 'lateCrashes', 'failovers']))
})

/** Each seed fails if the rule in the title is taken out of the machines. */
const RULES = {
  'a member that returns waits for the offers of all orders that it has missed': 'fleet/176',
  'an order that a member has turned away still supersedes older ones': 'fleet/408',
  'an origin that takes its order back learns of a program that was given up': 'fleet/569',
}

for (const [rule, seed] of Object.entries(RULES)) test(rule, () => assert.deepEqual(runFleet(seed).checks.violations, []))
