import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GossipClock } from './gossip-clock.ts'

/** A host whose clocks are set by hand. */
function host(): {
  clock: GossipClock
  pass: (ms: number) => void
  sleep: (ms: number) => void
  set: (byMs: number) => void
  wall: () => number
} {
  let monotonic = 1000
  let wall = 1_700_000_000_000
  let uptime = 50_000
  const clock = new GossipClock(
    () => monotonic,
    () => wall,
    () => uptime,
  )
  const sleep = (ms: number): void => {
    wall += ms
    uptime += ms
  }
  return {
    clock,
    pass(ms) {
      monotonic += ms
      sleep(ms)
    },
    sleep,
    set: (byMs) => (wall += byMs),
    wall: () => wall,
  }
}

test('it goes on over a sleep of the host, and never by a wall clock that is set', () => {
  const { clock, pass, sleep, set, wall } = host()
  const start = clock.now()
  pass(500)
  assert.equal(clock.now() - start, 500)
  sleep(3_600_000)
  pass(10)
  assert.equal(clock.now() - start, 3_600_510, 'an hour of sleep')
  set(-7_200_000)
  pass(10)
  assert.equal(clock.now() - start, 3_600_520, 'the wall clock was set back')
  set(56 * 365 * 86_400_000)
  pass(10)
  assert.equal(clock.now() - start, 3_600_530, 'it was set after a boot without one')
  sleep(60_000)
  pass(10)
  assert.equal(clock.now() - start, 3_660_540, 'another sleep')
  assert.equal(clock.toWall(clock.now() - 1000), wall() - 1000)
})

test('jumps of the wall clock are remembered, ahead and back', () => {
  const { clock, pass, set } = host()
  pass(10)
  clock.now()
  assert.deepEqual(clock.jumps, [])
  set(60_000)
  clock.now()
  set(-120_000)
  clock.now()
  assert.deepEqual(
    clock.jumps.map(({ byMs }) => byMs),
    [60_000, -120_000],
  )
  for (let times = 0; times < 40; times++) {
    set(-2000)
    clock.now()
  }
  assert.equal(clock.jumps.length, 16)
})
