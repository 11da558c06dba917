/** Swarm scenarios in which a few peers on equal links are slow or freeze. Only the others count, and they should hardly notice. */
import type { HostOptions } from './network-host.ts'
import type { Scenario, Variation } from './swarm-scenarios.ts'
import { link, uneven } from './uneven-scenarios.ts'

/**
 * A scenario in which `slow` of the peers have `share` of the rate. They are spread evenly over the order of joining, from the peer `first`
 * on.
 */
function slowAmong(
  name: string,
  slow: number,
  receivers: number,
  { mbits = 3, megabytes = 8, share = 0.1, first = 4, ...variation }: Shape,
): Scenario {
  const isSlow = (peer: number): boolean => peer % (receivers / slow) === first
  return uneven(name, `${slow} of ${receivers} peers at ${mbits} Mbit/s have ${share} of the rate, peer ${first} first`, {
    ...{ megabytes, receivers, bound: mbits, origin: link(mbits), peer: (peer) => link(isSlow(peer) ? share * mbits : mbits) },
    ...{ counted: (peer) => !isSlow(peer), isMesh: false, originAtMost: 1.2, ...variation },
  })
}

interface Shape extends Variation {
  readonly mbits?: number
  readonly megabytes?: number
  readonly share?: number
  readonly first?: number
}

/** A scenario in which the `frozen` peers stop silently, 3 s apart. */
function freezing(name: string, what: string, receivers: number, frozen: readonly number[], variation: Variation): Scenario {
  return uneven(name, what, {
    ...{ megabytes: 32, receivers, bound: 20, origin: link(20), peer: () => link(20) },
    ...{ counted: (peer) => !frozen.includes(peer), isMesh: false, originAtMost: 1.15, ...variation },
    befall: (world) => frozen.forEach((peer, turn) => world.network.at(3000 * (turn + 1), () => world.crash(peer + 1, true))),
  })
}

/**
 * Of 24 peers at 1 Mbit/s, one has a tenth of the rate, one a third, and one sends with a tenth. Each uplink has one queue, in which
 * acknowledgements and reports wait for seconds behind the data.
 */
function threeSlow(name: string, [tenth, third, thin]: readonly number[]): Scenario {
  const lineOf = (peer: number): HostOptions =>
    peer === tenth ? link(0.1) : peer === third ? link(0.35) : link(1, peer === thin ? 0.1 : 1)
  return uneven(name, `the peers ${tenth}, ${third} and ${thin} of 24 on thin lines are slow in different ways`, {
    ...{ megabytes: 5, receivers: 24, bound: 1, origin: { ...link(1), hasOneQueue: true } },
    peer: (peer) => ({ ...lineOf(peer), hasOneQueue: true }),
    ...{ counted: (peer) => ![tenth, third, thin].includes(peer), within: 1.4, isMesh: false, originAtMost: 1.15 },
  })
}

export const STRAGGLER_SCENARIOS: readonly Scenario[] = [
  slowAmong('slow-1-of-30', 1, 30, { within: 1.2 }),
  slowAmong('slow-root-of-30', 1, 30, { first: 0, within: 1.2 }),
  slowAmong('slow-half-of-30', 1, 30, { share: 0.5, first: 3, within: 1.2 }),
  slowAmong('slow-small-content', 1, 9, { megabytes: 0.5, first: 0, within: 3, originAtMost: 1.6 }),
  slowAmong('slow-5-of-30', 5, 30, { mbits: 20, megabytes: 32, first: 3, within: 1.25 }),
  slowAmong('slow-1-of-100', 1, 100, { mbits: 1, within: 1.25 }),
  slowAmong('slow-5-of-100', 5, 100, { within: 1.3 }),
  slowAmong('slow-50-of-1000', 50, 1000, { mbits: 20, megabytes: 32, within: 1.4, options: { chunkBytes: 64 * 1024 } }),
  threeSlow('slow-3-of-24', [4, 10, 19]),
  threeSlow('slow-root-3-of-24', [1, 15, 7]),
  freezing('frozen-relays', 'three of eight relays freeze, one after the other', 8, [2, 5, 7], { within: 1.15, isMesh: true }),
  freezing('frozen-roots', 'both children of the origin freeze, and one more of eight', 8, [0, 1, 4], { within: 1.2, isMesh: true }),
  freezing('frozen-3-of-60', 'three high relays of 60 freeze', 60, [3, 0, 8], { within: 1.2 }),
]
