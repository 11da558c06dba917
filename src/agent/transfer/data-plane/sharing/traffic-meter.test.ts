/** Own and foreign traffic, from made-up figures of the system. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Counters } from './interface-counters.ts'
import type { Moved } from './own-connections.ts'
import { TrafficMeter } from './traffic-meter.ts'

const ADDRESSES = [
  { name: 'lo', address: '127.0.0.1', family: 4, isLoopback: true },
  { name: 'eth0:1', address: '192.0.2.1', family: 4, isLoopback: false },
  { name: 'bond0', address: '2001:db8::1', family: 6, isLoopback: false },
  { name: 'bond0.7', address: '2001:db8:7::1', family: 6, isLoopback: false },
] as const
const PEER = { local: '192.0.2.1', remote: '192.0.2.2', up: 0, down: 1e6 }

/** Measures a second in which each card has moved these bytes in 1,000 packets each way. */
function measure(moved: Moved[], cards: Record<string, number>, { sourceBytes = 0, multicastBytes = 0 } = {}) {
  let seconds = 0
  const both = (count: number) => ({ up: seconds * count, down: seconds * count })
  const meter = new TrafficMeter({
    connections: { read: () => moved },
    now: () => 1000 * seconds,
    counters: () =>
      new Map<string, Counters>(Object.entries(cards).map(([name, bytes]) => [name, { bytes: both(bytes), packets: both(1000) }])),
    multicast: () => both(multicastBytes),
    addresses: () => ADDRESSES,
    cardsOf: (name) => (name.startsWith('bond0') ? ['eth1', 'eth2'] : []),
  })
  assert.deepEqual(meter.read(0, true), { up: undefined, down: undefined })
  seconds++
  return { meter, ...meter.read(sourceBytes, true) }
}

test('packet headers and connections within the machine count as neither own nor foreign traffic', () => {
  const moved = [PEER, { ...PEER, remote: PEER.local }, { ...PEER, local: '127.0.0.1', remote: '127.0.0.2', down: 9e6 }]
  assert.deepEqual(measure(moved, { eth0: 1_566_000, lo: 1e7 }).down, { own: 1e6, foreign: 5e5 })
})

test('multicast and closed connections to a source are own traffic', () => {
  assert.deepEqual(measure([PEER], { eth0: 5_066_000 }, { sourceBytes: 2e6, multicastBytes: 3e6 }).down, { own: 5e6, foreign: 0 })
})

test('with two interfaces, each direction watches its own, and a bond counts as the sum of its cards', () => {
  const sending = { local: '2001:db8::1', remote: '2001:db8::2', up: 1e6, down: 0 }
  const { meter, up, down } = measure([PEER, sending], { eth0: 1_066_000, eth1: 1_086_000, eth2: 2_086_000 })
  assert.deepEqual([up?.foreign, down?.foreign], [2e6, 0])
  assert.deepEqual([meter.isOnUplink(sending.local, sending.remote), meter.isOnUplink(PEER.local, PEER.remote)], [true, false])
})

test('connections on two VLANs of one bond are all own traffic', () => {
  const moved = ['2001:db8::1', '2001:db8:7::1'].map((local) => ({ ...PEER, local }))
  assert.deepEqual(measure(moved, { eth1: 1_086_000, eth2: 1_086_000 }).down, { own: 2e6, foreign: 0 })
})

test('an IPv4 connection of an IPv6 socket is on its interface', () => {
  assert.ok(measure([{ ...PEER, up: 1 }], { eth0: 0 }).meter.isOnUplink('::ffff:192.0.2.1', '::ffff:192.0.2.2'))
})

test('when counters are missing or run backwards, or no connection is known, the traffic is unknown', () => {
  for (const { down } of [measure([PEER], {}), measure([PEER], { eth0: -1 }), measure([], { eth0: 1e6 })]) assert.equal(down, undefined)
})
