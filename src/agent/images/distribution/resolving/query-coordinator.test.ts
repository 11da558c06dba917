import assert from 'node:assert/strict'
import test from 'node:test'
import { turns } from '../../../../system/testing/test-time.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import type { Member } from '../../../cluster/membership/member.ts'
import { QueryCoordinator, type Turn } from './query-coordinator.ts'

type Parts = ConstructorParameters<typeof QueryCoordinator<string>>[0]

function coordinatorOf(clock: ManualClock, parts: Partial<Parts> = {}): QueryCoordinator<string> {
  const none = (): undefined => undefined
  return new QueryCoordinator({ calls: { onChange: () => none }, clock, lasting: none, fallback: none, ...parts })
}

/** Asks a question and records its turn. */
function asker(coordinator: QueryCoordinator<string>, key: string = 'k'): { turn?: Turn<string> } {
  const asked: { turn?: Turn<string> } = {}
  void coordinator.take(key, 'n1').then((turn) => (asked.turn = turn))
  return asked
}

function numberOf({ turn }: { turn?: Turn<string> }): number {
  assert.ok(turn !== undefined && 'errand' in turn, JSON.stringify(turn))
  return turn.errand
}

test('one node gets the lease, and nodes that come meanwhile share the next one', async () => {
  const coordinator = coordinatorOf(new ManualClock())
  const first = asker(coordinator)
  await turns()
  const [second, third] = [asker(coordinator), asker(coordinator)]
  await turns()
  assert.equal(second.turn, undefined)
  coordinator.tell('k', numberOf(first), 'old')
  await turns()
  const number = numberOf(second)
  assert.equal(third.turn, undefined, 'the answer is older than its query')
  coordinator.tell('k', number, 'new')
  await turns()
  assert.deepEqual(third.turn, { answer: 'new' })
})

test('an answer that never changes also serves the nodes that came meanwhile', async () => {
  const cache = new Map<string, string>()
  const coordinator = coordinatorOf(new ManualClock(), { lasting: (key) => cache.get(key) })
  const first = asker(coordinator)
  await turns()
  const second = asker(coordinator)
  await turns()
  cache.set('k', 'the only one')
  coordinator.tell('k', numberOf(first), 'the only one')
  await turns()
  assert.deepEqual(second.turn, { answer: 'the only one' })
})

test('a lease holder that fails or stays silent is replaced by the next node', async () => {
  const clock = new ManualClock()
  const coordinator = coordinatorOf(clock)
  const first = asker(coordinator)
  await turns()
  const others = [asker(coordinator), asker(coordinator), asker(coordinator)]
  coordinator.tell('k', numberOf(first), undefined)
  await turns()
  const number = numberOf(others[0]!)
  clock.advance(10_000)
  await turns()
  coordinator.tell('k', number, 'late')
  await turns()
  coordinator.tell('k', numberOf(others[1]!), 'good')
  await turns()
  assert.deepEqual(others[2]!.turn, { answer: 'good' })
  clock.advance(10_000)
  assert.equal(clock.pending, 0, 'nothing is left of the question')
})

test('a lease ends as soon as gossip declares its holder dead', async () => {
  const listeners = new Set<(member: Member) => void>()
  const onChange = (listener: (member: Member) => void): (() => void) => {
    listeners.add(listener)
    return () => listeners.delete(listener)
  }
  const coordinator = coordinatorOf(new ManualClock(), { calls: { onChange } })
  const [first, second] = [asker(coordinator), asker(coordinator)]
  await turns()
  assert.equal(second.turn, undefined)
  for (const listener of listeners) listener({ name: 'n1', status: 'dead' } as Member)
  await turns()
  assert.equal(numberOf(second), numberOf(first) + 1)
  assert.equal(listeners.size, 1)
})

test('when a lease expires, the waiting nodes get the last known answer', async () => {
  const clock = new ManualClock()
  const coordinator = coordinatorOf(clock, { fallback: (key) => `the last of ${key}` })
  const first = asker(coordinator)
  await turns()
  const others = [asker(coordinator), asker(coordinator), asker(coordinator)]
  coordinator.tell('k', numberOf(first), 'old')
  await turns()
  numberOf(others[0]!)
  clock.advance(10_000)
  await turns()
  for (const { turn } of others.slice(1)) assert.deepEqual(turn, { answer: 'the last of k' })
})

test('a constant stream of queries reaches the registry only a few times a second', async () => {
  const clock = new ManualClock()
  const coordinator = coordinatorOf(clock)
  let sent = 0
  let answered = 0
  for (let step = 0; step < 200; step++) {
    void coordinator.take('k', 'n1').then((turn) => {
      if ('answer' in turn) return void answered++
      sent++
      answered++
      clock.schedule(5, () => coordinator.tell('k', turn.errand, 'x'))
    })
    clock.advance(20)
    await turns()
  }
  clock.advance(2000)
  await turns()
  clock.advance(2000)
  await turns()
  assert.equal(answered, 200)
  assert.ok(sent <= 3 * 6, `${sent} in 4 seconds`)
})
