import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { GossipWorkerEvent } from './gossip-protocol.ts'
import type { MemberEvent } from './gossip.ts'
import { BATCH_INTERVAL_MS, BURST_BATCHES, MAX_WAITING_ITEMS, Outbox } from './outbox.ts'
import { VERSION_KEY } from './published-values.ts'
import type { GossipMember } from './gossip-schemas.ts'

function open() {
  const clock = new ManualClock()
  const writes: (readonly string[])[] = []
  const posts: (readonly GossipWorkerEvent[])[] = []
  const outbox = new Outbox({ clock, write: (lines) => writes.push(lines), post: (events) => posts.push(events) })
  const sent: GossipWorkerEvent[] = []
  /** One input of the machine, and the time until the next. */
  const input = async (event: GossipWorkerEvent, lines: readonly string[] = [], thenMs = 0): Promise<void> => {
    sent.push(event)
    outbox.post(event)
    for (const line of lines) outbox.write(line)
    await Promise.resolve()
    clock.advance(thenMs)
  }
  return { clock, writes, posts, sent, input }
}

function changed(name: string, change: MemberEvent['change'] = 'joined'): GossipWorkerEvent {
  return { type: 'member', event: { change, member: { name } as GossipMember, verdict: undefined } }
}

function published(node: string): GossipWorkerEvent {
  return { type: 'state', change: { node, key: VERSION_KEY, value: Uint8Array.of(1), generation: 1, version: 1 } }
}

for (const members of [500, 5000]) {
  test(`${members} members that join in 20 s cost one message and one write a second after the first few`, async () => {
    const { clock, writes, posts, sent, input } = open()
    for (let index = 0; index < members; index++) {
      await input(changed(`n${index}`), [`alive: n${index}`, `member: n${index}`], 10_000 / members)
      await input(published(`n${index}`), [], 10_000 / members)
    }
    clock.advance(BATCH_INTERVAL_MS)
    assert.deepEqual(posts.flat(), sent)
    assert.equal(writes.flat().length, 2 * members)
    assert.ok(posts.length <= BURST_BATCHES + 21, `${posts.length} messages`)
    assert.ok(writes.length <= posts.length, `${writes.length} writes`)
  })
}

test('changes go out at once until there is a burst, and again after it', async () => {
  const { clock, posts, input } = open()
  for (let round = 0; round < 2; round++) {
    for (let index = 0; index <= BURST_BATCHES; index++) await input(changed(`n${index}`))
    assert.equal(posts.splice(0).length, BURST_BATCHES)
    clock.advance(BATCH_INTERVAL_MS)
    assert.equal(posts.splice(0).length, 1)
    clock.advance(BURST_BATCHES * BATCH_INTERVAL_MS)
  }
})

test('a failure and an event never wait, and take the waiting changes along', async () => {
  const { writes, posts, sent, input } = open()
  const event = { name: 'deploy', payload: new Uint8Array(0), time: 1, canCoalesce: false }
  for (const urgent of [changed('n1', 'failed'), { type: 'user-event', event } as const]) {
    for (let index = 0; index < 2 * BURST_BATCHES; index++) await input(changed(`n${index}`))
    assert.ok(posts.flat().length < sent.length)
    await input(urgent, ['a line'])
    assert.deepEqual(posts.flat(), sent)
    assert.deepEqual(writes.splice(0), [['a line']])
  }
})

test('a full batch does not wait', async () => {
  const { posts, sent, input } = open()
  for (let index = 0; index < BURST_BATCHES + MAX_WAITING_ITEMS; index++) await input(changed(`n${index}`))
  assert.equal(posts.flat().length, sent.length)
})
