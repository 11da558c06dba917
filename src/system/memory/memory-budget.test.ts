import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { MemoryBudget, type Claim, type Urgency } from './memory-budget.ts'
import { Reservation } from './reservation.ts'
import { budgetThrough, ThreadClaims } from './thread-claims.ts'

const MIB = 2 ** 20

function setUp() {
  const budget = new MemoryBudget(() => 80)
  const served: string[] = []
  const ask = (name: string, bytes: number, urgency?: Urgency): Claim => {
    const claim = budget.claim(urgency)
    void claim.waitFor(bytes).then(() => served.push(name))
    return claim
  }
  return { budget, ask, served: () => nextTurn().then(() => served.join(' ')) }
}

test('claims are served in their order, and a later one goes ahead only with memory that the first will not need', async () => {
  const { ask, served } = setUp()
  const first = ask('first', 40)
  const large = ask('large', 60)
  ask('small', 15)
  ask('late', 15)
  assert.equal(await served(), 'first small')
  first.release()
  assert.equal(await served(), 'first small large')
  large.release()
  assert.equal(await served(), 'first small large late')
})

test('work that finishes a delivery is served before earlier claims', async () => {
  const { ask, served } = setUp()
  const first = ask('first', 70)
  ask('fetch', 70)
  ask('output', 70, 'finishing')
  first.release()
  assert.equal(await served(), 'first output')
})

test('high-priority work is served right after finishing work, and low-priority work keeps its place in line', async () => {
  const { ask, served } = setUp()
  const first = ask('first', 70)
  for (const urgency of ['low', 'normal', 'high', 'finishing'] as const) ask(urgency, 20, urgency)
  first.release()
  assert.equal(await served(), 'first finishing high low normal')
})

test('a claim for more than the whole budget is served beside a small one', async () => {
  const { ask, served } = setUp()
  ask('slow', 10)
  ask('huge', 1000)
  assert.equal(await served(), 'slow huge')
})

test('when a waiting claim is cancelled, the claims behind it are served', async () => {
  const { budget, ask, served } = setUp()
  const abort = new AbortController()
  ask('first', 40)
  const cancelled = budget.claim().waitFor(70, abort.signal)
  ask('next', 40)
  assert.equal(await served(), 'first')
  abort.abort(new Error('cancelled'))
  await assert.rejects(cancelled, /cancelled/)
  assert.deepEqual([await served(), budget.waiting], ['first next', 0])
})

test('when a thread ends, the memory that it held or was waiting for goes to other claims', async () => {
  const { budget, ask, served } = setUp()
  const claims = new ThreadClaims(budget)
  const ofThread = budgetThrough(claims)
  assert.equal(await ofThread.claim().tryHold(50), true)
  void ofThread.claim().waitFor(50)
  ask('other', 50)
  assert.equal(await served(), '')
  claims.close()
  assert.equal(await ofThread.claim().tryHold(1), false)
  assert.deepEqual([await served(), budget.reservedBytes, budget.waiting], ['other', 50, 0])
})

test('fuzz: work whose needs grow always ends, and the budget is never exceeded', async () => {
  const steps = fc.array(fc.record({ mib: fc.integer({ min: 0, max: 100 }), turns: fc.nat(3) }), { maxLength: 4 })
  const property = fc.property(
    fc.array(fc.tuple(steps, fc.constantFrom<Urgency>('normal', 'high', 'finishing')), { maxLength: 20 }),
    async (works) => {
      const budget = new MemoryBudget(() => 64 * MIB)
      const run = async ([needs, urgency]: (typeof works)[number]): Promise<void> => {
        const memory = new Reservation(budget, urgency)
        await memory.run(async () => {
          for (const { mib, turns } of needs) {
            await memory.need(mib * MIB)
            assert.ok(budget.reservedBytes <= 64 * MIB)
            for (let turn = 0; turn < turns; turn++) await nextTurn()
          }
        })
        memory.release()
      }
      await Promise.all(works.map(run))
      assert.deepEqual([budget.reservedBytes, budget.waiting], [0, 0])
    },
  )
  await fc.assert(property, { seed: 4, numRuns: 200 })
})
