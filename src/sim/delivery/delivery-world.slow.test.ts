import assert from 'node:assert/strict'
import test from 'node:test'
import { DELIVERY_SCENARIOS, runDelivery } from './delivery-scenarios.ts'
import { deliverTo } from './large-delivery.ts'

const QUICK_RUNS = 20

function run(seed: string): ReturnType<typeof runDelivery> {
  return runDelivery(
    DELIVERY_SCENARIOS.find(({ name }) => seed.startsWith(`${name}/`))!,
    seed,
  )
}

for (const { name, what } of DELIVERY_SCENARIOS) {
  test(`the promises hold: ${what}`, () => {
    const runs = Array.from({ length: QUICK_RUNS }, (_, index) => run(`${name}/${index}`).checks)
    for (const [index, { violations }] of runs.entries()) assert.deepEqual(violations, [], `seed ${name}/${index}`)
    assert.ok(runs.some(({ failovers }) => failovers > 0))
    assert.ok(runs.some(({ acknowledgedCancels }) => acknowledgedCancels > 0))
    if (name !== 'releases') return
    const occurred = runs.flatMap(({ releases }) => Object.entries(releases.counts).flatMap(([kind, count]) => (count > 0 ? [kind] : [])))
    assert.deepEqual(new Set(occurred), new Set(Object.keys(runs[0]!.releases.counts)))
  })
}

/** Each seed fails if the rule in the title is taken out of the machines. The seeds were chosen with the orders of older agents. */
const RULES = {
  'a standby takes an order back for a cancel that was overruled': 'cancel-in-partition/0',
  'a cancel follows a standby that claims the order at the same moment': 'cancel-in-failover/1',
  'a restarted origin confirms nothing until it knows that it still leads': 'cancel-in-failover/0',
  'a node keeps its cancel until the node that has claimed the order has written it': 'standing/122',
  'the first batch waits until all members have taken the offer': 'releases/34',
  'a member gives up an older rollout for a newer one': 'releases/14',
  'a member takes no rollout while it switches for an older one': 'releases/35',
  'a member refuses a rollout that is older than one that it has taken': 'releases/122',
  'a cancel during the step before prevents the switch': 'releases/1',
  'a standing order tries a failed member again': 'releases/5',
  'a member audits its standing order after a restart': 'releases/3',
  'a retry writes the content although a later order has brought the same': 'releases/8',
  'an undo fails a member that has gone back to another release': 'releases/2',
  'an undo with a target also serves members that join later': 'releases/101',
}

for (const [rule, seed] of Object.entries(RULES)) {
  test(rule, () => {
    for (const one of [seed, `${seed}/old`]) assert.deepEqual(run(one).checks.violations, [], one)
  })
}

test('without ranks, members disagree on close orders, and the check finds that', () => {
  const violations = Array.from({ length: QUICK_RUNS }, (_, index) => run(`clocks/${index}/old`).checks.violations).flat()
  assert.ok(violations.some((violation) => violation.includes('members disagree')))
})

test('the same seed gives the same trace', () => {
  assert.equal(run('rolling/1').cluster.traceHash, run('rolling/1').cluster.traceHash)
  assert.notEqual(run('rolling/1').cluster.traceHash, run('rolling/2').cluster.traceHash)
})

test('a coordinator needs fewer than ten messages for each of 1,000 members', () => {
  const { figures, violations } = deliverTo(1_000, 'large')
  assert.deepEqual(violations, [])
  assert.equal(figures['receipts'], 1_000)
  assert.ok(Number(figures['messages']) < 10_000)
})
