/** Tests of queries when some members are stopped, or come back while the query runs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { pass } from '../../../../system/testing/test-time.ts'
import { pause } from '../../../../system/waiting.ts'
import type { Member } from '../../membership/member.ts'
import { parseSelector } from '../../membership/selector.ts'
import type { Gossip } from '../gossip.ts'
import { askMembers } from './ask-members.ts'
import { queryFilters } from './query-filter.ts'
import { RollCall } from './roll-call.ts'

/** A `stopping` member is listed as alive, and its handlers have ended. A `busy` one only acknowledges, and a `deaf` one hears nothing. */
type State = 'alive' | 'busy' | 'deaf' | 'stopping' | 'stopped' | 'retired' | 'dead'

function ask(states: Record<string, State>, to: string, requiresAll: boolean | undefined, payload = new Uint8Array(), handlersMs = 0) {
  const clock = new ManualClock()
  const handled: string[] = []
  const members = (): Member[] =>
    Object.entries(states).map(([name, state]) => {
      const status = ['stopping', 'busy', 'deaf'].includes(state) ? 'alive' : state === 'stopped' || state === 'retired' ? 'left' : state
      return { name, status, tags: {}, ...(state === 'stopped' && { isStopped: true }) } as Member
    })
  let queries = 0
  const query: Gossip['query'] = async (_name, _payload, { filters = [], timeoutMs = 5000 }, onReply, signal) => {
    queries++
    const reached = new Set<string>()
    const spread = (): void => {
      for (const { name: from, status } of members()) {
        if (status !== 'alive' || reached.has(from) || filters.some((filter) => filter.type === 'nodes' && !filter.nodes.includes(from)))
          continue
        if (states[from] === 'deaf') continue
        reached.add(from)
        if (states[from] === 'alive') handled.push(from)
        onReply({ type: 'ack', from })
        if (states[from] !== 'busy') onReply({ type: 'outcome', from, outcome: { result: states[from] === 'alive' ? 'done' : 'stopped' } })
      }
    }
    spread()
    // The trees also bring a query to the nodes that start soon after it.
    clock.schedule(4000, spread)
    await pause(clock, timeoutMs, signal)
    return { acks: 0, responses: 0 }
  }
  const selector = parseSelector(to)
  const roll = new RollCall(selector, members(), { requiresAll })
  const question = { name: 'q', payload, options: { filters: queryFilters(selector), timeoutMs: 10_000 }, handlersMs }
  const gossip = { self: members()[0]!, members, query, isCheckingReplies: false }
  const ended = askMembers({ gossip, clock }, question, roll, () => undefined, new AbortController().signal).then(() => ({
    outcomes: roll.members.map(({ name, outcome }) => `${name} ${outcome}`).join(', '),
    ...roll.stopped,
    handled: handled.toSorted(),
  }))
  return { clock, ended, gossip, queries: () => queries }
}

test('members that are stopped or stopping count, and are not waited for', async () => {
  const { ended } = ask({ a: 'alive', b: 'stopped', c: 'stopping', d: 'retired' }, 'all', undefined)
  assert.deepEqual(await ended, { outcomes: 'a done, b stopped, c stopped', stopped: ['b', 'c'], handled: ['a'] })
})

for (const requiresAll of [undefined, true])
  test(`the time for handlers goes only to members that have acknowledged and are up, requiresAll ${requiresAll}`, async () => {
    const states: Record<string, State> = { a: 'alive', b: 'busy', c: 'deaf', d: 'stopped' }
    const { clock, ended } = ask(states, 'all', requiresAll, undefined, 600_000)
    let outcomes: string | undefined
    void ended.then((result) => (outcomes = result.outcomes))
    for (let round = 0; round < 40; round++) await pass(clock, 500)
    assert.equal(outcomes, undefined)
    states['b'] = 'dead'
    await pass(clock, 1000)
    assert.equal(outcomes, 'a done, b failed, c no-answer, d stopped')
  })

for (const requiresAll of [undefined, true])
  test(`no member is given up while replies wait for their checks, requiresAll ${requiresAll}`, async () => {
    const { clock, ended, gossip } = ask({ a: 'alive', b: 'deaf', c: 'stopped' }, 'all', requiresAll, undefined, 600_000)
    gossip.isCheckingReplies = true
    let isEnded = false
    void ended.then(() => (isEnded = true))
    for (let round = 0; round < 30; round++) await pass(clock, 500)
    assert.equal(isEnded, false)
    gossip.isCheckingReplies = false
    await pass(clock, 1000)
    assert.equal(isEnded, true)
  })

test('where not all are required, stopped members are named, and are neither counted nor waited for', async () => {
  const { ended } = ask({ a: 'alive', b: 'stopped', c: 'stopping', d: 'retired' }, 'all', false)
  assert.deepEqual(await ended, { outcomes: 'a done', stopped: ['b', 'c'], handled: ['a'] })
})

test('if all are required, each member that comes back is asked once, and one that stays away is missing', async () => {
  const states: Record<string, State> = { a: 'alive', b: 'stopped', c: 'stopping', d: 'dead', e: 'stopped', f: 'retired' }
  const { clock, ended } = ask(states, 'all', true)
  for (let round = 0; round < 30; round++) {
    if (round === 4) Object.assign(states, { b: 'alive', c: 'alive', d: 'alive' })
    await pass(clock, 500)
  }
  assert.deepEqual(await ended, { outcomes: 'a done, b done, c done, d done, e stopped', stopped: ['e'], handled: ['a', 'b', 'c', 'd'] })
})

test('a payload that is too long to encode is passed to gossip whole, which refuses it in its own words', async () => {
  const { ended, queries } = ask({ a: 'alive' }, 'name=a', false, new Uint8Array(70_000))
  await ended
  assert.equal(queries(), 1)
})

test('when a selector has thousands of unknown names, they cause no extra queries', async () => {
  const names = ['a', ...Array.from({ length: 5000 }, (_, index) => `host-${index}.zone.example.test`)]
  const { ended, queries } = ask({ a: 'alive' }, names.map((name) => `name=${name}`).join(','), false)
  assert.deepEqual([(await ended).handled, queries()], [['a'], 1])
})

test('when a list needs more queries than may be open, each member is asked once, without waiting for a timeout', async () => {
  const names = Array.from({ length: 2100 }, (_, index) => `${index}-`.padEnd(120, 'x'))
  const states = Object.fromEntries(names.map((name): [string, State] => [name, 'alive']))
  const { ended, queries } = ask(
    states,
    names
      .slice(0, 2050)
      .map((name) => `name=${name}`)
      .join(','),
    false,
  )
  assert.deepEqual((await ended).handled, names.slice(0, 2050).toSorted())
  assert.ok(queries() > 256)
})
