/** Swarm scenarios on links that are quick enough for long frames and the quiet mode, and with faults that end the mode. */
import type { Scenario, Variation } from './swarm-scenarios.ts'
import type { SwarmWorld } from './swarm-world.ts'
import { link, uneven } from './uneven-scenarios.ts'

const RECEIVERS = 24
const MBITS = 1000
const KIB = 1024
/** 500 MB take 4.2 s, and a fault comes at this time. */
const FAULT_MS = 1200
/** Two relays near the top of the trees. */
const RELAYS = [2, 3]
/** Timers that run this late make the peers crowded. */
const BUSY_MS = 15

type Fault = (world: SwarmWorld, host: number) => void
const freeze: Fault = (world, host) => world.crash(host, true)
const die: Fault = (world, host) => world.crash(host)
const slowDown: Fault = (world, host) => world.setUplink(host, link(MBITS / 10).upBytesPerSec)

function quiet(name: string, what: string, variation: Variation, megabytes: number = 500): Scenario {
  return uneven(`quiet-${name}`, `24 peers at 1 Gbit/s get ${megabytes} MB; ${what}`, {
    ...{ megabytes, receivers: RECEIVERS, bound: MBITS, origin: link(MBITS), peer: () => link(MBITS) },
    ...{ originAtMost: 1.4, ...variation },
    options: { chunkBytes: 64 * KIB, windowBytes: 4096 * KIB, ...variation.options },
  })
}

/** A scenario in which something befalls the `RELAYS`. Only the other peers count. */
function failing(name: string, what: string, within: number, befall: Fault, timerLateMs?: number): Scenario {
  return quiet(name, what, {
    within,
    options: { timerLateMs },
    counted: (peer) => !RELAYS.includes(peer),
    befall: (world) => RELAYS.forEach((peer, turn) => world.network.at(FAULT_MS * (turn + 1), () => befall(world, peer + 1))),
  })
}

export const QUIET_SCENARIOS: readonly Scenario[] = [
  quiet('even', 'nothing goes wrong, and all stay quiet', { within: 1.15, originAtMost: 1.02, isMesh: false, quietAt: 2 * FAULT_MS }),
  failing('freeze', 'two relays freeze', 1.5, freeze),
  failing('die', 'two relays die', 1.5, die),
  failing('slow-down', 'the uplinks of two relays fall to a tenth', 1.6, slowDown),
  failing('busy-freeze', 'two relays freeze while all cores are busy', 2, freeze, BUSY_MS),
  failing('busy-die', 'two relays die while all cores are busy', 2, die, BUSY_MS),
  failing('busy-slow-down', 'the uplinks of two relays fall to a tenth while all cores are busy', 2, slowDown, BUSY_MS),
  quiet('lie', 'two relays announce everything and send nothing', {
    within: 1.6,
    counted: (peer) => !RELAYS.includes(peer),
    options: { behaviour: (peer) => (RELAYS.includes(peer) ? 'liar' : 'honest') },
  }),
  quiet('wrong-bytes', 'two relays send one wrong frame in eight', {
    within: 1.6,
    counted: (peer) => !RELAYS.includes(peer),
    options: { behaviour: (peer) => (RELAYS.includes(peer) ? 'wrong-bytes' : 'honest') },
  }),
  quiet(
    'again',
    'a relay is cut off for a moment, and all become quiet again',
    {
      within: 1.5,
      quietAt: 3.6 * FAULT_MS,
      befall: (world) => world.network.at(FAULT_MS / 3, () => world.outage(RELAYS[0]! + 1, false, 200)),
    },
    570,
  ),
]
