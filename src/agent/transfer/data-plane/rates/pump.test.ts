/** The order in which links may send when rates are limited. */
import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import type { Link } from '../links/link.ts'
import { nodeLimits } from '../testing/node-limits.ts'
import { Pump } from './pump.ts'
import { RateLimit } from './rate-limit.ts'
import type { Session } from '../sessions/session.ts'

const RUN_BYTES = 100

class Bed {
  now = 0
  readonly limits = nodeLimits(() => this.now)
  readonly pump: Pump = new Pump(this.limits)
  /** The session and link of each send, in order. */
  readonly sent: string[] = []

  link(name: string, address = '10.0.0.2:1'): Link {
    return { name, remote: { name, address }, hasRoom: () => this.sent.length < 10_000 } as unknown as Link
  }

  /** A session that always has data for every link. */
  session(name: string, bytesPerSec: number, most = Infinity): Session {
    const uploadLimit = new RateLimit(bytesPerSec, () => this.now)
    let left = most
    const sendNext = (link: Link): number => {
      if (left-- <= 0) return 0
      this.sent.push(`${name} to ${link.name}`)
      return RUN_BYTES
    }
    return { uploadLimit, sendNext, flush: () => undefined } as unknown as Session
  }

  run(ms: number): void {
    for (let i = 0; i < ms; i++) {
      this.now++
      mock.timers.tick(1)
    }
  }

  count(text: string): number {
    return this.sent.filter((line) => line.includes(text)).length
  }
}

test('a session with a rate keeps to it over all links together, and each link gets its part', (t) => {
  mock.timers.enable({ apis: ['setTimeout'] })
  t.after(() => mock.timers.reset())
  const bed = new Bed()
  const slow = bed.session('slow', 10_000)
  for (const name of ['a', 'b', 'c', 'd']) bed.pump.offer(bed.link(name), slow)
  bed.pump.fillAll()
  bed.run(1000)
  assert.ok(bed.sent.length >= 95 && bed.sent.length <= 115, `${bed.sent.length} runs in a second that allows 100`)
  for (const name of ['a', 'b', 'c', 'd']) assert.ok(bed.count(`to ${name}`) >= 15, `${name} had ${bed.count(`to ${name}`)} runs`)
})

test('the rate of one session does not hold up another one on the same links', (t) => {
  mock.timers.enable({ apis: ['setTimeout'] })
  t.after(() => mock.timers.reset())
  const bed = new Bed()
  const link = bed.link('a')
  bed.pump.offer(link, bed.session('slow', 1000))
  bed.pump.offer(link, bed.session('quick', 0, 500))
  bed.pump.fillAll()
  assert.equal(bed.count('quick'), 500)
  assert.ok(bed.count('slow') <= 2)
})

test('the upload rate is shared by all links', (t) => {
  mock.timers.enable({ apis: ['setTimeout'] })
  t.after(() => mock.timers.reset())
  const bed = new Bed()
  bed.limits.uploadLimit.set(10_000)
  const session = bed.session('s', 0)
  for (const name of ['a', 'b', 'c', 'd']) bed.pump.offer(bed.link(name), session)
  bed.pump.fillAll()
  bed.run(1000)
  assert.ok(bed.sent.length >= 95 && bed.sent.length <= 115, `${bed.sent.length} runs in a second that allows 100`)
  for (const name of ['a', 'b', 'c', 'd']) assert.ok(bed.count(`to ${name}`) >= 15, `${name} had ${bed.count(`to ${name}`)} runs`)
})

test('when a rate limit is lifted, the links stop waiting for it', (t) => {
  mock.timers.enable({ apis: ['setTimeout'] })
  t.after(() => mock.timers.reset())
  const bed = new Bed()
  const slow = bed.session('slow', 1, 50)
  bed.pump.offer(bed.link('a'), slow)
  bed.pump.fillAll()
  assert.equal(bed.sent.length, 1)
  slow.uploadLimit.set(0)
  bed.pump.ratesChanged()
  assert.equal(bed.sent.length, 50)
})

test('a session that offers again while it finds nothing to send is asked again', () => {
  const bed = new Bed()
  const link = bed.link('a')
  const session = bed.session('growing', 0, 1)
  const sendNext = session.sendNext.bind(session)
  session.sendNext = () => {
    session.sendNext = sendNext
    bed.pump.offer(link, session)
    return 0
  }
  bed.pump.offer(link, session)
  bed.pump.fillAll()
  assert.deepEqual(bed.sent, ['growing to a'])
})

test('the rate between sites holds up only the links to other sites', (t) => {
  const bed = new Bed()
  t.after(() => bed.pump.stop())
  bed.limits.offsite.set({ upload: 1000, download: 0 })
  const session = bed.session('s', 0, 500)
  for (const link of [bed.link('far', '10.0.1.2:1'), bed.link('near')]) bed.pump.offer(link, session)
  bed.pump.fillAll()
  assert.deepEqual([bed.count('far'), bed.count('near')], [1, 499])
})

test('until a high-priority content ends, a normal one trickles on every link, but a stream is not held back', (t) => {
  mock.timers.enable({ apis: ['setTimeout'] })
  t.after(() => mock.timers.reset())
  const bed = new Bed()
  bed.limits.precedence.expect('up', 'high', Infinity)
  for (const priority of ['normal', 'high', undefined]) {
    const session = Object.assign(bed.session(priority ?? 'stream', 0, 2000), { priority })
    for (const name of ['a', 'b']) bed.pump.offer(bed.link(name), session)
  }
  bed.pump.fillAll()
  bed.run(1000)
  assert.deepEqual([bed.count('high'), bed.count('stream')], [2000, 2000])
  assert.ok(bed.count('normal') < 400 && bed.count('normal to a') > 100 && bed.count('normal to b') > 100)
  bed.limits.precedence.tick([], { up: Infinity, down: Infinity })
  bed.pump.ratesChanged()
  assert.equal(bed.count('normal'), 2000)
})
