/** When a receiver leaves the network to multicast, and when it goes on by the swarm. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BlockBuilder } from '../../../../core/multicast/payload/block-builder.ts'
import { encodeInvitation, type Invitation } from '../../../../core/multicast/packets/invitation.ts'
import { keyIdOf } from '../../multicast/session/session-cipher.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import type { SessionBlock } from '../../multicast/session/session-protocol.ts'
import { FakeSessions, type FakeReceiver } from '../testing/fake-sessions.ts'
import { MulticastIntake } from './multicast-intake.ts'
import { INITIAL_STATE } from '../rest/saved-state.ts'

const CHUNK_BYTES = 1000
const KEY = new Uint8Array(32).fill(7)

interface Bed {
  readonly intake: MulticastIntake
  readonly sessions: FakeSessions
  readonly time: ManualClock
  /** The calls to the machine and the store, in order. */
  readonly told: string[]
  readonly content: { knownChunks: number; readonly have: Set<number>; isDone: boolean; wrong?: number }
  /** The session that was joined last. */
  readonly receiver: () => FakeReceiver
}

function bed(keys: readonly Uint8Array[] = [KEY]): Bed {
  const sessions = new FakeSessions()
  const time = new ManualClock(0)
  const told: string[] = []
  const content: Bed['content'] = { knownChunks: 4, have: new Set<number>(), isDone: false }
  const intake = new MulticastIntake({
    name: 'h1',
    sessions,
    ttl: 1,
    counts: { ...INITIAL_STATE.stats },
    keys: () => keys,
    content: () => ({ bytes: content.knownChunks * CHUNK_BYTES, isLive: false }),
    get knownChunks() {
      return content.knownChunks
    },
    chunkBytes: () => CHUNK_BYTES,
    isMissing: (chunk) => !content.have.has(chunk),
    isDone: () => content.isDone,
    isLacking: () => content.have.size < content.knownChunks,
    needs: () => Promise.resolve(Uint8Array.of(0, 0)),
    hold: (fromChunk) => told.push(fromChunk === Infinity ? 'go on' : fromChunk === 0 ? 'hold' : `hold from ${fromChunk}`),
    acceptManifest: ({ kind }) => told.push(`manifest ${kind}`),
    bring: (firstChunk, count, parts) => {
      const { wrong = -1 } = content
      if (firstChunk <= wrong && wrong < firstChunk + count) return void told.push(`wrong ${firstChunk}+${count}`)
      told.push(`chunks ${firstChunk}+${count} ${parts.map((part) => part[0]).join()}`)
      for (let chunk = firstChunk; chunk < firstChunk + count; chunk++) content.have.add(chunk)
    },
    decline: () => told.push('decline'),
    log: () => undefined,
    now: () => time.now(),
    after: (ms, what) => time.schedule(ms, what),
  })
  return { intake, sessions, time, told, content, receiver: () => sessions.receivers.at(-1)! }
}

function invitation(what: Partial<Invitation> = {}): Uint8Array {
  return encodeInvitation({
    sessionId: '0102030405060708',
    datagramBytes: 1472,
    blockSymbols: 200,
    group: '232.1.2.3',
    groupPort: 7422,
    sender: '10.0.0.1',
    controlPort: 5000,
    invited: 2,
    salt: new Uint8Array(16),
    keyId: keyIdOf(KEY),
    app: new Uint8Array(0),
    ...what,
  })
}

/** A block with whole chunks; each byte of a chunk is its number. */
function blockOf(...chunks: number[]): Uint8Array {
  const builder = new BlockBuilder(100_000)
  for (const chunk of chunks) builder.addChunks(chunk, [CHUNK_BYTES], new Uint8Array(CHUNK_BYTES).fill(chunk))
  return builder.take(true)!
}

function received(block: number, payload: Uint8Array): { readonly type: 'received'; readonly blocks: SessionBlock[] } {
  return { type: 'received', blocks: [{ block, payload }] }
}

/** Lets pending promises settle. */
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

void test('an invitation that does not come keeps nobody waiting for longer than the ticket says', () => {
  const { intake, time, told, sessions } = bed()
  intake.expect(300)
  assert.equal(sessions.prepared, 1)
  time.advance(299)
  assert.deepEqual(told, ['hold'])
  time.advance(1)
  assert.deepEqual(told, ['hold', 'go on'])
  assert.ok(!intake.isActive)
})

void test('a session that is heard and sends no welcome counts as unanswered, until a welcome comes', async () => {
  const { intake, time, receiver } = bed()
  intake.invited(invitation())
  await settle()
  time.advance(3000)
  assert.ok(!intake.isUnanswered, 'a session that is not heard says nothing about the feedback')
  receiver().listener.event({ type: 'heard' })
  time.advance(3000)
  assert.ok(intake.isUnanswered)
  receiver().listener.event({ type: 'welcomed', firstBlock: 0 })
  time.advance(3000)
  assert.ok(!intake.isUnanswered)
})

void test('the wait for an invitation begins anew with the first link to the origin, and with no later one', () => {
  const { intake, time, told } = bed()
  intake.expect(300)
  time.advance(200)
  intake.originUp()
  time.advance(299)
  intake.originUp()
  assert.deepEqual(told, ['hold'])
  time.advance(1)
  assert.deepEqual(told, ['hold', 'go on'])
})

void test('the buffer of a block is freed, unless it is lent', async () => {
  const { intake, receiver } = bed()
  intake.invited(invitation())
  await settle()
  const [given, lent] = [Uint8Array.from(blockOf(0)), Uint8Array.from(blockOf(1))]
  receiver().say(received(0, given))
  receiver().say({ ...received(1, lent), isLent: true })
  assert.deepEqual([given.length, lent.length], [0, blockOf(1).length])
})

void test('with the invitation the wait is as long as the session lasts', async () => {
  const { intake, time, told, receiver, sessions } = bed()
  intake.expect(300)
  time.advance(100)
  intake.invited(invitation())
  await settle()
  assert.equal(sessions.receivers.length, 1)
  assert.deepEqual(receiver().settings.key, KEY)
  assert.equal(receiver().settings.sender, '10.0.0.1')
  assert.equal(receiver().settings.controlPort, 5000)
  time.advance(1000)
  receiver().say({ type: 'heard' })
  receiver().say(received(0, blockOf(0, 1)))
  time.advance(1000)
  receiver().say(received(1, blockOf(2, 3)))
  assert.deepEqual(told, ['hold', 'chunks 0+2 0,1', 'chunks 2+2 2,3'])
  receiver().say({ type: 'complete' })
  assert.deepEqual(told.at(-1), 'go on')
})

for (const reason of ['silent', 'unreached', 'expelled', 'refused', 'stopped'] as const) {
  void test(`the swarm goes on where the session ends as ${reason}`, async () => {
    const { intake, told, receiver } = bed()
    intake.invited(invitation())
    await settle()
    receiver().say({ type: 'ended', reason, status: {} as never })
    assert.deepEqual(told, ['hold', 'decline', 'go on'])
    assert.ok(!intake.isActive)
    // Later blocks of that session are ignored.
    receiver().say(received(0, blockOf(0)))
    assert.deepEqual(told, ['hold', 'decline', 'go on'])
  })
}

void test('a session that cannot be opened is left to the swarm', async () => {
  const { intake, told, receiver } = bed()
  intake.invited(invitation())
  await settle()
  receiver().listener.failed({ message: 'no socket', code: 'multicast-unusable' } as never)
  assert.deepEqual(told, ['hold', 'decline', 'go on'])
})

void test('a session that brings nothing that is missing holds nothing up, until it brings something', async () => {
  const { intake, time, told, receiver, content } = bed()
  intake.invited(invitation())
  await settle()
  time.advance(2000)
  assert.deepEqual(told, ['hold'])
  time.advance(1500)
  assert.deepEqual(told, ['hold', 'go on'])
  receiver().say(received(0, blockOf(0)))
  assert.deepEqual(told, ['hold', 'go on', 'hold', 'chunks 0+1 0'])
  // All that is known is here, and the source is slow: nobody is to blame.
  content.knownChunks = 1
  time.advance(60_000)
  assert.deepEqual(told, ['hold', 'go on', 'hold', 'chunks 0+1 0'])
})

void test('a late receiver gets only the chunks that were already sent from the swarm', async () => {
  const { intake, told, receiver, time } = bed()
  intake.invited(invitation())
  await settle()
  receiver().say({ type: 'welcomed', firstBlock: 5 })
  receiver().say(received(6, blockOf(3)))
  receiver().say(received(5, blockOf(2)))
  assert.deepEqual(told, ['hold', 'chunks 3+1 3', 'hold from 2', 'chunks 2+1 2'])
  time.advance(3000)
  assert.deepEqual(told.at(-1), 'go on')
})

void test('a late receiver asks the swarm for nothing if the session repeats the earlier chunks', async () => {
  const { intake, told, receiver } = bed()
  intake.invited(invitation({ app: Uint8Array.of(1) }))
  await settle()
  receiver().say({ type: 'welcomed', firstBlock: 5 })
  receiver().say(received(5, blockOf(2)))
  assert.deepEqual(told, ['hold', 'chunks 2+1 2'])
})

void test('chunks wait for the manifest, and those that are here are passed over', async () => {
  const { intake, told, receiver, content } = bed()
  content.knownChunks = 0
  intake.invited(invitation())
  await settle()
  receiver().say(received(0, blockOf(0, 1)))
  assert.deepEqual(told, ['hold'])
  content.knownChunks = 2
  content.have.add(0)
  intake.grew()
  assert.deepEqual(told, ['hold', 'chunks 1+1 1'])
})

void test('blocks that come together are brought in as few runs as there are gaps, whatever their order', async () => {
  const { intake, told, receiver, content } = bed()
  content.knownChunks = 9
  intake.invited(invitation())
  await settle()
  const blocks = [blockOf(4, 5), blockOf(0, 1), blockOf(2), blockOf(7)].map((payload, block) => ({ block, payload }))
  receiver().say({ type: 'received', blocks })
  assert.deepEqual(told, ['hold', 'chunks 0+3 0,1,2', 'chunks 4+2 4,5', 'chunks 7+1 7'])
})

void test('a chunk that is wrong spoils nothing that came with it', async () => {
  const { intake, told, receiver, content } = bed()
  content.wrong = 1
  intake.invited(invitation())
  await settle()
  receiver().say(received(0, blockOf(0, 1, 2)))
  assert.deepEqual(told, ['hold', 'wrong 0+3', 'chunks 0+1 0', 'wrong 1+1', 'chunks 2+1 2'])
})

void test('invalid data in a block is ignored', async () => {
  const { intake, told, receiver } = bed()
  intake.invited(invitation())
  await settle()
  receiver().say(received(0, Uint8Array.of(9, 9, 9)))
  assert.deepEqual(told, ['hold'])
})

for (const [what, bytes, keys] of [
  ['under a key that is not in the ring', invitation({ keyId: Uint8Array.of(1, 2, 3, 4) }), [KEY]],
  ['without a key, where there are keys', invitation({ keyId: new Uint8Array(0) }), [KEY]],
  ['under a key, where there is none', invitation(), []],
  ['to a group of others', invitation({ group: '239.255.255.250' }), [KEY]],
  ['that is none', Uint8Array.of(1, 2, 3), [KEY]],
] as const) {
  void test(`an invitation ${what} is not followed`, async () => {
    const { intake, sessions, time, told } = bed(keys)
    intake.expect(300)
    intake.invited(bytes)
    await settle()
    time.advance(300)
    assert.equal(sessions.receivers.length, 0)
    assert.deepEqual(
      told.filter((what) => what !== 'decline'),
      ['hold', 'go on'],
    )
  })
}

void test('the same invitation again changes nothing; another one takes its place', async () => {
  const { intake, sessions } = bed()
  intake.invited(invitation())
  await settle()
  intake.invited(invitation())
  await settle()
  assert.equal(sessions.receivers.length, 1)
  intake.invited(invitation({ sessionId: 'ffffffffffffffff' }))
  await settle()
  assert.equal(sessions.receivers.length, 2)
  assert.ok(sessions.receivers[0]!.hasLeft && !sessions.receivers[1]!.hasLeft)
})

void test('a receiver that is complete or has ended ignores invitations', async () => {
  const { intake, sessions, content } = bed()
  content.isDone = true
  intake.invited(invitation())
  intake.expect(300)
  content.isDone = false
  intake.end()
  intake.invited(invitation())
  await settle()
  assert.equal(sessions.receivers.length, 0)
})

void test('a content that comes by another way is not waited for, and its sender is told', async () => {
  const { intake, told } = bed()
  intake.leave()
  assert.deepEqual(told, [])
  intake.expect(300)
  intake.leave()
  assert.deepEqual(told, ['hold', 'decline', 'go on'])
  intake.invited(invitation())
  await settle()
  intake.leave()
  assert.deepEqual(told.slice(3), ['hold', 'decline', 'go on'])
  assert.ok(!intake.isActive)
})
