/** Two links against each other, or one against messages that the test makes up; time is a number. */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { LinkMessage } from './link-frames.ts'
import type { LinkMachine, LinkOutlet } from './link-machine.ts'
import { LinksMachine } from './links-machine.ts'

const WINDOW_BYTES = 256 * 1024
const FRAME_BYTES = 32 * 1024

/** One node with one link. It records the messages that it sends. */
class End implements LinkOutlet {
  readonly links: LinksMachine = new LinksMachine({ minWindowBytes: 64 * 1024, maxWindowBytes: WINDOW_BYTES })
  readonly link: LinkMachine
  said: LinkMessage[] = []
  rooms = 0
  ended = ''

  constructor(name: string, now: number, meant?: string) {
    const self = { name, address: `${name}:1`, instance: new Uint8Array(16) }
    this.link = this.links.open({ self, meant }, this, now)
    this.link.start()
  }

  say(message: LinkMessage): void {
    this.said.push(message)
  }

  onHello(): void {
    this.said = []
  }

  onRoom(): void {
    this.rooms++
  }

  onAcknowledged(): void {
    return
  }

  onSilence(): void {
    return
  }

  onEnd(reason: string): void {
    this.ended = reason
  }

  hears(now: number, ...messages: LinkMessage[]): void {
    this.link.heard(now)
    for (const message of messages) this.link.handle(message, now)
  }

  /** The types of the messages sent since the last call. */
  types(): string[] {
    return this.said.splice(0).map(({ type }) => type)
  }
}

function helloOf(name: string, meant = '', version = 1, highest = 3): LinkMessage {
  return { type: 'hello', version, highest, self: { name, address: `${name}:1`, instance: new Uint8Array(16) }, meant }
}

/** An end that received the other side's hello after `afterMs`. */
function greeted(now: number, afterMs = 0): End {
  const end = new End('a', now - afterMs)
  end.hears(now, helloOf('b', ''))
  end.said = []
  return end
}

test('no more than the window is under way, and room is told once it is there again', () => {
  const [a, b] = [greeted(1000), greeted(1000)]
  let sent = 0
  for (; a.link.window.hasRoom(1000); sent += FRAME_BYTES) a.link.sent(FRAME_BYTES, 1000)
  assert.equal(sent, 4 * FRAME_BYTES)
  b.link.received(FRAME_BYTES, 1001)
  assert.deepEqual(b.types(), [], 'one frame is not worth an acknowledgement yet')
  b.link.received(FRAME_BYTES, 1001)
  const [ack] = b.said
  assert.deepEqual(ack, { type: 'ack', bytes: 2 * FRAME_BYTES, at: 1001 })
  a.hears(1002, ack)
  assert.equal(a.rooms, 1)
})

test('received bytes are acknowledged once after 40 ms, however few they are', () => {
  const b = greeted(1000)
  b.link.received(100, 1010)
  assert.equal(b.links.nextDeadline(), 1050)
  b.links.handleTimeout(1049)
  assert.deepEqual(b.types(), [])
  b.links.handleTimeout(1050)
  assert.deepEqual(b.said.splice(0), [{ type: 'ack', bytes: 100, at: 1010 }])
  b.links.handleTimeout(1090)
  assert.deepEqual(b.types(), [])
})

test('a peer is told when its hello and its data arrived, and tells the round trip', () => {
  const end = new End('a', 1000)
  end.said.length = 0
  end.link.handle({ ...helloOf('b', ''), highest: 9 } as LinkMessage, 1010)
  end.link.received(2 * FRAME_BYTES, 1020)
  assert.deepEqual(end.said, [
    { type: 'ack', bytes: 0, at: 1010 },
    { type: 'ack', bytes: 2 * FRAME_BYTES, at: 1020 },
  ])
  end.link.handle({ type: 'ack', bytes: 0, at: 77 }, 1030)
  assert.equal(end.link.tripMs, 30)
})

test('a peer that answers slowly gets a longer timeout', () => {
  const slow = greeted(4000, 3000)
  slow.link.used(4000)
  const lookUntil = (end: number): void => {
    for (let now = slow.links.nextDeadline(); now <= end; now = slow.links.nextDeadline()) slow.links.handleTimeout(now)
  }
  lookUntil(16_000)
  assert.equal(slow.ended, '', 'four times as long as its hello took')
  assert.deepEqual(slow.types(), ['ping', 'ping'], 'not repeated within 5 s')
  lookUntil(17_000)
  assert.equal(slow.ended, 'nothing was heard for 13 s')
})

test('a link that nothing goes over is asked rarely', () => {
  const idle = greeted(1000)
  idle.hears(9500)
  const said: string[] = []
  for (let now = 9500; now < 60_000 && idle.ended === ''; now += 1000) {
    idle.links.handleTimeout(now)
    for (const type of idle.types()) said.push(`${type} after ${(now - 9500) / 1000} s`)
  }
  assert.deepEqual(said, ['ping after 31 s', 'bye after 37 s'])
  assert.equal(idle.ended, 'nothing was heard for 37 s')
})

test('a call over an idle link has the whole patience, and further calls do not prolong it', () => {
  const idle = greeted(1000)
  idle.hears(9500)
  const said: string[] = []
  for (let now = 9500; now < 60_000 && idle.ended === ''; now += 1000) {
    if (now >= 29_500) idle.link.used(now)
    idle.links.handleTimeout(now)
    for (const type of idle.types()) said.push(`${type} after ${(now - 29_500) / 1000} s`)
  }
  assert.deepEqual(said, ['ping after 3 s', 'bye after 9 s'])
})

test('a node that had no time to look takes the silence for its own', () => {
  const a = greeted(1000)
  a.links.handleTimeout(30_000)
  assert.equal(a.ended, '')
  a.links.handleTimeout(31_000)
  assert.match(a.ended, /nothing was heard/)
})

test('the intended member is compared with the actual one, and the versions with each other', () => {
  const cases: [LinkMessage, string][] = [
    [helloOf('b', 'c'), 'this is a, not c'],
    [helloOf('b', 'a'), ''],
    [helloOf('b'), ''],
    [helloOf('b', '', 2), 'it speaks version 2 to 3 of the swarm protocol, this node version 4'],
    [helloOf('b', '', 1, 2), 'it speaks version 1 to 2 of the swarm protocol, this node version 4'],
  ]
  for (const [hello, ended] of cases) {
    const a = new End('a', 0)
    a.hears(1, hello)
    assert.equal(a.ended, ended)
  }
})

test('a link that has ended makes room for the others, and says nothing more', () => {
  const a = greeted(1000)
  while (a.link.window.hasRoom(1000)) a.link.sent(FRAME_BYTES, 1000)
  a.link.received(100, 1000)
  a.hears(1001, { type: 'bye', reason: 'enough' })
  assert.equal(a.ended, 'the other side ended it: enough')
  assert.deepEqual(a.types(), ['bye'])
  assert.equal(a.link.window.underWayBytes, 0)
  a.links.handleTimeout(2000)
  assert.deepEqual(a.types(), [])
  assert.equal(a.links.nextDeadline(), Infinity)
})
