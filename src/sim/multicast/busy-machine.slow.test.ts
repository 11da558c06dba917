/** Sessions on a machine with too few cores for its sender and receivers. No receiver may be expelled for that. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MulticastWorld, MulticastWorldOptions } from './multicast-world.ts'
import { worldOf } from './multicast-scenarios.ts'

/** 12 Mbit/s. */
const LINK = 1_500_000

function busyWorld(receivers: number, blocks: number, options: Partial<MulticastWorldOptions> = {}): MulticastWorld {
  return worldOf(receivers, blocks, 'a', {
    shared: { cores: 2, socketDatagrams: 3600 },
    link: { bytesPerSec: LINK, queueBytes: 128 * 1024 },
    rate: { mostBytesPerSec: LINK },
    ...options,
  })
}

function assertAllStay(world: MulticastWorld): void {
  world.run(120_000)
  world.checks.finish(() => false)
  assert.deepEqual(world.checks.violations, [])
  assert.deepEqual(new Set(world.gone.values()), new Set(['complete']))
}

test('a sender that gets a core every 30 ms keeps its rate', () => {
  const options = { rate: { mode: 'fixed', initialBytesPerSec: LINK } } as const
  const worlds = [busyWorld(4, 10, options), busyWorld(4, 10, { ...options, senderWakeMs: 30 })]
  for (const world of worlds) assertAllStay(world)
  const [promptMs = 0, lateMs = Infinity] = worlds.map(({ finishedAt }) => finishedAt)
  assert.ok(lateMs < 1.1 * promptMs, `${lateMs} instead of ${promptMs} ms`)
})

test('32 receivers that come late do not bury a sender in joins that gets a core every 100 ms', () => {
  assertAllStay(busyWorld(64, 40, { senderWakeMs: 100, joinAt: (receiver) => (receiver < 32 ? 0 : 2000 + 50 * receiver) }))
})

test('64 receivers that all lose most of a start that is too fast are not slow', () => {
  assertAllStay(busyWorld(64, 6, { rate: {} }))
})

test('nor are they where the queue is too short to show', () => {
  assertAllStay(busyWorld(64, 6, { rate: {}, senderWakeMs: 30, link: { bytesPerSec: LINK, queueBytes: 16 * 1024 } }))
})

test('once round trips are long, a sender without a core for 3 s neither loses its receivers nor expels them', () => {
  const world = busyWorld(16, 20)
  world.at(1000, () => world.pauseSender(900))
  world.at(2500, () => world.pauseSender(3000))
  assertAllStay(world)
})

test('the time that the sender had no core does not count as silence of a receiver', () => {
  const world = busyWorld(16, 20, { receiverLimits: { silentMs: 10_000 } })
  world.at(1000, () => world.pauseSender(3000))
  assertAllStay(world)
})

test('once round trips are long, the end of a session waits for a receiver without a core', () => {
  const world = busyWorld(16, 10)
  world.at(500, () => world.pauseSender(900))
  world.at(3000, () => world.pause(world.hosts[3]!, 3000))
  assertAllStay(world)
})
