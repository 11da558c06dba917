import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EventOutcomes, MAX_REMEMBERED } from './event-outcomes.ts'
import type { HandlerOutcome } from './handler-outcome.ts'

const DONE: Promise<HandlerOutcome> = Promise.resolve({ result: 'done' })
const FAILED: Promise<HandlerOutcome> = Promise.resolve({ result: 'failed' })

test('the question may come before the event; events of one time are told apart', async () => {
  const outcomes = new EventOutcomes()
  const early = outcomes.of({ name: 'a', time: 3 })
  outcomes.note({ name: 'a', time: 3, isAimed: true }, FAILED)
  outcomes.note({ name: 'b', time: 3 }, FAILED)
  outcomes.note({ name: 'a', time: 3 }, DONE)
  assert.equal(await early, await DONE)
  assert.equal(await outcomes.of({ name: 'a', time: 3, isAimed: true }), await FAILED)
})

test('a coalesced event has the outcome of the event that replaced it', async () => {
  const outcomes = new EventOutcomes()
  const [first, later] = [outcomes.of({ name: 'a', time: 1 }), outcomes.of({ name: 'a', time: 9 })]
  outcomes.note({ name: 'a', time: 2, canCoalesce: true }, DONE)
  outcomes.note({ name: 'a', time: 9 }, FAILED)
  assert.deepEqual([await first, await later], [await DONE, await FAILED])
})

test("an event that takes nobody else's place says nothing of an earlier one that has not come yet", async () => {
  const outcomes = new EventOutcomes()
  const first = outcomes.of({ name: 'a', time: 1 })
  outcomes.note({ name: 'a', time: 2, canCoalesce: false }, DONE)
  outcomes.note({ name: 'a', time: 1, canCoalesce: false }, FAILED)
  assert.deepEqual(await first, await FAILED)
})

test('no more are remembered than so many', async () => {
  const outcomes = new EventOutcomes()
  for (let time = 0; time <= MAX_REMEMBERED; time++) outcomes.note({ name: 'a', time }, DONE)
  assert.equal(await Promise.race([outcomes.of({ name: 'a', time: 0 }), Promise.resolve('forgotten')]), 'forgotten')
  assert.equal(await outcomes.of({ name: 'a', time: 1 + 1 }), await DONE)
})

test("a handler's standard error goes only to the sender of the event", async () => {
  const outcomes = new EventOutcomes()
  const id = { name: 'deploy', time: 1 }
  outcomes.note({ ...id, sender: 'seed' }, Promise.resolve({ result: 'failed', complaint: 'a secret' }))
  const told = await Promise.all(['seed', 'web', undefined].map((asker) => outcomes.of(id, asker)))
  assert.deepEqual(told, [{ result: 'failed', complaint: 'a secret' }, { result: 'failed' }, { result: 'failed' }])
})
